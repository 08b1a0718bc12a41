//! Collects the findings of an inspection and the desired entries that fix them.

use records::{Finding, Severity, Status};

use crate::DesiredEntry;

/// A finding, and whether apply fixes it.
#[derive(Clone, Debug)]
pub struct ReportedFinding {
    /// The `finding` record that the check produced.
    pub finding: Finding,
    /// Whether applying the desired entries fixes the finding.
    pub is_fixable: bool,
}

/// The findings about a host, and the desired state that fixes them.
#[derive(Clone, Debug)]
pub struct InspectionReport {
    /// All findings, including passed checks.
    pub findings: Vec<ReportedFinding>,
    /// The entries to apply, files before settings.
    pub desired_entries: Vec<DesiredEntry>,
    tool: String,
    target: String,
}

impl InspectionReport {
    /// Creates an empty report of the command `tool` about the host `target`.
    pub fn new(tool: impl Into<String>, target: impl Into<String>) -> Self {
        Self { findings: Vec::new(), desired_entries: Vec::new(), tool: tool.into(), target: target.into() }
    }

    /// Appends the findings and desired entries of another report of the same command.
    pub fn append(&mut self, other: Self) {
        self.findings.extend(other.findings);
        self.desired_entries.extend(other.desired_entries);
    }

    /// Returns the failed checks that apply does not fix.
    pub fn unfixable_failures(&self) -> impl Iterator<Item = &Finding> {
        let unfixable_findings =
            self.findings.iter().filter(|reported| !reported.is_fixable).map(|reported| &reported.finding);
        unfixable_findings.filter(|finding| finding.status == Status::Fail)
    }

    /// Records a passed check.
    pub fn pass(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        self.push_finding(check, Status::Pass, Severity::Info, message.into(), false)
    }

    /// Records a check that does not apply to this host.
    pub fn not_applicable(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        self.push_finding(check, Status::NotApplicable, Severity::Info, message.into(), false)
    }

    /// Records a failed check that apply fixes.
    pub fn fail_fixable(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        let fix = format!("`{} apply`", self.tool);
        self.push_finding(check, Status::Fail, Severity::High, message.into(), true).fix(fix)
    }

    /// Records a warning about something that works, and that apply makes safer.
    pub fn warn_fixable(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        let fix = format!("`{} apply`", self.tool);
        self.push_finding(check, Status::Warn, Severity::Low, message.into(), true).fix(fix)
    }

    /// Records a failed check that the user has to fix.
    pub fn fail(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        self.push_finding(check, Status::Fail, Severity::High, message.into(), false)
    }

    /// Records a warning about something that works but is risky.
    pub fn warn(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        self.push_finding(check, Status::Warn, Severity::Medium, message.into(), false)
    }

    /// Records a check whose result cannot be determined.
    pub fn unknown(&mut self, check: &str, message: impl Into<String>) -> &mut Finding {
        self.push_finding(check, Status::Unknown, Severity::Medium, message.into(), false)
    }

    fn push_finding(
        &mut self,
        check: &str,
        status: Status,
        severity: Severity,
        message: String,
        is_fixable: bool,
    ) -> &mut Finding {
        let finding = Finding {
            tool: self.tool.clone(),
            target: self.target.clone(),
            check: check.into(),
            status,
            severity,
            why: message,
            ..Finding::default()
        };

        let index = self.findings.len();
        self.findings.push(ReportedFinding { finding, is_fixable });
        &mut self.findings[index].finding
    }
}

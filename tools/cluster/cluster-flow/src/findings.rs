//! The findings of the preflights, and the rules by which they refuse a run.

use std::collections::BTreeSet;
use std::fmt::Display;

use cli::Error;
use records::{Action, Change, Finding, Severity, Status};
use serde::Serialize;

use crate::reply::{HostFinding, Hosted};
use crate::run::{Outcome, Run, Stop};

#[derive(Default)]
pub(crate) struct Findings {
    /// The status for what the operator's machine lacks; 0 if it has everything.
    local_status: u8,
    /// Missing prerequisites. They forbid an apply; a plan continues.
    pub(crate) missing: Vec<HostFinding>,
    /// Differences between the cluster and the documents. A critical one forbids the run.
    pub(crate) differences: Vec<HostFinding>,
    reported: BTreeSet<String>,
    /// Whether a change is pending or a finding remains, so that the run ends with status 1.
    pub(crate) is_unresolved: bool,
}

impl Findings {
    /// Notes the status of a failure on the operator's machine. Invalid input takes precedence.
    pub(crate) fn add_local_status(&mut self, status: u8) {
        if status != 0 && self.local_status != 2 {
            self.local_status = status;
        }
    }

    pub(crate) fn has_local_failure(&self) -> bool {
        self.local_status != 0
    }

    /// Adds a difference that forbids the run.
    pub(crate) fn forbid(&mut self, mut finding: HostFinding) {
        finding.severity = Severity::Critical;
        self.differences.push(finding);
    }

    /// Whether a difference is critical, or a node has another role.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.differences
            .iter()
            .any(|finding| finding.severity == Severity::Critical || finding.check == "stage")
    }
}

impl HostFinding {
    pub(crate) fn with_values(mut self, current: Option<&str>, want: Option<&str>) -> Self {
        self.current = current.map(str::to_owned);
        self.want = want.map(str::to_owned);
        self
    }
}

impl Run {
    pub(crate) fn finding(
        &self,
        host: &str,
        check: &str,
        why: impl Display,
        fix: impl Display,
    ) -> HostFinding {
        let inner = Finding {
            tool: self.flow.clone(),
            target: host.to_owned(),
            check: check.to_owned(),
            status: Status::Fail,
            severity: Severity::High,
            why: why.to_string(),
            fix: Some(fix.to_string()),
            ..Finding::default()
        };
        Hosted { host: Some(host.to_owned()), inner }
    }

    pub(crate) fn add_missing(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        self.findings.missing.push(self.finding(host, check, why, fix));
    }

    /// Refuses an apply for a danger, unless `--accept` or the document has its name. Then it is a warning.
    pub(crate) fn add_danger(&mut self, name: &str, mut finding: HostFinding) {
        if self.platform().accepts(name) {
            finding.status = Status::Warn;
            finding.severity = Severity::Medium;
            self.report.records(&[finding]);
            return;
        }

        let advice = finding.fix.take().map_or_default(|fix| fix + "; ");
        finding.fix = Some(format!(
            "{advice}to go on all the same, add `--accept {}`",
            values::quoting::shell_word(name)
        ));
        finding.status = Status::Fail;
        self.findings.missing.push(finding);
    }

    /// Prints a finding that neither stops the run nor changes its status.
    pub(crate) fn warn(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        let mut finding = self.finding(host, check, why, fix);
        finding.status = Status::Warn;
        finding.severity = Severity::Medium;
        self.report.records(&[finding]);
    }

    /// Prints that a check has no result. The run continues, and will end with status 1.
    pub(crate) fn report_unchecked(&mut self, host: &str, check: &str, why: impl Display, fix: impl Display) {
        let mut finding = self.finding(host, check, why, fix);
        finding.status = Status::Unknown;
        self.report_unresolved(&[finding]);
    }

    /// Names a command, file or secret that the operator's machine lacks. The preflight continues.
    pub(crate) fn add_local_problem(&mut self, message: impl Display) {
        self.report.message(message);
        self.findings.add_local_status(2);
    }

    /// Returns the value, or prints the error and its hint as a local problem.
    pub(crate) fn or_local_problem<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        if let Err(error) = &result {
            self.report.error(error);
            self.findings.add_local_status(2);
        }
        result.ok()
    }

    /// Prints the warnings, and forbids the run for each failure.
    pub(crate) fn forbid_failures(&mut self, findings: Vec<HostFinding>) {
        for finding in findings {
            match finding.status {
                Status::Warn => self.report.records(&[finding]),
                Status::Fail => self.findings.forbid(finding),
                _ => self.findings.differences.push(finding),
            }
        }
    }

    /// Prints pending changes or findings. If there are any, the run will end with status 1.
    pub(crate) fn report_unresolved<T: Serialize>(&mut self, records: &[Hosted<T>]) {
        self.findings.is_unresolved |= !records.is_empty();
        self.report.records(records);
    }

    /// Prints the differences that are new, and refuses the run if one forbids it.
    pub(crate) fn report_differences(&mut self) -> Outcome {
        let is_forbidden = self.findings.is_forbidden();
        let mut differences = std::mem::take(&mut self.findings.differences);
        differences.retain(|finding| self.findings.reported.insert(finding.to_line()));
        let key = |finding: &HostFinding| {
            (finding.host.clone(), finding.target.clone(), finding.check.clone(), finding.why.clone())
        };
        differences.sort_by_cached_key(key);
        differences.dedup_by_key(|finding| key(finding));
        self.report_unresolved(&differences);
        if is_forbidden { self.refuse(1, "refused: see the findings") } else { Ok(()) }
    }

    /// Prints the missing prerequisites, and refuses an apply if there is one. A failed login ends a plan too.
    pub(crate) fn report_missing(&mut self) -> Outcome {
        let missing = std::mem::take(&mut self.findings.missing);
        self.report.records(&missing);
        self.findings.is_unresolved |= missing.iter().any(|finding| finding.status == Status::Unknown);

        let failures = missing.iter().filter(|finding| finding.status == Status::Fail);
        let checks: BTreeSet<_> = failures.map(|finding| finding.check.as_str()).collect();
        if checks.is_empty() {
            return Ok(());
        }

        let has_any = |names: &[&str]| names.iter().any(|name| checks.contains(name));
        let has_no_login = has_any(&["unreachable", "host-key", "login"]);
        let list = checks.iter().copied().collect::<Vec<_>>().join(", ");
        if !self.is_plan() || has_no_login || has_any(&["root", "commands"]) {
            let status = if has_no_login || has_any(&["repository-unavailable", "download"]) { 3 } else { 1 };
            return self.refuse(status, format!("refused before any change; see the findings: {list}"));
        }

        self.findings.is_unresolved = true;
        self.report.closing_line = Some(format!("this plan cannot be applied yet; see the findings: {list}"));
        Ok(())
    }

    /// Prints all findings so far, and ends the run if they forbid it.
    pub(crate) fn finish_preflight(&mut self) -> Outcome {
        if self.findings.has_local_failure() {
            return Err(Stop::Status(self.findings.local_status));
        }
        self.report_differences()?;
        self.report_missing()
    }

    /// Prints a change that no command can plan yet, since the cluster does not exist.
    pub(crate) fn plan_creation(&mut self, path: &str) {
        for seed in self.seed().iter() {
            let inner = change(seed.name(), path, Action::Create);
            self.report_unresolved(&[Hosted { host: Some(seed.name().to_owned()), inner }]);
        }
    }
}

pub(crate) fn change(target: &str, path: &str, action: Action) -> Change {
    let target = target.to_owned();
    let path = Some(path.to_owned());
    Change { target, path, action, before_sha256: None, after_sha256: None, diff: None }
}

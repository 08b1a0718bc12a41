//! Rules, which define a check once and produce its findings.

use crate::{Finding, Severity, Status};

/// The definition of a check. Evaluating it on a target produces a [`Finding`].
///
/// ```
/// use records::{Rule, Severity, Status};
/// const FULL: Rule = Rule::new("disk-check", "disk-full", Severity::High, "no more rows fit")
///     .fix("remove old snapshots");
/// let finding = FULL.pass_if("db1", false).with_current("98 %").with_expected("below 90 %");
/// assert!(finding.is_failing() && finding.fix.is_some());
/// assert_eq!(FULL.unknown("db2", "connection refused").status, Status::Unknown);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    tool: &'static str,
    check: &'static str,
    severity: Severity,
    why: &'static str,
    failure: Option<&'static str>,
    fix: Option<&'static str>,
    reference: Option<&'static str>,
}

impl Rule {
    /// Defines a check of `tool`, without a fix. `why` explains in one sentence why the check matters.
    pub const fn new(tool: &'static str, check: &'static str, severity: Severity, why: &'static str) -> Self {
        Self { tool, check, severity, why, failure: None, fix: None, reference: None }
    }

    /// Sets the words for what has happened if the check does not pass. They take the place of its reason.
    #[must_use]
    pub const fn failure(self, failure: &'static str) -> Self {
        Self { failure: Some(failure), ..self }
    }

    /// Sets the fix to recommend if the check fails or warns.
    #[must_use]
    pub const fn fix(self, fix: &'static str) -> Self {
        Self { fix: Some(fix), ..self }
    }

    /// Sets the source of the rule, such as a man page or RFC.
    #[must_use]
    pub const fn reference(self, reference: &'static str) -> Self {
        Self { reference: Some(reference), ..self }
    }

    /// Creates a finding with this status for `target`.
    pub fn finding(&self, target: &str, status: Status) -> Finding {
        let needs_fix = matches!(status, Status::Fail | Status::Warn);
        Finding {
            tool: self.tool.to_owned(),
            target: target.to_owned(),
            check: self.check.to_owned(),
            status,
            severity: self.severity,
            why: self.failure.filter(|_| needs_fix).unwrap_or(self.why).to_owned(),
            fix: if needs_fix { self.fix.map(str::to_owned) } else { None },
            reference: self.reference.map(str::to_owned),
            ..Finding::default()
        }
    }

    /// Creates a finding for `target` that passes if `has_passed` is true, and fails otherwise.
    pub fn pass_if(&self, target: &str, has_passed: bool) -> Finding {
        self.finding(target, if has_passed { Status::Pass } else { Status::Fail })
    }

    /// Creates a finding for a target that could not be checked, with the reason.
    pub fn unknown(&self, target: &str, reason: &str) -> Finding {
        Finding { why: format!("could not be determined: {reason}"), ..self.finding(target, Status::Unknown) }
    }

    /// Creates a finding for a target that the check does not apply to, with the reason.
    pub fn not_applicable(&self, target: &str, reason: &str) -> Finding {
        Finding { why: reason.to_owned(), ..self.finding(target, Status::NotApplicable) }
    }
}

/// Builder methods for the current and expected value, and the test for failure.
#[expect(
    clippy::needless_pass_by_value,
    reason = "callers of `with_current(count)` should not have to borrow"
)]
impl Finding {
    /// Whether the finding makes the command exit with status 1: its status is `fail` or `unknown`.
    pub fn is_failing(&self) -> bool {
        matches!(self.status, Status::Fail | Status::Unknown)
    }

    /// Sets the value that the check observed on the target.
    #[must_use]
    pub fn with_current(self, current: impl ToString) -> Self {
        Self { current: Some(current.to_string()), ..self }
    }

    /// Sets the value that the check expects on the target.
    #[must_use]
    pub fn with_expected(self, want: impl ToString) -> Self {
        Self { want: Some(want.to_string()), ..self }
    }
}

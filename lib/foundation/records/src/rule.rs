//! Findings from a rule: what a check is called, and what is said when it does not pass.

use crate::{Finding, Severity, Status};

/// A check, written down once; each look at a target makes a [`Finding`] of it.
///
/// ```
/// use records::{Rule, Severity, Status};
/// const FULL: Rule = Rule::new("disk-check", "disk-full", Severity::High, "no more rows fit")
///     .fix("remove old snapshots");
/// let finding = FULL.holds("db1", false).is("98 %").should_be("below 90 %");
/// assert!(finding.is_bad() && finding.fix.is_some());
/// assert_eq!(FULL.unknown("db2", "connection refused").status, Status::Unknown);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    tool: &'static str,
    check: &'static str,
    severity: Severity,
    why: &'static str,
    fix: Option<&'static str>,
    reference: Option<&'static str>,
}

impl Rule {
    /// A check of `tool` without a known way out; `why` says in a sentence why it matters.
    pub const fn new(tool: &'static str, check: &'static str, severity: Severity, why: &'static str) -> Self {
        Self { tool, check, severity, why, fix: None, reference: None }
    }

    /// What to do if it does not pass.
    #[must_use]
    pub const fn fix(self, fix: &'static str) -> Self {
        Self { fix: Some(fix), ..self }
    }

    /// Where it comes from.
    #[must_use]
    pub const fn reference(self, reference: &'static str) -> Self {
        Self { reference: Some(reference), ..self }
    }

    /// What a look at the target found.
    pub fn found(&self, target: &str, status: Status) -> Finding {
        let bad = matches!(status, Status::Fail | Status::Warn);
        Finding {
            tool: self.tool.to_owned(),
            target: target.to_owned(),
            check: self.check.to_owned(),
            status,
            severity: self.severity,
            why: self.why.to_owned(),
            fix: self.fix.filter(|_| bad).map(str::to_owned),
            reference: self.reference.map(str::to_owned),
            ..Finding::default()
        }
    }

    /// Pass or fail.
    pub fn holds(&self, target: &str, yes: bool) -> Finding {
        self.found(target, if yes { Status::Pass } else { Status::Fail })
    }

    /// Nobody could tell, and why.
    pub fn unknown(&self, target: &str, why: &str) -> Finding {
        Finding { why: format!("could not be determined: {why}"), ..self.found(target, Status::Unknown) }
    }

    /// It has no meaning for this target, and why.
    pub fn not_applicable(&self, target: &str, why: &str) -> Finding {
        Finding { why: why.to_owned(), ..self.found(target, Status::NotApplicable) }
    }
}

/// What there is, and what there should be.
#[expect(clippy::needless_pass_by_value, reason = "who says `is(count)` should not have to borrow")]
impl Finding {
    /// Whether it keeps the answer from being yes: it fails, or nobody could tell.
    pub fn is_bad(&self) -> bool {
        matches!(self.status, Status::Fail | Status::Unknown)
    }

    /// What is there.
    #[must_use]
    pub fn is(self, current: impl ToString) -> Self {
        Self { current: Some(current.to_string()), ..self }
    }

    /// What ought to be there.
    #[must_use]
    pub fn should_be(self, want: impl ToString) -> Self {
        Self { want: Some(want.to_string()), ..self }
    }
}

//! The definition of a lint rule.

use records::{Severity, Status};

/// A lint rule: the expected setting, the reason for it, and the fix.
#[derive(Clone, Copy)]
pub(super) struct Rule {
    pub(super) check: &'static str,
    pub(super) status: Status,
    pub(super) severity: Severity,
    pub(super) expected_setting: &'static str,
    pub(super) reason: &'static str,
    pub(super) fix: &'static str,
    /// A man page, RFC or issue. Empty if the rule needs no source.
    pub(super) reference: &'static str,
}

impl Rule {
    /// Returns this rule, or only a warning if clients are not known to lose their service.
    pub(super) fn failing_if(self, affects_clients: bool) -> Self {
        if affects_clients { self } else { Self { status: Status::Warn, ..self } }
    }
}

/// Defines a rule whose violation causes or lengthens an outage, or keeps a failover setting from taking effect.
pub(super) const fn fail(check: &'static str, severity: Severity, texts: [&'static str; 4]) -> Rule {
    rule(check, Status::Fail, severity, texts)
}

/// Defines a rule for tuning, security or diagnosis. Clients get their service back without it.
pub(super) const fn warn(check: &'static str, severity: Severity, texts: [&'static str; 4]) -> Rule {
    rule(check, Status::Warn, severity, texts)
}

const fn rule(check: &'static str, status: Status, severity: Severity, texts: [&'static str; 4]) -> Rule {
    let [expected_setting, reason, fix, reference] = texts;
    Rule { check, status, severity, expected_setting, reason, fix, reference }
}

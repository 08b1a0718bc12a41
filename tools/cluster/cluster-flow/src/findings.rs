//! The findings of the preflights, and the rules by which they refuse a run.

use std::collections::BTreeSet;

use records::{Action, Change, Severity};

use crate::reply::HostFinding;

#[derive(Default)]
pub(crate) struct Findings {
    /// The status for what the operator's machine lacks; 0 if it has everything.
    pub(crate) local_status: u8,
    /// Missing prerequisites. They forbid an apply; a plan continues.
    pub(crate) missing: Vec<HostFinding>,
    /// Differences between the cluster and the documents. A critical one forbids the run.
    pub(crate) differences: Vec<HostFinding>,
    /// The differences that have been printed.
    pub(crate) reported: BTreeSet<String>,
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

    /// Whether one of the differences forbids the run.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.differences.iter().any(HostFinding::forbids_run)
    }
}

impl HostFinding {
    /// Whether this difference is critical, or shows that a node has another role.
    pub(crate) fn forbids_run(&self) -> bool {
        self.severity == Severity::Critical || self.check == "stage"
    }

    pub(crate) fn with_values(mut self, current: Option<&str>, want: Option<&str>) -> Self {
        self.current = current.map(str::to_owned);
        self.want = want.map(str::to_owned);
        self
    }
}

pub(crate) fn change(target: &str, path: &str, action: Action) -> Change {
    let target = target.to_owned();
    let path = Some(path.to_owned());
    Change { target, path, action, before_sha256: None, after_sha256: None, diff: None }
}

//! Changes that are on disk, but not finished: they await a reload or a confirmation.

use std::path::PathBuf;

use cli::Context;
use file_transaction::{FileTree, JournalState};
use files::Attributes;
use records::{Finding, Rule, Severity};

use crate::LocationArgs;

const UNFINISHED_CHANGE: Rule = Rule::new(
    "lb-apply",
    "unfinished-change",
    Severity::High,
    "files were restored, but the daemons were not reloaded",
)
.fix("apply reloads them");
const UNCONFIRMED_CHANGE: Rule =
    Rule::new("lb-apply", "unconfirmed", Severity::High, "a change will be rolled back")
        .fix("`lb-apply confirm` keeps it");

/// Marker file in the journal directory that records a pending reload. The journal cannot record it, because
/// it is closed when its files are restored, before the daemons reload.
pub(crate) struct PendingReload(PathBuf);

impl PendingReload {
    pub(crate) fn new(tree: &FileTree, location: &LocationArgs) -> cli::Result<Self> {
        tree.resolve(&location.journal.join("reload")).map(Self).context("reading the journals")
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.exists()
    }

    /// Creates or removes the marker. A failure is only a warning, because a full disk must not prevent a
    /// rollback.
    pub(crate) fn set(&self, is_pending: bool) {
        if is_pending == self.is_set() {
            return;
        }

        let marker_result = if is_pending {
            files::replace(&self.0, b"", &Attributes::mode(0o600))
        } else {
            files::remove(&self.0)
        };
        if let Err(error) = marker_result {
            cli::warn(format!("recording the state of the reload: {error}"));
        }
    }
}

/// Returns the findings that `plan` reports for a pending reload or an unconfirmed change.
pub(crate) fn findings(tree: &FileTree, location: &LocationArgs) -> cli::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    if PendingReload::new(tree, location)?.is_set() {
        findings.push(UNFINISHED_CHANGE.pass_if(tree.target(), false));
    }

    let context = "reading the journals";
    // There may be no journals, and an unprivileged plan cannot list them.
    let entries =
        std::fs::read_dir(tree.resolve(&location.journal).context(context)?).into_iter().flatten().flatten();
    if let Some(id) = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok()).max()
        && tree.state(id).context(context)? == Some(JournalState::Unconfirmed)
    {
        findings.push(UNCONFIRMED_CHANGE.pass_if(tree.target(), false).with_current(format!("journal {id}")));
    }
    Ok(findings)
}

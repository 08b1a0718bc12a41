//! Changes that are on disk, but not finished: they await a reload or a confirmation.

use std::path::PathBuf;

use cli::Context;
use file_transaction::{FileTree, JournalState};
use files::Attributes;
use records::{Finding, Rule, Severity};

use crate::Place;

const RELOAD: Rule = Rule::new(
    "lb-apply",
    "unfinished-change",
    Severity::High,
    "files were restored, but the daemons were not reloaded",
)
.fix("apply reloads them");
const UNCONFIRMED: Rule =
    Rule::new("lb-apply", "unconfirmed", Severity::High, "a change will be rolled back")
        .fix("`lb-apply confirm` keeps it");

/// A marker beside the journals. A journal is closed once its files are restored, which is before the
/// daemons have read them.
pub(crate) struct PendingReload(PathBuf);

impl PendingReload {
    pub(crate) fn new(tree: &FileTree, place: &Place) -> cli::Result<Self> {
        tree.resolve(&place.journal.join("reload")).map(Self).context("reading the journals")
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.exists()
    }

    /// A full disk must not prevent a rollback, so a failure is only a warning.
    pub(crate) fn set(&self, is_pending: bool) {
        if is_pending == self.is_set() {
            return;
        }
        let written = if is_pending {
            files::replace(&self.0, b"", &Attributes::mode(0o600))
        } else {
            files::remove(&self.0)
        };
        if let Err(error) = written {
            cli::warn(format!("recording the state of the reload: {error}"));
        }
    }
}

/// Returns the findings for a plan.
pub(crate) fn findings(tree: &FileTree, place: &Place) -> cli::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    if PendingReload::new(tree, place)?.is_set() {
        findings.push(RELOAD.pass_if(tree.target(), false));
    }
    let doing = "reading the journals";
    // There may be no journals, and an unprivileged plan cannot list them.
    let entries =
        std::fs::read_dir(tree.resolve(&place.journal).context(doing)?).into_iter().flatten().flatten();
    if let Some(id) = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u64>().ok()).max()
        && tree.state(id).context(doing)? == Some(JournalState::Unconfirmed)
    {
        findings.push(UNCONFIRMED.pass_if(tree.target(), false).with_current(format!("journal {id}")));
    }
    Ok(findings)
}

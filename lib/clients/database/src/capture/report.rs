//! What the reader tells a caller that wants every change of a table, and decides by itself about new snapshots.

use super::Followed;
use crate::Warning;
use crate::gap::{Gap, Severity};

/// The report on a table. Such a table is followed through migrations wherever its changes can still be decoded: each
/// change has the columns of its own moment, and what would have made the table stale is a [`Finding`].
///
/// A read returns [`Progress::Committed`](super::Progress::Committed) after each transaction that concerns the table,
/// so that the caller can stop before the next one.
#[derive(Debug, Default)]
pub struct Report {
    /// What the caller has not taken yet.
    pub findings: Vec<Finding>,
    /// The columns, each as `NAME TYPE`, if the log has described them anew since the caller last took them.
    pub signatures: Option<Vec<String>>,
    /// Whether a read has changed the bookmark, until the caller resets it.
    pub has_new_bookmark: bool,
    /// The size of the records that the caller has taken.
    taken_bytes: usize,
    /// The size of all records at the last pause.
    paused_bytes: usize,
}

/// Something that has happened to a table, beyond the changes of its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What it means for a copy.
    pub kind: FindingKind,
    /// Its description, with a remedy.
    pub warning: Warning,
}

/// The meanings of a [`Finding`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FindingKind {
    /// The records are complete, or probably so, but need an explanation.
    Notice,
    /// A migration may have changed the existing rows.
    Migration,
    /// The log lacks changes.
    Gap,
    /// The name belongs to another table, whose first rows may not be in the log.
    Replaced,
    /// The table is gone. Its last changes may still wait in the log.
    Dropped,
}

pub(crate) const RESNAPSHOT_HINT: &str = "--resnapshot reads all rows again";

impl Followed {
    /// Removes the first `bytes` of the records, and returns them.
    pub fn take_lines(&mut self, bytes: usize) -> Vec<u8> {
        if let Some(report) = &mut self.report {
            report.taken_bytes += bytes;
        }
        let rest = self.lines.split_off(bytes);
        std::mem::replace(&mut self.lines, rest)
    }

    /// Returns the size of all records of a table with a report, including those that were taken.
    pub(crate) fn written_bytes(&self) -> usize {
        self.report.as_ref().map_or(0, |report| report.taken_bytes) + self.lines.len()
    }

    /// Removes the records after an earlier [`Self::written_bytes`]. Returns false if the caller has taken some.
    pub(crate) fn roll_back_to(&mut self, written_bytes: usize) -> bool {
        let excess = self.written_bytes().saturating_sub(written_bytes);
        let Some(length) = self.lines.len().checked_sub(excess) else { return false };
        self.lines.truncate(length);
        true
    }

    /// Whether a table with a report has more for its caller than records: findings, a new bookmark, or its end.
    pub fn has_news(&self) -> bool {
        let Some(report) = &self.report else { return false };
        report.has_new_bookmark || !report.findings.is_empty() || self.stale.is_some()
    }

    /// Returns whether a read must return to the caller: the table has a report, and either got records since the last
    /// call or [has news](Self::has_news). Remembers the size of the records for the next call.
    pub(crate) fn needs_pause(&mut self) -> bool {
        let written_bytes = self.written_bytes();
        let Some(report) = &mut self.report else { return false };
        std::mem::replace(&mut report.paused_bytes, written_bytes) != written_bytes || self.has_news()
    }

    pub(crate) fn note_new_bookmark(&mut self) {
        if let Some(report) = &mut self.report {
            report.has_new_bookmark = true;
        }
    }

    pub(crate) fn add_finding(
        &mut self,
        kind: FindingKind,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) {
        if let Some(report) = &mut self.report {
            report.findings.push(Finding { kind, warning: Warning::new(message, hint) });
        }
    }

    /// Adds findings for the current gaps. Minor ones are left out, because the snapshot has warned of them.
    pub(crate) fn add_gaps(&mut self, gaps: Vec<Gap>) {
        for Gap { severity, warning } in gaps {
            match severity {
                Severity::Fatal => self.add_finding(FindingKind::Gap, warning.message, warning.hint),
                Severity::Partial => self.add_finding(FindingKind::Notice, warning.message, warning.hint),
                Severity::Minor => {}
            }
        }
    }

    /// Adds a notice that explains the truncate record (op `t`) of a partition, whose rows the log does not list.
    pub(crate) fn note_emptied_partition(&mut self, table: &str, partition: &str) {
        let message = format!(
            "{partition}, a partition of {table}, was truncated or detached: one record `t` with its name stands for all its rows"
        );
        let hint = "a reader that keeps the table's rows must remove those of the partition";
        self.add_finding(FindingKind::Notice, message, hint);
    }
}

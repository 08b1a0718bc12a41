//! Tracks the binlog transaction being read, so that rolled-back changes can be removed from the batch.

use super::compression;
use super::gtid::Gtid;
use super::position::BinlogPosition;
use crate::{Batch, Error, Result};

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Transaction {
    /// The GTID, as records show it.
    pub(super) gtid: Option<String>,
    /// The GTID, until the transaction is complete and counts as read.
    pub(super) unread_gtid: Option<Gtid>,
    pub(super) change_count: u64,
    pub(super) open: bool,
    /// Whether the transaction started with BEGIN. Otherwise it ends with its single statement, as DDL does.
    pub(super) is_explicit: bool,
    /// Whether the transaction only announces or withdraws an ALTER.
    pub(super) is_uncommitted_alter: bool,
    /// Whether the table may have another key after this transaction.
    pub(super) may_change_key: bool,
    /// The position before the transaction's first event.
    pub(super) start_position: BinlogPosition,
    pub(super) payload: compression::PayloadTracker,
    /// The batch state at the start of the transaction.
    pub(super) start: RollbackPoint,
    pub(super) savepoints: Vec<(String, RollbackPoint)>,
}

/// A batch state that a rollback can return to.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RollbackPoint {
    line_bytes: usize,
    rows: u64,
    pub(super) change_count: u64,
    /// Whether changes after this point were already emitted in an earlier batch.
    has_emitted_changes: bool,
}

impl RollbackPoint {
    pub(super) fn at_end_of(batch: &Batch, change_count: u64) -> Self {
        Self { line_bytes: batch.lines.len(), rows: batch.rows, change_count, has_emitted_changes: false }
    }

    /// Removes the changes after this point from `batch`. Fails if some were already emitted.
    pub(super) fn roll_back(self, batch: &mut Batch) -> Result<()> {
        if self.has_emitted_changes {
            return Err(Error::invalid("a large transaction was rolled back after part of it was sent")
                .with_hint("--resnapshot reads all rows again"));
        }
        batch.lines.truncate(self.line_bytes);
        batch.rows = self.rows;
        Ok(())
    }
}

impl Transaction {
    /// Resets the rollback points when a batch ends inside the transaction.
    pub(super) fn split_batch(&mut self) {
        let points = self.savepoints.iter_mut().map(|(_, point)| point);
        for point in points.chain([&mut self.start]) {
            *point = RollbackPoint {
                has_emitted_changes: point.has_emitted_changes || self.change_count > point.change_count,
                change_count: point.change_count,
                ..RollbackPoint::default()
            };
        }
    }

    /// Returns whether more events of this transaction may follow.
    pub(super) fn is_open(&self) -> bool {
        self.open || !self.payload.is_finished()
    }

    /// Handles an XA prepare event. The binlog has an XA transaction's rows at prepare time but its outcome
    /// only later, so a transaction that changed the table is an error unless it commits in one phase.
    pub(super) fn handle_xa_prepare(&mut self, event: &[u8]) -> Result<()> {
        let in_one_phase = event.first() == Some(&1);
        if self.change_count > 0 && !in_one_phase {
            return Err(Error::invalid("an XA transaction changed the table, and is not committed yet")
                .with_hint(
                    "--resnapshot reads all rows again; where this is common, use --mode incremental",
                ));
        }
        self.open = false;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xa_prepare_ends_the_transaction_unless_its_changes_may_be_rolled_back() {
        for (changes, in_one_phase, passes) in [(0, 0, true), (1, 1, true), (1, 0, false)] {
            let mut transaction = Transaction { change_count: changes, open: true, ..Transaction::default() };
            assert_eq!(transaction.handle_xa_prepare(&[in_one_phase, 1, 0, 0, 0]).is_ok(), passes);
            assert_eq!(transaction.is_open(), !passes);
        }
    }
}

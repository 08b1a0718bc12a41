//! Removes the changes of a transaction from a batch, if the binlog shows that they were rolled back.

use super::position::BinlogPosition;
use crate::{Batch, Error, Result};

/// The points to which the current transaction can be rolled back.
#[derive(Debug, Default)]
pub(super) struct Savepoints {
    /// The position before the transaction's first event.
    pub(super) start_position: BinlogPosition,
    start: RollbackPoint,
    named: Vec<(String, RollbackPoint)>,
}

/// A batch state that a rollback can return to.
#[derive(Clone, Copy, Debug, Default)]
struct RollbackPoint {
    line_bytes: usize,
    rows: u64,
    /// Whether changes after this point were already emitted in an earlier batch.
    has_emitted_changes: bool,
}

impl RollbackPoint {
    fn at_end_of(batch: &Batch) -> Self {
        Self { line_bytes: batch.lines.len(), rows: batch.rows, has_emitted_changes: false }
    }
}

impl Savepoints {
    pub(super) fn begin(start_position: BinlogPosition, batch: &Batch) -> Self {
        Self { start_position, start: RollbackPoint::at_end_of(batch), named: Vec::new() }
    }

    pub(super) fn add(&mut self, name: String, batch: &Batch) {
        self.named.retain(|(existing, _)| *existing != name);
        self.named.push((name, RollbackPoint::at_end_of(batch)));
    }

    /// Removes the changes after a savepoint, or all of the transaction. Fails if some were already emitted.
    pub(super) fn roll_back(&self, name: Option<&str>, batch: &mut Batch) -> Result<()> {
        // The binlog omits a savepoint that precedes the first change.
        let savepoint = self.named.iter().find(|(savepoint, _)| Some(savepoint.as_str()) == name);
        let point = savepoint.map_or(self.start, |(_, point)| *point);
        if point.has_emitted_changes {
            return Err(Error::invalid("a large transaction was rolled back after part of it was sent")
                .with_hint("--resnapshot reads all rows again"));
        }
        batch.lines.truncate(point.line_bytes);
        batch.rows = point.rows;
        Ok(())
    }

    /// Notes that a batch has ended inside the transaction.
    pub(super) fn split(&mut self, batch: &Batch) {
        for point in self.named.iter_mut().map(|(_, point)| point).chain([&mut self.start]) {
            let has_emitted_changes = point.has_emitted_changes || batch.rows > point.rows;
            *point = RollbackPoint { has_emitted_changes, ..RollbackPoint::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_that_were_not_emitted_can_be_rolled_back() {
        let with_rows =
            |rows: u8| Batch { lines: vec![b'\n'; rows.into()], rows: rows.into(), ..Batch::default() };
        let mut savepoints = Savepoints::begin(BinlogPosition::default(), &with_rows(1));
        savepoints.add("last".into(), &with_rows(3));
        savepoints.split(&with_rows(3));
        let mut next = with_rows(2);
        savepoints.roll_back(Some("last"), &mut next).unwrap();
        assert_eq!((next.rows, next.lines.len()), (0, 0));
        assert!(savepoints.roll_back(None, &mut next).is_err());
    }
}

//! Checks that db-extract's changes arrive in the order of the source's log.
//!
//! A table stores no position for each row. Messages are ordered by their partitions, but lines that were merged
//! from several partitions cannot be, and would give a wrong table.

use message::change::Position;
use serde_json::{Value, json};

/// The number of announced snapshots that are remembered.
const MAX_SNAPSHOTS: usize = 8;

/// The error for a record that belongs before one that was applied.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct OutOfOrder;

/// The progress of one input in its source's log.
#[derive(Debug, Default)]
pub(super) struct LogOrder {
    /// The last change since the last announced snapshot.
    last_change: Option<Position>,
    /// The truncates that announced the last snapshots. These may come from a server with a shorter log.
    snapshots: Vec<String>,
}

impl LogOrder {
    /// Returns the table property that holds the state of an input.
    pub(super) fn property_name(input: &str) -> String {
        format!("bareplane.position.{input}")
    }

    pub(super) fn parse(property: Option<&String>) -> Self {
        let mut json: Value = property.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
        Self {
            last_change: json["change"].as_str().and_then(|text| text.parse().ok()),
            snapshots: serde_json::from_value(json["snapshots"].take()).unwrap_or_default(),
        }
    }

    pub(super) fn to_property(&self) -> String {
        json!({"change": self.last_change.as_ref().map(ToString::to_string), "snapshots": self.snapshots})
            .to_string()
    }

    /// Records a change or a row of a snapshot.
    pub(super) fn observe_row(&mut self, position: &Position, is_snapshot: bool) -> Result<(), OutOfOrder> {
        if self.last_change.as_ref().is_some_and(|last| position.is_certainly_before(last)) {
            return Err(OutOfOrder);
        }
        if !is_snapshot {
            self.last_change = Some(position.clone());
        }
        Ok(())
    }

    /// Records a truncate. Returns whether it has to be applied.
    pub(super) fn observe_truncate(&mut self, position: &Position) -> Result<bool, OutOfOrder> {
        if position.has_time() || !position.has_offset() {
            return self.observe_row(position, false).map(|()| true);
        }
        let text = position.to_string();
        if self.snapshots.contains(&text) {
            // Two snapshots of an idle database have one position, and the same rows.
            let is_repeated = self.last_change.is_none() && self.snapshots.last() == Some(&text);
            return if is_repeated { Ok(false) } else { Err(OutOfOrder) };
        }
        self.snapshots.drain(..self.snapshots.len().saturating_sub(MAX_SNAPSHOTS - 1));
        self.snapshots.push(text);
        self.last_change = None;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(lsn: u32, time: u32) -> Position {
        format!("{lsn:x}.1/{time}//").parse().unwrap()
    }

    fn snapshot(lsn: u32) -> Position {
        format!("{lsn:x}.0///").parse().unwrap()
    }

    #[test]
    fn the_records_of_a_lagging_partition_are_out_of_order() {
        let mut order = LogOrder::default();
        assert_eq!(order.observe_truncate(&snapshot(5)), Ok(true));
        assert_eq!(order.observe_truncate(&change(10, 1)), Ok(true));
        assert_eq!(order.observe_row(&change(20, 1), false), Ok(()));
        let mut order = LogOrder::parse(Some(&order.to_property()));
        assert_eq!(order.observe_truncate(&snapshot(5)), Err(OutOfOrder));
        assert_eq!(order.observe_row(&snapshot(5), true), Err(OutOfOrder));
        assert_eq!(order.observe_truncate(&change(10, 1)), Err(OutOfOrder));
        assert_eq!(order.observe_row(&change(19, 1), false), Err(OutOfOrder));
    }

    #[test]
    fn failovers_and_repeated_snapshots_are_in_order() {
        let mut order = LogOrder::default();
        for position in [change(20, 5), change(20, 5), change(21, 4), change(3, 6)] {
            assert_eq!(order.observe_row(&position, false), Ok(()), "{position}");
        }
        for should_apply in [true, false] {
            assert_eq!(order.observe_truncate(&snapshot(2)), Ok(should_apply));
            assert_eq!(order.observe_row(&snapshot(2), true), Ok(()));
        }
        assert_eq!(order.observe_row(&change(1, 7), false), Ok(()));
    }
}

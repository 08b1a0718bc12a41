//! Orders a truncate among the changes of a topic with several partitions.
//!
//! kafka-relay writes a copy of a truncate to each partition, and a consumer reads the partitions in any order.
//! The first copy empties the table. Until a partition has delivered its own copy, its changes from before the
//! truncate are dropped.

use std::collections::BTreeSet;

use message::change::Position;
use serde_json::{Value, json};

/// The table property that holds the state.
pub(super) const PROPERTY: &str = "bareplane.truncate";

/// The last truncate, and the partitions that have delivered it.
#[derive(Debug, Default)]
pub(super) struct LastTruncate {
    position: Option<Position>,
    partitions: BTreeSet<String>,
}

impl LastTruncate {
    pub(super) fn parse(property: Option<&String>) -> Self {
        let mut json: Value = property.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
        Self {
            position: json["position"].as_str().and_then(|text| text.parse().ok()),
            partitions: serde_json::from_value(json["partitions"].take()).unwrap_or_default(),
        }
    }

    pub(super) fn to_property(&self) -> String {
        json!({"position": self.position.as_ref().map(ToString::to_string), "partitions": self.partitions})
            .to_string()
    }

    /// Whether a change of this partition precedes a truncate that was applied already.
    pub(super) fn supersedes(&self, partition: &str, position: &Position) -> bool {
        !self.partitions.contains(partition)
            && self.position.as_ref().is_some_and(|last| position.compare(last).is_lt())
    }

    /// Records a truncate. Returns whether it is new, and so has to be applied.
    pub(super) fn observe(&mut self, partition: &str, position: &Position) -> bool {
        if self.supersedes(partition, position) {
            return false;
        }
        let is_copy = !self.partitions.contains(partition)
            && self.position.as_ref().is_some_and(|last| position.compare(last).is_eq());
        if !is_copy {
            *self = Self { position: Some(position.clone()), partitions: BTreeSet::new() };
        }
        self.partitions.insert(partition.to_owned());
        !is_copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(lsn: u32) -> Position {
        format!("{lsn:x}.0///").parse().unwrap()
    }

    #[test]
    fn a_partition_that_lags_behind_two_truncates_applies_neither_again() {
        let mut last = LastTruncate::default();
        assert!(last.observe("0", &at(10)) && last.observe("0", &at(20)));
        let mut last = LastTruncate::parse(Some(&last.to_property()));
        assert!(last.supersedes("1", &at(5)) && !last.observe("1", &at(10)) && last.supersedes("1", &at(15)));
        assert!(!last.observe("1", &at(20)));
        // After a snapshot, the changes of a transaction that was still open have a lower position.
        assert!(!last.supersedes("1", &at(19)));
        assert!(!last.supersedes("added later", &at(21)));
    }
}

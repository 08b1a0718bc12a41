//! The facts that a target stores about its source as a whole.

use message::change::{Position, Truncate};
use serde::{Deserialize, Serialize};

use crate::version::precedes_truncate;
use crate::{KeyFit, Version};

const FORMAT_VERSION: u64 = 1;

/// The most table names and snapshots that are remembered.
const MAX_REMEMBERED: usize = 16;

/// The state of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The source tables whose rows were applied.
    tables: Vec<String>,
    /// The positions of the snapshots, in the order in which they were first seen.
    snapshots: Vec<Position>,
    /// The version that the last truncate gave to all keys.
    pub(crate) floor: Version,
    /// The highest position of db-extract's changes. Those of Debezium are not in the order of their commits.
    pub(crate) latest: Position,
    /// The number of the last batch of each stream of `--into`, the most recent one last.
    batches: Vec<(String, u64)>,
    /// The truncates that announced a snapshot. That may have no rows.
    announcements: Vec<Position>,
    /// The target's key, and the position of a message of Debezium that had the same one.
    pub(crate) message_key: Option<(Vec<String>, Position)>,
}

/// The error for a stored state that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    /// Holds the format version of the state.
    #[error("written by a newer release (version {0}; this one supports up to {FORMAT_VERSION})")]
    Newer(u64),
    /// The text is no state.
    #[error("the stored positions of the changes are damaged")]
    Damaged,
}

#[derive(Serialize, Deserialize)]
struct StoredState {
    version: u64,
    tables: Vec<String>,
    snapshots: Vec<String>,
    truncated: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    latest: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    batches: Vec<(String, u64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    announcements: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    message_key: Option<(Vec<String>, String)>,
}

impl State {
    /// Parses the result of [`State::to_json`].
    ///
    /// # Errors
    /// Fails if the text is damaged, or comes from a newer release.
    pub fn from_json(text: &str) -> Result<Self, StateError> {
        let json: serde_json::Value = serde_json::from_str(text).map_err(|_| StateError::Damaged)?;
        if let Some(version) = json["version"].as_u64().filter(|version| *version > FORMAT_VERSION) {
            return Err(StateError::Newer(version));
        }

        let stored: StoredState = serde_json::from_value(json).map_err(|_| StateError::Damaged)?;
        let snapshots = stored.snapshots.iter().map(|text| text.parse()).collect();
        let latest = stored.latest.map_or(Ok(Position::default()), |text| text.parse());
        let announcements = stored.announcements.iter().filter_map(|text| text.parse().ok()).collect();

        match (snapshots, stored.truncated.parse(), latest) {
            (Ok(snapshots), Ok(floor), Ok(latest)) => Ok(Self {
                tables: stored.tables,
                snapshots,
                floor,
                latest,
                batches: stored.batches,
                announcements,
                message_key: stored
                    .message_key
                    .and_then(|(key, position)| Some((key, position.parse().ok()?))),
            }),
            _ => Err(StateError::Damaged),
        }
    }

    /// Returns the state as a JSON object.
    pub fn to_json(&self) -> String {
        let stored = StoredState {
            version: FORMAT_VERSION,
            tables: self.tables.clone(),
            snapshots: self.snapshots.iter().map(Position::to_string).collect(),
            truncated: self.floor.to_string(),
            latest: if self.latest.has_offset() { Some(self.latest.to_string()) } else { None },
            batches: self.batches.clone(),
            announcements: self.announcements.iter().map(Position::to_string).collect(),
            message_key: self.message_key.as_ref().map(|(key, position)| (key.clone(), position.to_string())),
        };
        serde_json::to_string(&stored).unwrap_or_default()
    }

    /// Whether two states have the same tables, snapshots and truncate. Writers of different partitions differ
    /// only in their latest change.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        (&self.tables, &self.snapshots, &self.floor) == (&other.tables, &other.snapshots, &other.floor)
    }

    /// Returns the state of a target whose last truncate was at `position`, and which stored nothing else.
    pub fn after_truncate(position: &Position) -> Self {
        let mut state = Self::default();
        state.record_truncate(position);
        state
    }

    /// Whether a truncate was applied.
    pub fn has_truncate(&self) -> bool {
        self.floor.change.is_some()
    }

    /// Returns the number of the last batch of a stream that was applied.
    pub fn last_batch(&self, stream: &str) -> Option<u64> {
        self.batches.iter().find(|(name, _)| name == stream).map(|(_, number)| *number)
    }

    /// Remembers that a batch was applied.
    pub fn record_batch(&mut self, stream: &str, number: u64) {
        self.batches.retain(|(name, _)| name != stream);
        self.batches.drain(..self.batches.len().saturating_sub(MAX_REMEMBERED - 1));
        self.batches.push((stream.to_owned(), number));
    }

    /// Whether a truncate announces a snapshot that is new, although the target has later positions.
    pub(crate) fn is_from_other_log(&self, truncate: &Position) -> bool {
        let is_earlier = |known: &Position| truncate.compare(known).is_lt();
        let is_known = |known: &Position| truncate.compare(known).is_eq();
        truncate.has_offset()
            && !truncate.has_time()
            && !self.snapshots.iter().chain(&self.floor.change).chain(&self.announcements).any(is_known)
            && self.snapshots.iter().chain(&self.floor.change).chain([&self.latest]).any(is_earlier)
    }

    /// Returns a position at which Debezium's messages had this key.
    pub(crate) fn keyed_since(&self, key: &[String]) -> Option<&Position> {
        let (stored_key, position) = self.message_key.as_ref()?;
        if KeyFit::new(key, stored_key) == KeyFit::Same { Some(position) } else { None }
    }

    /// Forgets all positions.
    pub(crate) fn reset(&mut self) {
        *self = Self { batches: std::mem::take(&mut self.batches), ..Self::default() };
    }

    pub(crate) fn record_table(&mut self, table: &str) {
        let is_new = !table.is_empty() && !self.tables.iter().any(|known| known == table);
        if is_new && self.tables.len() < MAX_REMEMBERED {
            self.tables.push(table.to_owned());
        }
    }

    /// Remembers a snapshot. Returns whether it is new and follows another one.
    pub(crate) fn record_snapshot(&mut self, position: &Position) -> bool {
        if !position.has_offset() || self.snapshots.iter().any(|known| known.compare(position).is_eq()) {
            return false;
        }
        if self.snapshots.len() == MAX_REMEMBERED {
            self.snapshots.remove(0);
        }
        self.snapshots.push(position.clone());
        self.snapshots.len() > 1
    }

    /// Whether a truncate has removed the rows of all snapshots before the one at `position`.
    pub(crate) fn has_truncated_before(&self, position: &Position) -> bool {
        let Some(truncate) = &self.floor.change else { return false };
        let mut earlier = self.snapshots.iter().filter(|known| known.compare(position).is_lt());
        earlier.all(|snapshot| precedes_truncate(snapshot, truncate))
    }

    /// Returns the reason why a truncate does not stand for all rows of the target.
    pub(crate) fn check_truncate(&self, truncate: &Truncate) -> Result<(), String> {
        let unqualified = |name: &'_ str| name.rsplit('.').next().unwrap_or_default().to_owned();
        let is_other = |table: &&String| unqualified(table) != unqualified(&truncate.table);
        let name = &truncate.table;

        match self.tables.iter().find(is_other).filter(|_| !name.is_empty()) {
            Some(table) => Err(format!(
                "{name} was truncated, but the target has rows of {table}: the record does not say which rows to delete"
            )),
            None if truncate.is_partition => Err(format!(
                "the partition {name} was truncated: the record does not say which rows to delete"
            )),
            None => Ok(()),
        }
    }

    pub(crate) fn record_truncate(&mut self, position: &Position) {
        let mut floor = Version { change: Some(position.clone()), ..self.floor.clone() };
        for snapshot in self.snapshots.iter().filter(|snapshot| precedes_truncate(snapshot, position)) {
            floor.raise_to(&Version { snapshot: Some(snapshot.clone()), ..Version::default() });
        }
        self.floor = floor;
        if position.has_offset() && !position.has_time() {
            self.announcements.drain(..self.announcements.len().saturating_sub(MAX_REMEMBERED - 1));
            self.announcements.push(position.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_state_stays_readable_and_a_newer_one_is_refused() {
        let text = r#"{"version":1,"tables":["t"],"snapshots":["10.0///"],"truncated":"1a.2/5// 10.0///"}"#;
        assert_eq!(State::from_json(text).unwrap().to_json(), text);
        let text = text.replace('}', r#","latest":"1b.1/6//"}"#);
        assert_eq!(State::from_json(&text).unwrap().to_json(), text);
        assert_eq!(State::from_json(r#"{"version":2}"#), Err(StateError::Newer(2)));
        assert_eq!(State::from_json("{}"), Err(StateError::Damaged));
    }
}

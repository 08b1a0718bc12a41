//! What a sink must be able to do with its tables.

use std::collections::BTreeMap;

use message::change::{RowChange, SnapshotRow};
use records::RowError;
use serde::{Deserialize, Serialize};
use streaming_records::SourceColumns;

use crate::{Position, state};

/// What a copy stores together with its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CopyState {
    /// The position of the last message that it has.
    pub position: Position,
    /// The offset after that message.
    pub offset: i64,
    /// For the results of a query: the next offset in each partition, whose sum is `offset`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub offsets: BTreeMap<i32, i64>,
    /// The ID of the topic with those offsets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
    /// The columns and the key.
    pub columns: SourceColumns,
    /// The number of rows that were rejected since the snapshot started.
    pub rejected: u64,
}

impl CopyState {
    /// Returns the text to store.
    ///
    /// # Errors
    /// Fails if the state cannot be serialized.
    pub fn to_json(&self) -> fault::Result<String> {
        state::encode(self)
    }

    /// Parses a stored text.
    ///
    /// # Errors
    /// Fails if it is damaged, or from a newer release.
    pub fn from_json(json: &str) -> fault::Result<Self> {
        state::decode(json.as_bytes(), "reading the copy's position")
    }
}

/// A change of a table.
#[derive(Debug)]
pub enum Change<'a> {
    /// An insert, update or delete.
    Row(Box<RowChange<'a>>),
    /// The removal of all rows.
    Truncate,
}

/// The index and the problem of each row that a copy cannot take.
pub type Rejected = Vec<(usize, RowError)>;

/// The tables of a sink, by their topics. Readers see nothing before [`Copies::commit`].
///
/// A table is first opened with `state`. A snapshot is `begin_snapshot`, any number of `append_rows`, and `commit`. A
/// batch of changes is `apply` and `commit`. After an error, `abort` discards the table's work, and `check_connection`
/// decides whether the other tables go on.
#[expect(clippy::missing_errors_doc, reason = "any error stops that table for a while")]
pub trait Copies {
    /// Fails if the whole store is unavailable, which ends the run.
    fn check_connection(&mut self) -> fault::Result<()>;
    /// Reads a copy's state; `None` if the copy is missing or was replaced. Fails if another writer owns the table.
    fn state(&mut self, topic: &str) -> fault::Result<Option<CopyState>>;
    /// Starts to replace all rows. Other tables are written before this one is committed.
    fn begin_snapshot(&mut self, topic: &str, columns: &SourceColumns) -> fault::Result<()>;
    /// Adds rows to that snapshot.
    fn append_rows(&mut self, topic: &str, rows: &[SnapshotRow]) -> fault::Result<Rejected>;
    /// Like [`Self::append_rows`], for rows in which each null is SQL's.
    fn append(&mut self, topic: &str, rows: &[&str]) -> fault::Result<Rejected> {
        let rows: Vec<_> = rows.iter().map(|json| SnapshotRow { json, json_nulls: Vec::new() }).collect();
        self.append_rows(topic, &rows)
    }
    /// Adds the missing columns, and applies changes in order. Fails unless the copy's state is still `base`.
    fn apply(
        &mut self,
        topic: &str,
        base: &CopyState,
        columns: &SourceColumns,
        changes: &[Change],
    ) -> fault::Result<Rejected>;
    /// Commits the snapshot or the changes, together with the new state.
    fn commit(&mut self, topic: &str, state: &CopyState) -> fault::Result<()>;
    /// Discards what is not committed.
    fn abort(&mut self, topic: &str);

    /// Whether readers can get the commits of several tables at once. Only then are the next methods called.
    fn has_groups(&self) -> bool {
        false
    }
    /// Keeps all following commits from the readers.
    fn begin_group(&mut self) -> fault::Result<()> {
        Ok(())
    }
    /// Shows them together.
    fn commit_group(&mut self) -> fault::Result<()> {
        Ok(())
    }
    /// Notes for each topic the time up to which its copy has the source, in milliseconds since 1970.
    fn mark_fresh(&mut self, _times: &[(&str, u64)]) -> fault::Result<()> {
        Ok(())
    }
}

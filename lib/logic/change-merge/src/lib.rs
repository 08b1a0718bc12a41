//! Applies change records to a keyed table, so that it equals the source table.
//!
//! A sink decodes its input with [`message::change::Decoder`], and gives the events to a [`Merger`]. That reads
//! and writes the table through the sink's [`Target`].
//!
//! The target stores a [`Version`] for each key, also for a deleted one, and one [`State`]. A change is applied
//! only if its position in the source's log is later. So changes may be repeated, and those of different keys may
//! arrive in any order, as they do from the partitions of a topic. That includes a key change, which arrives in
//! the partition of the new key, and a truncate, which arrives in any.
//!
//! The order matters in one case: a change that omits unchanged columns needs the old row as it was at that
//! moment. The merger then sorts what it has read, and waits a while for the old row. If it still cannot be sure
//! of the values, it rejects the change. So it does with one that arrives too late to set such a column.

mod fold;
mod key;
mod merger;
mod pair;
mod sort;
mod state;
#[cfg(test)]
mod tests;
mod version;

use std::collections::HashMap;
use std::hash::Hash;
use std::rc::Rc;

use message::change::Position;
use records::RowError;

pub use fold::copy_columns;
pub use key::{KeyError, KeyFit, KeyGuard, KeyLookup, row_identity};
pub use merger::Merger;
pub use state::{State, StateError};
pub use version::Version;

/// A table to which changes are applied.
pub trait Target {
    /// The key of a row.
    type Key: Clone + Eq + Hash;
    /// The error that ends a run.
    type Error;

    /// Whether [`Target::write`] is atomic. If not, it must complete all other writes before it starts those with
    /// [`Write::is_moved`].
    const IS_ATOMIC: bool;

    /// Whether [`Target::write`] may return false. If not, the merger frees its records before the write.
    const CAN_CONFLICT: bool = true;

    /// Reads the state; the default if there is none.
    fn read_state(&mut self) -> Result<State, Self::Error>;

    /// Reads the keys that have a row or a version. The rows of `base_keys` may be a [`NewRow::base`] in the next
    /// write.
    fn fetch(
        &mut self,
        keys: &[Self::Key],
        base_keys: &[Self::Key],
    ) -> Result<HashMap<Self::Key, Stored>, Self::Error>;

    /// Stores the state and the writes, which have distinct keys. Returns false if another writer may have changed
    /// a key since it was fetched; the merger then starts again.
    fn write(&mut self, writes: Vec<Write<Self::Key>>, state: &State) -> Result<bool, Self::Error>;

    /// Deletes the rows that have no version or one that [`Version::is_truncated_by`] `position`. Then stores the
    /// state.
    fn truncate(&mut self, position: &Position, state: &State) -> Result<(), Self::Error>;

    /// Deletes all rows and versions, because the source starts again in another log. Returns false if the target
    /// cannot, or if changes from the old log may still arrive by another partition.
    fn reset(&mut self) -> Result<bool, Self::Error> {
        Ok(false)
    }

    /// Rejects a record that cannot be applied.
    fn reject(&mut self, line: &Line, error: RowError) -> Result<(), Self::Error>;

    /// Ends the run because the target may have rows that the source has deleted, unless the user accepts gaps.
    fn check_gap(&mut self, reason: &str, hint: &str) -> Result<(), Self::Error>;

    /// Warns that the target may now differ from the source.
    fn warn(&mut self, message: &str, hint: &str);
}

/// The input line of a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// The index of its input, for a sink that merges several and counts each apart.
    pub input: usize,
    /// The line number in that input.
    pub number: u64,
    /// The line, for the reject file.
    pub text: Rc<[u8]>,
}

/// The stored facts about a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The default, if the row was not written from a change record.
    pub version: Version,
    /// Whether the key has a row, and is not deleted.
    pub has_row: bool,
}

/// The new content of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write<K> {
    /// The key to write.
    pub key: K,
    /// The version to store with it.
    pub version: Version,
    /// `None` deletes the row.
    pub row: Option<NewRow<K>>,
    /// Whether another write takes columns from the key's former row.
    pub is_moved: bool,
    /// The last change that contributed.
    pub line: Line,
}

/// A row to store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewRow<K> {
    /// The known columns, as a JSON object.
    pub json: Rc<str>,
    /// The key of a stored row and the columns to copy from it, as it is before any of the writes.
    pub base: Option<(K, Vec<String>)>,
}

/// The outcomes of the records of one input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The changes that created a row.
    pub inserted: u64,
    /// The changes that replaced a row.
    pub updated: u64,
    /// The deletes and truncates that were applied.
    pub deleted: u64,
    /// The records that were applied before, or change no row.
    pub unchanged: u64,
    /// The changes whose key has a later one.
    pub superseded: u64,
    /// The records given to [`Target::reject`].
    pub rejected: u64,
}

//! Collapses the changes of one commit to the last state of each key.

use std::collections::HashMap;

use iceberg_spec::Literal;

use crate::cell::Cell;

/// The values of a row's key columns.
pub(super) type Key = Vec<Literal>;

/// The new state of a row.
pub(super) struct PendingRow {
    /// The cells; there are fewer than columns if some were added later.
    pub(super) cells: Vec<Cell<'static>>,
    /// The cells that an update left out, and the key of the stored row that has their values.
    pub(super) inherited: Option<(Vec<usize>, Key)>,
}

/// The last state of a key.
#[derive(Default)]
pub(super) struct KeyState {
    /// The last row with this key; `None` if that is the stored one. It is kept after a delete, because Debezium
    /// sends a key change as a delete and then an insert that leaves out long values.
    pub(super) row: Option<PendingRow>,
    pub(super) is_deleted: bool,
}

/// The changes since the last commit.
#[derive(Default)]
pub(super) struct ChangeSet {
    pub(super) rows: HashMap<Key, KeyState>,
    /// Whether all stored rows are deleted.
    pub(super) is_truncated: bool,
    /// An estimate of the memory in use.
    pub(super) bytes: usize,
}

/// The memory that a key takes besides its text.
const KEY_BYTES: usize = 200;

impl ChangeSet {
    pub(super) fn delete(&mut self, key: Key) {
        self.bytes += KEY_BYTES;
        self.rows.entry(key).or_default().is_deleted = true;
    }

    pub(super) fn truncate(&mut self) {
        *self = Self { is_truncated: true, ..Self::default() };
    }

    /// Inserts or replaces a row. Its `unchanged` cells keep the values of the row with `base_key`.
    pub(super) fn upsert(
        &mut self,
        key: Key,
        mut cells: Vec<Cell<'static>>,
        base_key: Option<&Key>,
        unchanged: Vec<usize>,
    ) {
        let base_key = base_key.unwrap_or(&key);
        let inherited = match self.rows.get(base_key).and_then(|state| state.row.as_ref()) {
            None => (!unchanged.is_empty()).then(|| (unchanged, base_key.clone())),
            Some(base) => {
                for index in &unchanged {
                    cells[*index] = base.cells.get(*index).cloned().unwrap_or(Cell::Null);
                }
                let still_inherited = base.inherited.clone().map(|(mut indices, stored_key)| {
                    indices.retain(|index| unchanged.contains(index));
                    (indices, stored_key)
                });
                still_inherited.filter(|(indices, _)| !indices.is_empty())
            }
        };
        let text_bytes = |cell: &Cell| if let Cell::Text(text) = cell { text.len() } else { 0 };
        self.bytes += KEY_BYTES + size_of_val(&*cells) + cells.iter().map(text_bytes).sum::<usize>();
        self.rows.insert(key, KeyState { row: Some(PendingRow { cells, inherited }), is_deleted: false });
    }
}

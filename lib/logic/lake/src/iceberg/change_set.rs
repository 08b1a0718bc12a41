//! The new state of each key that the next commit changes.

use std::fmt::Write;
use std::rc::Rc;

use crate::iceberg_spec::Literal;
use foldhash::HashMap;

use crate::cell::Cell;

/// The values of a row's key columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub(super) Rc<[Literal]>);

impl Key {
    /// Returns the text under which a deleted key is stored.
    pub(super) fn to_text(&self, field_ids: &[i32]) -> String {
        let mut text = String::new();
        for (id, value) in field_ids.iter().zip(&*self.0) {
            let _ = match value {
                Literal::Bool(flag) => write!(text, "{id}={flag};"),
                Literal::Long(number) => write!(text, "{id}={number};"),
                Literal::Decimal(unscaled) => write!(text, "{id}={unscaled};"),
                Literal::Text(value) => write!(text, "{id}={};", serde_json::Value::from(&**value)),
                Literal::Bytes(bytes) => write!(text, "{id}={};", serde_json::Value::from(&bytes[..])),
            };
        }

        text
    }
}

pub(super) struct PendingRow {
    /// The cells; there are fewer than columns if some were added later.
    pub(super) cells: Vec<Cell<'static>>,
    /// The cells that an update left out, and the key of the stored row that has their values.
    pub(super) inherited: Option<(Vec<usize>, Key)>,
}

pub(super) struct KeyState {
    /// `None` if the key is deleted.
    pub(super) row: Option<PendingRow>,
    pub(super) version: Option<String>,
}

/// Tells by a row's version whether a truncate removes it.
pub(super) type TruncateFilter = Box<dyn Fn(&str) -> bool>;

/// The changes since the last commit.
#[derive(Default)]
pub(super) struct ChangeSet {
    pub(super) keys: HashMap<Key, KeyState>,
    /// The truncates, which apply to the stored rows.
    pub(super) truncates: Vec<TruncateFilter>,
    /// Whether all stored rows and versions are deleted.
    pub(super) is_reset: bool,
    /// An estimate of the memory in use.
    pub(super) bytes: usize,
}

/// The memory that a key takes besides its text.
const KEY_BYTES: usize = 300;

impl ChangeSet {
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.truncates.is_empty() && !self.is_reset
    }

    /// Whether a stored row of this version is removed by a truncate.
    pub(super) fn is_truncated(&self, version: Option<&str>) -> bool {
        self.is_reset || self.truncates.iter().any(|removes| version.is_none_or(removes))
    }

    pub(super) fn truncate(&mut self, removes: TruncateFilter) {
        for state in self.keys.values_mut().filter(|state| state.version.as_deref().is_none_or(&removes)) {
            *state = KeyState { row: None, version: None };
        }
        self.truncates.push(removes);
    }

    /// Returns a row whose `omitted` cells have the values of the row that `base_key` has now.
    pub(super) fn inherit(
        &self,
        mut cells: Vec<Cell<'static>>,
        base_key: Key,
        omitted: Vec<usize>,
    ) -> PendingRow {
        let Some(base) = self.keys.get(&base_key).and_then(|state| state.row.as_ref()) else {
            return PendingRow {
                cells,
                inherited: if omitted.is_empty() { None } else { Some((omitted, base_key)) },
            };
        };
        for index in &omitted {
            cells[*index] = base.cells.get(*index).cloned().unwrap_or(Cell::Null);
        }

        let inherited = base.inherited.clone().and_then(|(mut indices, stored_key)| {
            indices.retain(|index| omitted.contains(index));
            if indices.is_empty() { None } else { Some((indices, stored_key)) }
        });
        PendingRow { cells, inherited }
    }

    pub(super) fn insert(&mut self, key: Key, state: KeyState) {
        let cell_bytes =
            |cell: &Cell| size_of::<Cell>() + if let Cell::Text(text) = cell { text.len() } else { 0 };
        self.bytes += KEY_BYTES + state.row.iter().flat_map(|row| &row.cells).map(cell_bytes).sum::<usize>();
        self.keys.insert(key, state);
    }
}

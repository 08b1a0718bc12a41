//! The operations of a writer on a table with a key.
//!
//! The caller decides which changes apply, by the version that it stores with each key. Versions are opaque here.

use std::rc::Rc;
use std::sync::Arc;

use crate::iceberg_spec::{Field, Literal};
use foldhash::{HashMap, HashMapExt};
use ndjson::Value;

use super::TableWriter;
use crate::InvalidRow;
use crate::cell::Cell;
use crate::iceberg::change_set::{ChangeSet, Key, KeyState, PendingRow};
use crate::iceberg::convert::into_owned;
use crate::iceberg::data_reader::DataReader;
use crate::iceberg::data_writer::{DataWriter, discard};
use crate::iceberg::key_index::{KeySearch, read_versions};
use crate::iceberg::layout::{Layout, key_literal, literal};
use crate::iceberg::row_ranges::RowRanges;
use crate::iceberg::state::{CHANGES, LATEST_VERSION, LEGACY_TRUNCATE};
use crate::iceberg::{Result, deleted_keys, evolution, unsupported};

/// The stored facts about a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredKey {
    /// The version of its row, or of its deletion.
    pub version: Option<String>,
    /// Whether the key has a row.
    pub has_row: bool,
}

/// The new content of a key.
#[derive(Clone, Debug)]
pub struct KeyWrite {
    /// The key to write.
    pub key: Key,
    /// The version to store with it.
    pub version: Option<String>,
    /// The row as a JSON object; `None` deletes it.
    pub row: Option<Rc<str>>,
    /// The key of a row, and the columns to copy from it as it is before any of the writes.
    pub base: Option<(Key, Vec<String>)>,
}

/// The caller's state of the changes, which is committed with them.
pub struct ChangeState {
    /// The state as text.
    pub text: String,
    /// A version that is at least as late as all that were written.
    pub latest_version: String,
    /// Whether this state may replace one that another writer has committed in the meantime, given the one from
    /// which it was derived.
    pub may_replace: fn(Option<&str>, &str) -> bool,
}

impl TableWriter {
    /// Returns the names of the key columns; empty if rows are only appended.
    pub fn key(&self) -> impl Iterator<Item = &str> {
        self.key_cells.iter().map(|index| &*self.layout.fields[*index].name)
    }

    /// Takes null for a value of the key like any other, in the columns that may be null.
    pub fn allow_null_keys(&mut self) {
        self.allows_null_keys = true;
    }

    /// Returns the value that the cell `index` has in a key.
    fn key_value(&self, index: usize, cell: &Cell) -> std::result::Result<Literal, InvalidRow> {
        if *cell == Cell::Null && !self.allows_null_keys {
            let field = Some(self.layout.fields[index].name.clone());
            return Err(InvalidRow { field, reason: "the key is missing or null".to_owned() });
        }
        Ok(key_literal(cell))
    }

    pub(super) fn key_of(&self, cells: &[Cell]) -> std::result::Result<Key, InvalidRow> {
        let values = self.key_cells.iter().map(|index| self.key_value(*index, &cells[*index]));
        values.collect::<std::result::Result<_, _>>().map(Key)
    }

    pub(super) fn key_fields(&self) -> Vec<Field> {
        self.key_cells.iter().map(|index| self.layout.fields[*index].clone()).collect()
    }

    /// Gives the table another key with the next commit. No row may be pending. The inner error says why the stored
    /// rows cannot have it.
    ///
    /// # Errors
    /// Fails if a manifest cannot be read, or a column's type is not that of a key.
    pub fn change_key(&mut self, key: &[String]) -> Result<std::result::Result<(), String>> {
        let files = self.table.live_files()?.data;
        let has_values =
            |field: &Field| files.iter().all(|entry| entry.file.null_value_counts.get(&field.id) == Some(&0));
        if let Some(name) =
            key.iter().find(|name| !self.layout.schema.field_named(name).is_some_and(has_values))
        {
            return Ok(Err(format!("not all of its rows have a value for {name}")));
        }

        let mut schema = self.layout.schema.clone();
        let old_ids = std::mem::take(&mut schema.identifier_field_ids);
        schema.identifier_field_ids = evolution::key_field_ids(&schema, key)?;
        for field in &mut schema.fields {
            field.required = schema.identifier_field_ids.contains(&field.id)
                || field.required && !old_ids.contains(&field.id);
        }

        self.layout = Arc::new(Layout::new(schema, self.layout.spec.clone())?);
        self.key_cells = super::cells_of(&self.layout, &self.layout.schema.identifier_field_ids);
        Ok(Ok(()))
    }

    /// Returns the state that was committed with the last changes, as of the last [`Self::refresh`].
    pub fn change_state(&self) -> Option<&str> {
        self.state.values.get(CHANGES).map(String::as_str)
    }

    /// Returns the [`ChangeState::latest_version`] of that state.
    pub fn latest_version(&self) -> Option<&str> {
        self.state.values.get(LATEST_VERSION).map(String::as_str)
    }

    /// Whether a stored row has no version, because an earlier release or another engine has written it.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn has_unversioned_rows(&self) -> Result<bool> {
        let mut has_any = false;
        for scan in self.table.scan()?.iter().take_while(|_| !self.changes.is_reset) {
            read_versions(
                &DataReader::open(self.table.io(), &scan.file)?,
                &RowRanges::all(),
                |position, version| {
                    has_any |= version.is_none() && scan.deleted_rows.binary_search(&position).is_err();
                },
            )?;
        }

        Ok(has_any)
    }

    /// Returns the JSON in which an earlier release has stored the last truncate.
    pub fn legacy_truncate(&self) -> Option<&str> {
        self.state.values.get(LEGACY_TRUNCATE).map(String::as_str)
    }

    /// Returns the [`ChangeState::latest_version`] of the commits whose deleted keys are remembered.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn latest_deleted(&self) -> Result<Vec<String>> {
        Ok(deleted_keys::list(&self.state.values)?.into_iter().map(|file| file.latest).collect())
    }

    /// Sets the state for the next commit.
    pub fn set_change_state(&mut self, state: ChangeState) {
        self.change_state = Some(state);
    }

    /// Loads the table's current version, unless keys were looked up for the next commit already.
    ///
    /// # Errors
    /// Fails if the table cannot be read.
    pub fn refresh(&mut self) -> Result<()> {
        if self.index.keys.is_empty() && self.change_state.is_none() {
            self.table.refresh()?;
            self.state = self.table.state()?;
        }
        Ok(())
    }

    /// Returns a row's key. Each column comes from the first of the rows that has it.
    ///
    /// # Errors
    /// Returns the reason if a column of the key is missing or invalid.
    pub fn parse_key(&self, rows: [Option<&str>; 2]) -> std::result::Result<Key, InvalidRow> {
        self.parse_values(&self.key_cells, rows)
    }

    fn parse_values(
        &self,
        indices: &[usize],
        rows: [Option<&str>; 2],
    ) -> std::result::Result<Key, InvalidRow> {
        let mut values = vec![Value::Missing; indices.len()];
        for row in rows.into_iter().rev().flatten() {
            ndjson::for_each_field(row.as_bytes(), |name, value| {
                let name = name.decode();
                let is_wanted =
                    |index: &usize| self.layout.fields[*index].name == name && value != Value::Null;
                if let Some(position) = indices.iter().position(is_wanted) {
                    values[position] = value;
                }
            })?;
        }

        let parse = |(index, value): (&usize, Value)| {
            let cell = self.layout.parse_cell(*index, value);
            let invalid =
                |reason| InvalidRow { field: Some(self.layout.fields[*index].name.clone()), reason };
            self.key_value(*index, &cell.map_err(invalid)?)
        };
        indices.iter().zip(values).map(parse).collect::<std::result::Result<_, _>>().map(Key)
    }

    /// Returns the keys of the rows that equal one of `rows` in `columns`, each with that row. Returns `None` if the
    /// table lacks one of the columns.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn find_keys<'r>(&self, columns: &[String], rows: &[&'r str]) -> Result<Option<Vec<(&'r str, Key)>>> {
        let indices = self.positions(columns);
        if indices.len() < columns.len() {
            return Ok(None);
        }

        let parse = |row: &&'r str| Some((self.parse_values(&indices, [Some(row), None]).ok()?, *row));
        let wanted: HashMap<_, _> = rows.iter().filter_map(parse).collect();
        let pending = self.changes.keys.iter().filter_map(|(key, state)| {
            let cells = &state.row.as_ref()?.cells;
            let values = indices.iter().filter_map(|index| literal(cells.get(*index)?));
            Some((*wanted.get(&Key(values.collect()))?, key.clone()))
        });

        let fields: Vec<_> = indices.iter().map(|index| self.layout.fields[*index].clone()).collect();
        let stored = KeySearch::new(&self.table, &fields, wanted.keys()).find_values(&self.key_fields())?;
        let stored = stored.into_iter().filter(|(row, key)| {
            !self.changes.keys.contains_key(key) && !self.changes.is_truncated(row.version.as_deref())
        });
        Ok(Some(stored.map(|(row, key)| (wanted[&row.key], key)).chain(pending).collect()))
    }

    /// Checks a row against the columns. It may lack those in `omitted`. Returns its key, if it has all of that.
    ///
    /// # Errors
    /// Returns the reason why the row is invalid.
    pub fn check_row(
        &mut self,
        row: &[u8],
        omitted: &[String],
    ) -> std::result::Result<Option<Key>, InvalidRow> {
        let mut cells = vec![Cell::Null; self.layout.fields.len()];
        self.layout.parse_row(row, &mut cells, &self.positions(omitted), &mut self.timestamps)?;
        Ok(self.key_of(&cells).ok())
    }

    fn positions(&self, names: &[String]) -> Vec<usize> {
        names.iter().filter_map(|name| self.schema().position(name)).collect()
    }

    pub(super) fn parse_cells(
        &mut self,
        row: &[u8],
        omitted: &[usize],
    ) -> std::result::Result<Vec<Cell<'static>>, InvalidRow> {
        let mut cells = vec![Cell::Null; self.layout.fields.len()];
        self.layout.parse_row(row, &mut cells, omitted, &mut self.timestamps)?;
        Ok(cells.into_iter().map(into_owned).collect())
    }

    /// Replaces the row with the key of this one, whatever its version.
    pub(super) fn upsert(&mut self, row: &[u8]) -> std::result::Result<(), InvalidRow> {
        let cells = self.parse_cells(row, &[])?;
        let key = self.key_of(&cells)?;
        self.changes
            .insert(key, KeyState { row: Some(PendingRow { cells, inherited: None }), version: None });
        Ok(())
    }

    /// Returns the keys that have a row or a version. Deleted keys are looked for only if `may_matter` holds for a
    /// [`ChangeState::latest_version`] of theirs.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn fetch(
        &mut self,
        keys: &[Key],
        may_matter: impl Fn(&str) -> bool,
    ) -> Result<HashMap<Key, StoredKey>> {
        let fields = self.key_fields();
        let changes = &self.changes;
        let is_stored = |key: &&Key| !changes.keys.contains_key(key) && !changes.is_reset;
        self.index.extend(&self.table, &fields, keys.iter().filter(is_stored))?;

        let mut found = HashMap::new();
        let mut absent = Vec::new();
        for key in keys {
            let stored = match (changes.keys.get(key), self.index.keys.get(key)) {
                (Some(state), _) => {
                    StoredKey { version: state.version.clone(), has_row: state.row.is_some() }
                }
                (None, Some(Some(version))) if !changes.is_truncated(version.as_deref()) => {
                    StoredKey { version: version.clone(), has_row: true }
                }
                _ => {
                    absent.push(key);
                    continue;
                }
            };
            found.insert(key.clone(), stored);
        }

        let mut files = deleted_keys::list(&self.state.values)?;
        files.retain(|file| !absent.is_empty() && !changes.is_reset && may_matter(&file.latest));
        let field_ids: Vec<_> = fields.iter().map(|field| field.id).collect();
        let absent = absent.into_iter().take_while(|_| !files.is_empty());
        let absent: HashMap<_, _> = absent.map(|key| (key.to_text(&field_ids), key)).collect();
        for file in files {
            file.read(&self.table, |text, version| {
                if let Some(key) = absent.get(text) {
                    found.insert(
                        (*key).clone(),
                        StoredKey { version: Some(version.to_owned()), has_row: false },
                    );
                }
            })?;
        }

        Ok(found)
    }

    /// Writes keys, which must be distinct.
    ///
    /// # Errors
    /// Fails if a row does not pass [`Self::check_row`].
    pub fn write(&mut self, writes: Vec<KeyWrite>) -> Result<()> {
        let mut states = Vec::with_capacity(writes.len());
        for KeyWrite { key, version, row, base } in writes {
            let (base_key, omitted) = base.map_or_default(|(key, names)| (key, self.positions(&names)));
            let cells = row.map(|row| self.parse_cells(row.as_bytes(), &omitted)).transpose();
            let cells = cells.map_err(|InvalidRow { field, reason }| {
                unsupported(format!("{}: {reason}", field.unwrap_or_default()))
            })?;
            states.push((
                key,
                KeyState { row: cells.map(|cells| self.changes.inherit(cells, base_key, omitted)), version },
            ));
        }

        self.changes.keys.reserve(states.len());
        for (key, state) in states {
            self.changes.insert(key, state);
        }
        Ok(())
    }

    /// Deletes the rows that have no version, or one for which `removes` holds.
    pub fn truncate(&mut self, removes: impl Fn(&str) -> bool + 'static) {
        self.changes.truncate(Box::new(removes));
    }

    /// Merges tiny files after every sixteenth commit, since each lookup of keys reads all their manifests.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written. The table's rows are the same in any case.
    pub fn merge_tiny_files(&mut self) -> Result<()> {
        let is_due = !self.key_cells.is_empty() && self.table.metadata().last_sequence_number % 16 == 0;
        if is_due && self.table.topic().is_some() {
            self.table.merge_tiny_files(self.target_bytes)
        } else {
            Ok(())
        }
    }

    /// Deletes all rows, and forgets the deleted keys.
    pub fn reset(&mut self) {
        discard(self.table.io(), &std::mem::take(&mut self.staged));
        self.appended = DataWriter::new(&self.table, &self.layout, self.target_bytes);
        self.changes = ChangeSet { is_reset: true, ..ChangeSet::default() };
    }
}

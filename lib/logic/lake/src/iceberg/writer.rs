//! Collects the rows and changes of the next snapshot, and commits them with the offsets of their input.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use fault::FailureReason;
use iceberg_spec::{Content, DataFile, Field, Update};
use ndjson::Value;
use pipeline::Partition;
use values::time::TimestampParser;

use super::change_set::{ChangeSet, Key};
use super::convert::{convert, into_owned, observe_number};
use super::data_writer::{DataWriter, discard};
use super::layout::{Layout, literal};
use super::merge::{Merge, Merged, Projection};
use super::table::OFFSETS_PREFIX;
use super::{Error, Result, Table, corrupt, evolution, unsupported};
use crate::cell::Cell;
use crate::{CommittedOffsets, InvalidRow, NumberRange, Schema, SourceTypes, Widening};

/// The size of the changes in memory at which a commit is due.
const MAX_CHANGE_BYTES: usize = 128 << 20;

/// A change to a table with a key. Rows are JSON objects.
#[derive(Clone, Copy, Debug)]
pub enum RowChange<'a> {
    /// Inserts a row, or replaces the one with its key.
    Upsert {
        /// The new row.
        row: &'a [u8],
        /// The row from which the `unchanged` values come, if its key may be another.
        old_row: Option<&'a [u8]>,
        /// The columns that keep their values.
        unchanged: &'a [String],
        /// Whether `old_row` is deleted if it has another key.
        is_update: bool,
    },
    /// Deletes the row with the key of this one.
    Delete(&'a [u8]),
    /// Deletes all rows.
    Truncate,
}

/// What a commit has done.
#[derive(Debug)]
pub struct Committed {
    /// The snapshot's sequence number.
    pub sequence_number: u64,
    /// The new data files.
    pub files: Vec<DataFile>,
    /// The number of stored rows that were deleted or replaced.
    pub deleted_rows: u64,
    /// The number of updates that left out values which no stored row has. Those values are null.
    pub incomplete_rows: u64,
    /// The number of files that were rewritten, because a column got a type that Iceberg cannot promote to.
    pub rewritten_files: u64,
}

/// Writes to one table. After an error it must not be used again.
pub struct TableWriter {
    table: Table,
    /// The offsets that the table must still have when this writer commits.
    offsets: BTreeMap<String, CommittedOffsets>,
    layout: Arc<Layout>,
    /// The table's schema and highest field ID, from which `layout` was derived.
    base_schema: iceberg_spec::Schema,
    base_last_column_id: i32,
    last_column_id: i32,
    key_cells: Vec<usize>,
    target_bytes: u64,
    appended: DataWriter,
    /// Appended files that were finished when the schema changed.
    staged: Vec<DataFile>,
    changes: ChangeSet,
    properties: BTreeMap<String, String>,
    /// The numbers that were found in outgrown columns, so that a column is not read again for each bad row.
    held_numbers: HashMap<String, NumberRange>,
    /// Scratch buffers that are reused for each row.
    cells: Vec<Cell<'static>>,
    timestamps: TimestampParser,
}

impl TableWriter {
    /// Creates a writer. An empty `key` or `partitioning` stands for that of the table; another partitioning
    /// applies to new files.
    ///
    /// # Errors
    /// Fails if the table cannot be written, or has another key.
    pub fn new(table: Table, key: &[String], partitioning: &[Partition], target_bytes: u64) -> Result<Self> {
        table.check_writable()?;
        let (metadata, schema) = (table.metadata(), table.metadata().schema());
        let layout = Arc::new(Layout::new(schema.clone(), evolution::spec_for(metadata, partitioning)?)?);
        let table_key: Option<Vec<_>> =
            schema.identifier_field_ids.iter().map(|id| Some(schema.field(*id)?.name.clone())).collect();
        let table_key = table_key.ok_or_else(|| unsupported("the table's key is inside a nested column"))?;
        let is_same_key = key.len() == table_key.len() && key.iter().all(|name| table_key.contains(name));
        if !key.is_empty() && !table_key.is_empty() && !is_same_key {
            return Err(unsupported(format!(
                "the table's key is {}, not {}",
                table_key.join(","),
                key.join(",")
            ))
            .into());
        }
        let key_ids = evolution::key_field_ids(schema, if key.is_empty() { &table_key } else { key })?;
        Ok(Self {
            offsets: table.offsets()?,
            base_schema: schema.clone(),
            base_last_column_id: metadata.last_column_id,
            last_column_id: metadata.last_column_id,
            key_cells: key_ids
                .iter()
                .filter_map(|id| layout.fields.iter().position(|field| field.id == *id))
                .collect(),
            target_bytes,
            appended: DataWriter::new(&table, &layout, target_bytes),
            staged: Vec::new(),
            changes: ChangeSet::default(),
            properties: BTreeMap::new(),
            held_numbers: HashMap::new(),
            cells: Vec::new(),
            timestamps: TimestampParser::default(),
            layout,
            table,
        })
    }

    /// Returns the table as of the last commit.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Returns the columns that a row may have.
    pub fn schema(&self) -> &Schema {
        self.layout.columns.schema()
    }

    /// Returns the names of the key columns; empty if rows are only appended.
    pub fn key(&self) -> impl Iterator<Item = &str> {
        self.key_cells.iter().map(|index| &*self.layout.fields[*index].name)
    }

    /// Returns whether the rows have reached the target size or the memory limit, so that a commit is due.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.appended.estimated_bytes() >= self.target_bytes || self.changes.bytes >= MAX_CHANGE_BYTES
    }

    /// Adds a row. If the table has a key, the row replaces the one with that key. The inner error says why a
    /// row is invalid.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    #[inline]
    pub fn push(&mut self, row: &[u8]) -> Result<std::result::Result<(), InvalidRow>> {
        if !self.key_cells.is_empty() {
            return Ok(self.apply(RowChange::Upsert {
                row,
                old_row: None,
                unchanged: &[],
                is_update: false,
            }));
        }
        let mut cells: Vec<Cell> = std::mem::take(&mut self.cells);
        cells.resize(self.layout.fields.len(), Cell::Null);
        let outcome = match self.layout.parse_row(row, &mut cells, &[], &mut self.timestamps) {
            Ok(()) => self.appended.push(&cells).map(Ok),
            Err(invalid) => Ok(Err(invalid)),
        };
        // Collecting in place keeps the allocation, and ends the borrow of `row`.
        self.cells = cells.into_iter().map(|_| Cell::Null).collect();
        outcome
    }

    /// Applies a change. The table must have a key.
    ///
    /// # Errors
    /// Returns the reason if a row is invalid or lacks its key. Nothing has changed then.
    pub fn apply(&mut self, change: RowChange) -> std::result::Result<(), InvalidRow> {
        if self.key_cells.is_empty() {
            return Err(InvalidRow { field: None, reason: "a change needs a table with a key".to_owned() });
        }
        match change {
            RowChange::Truncate => self.changes.truncate(),
            RowChange::Delete(row) => self.changes.delete(self.parse_key(row)?),
            RowChange::Upsert { row, old_row, unchanged, is_update } => {
                let mut unchanged: Vec<_> =
                    unchanged.iter().filter_map(|name| self.schema().position(name)).collect();
                let mut cells = vec![Cell::Null; self.layout.fields.len()];
                self.layout.parse_row(row, &mut cells, &unchanged, &mut self.timestamps)?;
                let mut cells: Vec<_> = cells.into_iter().map(into_owned).collect();
                let old_cells = old_row.map(|old_row| self.key_cells_of(old_row)).transpose()?;
                // A long key that did not change is only in the old row.
                for (index, old_cell) in self.key_cells.iter().zip(old_cells.iter().flatten()) {
                    if unchanged.contains(index) {
                        cells[*index] = into_owned(old_cell.clone());
                    }
                }
                unchanged.retain(|index| !self.key_cells.contains(index));
                let key = self.key_from(self.key_cells.iter().map(|index| &cells[*index]))?;
                // An old row without the key tells that the key has not changed.
                let old_key = old_cells.and_then(|old_cells| self.key_from(old_cells.iter()).ok());
                let is_moved = is_update && old_key.as_ref().is_some_and(|old_key| *old_key != key);
                self.changes.upsert(key, cells, old_key.as_ref(), unchanged);
                if let Some(old_key) = old_key.filter(|_| is_moved) {
                    self.changes.delete(old_key);
                }
            }
        }
        Ok(())
    }

    fn parse_key(&self, row: &[u8]) -> std::result::Result<Key, InvalidRow> {
        self.key_from(self.key_cells_of(row)?.iter())
    }

    /// Parses the key columns of a row, and ignores its other fields.
    fn key_cells_of<'a>(&self, row: &'a [u8]) -> std::result::Result<Vec<Cell<'a>>, InvalidRow> {
        let mut values = vec![Value::Missing; self.key_cells.len()];
        ndjson::for_each_field(row, |name, value| {
            let name = name.decode();
            if let Some(position) = self.key().position(|key_name| key_name == name) {
                values[position] = value;
            }
        })?;
        let parse = |(index, value): (&usize, Value<'a>)| {
            Cell::from_json(value, self.layout.column_type(*index))
                .map_err(|reason| InvalidRow { field: Some(self.layout.fields[*index].name.clone()), reason })
        };
        self.key_cells.iter().zip(values).map(parse).collect()
    }

    fn key_from<'a>(
        &self,
        cells: impl Iterator<Item = &'a Cell<'a>>,
    ) -> std::result::Result<Key, InvalidRow> {
        let value = |(name, cell): (&str, &Cell)| {
            literal(cell).ok_or_else(|| InvalidRow {
                field: Some(name.to_owned()),
                reason: "the key is missing or null".to_owned(),
            })
        };
        self.key().zip(cells).map(value).collect()
    }

    /// Adds and widens columns so that a row fits, preferring the types of its source. Returns whether the
    /// columns have changed, or in the inner error why one cannot.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn widen_for(
        &mut self,
        row: &[u8],
        source: &SourceTypes,
    ) -> Result<std::result::Result<bool, String>> {
        let Some(Widening { mut schema, outgrown }) = self.schema().widening(row, &[], source) else {
            return Ok(Ok(false));
        };
        for column in &outgrown {
            let known =
                self.held_numbers.get(&column.name).copied().filter(|held| column.type_for(*held).is_none());
            let held = known.map_or_else(|| self.observe_numbers(&column.name), Ok)?;
            self.held_numbers.insert(column.name.clone(), held);
            let Some(new_type) = column.type_for(held) else {
                return Ok(Err(format!(
                    "neither a decimal nor a double holds both this {} and the earlier ones",
                    column.name
                )));
            };
            schema = schema.with_type(&column.name, new_type);
        }
        let old_layout = Arc::clone(&self.layout);
        Ok(self.widen(&schema, source)?.map(|()| !Arc::ptr_eq(&old_layout, &self.layout)))
    }

    /// Returns the range of a column's stored and uncommitted numbers.
    fn observe_numbers(&mut self, name: &str) -> Result<NumberRange> {
        let mut range = NumberRange::default();
        let Some(index) = self.schema().position(name) else { return Ok(range) };
        self.staged.extend(self.appended.finish()?);
        let stored: Vec<_> = self.table.live_files()?.data.into_iter().map(|entry| entry.file).collect();
        for (files, replaced) in
            [(&stored, replaced_fields(&self.base_schema, &self.layout)), (&self.staged, HashMap::new())]
        {
            let projection = Projection { table: &self.table, layout: &self.layout, replaced: &replaced };
            files.iter().try_for_each(|file| projection.observe_numbers(file, index, &mut range))?;
        }
        for cell in self.changes.rows.values().filter_map(|state| state.row.as_ref()?.cells.get(index)) {
            observe_number(cell, self.layout.column_type(index), &mut range);
        }
        Ok(range)
    }

    /// Sets a table property with the next commit.
    pub fn set_property(&mut self, name: &str, value: String) {
        self.properties.insert(name.to_owned(), value);
    }

    /// Adds and widens columns, so that the table has those of `columns`. The change is part of the next commit.
    /// The inner error says why a column cannot change.
    ///
    /// # Errors
    /// Fails if a file cannot be written, or an uncommitted value does not fit its new type.
    pub fn widen(
        &mut self,
        columns: &Schema,
        source: &SourceTypes,
    ) -> Result<std::result::Result<(), String>> {
        let key_ids: Vec<_> = self.key_cells.iter().map(|index| self.layout.fields[*index].id).collect();
        let mut last_column_id = self.last_column_id;
        let schema = match evolution::widened(
            &self.layout,
            columns,
            source,
            &key_ids,
            self.table.metadata(),
            &mut last_column_id,
        ) {
            Ok(schema) if schema == self.layout.schema => return Ok(Ok(())),
            Ok(schema) => schema,
            Err(reason) => return Ok(Err(reason)),
        };
        let layout = Arc::new(Layout::new(schema, self.layout.spec.clone())?);
        let replaced = replaced_fields(&self.layout.schema, &layout);
        self.staged.extend(self.appended.finish()?);
        self.appended = DataWriter::new(&self.table, &layout, self.target_bytes);
        if !replaced.is_empty() {
            let projection = Projection { table: &self.table, layout: &layout, replaced: &replaced };
            self.staged.iter().try_for_each(|file| projection.copy(file, &[], &mut self.appended))?;
            discard(self.table.io(), &std::mem::take(&mut self.staged));
        }
        for (index, field) in &replaced {
            let (from, to) = (self.layout.column_type(*index), layout.column_type(*index));
            let mut cells =
                self.changes.rows.values_mut().filter_map(|state| state.row.as_mut()?.cells.get_mut(*index));
            cells.try_for_each(|cell| convert(cell, &field.name, from, to))?;
        }
        (self.layout, self.last_column_id) = (layout, last_column_id);
        Ok(Ok(()))
    }

    /// Commits all rows and changes as one snapshot, together with the new offsets of the inputs that they
    /// came from.
    ///
    /// # Errors
    /// Fails with [`Error::Fenced`] if another writer has committed rows of one of these inputs. After any
    /// error the commit may have succeeded all the same: the table's offsets tell.
    pub fn commit(&mut self, offsets: BTreeMap<String, CommittedOffsets>) -> Result<Committed> {
        self.staged.extend(self.appended.finish()?);
        let encode = |(input, offsets): (&String, &CommittedOffsets)| {
            let json = serde_json::to_string(offsets).map_err(|error| corrupt(input, error))?;
            Ok((format!("{OFFSETS_PREFIX}{input}"), json))
        };
        let mut properties: BTreeMap<_, _> = offsets.iter().map(encode).collect::<Result<_>>()?;
        properties.append(&mut self.properties);
        let replaced = replaced_fields(&self.base_schema, &self.layout);
        let is_evolved = self.layout.schema.fields != self.base_schema.fields;
        // From here on the files are never removed, because a commit may have named them.
        let staged = std::mem::take(&mut self.staged);
        let (mut outcome, mut files) = (Merged::default(), Vec::new());
        let snapshot = self.table.commit_snapshot(|table| {
            let (stored_offsets, metadata) = (table.offsets()?, table.metadata());
            if let Some(input) =
                offsets.keys().find(|input| stored_offsets.get(*input) != self.offsets.get(*input))
            {
                return Err(Error::Fenced(input.clone()));
            }
            let is_unchanged = metadata.schema().fields == self.base_schema.fields
                && metadata.last_column_id == self.base_last_column_id;
            let is_same_spec =
                metadata.spec(self.layout.spec.spec_id).is_none_or(|spec| *spec == self.layout.spec);
            if !is_same_spec
                || !(is_unchanged || !is_evolved && is_readable_as(&self.layout.schema, metadata.schema()))
            {
                return Err(FailureReason::unavailable(
                    "conflict",
                    "another writer has changed the table's columns",
                )
                .into());
            }
            let projection = Projection { table, layout: &self.layout, replaced: &replaced };
            outcome = Merge {
                projection,
                changes: &self.changes,
                key_cells: &self.key_cells,
                target_bytes: self.target_bytes,
            }
            .run()?;
            let mut transaction = std::mem::take(&mut outcome.transaction);
            transaction.added.extend(staged.iter().cloned());
            files = transaction.added.iter().filter(|file| file.content == Content::Data).cloned().collect();
            transaction.updates = evolution::updates_for(
                is_evolved.then_some(&self.layout.schema),
                &self.layout.spec,
                metadata,
                self.last_column_id,
            );
            transaction.updates.push(Update::SetProperties { updates: properties.clone() });
            Ok(Some(transaction))
        })?;
        let snapshot = snapshot.ok_or_else(|| {
            corrupt(self.table.name(), "the catalog accepted a snapshot, but does not list it")
        })?;
        self.offsets.extend(offsets);
        self.changes = ChangeSet::default();
        (self.base_schema, self.base_last_column_id) = (self.layout.schema.clone(), self.last_column_id);
        let Merged { deleted_rows, incomplete_rows, rewritten_files, .. } = outcome;
        Ok(Committed {
            sequence_number: snapshot.sequence_number.cast_unsigned(),
            files,
            deleted_rows,
            incomplete_rows,
            rewritten_files,
        })
    }
}

impl Drop for TableWriter {
    fn drop(&mut self) {
        discard(self.table.io(), &self.staged);
    }
}

/// Returns the fields of `old` whose columns have another field ID in `layout`, by their cell.
fn replaced_fields(old: &iceberg_spec::Schema, layout: &Layout) -> HashMap<usize, Field> {
    let replaced = |(index, field): (usize, &Field)| {
        Some((index, old.field_named(&field.name).filter(|old| old.id != field.id)?.clone()))
    };
    layout.fields.iter().enumerate().filter_map(replaced).collect()
}

/// Whether files that were written with one schema are valid for a later one, and lose no column in it.
pub(super) fn is_readable_as(written: &iceberg_spec::Schema, current: &iceberg_spec::Schema) -> bool {
    let is_kept = |field: &Field| {
        current.field(field.id).is_some_and(|kept| field.field_type.is_promotable_to(&kept.field_type))
    };
    let is_satisfied =
        |field: &Field| !field.required || written.field(field.id).is_some_and(|written| written.required);
    written.fields.iter().all(is_kept) && current.fields.iter().all(is_satisfied)
}

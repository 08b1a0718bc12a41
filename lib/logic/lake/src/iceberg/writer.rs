//! Collects the rows and changes of the next snapshot, and commits them with the offsets of their input.

mod empty_columns;
mod json_nulls;
mod keyed;
mod partitioning;
mod repeated_keys;
mod replace;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::iceberg_spec::{Content, DataFile, Field, Update};
use fault::FailureReason;
use pipeline::Partition;
use values::time::TimestampParser;

pub use keyed::{ChangeState, KeyWrite, StoredKey};

use self::repeated_keys::KeyFilter;
use super::change_set::ChangeSet;
use super::convert::{convert, observe_number};
use super::data_writer::{DataWriter, discard};
use super::file_name::CommitTimes;
use super::key_index::{KeyIndex, with_versions};
use super::layout::Layout;
use super::merge::{Merge, Merged, Projection};
use super::properties::KEY_PROPERTY;
use super::state::{
    CHANGES, DELETED_KEYS, LATEST_VERSION, LEGACY_TRUNCATE, LOST_PREFIX, OFFSETS_PREFIX, State,
};
use super::{Error, Result, Table, corrupt, deleted_keys, evolution, unsupported};
use crate::cell::Cell;
use crate::{ColumnType, CommittedOffsets, InvalidRow, NumberRange, Schema, SourceTypes, Widening};

/// The property with the names of the columns that a source has declared as decimals. It may not do so in every run.
const DECIMALS_PROPERTY: &str = "bareplane.declared-decimals";

/// The size of the changes in memory at which a commit is due.
const MAX_CHANGE_BYTES: usize = 128 << 20;

const DAY_MS: i64 = 86_400_000;

/// What a commit has done.
#[derive(Debug)]
pub struct Committed {
    /// The snapshot's sequence number.
    pub sequence_number: u64,
    /// The new data files.
    pub files: Vec<DataFile>,
    /// The number of stored rows that were deleted or replaced.
    pub deleted_rows: u64,
    /// The number of files that were rewritten, because a column got a type that Iceberg cannot promote to.
    pub rewritten_files: u64,
}

/// Writes to one table. After an error it must not be used again.
///
/// Add rows with [`Self::push`]. For a row that does not fit, [`Self::widen_for`] changes the columns, after which it
/// can be pushed again. Nothing is visible before [`Self::commit`], which is due when [`Self::is_full`]. The writer
/// then collects the rows of the next snapshot.
pub struct TableWriter {
    table: Table,
    state: State,
    /// The offsets that the table must still have when this writer commits.
    offsets: BTreeMap<String, CommittedOffsets>,
    /// Whether rows follow those that other writers have added to the same input in the meantime.
    is_appending: bool,
    layout: Arc<Layout>,
    /// The table's schema and highest field ID, from which `layout` was derived.
    base_schema: crate::iceberg_spec::Schema,
    base_last_column_id: i32,
    last_column_id: i32,
    key_cells: Vec<usize>,
    /// Whether null is a value of the key like any other.
    allows_null_keys: bool,
    /// Whether the next commit makes the layout's spec the table's default.
    changes_default_spec: bool,
    /// The keys of the rows that replace all others; `None` unless that is being done.
    replacement_keys: Option<KeyFilter>,
    /// The sequence number that the table must still have when this writer commits.
    required_sequence_number: Option<i64>,
    target_bytes: u64,
    appended: DataWriter,
    /// Appended files that were finished when the schema changed.
    staged: Vec<DataFile>,
    changes: ChangeSet,
    index: KeyIndex,
    change_state: Option<ChangeState>,
    /// The properties to set, or with `None` to remove.
    properties: BTreeMap<String, Option<String>>,
    /// The numbers that were found in outgrown columns, so that a column is not read again for each bad row.
    held_numbers: HashMap<String, NumberRange>,
    /// The columns that are known to have a value, or to keep their type without one.
    filled_columns: HashSet<String>,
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
        let metadata = table.metadata();
        let schema = table.metadata().schema();
        let layout = Arc::new(Layout::new(schema.clone(), evolution::spec_for(metadata, partitioning)?)?);
        let names = |ids: &[i32]| {
            ids.iter().map(|id| Some(schema.field(*id)?.name.clone())).collect::<Option<Vec<_>>>()
        };
        let table_key = names(&schema.identifier_field_ids);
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

        let stored_ids =
            metadata.properties.get(KEY_PROPERTY).and_then(|ids| serde_json::from_str::<Vec<_>>(ids).ok());
        let stored_key = stored_ids.and_then(|ids| names(&ids)).unwrap_or_default();
        let chosen =
            [key, &table_key, &stored_key].into_iter().find(|key| !key.is_empty()).unwrap_or_default();
        let key_ids = evolution::loose_key_field_ids(schema, chosen)?;
        let key_property = if table_key.is_empty() && chosen != stored_key {
            Some((KEY_PROPERTY.to_owned(), Some(serde_json::Value::from(&key_ids[..]).to_string())))
        } else {
            None
        };

        let state = table.state()?;
        Ok(Self {
            offsets: state.offsets(OFFSETS_PREFIX)?,
            state,
            is_appending: false,
            base_schema: schema.clone(),
            base_last_column_id: metadata.last_column_id,
            last_column_id: metadata.last_column_id,
            key_cells: cells_of(&layout, &key_ids),
            allows_null_keys: false,
            changes_default_spec: false,
            replacement_keys: None,
            required_sequence_number: None,
            target_bytes,
            appended: DataWriter::new(&table, &layout, target_bytes),
            staged: Vec::new(),
            changes: ChangeSet::default(),
            index: KeyIndex::default(),
            change_state: None,
            properties: key_property.into_iter().collect(),
            held_numbers: HashMap::new(),
            filled_columns: HashSet::new(),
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

    /// Lets each commit add its rows after those that other writers have added to the same input in the meantime.
    pub fn set_appending(&mut self) {
        self.is_appending = true;
    }

    /// Lets the next commit fail if any other comes after the snapshot with this number.
    pub fn require_sequence_number(&mut self, sequence_number: i64) {
        self.required_sequence_number = Some(sequence_number);
    }

    /// Dates the rows that are appended from now on, which another lake has committed earlier. Each day gets its
    /// own files.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn set_commit_time(&mut self, time_ms: Option<i64>) -> Result<()> {
        let times = time_ms.map(CommitTimes::at);
        let merged = self.appended.commit_times.zip(times).map(|(earlier, times)| earlier.union(times));
        if let Some(merged) = merged.filter(|merged| merged.last_ms - merged.first_ms < DAY_MS) {
            self.appended.commit_times = Some(merged);
        } else if self.appended.commit_times != times {
            self.finish_files()?;
            self.appended.commit_times = times;
        }
        Ok(())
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
        if self.key_cells.is_empty() {
            self.append(row)
        } else if self.replacement_keys.is_some() {
            self.push_replacement(row)
        } else {
            Ok(self.upsert(row))
        }
    }

    /// Like [`Self::push`], for a row whose key the table is known to lack.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    #[inline]
    pub fn append(&mut self, row: &[u8]) -> Result<std::result::Result<(), InvalidRow>> {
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

    /// Whether [`Self::widen_for`] would try to change the type of a column.
    pub fn would_retype(&self, row: &[u8], source: &SourceTypes) -> bool {
        self.schema().widening(row, &[], source).is_some_and(|Widening { schema, outgrown }| {
            !outgrown.is_empty() || !schema.columns().starts_with(self.schema().columns())
        })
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
        let source = &self.with_declared_decimals(source);

        // A nested value may need other members, although its column stays JSON.
        let unchanged = || Widening { schema: self.schema().clone(), outgrown: Vec::new() };
        let Widening { mut schema, outgrown } =
            self.schema().widening(row, &[], source).unwrap_or_else(unchanged);
        for column in &outgrown {
            let known =
                self.held_numbers.get(&column.name).copied().filter(|held| column.type_for(*held).is_none());
            let held = known.map_or_else(|| self.observe_numbers(&column.name), Ok)?;
            self.held_numbers.insert(column.name.clone(), held);
            let Some(new_type) = column.type_for(held) else {
                return Ok(Err(format!(
                    "no exact type holds both this {} and the earlier ones",
                    column.name
                )));
            };
            schema = schema.with_type(&column.name, new_type);
        }

        let old_layout = Arc::clone(&self.layout);
        Ok(self.widen_with(&schema, source, row)?.map(|()| !Arc::ptr_eq(&old_layout, &self.layout)))
    }

    fn declared_decimals(&self) -> Vec<String> {
        let json = self.table.metadata().properties.get(DECIMALS_PROPERTY);
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// Adds the decimals that the source has declared in earlier runs.
    fn with_declared_decimals(&self, source: &SourceTypes) -> SourceTypes {
        let declared = self.declared_decimals();
        let mut types = source.clone();
        for column in self.schema().columns() {
            if declared.contains(&column.name) && source.get(&column.name).is_none() {
                types.declare(&column.name, &column.data_type.to_string());
            }
        }
        types
    }

    /// Stores with the next commit which columns the source declares as decimals, so that none becomes a double.
    pub fn remember_declared_decimals(&mut self, source: &SourceTypes) {
        let types = self.with_declared_decimals(source);
        let is_decimal = |name: &String| matches!(types.get(name), Some(ColumnType::Decimal { .. }));
        let names = self.schema().columns().iter().map(|column| column.name.clone());
        let names: Vec<_> = names.filter(is_decimal).collect();
        if names != self.declared_decimals() {
            self.set_property(DECIMALS_PROPERTY, serde_json::Value::from(names).to_string());
        }
    }

    /// Returns the range of a column's stored and uncommitted numbers.
    fn observe_numbers(&mut self, name: &str) -> Result<NumberRange> {
        let mut range = NumberRange::default();
        let Some(index) = self.schema().position(name) else { return Ok(range) };
        self.staged.extend(self.appended.finish()?);

        let stored: Vec<_> = self
            .table
            .live_files()?
            .data
            .into_iter()
            .map(|entry| entry.file)
            .filter(|_| !self.changes.is_reset)
            .collect();

        for (files, replaced) in
            [(&stored, replaced_fields(&self.base_schema, &self.layout)), (&self.staged, HashMap::new())]
        {
            let projection = Projection { table: &self.table, layout: &self.layout, replaced: &replaced };
            for file in files {
                projection.observe_numbers(file, index, &mut range)?;
            }
        }

        for cell in self.changes.keys.values().filter_map(|state| state.row.as_ref()?.cells.get(index)) {
            observe_number(cell, self.layout.column_type(index), &mut range);
        }
        Ok(range)
    }

    /// Sets a table property with the next commit.
    pub fn set_property(&mut self, name: &str, value: String) {
        self.properties.insert(name.to_owned(), Some(value));
    }

    /// Removes a table property with the next commit.
    pub fn remove_property(&mut self, name: &str) {
        self.properties.insert(name.to_owned(), None);
    }

    fn property_updates(&self, table: &Table) -> Vec<Update> {
        let mut values = BTreeMap::new();
        let mut removals = Vec::new();
        for (name, value) in &self.properties {
            match value {
                Some(value) => _ = values.insert(name.clone(), value.clone()),
                None if table.metadata().properties.contains_key(name) => removals.push(name.clone()),
                None => {}
            }
        }

        let mut updates = Vec::new();
        if !values.is_empty() {
            updates.push(Update::SetProperties { updates: values });
        }
        if !removals.is_empty() {
            updates.push(Update::RemoveProperties { removals });
        }
        updates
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
        self.widen_with(columns, source, b"{}")
    }

    fn widen_with(
        &mut self,
        columns: &Schema,
        source: &SourceTypes,
        row: &[u8],
    ) -> Result<std::result::Result<(), String>> {
        let key_ids: Vec<_> = self.key_cells.iter().map(|index| self.layout.fields[*index].id).collect();
        let mut last_column_id = self.last_column_id;
        let schema = match evolution::widened(
            &self.layout,
            columns,
            source,
            row,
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
        self.start_files(&layout)?;
        if !replaced.is_empty() {
            let projection = Projection { table: &self.table, layout: &layout, replaced: &replaced };
            for file in &self.staged {
                projection.copy(file, &[], &mut self.appended)?;
            }
            discard(self.table.io(), &std::mem::take(&mut self.staged));
        }

        for (index, field) in &replaced {
            let from = self.layout.column_type(*index);
            let to = layout.column_type(*index);
            let cells =
                self.changes.keys.values_mut().filter_map(|state| state.row.as_mut()?.cells.get_mut(*index));
            for cell in cells {
                convert(cell, &field.name, from, to)?;
            }
        }

        self.layout = layout;
        self.last_column_id = last_column_id;
        Ok(Ok(()))
    }

    /// Finishes the files of the appended rows, and writes further ones with `layout`.
    fn start_files(&mut self, layout: &Arc<Layout>) -> Result<()> {
        self.finish_files()?;
        let commit_times = self.appended.commit_times;
        self.appended = DataWriter::new(&self.table, layout, self.target_bytes);
        self.appended.commit_times = commit_times;
        Ok(())
    }

    /// Commits all rows and changes as one snapshot, together with the new offsets of the inputs that they
    /// came from.
    ///
    /// # Errors
    /// Fails with [`Error::Fenced`] if another writer has committed rows of one of these inputs. After any
    /// error the commit may have succeeded all the same: the table's offsets tell.
    pub fn commit(&mut self, offsets: BTreeMap<String, CommittedOffsets>) -> Result<Committed> {
        let committed = self.commit_replacing(&offsets, &replaced_fields(&self.base_schema, &self.layout))?;
        self.offsets.extend(offsets);
        Ok(committed)
    }

    /// Moves the values of former fields into the current fields of their names. Returns the number of rewritten files.
    pub(super) fn restore_columns(table: Table, former_fields: &[Field], target_bytes: u64) -> Result<u64> {
        let mut writer = Self::new(table, &[], &[], target_bytes)?;
        let former = crate::iceberg_spec::Schema {
            fields: former_fields.to_vec(),
            ..crate::iceberg_spec::Schema::default()
        };
        let replaced = replaced_fields(&former, &writer.layout);
        Ok(writer.commit_replacing(&BTreeMap::new(), &replaced)?.rewritten_files)
    }

    fn commit_replacing(
        &mut self,
        offsets: &BTreeMap<String, CommittedOffsets>,
        replaced: &HashMap<usize, Field>,
    ) -> Result<Committed> {
        if self.replacement_keys.is_some() {
            self.settle_repeated_keys()?;
        }

        self.staged.extend(self.appended.finish()?);
        let key_fields = self.key_fields();
        if !self.changes.is_reset && !self.changes.keys.is_empty() {
            self.refresh()?;
            self.index.extend(&self.table, &key_fields, self.changes.keys.keys())?;
        }

        let has_versions = self.change_state.is_some() || self.state.values.contains_key(CHANGES);
        let file_layout = if has_versions { with_versions(&self.layout)? } else { Arc::clone(&self.layout) };

        // From here on the files are never removed, because a commit may have named them.
        let staged = std::mem::take(&mut self.staged);
        let mut outcome = Merged::default();
        let mut files = Vec::new();
        let mut committing = self.table.copy();
        let snapshot = committing.commit_snapshot(|table| {
            let state = self.next_state(table, offsets)?;
            let mut updates = self.schema_updates(table)?;
            let projection = Projection { table, layout: &file_layout, replaced };
            let changes = &self.changes;
            let index = &self.index;
            let target_bytes = self.target_bytes;
            outcome = Merge { projection, changes, key_fields: &key_fields, index, target_bytes }.run()?;

            let mut transaction = std::mem::take(&mut outcome.transaction);
            transaction.added.extend(staged.iter().cloned());
            files = transaction.added.iter().filter(|file| file.content == Content::Data).cloned().collect();
            updates.extend(self.property_updates(table));
            transaction.updates = updates;
            transaction.state = state;
            Ok(Some(transaction))
        })?;

        self.table = committing;
        let snapshot = snapshot.ok_or_else(|| {
            corrupt(self.table.name(), "the catalog accepted a snapshot, but does not list it")
        })?;
        self.state = self.table.state()?;
        (self.changes, self.index, self.change_state, self.properties) = Default::default();
        self.changes_default_spec = false;
        self.replacement_keys = None;

        self.required_sequence_number = None;
        self.base_schema = self.layout.schema.clone();
        self.base_last_column_id = self.last_column_id;

        let Merged { deleted_rows, rewritten_files, .. } = outcome;
        Ok(Committed {
            sequence_number: snapshot.sequence_number.cast_unsigned(),
            files,
            deleted_rows,
            rewritten_files,
        })
    }

    /// Returns the updates that give a version of the table this writer's columns and partitioning.
    fn schema_updates(&self, table: &Table) -> Result<Vec<Update>> {
        let metadata = table.metadata();
        let schema = &self.layout.schema;
        let is_evolved = *schema != self.base_schema;
        let is_unchanged = metadata.schema().fields == self.base_schema.fields
            && metadata.last_column_id == self.base_last_column_id;
        let is_same_spec =
            metadata.spec(self.layout.spec.spec_id).is_none_or(|spec| *spec == self.layout.spec);
        let is_same_key = metadata.schema().identifier_field_ids == self.base_schema.identifier_field_ids;

        // Another writer's change of the columns is harmless if this one has made none, and its files stay valid.
        let has_compatible_columns = is_unchanged || !is_evolved && is_readable_as(schema, metadata.schema());
        if !is_same_spec || !is_same_key || !has_compatible_columns {
            return Err(conflict("another writer has changed the table's columns"));
        }

        let spec = &self.layout.spec;
        let mut updates =
            evolution::updates_for(is_evolved.then_some(schema), spec, metadata, self.last_column_id);
        if self.changes_default_spec
            && metadata.spec(spec.spec_id).is_some()
            && metadata.default_spec() != spec
        {
            updates.push(Update::SetDefaultSpec { spec_id: spec.spec_id });
        }
        Ok(updates)
    }

    /// Returns the state of a version of the table after this commit, and writes the file of the deleted keys that it
    /// names. Fails if that version conflicts with the one from which this writer started.
    fn next_state(&self, table: &Table, offsets: &BTreeMap<String, CommittedOffsets>) -> Result<State> {
        if self.required_sequence_number.is_some_and(|number| number != table.metadata().last_sequence_number)
        {
            return Err(conflict("another run has written to the table in the meantime"));
        }

        let mut state = table.state()?;
        if self.replacement_keys.is_some() {
            // The positions in the source's log say nothing about the rows of a new snapshot.
            for name in [CHANGES, LATEST_VERSION, DELETED_KEYS, LEGACY_TRUNCATE] {
                state.values.remove(name);
            }
        }
        if state.rollback.as_ref().is_some_and(|rollback| !rollback.replaced_fields.is_empty())
            && !offsets.is_empty()
        {
            return Err(conflict(ROLLED_BACK));
        }

        let stored_offsets = state.offsets(OFFSETS_PREFIX)?;
        let end = |offsets: Option<&CommittedOffsets>| offsets.map_or(0, |offsets| offsets.to);
        for (input, new) in offsets {
            let stored = stored_offsets.get(input);
            let expected = self.offsets.get(input);
            let mut new = new.clone();
            if stored != expected && self.is_appending {
                new.to = end(stored) + new.to - end(expected);
                new.identity.lines = None;
            } else if end(stored) < end(expected) {
                return Err(conflict(ROLLED_BACK));
            } else if stored != expected {
                return Err(Error::Fenced(input.clone()));
            }

            state.values.insert(format!("{OFFSETS_PREFIX}{input}"), to_json(&new)?);
            state.values.remove(&format!("{LOST_PREFIX}{input}"));
        }

        let Some(changes) = &self.change_state else { return Ok(state) };
        let base = self.change_state();
        let stored = state.values.insert(CHANGES.to_owned(), changes.text.clone());
        if stored.as_deref() != base && !stored.is_some_and(|stored| (changes.may_replace)(base, &stored)) {
            return Err(conflict("another writer has applied a truncate or a snapshot"));
        }

        let field_ids: Vec<_> = self.key_fields().iter().map(|field| field.id).collect();
        let deleted = self.changes.keys.iter().filter(|(_, state)| state.row.is_none());
        let deleted = deleted.filter_map(|(key, state)| {
            state.version.as_deref().map(|version| (key.to_text(&field_ids), version))
        });
        let deleted: Vec<_> = deleted.collect();
        let mut files = if self.changes.is_reset { Vec::new() } else { deleted_keys::list(&state.values)? };
        if !deleted.is_empty() {
            deleted_keys::append(table, &mut files, &deleted, &changes.latest_version)?;
        }

        state.values.insert(LATEST_VERSION.to_owned(), changes.latest_version.clone());
        state.values.insert(DELETED_KEYS.to_owned(), to_json(&files)?);
        Ok(state)
    }
}

const ROLLED_BACK: &str = "the table was rolled back during this run";

fn conflict(reason: &str) -> Error {
    FailureReason::unavailable("conflict", reason).into()
}

fn to_json(value: &impl serde::Serialize) -> Result<String> {
    serde_json::to_string(value).map_err(|error| corrupt("the table's state", error))
}

impl Drop for TableWriter {
    fn drop(&mut self) {
        discard(self.table.io(), &self.staged);
    }
}

fn cells_of(layout: &Layout, field_ids: &[i32]) -> Vec<usize> {
    field_ids.iter().filter_map(|id| layout.fields.iter().position(|field| field.id == *id)).collect()
}

/// Returns the fields of `old` whose columns have another field ID in `layout`, by their cell.
fn replaced_fields(old: &crate::iceberg_spec::Schema, layout: &Layout) -> HashMap<usize, Field> {
    let replaced = |(index, field): (usize, &Field)| {
        Some((index, old.field_named(&field.name).filter(|old| old.id != field.id)?.clone()))
    };
    layout.fields.iter().enumerate().filter_map(replaced).collect()
}

/// Whether files that were written with one schema are valid for a later one, and lose no column in it.
pub(super) fn is_readable_as(
    written: &crate::iceberg_spec::Schema,
    current: &crate::iceberg_spec::Schema,
) -> bool {
    let is_kept = |field: &Field| {
        current.field(field.id).is_some_and(|kept| field.field_type.is_promotable_to(&kept.field_type))
    };
    let is_satisfied =
        |field: &Field| !field.required || written.field(field.id).is_some_and(|written| written.required);
    written.fields.iter().all(is_kept) && current.fields.iter().all(is_satisfied)
}

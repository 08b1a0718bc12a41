//! Writes the rows and the ordered changes of a captured table.

use std::borrow::Cow;

use capture_stream::{Change, Rejected};
use change_merge::copy_columns;
use cli::{Context, Error};
use lake::iceberg::{Key, KeyWrite, Result, Table, TableDefinition, TableWriter};
use lake::{Column, ColumnType, InvalidRow, Schema, SourceTypes};
use message::change::{RowChange, SnapshotRow};
use pipeline::{Partition, PartitionSource};
use records::RowError;
use streaming_records::SourceColumns;

use crate::job::Job;
use crate::loader::RowFitter;

pub(super) const CONTEXT: &str = "writing to the lake";

/// The result for one row. The error of a `Result` around it is a failure of the whole table.
type Checked<T> = std::result::Result<T, InvalidRow>;

/// The columns of a source, as those of a table.
pub(super) struct Declaration {
    columns: SourceColumns,
    schema: Schema,
    types: SourceTypes,
    /// The levels of the step if all of them suit the columns, and otherwise none.
    partitioning: Vec<Partition>,
}

/// Whether a table with these columns can be partitioned by a level.
fn suits(level: &Partition, schema: &Schema) -> bool {
    let type_of = |name: &str| schema.position(name).map(|index| schema.columns()[index].data_type);
    match &level.source {
        PartitionSource::Topic => true,
        PartitionSource::Hour(name) => type_of(name) == Some(ColumnType::Timestamp),
        PartitionSource::Day(name) => matches!(type_of(name), Some(ColumnType::Timestamp | ColumnType::Date)),
        PartitionSource::Field(name) => {
            !matches!(type_of(name), None | Some(ColumnType::Double | ColumnType::Json))
        }
    }
}

impl Declaration {
    pub(super) fn new(source: &SourceColumns, levels: &[Partition]) -> cli::Result<Self> {
        let mut columns = source.clone();
        let mut types = SourceTypes::default();
        for (name, column_type) in &mut columns.columns {
            // Iceberg has no floating-point keys.
            if column_type == "double" && source.key.contains(name) {
                "string".clone_into(column_type);
            }
            types.declare(name, column_type);
        }

        for (name, declared) in &columns.logical_types {
            types.declare_logical(name, declared);
        }

        let column = |name: &String| Column {
            name: name.clone(),
            data_type: types.get(name).unwrap_or(ColumnType::Json),
        };
        let schema = Schema::new(columns.names().map(column).collect())
            .map_err(|reason| Error::invalid(CONTEXT, reason))?;

        let is_partitioned = levels.iter().all(|level| suits(level, &schema));
        let partitioning = if is_partitioned { levels.to_vec() } else { Vec::new() };
        Ok(Self { columns, schema, types, partitioning })
    }

    pub(super) fn definition(&self) -> TableDefinition<'_> {
        TableDefinition {
            schema: &self.schema,
            key: &self.columns.key,
            partitioning: &self.partitioning,
            source_types: &self.types,
        }
    }
}

pub(super) struct CopyWriter {
    pub(super) table: TableWriter,
    name: String,
    key: Vec<String>,
    types: SourceTypes,
    fitter: RowFitter,
}

fn row_error(InvalidRow { field, reason }: InvalidRow) -> RowError {
    RowError { rule: if field.is_some() { Some("column") } else { None }, field, message: reason }
}

impl CopyWriter {
    pub(super) fn new(job: &Job, table: Table, declaration: &Declaration) -> cli::Result<Self> {
        let mut fitter = RowFitter::new(job);
        fitter.set_database_columns(&declaration.columns);
        Ok(Self {
            name: table.name().to_owned(),
            table: TableWriter::new(table, &[], &[], job.roll.size.bytes).context(CONTEXT)?,
            key: declaration.columns.key.clone(),
            types: declaration.types.clone(),
            fitter,
        })
    }

    pub(super) fn add_columns(&mut self, declaration: &Declaration) -> cli::Result<()> {
        let existing = self.table.schema();
        let added =
            declaration.schema.columns().iter().filter(|column| existing.position(&column.name).is_none());
        let widened = match Schema::new(existing.columns().iter().chain(added).cloned().collect()) {
            Ok(schema) => self.table.widen(&schema, &self.types).context(CONTEXT)?,
            Err(reason) => Err(reason),
        };
        widened.map_err(|reason| Error::invalid(CONTEXT, reason))
    }

    pub(super) fn append(&mut self, rows: &[SnapshotRow]) -> Result<Rejected> {
        let mut rejected = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            let row = self.table.with_json_nulls(row.json.into(), &row.json_nulls);
            let error = self.write(&row, TableWriter::append)?.err();
            rejected.extend(self.defect(error).map(|error| (index, error)));
        }
        Ok(rejected)
    }

    /// Returns what is wrong with the last row. One with a substitute is in the table, but counts as rejected too.
    fn defect(&self, error: Option<InvalidRow>) -> Option<RowError> {
        let substitute = self.fitter.last_substitute.take();
        let replaced = |(column, description)| InvalidRow {
            field: Some(column),
            reason: format!("the copy has a substitute: {description}"),
        };
        error.or_else(|| substitute.map(replaced)).map(row_error)
    }

    /// Passes a row to `write`. If it does not fit, widens the table or else substitutes values. Returns the accepted row.
    fn write<'r>(
        &mut self,
        row: &'r str,
        write: impl Fn(&mut TableWriter, &[u8]) -> Result<Checked<()>>,
    ) -> Result<Checked<Cow<'r, str>>> {
        let Self { table, types, .. } = self;
        let attempt = |table: &mut TableWriter, row: &[u8]| match write(table, row)? {
            Err(_) if table.widen_for(row, types)? == Ok(true) => write(table, row),
            checked => Ok(checked),
        };
        let Err(error) = attempt(table, row.as_bytes())? else { return Ok(Ok(row.into())) };
        let schema = table.schema().clone();
        let widen = |field: &[u8]| table.widen_for(field, types).map(|widened| widened == Ok(true));

        Ok(match self.fitter.fit(&self.name, row.as_bytes(), (&schema, types, &self.key), true, widen)? {
            Some(fitted) => {
                attempt(table, &fitted)?.map(|()| String::from_utf8_lossy(&fitted).into_owned().into())
            }
            None => Err(error),
        })
    }

    /// Returns the key of the row that a change replaces, or else of the one that it inserts.
    fn old_key(&self, change: &RowChange) -> Checked<Key> {
        let rows = [change.before.as_deref(), change.after.as_deref()];
        self.table.parse_key(rows).or_else(|_| {
            let fit = |row: &str| self.fitter.fit_key(row.as_bytes(), self.table.schema(), &self.key);
            let fitted = rows.map(|row| String::from_utf8(fit(row?)?).ok());
            self.table.parse_key([0, 1].map(|index| fitted[index].as_deref().or(rows[index])))
        })
    }

    pub(super) fn apply(&mut self, changes: &[Change]) -> Result<Rejected> {
        // One search finds all rows from which updates take their unchanged values.
        let base_key = |change: &Change| match change {
            Change::Row(change) if !change.unchanged.is_empty() => self.old_key(change).ok(),
            _ => None,
        };
        let base_keys: Vec<_> = changes.iter().filter_map(base_key).collect();
        self.table.fetch(&base_keys, |_| false)?;

        let mut rejected = Vec::new();
        for (index, change) in changes.iter().enumerate() {
            match change {
                Change::Truncate => self.table.reset(),
                Change::Row(change) => {
                    self.fitter.last_substitute.take();
                    let error = self.apply_change(change)?.err();
                    rejected.extend(self.defect(error).map(|error| (index, error)));
                }
            }
        }

        Ok(rejected)
    }

    fn apply_change(&mut self, change: &RowChange) -> Result<Checked<()>> {
        // The log omits long values that did not change. Those of the key are copied from the old row.
        let (long_keys, unchanged): (Vec<_>, Vec<_>) =
            change.unchanged.iter().cloned().partition(|name| self.key.contains(name));
        let completed =
            if long_keys.is_empty() { None } else { change.after.as_deref().zip(change.before.as_deref()) };
        let completed = completed.map(|(after, before)| copy_columns(after, before, &long_keys));
        let after = completed.as_deref().or(change.after.as_deref());
        let after = after.map(|row| self.table.with_json_nulls(row.into(), &change.json_nulls));
        // This only checks the new row, and widens the table or substitutes values. It is written at the end.
        let row = after
            .as_deref()
            .map(|row| self.write(row, |table, row| Ok(table.check_row(row, &unchanged).map(drop))))
            .transpose()?;
        let with_key = |row: Checked<Cow<str>>| {
            row.and_then(|row| Ok((self.table.parse_key([Some(&row), None])?, row.into())))
        };
        let (new, old_key) = match (row.map(with_key).transpose(), self.old_key(change)) {
            (Ok(new), Ok(old_key)) => (new, old_key),
            (Err(error), _) | (_, Err(error)) => return Ok(Err(error)),
        };

        if !unchanged.is_empty() {
            let found = self.table.fetch(std::slice::from_ref(&old_key), |_| false)?;
            if !found.values().any(|stored| stored.has_row) {
                return Ok(Err(InvalidRow {
                    field: None,
                    reason: "the update omits long values, and their row is missing".to_owned(),
                }));
            }
        }

        // A delete, or an update that changes the key, removes the old row.
        let mut writes = Vec::new();
        if new.as_ref().is_none_or(|(key, _)| *key != old_key) {
            writes.push(KeyWrite { key: old_key.clone(), version: None, row: None, base: None });
        }

        writes.extend(new.map(|(key, row)| KeyWrite {
            key,
            version: None,
            row: Some(row),
            base: Some((old_key, unchanged)),
        }));
        self.table.write(writes).map(Ok)
    }
}

//! Applies change records to a table of either warehouse.
//!
//! A `change_merge::Merger` decides what to write. `table` reads and writes for it with the statements of `sql`,
//! which each warehouse runs through its [`Database`].

mod sql;
mod table;

use change_merge::{Counts, Merger};
use cli::{Context, Error};
use lake::{Commit, Lake};
use message::change::{Decoder, Event, json_text};
use ndjson::{Line, Value};
use records::RowError;
use streaming_records::Load;

pub(crate) use self::sql::{Check, Layout, STAGING_TABLE, Statement, TableColumn, assertion};
use self::table::Table;
use crate::lake_source::{commit_load_id, read_commit};

/// The number of rows after which a lake's commits are recorded as loaded, if no change waits for a later one.
const ROWS_PER_GROUP: u64 = 200_000;

/// The rows of a query, with all values as text.
pub(crate) type QueryRows = Vec<Vec<Option<String>>>;

/// The reason why changes were not applied.
pub(crate) enum Failure {
    /// The table does not have the rows that were written, as when a trigger drops some.
    CountsDiffer,
    Error(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

/// A connection to a warehouse, and its target table.
pub(crate) trait Database {
    fn layout(&self) -> &Layout;

    /// Checks a row against the table's columns. It may first add or widen some, for which `types` are those that
    /// the record declares.
    fn check_row(&mut self, row: &str, types: &[(String, String)]) -> cli::Result<Result<(), RowError>>;

    /// Fills the staging table with `staged_rows`, if given, and runs the statements in one transaction.
    fn execute(&mut self, staged_rows: Option<&[String]>, statements: &[Statement]) -> Result<(), Failure>;

    /// Like [`Database::execute`], for one query.
    fn query(&mut self, staged_rows: Option<&[String]>, query: String) -> Result<QueryRows, Failure>;

    /// Writes a bad record to the reject file, or fails.
    fn reject(&mut self, number: u64, line: &[u8], length: u64, error: RowError) -> cli::Result<()>;
}

/// Returns whether a line is a change record that is to be applied. It is stored as it is if the table has a
/// column for each of its fields.
pub(crate) fn is_change(line: &[u8], is_column: impl Fn(&str) -> bool) -> bool {
    let mut has_columns = true;
    let _ = ndjson::for_each_field(line, |name, _| has_columns &= is_column(&name.decode()));
    !has_columns && Decoder::default().decode(line) != Ok(None)
}

/// Returns whether the first row of these commits is a change record that is to be applied.
pub(crate) fn has_changes(
    lake: &Lake,
    commits: &[Commit],
    is_column: impl Fn(&str) -> bool,
    context: &str,
) -> cli::Result<bool> {
    let Some((commit, file)) = commits.iter().find_map(|commit| Some((commit, commit.files.first()?))) else {
        return Ok(false);
    };
    // The names of the columns spare most lakes the reading of a file.
    let columns = commit.schemas.get(&commit.topic).into_iter().flat_map(lake::Schema::columns);
    if !columns.clone().any(|column| ["op", "payload"].contains(&&*column.name))
        || columns.clone().all(|column| is_column(&column.name))
    {
        return Ok(false);
    }
    let mut line = Vec::new();
    lake.open_rows(&commit.topic, file).and_then(|mut rows| rows.read_row(&mut line)).context(context)?;
    Ok(is_change(&line, is_column))
}

/// Applies the change records of one or several inputs.
pub(crate) struct ChangeLoader<D> {
    table: Table<D>,
    decoder: Decoder,
    merger: Merger<String>,
    /// False during a plan, which only validates the records.
    should_apply: bool,
    /// The index of the current input, and the number of its lines.
    input: usize,
    rows: u64,
}

impl<D: Database> ChangeLoader<D> {
    /// Creates a loader. Fails if the load has no key.
    pub(crate) fn new(database: D, should_apply: bool) -> cli::Result<Self> {
        let layout = database.layout();
        if layout.key_columns.is_empty() {
            let reason = "these are change records: applying them needs the key of the table";
            return Err(Error::invalid(&layout.context, reason).hint("--mode merge --key COLUMN"));
        }
        let (decoder, merger) = Default::default();
        Ok(Self { table: Table::new(database), decoder, merger, should_apply, input: 0, rows: 0 })
    }

    pub(crate) fn push_line(&mut self, line: &Line) -> Result<(), Failure> {
        self.rows += 1;
        if let Err(error) = self.push_record(line)? {
            self.merger.counts(self.input).rejected += 1;
            self.table.database.reject(line.number, line.bytes, line.length_bytes, error)?;
        }
        if self.merger.is_full() { self.merger.flush(&mut self.table, false) } else { Ok(()) }
    }

    fn push_record(&mut self, line: &Line) -> cli::Result<Result<(), RowError>> {
        let event = match self.decoder.decode(line.bytes) {
            _ if line.is_too_long() => return Ok(Err(RowError::whole_row("longer than 16 MiB"))),
            Ok(Some(event)) => event,
            Ok(None) => return Ok(Err(RowError::whole_row("not a change record, unlike the first line"))),
            Err(error) => return Ok(Err(RowError::whole_row(error.to_string()))),
        };
        let source = change_merge::Line { input: self.input, number: line.number, text: line.bytes.into() };
        let (database, types) = (&mut self.table.database, self.decoder.column_types());
        let keys = match &event {
            Event::Row(change) => {
                let (before, after) = (change.before.as_deref(), change.after.as_deref());
                row_key(database.layout(), [after, before]).and_then(|key| match before.and(after) {
                    Some(_) => Ok((row_key(database.layout(), [before, after])?, key)),
                    None => Ok((key.clone(), key)),
                })
            }
            Event::Tombstone { key } => message_key(database.layout(), key).map(|key| (key.clone(), key)),
            Event::Truncate(_) | Event::Ignored => Ok(Default::default()),
        };
        let (old_key, key) = match keys {
            Ok(keys) => keys,
            Err(error) => return Ok(Err(error)),
        };
        let row = match &event {
            Event::Row(change) => {
                change.after.as_deref().map(|after| with_key(after, &key, &change.unchanged))
            }
            _ => None,
        };
        let old_row =
            Some(&*old_key).filter(|old_key| !old_key.is_empty() && (row.is_none() || **old_key != key));
        for row in row.as_deref().into_iter().chain(old_row) {
            if let Err(error) = database.check_row(row, types)? {
                return Ok(Err(error));
            }
        }
        match event {
            _ if !self.should_apply => {}
            Event::Row(change) => self.merger.push_change(change, key, Some(old_key), source),
            Event::Tombstone { .. } => self.merger.push_tombstone(key, source),
            Event::Truncate(truncate) => self.merger.push_truncate(truncate, source),
            Event::Ignored => self.merger.counts(self.input).unchanged += 1,
        }
        Ok(Ok(()))
    }

    /// Applies all that is pending, and returns the counts of the only input.
    pub(crate) fn finish(&mut self) -> Result<Load, Failure> {
        self.merger.flush(&mut self.table, true)?;
        Ok(to_load(self.rows, *self.merger.counts(self.input)))
    }

    /// Applies the first of a lake's commits, and returns a load for each that it took. The commits of several
    /// partitions are merged together, since a key change may need a row from another.
    pub(crate) fn load_commits(
        &mut self,
        lake: &Lake,
        url: &str,
        commits: &[Commit],
    ) -> Result<Vec<Load>, Failure> {
        let context = format!("reading the lake {url}");
        let (mut inputs, mut group_rows) = (Vec::new(), 0);
        for (index, commit) in commits.iter().enumerate() {
            (self.input, self.rows) = (index, 0);
            let sha256 = read_commit(lake, commit, &context, &mut |line| self.push_line(line))?;
            inputs.push((commit_load_id(commit), sha256, self.rows));
            group_rows += self.rows;
            if group_rows >= ROWS_PER_GROUP {
                self.merger.flush(&mut self.table, false)?;
                if !self.merger.has_deferred() {
                    break;
                }
            }
        }
        self.merger.flush(&mut self.table, true)?;
        let target = self.table.database.layout().table_name();
        let load = |(index, (load_id, sha256, rows))| Load {
            target: target.clone(),
            load_id,
            source: url.to_owned(),
            sha256,
            ..to_load(rows, *self.merger.counts(index))
        };
        Ok(inputs.into_iter().enumerate().map(load).collect())
    }

    /// Returns the statements that write a batch of changes with all columns, for the plan.
    pub(crate) fn plan(&self) -> Vec<String> {
        self.table.database.layout().plan()
    }

    pub(crate) fn into_database(self) -> D {
        self.table.database
    }
}

fn to_load(rows: u64, counts: Counts) -> Load {
    let Counts { inserted, updated, deleted, unchanged, superseded, rejected } = counts;
    Load { rows, inserted, updated, deleted, unchanged, superseded, rejected, ..Load::default() }
}

/// Returns the key as a JSON object in which equal values have the same text. Each column comes from the first of
/// the rows that has it.
fn row_key(layout: &Layout, rows: [Option<&str>; 2]) -> Result<String, RowError> {
    let mut fields = vec![None; layout.key_columns.len()];
    for row in rows.into_iter().flatten() {
        let _ = ndjson::for_each_field(row.as_bytes(), |name, value| {
            if let Some(index) = layout.key_index(&name.decode()).filter(|_| value != Value::Null) {
                fields[index].get_or_insert(value);
            }
        });
    }
    let mut key = vec![b'{'];
    for (name, value) in layout.key_columns.iter().zip(fields) {
        let reason = "the change lacks this column of the key, or it is null";
        let value = value.ok_or_else(|| RowError::field(name, "key", reason))?;
        if key.len() > 1 {
            key.push(b',');
        }
        ndjson::quote(name, &mut key);
        key.push(b':');
        match value {
            Value::Number(text) => key.extend_from_slice(values::number::canonical(text).as_bytes()),
            Value::Text(text) => ndjson::quote(&text.decode(), &mut key),
            value => key.extend_from_slice(json_text(value).as_bytes()),
        }
    }
    key.push(b'}');
    Ok(String::from_utf8_lossy(&key).into_owned())
}

/// Returns the key of a tombstone.
fn message_key(layout: &Layout, key: &str) -> Result<String, RowError> {
    if ndjson::for_each_field(key.as_bytes(), |_, _| ()).is_err() {
        return Err(RowError::field(
            "key",
            "key",
            "a tombstone's key must be an object with the key columns",
        ));
    }
    row_key(layout, [Some(key), None])
}

/// Returns the row for validation. A long key that did not change is not in it, and is added.
fn with_key<'a>(row: &'a str, key: &str, unchanged: &[String]) -> std::borrow::Cow<'a, str> {
    if unchanged.is_empty() {
        return row.into();
    }
    let mut row = change_merge::NewRow::<()> { json: row.to_owned(), base: None };
    row.copy_columns(key, unchanged);
    row.json.into()
}

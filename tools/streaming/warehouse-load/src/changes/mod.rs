//! Applies change records to a table of either warehouse.
//!
//! A `change_merge::Merger` decides what to write. `table` reads and writes for it with the statements of `sql`,
//! which each warehouse runs through its [`Database`].

mod sql;
mod table;

use change_merge::{Counts, KeyError, KeyGuard, Merger};
use cli::{Context, Error};
use lake::{Commit, Lake};
use message::change::{DELETED_FIELD, Decoder, Event, Op, RowChange, json_text};
use ndjson::{Line, Value};
use records::RowError;
use streaming_records::Load;

pub(crate) use self::sql::{
    Check, Layout, Notation, OtherIndexes, STAGING_TABLE, Statement, TableColumn, assertion,
};
use self::table::Table;
use crate::lake_source::{commit_load_id, read_commit};

/// The number of rows after which a lake's commits are recorded as loaded, if no change waits for a later one.
const ROWS_PER_GROUP: u64 = 200_000;

/// The number and size of the changes that are written together if the table has another unique index. A part of
/// them may violate it, if they come from several partitions or the source has deferred its check.
const MAX_HELD_RECORDS: usize = 1_000_000;
const MAX_HELD_BYTES: usize = 256 << 20;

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

    /// Returns a row in which the nulls of these columns are JSON's; `None` if the row stays as it is.
    fn mark_json_nulls(&self, _row: &str, _columns: &[String]) -> Option<String> {
        None
    }

    /// Keeps the original of a line for whose rows [`Database::check_row`] has found a substitute, or fails.
    fn keep_substituted(&mut self, _line: &Line) -> cli::Result<()> {
        Ok(())
    }

    /// Fills the staging table with `staged_rows`, if given, and runs the statements in one transaction.
    fn execute(&mut self, staged_rows: Option<&[String]>, statements: &[Statement]) -> Result<(), Failure>;

    /// Like [`Database::execute`], for one query.
    fn query(&mut self, staged_rows: Option<&[String]>, query: String) -> Result<QueryRows, Failure>;

    /// Writes a bad record to the reject file, or fails.
    fn reject(&mut self, number: u64, line: &[u8], length: u64, error: RowError) -> cli::Result<()>;

    /// Runs after the last write.
    fn finish(&mut self) -> cli::Result<()> {
        Ok(())
    }
}

/// Converts the error for rows that the table's key cannot tell apart.
pub(crate) fn key_error(context: String, error: &KeyError) -> Error {
    Error::invalid(context, error).hint(match error.source_key.join(",") {
        key if key.is_empty() => "make these columns unique at the source; then db-extract --resnapshot".to_owned(),
        key => format!(
            "make these columns the table's primary key, and use --key {key}; or drop the table, and use that option \
             with db-extract --resnapshot"
        ),
    })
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
    if !columns.clone().any(|column| ["op", "payload", DELETED_FIELD, "__op"].contains(&&*column.name))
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
    guard: KeyGuard<String>,
    merger: Merger<String>,
    /// Whether a change in an envelope was read. Until then, a plain row may be a flattened change.
    has_envelopes: bool,
    /// Whether the pending changes should be written together.
    holds_changes: bool,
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

        let mut decoder = Decoder::default();
        decoder.keep_metadata(layout.columns.iter().map(|column| &column.name));
        Ok(Self {
            guard: KeyGuard::new(layout.key_columns.clone(), layout.source_key.clone()),
            table: Table::new(database),
            decoder,
            merger: Merger::default(),
            has_envelopes: false,
            holds_changes: false,
            should_apply,
            input: 0,
            rows: 0,
        })
    }

    pub(crate) fn push_line(&mut self, line: &Line) -> Result<(), Failure> {
        self.rows += 1;
        if let Err(error) = self.push_record(line)? {
            self.merger.counts(self.input).rejected += 1;
            self.table.database.reject(line.number, line.bytes, line.length_bytes, error)?;
        }

        self.table.database.keep_substituted(line)?;

        let is_full = if self.holds_changes {
            self.merger.has_reached(MAX_HELD_RECORDS, MAX_HELD_BYTES)
        } else {
            self.merger.is_full()
        };
        if is_full || self.guard.is_full() { self.flush(false) } else { Ok(()) }
    }

    fn flush(&mut self, is_last: bool) -> Result<(), Failure> {
        self.guard.drain(&mut self.merger, &mut self.table)?;
        self.merger.flush(&mut self.table, is_last)?;
        self.holds_changes = false;
        if is_last && self.table.has_written() {
            self.table.database.finish()?;
        }
        Ok(())
    }

    /// Decodes, checks and queues a record. The inner error makes it a bad row; the outer one ends the load.
    fn push_record(&mut self, line: &Line) -> Result<Result<(), RowError>, Failure> {
        if line.is_too_long() {
            return Ok(Err(RowError::whole_row("longer than 16 MiB")));
        }

        self.has_envelopes = self.has_envelopes || message::change::is_change(line.bytes);
        let event = if self.has_envelopes {
            self.decoder.decode(line.bytes)
        } else {
            self.decoder.decode_any(line.bytes)
        };

        let source = change_merge::Line { input: self.input, number: line.number, text: line.bytes.into() };
        match event {
            Err(error) => return Ok(Err(RowError::whole_row(error.to_string()))),
            Ok(None) => return Ok(Err(RowError::whole_row("not a change record, unlike the first line"))),
            Ok(Some(Event::Row(change))) => return Ok(self.push_change(change, source)?),
            Ok(Some(Event::Tombstone { key })) => {
                let key = match message_key(self.table.database.layout(), &key) {
                    Ok(key) => key,
                    Err(error) => return Ok(Err(error)),
                };
                if let Err(error) = self.table.database.check_row(&key, self.decoder.column_types())? {
                    return Ok(Err(error));
                }
                if self.should_apply {
                    self.guard.push_tombstone(&mut self.merger, key, source);
                }
            }
            Ok(Some(_)) if !self.should_apply => {}
            Ok(Some(Event::Truncate(truncate))) => {
                self.guard.push_truncate(&mut self.merger, &mut self.table, truncate, source)?;
            }
            Ok(Some(Event::Ignored)) => self.merger.counts(self.input).unchanged += 1,
        }

        Ok(Ok(()))
    }

    fn push_change(
        &mut self,
        mut change: RowChange,
        line: change_merge::Line,
    ) -> cli::Result<Result<(), RowError>> {
        let layout = self.table.database.layout();
        // A table with this column keeps the rows that a flattened change marks as deleted.
        if !self.has_envelopes && change.op == Op::Delete && layout.column_index(DELETED_FIELD).is_some() {
            (change.op, change.after) = (Op::Update, change.before.take());
        }

        let after = change.after.as_deref().unwrap_or_default();
        if let Some(marked) = self.table.database.mark_json_nulls(after, &change.json_nulls) {
            change.after = Some(marked.into());
        }

        self.holds_changes |= !change.is_snapshot && layout.other_indexes != OtherIndexes::None;
        let before = change.before.as_deref();
        let after = change.after.as_deref();
        let lookup_columns = self.guard.lookup_columns(&change);
        let is_found_by_lookup = after.is_none()
            && !lookup_columns.is_empty()
            && lookup_columns
                .iter()
                .all(|name| layout.columns.is_empty() || layout.column_index(name).is_some());

        // `keys` are the new and the old key, unless a lookup must find them. `rows` are checked against the columns:
        // the new row, and the old key if that is deleted.
        let (keys, rows) = if is_found_by_lookup {
            ([None, None], Vec::new())
        } else {
            let keys = row_key(layout, [after, before]).and_then(|key| match before.and(after) {
                Some(_) => Ok((key, row_key(layout, [before, after])?)),
                None => Ok((key.clone(), key)),
            });
            let (key, old_key) = match keys {
                Ok(keys) => keys,
                Err(error) => return Ok(Err(error)),
            };
            let row = after.map(|after| with_key(after, &key, &change.unchanged));
            let old_row = if row.is_none() || old_key != key { Some(old_key.clone().into()) } else { None };
            ([Some(key), Some(old_key)], row.into_iter().chain(old_row).collect())
        };

        for row in rows {
            if let Err(error) = self.table.database.check_row(&row, self.decoder.column_types())? {
                return Ok(Err(error));
            }
        }
        if self.should_apply {
            self.guard.push_change(&mut self.merger, change, keys, line);
        }
        Ok(Ok(()))
    }

    /// Applies all that is pending, and returns the counts of the only input.
    pub(crate) fn finish(&mut self) -> Result<Load, Failure> {
        self.flush(true)?;
        Ok(to_load(self.rows, *self.merger.counts(self.input)))
    }

    /// Applies a lake's commits from the first on, until a group is full, and returns a load for each that it took. The
    /// commits of several partitions are merged together, since a key change may need a row from another.
    pub(crate) fn load_commits(
        &mut self,
        lake: &Lake,
        url: &str,
        commits: &[Commit],
    ) -> Result<Vec<Load>, Failure> {
        let context = format!("reading the lake {url}");
        let mut inputs = Vec::new();
        let mut group_rows = 0;
        for (index, commit) in commits.iter().enumerate() {
            self.input = index;
            self.rows = 0;
            let sha256 = read_commit(lake, commit, &context, &mut |line| self.push_line(line))?;
            inputs.push((commit_load_id(commit), sha256, self.rows));
            group_rows += self.rows;

            let max_group_rows = if self.holds_changes { MAX_HELD_RECORDS as u64 } else { ROWS_PER_GROUP };
            if group_rows >= max_group_rows {
                self.flush(false)?;
                if !self.merger.has_deferred() {
                    break;
                }
            }
        }

        self.flush(true)?;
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
            if let Some(index) = layout.key_index(&name.decode())
                && value != Value::Null
            {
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
    if unchanged.is_empty() { row.into() } else { change_merge::copy_columns(row, key, unchanged).into() }
}

//! The database-independent interface for reading a table in batches.

use std::collections::BTreeMap;

use message::json_null;
use streaming_records::{KeyBound, KeyRange, Relation, SourceColumns, TableSample};

use crate::overlap::{Selection, StartBound};
use crate::scalar::Scalar;
use crate::{Error, Overlap, Result, Url, WaitPolicy, sample, sqlite};
#[cfg(not(minimal_build))]
use crate::{analytical, mysql, postgres};

/// The table to read, the columns to select and the position to start from.
#[derive(Clone, Debug)]
pub struct ReadOptions {
    /// The table or view.
    pub table: String,
    /// The columns to select; empty for all.
    pub columns: Vec<String>,
    /// The columns that identify new rows in an incremental read; empty for a snapshot in key order.
    pub cursor: Vec<String>,
    /// The position to resume after; `None` to start at the first row.
    pub after: Option<Vec<Scalar>>,
    /// The greatest values of the leading sort columns to read; `None` for no limit.
    pub until: Option<Vec<Scalar>>,
    /// Whether to read only the last row (PostgreSQL, `MySQL`).
    pub only_last_row: bool,
    /// The rows already emitted, if the read should start slightly before `after`.
    pub overlap: Option<Overlap>,
    /// The only rows to read (PostgreSQL, `MySQL`).
    pub range: Option<KeyRange>,
    /// The number of rows to skip, to read only the next one (PostgreSQL, `MySQL`).
    pub only_row_after: Option<u32>,
    /// Whether to fail if the user may see only some of the rows.
    pub needs_all_rows: bool,
    /// The maximum number of rows in a batch.
    pub batch_rows: u32,
    /// Decides when to stop waiting for the database.
    pub wait_policy: WaitPolicy,
}

impl Default for ReadOptions {
    fn default() -> Self {
        Self {
            table: String::new(),
            columns: Vec::new(),
            cursor: Vec::new(),
            after: None,
            until: None,
            only_last_row: false,
            overlap: None,
            range: None,
            only_row_after: None,
            needs_all_rows: false,
            batch_rows: 10_000,
            wait_policy: WaitPolicy::default(),
        }
    }
}

impl ReadOptions {
    /// Returns the SQL conditions of the range, with a dialect's quoting of identifiers and of literals.
    #[cfg(not(minimal_build))]
    pub(crate) fn range_conditions(
        &self,
        identifier: fn(&str) -> String,
        literal: fn(&str) -> String,
    ) -> Vec<String> {
        let Some(KeyRange { column, after, until }) = &self.range else { return Vec::new() };
        let condition = |(operator, bound): (&str, &Option<KeyBound>)| {
            let value = match bound.as_ref()? {
                KeyBound::Int(number) => number.to_string(),
                KeyBound::Uuid(text) => literal(text),
            };
            Some(format!("{} {operator} {value}", identifier(column)))
        };
        [(">", after), ("<=", until)].into_iter().filter_map(condition).collect()
    }

    /// Returns the clause that follows ORDER BY.
    #[cfg(not(minimal_build))]
    pub(crate) fn limit_clause(&self) -> String {
        self.only_row_after.map_or_default(|rows| format!(" LIMIT 1 OFFSET {rows}"))
    }

    /// Returns the rows to deliver, for the result of [`Self::start_bound`].
    #[cfg(not(minimal_build))]
    pub(crate) fn selection<'a>(&self, start: Option<&'a StartBound>) -> Selection<'a> {
        if self.only_last_row { Selection::Last } else { Selection::From(start) }
    }

    /// Returns the conditions of a query, each as an operator and values for the leading sort columns.
    pub(crate) fn bounds<'a>(&'a self, selection: Selection<'a>) -> Vec<(&'static str, &'a [Scalar])> {
        let mut bounds = vec![selection.condition(self.after.as_deref().unwrap_or_default())];
        if let (Selection::From(_), Some(until)) = (selection, &self.until) {
            bounds.push(("<=", until));
        }
        bounds.retain(|(_, values)| !values.is_empty());
        bounds
    }

    /// Returns the lower bound for a query with `columns` sort columns, or `None` to start at the first row.
    /// `cursor_group` is passed to the [`Overlap`].
    pub(crate) fn start_bound(
        &mut self,
        columns: usize,
        cursor_group: (usize, bool),
    ) -> Result<Option<StartBound>> {
        let is_too_long = self.until.as_ref().is_some_and(|until| until.len() > columns);
        if is_too_long || self.after.as_ref().is_some_and(|position| position.len() != columns) {
            return Err(Error::invalid("the position belongs to another key").with_code("schema_changed"));
        }
        let start = match &mut self.overlap {
            Some(overlap) => overlap.start_bound(self.after.as_deref(), cursor_group)?,
            None => StartBound::AfterLastRow,
        };
        self.overlap.take_if(|overlap| !overlap.is_needed());
        Ok(if self.after.is_some() { Some(start) } else { None })
    }
}

/// A limitation of the emitted rows that the user should know about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The human-readable message.
    pub message: String,
    /// A suggested fix.
    pub hint: String,
}

impl Warning {
    pub(crate) fn new(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: hint.into() }
    }
}

/// A batch of rows or changes, with the position to resume from.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The rows, as one JSON object per line.
    pub lines: Vec<u8>,
    /// The number of rows in `lines`.
    pub rows: u64,
    /// The rows in which a JSON column has the value `null` and not SQL's NULL, in order: each row's index in `lines`,
    /// and those columns.
    pub json_nulls: Vec<(usize, Vec<String>)>,
    /// The number of rows that were read but dropped because they had already been emitted.
    pub duplicates: u64,
    /// The position to resume after once the rows are durable. `None` if it has not advanced or the table has
    /// no resumable order.
    pub position: Option<Vec<Scalar>>,
    /// The warnings raised while reading this batch.
    pub warnings: Vec<Warning>,
}

impl Batch {
    /// Returns the columns of a row whose null is JSON's.
    pub fn json_nulls_of(&self, row: usize) -> &[String] {
        match self.json_nulls.binary_search_by_key(&row, |(index, _)| *index) {
            Ok(found) => &self.json_nulls[found].1,
            Err(_) => &[],
        }
    }

    /// Takes the rows, with [`json_null::MARK`] for each null of JSON.
    pub fn take_marked_lines(&mut self) -> Vec<u8> {
        let lines = std::mem::take(&mut self.lines);
        if self.json_nulls.is_empty() {
            return lines;
        }

        let mut marked = Vec::with_capacity(lines.len());
        for (index, row) in String::from_utf8_lossy(&lines).lines().enumerate() {
            marked.extend(json_null::mark(row, self.json_nulls_of(index)).as_deref().unwrap_or(row).bytes());
            marked.push(b'\n');
        }
        marked
    }

    /// Empties the batch, and keeps its buffer.
    pub(crate) fn clear(&mut self) {
        self.lines.clear();
        *self = Self { lines: std::mem::take(&mut self.lines), ..Self::default() };
    }

    /// Counts the row that was just written, with the columns whose null is JSON's.
    pub(crate) fn add_row(&mut self, json_nulls: Vec<String>) {
        if !json_nulls.is_empty() {
            self.json_nulls.push((usize::try_from(self.rows).unwrap_or(usize::MAX), json_nulls));
        }
        self.rows += 1;
    }

    /// Removes the row that was just written, because it was emitted before.
    pub(crate) fn drop_duplicate(&mut self, line_start: usize) {
        self.lines.truncate(line_start);
        self.duplicates += 1;
    }
}

/// The database-specific implementation behind [`Reader`].
pub(crate) trait RowSource: std::fmt::Debug {
    fn columns(&self) -> &[String];
    /// Returns the names of the selected columns, including those without a type.
    fn column_names(&self) -> Vec<&str> {
        self.source_columns().columns.iter().map(|(name, _)| name.as_str()).collect()
    }
    fn source_columns(&self) -> &SourceColumns;
    /// Returns IDs that change when the table is created again.
    fn storage_id(&mut self) -> Result<String>;
    /// Returns the first or the last rows up to the resume position, as JSON lines.
    fn sample_rows(&mut self, is_descending: bool) -> Result<Vec<u8>>;
    fn is_ordered(&self) -> bool;
    /// Returns the column by which rows are sorted first, if the reader can select a range of it.
    fn first_sort_column(&self) -> Option<&String> {
        None
    }
    fn overlap(&self) -> Option<&Overlap>;
    fn find_null_cursor_column(&mut self) -> Result<Option<String>>;
    /// Whether another session waits for a lock of this reader.
    fn is_blocking(&mut self) -> Result<bool> {
        Ok(false)
    }
    fn next_batch(&mut self, batch: &mut Batch) -> Result<bool>;
}

/// Returns the names of a database's tables, without views and partitions.
///
/// # Errors
/// Fails if the database does not exist, or if access is denied.
pub fn table_names(url: &Url, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Vec<String>> {
    let tables = relations(url, password, wait_policy)?.into_iter().filter(|relation| relation.is_table);
    Ok(tables.map(|table| table.name).collect())
}

/// Returns a database's tables, partitions and views, in the order of their names.
///
/// # Errors
/// As [`table_names`].
pub fn relations(url: &Url, password: Option<&str>, wait_policy: &WaitPolicy) -> Result<Vec<Relation>> {
    match url {
        Url::Sqlite(path) => sqlite::relations(path),
        #[cfg(not(minimal_build))]
        Url::Postgres(server) => postgres::relations(server, password, wait_policy),
        #[cfg(not(minimal_build))]
        Url::Mysql(server) => mysql::relations(server, password, wait_policy),
        #[cfg(not(minimal_build))]
        Url::ClickHouse(_) | Url::Redshift(_) => analytical::connect(url, password, wait_policy)?.relations(),
        #[cfg(minimal_build)]
        _ => Err(Error::not_in_minimal_build()),
    }
}

/// Returns the value of [`SourceColumns::collations`] for each of these tables of PostgreSQL or `MySQL`. A table that
/// is gone is left out.
///
/// # Errors
/// As [`table_names`].
pub fn collations(
    url: &Url,
    password: Option<&str>,
    wait_policy: &WaitPolicy,
    tables: &[String],
) -> Result<BTreeMap<String, BTreeMap<String, String>>> {
    type Query<'a> = Box<dyn FnMut(&str) -> Result<BTreeMap<String, String>> + 'a>;

    let mut query: Query = match url {
        #[cfg(not(minimal_build))]
        Url::Postgres(server) => {
            let connection =
                postgres::Connection::open(server, password, crate::TargetSession::Any, wait_policy)?;
            Box::new(move |table| postgres::collations(&connection, table))
        }
        #[cfg(not(minimal_build))]
        Url::Mysql(server) => {
            let mut connection = mysql::Connection::open(server, password, wait_policy)?;
            Box::new(move |table| mysql::collations(&mut connection, server, table))
        }
        _ => Box::new(|_| Ok(BTreeMap::new())),
    };

    let mut by_table = BTreeMap::new();
    for table in tables {
        match query(table) {
            Err(error) if error.code == Some("no_such_table") => {}
            collations => _ = by_table.insert(table.clone(), collations?),
        }
    }
    Ok(by_table)
}

/// Returns the first part of `range` in `options.table`: about `rows` rows, or the whole range if it has no more.
/// Returns `None` if the table is not read in the order of the range's column.
///
/// # Errors
/// See [`Reader::open`].
pub fn first_rows_of(
    range: &KeyRange,
    rows: u32,
    url: &Url,
    password: Option<&str>,
    options: &ReadOptions,
) -> Result<Option<KeyRange>> {
    first_rows_with(range, rows, options, |options| Reader::open(url, password, options))
}

/// Like [`first_rows_of`], with the reader that `open` returns.
///
/// # Errors
/// Fails if `open` does, and on a database error.
pub fn first_rows_with(
    range: &KeyRange,
    rows: u32,
    options: &ReadOptions,
    open: impl FnOnce(ReadOptions) -> Result<Reader>,
) -> Result<Option<KeyRange>> {
    let options = ReadOptions {
        columns: vec![range.column.clone()],
        range: Some(range.clone()),
        only_row_after: Some(rows),
        ..options.clone()
    };
    let mut reader = open(options)?;
    let mut batch = Batch::default();

    if reader.0.first_sort_column() != Some(&range.column) {
        return Ok(None);
    }

    reader.next_batch(&mut batch)?;
    // The batch has at most one row, whose only field is the key at which the part ends.
    let mut until = range.until.clone();
    _ = ndjson::for_each_field(batch.lines.trim_ascii_end(), |_, value| {
        until = KeyBound::from_json(crate::json::source_text(value));
    });
    Ok(Some(KeyRange { until, ..range.clone() }))
}

/// Reads one table in batches.
#[derive(Debug)]
pub struct Reader(pub(crate) Box<dyn RowSource>);

impl Reader {
    /// Connects and opens a table.
    ///
    /// # Errors
    /// Fails if the database or table does not exist, or if access is denied.
    pub fn open(url: &Url, password: Option<&str>, options: ReadOptions) -> Result<Self> {
        Ok(Self(match url {
            Url::Sqlite(path) => Box::new(sqlite::Reader::open(path, options)?),
            #[cfg(not(minimal_build))]
            Url::Postgres(server) => Box::new(postgres::Reader::open(server, password, options)?),
            #[cfg(not(minimal_build))]
            Url::Mysql(server) => Box::new(mysql::Reader::open(server, password, options)?),
            #[cfg(not(minimal_build))]
            Url::ClickHouse(_) | Url::Redshift(_) => {
                Box::new(analytical::Reader::open(url, password, options)?)
            }
            #[cfg(minimal_build)]
            _ => return Err(Error::not_in_minimal_build()),
        }))
    }

    /// Returns the selected columns, each as `NAME TYPE`. A difference from an earlier run means that the
    /// schema changed.
    pub fn columns(&self) -> &[String] {
        self.0.columns()
    }

    /// Returns the names of the selected columns.
    pub fn column_names(&self) -> impl Iterator<Item = &str> {
        self.0.column_names().into_iter()
    }

    /// Returns the types of the selected columns, and the key among them.
    pub fn source_columns(&self) -> &SourceColumns {
        self.0.source_columns()
    }

    /// Like [`Self::source_columns`], but a column without a type, as `SQLite` allows, is `json`.
    pub fn typed_columns(&self) -> SourceColumns {
        let declared = self.source_columns();
        let column = |name: &str| (name.to_owned(), declared.type_of(name).unwrap_or("json").to_owned());
        SourceColumns { columns: self.column_names().map(column).collect(), ..declared.clone() }
    }

    /// Samples the table, with its rows up to the resume position if `has_position`. Call this before the first
    /// batch.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn sample(&mut self, has_position: bool) -> Result<TableSample> {
        let mut sample = TableSample { storage: self.0.storage_id()?, ..TableSample::default() };
        if has_position {
            sample.first = sample::hash_rows(&self.0.sample_rows(false)?).collect();
            sample.last = sample::hash_rows(&self.0.sample_rows(true)?).collect();
        }
        Ok(sample)
    }

    /// Returns whether rows have a sort order, which is needed to resume.
    pub fn is_ordered(&self) -> bool {
        self.0.is_ordered()
    }

    /// Returns a cursor column that is NULL in some row. Such rows are never read.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn find_null_cursor_column(&mut self) -> Result<Option<String>> {
        self.0.find_null_cursor_column()
    }

    /// Replaces the contents of `batch` with the next rows. Returns false if this is the last batch.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn next_batch(&mut self, batch: &mut Batch) -> Result<bool> {
        batch.clear();
        self.0.next_batch(batch)
    }

    /// Returns whether a migration waits for this reader. All other queries of the table then wait behind it.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn is_blocking(&mut self) -> Result<bool> {
        self.0.is_blocking()
    }

    /// Returns the recently emitted rows, which the next run needs for deduplication.
    pub fn overlap(&self) -> Option<&Overlap> {
        self.0.overlap()
    }
}

//! The `SQLite` backend.
//!
//! Rows are read page by page in key or cursor order. In WAL mode, all pages come from one snapshot. In other
//! modes a reader blocks writers, so each page is a separate, short transaction. Without a unique key, as in
//! a view, a page cannot resume where the previous one ended, so a single statement streams all rows.
//!
//! Without an index for the order, every page scans the table again. After the first such page, the remaining rows
//! are sorted once into a temporary table, which is read without a lock on the database.

use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, UNIX_EPOCH};

use rusqlite::types::{Assign, ValueRef};
use rusqlite::{Connection, ErrorCode, OpenFlags, Row, Rows, StatementStatus, ToSql, params_from_iter};
use streaming_records::{Relation, SourceColumns};

use crate::overlap::{self, Selection, SortKey, StartBound};
use crate::reader::RowSource;
use crate::scalar::Scalar;
use crate::{Batch, Error, Overlap, ReadOptions, Result, column_types, json};

/// The longest wait for a lock that another connection holds.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// The number of `SQLite` virtual machine steps between checks for cancellation.
const STEPS_PER_CANCEL_CHECK: i32 = 1_000_000;

/// A page scans other rows if it takes this many times the steps that its own rows need.
const MAX_STEP_FACTOR: u64 = 2;
/// An upper bound for the steps that start a query.
const SETUP_STEPS: u64 = 1000;

const SORTED_TABLE: &str = "temp.\"remaining rows\"";

/// How the next page of a table with a key is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Paging {
    ByQuery,
    /// The last query scanned many other rows.
    ShouldSort,
    /// There is no room for a temporary table.
    CannotSort,
}

#[derive(Debug)]
pub(crate) struct Reader {
    /// `None` once the connection has moved to the thread that streams all rows.
    connection: Option<Connection>,
    pages: Option<Receiver<Result<Page>>>,
    options: ReadOptions,
    /// The selected columns, each as `NAME TYPE`.
    columns: Vec<String>,
    source_columns: SourceColumns,
    storage_id: String,
    column_names: Vec<String>,
    encoder: PageEncoder,
    /// The quoted sort columns; empty if there is neither a cursor nor a key.
    sort_columns: Vec<String>,
    has_key: bool,
    paging: Paging,
    /// The quoted cursor columns that may be NULL.
    nullable_columns: Vec<String>,
    /// The lower bound of the next page, relative to `options.after`; `None` at the first row.
    start_bound: Option<StartBound>,
}

/// Encodes result rows as pages of JSON lines.
#[derive(Clone, Debug)]
struct PageEncoder {
    field_prefixes: Vec<Vec<u8>>,
    /// The name of each column that is JSON.
    json_names: Vec<Option<String>>,
    /// The number of sort columns that follow the output columns in a result row.
    sort_columns: usize,
    /// Whether to record the position of every row, which the overlap needs.
    records_positions: bool,
    max_rows: u32,
}

/// A page of rows, encoded as JSON lines.
#[derive(Debug, Default)]
struct Page {
    lines: Vec<u8>,
    line_ends: Vec<usize>,
    /// As in a [`Batch`].
    json_nulls: Vec<(usize, Vec<String>)>,
    /// The concatenated positions of all rows, if they are recorded.
    positions: Vec<Scalar>,
    last_position: Vec<Scalar>,
    is_last: bool,
}

/// The sort column values of one row.
struct RowPosition<'a>(&'a [Scalar]);

impl SortKey for RowPosition<'_> {
    fn scalar(&self, index: usize) -> Result<Scalar> {
        Ok(self.0[index].clone())
    }

    fn append_bytes(&self, index: usize, out: &mut Vec<u8>) {
        match &self.0[index] {
            // A NOCASE column treats these as equal. In other collations, no row sorts between them.
            Scalar::Text(text) => out.extend_from_slice(text.to_ascii_lowercase().as_bytes()),
            Scalar::Bytes(bytes) => out.extend_from_slice(bytes),
            number => {
                let _ = write!(out, "{number}");
            }
        }
    }
}

struct Column {
    name: String,
    sql_type: String,
    not_null: bool,
    /// The column's 1-based index in the primary key, or 0 if it is not part of it.
    key_index: i64,
}

pub(crate) fn relations(path: &Path) -> Result<Vec<Relation>> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let mut statement = connection.prepare(
        "SELECT name, type = 'table' FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*' ORDER BY name",
    )?;
    let describe = |row: &Row| {
        let name: String = row.get(0)?;
        // This fails for a broken view, and for a virtual table whose module is missing.
        let id =
            connection
                .query_row("SELECT group_concat(name) FROM pragma_table_info(?)", [&name], |row| row.get(0));
        Ok(Relation::in_schema("main", name, row.get(1)?, id.unwrap_or_default()))
    };
    Ok(statement.query_map([], describe)?.collect::<rusqlite::Result<_>>()?)
}

impl Reader {
    pub(crate) fn open(path: &Path, mut options: ReadOptions) -> Result<Self> {
        if !path.exists() {
            return Err(Error::invalid(format!("{}: no such file", path.display())));
        }

        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut connection = Connection::open_with_flags(path, flags)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;

        let wait_policy = options.wait_policy.clone();
        connection
            .progress_handler(STEPS_PER_CANCEL_CHECK, Some(move || wait_policy.cancel_reason().is_some()))?;

        let table_columns = query_columns(&connection, &options.table)?;
        let output_columns = if options.columns.is_empty() {
            table_columns.iter().collect()
        } else {
            options
                .columns
                .iter()
                .map(|name| find_column(&table_columns, name, &options.table))
                .collect::<Result<Vec<_>>>()?
        };

        let columns =
            output_columns.iter().map(|column| format!("{} {}", column.name, column.sql_type)).collect();
        let names: Vec<_> = output_columns.iter().map(|column| column.name.clone()).collect();
        let mut order = Vec::new();
        let mut nullable = Vec::new();
        for name in &options.cursor {
            let column = find_column(&table_columns, name, &options.table)?;
            order.push(quote_identifier(&column.name));
            if !column.not_null {
                nullable.push(quote_identifier(&column.name));
            }
        }

        let key_columns = unique_key(&connection, &options.table, &table_columns)?;
        let first_cursor_column = options
            .cursor
            .first()
            .map(|name| find_column(&table_columns, name, &options.table))
            .transpose()?;
        let first_type = first_cursor_column.and_then(|column| sink_type(&column.sql_type));

        // Times are often declared as text.
        let starts_with_time = matches!(first_type.as_deref(), Some("timestamp" | "date" | "string"));
        let cursor_group = overlap::cursor_group(&order, &key_columns, starts_with_time);
        let is_key = |column: &&Column| key_columns.contains(&quote_identifier(&column.name));
        let mut declared_key: Vec<_> = table_columns.iter().filter(|column| column.key_index > 0).collect();
        declared_key.sort_by_key(|column| column.key_index);

        let declared_key: Vec<_> =
            declared_key.into_iter().filter(is_key).map(|column| column.name.clone()).collect();
        let sink_columns = output_columns.iter().map(|column| (&column.name, sink_type(&column.sql_type)));
        let source_columns = column_types::describe(sink_columns, &declared_key);
        let storage_id = storage_id(&connection, path)?;
        let has_key = !key_columns.is_empty();

        for name in key_columns {
            if !order.contains(&name) {
                order.push(name);
            }
        }

        let start = options.start_bound(order.len(), cursor_group)?;
        let journal_mode: String = connection.query_row("PRAGMA journal_mode", [], |row| row.get(0))?;
        if journal_mode == "wal" {
            connection.execute_batch("BEGIN")?;
        }

        let encoder = PageEncoder {
            field_prefixes: json::field_prefixes(names.iter().map(String::as_str)),
            json_names: output_columns
                .iter()
                .map(|column| {
                    if column.sql_type.eq_ignore_ascii_case("json") {
                        Some(column.name.clone())
                    } else {
                        None
                    }
                })
                .collect(),
            sort_columns: order.len(),
            records_positions: options.overlap.is_some(),
            max_rows: options.batch_rows,
        };

        let connection = Some(connection);
        Ok(Self {
            connection,
            pages: None,
            options,
            columns,
            source_columns,
            storage_id,
            column_names: names,
            encoder,
            sort_columns: order,
            has_key,
            paging: Paging::ByQuery,
            nullable_columns: nullable,
            start_bound: start,
        })
    }

    /// Builds the query for a sample or for all remaining rows, and its parameter values.
    fn build_query(&self, selection: Selection) -> (String, Vec<Scalar>) {
        let selected_columns: Vec<_> = self
            .column_names
            .iter()
            .map(|name| quote_identifier(name))
            .chain(self.sort_columns.iter().cloned())
            .collect();

        let mut conditions: Vec<_> =
            self.nullable_columns.iter().map(|name| format!("{name} IS NOT NULL")).collect();
        let mut bound_values = Vec::new();
        for (operator, values) in self.options.bounds(selection) {
            let columns = self.sort_columns[..values.len()].join(",");
            conditions.push(format!("({columns}) {operator} ({})", vec!["?"; values.len()].join(",")));
            bound_values.extend_from_slice(values);
        }

        let mut sql =
            format!("SELECT {} FROM {}", selected_columns.join(","), quote_identifier(&self.options.table));
        if !conditions.is_empty() {
            sql += &format!(" WHERE {}", conditions.join(" AND "));
        }

        sql += &selection.order_by(&self.sort_columns);
        (sql, bound_values)
    }

    /// Copies the remaining rows, in order, into a temporary table, and starts to stream that.
    fn sort_remaining_rows(&mut self) -> Result<()> {
        let (sql, bound_values) = self.build_query(Selection::From(self.start_bound.as_ref()));
        let Some(connection) = self.connection.take() else { return Ok(()) };
        match connection
            .execute(&format!("CREATE TABLE {SORTED_TABLE} AS {sql}"), params_from_iter(bound_values))
        {
            Ok(_) => {
                let sql = format!("SELECT * FROM {SORTED_TABLE}");
                self.pages = Some(stream_pages(connection, sql, Vec::new(), self.encoder.clone()));
                self.paging = Paging::ByQuery;
            }
            Err(error) => match error.sqlite_error_code() {
                Some(ErrorCode::DiskFull | ErrorCode::CannotOpen | ErrorCode::SystemIoFailure) => {
                    self.connection = Some(connection);
                    self.paging = Paging::CannotSort;
                }
                _ => return Err(error.into()),
            },
        }

        Ok(())
    }

    /// Reads the next page, reusing the buffer `lines`.
    fn next_page(&mut self, lines: Vec<u8>) -> Result<Page> {
        if self.paging == Paging::ShouldSort {
            self.sort_remaining_rows()?;
        }

        if self.has_key
            && let Some(connection) = &self.connection
        {
            let (sql, bound_values) = self.build_query(Selection::From(self.start_bound.as_ref()));
            let mut statement =
                connection.prepare_cached(&format!("{sql} LIMIT {}", self.options.batch_rows))?;
            let page =
                self.encoder.encode_page(&mut statement.query(params_from_iter(bound_values))?, lines)?;
            let steps = u64::from(statement.reset_status(StatementStatus::VmStep).cast_unsigned());
            // A row takes a step for each column, and a few for the loop.
            let own_steps = u64::from(self.options.batch_rows) * (statement.column_count() as u64 + 10);
            if self.paging == Paging::ByQuery && steps > SETUP_STEPS + MAX_STEP_FACTOR * own_steps {
                self.paging = Paging::ShouldSort;
            }
            return Ok(page);
        }

        if let Some(connection) = self.connection.take() {
            let (sql, bound_values) = self.build_query(Selection::From(self.start_bound.as_ref()));
            self.pages = Some(stream_pages(connection, sql, bound_values, self.encoder.clone()));
        }

        let page = self.pages.as_ref().and_then(|pages| pages.recv().ok());
        page.unwrap_or_else(|| Err(Error::unavailable("reading the database stopped early")))
    }

    /// Moves the rows of `page` into `batch`, dropping those that were already emitted.
    fn fill_batch(&mut self, page: &mut Page, batch: &mut Batch) -> Result<()> {
        let Some(overlap) = &mut self.options.overlap else {
            batch.lines = std::mem::take(&mut page.lines);
            batch.rows = page.line_ends.len() as u64;
            batch.json_nulls = std::mem::take(&mut page.json_nulls);
            return Ok(());
        };

        let mut start = 0;
        let mut json_nulls = std::mem::take(&mut page.json_nulls).into_iter().peekable();
        let rows = page.line_ends.iter().zip(page.positions.chunks(self.encoder.sort_columns));
        for (index, (end, position)) in rows.enumerate() {
            let null_columns = json_nulls.next_if(|(row, _)| *row == index).unwrap_or_default().1;
            let line_start = batch.lines.len();
            batch.lines.extend_from_slice(&page.lines[start..*end]);
            start = *end;
            if overlap.is_new(&RowPosition(position), &batch.lines, line_start)? {
                batch.add_row(null_columns);
            } else {
                batch.drop_duplicate(line_start);
            }
        }

        if page.last_position.is_empty() {
            Ok(())
        } else {
            overlap.commit_batch(&batch.lines, &page.last_position)
        }
    }
}

/// Runs one statement on a new thread and sends its rows page by page.
fn stream_pages(
    connection: Connection,
    sql: String,
    values: Vec<Scalar>,
    encoder: PageEncoder,
) -> Receiver<Result<Page>> {
    let (sender, pages) = sync_channel(1);
    std::thread::spawn(move || {
        let send_pages = || {
            let mut statement = connection.prepare(&sql)?;
            let mut rows = statement.query(params_from_iter(values))?;
            loop {
                let page = encoder.encode_page(&mut rows, Vec::new())?;
                let is_last = page.is_last;
                if sender.send(Ok(page)).is_err() || is_last {
                    return Ok(());
                }
            }
        };
        if let Err(error) = send_pages() {
            let _ = sender.send(Err(error));
        }
    });
    pages
}

impl PageEncoder {
    fn encode_page(&self, rows: &mut Rows, lines: Vec<u8>) -> Result<Page> {
        let mut page = Page { lines, ..Page::default() };
        let output_column_count = self.field_prefixes.len();
        while page.line_ends.len() < self.max_rows as usize {
            let Some(row) = rows.next()? else {
                page.is_last = true;
                break;
            };
            let json_nulls = self.write_row(row, &mut page.lines)?;
            if !json_nulls.is_empty() {
                page.json_nulls.push((page.line_ends.len(), json_nulls));
            }

            page.line_ends.push(page.lines.len());
            page.last_position.clear();
            for index in output_column_count..output_column_count + self.sort_columns {
                page.last_position.push(to_scalar(row.get_ref(index)?)?);
            }
            if self.records_positions {
                page.positions.extend_from_slice(&page.last_position);
            }
        }

        Ok(page)
    }

    /// Writes a row, and returns the columns whose null is JSON's.
    fn write_row(&self, row: &Row, out: &mut Vec<u8>) -> Result<Vec<String>> {
        let mut json_nulls = Vec::new();
        for (index, (prefix, json_name)) in self.field_prefixes.iter().zip(&self.json_names).enumerate() {
            out.extend_from_slice(prefix);
            match row.get_ref(index)? {
                ValueRef::Null => out.extend_from_slice(b"null"),
                ValueRef::Integer(number) => {
                    let _ = write!(out, "{number}");
                }
                ValueRef::Real(number) => json::write_float(number, out),
                ValueRef::Text(text) if json_name.is_some() => {
                    json::write_json_or_text(text, out);
                    if json::is_null(text) {
                        json_nulls.extend(json_name.clone());
                    }
                }
                ValueRef::Text(text) => json::write_text_or_bytes(text, out),
                ValueRef::Blob(bytes) => json::write_base64(bytes, out),
            }
        }

        out.extend_from_slice(b"}\n");
        Ok(json_nulls)
    }
}

impl RowSource for Reader {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn column_names(&self) -> Vec<&str> {
        self.column_names.iter().map(String::as_str).collect()
    }

    fn source_columns(&self) -> &SourceColumns {
        &self.source_columns
    }

    fn storage_id(&mut self) -> Result<String> {
        Ok(self.storage_id.clone())
    }

    fn sample_rows(&mut self, is_descending: bool) -> Result<Vec<u8>> {
        let mut lines = Vec::new();
        let Some(connection) = &self.connection else { return Ok(lines) };
        let (sql, bound_values) = self.build_query(Selection::Sample { is_descending });
        let mut statement = connection.prepare(&sql)?;
        let mut rows = statement.query(params_from_iter(bound_values))?;
        while let Some(row) = rows.next()? {
            self.encoder.write_row(row, &mut lines)?;
        }
        Ok(lines)
    }

    fn is_ordered(&self) -> bool {
        !self.sort_columns.is_empty()
    }

    fn overlap(&self) -> Option<&Overlap> {
        self.options.overlap.as_ref()
    }

    fn find_null_cursor_column(&mut self) -> Result<Option<String>> {
        let Some(connection) = &self.connection else { return Ok(None) };
        let table = quote_identifier(&self.options.table);
        for name in &self.nullable_columns {
            let sql = format!("SELECT EXISTS(SELECT 1 FROM {table} WHERE {name} IS NULL)");
            if connection.query_row(&sql, [], |row| row.get(0))? {
                return Ok(Some(name.trim_matches('"').to_owned()));
            }
        }
        Ok(None)
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<bool> {
        let mut page = self.next_page(std::mem::take(&mut batch.lines))?;
        self.fill_batch(&mut page, batch)?;
        if !page.last_position.is_empty() {
            let is_late =
                self.options.overlap.as_ref().is_some_and(|overlap| overlap.is_late(&page.last_position[0]));
            batch.position = if is_late { None } else { Some(page.last_position.clone()) };
            self.start_bound = Some(StartBound::AfterLastRow);
            self.options.after = Some(page.last_position);
        }
        Ok(!page.is_last)
    }
}

/// Identifies the file and the version of its schema. A new file may get the inode of a deleted one, but not its
/// creation time. Tables have no IDs, so every schema change counts.
fn storage_id(connection: &Connection, path: &Path) -> Result<String> {
    let file = path.metadata().map_err(|error| Error::unavailable(format!("{}: {error}", path.display())))?;
    let created =
        file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    let schema_version: i64 = connection.query_row("PRAGMA schema_version", [], |row| row.get(0))?;
    Ok(format!("{}/{}/{schema_version}", file.ino(), created.as_nanos()))
}

/// Returns the type in which a sink can store a column, by its declaration. Beyond the usual names, this follows
/// `SQLite`'s rules for affinity.
fn sink_type(sql_type: &str) -> Option<String> {
    let sql_type = sql_type.to_ascii_lowercase();
    let contains = |parts: &[&str]| parts.iter().any(|part| sql_type.contains(part));
    let sink_type = match sql_type.split(['(', ' ']).next().unwrap_or_default() {
        "decimal" | "numeric" => return Some(column_types::declared_decimal(&sql_type)),
        "bool" | "boolean" => "bool",
        "date" => "date",
        "datetime" | "timestamp" | "timestamptz" => "timestamp",
        "json" => "json",
        _ if contains(&["int"]) => "int",
        _ if contains(&["char", "clob", "text", "blob"]) => "string",
        _ if contains(&["real", "floa", "doub"]) => "double",
        _ => return None,
    };
    Some(sink_type.to_owned())
}

fn to_scalar(value: ValueRef) -> Result<Scalar> {
    Ok(match value {
        ValueRef::Integer(number) => Scalar::Int(number),
        ValueRef::Real(number) => Scalar::Real(number),
        ValueRef::Text(text) => {
            let key_text = std::str::from_utf8(text);
            Scalar::Text(key_text.map_err(|_| Error::invalid("a key is not UTF-8"))?.to_owned())
        }
        ValueRef::Blob(bytes) => Scalar::Bytes(bytes.to_owned()),
        ValueRef::Null => return Err(Error::invalid("a key is null")),
    })
}

impl ToSql for Scalar {
    fn to_sql(&self, target: Assign) -> rusqlite::Result<()> {
        match self {
            Self::Int(number) => number.to_sql(target),
            Self::Real(number) => number.to_sql(target),
            Self::Text(text) => text.to_sql(target),
            Self::Bytes(bytes) => bytes.to_sql(target),
        }
    }
}

fn find_column<'a>(columns: &'a [Column], name: &str, table: &str) -> Result<&'a Column> {
    let column_names = || columns.iter().map(|column| column.name.as_str());
    let matching_column = columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
    matching_column.ok_or_else(|| Error::no_such_column(table, name, column_names()))
}

fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Returns the columns of a table or view, in the order of `SELECT *`.
fn query_columns(connection: &Connection, table: &str) -> Result<Vec<Column>> {
    let sql = "SELECT name, type, \"notnull\", pk FROM pragma_table_xinfo(?1) WHERE hidden <> 1";
    let mut statement = connection.prepare(sql)?;
    let columns = statement.query_map([table], |row| {
        Ok(Column { name: row.get(0)?, sql_type: row.get(1)?, not_null: row.get(2)?, key_index: row.get(3)? })
    })?;
    let columns = columns.collect::<rusqlite::Result<Vec<_>>>()?;
    if !columns.is_empty() {
        return Ok(columns);
    }

    let sql = "SELECT name FROM sqlite_schema WHERE type IN ('table','view') AND name NOT LIKE 'sqlite_%' ORDER BY name";
    let mut statement = connection.prepare(sql)?;
    let available_tables =
        statement.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<Vec<String>>>()?;
    Err(Error::no_such_table(table, &available_tables))
}

/// Returns the columns that identify a row: the primary key, otherwise the rowid. A view has neither.
fn unique_key(connection: &Connection, table: &str, columns: &[Column]) -> Result<Vec<String>> {
    let sql = "SELECT type, wr FROM pragma_table_list WHERE schema = 'main' AND name = ?1 COLLATE NOCASE";
    let (table_type, without_rowid): (String, bool) =
        connection.query_row(sql, [table], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let mut key_columns: Vec<_> = columns.iter().filter(|column| column.key_index > 0).collect();
    key_columns.sort_by_key(|column| column.key_index);

    // In SQLite, a primary key may contain NULLs unless it is an alias of the rowid.
    let is_rowid_alias = key_columns.len() == 1 && key_columns[0].sql_type.eq_ignore_ascii_case("integer");
    let is_never_null = without_rowid || is_rowid_alias || key_columns.iter().all(|column| column.not_null);
    if is_never_null && !key_columns.is_empty() {
        return Ok(key_columns.iter().map(|column| quote_identifier(&column.name)).collect());
    }

    let is_shadowed = |alias: &&str| columns.iter().any(|column| column.name.eq_ignore_ascii_case(alias));
    let rowid = ["rowid", "_rowid_", "oid"].into_iter().find(|alias| !is_shadowed(alias));
    Ok(rowid.filter(|_| table_type == "table").map(str::to_owned).into_iter().collect())
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        let message = error.to_string();
        match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => {
                Self::unavailable(message).with_code("locked")
            }
            Some(ErrorCode::OperationInterrupted) => {
                Self::unavailable("the database has not answered yet").with_code("interrupted")
            }
            Some(ErrorCode::SystemIoFailure | ErrorCode::OutOfMemory | ErrorCode::DiskFull) => {
                Self::unavailable(message)
            }
            _ => Self::invalid(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(schema: &str, options: ReadOptions) -> Result<Vec<String>> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        Connection::open(&path).unwrap().execute_batch(schema).unwrap();

        let mut reader = Reader::open(&path, options)?;
        let mut lines = Vec::new();
        loop {
            let mut batch = Batch::default();
            let has_more = reader.next_batch(&mut batch)?;
            let batch_text = String::from_utf8(batch.lines).unwrap();
            assert_eq!(batch_text.lines().count() as u64, batch.rows);
            lines.extend(batch_text.lines().map(str::to_owned));
            if !has_more {
                return Ok(lines);
            }
        }
    }

    fn read_options(batch_rows: u32) -> ReadOptions {
        ReadOptions { table: "t".into(), batch_rows, ..ReadOptions::default() }
    }

    #[test]
    fn converts_values_without_loss() {
        let lines = read_all(
            "CREATE TABLE t(id INTEGER PRIMARY KEY, v);
             INSERT INTO t(v) VALUES(9223372036854775807),(0.1),(1e999),(-1e999),('ä\"'||char(10)),(x'00ff'),(NULL),
               (CAST(x'ff' AS TEXT)),(12345678901234567890),(1.0)",
            read_options(100),
        );

        let expected_values = [
            "9223372036854775807",
            "0.1",
            "\"Infinity\"",
            "\"-Infinity\"",
            "\"ä\\\"\\n\"",
            "\"AP8=\"",
            "null",
            "{\"b64\":\"/w==\"}",
            "1.2345678901234567e+19",
            "1.0",
        ];

        let expected: Vec<_> = expected_values
            .iter()
            .enumerate()
            .map(|(n, v)| format!("{{\"id\":{},\"v\":{v}}}", n + 1))
            .collect();
        assert_eq!(lines.unwrap(), expected);
    }

    #[test]
    fn any_page_size_gives_each_row_once_in_key_order() {
        for schema in [
            "CREATE TABLE t(a TEXT NOT NULL COLLATE NOCASE, b INTEGER NOT NULL, PRIMARY KEY(a, b)) WITHOUT ROWID;",
            "CREATE TABLE t(a TEXT NOT NULL, b INTEGER NOT NULL, PRIMARY KEY(b, a));",
            "CREATE TABLE t(a TEXT, b INTEGER);",
            "CREATE TABLE s(a TEXT, b INTEGER); CREATE VIEW t AS SELECT * FROM s;",
        ] {
            let table = if schema.contains("VIEW") { "s" } else { "t" };
            let setup_sql = format!("{schema} INSERT INTO {table} WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i+1 FROM n WHERE i<20)
                SELECT char(65 + i % 7 + 32 * (i % 2)), i FROM n;");
            let single_page = read_all(&setup_sql, read_options(1000)).unwrap();
            assert_eq!(single_page.len(), 21);
            for size in [1, 2, 3, 20, 21, 22] {
                assert_eq!(
                    read_all(&setup_sql, read_options(size)).unwrap(),
                    single_page,
                    "{schema} by {size}"
                );
            }
        }
    }

    #[test]
    fn key_orders_rows_with_equal_cursor_values() {
        let schema = "CREATE TABLE t(id INTEGER PRIMARY KEY, at TEXT);
            INSERT INTO t(at) VALUES('2026-01-01'),('2026-01-01'),('2026-01-01'),(NULL),('2025-01-01')";
        let options =
            ReadOptions { cursor: vec!["at".into()], columns: vec!["id".into()], ..read_options(2) };
        let expected_lines = ["{\"id\":5}", "{\"id\":1}", "{\"id\":2}", "{\"id\":3}"];
        assert_eq!(read_all(schema, options.clone()).unwrap(), expected_lines);
        let resume_options =
            ReadOptions { after: Some(vec![Scalar::Text("2026-01-01".into()), Scalar::Int(1)]), ..options };
        assert_eq!(read_all(schema, resume_options).unwrap(), expected_lines[2..]);
    }

    #[test]
    fn a_cursor_without_an_index_is_sorted_once_and_leaves_the_database_unlocked() {
        for (index, is_sorted_once) in [("", true), ("CREATE INDEX i ON t(at, id);", false)] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("a.db");
            let writer = Connection::open(&path).unwrap();
            writer.execute_batch(&format!("CREATE TABLE t(id INTEGER PRIMARY KEY, at REAL NOT NULL); {index}
                INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<1000) SELECT i, -i FROM n")).unwrap();

            let mut reader =
                Reader::open(&path, ReadOptions { cursor: vec!["at".into()], ..read_options(10) }).unwrap();
            let mut text = Vec::new();
            let mut has_more = true;
            while has_more {
                let mut batch = Batch::default();
                has_more = reader.next_batch(&mut batch).unwrap();
                text.extend(batch.lines);
                writer.execute_batch("BEGIN EXCLUSIVE; COMMIT").unwrap();
            }

            let expected: Vec<_> =
                (1..=1000).rev().map(|id| format!("{{\"id\":{id},\"at\":-{id}.0}}\n")).collect();
            assert_eq!(String::from_utf8(text).unwrap(), expected.concat());
            assert_eq!(reader.pages.is_some(), is_sorted_once, "{index}");
        }
    }

    #[test]
    fn reports_missing_tables_and_columns() {
        let schema = "CREATE TABLE orders(id)";
        assert_eq!(read_all(schema, read_options(1)).unwrap_err().hint.unwrap(), "there are: orders");
        let schema = "CREATE TABLE t(id)";
        let error =
            read_all(schema, ReadOptions { cursor: vec!["at".into()], ..read_options(1) }).unwrap_err();
        assert_eq!(error.to_string(), "no_such_column: t has no column `at`");
    }
}

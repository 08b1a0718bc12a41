//! Reads a table with one streaming query, from a consistent snapshot.

use fault::FaultKind;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row, Value};
use streaming_records::{Relation, SourceColumns};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::connection::{Connection, in_use_error, quote_identifier, quote_literal};
use super::gaps;
use super::value::{self, Charset, Column, ValueType};
use crate::overlap::{self, Selection};
use crate::reader::RowSource;
use crate::scalar::Scalar;
use crate::url::Server;
use crate::{Batch, Error, Overlap, ReadOptions, Result, column_types, json};

/// The number of rows in each chunk that the query task sends to the reader.
const CHUNK_ROWS: usize = 512;
/// The number of chunks that the query task may read ahead.
const READ_AHEAD_CHUNKS: usize = 8;

pub(crate) struct Reader {
    connection: Connection,
    /// A second connection, which notices a migration that waits.
    watcher: Option<Connection>,
    options: ReadOptions,
    columns: Vec<String>,
    source_columns: SourceColumns,
    output_fields: Vec<(Vec<u8>, ValueType)>,
    /// The output columns, followed by the other sort columns.
    selected_columns: Vec<Column>,
    sort_columns: Vec<SortColumn>,
    schema_and_name: [String; 2],
    /// The quoted name.
    table: String,
    sql: String,
    rows: Option<RowStream>,
}

/// A result set that is being streamed.
struct RowStream {
    chunks: mpsc::Receiver<mysql_async::Result<Vec<Row>>>,
    task: JoinHandle<Conn>,
    current_chunk: std::vec::IntoIter<Row>,
}

#[derive(Debug)]
struct SortColumn {
    column: Column,
    field_index: usize,
}

/// The sort key view of the row that was just read.
struct CurrentRow<'a> {
    sort_columns: &'a [SortColumn],
    row: &'a Row,
}

impl overlap::SortKey for CurrentRow<'_> {
    fn scalar(&self, index: usize) -> Result<Scalar> {
        sort_value(&self.sort_columns[index], self.row)
    }

    fn append_bytes(&self, index: usize, out: &mut Vec<u8>) {
        let sort_column = &self.sort_columns[index];
        match self.row.as_ref(sort_column.field_index) {
            // Most collations ignore case and trailing spaces.
            Some(Value::Bytes(text)) if matches!(sort_column.column.value_type, ValueType::Text(_)) => {
                out.extend_from_slice(String::from_utf8_lossy(text).trim_end().to_lowercase().as_bytes());
            }
            Some(Value::Bytes(value)) => out.extend_from_slice(value),
            _ => {}
        }
    }
}

pub(crate) fn relations(
    server: &Server,
    password: Option<&str>,
    wait_policy: &crate::WaitPolicy,
) -> Result<Vec<Relation>> {
    list_relations(&mut Connection::open(server, password, wait_policy)?, server)
}

pub(super) fn list_relations(connection: &mut Connection, server: &Server) -> Result<Vec<Relation>> {
    let schema = quote_literal(&server.database);
    let mut query_pairs = |sql: &str| -> Result<Vec<(String, String)>> {
        let pair = |row: Vec<Option<String>>| Some((row.first()?.clone()?, row.get(1)?.clone()?));
        Ok(connection.query_rows(sql)?.into_iter().filter_map(pair).collect())
    };
    let types = query_pairs(&format!(
        "SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = {schema} AND table_type <> 'SEQUENCE' ORDER BY 1"
    ))?;

    let ids = query_pairs(&format!(
        "SELECT MIN(table_name), SUM(CRC32(column_name)) FROM information_schema.columns WHERE table_schema = {schema}
         GROUP BY CAST(table_name AS BINARY)"
    ))?;
    let mut ids: std::collections::HashMap<_, _> = ids.into_iter().collect();
    let describe = |(name, table_type): (String, String)| {
        let id = ids.remove(&name).unwrap_or_default();
        Relation::in_schema(&server.database, name, table_type != "VIEW", id)
    };
    Ok(types.into_iter().map(describe).collect())
}

impl Reader {
    pub(crate) fn open(server: &Server, password: Option<&str>, options: ReadOptions) -> Result<Self> {
        Self::on_connection(Connection::open(server, password, &options.wait_policy)?, server, options)
    }

    /// Creates a reader on a connection without a transaction.
    pub(super) fn on_connection(
        mut connection: Connection,
        server: &Server,
        options: ReadOptions,
    ) -> Result<Self> {
        connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
        connection.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")?;
        Self::in_transaction(connection, server, options)
    }

    /// Creates a reader on a connection that already has an open transaction.
    pub(crate) fn in_transaction(
        mut connection: Connection,
        server: &Server,
        mut options: ReadOptions,
    ) -> Result<Self> {
        let (schema, name) = resolve_name(&mut connection, server, &options.table)?;
        lock_unchanged(&mut connection, &schema, &name)?;
        let table_columns = query_columns(&mut connection, &schema, &name)?;
        let find_column = |name: &String| {
            table_columns.iter().find(|column| column.name.eq_ignore_ascii_case(name)).ok_or_else(|| {
                Error::no_such_column(&options.table, name, table_columns.iter().map(|c| c.name.as_str()))
            })
        };

        let output_columns: Vec<&Column> = if options.columns.is_empty() {
            table_columns.iter().collect()
        } else {
            options.columns.iter().map(find_column).collect::<Result<_>>()?
        };
        let prefixes = json::field_prefixes(output_columns.iter().map(|column| column.name.as_str()));
        let fields =
            prefixes.into_iter().zip(output_columns.iter().map(|column| column.value_type.clone())).collect();

        let mut selected_columns: Vec<Column> =
            output_columns.iter().map(|column| (*column).clone()).collect();
        let mut sort_column_names = options
            .cursor
            .iter()
            .map(|name| Ok(find_column(name)?.name.clone()))
            .collect::<Result<Vec<_>>>()?;

        let key_columns = unique_key(&mut connection, &schema, &name)?;
        let source_columns =
            column_types::describe(output_columns.iter().map(|column| column.sink_column()), &key_columns);
        let first_cursor_column = options.cursor.first().map(find_column).transpose()?;
        let starts_with_time = first_cursor_column.is_some_and(|column| {
            matches!(column.value_type, ValueType::Date | ValueType::DateTime(_) | ValueType::Timestamp(_))
        });
        let cursor_group = overlap::cursor_group(&sort_column_names, &key_columns, starts_with_time);

        for name in key_columns {
            if !sort_column_names.contains(&name) {
                sort_column_names.push(name);
            }
        }

        let mut order = Vec::new();
        for name in &sort_column_names {
            let column = find_column(name)?.clone();
            let field = selected_columns
                .iter()
                .position(|candidate| candidate.name == column.name)
                .unwrap_or_else(|| {
                    selected_columns.push(column.clone());
                    selected_columns.len() - 1
                });
            order.push(SortColumn { column, field_index: field });
        }

        let columns = output_columns.iter().map(|column| column.signature()).collect();
        let table = format!("{}.{}", quote_identifier(&schema), quote_identifier(&name));
        let start_bound = options.start_bound(order.len(), cursor_group)?;
        let sql =
            build_query(&options, options.selection(start_bound.as_ref()), &table, &selected_columns, &order);

        Ok(Self {
            connection,
            watcher: None,
            options,
            columns,
            source_columns,
            selected_columns,
            schema_and_name: [schema, name],
            output_fields: fields,
            sort_columns: order,
            table,
            sql,
            rows: None,
        })
    }

    fn start_query(&mut self) -> Result<RowStream> {
        let conn = self.connection.conn.take().ok_or_else(in_use_error)?;
        let (sender, chunks) = mpsc::channel(READ_AHEAD_CHUNKS);
        let task = self.connection.runtime.spawn(stream_rows(conn, self.sql.clone(), sender));
        Ok(RowStream { chunks, task, current_chunk: Vec::new().into_iter() })
    }

    /// Writes a row, and returns the columns whose null is JSON's.
    fn write_line(&self, row: &Row, out: &mut Vec<u8>) -> Vec<String> {
        let mut json_nulls = Vec::new();
        for (index, (prefix, kind)) in self.output_fields.iter().enumerate() {
            out.extend_from_slice(prefix);
            let Some(Value::Bytes(text)) = row.as_ref(index) else {
                out.extend_from_slice(b"null");
                continue;
            };
            value::write_query_value(kind, text, out);
            if matches!(kind, ValueType::Json) && json::is_null(text) {
                json_nulls.push(self.selected_columns[index].name.clone());
            }
        }

        out.extend_from_slice(b"}\n");
        json_nulls
    }

    fn write_row(&mut self, row: &Row, batch: &mut Batch) -> Result<()> {
        let line_start = batch.lines.len();
        let json_nulls = self.write_line(row, &mut batch.lines);

        let current = CurrentRow { sort_columns: &self.sort_columns, row };
        if let Some(overlap) = &mut self.options.overlap
            && !overlap.is_new(&current, &batch.lines, line_start)?
        {
            batch.drop_duplicate(line_start);
        } else {
            batch.add_row(json_nulls);
        }
        Ok(())
    }

    fn finish_batch(&mut self, row: &Row, batch: &mut Batch) -> Result<()> {
        let position = self
            .sort_columns
            .iter()
            .map(|sort_column| sort_value(sort_column, row))
            .collect::<Result<Vec<_>>>()?;
        if let Some(overlap) = &mut self.options.overlap {
            overlap.commit_batch(&batch.lines, &position)?;
        }

        let is_late = self.options.overlap.as_ref().is_some_and(|overlap| overlap.is_late(&position[0]));
        if !is_late && !position.is_empty() {
            batch.position = Some(position);
        }
        Ok(())
    }
}

/// Runs a query and sends its rows in chunks. Returns the connection for reuse.
async fn stream_rows(
    mut conn: Conn,
    sql: String,
    sender: mpsc::Sender<mysql_async::Result<Vec<Row>>>,
) -> Conn {
    let send_rows = async {
        let mut result_set = conn.query_iter(sql).await?;
        let mut chunk = Vec::with_capacity(CHUNK_ROWS);
        while let Some(row) = result_set.next().await? {
            chunk.push(row);
            if chunk.len() == CHUNK_ROWS && sender.send(Ok(std::mem::take(&mut chunk))).await.is_err() {
                return Ok(());
            }
        }
        let _ = sender.send(Ok(chunk)).await;
        Ok(())
    };
    if let Err(error) = send_rows.await {
        let _ = sender.send(Err(error)).await;
    }

    conn
}

impl RowSource for Reader {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn source_columns(&self) -> &SourceColumns {
        &self.source_columns
    }

    fn storage_id(&mut self) -> Result<String> {
        let [schema, name] = self.schema_and_name.each_ref().map(|name| quote_literal(name));
        let sql = format!(
            "SELECT concat(@@server_id, '/', ifnull(unix_timestamp(create_time), ''))
            FROM information_schema.tables WHERE table_schema = {schema} AND table_name = {name}"
        );
        let created = self.connection.query_value(&sql)?.unwrap_or_default();

        // InnoDB's table ID also changes on TRUNCATE. It needs the privilege PROCESS, and the view has two names.
        for view in ["innodb_tables", "innodb_sys_tables"] {
            let sql = format!(
                "SELECT table_id FROM information_schema.{view} WHERE name = concat({schema}, '/', {name})"
            );
            match self.connection.query_value(&sql) {
                Err(error) if error.kind == fault::FaultKind::Invalid => {}
                id => return Ok(format!("{created}/{}", id?.unwrap_or_default())),
            }
        }
        Ok(created)
    }

    fn sample_rows(&mut self, is_descending: bool) -> Result<Vec<u8>> {
        let selection = Selection::Sample { is_descending };
        let sql =
            build_query(&self.options, selection, &self.table, &self.selected_columns, &self.sort_columns);
        let mut lines = Vec::new();
        for row in self.connection.query_raw(&sql)? {
            self.write_line(&row, &mut lines);
        }
        Ok(lines)
    }

    fn is_ordered(&self) -> bool {
        !self.sort_columns.is_empty()
    }

    fn first_sort_column(&self) -> Option<&String> {
        self.sort_columns.first().map(|sort_column| &sort_column.column.name)
    }

    fn overlap(&self) -> Option<&Overlap> {
        self.options.overlap.as_ref()
    }

    fn find_null_cursor_column(&mut self) -> Result<Option<String>> {
        let nullable_columns: Vec<_> =
            self.sort_columns.iter().filter(|o| !o.column.not_null).map(|o| o.column.name.clone()).collect();
        for name in nullable_columns {
            let sql =
                format!("SELECT 1 FROM {} WHERE {} IS NULL LIMIT 1", self.table, quote_identifier(&name));
            if self.connection.query_value(&sql)?.is_some() {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    /// Listing the locks would need the privilege PROCESS. Instead, a second connection queries the table: that query
    /// times out if a migration is queued for the table's lock.
    fn is_blocking(&mut self) -> Result<bool> {
        let mut watcher = self.watcher.take().map_or_else(|| Connection::open_like(&self.connection), Ok)?;
        // `MySQL` raises this to one second.
        watcher.execute("SET SESSION lock_wait_timeout = 0")?;
        match self.watcher.insert(watcher).execute(&format!("SELECT 1 FROM {} LIMIT 0", self.table)) {
            Err(error) if error.kind == FaultKind::Unavailable && error.code.is_none() => Ok(true),
            result => result.map(|()| false),
        }
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<bool> {
        let mut rows = match self.rows.take() {
            Some(rows) => rows,
            None => self.start_query()?,
        };
        let mut last_row = None;
        for _ in 0..self.options.batch_rows {
            let row = loop {
                if let Some(row) = rows.current_chunk.next() {
                    break Some(row);
                }
                match self.connection.wait(rows.chunks.recv())? {
                    Some(chunk) => rows.current_chunk = chunk?.into_iter(),
                    None => break None,
                }
            };

            let Some(row) = row else {
                let conn = self.connection.wait(rows.task)?;
                self.connection.conn = Some(conn.map_err(|error| Error::unavailable(error.to_string()))?);
                if let Some(row) = last_row {
                    self.finish_batch(&row, batch)?;
                }
                return Ok(false);
            };
            self.write_row(&row, batch)?;
            last_row = Some(row);
        }

        if let Some(row) = last_row {
            self.finish_batch(&row, batch)?;
        }

        self.rows = Some(rows);
        Ok(true)
    }
}

fn sort_value(sort_column: &SortColumn, row: &Row) -> Result<Scalar> {
    let Some(Value::Bytes(bytes)) = row.as_ref(sort_column.field_index) else {
        return Err(Error::invalid(format!("{} is null", sort_column.column.name)));
    };
    if matches!(sort_column.column.value_type, ValueType::Bytes(_) | ValueType::Bit) {
        return Ok(Scalar::Bytes(bytes.clone()));
    }

    let value_text = String::from_utf8_lossy(bytes).into_owned();
    Ok(match value_text.parse() {
        Ok(number) if matches!(sort_column.column.value_type, ValueType::Int { .. }) => Scalar::Int(number),
        _ => Scalar::Text(value_text),
    })
}

fn build_query(
    options: &ReadOptions,
    selection: Selection,
    table: &str,
    selected: &[Column],
    order: &[SortColumn],
) -> String {
    // The server sends a FLOAT with only six digits unless it is converted to DOUBLE.
    let select_expression = |column: &Column| match column.value_type {
        ValueType::Float => format!("{} + 0e0", quote_identifier(&column.name)),
        _ => quote_identifier(&column.name),
    };
    let sort_column_names: Vec<_> =
        order.iter().map(|sort_column| quote_identifier(&sort_column.column.name)).collect();
    let nullable_columns = order.iter().filter(|sort_column| !sort_column.column.not_null);
    let mut conditions: Vec<_> = nullable_columns
        .map(|sort_column| format!("{} IS NOT NULL", quote_identifier(&sort_column.column.name)))
        .collect();

    let to_sql = |(sort_column, scalar): (&SortColumn, &Scalar)| match scalar {
        Scalar::Int(number) => number.to_string(),
        Scalar::Real(number) => format!("{number:?}"),
        // The server compares a number with a string as doubles, which cannot distinguish adjacent 17-digit
        // values.
        Scalar::Text(text)
            if matches!(sort_column.column.value_type, ValueType::Int { .. } | ValueType::Decimal)
                && is_number(text) =>
        {
            text.clone()
        }
        Scalar::Text(text) => match &sort_column.column.value_type {
            ValueType::Enum(labels) => (1_usize..)
                .zip(labels)
                .find(|(_, label)| *label == text)
                .map_or(0, |(number, _)| number)
                .to_string(),
            ValueType::Set(labels) => {
                let is_member = |label: &String| text.split(',').any(|part| part == label);
                let bits = (0..64).zip(labels).filter(|(_, label)| is_member(label));
                bits.fold(0_u64, |mask, (bit, _)| mask | 1_u64 << bit).to_string()
            }
            _ => quote_literal(text),
        },
        Scalar::Bytes(bytes) => format!("x'{}'", data_encoding::HEXLOWER.encode(bytes)),
    };

    // ENUM and SET values sort by their numbers but compare as text, so compare the numbers.
    let comparison_key = |sort_column: &SortColumn| match sort_column.column.value_type {
        ValueType::Enum(_) | ValueType::Set(_) => {
            format!("{} + 0", quote_identifier(&sort_column.column.name))
        }
        _ => quote_identifier(&sort_column.column.name),
    };
    for (last_operator, position) in options.bounds(selection) {
        let strict_operator = last_operator.trim_end_matches('=');
        let position_literals: Vec<_> = order.iter().zip(position).map(to_sql).collect();
        let comparison_keys: Vec<_> = order.iter().map(comparison_key).collect();

        // Expand the row comparison, because the server uses no index for (a,b) > (1,2).
        let mut alternatives = Vec::new();
        for index in 0..position_literals.len() {
            let operator = if index + 1 == position_literals.len() { last_operator } else { strict_operator };
            let mut terms: Vec<_> =
                (0..index).map(|n| format!("{} = {}", comparison_keys[n], position_literals[n])).collect();
            terms.push(format!("{} {operator} {}", comparison_keys[index], position_literals[index]));
            alternatives.push(format!("({})", terms.join(" AND ")));
        }

        conditions.push(format!(
            "{} {strict_operator}= {} AND ({})",
            sort_column_names[0],
            position_literals[0],
            alternatives.join(" OR ")
        ));
    }

    let select_expressions: Vec<_> = selected.iter().map(select_expression).collect();
    let mut sql = format!("SELECT {} FROM {table}", select_expressions.join(","));
    conditions.extend(options.range_conditions(quote_identifier, quote_literal));
    if !conditions.is_empty() {
        sql += &format!(" WHERE {}", conditions.join(" AND "));
    }
    sql + &selection.order_by(&sort_column_names) + &options.limit_clause()
}

/// Returns whether `text` is a plain decimal number, and so safe to put into SQL unquoted.
fn is_number(text: &str) -> bool {
    let (integer, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_digits(integer.trim_prefix('-')) && is_digits(fraction)
}

/// Splits a table name into database and table. `a.b` is the table `b` of the database `a`; if there is none, it may
/// be a table of the URL's database with a dot in its name.
pub(crate) fn resolve_name(
    connection: &mut Connection,
    server: &Server,
    table: &str,
) -> Result<(String, String)> {
    let unqualified = (server.database.clone(), table.to_owned());
    let Some((schema, name)) = table.split_once('.') else { return Ok(unqualified) };
    let is_unqualified = !server.database.is_empty()
        && find_columns(connection, schema, name)?.is_empty()
        && !find_columns(connection, &server.database, table)?.is_empty();
    Ok(if is_unqualified { unqualified } else { (schema.to_owned(), name.to_owned()) })
}

/// Takes a table's metadata lock until the transaction ends. Fails if its columns have changed since the
/// transaction's snapshot, which is what `information_schema` shows in `MySQL`.
fn lock_unchanged(connection: &mut Connection, schema: &str, table: &str) -> Result<()> {
    let sql = format!("SELECT * FROM {}.{} LIMIT 0", quote_identifier(schema), quote_identifier(table));
    let current_names = match connection.query_column_names(&sql) {
        // The user may read only some columns, or the queries that follow explain the cause better.
        Err(error) if error.kind == FaultKind::Invalid => return Ok(()),
        result => result?,
    };

    let sql = format!(
        "SELECT column_name FROM information_schema.columns
        WHERE table_schema = {} AND table_name = {} AND extra NOT LIKE '%INVISIBLE%' ORDER BY ordinal_position",
        quote_literal(schema),
        quote_literal(table)
    );
    if connection.query_rows(&sql)?.into_iter().flatten().flatten().eq(current_names) {
        return Ok(());
    }
    Err(Error::altered_during_start(table))
}

/// Returns the columns of a table. Fails if it does not exist.
pub(crate) fn query_columns(connection: &mut Connection, schema: &str, table: &str) -> Result<Vec<Column>> {
    let columns = find_columns(connection, schema, table)?;
    if !columns.is_empty() {
        return Ok(columns);
    }
    let sql = format!(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = {} ORDER BY 1 LIMIT 50",
        quote_literal(schema)
    );
    let available_tables: Vec<_> = connection.query_rows(&sql)?.into_iter().flatten().flatten().collect();
    Err(Error::no_such_table(table, &available_tables))
}

/// Returns the columns of a table, or none if it does not exist.
pub(super) fn find_columns(connection: &mut Connection, schema: &str, table: &str) -> Result<Vec<Column>> {
    if schema.is_empty() {
        return Err(
            Error::invalid("the URL names no database").with_hint("add /DATABASE, or use DATABASE.TABLE")
        );
    }

    let sql = format!(
        "SELECT column_name, column_type, is_nullable, character_set_name
        FROM information_schema.columns WHERE table_schema = {} AND table_name = {} ORDER BY ordinal_position",
        quote_literal(schema),
        quote_literal(table)
    );
    let rows = connection.query_rows(&sql)?;
    let parse_column = |row: Vec<Option<String>>| {
        let column_text = |index: usize| row.get(index).cloned().flatten();
        let column_type = column_text(1).unwrap_or_default();
        let value_type =
            value::parse_type(&column_type, Charset::from_name(&column_text(3).unwrap_or_default()));
        Column {
            name: column_text(0).unwrap_or_default(),
            sql_type: column_type,
            value_type,
            not_null: column_text(2).as_deref() == Some("NO"),
        }
    };

    let mut columns: Vec<_> = rows.into_iter().map(parse_column).collect();
    if columns.iter().any(may_be_json) {
        // For a view, or without the privilege for SHOW CREATE TABLE, the columns remain text.
        let ddl = gaps::show_create_table(connection, schema, table).unwrap_or_default();
        for column in &mut columns {
            if may_be_json(column) && has_json_check(&ddl, &column.name) {
                column.value_type = ValueType::Json;
            }
        }
    }

    Ok(columns)
}

/// Returns whether the column could be `MariaDB`'s JSON, which is `longtext` with a check constraint.
fn may_be_json(column: &Column) -> bool {
    column.value_type == ValueType::Text(Charset::Utf8) && column.sql_type == "longtext"
}

fn has_json_check(ddl: &str, name: &str) -> bool {
    let name = quote_identifier(name);
    let check_clause = format!("CHECK (json_valid({name}))");
    let line = ddl.lines().map(str::trim).find(|line| line.starts_with(&name));
    line.is_some_and(|line| line.trim_end_matches(',').ends_with(&check_clause))
}

/// Returns the primary key's columns, otherwise those of a unique index without nullable columns, otherwise
/// an empty list.
pub(super) fn unique_key(connection: &mut Connection, schema: &str, table: &str) -> Result<Vec<String>> {
    let sql = format!(
        "SELECT index_name, column_name, nullable = '' AND sub_part IS NULL FROM information_schema.statistics
        WHERE table_schema = {} AND table_name = {} AND non_unique = 0
        ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index",
        quote_literal(schema),
        quote_literal(table)
    );

    let mut unique_indexes: Vec<(String, Vec<String>, bool)> = Vec::new();
    for row in connection.query_rows(&sql)? {
        let [Some(index), Some(column), is_usable] = &row[..] else { continue };
        let is_usable = is_usable.as_deref() == Some("1");
        match unique_indexes.last_mut() {
            Some((name, columns, all_usable)) if name == index => {
                columns.push(column.clone());
                *all_usable &= is_usable;
            }
            _ => unique_indexes.push((index.clone(), vec![column.clone()], is_usable)),
        }
    }

    Ok(unique_indexes
        .into_iter()
        .find(|(_, _, is_usable)| *is_usable)
        .map_or_default(|(_, columns, _)| columns))
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").field("sql", &self.sql).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overlap::StartBound;

    #[test]
    fn resumes_enums_and_sets_by_numeric_order() {
        let labels = || vec!["small".into(), "large".into(), "huge".into()];
        for (kind, after, number) in [
            (ValueType::Enum(labels()), "small", 1),
            (ValueType::Set(labels()), "small,huge", 5),
            (ValueType::Set(labels()), "", 0),
        ] {
            let column =
                Column { name: "size".into(), sql_type: String::new(), value_type: kind, not_null: true };
            let options =
                ReadOptions { after: Some(vec![Scalar::Text(after.into())]), ..ReadOptions::default() };
            let order = [SortColumn { column: column.clone(), field_index: 0 }];
            let sql = build_query(
                &options,
                Selection::From(Some(&StartBound::AfterLastRow)),
                "t",
                &[column],
                &order,
            );
            assert!(sql.contains(&format!("(`size` + 0 > {number})")), "{sql}");
            assert!(sql.ends_with("ORDER BY `size`"), "{sql}");
        }
    }

    #[test]
    fn resumes_large_decimals_without_losing_digits() {
        let value_type = ValueType::Decimal;
        let column =
            Column { name: "id".into(), sql_type: "decimal(20,0)".into(), value_type, not_null: true };
        let sql_after = |after: &str| {
            let after = Some(vec![Scalar::Text(after.to_owned())]);
            let options = ReadOptions { after, ..ReadOptions::default() };
            let order = [SortColumn { column: column.clone(), field_index: 0 }];
            build_query(
                &options,
                Selection::From(Some(&StartBound::AfterLastRow)),
                "t",
                std::slice::from_ref(&column),
                &order,
            )
        };
        assert!(sql_after("12345678901234567891").contains("`id` > 12345678901234567891)"));
        for text in ["1 OR 1", "-", "1.", ""] {
            assert!(sql_after(text).contains(&format!("`id` > '{text}'")), "{text}");
        }
    }
}

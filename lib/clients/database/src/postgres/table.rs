//! Reads a table with `COPY … TO STDOUT`, from a consistent snapshot.
//!
//! The server sends the text format, which costs it far less than producing JSON, and this module converts
//! it.

use std::ops::Range;
use std::pin::Pin;

use futures_util::StreamExt;
use streaming_records::{Relation, SourceColumns};
use tokio_postgres::{CopyOutStream, SimpleQueryMessage};

use super::connection::{Connection, Lease, SNAPSHOT, quote_identifier, quote_literal};
use super::transactions;
use super::value::{self, JsonType};
use crate::overlap::{self, Selection};
use crate::reader::{RowSource, Warning};
use crate::scalar::Scalar;
use crate::url::{Server, TargetSession};
use crate::{Batch, Error, Overlap, ReadOptions, Result, column_types, json};

#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// The type in SQL syntax.
    pub(crate) sql_type: String,
    pub(crate) oid: u32,
    pub(crate) not_null: bool,
    /// The type modifier (`atttypmod`), such as an encoded length.
    pub(crate) modifier: i32,
    pub(crate) is_generated: bool,
}

pub(crate) struct Reader {
    /// The server's process for the connection, and a second connection that watches its locks.
    backend_pid: i32,
    watcher: Option<Connection>,
    options: ReadOptions,
    columns: Vec<String>,
    source_columns: SourceColumns,
    /// The output columns, followed by the other sort columns.
    selected_columns: Vec<String>,
    /// The JSON key prefix and value type of each output column.
    output_fields: Vec<(Vec<u8>, JsonType)>,
    /// The columns that order the rows: the cursor columns, then those of the unique key.
    sort_columns: Vec<SortColumn>,
    table: Table,
    rows: Option<Pin<Box<CopyOutStream>>>,
    sql: String,
    /// The start of a row whose end has not arrived yet.
    partial_row: Vec<u8>,
    field_ranges: Vec<Range<usize>>,
    scratch: Vec<u8>,
    warnings: Vec<Warning>,
    /// It is dropped after `rows`, whose unread rest would hold up a rollback.
    connection: Lease,
}

#[derive(Debug)]
struct SortColumn {
    column: Column,
    /// The column's index in the COPY output.
    field_index: usize,
}

/// The sort key view of the row that was just read.
struct CurrentRow<'a> {
    reader: &'a Reader,
    row: &'a [u8],
}

impl overlap::SortKey for CurrentRow<'_> {
    fn scalar(&self, index: usize) -> Result<Scalar> {
        self.reader.sort_value(index, self.row)
    }

    fn append_bytes(&self, index: usize, out: &mut Vec<u8>) {
        let range = &self.reader.field_ranges[self.reader.sort_columns[index].field_index];
        out.extend_from_slice(&self.row[range.clone()]);
    }
}

pub(crate) fn relations(
    server: &Server,
    password: Option<&str>,
    wait_policy: &crate::WaitPolicy,
) -> Result<Vec<Relation>> {
    list_relations(&Connection::open(server, password, TargetSession::Any, wait_policy)?)
}

pub(super) fn list_relations(connection: &Connection) -> Result<Vec<Relation>> {
    let sql = "WITH r AS (SELECT c.oid, n.nspname::text, c.relname::text, c.relkind IN ('r','p') AND NOT c.relispartition AS is_table,
                CASE WHEN pg_catalog.pg_table_is_visible(c.oid) THEN c.relname::text ELSE n.nspname || '.' || c.relname END AS name
            FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
            WHERE c.relkind IN ('r','p','v','m','f') AND n.nspname !~ '^(pg_|information_schema$)')
        SELECT name, nspname, relname, is_table, coalesce(parents, '{}'), oid::text FROM r LEFT JOIN (
            SELECT inhrelid, array_agg(name) AS parents FROM pg_catalog.pg_inherits JOIN r ON r.oid = inhparent GROUP BY 1
        ) i ON inhrelid = r.oid ORDER BY 1";

    let parse = |row: &tokio_postgres::Row| Relation {
        has_oid: true,
        name: row.get(0),
        schema: row.get(1),
        local_name: row.get(2),
        is_table: row.get(3),
        parents: row.get(4),
        id: row.get(5),
    };
    Ok(connection.query_rows(sql, &[])?.iter().map(parse).collect())
}

impl Reader {
    pub(crate) fn open(server: &Server, password: Option<&str>, options: ReadOptions) -> Result<Self> {
        let connection = Connection::open(server, password, TargetSession::Any, &options.wait_policy)?;
        Self::begin(connection.into(), options)
    }

    /// Creates a reader in a new transaction.
    pub(super) fn begin(connection: Lease, options: ReadOptions) -> Result<Self> {
        connection.begin(SNAPSHOT)?;
        Self::in_transaction(connection, options)
    }

    /// Creates a reader on a connection that already has an open transaction. The last batch ends it.
    pub(super) fn in_transaction(connection: Lease, mut options: ReadOptions) -> Result<Self> {
        transactions::mark_as_reader(&connection)?;
        let table = find_table(&connection, &options.table)?;
        lock_unchanged(&connection, &table)?;

        let warnings = row_security_warnings(&connection, &table)?;
        if options.needs_all_rows
            && let Some(Warning { message, hint }) = warnings.first()
        {
            return Err(Error::invalid(message).with_hint(hint));
        }

        let backend_pid =
            connection.query_rows("SELECT pg_backend_pid()", &[])?.first().map_or(0, |row| row.get(0));
        let table_columns = query_columns(&connection, table.oid)?;
        let find_column = |name: &String| {
            table_columns.iter().find(|column| column.name == *name).ok_or_else(|| {
                Error::no_such_column(&options.table, name, table_columns.iter().map(|c| c.name.as_str()))
            })
        };

        let output_columns: Vec<&Column> = if options.columns.is_empty() {
            table_columns.iter().collect()
        } else {
            options.columns.iter().map(find_column).collect::<Result<_>>()?
        };

        let types = connection.load_types(table_columns.iter().map(|column| column.oid))?;
        let prefixes = json::field_prefixes(output_columns.iter().map(|column| column.name.as_str()));
        let json_types = output_columns.iter().map(|column| types.json_type(column.oid));
        let fields: Vec<_> = prefixes.into_iter().zip(json_types).collect();
        let mut selected_columns: Vec<_> = output_columns.iter().map(|column| column.name.clone()).collect();
        let mut sort_column_names = options.cursor.clone();
        let key_columns = unique_key(&connection, table.oid, &table_columns, false)?;
        let sink_column = |column: &&Column| Some(types.sink_type(column.oid, column.modifier));
        let source_columns = column_types::describe(
            output_columns.iter().map(|column| (&column.name, sink_column(column))),
            &key_columns,
        );

        let first_cursor_column = options.cursor.first().map(find_column).transpose()?;
        let starts_with_time = first_cursor_column.is_some_and(|column| types.is_time(column.oid));
        let cursor_group = overlap::cursor_group(&sort_column_names, &key_columns, starts_with_time);
        for name in key_columns {
            if !sort_column_names.contains(&name) {
                sort_column_names.push(name);
            }
        }

        let mut order = Vec::new();
        for name in &sort_column_names {
            let column = find_column(name)?.clone();
            let field =
                selected_columns.iter().position(|candidate| candidate == name).unwrap_or_else(|| {
                    selected_columns.push(name.clone());
                    selected_columns.len() - 1
                });
            order.push(SortColumn { column, field_index: field });
        }

        let columns =
            output_columns.iter().map(|column| format!("{} {}", column.name, column.sql_type)).collect();
        let start_bound = options.start_bound(order.len(), cursor_group)?;
        let query = build_query(
            &options,
            options.selection(start_bound.as_ref()),
            &table.name,
            &selected_columns,
            &order,
        )?;

        Ok(Self {
            connection,
            backend_pid,
            watcher: None,
            options,
            columns,
            output_fields: fields,
            sort_columns: order,
            source_columns,
            selected_columns,
            table,
            rows: None,
            sql: format!("COPY ({query}) TO STDOUT"),
            partial_row: Vec::new(),
            field_ranges: Vec::new(),
            scratch: Vec::new(),
            warnings,
        })
    }

    /// Appends one row of COPY text to `batch` as a JSON line, unless it was already emitted.
    fn write_row(&mut self, row: &[u8], batch: &mut Batch) -> Result<()> {
        self.field_ranges.clear();
        let mut field_start = 0;
        for (index, byte) in row.iter().enumerate() {
            if *byte == b'\t' {
                self.field_ranges.push(field_start..index);
                field_start = index + 1;
            }
        }

        self.field_ranges.push(field_start..row.len());
        let line_start = batch.lines.len();
        let mut json_nulls = Vec::new();
        for (index, ((prefix, json_type), range)) in
            self.output_fields.iter().zip(&self.field_ranges).enumerate()
        {
            batch.lines.extend_from_slice(prefix);
            let field = &row[range.clone()];
            if field == b"\\N" {
                batch.lines.extend_from_slice(b"null");
                continue;
            }
            let value_start = batch.lines.len();
            value::write_copy_field(json_type, field, &mut self.scratch, &mut batch.lines);
            if matches!(json_type, JsonType::Json) && json::is_null(&batch.lines[value_start..]) {
                json_nulls.push(self.selected_columns[index].clone());
            }
        }

        batch.lines.extend_from_slice(b"}\n");

        if let Some(mut overlap) = self.options.overlap.take() {
            let is_new = overlap.is_new(&CurrentRow { reader: self, row }, &batch.lines, line_start);
            self.options.overlap = Some(overlap);
            if !is_new? {
                batch.drop_duplicate(line_start);
                return Ok(());
            }
        }

        batch.add_row(json_nulls);
        Ok(())
    }

    /// Returns the value of the sort column at `index` in the row that was just written.
    fn sort_value(&self, index: usize, row: &[u8]) -> Result<Scalar> {
        let SortColumn { column, field_index } = &self.sort_columns[index];
        let mut value_text = Vec::new();
        value::unescape(&row[self.field_ranges[*field_index].clone()], &mut value_text);
        let value_text = String::from_utf8(value_text)
            .map_err(|_| Error::invalid(format!("{} is not UTF-8", column.name)))?;
        // The OIDs of `int8`, `int2` and `int4`.
        let is_integer = matches!(column.oid, 20 | 21 | 23);
        Ok(match value_text.parse() {
            Ok(number) if is_integer => Scalar::Int(number),
            _ => Scalar::Text(value_text),
        })
    }

    fn finish_batch(&mut self, row: &[u8], batch: &mut Batch) -> Result<()> {
        let position = (0..self.sort_columns.len())
            .map(|index| self.sort_value(index, row))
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

impl RowSource for Reader {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn source_columns(&self) -> &SourceColumns {
        &self.source_columns
    }

    fn storage_id(&mut self) -> Result<String> {
        let sql = "SELECT format('%s/%s/%s', d.oid, c.oid, c.relfilenode)
            FROM pg_catalog.pg_class c, pg_catalog.pg_database d WHERE c.oid = $1 AND d.datname = current_database()";
        let rows = self.connection.query_rows(sql, &[&self.table.oid])?;
        let ids: String = rows.iter().map(|row| row.get::<_, &str>(0)).collect();
        Ok(format!("{}/{ids}", self.connection.system_identifier()?.unwrap_or_default()))
    }

    fn sample_rows(&mut self, is_descending: bool) -> Result<Vec<u8>> {
        let selection = Selection::Sample { is_descending };
        let sql = build_query(
            &self.options,
            selection,
            &self.table.name,
            &self.selected_columns,
            &self.sort_columns,
        )?;

        let mut lines = Vec::new();
        for message in self.connection.query_text(&sql)? {
            let SimpleQueryMessage::Row(row) = message else { continue };
            for (index, (prefix, json_type)) in self.output_fields.iter().enumerate() {
                lines.extend_from_slice(prefix);
                match row.try_get(index)? {
                    Some(text) => value::write(json_type, text.as_bytes(), &mut lines),
                    None => lines.extend_from_slice(b"null"),
                }
            }
            lines.extend_from_slice(b"}\n");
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
        let nullable_columns = self.sort_columns.iter().filter(|sort_column| !sort_column.column.not_null);
        for SortColumn { column, .. } in nullable_columns {
            let name = quote_identifier(&column.name);
            let sql = format!("SELECT EXISTS (SELECT FROM {} WHERE {name} IS NULL)", self.table.name);
            if self.connection.query_rows(&sql, &[])?.first().is_some_and(|row| row.get(0)) {
                return Ok(Some(column.name.clone()));
            }
        }
        Ok(None)
    }

    fn is_blocking(&mut self) -> Result<bool> {
        let watcher = self.watcher.take().map_or_else(|| self.connection.open_another(), Ok)?;
        let sql = "SELECT FROM pg_catalog.pg_locks WHERE locktype = 'relation' AND NOT granted AND $1 = ANY (pg_blocking_pids(pid))";
        Ok(!self.watcher.insert(watcher).query_rows(sql, &[&self.backend_pid])?.is_empty())
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<bool> {
        batch.warnings.append(&mut self.warnings);
        let mut rows = if let Some(rows) = self.rows.take() {
            rows
        } else {
            let statement = self.connection.prepare_copy(&self.sql)?;
            Box::pin(self.connection.wait(self.connection.client.copy_out(&statement))??)
        };

        let mut last_row = Vec::new();
        let mut row_count = 0;
        while row_count < self.options.batch_rows {
            let Some(copy_data) = self.connection.wait(rows.next())? else {
                drop(rows);
                self.connection.commit()?;
                if row_count > 0 {
                    self.finish_batch(&last_row, batch)?;
                }
                return Ok(false);
            };

            let copy_data = copy_data?;
            let Some(row) = copy_data.strip_suffix(b"\n") else {
                self.partial_row.extend_from_slice(&copy_data);
                continue;
            };

            row_count += 1;
            if self.partial_row.is_empty() {
                self.write_row(row, batch)?;
                last_row.clear();
                last_row.extend_from_slice(row);
            } else {
                self.partial_row.extend_from_slice(row);
                last_row = std::mem::take(&mut self.partial_row);
                self.write_row(&last_row, batch)?;
            }
        }

        self.finish_batch(&last_row, batch)?;
        self.rows = Some(rows);
        Ok(true)
    }
}

fn build_query(
    options: &ReadOptions,
    selection: Selection,
    table: &str,
    selected: &[String],
    order: &[SortColumn],
) -> Result<String> {
    let quote_list = |names: &mut dyn Iterator<Item = &String>| {
        names.map(|name| quote_identifier(name)).collect::<Vec<_>>().join(",")
    };
    let sort_columns: Vec<_> = order.iter().map(|key| quote_identifier(&key.column.name)).collect();
    let nullable_columns = order.iter().filter(|sort_column| !sort_column.column.not_null);
    let mut conditions: Vec<_> = nullable_columns
        .map(|sort_column| format!("{} IS NOT NULL", quote_identifier(&sort_column.column.name)))
        .collect();

    let to_sql = |sort_column: &SortColumn, scalar: &Scalar| {
        let value_text = match scalar {
            Scalar::Int(number) => number.to_string(),
            Scalar::Text(value_text) => value_text.clone(),
            Scalar::Real(_) | Scalar::Bytes(_) => {
                return Err(Error::invalid("the position belongs to another key").with_code("schema_changed"));
            }
        };
        Ok(format!("{}::{}", quote_literal(&value_text), sort_column.column.sql_type))
    };

    for (operator, position) in options.bounds(selection) {
        let column_list =
            quote_list(&mut order.iter().take(position.len()).map(|sort_column| &sort_column.column.name));
        let position_literals =
            order.iter().zip(position).map(|(sort_column, scalar)| to_sql(sort_column, scalar));
        let position_literals = position_literals.collect::<Result<Vec<_>>>()?.join(",");
        conditions.push(format!("({column_list}) {operator} ({position_literals})"));
    }

    let mut sql = format!("SELECT {} FROM {table}", quote_list(&mut selected.iter()));
    conditions.extend(options.range_conditions(quote_identifier, quote_literal));
    if !conditions.is_empty() {
        sql += &format!(" WHERE {}", conditions.join(" AND "));
    }
    Ok(sql + &selection.order_by(&sort_columns) + &options.limit_clause())
}

/// Returns a warning if row-level security is active, because its policies omit rows silently.
fn row_security_warnings(connection: &Connection, table: &Table) -> Result<Vec<Warning>> {
    let rows = connection.query_rows("SELECT pg_catalog.row_security_active($1::oid)", &[&table.oid])?;
    let warning = || {
        let message = format!("row security policies limit the rows of {} that this user sees", table.name);
        Warning::new(message, "use a user with BYPASSRLS to see all rows")
    };
    Ok(rows.first().is_some_and(|row| row.get(0)).then(warning).into_iter().collect())
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) oid: u32,
    /// The quoted, schema-qualified name.
    pub(crate) name: String,
}

/// Resolves `orders` through the search path, or `sales.orders` in the named schema.
pub(crate) fn find_table(connection: &Connection, name: &str) -> Result<Table> {
    let sql = "SELECT c.oid, format('%I.%I', n.nspname, c.relname)
        FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        WHERE c.relname = ANY ($2::name[]) AND c.relkind IN ('r','p','v','m','f') AND (
            c.relname = $1 AND pg_catalog.pg_table_is_visible(c.oid)
            OR n.nspname || '.' || c.relname = $1)
        ORDER BY c.relname = $1 DESC LIMIT 1";
    if let Some(row) = connection.query_rows(sql, &[&name, &possible_local_names(name)])?.first() {
        return Ok(Table { oid: row.get(0), name: row.get(1) });
    }

    let sql = "SELECT CASE WHEN pg_catalog.pg_table_is_visible(c.oid) THEN c.relname ELSE n.nspname || '.' || c.relname END
        FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
        WHERE c.relkind IN ('r','p','v','m','f') AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
        ORDER BY 1 LIMIT 50";
    let available_tables: Vec<String> =
        connection.query_rows(sql, &[])?.iter().map(|row| row.get(0)).collect();
    Err(Error::no_such_table(name, &available_tables))
}

/// Returns what a name could be without its schema, for the index of `pg_class`. Both parts may contain dots.
pub(super) fn possible_local_names(name: &str) -> Vec<&str> {
    let after_dots = name.match_indices('.').map(|(index, _)| &name[index + 1..]);
    std::iter::once(name).chain(after_dots).collect()
}

/// Locks a table against migrations until the transaction ends. Fails if one has committed since the
/// transaction's snapshot, to which a rewritten or truncated table would look empty.
fn lock_unchanged(connection: &Connection, table: &Table) -> Result<()> {
    // Unlike LOCK TABLE, this works for every kind of relation and with privileges on single columns.
    connection.query_text(&format!("SELECT FROM {} LIMIT 0", table.name))?;
    // The catalog's tables show the snapshot, and its functions the present. The locked relations include
    // partitions and the tables of a view.
    let sql = "SELECT CASE WHEN pg_catalog.to_regclass($2)::oid IS DISTINCT FROM $1 THEN true ELSE EXISTS (
            SELECT FROM pg_catalog.pg_locks l JOIN pg_catalog.pg_class c ON c.oid = l.relation
            WHERE l.pid = pg_catalog.pg_backend_pid() AND c.relkind IN ('r','m') AND c.relfilenode <> 0
                AND c.relfilenode <> pg_catalog.pg_relation_filenode(c.oid)
        ) OR EXISTS (
            SELECT FROM pg_catalog.pg_attribute WHERE attrelid = $1 AND attnum > 0 AND attname IS DISTINCT FROM
                (pg_catalog.pg_identify_object_as_address('pg_class'::regclass, attrelid, attnum)).object_names[3]
        ) END";
    if connection.query_rows(sql, &[&table.oid, &table.name.as_str()])?.iter().any(|row| row.get(0)) {
        return Err(Error::altered_during_start(&table.name));
    }

    Ok(())
}

/// Returns the table with this OID, whatever its name is now.
pub(super) fn find_table_by_oid(connection: &Connection, oid: u32) -> Result<Option<Table>> {
    let sql = "SELECT format('%I.%I', n.nspname, c.relname)
        FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1";
    Ok(connection.query_rows(sql, &[&oid])?.first().map(|row| Table { oid, name: row.get(0) }))
}

pub(crate) fn query_columns(connection: &Connection, table: u32) -> Result<Vec<Column>> {
    let sql =
        "SELECT attname::text, pg_catalog.format_type(atttypid, atttypmod), atttypid, attnotnull, atttypmod,
            attgenerated <> ''
        FROM pg_catalog.pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum";
    let rows = connection.query_rows(sql, &[&table])?;
    let parse_column = |row: &tokio_postgres::Row| Column {
        name: row.get(0),
        sql_type: row.get(1),
        oid: row.get(2),
        not_null: row.get(3),
        modifier: row.get(4),
        is_generated: row.get(5),
    };
    Ok(rows.iter().map(parse_column).collect())
}

/// Returns the primary key's columns, otherwise those of a unique index without nullable columns, otherwise
/// an empty list. `for_changes` prefers the replica identity, which is all that a delete has.
pub(super) fn unique_key(
    connection: &Connection,
    table: u32,
    columns: &[Column],
    for_changes: bool,
) -> Result<Vec<String>> {
    let sql = "SELECT ARRAY(SELECT a.attname::text FROM unnest(i.indkey::int2[]) WITH ORDINALITY k(n, o)
            JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = k.n
            WHERE k.o <= i.indnkeyatts ORDER BY k.o)
        FROM pg_catalog.pg_index i
        WHERE i.indrelid = $1 AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
        ORDER BY i.indisreplident AND $2 DESC, i.indisprimary DESC, i.indnkeyatts, i.indexrelid";
    let is_not_null = |name: &String| columns.iter().any(|column| column.name == *name && column.not_null);
    let rows = connection.query_rows(sql, &[&table, &for_changes])?;
    let unique_keys = rows.iter().map(|row| row.get::<_, Vec<String>>(0));
    Ok(unique_keys.into_iter().find(|key| !key.is_empty() && key.iter().all(is_not_null)).unwrap_or_default())
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").field("sql", &self.sql).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_dot_may_end_the_schema() {
        assert_eq!(possible_local_names("orders"), ["orders"]);
        assert_eq!(possible_local_names("a.b.c"), ["a.b.c", "b.c", "c"]);
    }
}

//! Reads the tables of analytical databases, by snapshot or cursor.
//!
//! Such a table has no key, since neither `ClickHouse` nor Redshift enforces one. Both return values in the text format of
//! PostgreSQL, or are asked to.

mod clickhouse;
mod redshift;

use std::sync::Arc;

use streaming_records::{Relation, SourceColumns};

pub use self::clickhouse::nested_to_json as clickhouse_nested_to_json;
use crate::column_types::{self, SinkType};
use crate::overlap::{self, Selection};
use crate::postgres::value::{self, JsonType};
use crate::reader::RowSource;
use crate::{Batch, Error, Overlap, ReadOptions, Result, Scalar, Url, WaitPolicy, json};

/// The values of a row as text; `None` for null.
type Row = Vec<Option<Vec<u8>>>;

#[derive(Clone)]
pub(crate) struct Column {
    name: String,
    sql_type: String,
    is_nullable: bool,
    /// The SQL that selects its text.
    expression: String,
    json_type: JsonType,
    sink_type: SinkType,
    /// Turns its text into that of `json_type`, if it is not that yet.
    convert: Option<Conversion>,
}

/// Rewrites the text of a value.
type Conversion = Arc<dyn Fn(&[u8]) -> Vec<u8> + Send + Sync>;

/// A connection, with the SQL of its system.
pub(crate) trait Session {
    fn relations(&mut self) -> Result<Vec<Relation>>;
    fn columns(&mut self, table: &Relation) -> Result<Vec<Column>>;
    fn quote_identifier(&self, name: &str) -> String;
    /// Returns what follows FROM in a query of a table's rows.
    fn table_expression(&mut self, table: &Relation) -> Result<String> {
        Ok(self.quote_table(table))
    }
    /// Returns the SQL for a value that the column's expression has given.
    fn literal(&self, column: &Column, text: &str) -> String;
    /// Starts a query of these expressions. `rest` begins with FROM.
    fn start(&mut self, expressions: &[&str], rest: &str) -> Result<()>;
    fn next_row(&mut self) -> Result<Option<Row>>;

    fn quote_table(&self, table: &Relation) -> String {
        format!("{}.{}", self.quote_identifier(&table.schema), self.quote_identifier(&table.local_name))
    }

    /// Runs a query whose result is small.
    fn query(&mut self, expressions: &[&str], rest: &str) -> Result<Vec<Vec<String>>> {
        self.start(expressions, rest)?;
        let to_text =
            |value: Option<Vec<u8>>| String::from_utf8_lossy(&value.unwrap_or_default()).into_owned();
        let rows = std::iter::from_fn(|| self.next_row().transpose());
        rows.map(|row| Ok(row?.into_iter().map(to_text).collect())).collect()
    }
}

pub(crate) fn connect(
    url: &Url,
    password: Option<&str>,
    wait_policy: &WaitPolicy,
) -> Result<Box<dyn Session>> {
    match url {
        Url::ClickHouse(server) => Ok(Box::new(clickhouse::Session::open(server, password, wait_policy)?)),
        Url::Redshift(server) => Ok(Box::new(redshift::Session::open(server, password, wait_policy)?)),
        _ => Err(Error::invalid("not an analytical database")),
    }
}

pub(crate) struct Reader {
    session: Box<dyn Session>,
    options: ReadOptions,
    /// The table, as it follows FROM.
    table: String,
    /// The output columns, followed by the cursor's.
    selected: Vec<Column>,
    /// The start of each output field.
    prefixes: Vec<Vec<u8>>,
    signatures: Vec<String>,
    source_columns: SourceColumns,
    /// The query from FROM on, until it is started.
    query: Option<String>,
}

/// The cursor's columns and values in a row.
struct Cursor<'a>(&'a [Column], &'a [Option<Vec<u8>>]);

impl overlap::SortKey for Cursor<'_> {
    fn scalar(&self, index: usize) -> Result<Scalar> {
        let text = str::from_utf8(self.1[index].as_deref().unwrap_or_default());
        let text = text.map_err(|_| Error::invalid(format!("{} is not UTF-8", self.0[index].name)))?;
        Ok(match text.parse() {
            Ok(number) if self.0[index].json_type == JsonType::Number => Scalar::Int(number),
            _ => Scalar::Text(text.to_owned()),
        })
    }

    fn append_bytes(&self, index: usize, out: &mut Vec<u8>) {
        out.extend(self.1[index].iter().flatten());
    }
}

impl Reader {
    pub(crate) fn open(url: &Url, password: Option<&str>, mut options: ReadOptions) -> Result<Self> {
        let mut session = connect(url, password, &options.wait_policy)?;
        let relations = session.relations()?;
        let is_named = |table: &&Relation| {
            table.name == options.table || format!("{}.{}", table.schema, table.local_name) == options.table
        };
        let table = relations.iter().find(is_named).ok_or_else(|| {
            Error::no_such_table(
                &options.table,
                &relations.iter().take(50).map(|table| table.name.clone()).collect::<Vec<_>>(),
            )
        })?;

        let catalog = session.columns(table)?;
        let find_all = |names: &[String]| -> Result<Vec<Column>> {
            let missing = |name| {
                Error::no_such_column(&options.table, name, catalog.iter().map(|column| column.name.as_str()))
            };
            names
                .iter()
                .map(|name| {
                    catalog.iter().find(|column| column.name == *name).cloned().ok_or_else(|| missing(name))
                })
                .collect()
        };

        let output = if options.columns.is_empty() { catalog.clone() } else { find_all(&options.columns)? };
        let cursor = find_all(&options.cursor)?;
        let table = session.table_expression(table)?;
        // Without a key, all cursor columns form the group of equal rows.
        let start_bound = options.start_bound(cursor.len(), (cursor.len(), false))?;
        let clauses = clauses(&*session, &cursor, Selection::From(start_bound.as_ref()), &options);

        Ok(Self {
            session,
            options,
            query: Some(format!("FROM {table}{clauses}")),
            table,
            prefixes: json::field_prefixes(output.iter().map(|column| column.name.as_str())),
            signatures: output.iter().map(|column| format!("{} {}", column.name, column.sql_type)).collect(),
            source_columns: column_types::describe(
                output.iter().map(|column| (&column.name, Some(column.sink_type.clone()))),
                &[],
            ),
            selected: [output, cursor].concat(),
        })
    }

    /// Appends a row to the batch, unless it was already emitted.
    fn write_row(&mut self, row: &Row, batch: &mut Batch) -> Result<()> {
        let line_start = batch.lines.len();
        let count = self.prefixes.len();
        let mut json_nulls = Vec::new();
        for ((prefix, column), text) in self.prefixes.iter().zip(&self.selected).zip(row) {
            batch.lines.extend_from_slice(prefix);
            if matches!(column.json_type, JsonType::Json) && text.as_deref().is_some_and(json::is_null) {
                json_nulls.push(column.name.clone());
            }

            match (text, &column.convert) {
                (None, _) => batch.lines.extend_from_slice(b"null"),
                (Some(text), Some(convert)) => {
                    value::write(&column.json_type, &convert(text), &mut batch.lines);
                }
                (Some(text), None) if column.json_type == JsonType::Text => {
                    json::write_text_or_bytes(text, &mut batch.lines);
                }
                (Some(text), None) => value::write(&column.json_type, text, &mut batch.lines),
            }
        }

        batch.lines.extend_from_slice(b"}\n");
        let cursor = Cursor(&self.selected[count..], &row[count..]);
        let is_new = match &mut self.options.overlap {
            Some(overlap) => overlap.is_new(&cursor, &batch.lines, line_start)?,
            None => true,
        };
        if is_new {
            batch.add_row(json_nulls);
        } else {
            batch.drop_duplicate(line_start);
        }

        Ok(())
    }
}

/// Returns the WHERE and ORDER BY clauses.
///
/// Neither system skips blocks for a comparison of tuples. So `(a, b) > (1, 2)` is written as
/// `a >= 1 AND (a > 1 OR b > 2)`, which is built from the last column to the first.
fn clauses(session: &dyn Session, cursor: &[Column], selection: Selection, options: &ReadOptions) -> String {
    let names: Vec<_> = cursor.iter().map(|column| session.quote_identifier(&column.name)).collect();
    let nullable = cursor.iter().zip(&names).filter(|(column, _)| column.is_nullable);
    let mut conditions: Vec<_> = nullable.map(|(_, name)| format!("{name} IS NOT NULL")).collect();
    for (operator, position) in options.bounds(selection) {
        let strict = operator.trim_end_matches('=');
        let bounds = cursor.iter().zip(&names).zip(position).rev();
        conditions.extend(bounds.fold(None, |later: Option<String>, ((column, name), scalar)| {
            let value = session.literal(
                column,
                &if let Scalar::Text(text) = scalar { text.clone() } else { scalar.to_string() },
            );
            Some(match later {
                None => format!("{name} {operator} {value}"),
                Some(later) => format!("{name} {strict}= {value} AND ({name} {strict} {value} OR {later})"),
            })
        }));
    }

    let filter =
        if conditions.is_empty() { String::new() } else { format!(" WHERE {}", conditions.join(" AND ")) };
    filter + &selection.order_by(&names)
}

impl RowSource for Reader {
    fn columns(&self) -> &[String] {
        &self.signatures
    }

    fn source_columns(&self) -> &SourceColumns {
        &self.source_columns
    }

    fn storage_id(&mut self) -> Result<String> {
        Ok(String::new())
    }

    /// Without an index, a sample would scan the whole table in each run.
    fn sample_rows(&mut self, _is_descending: bool) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    fn is_ordered(&self) -> bool {
        !self.options.cursor.is_empty()
    }

    fn overlap(&self) -> Option<&Overlap> {
        self.options.overlap.as_ref()
    }

    fn find_null_cursor_column(&mut self) -> Result<Option<String>> {
        for column in self.selected[self.prefixes.len()..].iter().filter(|column| column.is_nullable) {
            let rest = format!(
                "FROM {} WHERE {} IS NULL LIMIT 1",
                self.table,
                self.session.quote_identifier(&column.name)
            );
            if !self.session.query(&["1"], &rest)?.is_empty() {
                return Ok(Some(column.name.clone()));
            }
        }

        Ok(None)
    }

    fn next_batch(&mut self, batch: &mut Batch) -> Result<bool> {
        if let Some(rest) = self.query.take() {
            self.session
                .start(&self.selected.iter().map(|column| &*column.expression).collect::<Vec<_>>(), &rest)?;
        }

        let mut last_row = None;
        let mut has_more = true;
        while has_more && batch.rows + batch.duplicates < u64::from(self.options.batch_rows) {
            match self.session.next_row()? {
                Some(row) => self.write_row(last_row.insert(row), batch)?,
                None => has_more = false,
            }
        }

        if !self.is_ordered() {
            return Ok(has_more);
        }

        let Some(row) = last_row else { return Ok(has_more) };
        let cursor = Cursor(&self.selected[self.prefixes.len()..], &row[self.prefixes.len()..]);
        let position = (0..cursor.0.len())
            .map(|index| overlap::SortKey::scalar(&cursor, index))
            .collect::<Result<Vec<_>>>()?;
        if let Some(overlap) = &mut self.options.overlap {
            overlap.commit_batch(&batch.lines, &position)?;
        }

        if !self.options.overlap.as_ref().is_some_and(|overlap| overlap.is_late(&position[0])) {
            batch.position = Some(position);
        }
        Ok(has_more)
    }
}

impl std::fmt::Debug for Reader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader").field("table", &self.table).finish_non_exhaustive()
    }
}

//! Runs the statements that apply changes in Redshift. The staged rows reach it as a Parquet file in the lake.
//!
//! The Data API cannot keep a transaction open while this process decides what to write. So each batch of changes
//! is a transaction of its own, and a commit is recorded in the ledger after the last.

use cli::{Context, Error};
use database::load::quote_identifier;
use lake::{ColumnType, Lake, Schema, Table};
use records::RowError;
use serde_json::json;

use super::MANIFEST_DIR;
use super::api::{DataApiClient, StatementOutcome};
use super::columns::{Column, ColumnMapping, map_columns};
use super::sql::{self, Statements};
use crate::changes::{
    Check, Database, Failure, Layout, Notation, OtherIndexes, QueryRows, STAGING_TABLE, Statement,
    TableColumn, assertion,
};

/// The temporary table into which COPY writes, before values are converted.
const RAW_TABLE: &str = "\"bareplane_staging\"";

pub(super) struct ChangeDatabase<'a> {
    api: &'a mut DataApiClient,
    sql: &'a Statements,
    lake: &'a Lake,
    url: &'a str,
    layout: Layout,
    /// The encoder of the staged file, and the way in which each of its columns is loaded.
    encoder: Table,
    mappings: Vec<ColumnMapping>,
}

impl<'a> ChangeDatabase<'a> {
    pub(super) fn new(
        api: &'a mut DataApiClient,
        sql: &'a Statements,
        columns: &[Column],
        (lake, url): (&'a Lake, &'a str),
    ) -> cli::Result<Self> {
        let context = format!("loading {url} into {}", sql.table_name());
        let columns: Vec<_> =
            columns.iter().filter_map(|column| Some((column, file_type(column)?))).collect();
        let table_column = |(column, file_type): &(&Column, _)| TableColumn {
            name: column.name.clone(),
            is_identity: false,
            notation: match file_type {
                ColumnType::Text | ColumnType::Date | ColumnType::Json => Notation::Text,
                ColumnType::Timestamp => Notation::Timestamp,
                _ => Notation::Bare,
            },
        };

        let layout = Layout {
            context: context.clone(),
            schema: sql.schema.clone(),
            table: sql.table.clone(),
            ledger: sql.ledger.clone(),
            columns: columns.iter().map(table_column).collect(),
            key_columns: sql.key_columns.clone(),
            source_key: None,
            other_indexes: OtherIndexes::None,
            ignores_case: true,
            literal: sql::literal,
        };

        if let Some(key) = sql.key_columns.iter().find(|key| layout.column_index(key).is_none()) {
            return Err(Error::invalid(context, format!("key {key}: a column of its type cannot be loaded")));
        }

        let staging_column = |(name, like): (String, Option<usize>)| {
            let (column, data_type) = match like {
                Some(index) => (columns[index].0.clone(), columns[index].1),
                None => (Column { data_type: "text".to_owned(), ..Column::default() }, ColumnType::Text),
            };
            (lake::Column { name: name.clone(), data_type }, Column { name, ..column })
        };
        let (file_columns, staging_columns): (Vec<_>, Vec<_>) =
            layout.staging_columns().into_iter().map(staging_column).unzip();
        let schema = Schema::new(file_columns).map_err(|reason| Error::invalid(&context, reason))?;
        let mappings =
            map_columns(&schema, &staging_columns).map_err(|errors| Error::invalid_all(&context, errors))?;
        let encoder = Table::from_schema(schema).context(&context)?;
        Ok(Self { api, sql, lake, url, layout, encoder, mappings })
    }

    pub(super) fn create_versions(&mut self) -> cli::Result<()> {
        let context = "creating the table of versions";
        let name = self.layout.versions_name();
        if !self.api.query(context, self.sql.select_table(&name))?.is_empty() {
            return Ok(());
        }

        let statement = format!(
            "CREATE TABLE IF NOT EXISTS {} (\"target\" VARCHAR(512) NOT NULL, \"key\" VARCHAR(8192) NOT NULL, \
             \"version\" VARCHAR(16384) NOT NULL, \"action\" VARCHAR(1) NOT NULL)",
            self.layout.versions()
        );
        match self.api.execute(context, &[statement])? {
            StatementOutcome::Failed(failure) => Err(failure.to_error(context)),
            StatementOutcome::Finished(_) => Ok(()),
        }
    }

    /// Encodes rows, and names the first value that its column does not take.
    fn encode(&self, rows: &[String]) -> cli::Result<Vec<u8>> {
        let context = &self.layout.context;
        let (file, count) = self.encoder.encode(rows.iter().map(String::as_bytes)).context(context)?;
        if count == rows.len() as u64 {
            return Ok(file);
        }

        let is_valid = |row: &str| self.encoder.encode([row.as_bytes()]).is_ok_and(|(_, count)| count == 1);
        // The encoder leaves out invalid rows without naming them, so the first is found by bisection.
        let mut suspects = rows;
        while suspects.len() > 1 {
            let (first, second) = suspects.split_at(suspects.len() / 2);
            let (_, count) = self.encoder.encode(first.iter().map(String::as_bytes)).context(context)?;
            suspects = if count < first.len() as u64 { first } else { second };
        }

        let mut key = String::new();
        let mut column = String::new();
        let _ = ndjson::for_each_field(suspects[0].as_bytes(), |name, value| {
            let index = name.decode().strip_prefix('c').and_then(|index| index.parse::<usize>().ok());
            let field = format!("{{{}:{}}}", name.quoted(), message::change::json_text(value));
            match index {
                Some(index) if !is_valid(&field) => column.clone_from(&self.layout.columns[index].name),
                None if name.decode() == "key" => key = value.text().unwrap_or_default().into_owned(),
                _ => {}
            }
        });

        Err(Error::invalid(
            context,
            format!("{column}: schema_changed: the value in {key} does not fit the column"),
        ))
    }

    fn staging_statements(&self, manifest: &str, row_count: usize) -> Vec<Statement> {
        let list = |item: &dyn Fn(&ColumnMapping, String) -> String| {
            let items = self.mappings.iter().map(|mapping| item(mapping, quote_identifier(&mapping.name)));
            items.collect::<Vec<_>>().join(", ")
        };
        let definitions = list(&|mapping, name| format!("{name} {}", mapping.staging_type));
        let values =
            list(&|mapping, name| format!("{} AS {name}", mapping.conversion.as_ref().unwrap_or(&name)));
        let count_check =
            assertion(&format!("COUNT(*) = {row_count}"), "CAST(COUNT(*) AS VARCHAR) || ' rows'", RAW_TABLE);

        vec![
            format!("CREATE TEMP TABLE {RAW_TABLE} ({definitions})").into(),
            self.sql.copy(&format!("{}/{manifest}", self.url.trim_end_matches('/'))).into(),
            Statement { check: Some(Check::Counts), ..count_check.into() },
            format!("CREATE TEMP TABLE {STAGING_TABLE} AS SELECT {values} FROM {RAW_TABLE}").into(),
        ]
    }

    /// Runs a transaction, and returns the ID under which the result of its last statement is found.
    fn run(
        &mut self,
        lock: Option<Statement>,
        rows: Option<&[String]>,
        statements: &[Statement],
    ) -> Result<String, Failure> {
        let context = self.layout.context.clone();
        let mut all_statements = Vec::from_iter(lock);
        let mut files = Vec::new();
        if let Some(rows) = rows {
            let file = self.encode(rows)?;
            // The name depends on the content, so a run that repeats a killed one removes that one's files.
            let name = format!("{MANIFEST_DIR}/changes-{}", &files::sha256_hex(&file)[..32]);
            let url = format!("{}/{name}.rows", self.url.trim_end_matches('/'));
            let manifest =
                json!({"entries": [{"url": url, "mandatory": true, "meta": {"content_length": file.len()}}]});
            files = vec![
                (format!("{name}.rows"), file),
                (format!("{name}.manifest"), manifest.to_string().into_bytes()),
            ];

            files
                .iter()
                .try_for_each(|(name, content)| self.lake.write_metadata_file(name, content))
                .context(&context)?;
            all_statements.extend(self.staging_statements(&files[1].0, rows.len()));
        }

        all_statements.extend_from_slice(statements);
        let sql: Vec<_> = all_statements.iter().map(|statement| statement.sql.clone()).collect();
        let outcome = self.api.execute(&context, &sql)?;
        files.iter().try_for_each(|(name, _)| self.lake.remove_metadata_file(name)).context(&context)?;

        let failure = match outcome {
            StatementOutcome::Finished(id) if sql.len() == 1 => return Ok(id),
            StatementOutcome::Finished(id) => return Ok(format!("{id}:{}", sql.len())),
            StatementOutcome::Failed(failure) => failure,
        };
        let check = failure.statement_index.and_then(|index| all_statements.get(index)?.check);

        Err(match check.filter(|_| !failure.is_transient()) {
            Some(Check::Counts) => Failure::CountsDiffer,
            Some(Check::SameState) => {
                Error::unavailable(context, "locked: another run is applying changes").into()
            }
            // Another run with the same rows has removed the file.
            None if failure.message.contains("manifest") => {
                Error::unavailable(context, failure.message).into()
            }
            None => failure.to_error(&context).into(),
        })
    }
}

impl Database for ChangeDatabase<'_> {
    fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Checks the names, and the digits of `real` columns. Other values are checked when they are staged.
    fn check_row(&mut self, row: &str, _: &[(String, String)]) -> cli::Result<Result<(), RowError>> {
        let mut error = None;
        let _ = ndjson::for_each_field(row.as_bytes(), |name, value| {
            let name = name.decode();
            let reason = match (self.layout.column_index(&name), value) {
                (None, _) => Some(("column", "schema_changed: the table has no such column to load")),
                (Some(index), ndjson::Value::Number(number))
                    if self.mappings[index].round_trip.is_some()
                        && !values::number::fits_float(number, true) =>
                {
                    Some(("type", "more digits than the column can store"))
                }
                _ => None,
            };
            error = error.take().or(reason.map(|(rule, reason)| RowError::field(&name, rule, reason)));
        });
        Ok(error.map_or(Ok(()), Err))
    }

    fn execute(&mut self, staged_rows: Option<&[String]>, statements: &[Statement]) -> Result<(), Failure> {
        // The lock comes before the first read, so that a run that waits sees what the other one committed.
        let lock = format!("LOCK TABLE {}", self.layout.versions());
        self.run(Some(lock.into()), staged_rows, statements).map(drop)
    }

    fn query(&mut self, staged_rows: Option<&[String]>, query: String) -> Result<QueryRows, Failure> {
        let id = self.run(None, staged_rows, &[query.into()])?;
        Ok(self.api.read_result(&self.layout.context, &id)?)
    }

    fn reject(&mut self, number: u64, _: &[u8], _: u64, error: RowError) -> cli::Result<()> {
        let field = error.field.map_or_default(|field| format!(": {field}"));
        Err(Error::invalid(format!("{}: line {number}{field}", self.layout.context), error.message))
    }
}

/// Returns the type in which a column's values are staged; `None` if they cannot be.
fn file_type(column: &Column) -> Option<ColumnType> {
    Some(match &*column.data_type {
        "boolean" => ColumnType::Bool,
        "smallint" | "integer" | "bigint" => ColumnType::Int,
        "real" | "double precision" => ColumnType::Double,
        "numeric" => column.digits.map(|(precision, scale)| ColumnType::Decimal { precision, scale })?,
        "character varying" | "character" | "text" => ColumnType::Text,
        "timestamp without time zone" | "timestamp with time zone" => ColumnType::Timestamp,
        "date" => ColumnType::Date,
        "super" => ColumnType::Json,
        _ => return None,
    })
}

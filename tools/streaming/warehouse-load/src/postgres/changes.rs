//! Runs the statements that apply changes in `PostgreSQL`, inside the transaction of their load.

use database::load::{Column, ValueType, quote_identifier, quote_literal};
use records::RowError;

use super::loader::{Loader, with_db_context};
use super::row::RowEncoder;
use super::sample::Sample;
use super::sql::Statements;
use crate::changes::{Database, Failure, Layout, Notation, QueryRows, STAGING_TABLE, Statement, TableColumn};

/// The buffer size at which COPY data is sent.
const COPY_CHUNK_BYTES: usize = 256 << 10;

pub(super) struct ChangeDatabase<'a, 'b> {
    loader: &'a mut Loader<'b>,
    layout: Layout,
    /// The columns of `layout`, with their types.
    columns: Vec<Column>,
    validator: RowEncoder,
    /// Whether the staging table exists, with the types that the columns have now.
    has_staging: bool,
    should_apply: bool,
    has_warned_of_gap: bool,
}

impl<'a, 'b> ChangeDatabase<'a, 'b> {
    /// With `should_apply`, the caller must have started a transaction and locked the table.
    pub(super) fn new(loader: &'a mut Loader<'b>, source: &str, should_apply: bool) -> cli::Result<Self> {
        let layout = Layout {
            context: format!("loading {source} into {}", loader.table_name()),
            schema: loader.target.schema.clone(),
            table: loader.target.table.clone(),
            ledger: loader.ledger.to_owned(),
            columns: Vec::new(),
            key_columns: loader.key_columns.clone(),
            source_key: loader.source_key.clone(),
            other_indexes: loader.other_indexes()?,
            ignores_case: false,
            literal: quote_literal,
        };

        let validator = RowEncoder::new(Vec::new(), Vec::new(), &[]);
        let mut database = Self {
            loader,
            layout,
            columns: Vec::new(),
            validator,
            has_staging: false,
            should_apply,
            has_warned_of_gap: false,
        };

        database.read_columns();
        if should_apply && !database.layout.key_columns.is_empty() {
            database.create_versions()?;
        }
        Ok(database)
    }

    /// Returns the generated columns for which the input had fields.
    pub(super) fn skipped_fields(&self) -> Vec<String> {
        self.validator.skipped_fields()
    }

    fn read_columns(&mut self) {
        let (generated, columns): (Vec<_>, Vec<_>) =
            self.loader.target.columns.iter().cloned().partition(|column| column.is_generated);
        let table_column = |column: &Column| TableColumn {
            name: column.name.clone(),
            is_identity: column.is_identity,
            notation: match column.value_type {
                ValueType::Bool | ValueType::Int(_) | ValueType::Real(_) | ValueType::Decimal(_) => {
                    Notation::Bare
                }
                ValueType::Timestamp(_) | ValueType::TimestampTz(_) => Notation::Timestamp,
                _ => Notation::Text,
            },
        };

        self.layout.columns = columns.iter().map(table_column).collect();
        let generated = generated.into_iter().map(|column| column.name).collect();
        self.validator = RowEncoder::new(columns.clone(), generated, &self.layout.key_columns)
            .with_substitutes(Vec::new());
        self.columns = columns;
        self.has_staging = false;
    }

    fn run(&self, sql: &str) -> cli::Result<u64> {
        with_db_context(&self.layout.context, self.loader.session.execute(sql))
    }

    /// Creates the table of versions. It is looked up first, since `IF NOT EXISTS` needs the privilege to create it.
    fn create_versions(&self) -> cli::Result<()> {
        let versions = self.layout.versions();
        if self.run(&format!("SELECT WHERE pg_catalog.to_regclass({}) IS NULL", quote_literal(&versions)))?
            > 0
        {
            self.run(
                &Statements::new(&self.loader.target, self.loader.ledger, Vec::new(), &[]).lock_ledger(),
            )?;
            self.run(&format!(
                "CREATE TABLE IF NOT EXISTS {versions} (target text NOT NULL, key text COLLATE \"C\" PRIMARY KEY, \
                 version text NOT NULL, action text NOT NULL)"
            ))?;
        }

        Ok(())
    }

    fn stage(&mut self, rows: &[String]) -> cli::Result<()> {
        let staging_columns = self.layout.staging_columns();
        // Each new table would hold locks until the transaction ends, so one is reused.
        if std::mem::replace(&mut self.has_staging, true) {
            self.run(&format!("TRUNCATE {STAGING_TABLE}"))?;
        } else {
            let item = |(name, like): &(String, Option<usize>)| match like {
                Some(index) => format!("t.{} AS {name}", quote_identifier(&self.columns[*index].name)),
                None => format!("NULL::text COLLATE \"C\" AS \"{name}\""),
            };
            let items = staging_columns.iter().map(item).collect::<Vec<_>>().join(", ");
            let target = self.layout.target();
            self.run(&format!("DROP TABLE IF EXISTS pg_temp.{STAGING_TABLE}"))?;
            self.run(&format!(
                "CREATE TEMP TABLE {STAGING_TABLE} ON COMMIT DROP AS SELECT {items} FROM {target} AS t WITH NO DATA"
            ))?;
        }

        let is_required = |column: &Column| column.not_null || self.layout.key_columns.contains(&column.name);
        let required =
            staging_columns.iter().filter(|(_, like)| like.is_some_and(|n| is_required(&self.columns[n])));
        let required = required.map(|(name, _)| name.clone()).collect();
        let column = |(name, like): (String, Option<usize>)| match like {
            Some(index) => Column { name, not_null: false, ..self.columns[index].clone() },
            None => super::columns::new_column(&name, "text".to_owned(), ValueType::Text(None)),
        };
        let mut encoder = RowEncoder::new(staging_columns.into_iter().map(column).collect(), Vec::new(), &[])
            .with_substitutes(required);

        let context = &self.layout.context;
        let session = &self.loader.session;
        let mut copy = with_db_context(context, session.copy(&format!("COPY {STAGING_TABLE} FROM STDIN")))?;
        let mut buffer = Vec::new();
        for (index, row) in rows.iter().enumerate() {
            encoder
                .write(row.as_bytes(), &mut buffer)
                .map_err(|error| cli::Error::invalid(context, error.message))?;
            buffer.push(b'\n');
            if buffer.len() >= COPY_CHUNK_BYTES || index + 1 == rows.len() {
                with_db_context(context, copy.send(std::mem::take(&mut buffer)))?;
            }
        }

        with_db_context(context, copy.finish())?;
        self.run(&format!("ANALYZE {STAGING_TABLE}")).map(drop)
    }

    fn validate(&mut self, row: &str) -> Result<(), RowError> {
        let result = self.validator.write(row.as_bytes(), &mut Vec::new());
        if result.is_err() {
            self.validator.substitutions.clear();
        }
        result
    }
}

impl Database for ChangeDatabase<'_, '_> {
    fn layout(&self) -> &Layout {
        &self.layout
    }

    fn check_row(&mut self, row: &str, types: &[(String, String)]) -> cli::Result<Result<(), RowError>> {
        let Err(error) = self.validate(row) else { return Ok(Ok(())) };
        let Loader { target, follower, key_columns, session, .. } = &mut *self.loader;
        let changes = follower.fit(target, key_columns, row.as_bytes(), types);
        if changes.is_empty() {
            return Ok(Err(error));
        }
        follower.alter(self.should_apply.then_some(&*session), target, key_columns, &changes)?;
        self.read_columns();
        Ok(self.validate(row))
    }

    fn mark_json_nulls(&self, row: &str, columns: &[String]) -> Option<String> {
        message::json_null::mark(row, columns)
    }

    fn keep_substituted(&mut self, line: &ndjson::Line) -> cli::Result<()> {
        let Some(error) = self.loader.follower.note_substitutes(&mut self.validator.substitutions) else {
            return Ok(());
        };
        super::copier::reject(&self.layout.context, &mut self.loader.rejects, line, error)
    }

    fn execute(&mut self, staged_rows: Option<&[String]>, statements: &[Statement]) -> Result<(), Failure> {
        if let Some(rows) = staged_rows {
            self.stage(rows)?;
        }

        for Statement { sql, check, fallback } in statements {
            let result = match fallback {
                Some(fallback) => self.loader.retry_on_duplicate(
                    || self.loader.session.execute(sql),
                    || self.loader.session.execute(fallback),
                ),
                None => self.loader.session.execute(sql),
            };
            match result {
                // The lock on the table keeps the state as it is, so only a count can be wrong.
                Err(error) if check.is_some() && error.message.contains(" rows") => {
                    return Err(Failure::CountsDiffer);
                }
                Err(error) if error.code == Some("duplicate_key") => {
                    let hint = "the source has both rows, or a later change to one is not in this load; drop that index";
                    return Err(cli::Error::invalid(&self.layout.context, error).hint(hint).into());
                }
                result => with_db_context(&self.layout.context, result)?,
            };
        }

        Ok(())
    }

    fn query(&mut self, staged_rows: Option<&[String]>, query: String) -> Result<QueryRows, Failure> {
        if let Some(rows) = staged_rows {
            self.stage(rows)?;
        }
        Ok(with_db_context(&self.layout.context, self.loader.session.query(&query))?)
    }

    fn reject(&mut self, number: u64, line: &[u8], length: u64, error: RowError) -> cli::Result<()> {
        let line = ndjson::Line { bytes: line, number, offset: 0, length_bytes: length };
        let is_enabled = self.loader.rejects.is_enabled();
        let location = format!("{}: line {number}", self.layout.context);
        // The change omits unchanged columns, and the row that has them may be in a batch that the table lacks.
        let is_in_gap = !is_enabled && error.rule == Some("unchanged");
        if is_in_gap && cli::skips_change(&location, &error.message, !self.has_warned_of_gap) {
            self.has_warned_of_gap = true;
            return Ok(());
        }
        super::copier::reject(&self.layout.context, &mut self.loader.rejects, &line, error)
    }

    fn finish(&mut self) -> cli::Result<()> {
        let staged_key =
            self.layout.key_indices().map(|index| format!("c{index}")).collect::<Vec<_>>().join(", ");
        Sample::store(self.loader, self.has_staging.then_some(&*staged_key))
    }
}

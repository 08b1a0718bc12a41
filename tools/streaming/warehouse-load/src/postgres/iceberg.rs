//! Runs the loads of an Iceberg table in `PostgreSQL`, each in one transaction that holds the table's lock.

mod table;

use capture_stream::warehouse_column;
use cli::Error;
use database::load::{Column, quote_identifier, quote_literal};
use lake::ColumnType;
use lake::iceberg::{RowValues, Table};
use message::json_null;
use ndjson::Line;
use sha2::{Digest, Sha256};
use streaming_records::{Load, LoadPlan};

use super::copier::{COPY_CHUNK_BYTES, CopySummary, RowCopier};
use super::loader::{LoadIdentity, Loader, with_db_context};
use super::row::RowEncoder;
use super::sql::STAGING_TABLE;
use crate::iceberg::{Content, Guard, LakeCopy, LedgerState, Outcome, Run, Scope, Step};
use crate::lake_source::ParquetTopic;

/// The temporary table with the keys of the removed rows.
const REMOVED_TABLE: &str = "pg_temp.\"bareplane_removed\"";

impl LakeCopy for Loader<'_> {
    fn begin(&mut self, topic: &str, should_apply: bool) -> cli::Result<(LedgerState, Content)> {
        let context = format!("looking at {}", self.table_name());
        with_db_context(&context, self.session.begin())?;
        if should_apply {
            self.lock_table(&context)?;
        }

        let ledger = self.ledger_state(topic)?;
        let content = if ledger.has_loads() { self.content()? } else { Content::Rows };
        Ok((ledger, content))
    }

    fn cancel(&mut self) -> cli::Result<()> {
        with_db_context("reading the ledger", self.session.roll_back())
    }

    fn plan(&mut self, _: &Table, step: &Step) -> cli::Result<LoadPlan> {
        self.prepare(step)?;
        let mut sql = Vec::new();
        if step.scope != Scope::Changes && !self.target.columns.is_empty() {
            sql.push(format!("DELETE FROM {}", self.quoted_table()));
        }

        self.fit_columns(step, false)?;
        let (summary, _) = self.copy_added(step, false)?;
        sql.append(&mut self.follower.statements);
        if step.scope == Scope::Changes && step.changes.removed_rows() > 0 {
            sql.push(format!("DELETE FROM {}", self.removed_rows(summary.sql.is_some())));
        }

        sql.extend(summary.sql.iter().flat_map(|statements| statements.plan(summary.is_staged)));

        Ok(LoadPlan {
            target: self.table_name(),
            load_id: step.cursor.to_string(),
            source: step.source.clone(),
            rows: summary.rows,
            rejected: summary.rejected,
            sql,
        })
    }

    fn apply(&mut self, _: &Table, step: &Step) -> cli::Result<Outcome> {
        let context = format!("loading {} into {}", step.source, self.table_name());
        self.prepare(step)?;
        self.end_alarm(step);

        // The old rows are deleted first, since the columns of an empty table can take any type. Under
        // `Guard::Contained` they stay until they have been compared with the new ones.
        let mut deleted = 0;
        if let Scope::All(guard @ (Guard::None | Guard::AtMost(_))) = step.scope {
            deleted = self.delete_all(&context)?;
            if matches!(guard, Guard::AtMost(rows) if deleted > rows) {
                return Err(step.would_lose_rows(&context));
            }
        }

        self.fit_columns(step, true)?;
        let (summary, sha256) = self.copy_added_with_key(step, &context, &mut deleted)?;
        if step.scope == Scope::Changes && step.changes.removed_rows() > 0 {
            let Some(count) = self.delete_removed(step, summary.sql.is_some(), &context)? else {
                self.abandon(&context, crate::changes::Failure::CountsDiffer)?;
                return Ok(Outcome::RolledBack);
            };
            deleted = count;
        }

        let (load, is_complete) = self.merge_rows(&context, summary)?;
        if !is_complete {
            return Ok(Outcome::RolledBack);
        }

        let mut cursor = step.cursor.clone();
        cursor.has_rejects |= load.rejected + self.follower.substituted_rows > 0;
        let load = Load {
            target: self.table_name(),
            load_id: cursor.to_string(),
            source: step.source.clone(),
            sha256,
            rows: load.rows + deleted,
            deleted,
            ..load
        };
        let is_committed = self.commit(&context, std::slice::from_ref(&load))?;
        Ok(if is_committed { Outcome::Loaded(load) } else { Outcome::RolledBack })
    }

    fn load_commits(&mut self, commits: &ParquetTopic, table_key: &[String], run: &mut Run) -> cli::Result {
        if self.target.columns.is_empty() {
            let reason = format!("no_such_table: there is no table {}", self.table_name());
            return Err(Error::invalid(format!("reading {}", self.config.table), reason)
                .hint("create it, or convert the lake to Iceberg"));
        }

        // Without an index, the earlier commits were appended.
        self.key_columns = table_key.to_vec();
        if !self.config.key_columns.is_empty() || !self.has_unique_index()? {
            self.key_columns.clone_from(&self.config.key_columns);
        }
        if self.config.needs_key && self.key_columns.is_empty() {
            return Err(crate::config::missing_key());
        }

        self.check_key()?;
        self.check_ledger()?;
        super::commits::load(self, commits, run)
    }
}

impl Loader<'_> {
    pub(crate) fn ledger_state(&self, topic: &str) -> cli::Result<LedgerState> {
        let columns = self.ledger_columns()?;
        if columns.is_empty() {
            return Ok(LedgerState::default());
        }

        let version = if columns.iter().any(|name| name == "version") { "version" } else { "1" };
        let query = LedgerState::query(topic, &self.own_rows(self.ledger), version, quote_literal);
        LedgerState::from_rows(with_db_context("reading the ledger", self.session.query(&query))?)
    }

    fn quoted_table(&self) -> String {
        self.qualified(&self.target.table)
    }

    /// Takes the key and the types of a step.
    fn prepare(&mut self, step: &Step) -> cli::Result<()> {
        step.require_rows(|name| self.has_column(name))?;

        let json_columns = step.columns.iter().filter(|column| column.data_type == ColumnType::Json);
        let types =
            step.columns.iter().map(|column| (warehouse_column(&column.name), column.data_type.to_string()));

        self.key_columns = step.key.iter().map(|name| warehouse_column(name)).collect();
        self.json_columns = Some(json_columns.map(|column| warehouse_column(&column.name)).collect());
        self.follower.declared = Some(types.collect());
        self.loss = None;
        Ok(())
    }

    /// Ends the alarm for bad rows when all rows are loaded again.
    fn end_alarm(&mut self, step: &Step) {
        let had_rejects = step.previous.as_ref().is_some_and(|previous| previous.has_rejects);
        if let Some(topics) = self.rejects.topics()
            && had_rejects
            && step.scope != Scope::Changes
        {
            topics.start_snapshot(capture_stream::now_ms());
        }
    }

    /// Unlike TRUNCATE, this does not block readers.
    fn delete_all(&self, context: &str) -> cli::Result<u64> {
        if self.target.columns.is_empty() {
            return Ok(0);
        }
        self.execute(context, &format!("DELETE FROM {}", self.quoted_table()))
    }

    /// Copies the added rows, and gives the table their key. Under [`Guard::Contained`], its rows are deleted in between.
    fn copy_added_with_key(
        &mut self,
        step: &Step,
        context: &str,
        deleted: &mut u64,
    ) -> cli::Result<(CopySummary, String)> {
        if step.scope != Scope::All(Guard::Contained) {
            self.fit_key(step, context)?;
            return self.copy_added(step, true);
        }

        let (summary, sha256) = self.copy_added(step, true)?;
        let names: Vec<_> = step.columns.iter().map(|column| warehouse_column(&column.name)).collect();
        let has_other_rows = match &summary.sql {
            Some(sql) => self.holds(&sql.has_unstaged_rows(&names))?,
            None => self.has_rows()?,
        };
        if has_other_rows {
            return Err(step.would_lose_rows(context));
        }

        *deleted = self.delete_all(context)?;
        self.fit_key(step, context)?;
        Ok((summary, sha256))
    }

    /// Validates the added rows, and with `should_send` copies them. Returns their SHA-256 too.
    fn copy_added(&mut self, step: &Step, should_send: bool) -> cli::Result<(CopySummary, String)> {
        let identity = LoadIdentity { source: step.source.clone(), id: Some(step.cursor.to_string()) };
        let mut copier = RowCopier::new(self, &identity, should_send);
        if step.scope == Scope::All(Guard::Contained) {
            copier.stage();
        }

        let mut writer = JsonRow::new(step.columns.iter().map(|column| &column.name));
        let mut hasher = Sha256::new();
        let mut number = 0;
        let push_row = |row: &RowValues| {
            let bytes = writer.write(row);
            hasher.update(bytes);
            number += 1;
            copier.push_line(&Line { bytes, number, offset: 0, length_bytes: bytes.len() as u64 })
        };
        step.for_each_added(push_row)?;

        Ok((copier.finish()?, data_encoding::HEXLOWER.encode(&hasher.finalize())))
    }

    /// Returns the rows of the table whose key was removed, and is not among the staged rows.
    fn removed_rows(&self, has_staged_rows: bool) -> String {
        let has_key_of = |other: &str| {
            let equality = |name: &String| format!("t.{0} = {other}.{0}", quote_identifier(name));
            self.key_columns.iter().map(equality).collect::<Vec<_>>().join(" AND ")
        };

        let table = self.quoted_table();
        let mut rows =
            format!("{table} t WHERE EXISTS (SELECT FROM {REMOVED_TABLE} r WHERE {})", has_key_of("r"));
        if has_staged_rows {
            rows += &format!(" AND NOT EXISTS (SELECT FROM {STAGING_TABLE} s WHERE {})", has_key_of("s"));
        }
        rows
    }

    /// Deletes the removed rows, and returns their number; `None` if some are left, as when a trigger keeps them.
    fn delete_removed(&self, step: &Step, has_staged_rows: bool, context: &str) -> cli::Result<Option<u64>> {
        let key_list =
            self.key_columns.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ");
        let selection = format!("SELECT {key_list} FROM {} WITH NO DATA", self.quoted_table());
        self.execute(context, &format!("CREATE TEMP TABLE {REMOVED_TABLE} ON COMMIT DROP AS {selection}"))?;
        self.copy_removed(step, context)?;

        self.execute(context, &format!("ANALYZE {REMOVED_TABLE}"))?;
        if has_staged_rows {
            self.execute(context, &format!("ANALYZE {STAGING_TABLE}"))?;
        }

        let rows = self.removed_rows(has_staged_rows);
        let count = self.execute(context, &format!("DELETE FROM {rows}"))?;
        let has_rows_left = self.holds(&format!("EXISTS (SELECT FROM {rows})"))?;
        Ok(if has_rows_left { None } else { Some(count) })
    }

    fn copy_removed(&self, step: &Step, context: &str) -> cli::Result<()> {
        let find = |name: &String| self.target.columns.iter().find(|column| column.name == *name).cloned();
        let columns: Vec<Column> = self.key_columns.iter().filter_map(find).collect();
        let mut encoder =
            RowEncoder::new(columns, Vec::new(), &self.key_columns).with_substitutes(Vec::new());
        let mut writer = JsonRow::new(&step.key);

        let mut copy =
            with_db_context(context, self.session.copy(&format!("COPY {REMOVED_TABLE} FROM STDIN")))?;
        let mut buffer = Vec::new();
        let push_key = |key: &RowValues| {
            let start = buffer.len();
            match encoder.write(writer.write(key), &mut buffer) {
                Ok(()) => buffer.push(b'\n'),
                // The table has no row with a key that it cannot store.
                Err(_) => buffer.truncate(start),
            }

            if buffer.len() < COPY_CHUNK_BYTES {
                return Ok(());
            }
            with_db_context(context, copy.send(std::mem::take(&mut buffer)))
        };
        step.for_each_removed_key(push_key)?;

        with_db_context(context, copy.send(buffer))?;
        with_db_context(context, copy.finish()).map(drop)
    }
}

/// Writes rows as JSON objects, with the names that their columns have in the warehouse.
struct JsonRow {
    /// The start of each field: its quoted name and a colon.
    names: Vec<Vec<u8>>,
    json: Vec<u8>,
}

impl JsonRow {
    fn new<'a>(names: impl IntoIterator<Item = &'a String>) -> Self {
        let quote = |name: &String| {
            let mut quoted = Vec::new();
            ndjson::quote(&warehouse_column(name), &mut quoted);
            quoted.push(b':');
            quoted
        };
        Self { names: names.into_iter().map(quote).collect(), json: Vec::new() }
    }

    fn write(&mut self, row: &RowValues) -> &[u8] {
        self.json.clear();
        for (name, value) in self.names.iter().zip(row.values()) {
            self.json.push(if self.json.is_empty() { b'{' } else { b',' });
            self.json.extend_from_slice(name);
            self.json.extend_from_slice(match value {
                None => b"null",
                Some(b"null") => json_null::MARK.as_bytes(),
                Some(json) => json,
            });
        }

        self.json.push(b'}');
        &self.json
    }
}

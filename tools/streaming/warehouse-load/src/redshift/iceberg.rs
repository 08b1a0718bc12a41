//! Runs the loads of an Iceberg table in Redshift, each as one batch of statements.
//!
//! COPY matches Parquet columns by their place, and knows no deletes. So this process writes the added rows and the
//! removed keys to files beside the table, which `stage` does, and `sql` applies them.

mod sql;
mod stage;

use cli::{Context, Error};
use lake::iceberg::Table;
use streaming_records::{Load, LoadPlan};

use self::sql::Batch;
use self::stage::{Stage, StagedFiles};
use super::api::StatementOutcome;
use super::sql::{Step as Check, literal};
use super::{Loader, read_ledger, table};
use crate::iceberg::{Content, Cursor, LakeCopy, LedgerState, Outcome, Run, Step};
use crate::lake_source::ParquetTopic;

impl LakeCopy for Loader<'_> {
    fn begin(&mut self, topic: &str, should_apply: bool) -> cli::Result<(LedgerState, Content)> {
        self.describe(should_apply)?;
        if !self.has_ledger {
            return Ok((LedgerState::default(), Content::Rows));
        }

        let query = LedgerState::query(topic, &self.sql.own_loads(), &self.sql.version(), literal);
        let ledger = LedgerState::from_rows(self.api.query("reading the ledger", query)?)?;
        if self.columns.is_empty() {
            return Ok((ledger, Content::Missing));
        }

        // A load of another run between the two reads is noticed, since the ledger is checked again with each load.
        let is_empty = ledger.has_loads() && super::is_empty(&mut self.api, &self.sql, &self.context)?;
        Ok((ledger, if is_empty { Content::Emptied } else { Content::Rows }))
    }

    fn cancel(&mut self) -> cli::Result<()> {
        Ok(())
    }

    fn clean_up(&self, table: &Table, last: &Cursor) -> cli::Result<()> {
        stage::remove_through(table, &self.sql.table_name(), last.number).context(&self.context)
    }

    fn plan(&mut self, table: &Table, step: &Step) -> cli::Result<LoadPlan> {
        let batch = self.batch(step)?;
        let files = Stage::new(table, step, &self.sql.table_name(), false)?.write(step)?;
        let statements =
            batch.statements(&self.sql, step, &files).into_iter().map(|(_, statement)| statement);

        Ok(LoadPlan {
            target: self.sql.table_name(),
            load_id: step.cursor.to_string(),
            source: step.source.clone(),
            rows: files.added_rows,
            rejected: 0,
            sql: batch.definitions.iter().cloned().chain(statements).collect(),
        })
    }

    fn apply(&mut self, table: &Table, step: &Step) -> cli::Result<Outcome> {
        let context = format!("loading {} into {}", step.source, self.sql.table_name());
        let batch = self.batch(step)?;
        if !self.define(&batch, &context)? {
            return Ok(Outcome::Overtaken);
        }

        let mut stage = Stage::new(table, step, &self.sql.table_name(), true)?;
        let files = stage.write(step)?;
        let outcome = self.run_batch(&batch, step, &files, &context);
        match &outcome {
            Ok(Outcome::Loaded(_) | Outcome::Overtaken) => self.clean_up(table, &step.cursor)?,
            // After an outage or an interruption (status 3), the statements may still run and need their files.
            Err(error) if error.status() == 3 => {}
            Ok(Outcome::RolledBack) | Err(_) => stage.remove_own().context(context)?,
        }
        outcome
    }

    fn load_commits(&mut self, commits: &ParquetTopic, table_key: &[String], run: &mut Run) -> cli::Result {
        let own_key = &self.config.key_columns;
        self.sql.key_columns = if own_key.is_empty() { table_key.to_vec() } else { own_key.clone() };
        self.load_parquet(commits, run)
    }
}

impl Loader<'_> {
    fn batch(&mut self, step: &Step) -> cli::Result<Batch> {
        if self.columns.is_empty() && self.has_fixed_columns {
            return Err(table::no_such_table(&self.sql, &self.context));
        }

        step.require_rows(|name| self.columns.iter().any(|column| column.name == name))?;

        self.sql.key_columns.clone_from(&step.key);
        let batch = Batch::new(&self.sql, step, &self.columns, self.has_fixed_columns)
            .map_err(|errors| Error::invalid_all(&self.context, errors))?;
        table::resolve_names(&mut self.sql, &batch.columns, &self.context)?;
        Ok(batch)
    }

    /// Creates the ledger, the table and its new columns. Returns false if another run has changed them meanwhile.
    fn define(&mut self, batch: &Batch, context: &str) -> cli::Result<bool> {
        if self.columns.is_empty() && self.sql.schema != "public" {
            // A user who may not create schemas can still have this one. If not, the next statement tells.
            self.api.execute(context, &[self.sql.create_schema()])?;
        }

        self.create_ledger()?;

        for statement in &batch.definitions {
            if let StatementOutcome::Failed(failure) =
                self.api.execute(context, std::slice::from_ref(statement))?
            {
                let former_columns = self.columns.clone();
                self.describe(false)?;
                return if self.columns == former_columns {
                    Err(failure.to_error(context))
                } else {
                    Ok(false)
                };
            }
            cli::warn(format!("following the source: {statement}"));
        }

        Ok(true)
    }

    fn run_batch(
        &mut self,
        batch: &Batch,
        step: &Step,
        files: &StagedFiles,
        context: &str,
    ) -> cli::Result<Outcome> {
        let (checks, statements): (Vec<_>, Vec<_>) =
            batch.statements(&self.sql, step, files).into_iter().unzip();
        let failure = match self.api.execute(context, &statements)? {
            StatementOutcome::Failed(failure) => failure,
            StatementOutcome::Finished(_) => {
                let load_id = step.cursor.to_string();
                let load = read_ledger(&mut self.api, &self.sql, Some(&load_id))?.remove(&load_id);
                let load = load.ok_or_else(|| Error::unavailable(context, "it is not in the ledger"))?;
                return Ok(Outcome::Loaded(Load { already: false, source: step.source.clone(), ..load }));
            }
        };

        let check =
            failure.statement_index.and_then(|index| checks.get(index).copied()).unwrap_or(Check::Other);
        if failure.is_transient() {
            return Err(failure.to_error(context));
        }
        match check {
            Check::NoLostRows => Err(step.would_lose_rows(context)),
            Check::UniqueTable => Err(step.lacks_unique_key(context, &self.sql.table_name())),
            // A run that has loaded the same rows has also removed their files.
            Check::NotLoaded | Check::Copy if self.is_overtaken(step)? => Ok(Outcome::Overtaken),
            _ => self.handle_failure(context, check, &failure, files.rows).map(|_| Outcome::RolledBack),
        }
    }

    fn is_overtaken(&mut self, step: &Step) -> cli::Result<bool> {
        let (ledger, _) = self.begin(&step.cursor.topic, false)?;
        Ok(ledger.last != step.previous)
    }
}

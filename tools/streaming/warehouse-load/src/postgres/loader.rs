//! Runs one load in one transaction: copies the rows, merges them, verifies the counts and writes the ledger.

use change_merge::KeyError;
use cli::{Answer, BatchId, Context, Error, RejectArgs};
use database::load::{Session, Target, quote_literal};
use kafka_options::rejects::SinkRejects;
use lake::{Commit, Lake};
use ndjson::Line;
use process::StopSignal;
use records::RowError;
use streaming_records::{Load, LoadPlan};

use super::changes::ChangeDatabase;
use super::columns::Follower;
use super::copier::CopySummary;
use super::input::content_load_id;
use super::lines::{self, Content};
use super::loss::Loss;
use super::row::NOT_NULL_MESSAGE;
use super::sql::Statements;
use crate::changes::{ChangeLoader, Failure, OtherIndexes, key_error};
use crate::config::LoadConfig;
use crate::lake_source::{commit_load_id, with_deleted};
use crate::ledger::{LEDGER_VERSION, lacks_rows_error, unsupported_version, warn_forgotten};

/// The ID of a load and the source of its rows.
#[derive(Clone, Debug)]
pub(crate) struct LoadIdentity {
    pub(crate) source: String,
    /// The load ID; `None` if it is derived from the content once that has been read.
    pub(crate) id: Option<String>,
}

/// The connection and settings that all loads of a run share.
pub(crate) struct Loader<'a> {
    pub(crate) session: Session,
    pub(crate) config: &'a LoadConfig,
    /// Has no columns if the table is yet to be created.
    pub(crate) target: Target,
    pub(super) follower: Follower,
    pub(crate) key_columns: Vec<String>,
    /// The key that the source declares, if it declares its columns.
    pub(crate) source_key: Option<Vec<String>>,
    /// For the rows of an Iceberg table: the columns in which a string is one of JSON, and never a document.
    pub(super) json_columns: Option<Vec<String>>,
    /// Whether the source's key was that of the table, and has further columns now.
    pub(crate) has_outdated_key: bool,
    /// The batch whose name the load has.
    pub(crate) batch: Option<BatchId>,
    /// Set while the ledger's loads are not in the table. The next commit removes them.
    pub(super) loss: Option<Loss>,
    pub(crate) ledger: &'a str,
    pub(crate) rejects: SinkRejects,
    pub(crate) reject_args: &'a RejectArgs,
    pub(crate) stop: &'a StopSignal,
}

/// Converts a database error, adding the context and keeping the server's hint.
pub(crate) fn with_db_context<T>(context: &str, result: database::Result<T>) -> cli::Result<T> {
    let hint = result.as_ref().err().and_then(|error| error.hint.clone());
    result.context(context).map_err(|error| if let Some(hint) = hint { error.hint(hint) } else { error })
}

/// A function that passes each row of a source to a callback, and returns the source's SHA-256.
pub(crate) type ReadRows<'f> =
    dyn FnMut(&mut dyn FnMut(&Line) -> Result<(), Failure>) -> Result<String, Failure> + 'f;

fn parse_counts<const N: usize>(rows: &[Vec<Option<String>>]) -> [u64; N] {
    let row = rows.first().map_or_default(Vec::as_slice);
    std::array::from_fn(|index| {
        row.get(index).and_then(Option::as_ref).and_then(|text| text.parse().ok()).unwrap_or_default()
    })
}

impl Loader<'_> {
    /// Checks that the key columns exist and have a unique index.
    pub(crate) fn check_key(&self) -> cli::Result<()> {
        if self.target.columns.is_empty() {
            return Ok(());
        }

        let context = format!("looking at {}", self.table_name());
        for name in &self.key_columns {
            if !self.has_column(name) {
                let column_names: Vec<_> = self.target.columns.iter().map(|column| &*column.name).collect();
                return Err(Error::invalid(context, format!("no_such_column: there is no column `{name}`"))
                    .hint(format!("there are: {}", column_names.join(", "))));
            }
        }

        if !self.key_columns.is_empty() && !self.has_unique_index()? {
            let key_list = self.key_columns.join(", ");
            return Err(Error::invalid(
                context,
                format!("no unique index on ({key_list}): rows could be duplicated"),
            )
            .hint(format!("CREATE UNIQUE INDEX ON {} ({key_list})", self.table_name())));
        }
        Ok(())
    }

    /// Whether the table has a unique index on exactly the key columns.
    pub(super) fn has_unique_index(&self) -> cli::Result<bool> {
        let context = format!("looking at {}", self.table_name());
        let query = self.sql(Vec::new()).select_unique_index();
        Ok(!with_db_context(&context, self.session.query(&query))?.is_empty())
    }

    pub(crate) fn has_column(&self, name: &str) -> bool {
        self.target.columns.iter().any(|column| column.name == name)
    }

    /// Whether a field is a column of the table, or of the source that it follows.
    pub(crate) fn takes_field(&self, name: &str) -> bool {
        self.has_column(name) || self.follower.declared.iter().flatten().any(|(column, _)| column == name)
    }

    /// Looks for unique indexes besides that of the key.
    pub(crate) fn other_indexes(&self) -> cli::Result<OtherIndexes> {
        let oid = format!("pg_catalog.to_regclass({})", quote_literal(&self.qualified(&self.target.table)));
        let has_others =
            format!("(SELECT count(*) FROM pg_catalog.pg_index WHERE indrelid = {oid} AND indisunique) > 1");
        // A foreign key refers to the table, and has another action on delete than NO ACTION (`a`).
        let is_referenced = format!(
            "EXISTS (SELECT FROM pg_catalog.pg_constraint WHERE confrelid = {oid} AND confdeltype <> 'a')"
        );

        if !self.holds(&has_others)? {
            return Ok(OtherIndexes::None);
        }
        if self.holds(&is_referenced)? {
            return Ok(OtherIndexes::Referenced);
        }
        Ok(OtherIndexes::Replaceable)
    }

    /// Runs `attempt`. If it violates a unique index, reverts it and runs `fallback`.
    pub(super) fn retry_on_duplicate<T>(
        &self,
        attempt: impl FnOnce() -> database::Result<T>,
        fallback: impl FnOnce() -> database::Result<T>,
    ) -> database::Result<T> {
        self.session.execute("SAVEPOINT attempt")?;
        let result = match attempt() {
            Err(error) if error.code == Some("duplicate_key") => {
                self.session.execute("ROLLBACK TO attempt")?;
                fallback()?
            }
            result => result?,
        };
        self.session.execute("RELEASE attempt")?;
        Ok(result)
    }

    /// Finds out, without a lock, whether the ledger describes this table.
    pub(crate) fn check_ledger(&mut self) -> cli::Result<()> {
        let context = "reading the ledger";
        with_db_context(context, self.session.begin())?;
        self.update_loss()?;
        with_db_context(context, self.session.roll_back())
    }

    /// Sets `loss` if the ledger's loads are to be forgotten. Fails if the table has lost only some appended rows,
    /// since no load can be repeated then.
    fn update_loss(&mut self) -> cli::Result<()> {
        self.loss = self.find_loss()?;
        if self.loss == Some(Loss::All) && !self.config.forgets_loads(!self.key_columns.is_empty())? {
            self.loss = None;
        }
        if self.loss != Some(Loss::Some) || !self.key_columns.is_empty() {
            return Ok(());
        }

        let error = lacks_rows_error(&self.table_name());
        if !cli::accepts_gaps() {
            return Err(error);
        }

        cli::verbose(error.to_string());
        self.loss = None;
        Ok(())
    }

    pub(crate) fn table_name(&self) -> String {
        format!("{}.{}", self.target.schema, self.target.table)
    }

    fn sql(&self, columns: Vec<database::load::Column>) -> Statements {
        Statements::new(&self.target, self.ledger, columns, &self.key_columns)
    }

    pub(super) fn ledger_columns(&self) -> cli::Result<Vec<String>> {
        let rows = with_db_context(
            "reading the ledger",
            self.session.query(&self.sql(Vec::new()).select_ledger_columns()),
        )?;
        Ok(rows.into_iter().filter_map(|mut row| row.pop().flatten()).collect())
    }

    /// Adds the missing columns to a ledger of an earlier release. If the ledger is locked or belongs to
    /// another user, it is left unchanged. That is safe, because the missing columns would hold only their
    /// defaults.
    pub(crate) fn upgrade_ledger(&self) -> cli::Result<()> {
        let existing_columns = self.ledger_columns()?;
        let Some(alter_statement) =
            self.sql(Vec::new()).upgrade_ledger(&existing_columns).filter(|_| !existing_columns.is_empty())
        else {
            return Ok(());
        };

        let context = "upgrading the ledger";
        with_db_context(context, self.session.begin())?;
        let alter_result = self
            .execute(context, "SET LOCAL lock_timeout = '1s'")
            .and_then(|_| self.execute(context, &alter_statement));
        with_db_context(
            context,
            if alter_result.is_ok() { self.session.commit() } else { self.session.roll_back() },
        )
    }

    /// Looks up a load in the ledger, and returns it with `source` as its source.
    pub(crate) fn find_load(&self, source: &str, id: &str) -> cli::Result<Option<Load>> {
        Ok(self.read_ledger_entry(id)?.map(|load| Load { source: source.to_owned(), ..load }))
    }

    /// Looks up a load in the ledger, and returns it with the source that was recorded.
    pub(crate) fn read_ledger_entry(&self, id: &str) -> cli::Result<Option<Load>> {
        let context = "reading the ledger";
        if self.loss.is_some() || self.ledger_columns()?.is_empty() {
            return Ok(None);
        }

        let rows =
            with_db_context(context, self.session.query(&self.sql(Vec::new()).select_ledger_entry(id)))?;
        // The columns are sha256, six counts, the format version and the source.
        let Some(row) = rows.first() else { return Ok(None) };
        let count_at =
            |index: usize| row[index].as_ref().and_then(|text| text.parse().ok()).unwrap_or_default();
        if count_at(7) > LEDGER_VERSION {
            return Err(unsupported_version(count_at(7)));
        }

        Ok(Some(with_deleted(Load {
            target: self.table_name(),
            load_id: id.to_owned(),
            source: row[8].clone().unwrap_or_default(),
            sha256: row[0].clone().unwrap_or_default(),
            already: true,
            rows: count_at(1),
            inserted: count_at(2),
            updated: count_at(3),
            unchanged: count_at(4),
            superseded: count_at(5),
            rejected: count_at(6),
            ..Load::default()
        })))
    }

    /// Reads and validates all rows, and returns the plan of their load. Changes nothing.
    pub(crate) fn plan(
        &mut self,
        identity: &LoadIdentity,
        read_rows: &mut ReadRows,
    ) -> cli::Result<LoadPlan> {
        let (content, sha256) = match lines::read(self, identity, read_rows, false) {
            Ok(result) => result,
            Err(Failure::Error(error)) => return Err(error),
            Err(Failure::CountsDiffer) => unreachable!("a plan writes nothing"),
        };
        let (rows, rejected, statements) = match content {
            Content::Rows(CopySummary { rows, rejected, sql, is_staged, .. }) => {
                (rows, rejected, sql.map_or_default(|sql| sql.plan(is_staged)))
            }
            Content::Changes(load, statements) => (load.rows, load.rejected, statements),
        };

        let sql = [std::mem::take(&mut self.follower.statements), statements].concat();
        Ok(LoadPlan {
            target: self.table_name(),
            load_id: identity.id.clone().unwrap_or_else(|| content_load_id(&sha256)),
            source: identity.source.clone(),
            rows,
            rejected,
            sql,
        })
    }

    /// Runs a load. Returns `Answer::No` if it was rolled back, because counts differ or too many rows were
    /// rejected.
    pub(crate) fn apply(
        &mut self,
        identity: &LoadIdentity,
        read_rows: &mut ReadRows,
    ) -> cli::Result<(Answer, Load)> {
        let context = format!("loading {} into {}", identity.source, self.table_name());
        self.begin(&context)?;
        if let Some(id) = &identity.id
            && let Some(recorded_load) = self.find_load(&identity.source, id)?
        {
            with_db_context(&context, self.session.roll_back())?;
            return Ok((Answer::Yes, recorded_load));
        }

        let (content, sha256) = match lines::read(self, identity, read_rows, true) {
            Ok(result) => result,
            Err(failure) => return self.abandon(&context, failure).map(|()| (Answer::No, Load::default())),
        };
        let load_id = identity.id.clone().unwrap_or_else(|| content_load_id(&sha256));
        if identity.id.is_none()
            && let Some(recorded_load) = self.find_load(&identity.source, &load_id)?
        {
            with_db_context(&context, self.session.roll_back())?;
            return Ok((Answer::Yes, recorded_load));
        }

        let target = self.table_name();
        let source = identity.source.clone();
        let (load, is_complete) = match content {
            Content::Rows(summary) => self.merge_rows(&context, summary)?,
            Content::Changes(load, _) => (load, true),
        };
        let load = Load { target, load_id, source, sha256, ..load };
        let is_committed = is_complete && self.commit(&context, std::slice::from_ref(&load))?;
        Ok((if is_committed { Answer::Yes } else { Answer::No }, load))
    }

    /// Applies the first of a lake's commits of change records in one transaction. Returns a load for each commit
    /// that it took, or `None` if it was rolled back.
    pub(crate) fn apply_commits(
        &mut self,
        lake: &Lake,
        url: &str,
        commits: &[Commit],
    ) -> cli::Result<Option<Vec<Load>>> {
        let context = format!("loading {url} into {}", self.table_name());
        self.begin(&context)?;

        // Another run may have loaded commits while this one waited for the lock. It took them in the same order.
        if let Some(recorded_load) = self.find_load(url, &commit_load_id(&commits[0]))? {
            with_db_context(&context, self.session.roll_back())?;
            return Ok(Some(vec![recorded_load]));
        }

        let mut changes = ChangeLoader::new(ChangeDatabase::new(self, url, true)?, true)?;
        match changes.load_commits(lake, url, commits) {
            Ok(loads) => Ok(if self.commit(&context, &loads)? { Some(loads) } else { None }),
            Err(failure) => self.abandon(&context, failure).map(|()| None),
        }
    }

    /// Starts the transaction of a load, and waits for other loads into the table.
    fn begin(&mut self, context: &str) -> cli::Result<()> {
        with_db_context(context, self.session.begin())?;
        self.lock_table(context)?;
        self.update_loss()?;
        if self.loss.is_some() { self.forget_loads() } else { Ok(()) }
    }

    /// Waits for other loads into the table, which may change its columns or create it.
    pub(super) fn lock_table(&mut self, context: &str) -> cli::Result<()> {
        self.execute(context, &self.sql(Vec::new()).lock_table())?;
        match self.session.describe_table(&self.table_name()) {
            Err(error) if error.code == Some("no_such_table") && self.target.columns.is_empty() => {}
            result => self.target = with_db_context(context, result)?,
        }
        Ok(())
    }

    /// Returns the error of a failure, or rolls back if only the counts differ.
    pub(super) fn abandon(&self, context: &str, failure: Failure) -> cli::Result<()> {
        if let Failure::Error(error) = failure {
            return Err(error);
        }
        cli::warn(format!(
            "{context}: counts differ: the table lacks rows that were written, or has deleted ones; nothing was loaded"
        ));
        with_db_context(context, self.session.roll_back())
    }

    /// Moves copied rows into the table. Returns their counts, and false if those differ and all was rolled back.
    pub(super) fn merge_rows(&mut self, context: &str, summary: CopySummary) -> cli::Result<(Load, bool)> {
        let CopySummary { sql, is_staged, rows, sent_rows, copied_rows, rejected, skipped_fields } = summary;
        let mut load = Load { rows, rejected, computed: skipped_fields, ..Load::default() };
        if let Some(sql) = &sql {
            self.move_to_target(context, sql, is_staged, copied_rows, &mut load)?;
        }

        let incomplete_rows = load.rejected - rejected;
        let accounted_rows =
            load.inserted + load.updated + load.unchanged + load.superseded + incomplete_rows;
        let is_complete = copied_rows == sent_rows && accounted_rows == sent_rows;
        if !is_complete {
            with_db_context(context, self.session.roll_back())?;
            cli::warn(format!(
                "{context}: counts differ: {sent_rows} rows sent, {copied_rows} copied, {accounted_rows} in the table; nothing was loaded"
            ));
        }

        Ok((load, is_complete))
    }

    /// Records loads in the ledger and commits. Rolls back and returns false if one has too many rejected rows.
    pub(super) fn commit(&mut self, context: &str, loads: &[Load]) -> cli::Result<bool> {
        let substituted_rows = std::mem::take(&mut self.follower.substituted_rows);
        let rejected = loads.iter().map(|load| load.rejected).max().unwrap_or(0) + substituted_rows;
        if let Some(max) = self.reject_args.exceeded_limit(rejected) {
            with_db_context(context, self.session.roll_back())?;
            cli::warn(format!(
                "{context}: {rejected} rows were rejected, more than {max}; nothing was loaded"
            ));
            return Ok(false);
        }

        self.rejects.sync()?;
        let ledger_sql = self.sql(Vec::new());
        if self.ledger_columns()?.is_empty() {
            self.execute(context, &ledger_sql.lock_ledger())?;
            self.execute(context, &ledger_sql.create_ledger())?;
        }
        for load in loads {
            self.execute(context, &ledger_sql.insert_ledger_entry(load))?;
        }

        with_db_context(context, self.session.commit())?;
        if self.loss.take().is_some() {
            warn_forgotten(&self.table_name());
        }
        for (column, reason) in std::mem::take(&mut self.follower.substitutions) {
            cli::warn(format!("{context}: {column}: {reason}"));
        }
        for statement in self.follower.statements.drain(..) {
            cli::warn(format!("following the source: {statement}"));
        }

        Ok(true)
    }

    /// Moves the staged rows into the target table, by insert or merge, and stores the counts in `load`.
    fn move_to_target(
        &mut self,
        context: &str,
        sql: &Statements,
        is_staged: bool,
        copied: u64,
        load: &mut Load,
    ) -> cli::Result<()> {
        if self.key_columns.is_empty() {
            load.inserted = if is_staged { self.execute(context, &sql.append())? } else { copied };
            return Ok(());
        }

        self.execute(context, &Statements::analyze_staging())?;
        let source_key = self.source_key.as_deref().unwrap_or_default();
        if self.has_outdated_key
            && let Some(condition) = sql.has_collision(source_key)
            && self.holds(&condition)?
        {
            return Err(key_error(context.to_owned(), &KeyError::collision(&self.key_columns, source_key)));
        }

        let duplicate_count = sql
            .count_partial_duplicates()
            .map(|query| self.query_counts::<1>(context, &query))
            .transpose()?;
        if duplicate_count.is_some_and(|[duplicate_count]| duplicate_count > 0) {
            for statement in sql.fill_from_earlier_rows() {
                self.execute(context, &statement)?;
            }
        }

        load.superseded = self.execute(context, &sql.delete_superseded())?;
        if let Some(fill_statement) = sql.fill_from_target() {
            self.execute(context, &fill_statement)?;
        }

        let incomplete_rows = self.reject_incomplete_rows(context, sql)?;
        load.rejected += incomplete_rows;
        let staged_rows = copied.saturating_sub(load.superseded + incomplete_rows);
        let existing_keys =
            sql.count_existing_keys().map(|query| self.query_counts::<1>(context, &query)).transpose()?;
        let merge = |replaced_rows| Ok((replaced_rows, self.session.query(&sql.merge())?));
        let result = if self.other_indexes()? == OtherIndexes::Replaceable {
            self.retry_on_duplicate(
                || merge(0),
                || merge(self.session.execute(&sql.replace_rows(&self.target))?),
            )
        } else {
            merge(0)
        };

        let (replaced_rows, counts) = with_db_context(context, result)?;
        let [mut inserted, mut updated] = parse_counts(&counts);
        let [missing_keys] = self.query_counts(context, &sql.count_missing_keys())?;
        let rows_in_table = staged_rows.saturating_sub(missing_keys);
        // The merge into a partitioned table reports all affected rows as inserted.
        if let Some([existing_keys]) = existing_keys {
            let affected_rows = inserted;
            inserted = rows_in_table.saturating_sub(existing_keys).min(affected_rows);
            updated = affected_rows - inserted;
        }

        updated += replaced_rows;
        load.inserted = inserted;
        load.updated = updated;
        load.unchanged = rows_in_table.saturating_sub(inserted + updated);
        Ok(())
    }

    /// Rejects the new rows that lack a value for a `NOT NULL` column, and returns their number. Only the
    /// database can tell which rows are new.
    fn reject_incomplete_rows(&mut self, context: &str, sql: &Statements) -> cli::Result<u64> {
        let Some(query) = sql.delete_incomplete_rows() else { return Ok(0) };
        let rows = with_db_context(context, self.session.query(&query))?;
        for row in &rows {
            let cell = |index: usize| row.get(index).and_then(Option::as_deref).unwrap_or_default();
            let line: u64 = cell(0).parse().unwrap_or(0);
            let column_number: usize = cell(1).parse().unwrap_or(1);
            let field = sql.columns().get(column_number.saturating_sub(1)).map_or("", |column| &column.name);
            if !self.rejects.is_enabled() {
                return Err(Error::invalid(format!("{context}: line {line}: {field}"), NOT_NULL_MESSAGE)
                    .hint("--reject FILE keeps such rows and continues"));
            }
            let original_row = cell(2).as_bytes();
            let error = RowError::field(field, "null", NOT_NULL_MESSAGE);
            self.rejects.write(&error.into_reject(line, original_row, original_row.len() as u64))?;
        }

        Ok(rows.len() as u64)
    }

    /// Runs a query that returns one row of `N` counts.
    pub(super) fn query_counts<const N: usize>(&self, context: &str, query: &str) -> cli::Result<[u64; N]> {
        Ok(parse_counts(&with_db_context(context, self.session.query(query))?))
    }

    pub(super) fn execute(&self, context: &str, statement: &str) -> cli::Result<u64> {
        with_db_context(context, self.session.execute(statement))
    }
}

//! Keeps a warehouse table equal to a table of a lake.
//!
//! Each load takes one [`Changelog`](lake::iceberg::Changelog), and its name in the ledger is the [`Cursor`] from which
//! the next one continues. `step` decides what a load does, and each warehouse runs it as a [`LakeCopy`].

mod cursor;
mod step;

use cli::{Answer, Context, Error, Out};
use lake::conversion::Finished;
use lake::iceberg::{Bookmark, Conversion, Table};
use streaming_records::{Load, LoadPlan};

pub(crate) use self::cursor::{Cursor, LedgerState};
pub(crate) use self::step::{Guard, Scope, Step};
use self::step::{Planner, Start};
use crate::OnEmpty;
use crate::config::LoadConfig;
use crate::lake_source::{LakeTopic, ParquetSize, ParquetTopic, add_counts};

/// What a warehouse table has, as far as the warehouse shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// It has rows, or this user cannot see them.
    Rows,
    Missing,
    /// It has no rows, and was truncated or created again after its last load.
    Emptied,
    /// Its rows were deleted, as those of a queue are.
    Drained,
    /// Another table with this many rows took its place after the last load.
    Replaced(u64),
    /// It has this many rows, which were all inserted or updated after the last load.
    Rewritten(u64),
}

/// The end of an attempt to load.
pub(crate) enum Outcome {
    Loaded(Load),
    /// Nothing was loaded, and the run ends with status 1. A message has told why.
    RolledBack,
    /// Nothing was loaded, because another run has loaded since the ledger was read.
    Overtaken,
}

/// The mode and the results of a run.
pub(crate) struct Run<'a> {
    pub(crate) should_apply: bool,
    pub(crate) out: &'a mut Out,
    /// The counts of all loads, up to a failure.
    pub(crate) total: &'a mut Load,
}

/// A warehouse table and its ledger.
pub(crate) trait LakeCopy {
    /// Reads the state from which a load starts. [`Self::apply`] or [`Self::cancel`] must follow.
    fn begin(&mut self, topic: &str, should_apply: bool) -> cli::Result<(LedgerState, Content)>;

    fn cancel(&mut self) -> cli::Result<()>;

    /// Removes what killed runs have left of the loads up to `last`.
    fn clean_up(&self, _table: &Table, _last: &Cursor) -> cli::Result<()> {
        Ok(())
    }

    /// Checks the rows of a step, and changes nothing.
    fn plan(&mut self, table: &Table, step: &Step) -> cli::Result<LoadPlan>;

    /// Runs a step, and records it in the ledger in the same transaction.
    fn apply(&mut self, table: &Table, step: &Step) -> cli::Result<Outcome>;

    /// Loads the commits of a Parquet lake that the ledger lacks. `table_key` is the key of the converted table.
    fn load_commits(&mut self, commits: &ParquetTopic, table_key: &[String], run: &mut Run) -> cli::Result;
}

/// Loads all that a topic of a lake has when the run starts.
pub(crate) fn load(
    copy: &mut dyn LakeCopy,
    config: &LoadConfig,
    source: &LakeTopic,
    run: &mut Run,
) -> cli::Result {
    let Some(table) = source.table()? else {
        return match source.parquet_commits(None)? {
            Some(commits) => copy.load_commits(&commits, &[], run),
            None => Ok(Answer::Yes),
        };
    };

    let converted = match table.conversion().context(source.context())? {
        Some(Conversion::Unfinished) => {
            let reason = format!("locked: the conversion of {} to Iceberg is unfinished", source.topic);
            return Err(Error::unavailable(source.context(), reason).hint("wait for it, or start it again"));
        }
        Some(Conversion::Finished(converted)) => Some(converted),
        None => None,
    };

    let goal = table.metadata().current_snapshot().map_or(0, |snapshot| snapshot.sequence_number);
    let mut follower = Follower { copy, config, source, run, converted, converted_size: None, planned: None };
    follower.follow(goal)
}

struct Follower<'a, 'r> {
    copy: &'a mut dyn LakeCopy,
    config: &'a LoadConfig,
    source: &'a LakeTopic<'a>,
    run: &'a mut Run<'r>,
    converted: Option<Finished>,
    /// The size of the converted commits, once the warehouse has them all.
    converted_size: Option<ParquetSize>,
    /// The cursor that the steps of a plan would lead to.
    planned: Option<Cursor>,
}

impl Follower<'_, '_> {
    /// Loads until the warehouse has the snapshot with the sequence number `goal`, or a later one.
    fn follow(&mut self, goal: i64) -> cli::Result {
        let mut answer = Answer::Yes;
        loop {
            let (mut ledger, mut content) = self.copy.begin(&self.source.topic, self.run.should_apply)?;
            if let Some(planned) = &self.planned {
                ledger.last = Some(planned.clone());
                content = Content::Rows;
            }

            // The table is read after the ledger, so that it is never older than another run's load.
            let table = self.source.table()?;
            let table =
                table.ok_or_else(|| Error::unavailable(self.source.context(), "the table was dropped"))?;
            let planner = Planner::new(self.config, self.source, &table, &ledger)?;

            let mut start = planner.start(content)?;
            // The table was filled from a Parquet lake that has been converted since. The first pass loads the commits
            // that it still lacks; the next one continues in the Iceberg table.
            if let (Start::AfterParquet(None), Some(converted)) = (&start, self.converted.clone()) {
                let Some(size) = self.converted_size else {
                    self.copy.cancel()?;
                    answer = self.catch_up(&converted, planner.table_key())?;
                    if self.run.should_apply && answer == Answer::No {
                        return Ok(answer);
                    }
                    continue;
                };

                // An earlier release may have loaded commits that reached the Parquet lake after its conversion.
                if ledger.parquet_loads <= size.commits {
                    start = Start::AfterParquet(Some(converted_bookmark(&table, &converted, size.rows)));
                }
            }

            let Some(step) = planner.step(start)? else {
                self.copy.cancel()?;
                if self.run.should_apply
                    && let Some(last) = &ledger.last
                {
                    self.copy.clean_up(&table, last)?;
                }
                return Ok(answer);
            };

            if self.run.should_apply {
                match self.copy.apply(&table, &step)? {
                    Outcome::Loaded(load) => self.report(&step, &load)?,
                    Outcome::RolledBack => return Ok(Answer::No),
                    Outcome::Overtaken => continue,
                }
            } else if self.plan(&table, &step)? {
                answer = Answer::No;
            }

            if step.cursor.bookmark.sequence_number >= goal {
                return Ok(answer);
            }
        }
    }

    /// Loads the commits that the ledger lacked when the Parquet lake was converted.
    fn catch_up(&mut self, converted: &Finished, table_key: &[String]) -> cli::Result {
        let Some(commits) = self.source.parquet_commits(Some(converted))? else {
            let reason =
                format!("the ledger has loads of the Parquet lake {}, whose log is gone", converted.lake);
            return Err(Error::invalid(self.source.context(), reason).hint(self.config.reload_hint()));
        };

        let answer = self.copy.load_commits(&commits, table_key, self.run)?;
        self.converted_size = Some(commits.size()?);
        Ok(answer)
    }

    /// Prints the plan of a step. Returns whether that would change rows.
    fn plan(&mut self, table: &Table, step: &Step) -> cli::Result<bool> {
        self.copy.cancel()?;
        self.planned = Some(step.cursor.clone());
        if step.is_empty() {
            return Ok(false);
        }

        let plan = self.copy.plan(table, step)?;
        add_counts(self.run.total, &Load { rows: plan.rows, rejected: plan.rejected, ..Load::default() });
        self.run.out.emit(&plan)?;
        Ok(true)
    }

    fn report(&mut self, step: &Step, load: &Load) -> cli::Result<()> {
        if step.is_empty() {
            return Ok(());
        }
        if let Some(reason) = step.reload_reason {
            cli::warn(format!("{} was loaded again: {reason}", load.target));
        }

        add_counts(self.run.total, load);
        self.run.out.emit(load)?;
        self.run.out.flush()
    }
}

/// Returns the bookmark of a reader that has the converted commits, without the snapshot, which may have expired.
fn converted_bookmark(table: &Table, converted: &Finished, rows: u64) -> Bookmark {
    Bookmark {
        table_uuid: table.metadata().table_uuid.clone(),
        snapshot_id: None,
        sequence_number: converted.sequence_number,
        schema_id: None,
        rows,
    }
}

impl LoadConfig {
    /// Returns the way on for a table that can neither continue nor be loaded again safely.
    pub(crate) fn reload_hint(&self) -> String {
        let refill = if self.on_empty == Some(OnEmpty::Refill) { "" } else { " with --on-empty refill" };
        format!(
            "save the rows that only the warehouse has; then TRUNCATE {}, and load it{refill}",
            self.table
        )
    }
}

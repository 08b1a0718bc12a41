//! The loop of a capture or a source. Each round reads the log, works on a snapshot or a cursor, and commits the
//! records together with the state.

mod catalog;
mod commit;
mod cursor;
mod import;
mod one_table;
mod privacy;
mod publish;
mod repair;
mod schedule;
mod seen_keys;
mod snapshot;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use capture_stream::{Phase, Problem, Selection, SourceState, TableState};
use cleaner::TableCleaner;
use cli::Error;
use database::capture::{Goal, Progress, Tables};
use pipeline::TableRules;
use process::StopSignal;
use streaming_records::SourceColumns;

use self::one_table::OneTable;
use self::seen_keys::SeenKeys;
use self::snapshot::Snapshot;
use crate::broker::Broker;
use crate::job::Job;
use crate::publisher::{DeclaredTopic, Publisher};
use crate::source::Source;

/// The length of a round, unless the log has a backlog. Each commit has the positions of all tables, so a capture of
/// many tables has longer rounds.
const MIN_ROUND: Duration = Duration::from_millis(100);
pub(crate) const MAX_ROUND: Duration = Duration::from_secs(1);
const CATALOG_INTERVAL: Duration = Duration::from_secs(10);

/// The reason why a run cannot go on.
#[derive(Debug)]
pub(crate) enum Failure {
    Log(database::Error),
    Other(Error),
}

impl From<database::Error> for Failure {
    fn from(error: database::Error) -> Self {
        Self::Log(error)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

#[derive(Default)]
struct Table {
    state: TableState,
    /// The state that the topic has.
    saved: Option<TableState>,
    /// A hash of the document's settings for it.
    settings: String,
    /// Its rules, and the columns for which they were compiled.
    cleaner: Option<(SourceColumns, TableCleaner)>,
    publisher: Option<Publisher>,
    snapshot: Option<Snapshot>,
    /// Whether it has turned out that it cannot be read in chunks.
    is_indivisible: bool,
    /// The number of snapshots that this run has tried, and the earliest time for the next one.
    attempts: u32,
    not_before: Option<Instant>,
    /// The earliest time for a snapshot that only brings the actions of foreign keys.
    cascades_wait_until: Option<Instant>,
}

pub(crate) struct Run<'a> {
    job: &'a Job<'a>,
    stop: &'a StopSignal,
    broker: &'a mut dyn Broker,
    source: Source,
    state: SourceState,
    selection: Selection<'a>,
    tables: BTreeMap<String, Table>,
    followed: Tables,
    seen_keys: SeenKeys,
    /// What only an entry of `sources` has.
    one_table: Option<OneTable<'a>>,
    /// The table whose snapshot is worked on.
    copying: Option<String>,
    /// The time at which the slot was last measured, and the metrics written.
    reported_at: Option<Instant>,
    published_rows: u64,
    rejected_rows: u64,
}

impl<'a> Run<'a> {
    /// `declared_topic` is that of the job's source.
    pub(crate) fn new(
        job: &'a Job,
        stop: &'a StopSignal,
        broker: &'a mut dyn Broker,
        source: Source,
        declared_topic: Option<Rc<DeclaredTopic>>,
    ) -> Self {
        let state = broker.state().source.clone();
        let seen_keys = SeenKeys::new(broker.state().keys.clone());
        let one_table = match (job.source, declared_topic) {
            (Some(source), Some(topic)) => Some(OneTable::new(source, topic, broker.state())),
            _ => None,
        };

        Self {
            job,
            stop,
            broker,
            source,
            state,
            selection: Selection::empty(job.capture),
            tables: BTreeMap::new(),
            followed: Tables::new(),
            seen_keys,
            one_table,
            copying: None,
            reported_at: None,
            published_rows: 0,
            rejected_rows: 0,
        }
    }

    /// Runs rounds until a signal arrives, or a bounded job has nothing left to do.
    ///
    /// `lost` is the reason why the stored position in the log is of no use.
    pub(crate) fn run(&mut self, lost: Option<&str>) -> Result<(), Failure> {
        if self.one_table.is_some() {
            self.open_one_table(lost)?;
        } else {
            self.open_tables(lost)?;
        }
        self.open_log(lost.is_some())?;

        let goal = if self.job.is_bounded { Goal::End } else { Goal::Arrived };
        let mut listed_at: Option<Instant> = None;
        let mut position = None;
        while !self.stop.is_requested() {
            let started_at = Instant::now();
            self.broker.refresh()?;
            let is_caught_up = self.read_log(goal)?;

            let earlier_position = position;
            position = self.source.log.as_ref().map(|log| log.position());

            let is_catalog_due = listed_at.is_none_or(|time| time.elapsed() >= CATALOG_INTERVAL);
            if is_catalog_due {
                self.check_catalog()?;
                listed_at = Some(Instant::now());
            }

            let has_judged = self.judge_suspects()?;
            let has_copied = self.work_on_snapshots()?;
            let is_polling = self.work_on_cursor()?;

            let is_busy = has_judged || has_copied || is_polling || !is_caught_up;
            let is_finished = self.job.is_bounded && !is_busy;

            // No table has changed in an empty round, so a commit would compare all their states in vain.
            let has_log_stood_still = position.is_some() && position == earlier_position;
            let is_empty = has_log_stood_still && !is_catalog_due && !is_busy;
            if !is_empty || self.is_commit_due(is_finished) {
                self.commit(is_busy, is_finished)?;
            }

            if is_finished {
                return Ok(());
            }
            if !is_busy {
                self.wait_for_next_round(started_at);
            }
        }

        Err(Error::unavailable(&self.source.context, self.stop.reason()).into())
    }

    fn wait_for_next_round(&self, started_at: Instant) {
        // A round takes a millisecond for each table.
        let round = Duration::from_millis(self.tables.len() as u64).clamp(MIN_ROUND, MAX_ROUND);
        self.stop.sleep(round.saturating_sub(started_at.elapsed()));
    }

    fn rules(&self, table: &str) -> &'a TableRules {
        self.selection.rules(table)
    }

    fn table(&mut self, name: &str) -> &mut Table {
        self.tables.entry(name.to_owned()).or_default()
    }

    /// Resumes the log at the stored position, or else starts it at a new one.
    fn open_log(&mut self, is_lost: bool) -> Result<(), Failure> {
        let Some(log) = &mut self.source.log else {
            let had_slot = self.state.retained_bytes.is_some();
            if had_slot {
                self.state.retained_bytes = None;
                cli::warn(
                    "the replication slot is no longer read: drop it, or it keeps the database's log for ever",
                );
            }
            return Ok(());
        };

        if let Some(position) = &self.state.log
            && position.at.is_some()
            && !is_lost
        {
            log.resume(position, &mut self.followed)?;
            return Ok(());
        }

        // The claim is stored before the log is started, so that a run that is killed in between finds it again.
        let claim = log.claim(self.state.log.as_ref())?;
        self.state.log = Some(claim);
        self.save_tables()?;
        self.save_source()?;

        if let Some(log) = &mut self.source.log {
            log.start()?;
        }
        Ok(())
    }

    /// Publishes changes up to the end of a transaction. Returns whether no more are waiting.
    fn read_log(&mut self, goal: Goal) -> Result<bool, Failure> {
        let may_commit = self.may_commit();
        while let Some(log) = &mut self.source.log {
            // Without a commit nothing is confirmed, and the read would repeat the last one.
            if !may_commit && log.needs_confirmation() {
                return Ok(false);
            }

            let progress = log.read(&mut self.followed, goal)?;
            if let Some(warning) = log.take_warning() {
                cli::warn_with_hint(warning.message, warning.hint);
            }

            self.publish_changes()?;
            if progress != Progress::Partial {
                return Ok(progress == Progress::CaughtUp);
            }
        }

        Ok(true)
    }

    /// Publishes all changes that the log has now.
    fn read_log_to_end(&mut self) -> Result<(), Failure> {
        // The first end may be one that an earlier read has set.
        for _ in 0..2 {
            loop {
                let is_caught_up = self.read_log(Goal::End)?;
                if is_caught_up {
                    break;
                }

                if let Some(log) = &self.source.log
                    && log.needs_confirmation()
                {
                    self.commit(true, false)?;
                }
            }
        }
        Ok(())
    }

    /// Stops reading a table. Returns its phase, for the caller to change.
    fn suspend(&mut self, name: &str) -> &mut Phase {
        self.followed.remove(name);
        if self.copying.as_deref() == Some(name) {
            self.copying = None;
        }

        let table = self.table(name);
        table.snapshot = None;
        &mut table.state.phase
    }

    /// Stops reading a table until its next snapshot. Fails if that needs a request, and there is none.
    fn require_snapshot(&mut self, name: &str, reason: &str) -> cli::Result<()> {
        let state = &self.tables[name].state;
        let is_already_required = state.phase.snapshot_reason().is_some();
        let is_requested = self.request(name) != state.request;
        let is_allowed = self.job.may_repeat_snapshot() || is_already_required || is_requested;
        if !is_allowed {
            let command = self.job.resnapshot_command(name);
            let hint =
                format!("this publishes all rows again, which a window or a query counts again: {command}");
            return Err(Error::invalid(format!("following {name}"), reason).hint(hint));
        }

        self.suspend(name).require_snapshot(reason);
        Ok(())
    }

    /// Stops a table, so that the others go on. A source has no others: its run fails, and keeps its last position.
    fn fail_table(&mut self, name: &str, error: Error) -> cli::Result<()> {
        if self.stop.is_requested() || self.one_table.is_some() {
            return Err(error);
        }

        let earlier_problem = self.table(name).state.phase.problem();
        let problem = Problem::from_error(&error, earlier_problem);
        self.stop_table(name, problem)
    }

    fn stop_table(&mut self, name: &str, problem: Problem) -> cli::Result<()> {
        let fix = problem.fix.clone().unwrap_or_else(|| self.job.resnapshot_command(name));
        if self.one_table.is_some() {
            return Err(Error::invalid(format!("following {name}"), problem.message).hint(fix));
        }

        let is_bounded = self.job.is_bounded;
        let phase = self.suspend(name);
        let is_new_problem = phase.problem() != Some(&problem);
        if is_bounded || is_new_problem {
            cli::warn_with_hint(format!("{name} is stopped: {}", problem.message), fix);
        }

        phase.stop(problem);
        Ok(())
    }
}

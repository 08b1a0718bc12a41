//! The source's loop. Each round reads the log, works on a snapshot, and commits the records together with the state.

mod catalog;
mod repair;
mod schedule;
mod snapshot;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use capture_stream::{
    Cleaned, ColumnTrace, Entry, HEARTBEAT_INTERVAL, Heartbeat, Problem, Selection, SourceState, StateReader,
    Stream, TableState, Writer, clean, cleaned_columns, now_ms,
};
use cli::{Context, Error};
use database::capture::{Followed, Goal, Progress, Tables, is_log_lost};
use pipeline::TableRules;
use process::StopSignal;
use streaming_records::SourceColumns;

use self::snapshot::Snapshot;
use crate::RunArgs;
use crate::publisher::Publisher;
use crate::source::Source;

/// The length of a round, unless the log has a backlog. Each commit has the positions of all tables, so a capture of
/// many tables has longer rounds.
const MIN_ROUND: Duration = Duration::from_millis(100);
const MAX_ROUND: Duration = Duration::from_secs(1);
const CATALOG_INTERVAL: Duration = Duration::from_secs(10);

/// The reason why a run cannot go on.
enum Failure {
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

pub(crate) fn run(stream: &Stream, args: &RunArgs, stop: &Arc<StopSignal>) -> cli::Result<()> {
    let attempt = |lost: Option<&str>| Run::new(stream, args, stop)?.run(lost);
    let result = match attempt(None) {
        Err(Failure::Log(error)) if is_log_lost(&error) => {
            cli::warn(format!("{}; all tables are copied again", error.message));
            attempt(Some(&error.message))
        }
        result => result,
    };
    let result = match result {
        Ok(()) => Ok(()),
        _ if stop.is_requested() && args.until.is_none() && !stop.is_timed_out() => Ok(()),
        Err(Failure::Log(error)) if is_log_lost(&error) => {
            Err(Error::unavailable("reading the log", error).hint("the next run copies all tables again"))
        }
        Err(Failure::Log(error)) => Err(error).context("reading the log"),
        Err(Failure::Other(error)) => Err(error),
    };
    result.inspect_err(|error| stream.report_failure(&stream.capture.name, error))
}

#[derive(Default)]
struct Table {
    state: TableState,
    /// The state that the topic has.
    saved: Option<TableState>,
    /// A hash of the document's settings for it.
    settings: String,
    publisher: Option<Publisher>,
    snapshot: Option<Snapshot>,
    /// Whether it has turned out that it cannot be read in chunks.
    is_indivisible: bool,
    /// The number of snapshots that this run has tried, and the earliest time for the next one.
    attempts: u32,
    not_before: Option<Instant>,
}

struct Run<'a> {
    stream: &'a Stream<'a>,
    args: &'a RunArgs,
    stop: &'a StopSignal,
    writer: Writer<'a>,
    reader: StateReader,
    source: Source,
    state: SourceState,
    selection: Selection<'a>,
    tables: BTreeMap<String, Table>,
    followed: Tables,
    /// The table whose snapshot is worked on.
    copying: Option<String>,
    /// The time at which the slot was last measured, and the metrics written.
    reported_at: Option<Instant>,
    published_rows: u64,
    rejected_rows: u64,
}

impl<'a> Run<'a> {
    fn new(stream: &'a Stream, args: &'a RunArgs, stop: &'a Arc<StopSignal>) -> cli::Result<Self> {
        // The state is final only once an earlier source is fenced.
        let writer = Writer::transactional(stream, kafka::Partitioner::Murmur2)?;
        let reader = stream.follow_state()?;
        Ok(Self {
            stream,
            args,
            stop,
            writer,
            source: Source::open(stream.pipeline, stream.capture, stop)?,
            state: reader.state.source.clone(),
            reader,
            selection: Selection::empty(stream.capture),
            tables: BTreeMap::new(),
            followed: Tables::new(),
            copying: None,
            reported_at: None,
            published_rows: 0,
            rejected_rows: 0,
        })
    }

    fn rules(&self, table: &str) -> &'a TableRules {
        self.selection.rules(table)
    }

    /// `lost` is the reason why the stored position is of no use.
    fn run(&mut self, lost: Option<&str>) -> Result<(), Failure> {
        self.select(self.source.relations().context(&self.source.context)?);
        self.restore_tables(lost)?;
        self.open_log(lost.is_some())?;
        let mut listed_at = None::<Instant>;
        while !self.stop.is_requested() {
            let started_at = Instant::now();
            self.reader.refresh()?;
            let is_caught_up =
                self.read_log(if self.args.until.is_some() { Goal::End } else { Goal::Arrived })?;
            if listed_at.is_none_or(|time| time.elapsed() >= CATALOG_INTERVAL) {
                self.check_catalog()?;
                listed_at = Some(Instant::now());
            }
            let has_judged = self.judge_suspects()?;
            let is_busy = self.work_on_snapshots(MAX_ROUND)? || has_judged || !is_caught_up;
            let is_finished = self.args.until.is_some() && !is_busy;
            self.commit(is_busy, is_finished)?;
            if is_finished {
                return Ok(());
            } else if !is_busy {
                let round = Duration::from_millis(self.tables.len() as u64).clamp(MIN_ROUND, MAX_ROUND);
                self.stop.sleep(round.saturating_sub(started_at.elapsed()));
            }
        }
        Err(Error::unavailable(&self.source.context, self.stop.reason()).into())
    }

    fn open_log(&mut self, is_lost: bool) -> Result<(), Failure> {
        let Some(log) = &mut self.source.log else {
            if self.state.retained_bytes.take().is_some() {
                cli::warn(
                    "the replication slot is no longer read: drop it, or it keeps the database's log for ever",
                );
            }
            return Ok(());
        };
        if let Some(position) = self.state.log.as_ref().filter(|position| position.at.is_some() && !is_lost) {
            return Ok(log.resume(position, &mut self.followed)?);
        }
        self.state.log = Some(log.claim(self.state.log.as_ref())?);
        self.save_tables()?;
        self.save_source()?;
        Ok(self.source.log.as_mut().map_or(Ok(()), |log| log.start())?)
    }

    /// Publishes changes up to the end of a transaction. Returns whether no more are waiting.
    fn read_log(&mut self, goal: Goal) -> Result<bool, Failure> {
        while let Some(log) = &mut self.source.log {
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
            while !self.read_log(Goal::End)? {
                if self.source.log.as_ref().is_some_and(|log| log.needs_confirmation()) {
                    self.commit(true, false)?;
                }
            }
        }
        Ok(())
    }

    fn publish_changes(&mut self) -> cli::Result<()> {
        let changed = self.followed.iter_mut().filter(|(_, table)| !table.lines.is_empty());
        let batches: Vec<_> = changed
            .map(|(name, table)| {
                (name.clone(), std::mem::take(&mut table.lines), table.bookmark.columns.clone())
            })
            .collect();
        for (name, lines, columns) in batches {
            let Some(table) = self.tables.get_mut(&name) else { continue };
            let lines = match &mut table.snapshot {
                Some(_) if columns != table.state.columns => None,
                Some(Snapshot { chunks: Some(chunks), .. }) => chunks.sort(&lines),
                _ => Some(lines),
            };
            match lines {
                Some(lines) => self.publish(&name, lines, &columns, false)?,
                None => self.suspend(&name).stale = Some("it has changed during its snapshot".to_owned()),
            }
        }
        let stale: Vec<_> = self.followed.extract_if(.., |_, table| table.stale.is_some()).collect();
        for (name, Followed { stale, is_unsupported, .. }) in stale {
            let state = self.suspend(&name);
            (state.unsupported, state.stale) = (stale.clone().filter(|_| is_unsupported), stale);
        }
        Ok(())
    }

    /// Cleans and publishes records that have these columns. Changes wait for the end of a snapshot. If the rules fail,
    /// the table stops.
    fn publish(
        &mut self,
        name: &str,
        lines: Vec<u8>,
        columns: &SourceColumns,
        is_snapshot: bool,
    ) -> cli::Result<()> {
        let mut table_rules = self.rules(name).clone();
        self.args.step.pipeline.locate_secrets(&mut table_rules);
        let rules = &table_rules.clean;
        let Some(Table { state, publisher: Some(publisher), snapshot, .. }) = self.tables.get_mut(name)
        else {
            return Ok(());
        };
        if state.columns != *columns
            && let Err(error) = ColumnTrace::check(&table_rules, columns, &state.columns)
        {
            return self.fail_table(name, error);
        }
        let mut cleaned = match clean(rules, columns, lines) {
            Ok(cleaned) => cleaned,
            Err(error) => return self.fail_table(name, error),
        };
        if state.columns != *columns {
            publisher.new_columns = Some(cleaned_columns(rules, columns)?);
        }
        if let Some(snapshot) = snapshot.as_mut().filter(|_| !is_snapshot)
            && let Err(error) =
                snapshot.held.push(&std::mem::take(&mut cleaned.lines), self.stream, &self.writer)
        {
            return self.fail_table(name, error);
        }
        self.send(name, cleaned)?;
        // The columns count as published once a message has announced them.
        if let Some(Table { state, publisher: Some(Publisher { new_columns: None, .. }), .. }) =
            self.tables.get_mut(name)
        {
            state.columns.clone_from(columns);
        }
        Ok(())
    }

    fn send(&mut self, name: &str, cleaned: Cleaned) -> cli::Result<()> {
        let Some(Table { state, publisher: Some(publisher), .. }) = self.tables.get_mut(name) else {
            return Ok(());
        };
        let (published, rejected) = publisher.publish(self.stream, &self.writer, cleaned)?;
        state.rejected += rejected;
        self.published_rows += published;
        self.rejected_rows += rejected;
        Ok(())
    }

    /// Stops reading a table until its next snapshot.
    fn suspend(&mut self, name: &str) -> &mut TableState {
        self.followed.remove(name);
        self.copying.take_if(|table| table == name);
        let Table { state, snapshot, .. } = self.tables.entry(name.to_owned()).or_default();
        *snapshot = None;
        state.stale.get_or_insert_with(|| "it was stopped".to_owned());
        state
    }

    fn stop_table(&mut self, name: &str, problem: Problem) {
        let is_bounded = self.args.until.is_some();
        if self.suspend(name).problem.replace(problem.clone()).as_ref() != Some(&problem) || is_bounded {
            let fix = problem.fix.unwrap_or_else(|| {
                self.stream.resnapshot_command(name, &self.args.step.pipeline.to_string())
            });
            cli::warn_with_hint(format!("{name} is stopped: {}", problem.message), fix);
        }
    }

    fn fail_table(&mut self, name: &str, error: Error) -> cli::Result<()> {
        if self.stop.is_requested() {
            return Err(error);
        }
        let problem = Problem::from_error(&error, self.suspend(name).problem.as_ref());
        self.stop_table(name, problem);
        Ok(())
    }

    fn save_tables(&mut self) -> cli::Result<()> {
        for (name, Table { state, saved, publisher, snapshot, .. }) in &mut self.tables {
            let followed = self.followed.get(name).map(|table| &table.bookmark);
            state.partial = snapshot
                .as_ref()
                .zip(publisher.as_ref())
                .and_then(|(snapshot, publisher)| snapshot.to_partial(publisher, followed));
            let bookmark = if state.stale.is_none() { followed } else { None };
            if state.bookmark.as_ref() != bookmark {
                state.bookmark = bookmark.cloned();
            }
            if saved.as_ref() != Some(state) {
                self.writer.put(&Entry::Table(name.clone(), Some(Box::new(state.clone()))))?;
                *saved = Some(state.clone());
            }
            self.state.positions.extend(
                publisher
                    .as_ref()
                    .and_then(|publisher| Some((publisher.topic.clone(), publisher.position()?))),
            );
        }
        Ok(())
    }

    fn save_source(&self) -> cli::Result<()> {
        self.writer.put(&Entry::Source(Box::new(self.state.clone())))?;
        self.writer.commit()
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn commit(&mut self, is_busy: bool, is_finished: bool) -> Result<(), Failure> {
        self.save_tables()?;
        let is_due = self.reported_at.is_none_or(|time| time.elapsed() >= HEARTBEAT_INTERVAL);
        if !is_due && !is_finished && !self.writer.has_uncommitted() && !is_busy {
            return Ok(());
        }
        self.state.heartbeat = Heartbeat { at_ms: now_ms(), is_finished };
        self.state.log = self.source.log.as_ref().map(|log| log.position()).or(self.state.log.take());
        self.save_source()?;
        self.source.log.as_mut().map_or(Ok(()), |log| log.confirm())?;
        if !is_due && !is_finished {
            return Ok(());
        }
        self.reported_at = Some(Instant::now());
        if let Some(log) = &mut self.source.log {
            self.state.retained_bytes = log.retained_bytes()?;
        }
        if is_finished {
            self.save_source()?;
        }
        let written = self.args.metrics.write(&[
            ("db_capture_out_total", "Rows and changes published.", self.published_rows as f64),
            ("db_capture_rejected_total", "Rows rejected.", self.rejected_rows as f64),
        ]);
        let written = if is_finished { written } else { written.or_else(cli::skip_metrics) };
        Ok(written?)
    }
}

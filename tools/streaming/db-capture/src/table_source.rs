//! Runs an entry of `sources`: publishes one table to a declared topic, and commits its checkpoint with the rows.

mod import;
mod output;

use std::sync::Arc;
use std::time::{Duration, Instant};

use capture_stream::{
    Entry, HEARTBEAT_INTERVAL, Heartbeat, Problem, SourceState, StateReader, Stream, TableState, Writer,
    now_ms,
};
use cli::Error;
use database::{Batch, Overlap, PollStatus, Reader, WaitPolicy};
use pipeline::{Mode, Source};
use process::StopSignal;
use streaming_records::{Checkpoint, LogPosition, SourceColumns};
use table_feed::{Job, JobSpec, remember_key, with_hint};

use self::output::Output;
use crate::RunArgs;

/// The rows of the overlap that one entry of the state takes.
const OVERLAP_PART_ROWS: usize = 10_000;
/// The size of the rows after which a cursor's progress is committed.
const COMMIT_BYTES: u64 = 128 << 20;
const IDLE_PAUSE: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(10);

struct TableSource<'a> {
    stream: &'a Stream<'a>,
    source: &'a Source,
    args: &'a RunArgs,
    stop: &'a Arc<StopSignal>,
    job: Job,
    output: Output<'a>,
    /// Writes the heartbeat, which cannot wait for the end of a snapshot's transaction.
    heartbeats: Writer<'a>,
    reported_at: Option<Instant>,
    reader: StateReader,
    table: TableState,
    checkpoint: Checkpoint,
    /// What the state topic has.
    saved: (TableState, Checkpoint),
    /// Whether the checkpoint's former keys may still be in the topic.
    accepts_gaps: bool,
}

pub(crate) fn run(
    stream: &Stream,
    source: &Source,
    args: &RunArgs,
    stop: &Arc<StopSignal>,
) -> cli::Result<()> {
    let result = loop {
        let result = TableSource::open(stream, source, args, stop).and_then(|mut run| match run.run() {
            Err(error) if error.status() == 2 => run.stop_table(error),
            result => result.map(|()| false),
        });
        match result {
            Ok(true) if !stop.sleep(RETRY_DELAY) => {}
            _ if stop.is_requested() && args.until.is_none() && !stop.is_timed_out() => break Ok(()),
            result => break result.map(drop),
        }
    };
    result.inspect_err(|error| stream.report_failure(&source.name, error))
}

impl<'a> TableSource<'a> {
    fn open(
        stream: &'a Stream,
        source: &'a Source,
        args: &'a RunArgs,
        stop: &'a Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let mut job = Job::new(JobSpec::of_source(stream.pipeline, source), true)?;
        job.capture.until_now = args.until.is_some();
        job.capture.heartbeat = HEARTBEAT_INTERVAL;
        job.query.needs_all_rows = true;
        // The state is final only once an earlier source is fenced.
        let output = Output::open(stream, source, args, stop)?;
        let reader = stream.follow_state()?;
        let table = reader.state.tables.get(&source.table).cloned().unwrap_or_default();
        let (mut checkpoint, parts) = reader.state.checkpoint.clone().unwrap_or_default();
        checkpoint.seen = reader.state.overlap.range(..parts).flat_map(|(_, rows)| rows.clone()).collect();
        let heartbeats = Writer::plain(stream)?;
        let saved = (table.clone(), checkpoint.clone());
        Ok(Self {
            stream,
            source,
            args,
            stop,
            job,
            output,
            heartbeats,
            reported_at: None,
            reader,
            table,
            checkpoint,
            saved,
            accepts_gaps: false,
        })
    }

    /// Records why the table is stopped. Returns true if the step goes on, and tries again later.
    fn stop_table(&mut self, error: Error) -> cli::Result<bool> {
        let command =
            self.stream.resnapshot_command(&self.source.table, &self.args.step.pipeline.to_string());
        let remedies = [
            ("--accept-schema", "`accept_schema: true`"),
            ("--accept-gaps", "`accept_gaps: true`"),
            ("db-extract --resnapshot", "--resnapshot"),
            ("--resnapshot", &format!("`{command}`")),
        ];
        let hint = error.hint_text().map(|hint| {
            remedies.iter().fold(hint.to_owned(), |hint, (option, remedy)| hint.replace(option, remedy))
        });
        let error = if let Some(hint) = hint { error.hint(hint) } else { error };
        let (earlier, problem) = (self.saved.0.clone(), Problem::from_error(&error, None));
        if self.args.until.is_none() && earlier.problem.as_ref() != Some(&problem) {
            cli::warn_with_hint(
                format!("{} is stopped: {error}", self.source.table),
                problem.fix.as_deref().unwrap_or_default(),
            );
        }
        self.output.abort()?;
        self.output.writer.put(&Entry::Table(
            self.source.table.clone(),
            Some(Box::new(TableState { problem: Some(problem), ..earlier })),
        ))?;
        self.output.writer.commit()?;
        self.reported_at = None;
        self.report(false)?;
        if self.args.until.is_some() { Err(error) } else { Ok(true) }
    }

    fn request(&self) -> u64 {
        self.reader.state.requests.get(&self.source.table).copied().unwrap_or_default()
    }

    fn run(&mut self) -> cli::Result<()> {
        self.table.topic.clone_from(&self.source.to);
        self.take_over()?;
        let mut next_read_ms = if self.job.mode == Mode::Snapshot {
            self.table.snapshot + self.source.poll_interval().ms
        } else {
            0
        };
        while !self.stop.is_requested() {
            self.reader.refresh()?;
            if self.args.until.is_some() || now_ms() >= next_read_ms || self.request() != self.table.request {
                self.read()?;
                next_read_ms = now_ms() + self.source.poll_interval().ms;
            }
            self.report(self.args.until.is_some())?;
            if self.args.until.is_some() {
                return Ok(());
            }
            self.stop.sleep(IDLE_PAUSE);
        }
        Err(self.interruption())
    }

    fn interruption(&self) -> Error {
        Error::unavailable(self.job.context(), self.stop.reason())
    }

    /// Reads up to the end of the table, or changes until a snapshot is requested.
    fn read(&mut self) -> cli::Result<()> {
        let is_snapshot = self.job.mode == Mode::Snapshot;
        let is_requested = self.request() != self.table.request;
        // After a change of the table or the cursor, only a request starts over.
        let saved = Some(self.checkpoint.clone()).filter(|saved| !saved.of.is_empty() && !is_snapshot);
        let (checkpoint, starts_over) = match self.job.resume(saved, is_requested) {
            Err(_) if is_requested => (self.job.resume(None, false)?.0, true),
            result => result.map_err(|error| {
                error.hint("restore the source's settings; or --resnapshot publishes all rows again")
            })?,
        };
        (self.checkpoint, self.table.request, self.table.problem) = (checkpoint, self.request(), None);
        self.accepts_gaps = starts_over || self.source.accept_gaps;
        if starts_over || is_snapshot {
            (self.table.snapshot, self.table.rejected) = (now_ms(), 0);
        }
        if self.job.mode == Mode::Cdc { self.read_changes() } else { self.read_table() }
    }

    fn read_table(&mut self) -> cli::Result<()> {
        let has_cursor = self.job.mode == Mode::Incremental;
        let mut reader =
            self.job.open_table(&mut self.checkpoint, has_cursor, WaitPolicy::until_stop(self.stop))?;
        let null_column = with_hint(&self.job.context(), reader.find_null_cursor_column())?;
        let (columns, mut batch, mut has_more) = (reader.source_columns().clone(), Batch::default(), true);
        while has_more {
            has_more = with_hint(&self.job.context(), reader.next_batch(&mut batch))?;
            self.publish(&batch, &columns)?;
            if has_cursor {
                self.job.advance(&mut self.checkpoint, &batch, has_more)?;
            }
            // The readers of a snapshot know its end by the end of its transaction.
            if has_more && has_cursor && self.checkpoint.bytes.abs_diff(self.saved.1.bytes) >= COMMIT_BYTES {
                self.commit_with_overlap(&reader)?;
            }
            if self.stop.is_requested() {
                return Err(self.interruption());
            }
        }
        self.table.problem = null_column.map(|column| {
            Problem::new(format!("rows whose {column} is null are not read"), "give them a value")
        });
        if self.checkpoint.position != self.saved.1.position {
            self.job.warn_if_cursor_in_future(&self.checkpoint);
        }
        self.commit_with_overlap(&reader)
    }

    fn commit_with_overlap(&mut self, reader: &Reader) -> cli::Result<()> {
        self.checkpoint.seen = reader.overlap().map_or_default(Overlap::seen);
        self.commit()
    }

    fn read_changes(&mut self) -> cli::Result<()> {
        let mut changes = self.job.open_changes(&self.checkpoint, WaitPolicy::until_stop(self.stop))?;
        if changes.needs_snapshot() {
            // This records that a slot created from here on is this source's.
            self.checkpoint.log = Some(LogPosition::default());
            self.commit()?;
        }
        let (mut batch, context) = (Batch::default(), self.job.context());
        while !self.stop.is_requested() {
            let status = with_hint(&context, changes.next_batch(&mut batch))?;
            self.publish(&batch, changes.source_columns())?;
            if let Some(position) = batch.log_position.take() {
                self.checkpoint.log = Some(position.clone());
                self.checkpoint.columns = changes.columns().to_vec();
                self.checkpoint.key = changes.key().map(<[_]>::to_vec);
                self.commit()?;
                with_hint(&context, changes.confirm(&position))?;
            } else if status != PollStatus::More && self.checkpoint.rows == self.saved.1.rows {
                self.commit()?;
            }
            if status != PollStatus::More {
                self.reader.refresh()?;
                if status == PollStatus::End || self.request() != self.table.request {
                    return Ok(());
                }
                self.stop.sleep(changes.idle_pause());
            }
        }
        Err(self.interruption())
    }

    fn publish(&mut self, batch: &Batch, columns: &SourceColumns) -> cli::Result<()> {
        for warning in &batch.warnings {
            cli::warn_with_hint(format!("{}: {}", self.job.context(), warning.message), &warning.hint);
        }
        remember_key(&mut self.checkpoint, &columns.key);
        if batch.rows > 0 {
            let columns =
                SourceColumns { former_keys: self.checkpoint.former_keys.clone(), ..columns.clone() };
            self.output.write(&batch.lines, &columns, self.accepts_gaps)?;
            self.table.columns = columns;
        }
        self.checkpoint.rows += batch.rows;
        self.checkpoint.bytes += batch.lines.len() as u64;
        self.report(false)
    }

    /// Commits the rows together with the checkpoint, if anything has changed.
    fn commit(&mut self) -> cli::Result<()> {
        self.table.rejected += self.output.flush()?;
        let (writer, (table, checkpoint)) = (&self.output.writer, &self.saved);
        if self.table != *table {
            writer.put(&Entry::Table(self.source.table.clone(), Some(Box::new(self.table.clone()))))?;
            for other in self.reader.state.tables.keys().filter(|name| **name != self.source.table) {
                writer.put(&Entry::Table(other.clone(), None))?;
            }
        }
        if self.checkpoint != *checkpoint {
            let [old, new] = [checkpoint, &self.checkpoint]
                .map(|checkpoint| checkpoint.seen.chunks(OVERLAP_PART_ROWS).collect::<Vec<_>>());
            for number in (0..old.len().max(new.len())).filter(|number| old.get(*number) != new.get(*number))
            {
                writer.put(&Entry::Overlap(number, new.get(number).copied().unwrap_or_default().to_vec()))?;
            }
            writer.put(&Entry::Checkpoint(
                Box::new(Checkpoint { seen: Vec::new(), ..self.checkpoint.clone() }),
                new.len(),
            ))?;
        }
        if writer.has_uncommitted() {
            writer.commit()?;
            self.saved = (self.table.clone(), self.checkpoint.clone());
        }
        Ok(())
    }

    /// Writes the heartbeat and the metrics, if they are due.
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn report(&mut self, is_finished: bool) -> cli::Result<()> {
        if !is_finished && self.reported_at.is_some_and(|time| time.elapsed() < HEARTBEAT_INTERVAL) {
            return Ok(());
        }
        self.reported_at = Some(Instant::now());
        let heartbeat = Heartbeat { at_ms: now_ms(), is_finished };
        self.heartbeats.put(&Entry::Source(Box::new(SourceState { heartbeat, ..SourceState::default() })))?;
        self.heartbeats.commit()?;
        let written = self.args.metrics.write(&[
            ("db_capture_out_total", "Rows and changes published.", self.output.published_rows as f64),
            ("db_capture_rejected_total", "Rows rejected.", self.output.rejected_rows as f64),
        ]);
        if is_finished { written } else { written.or_else(cli::skip_metrics) }
    }
}

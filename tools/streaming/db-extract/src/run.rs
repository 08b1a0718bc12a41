//! Runs the extraction: writes each batch of rows, and then the checkpoint that covers it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Answer, Context, Error, Out, ResumableFile};
use database::{Batch, Overlap, PollStatus, Reader, WaitPolicy};
use pipeline::Mode;
use process::StopSignal;
use streaming_records::{Checkpoint, LogPosition, SourceColumns};
use table_feed::{Job, remember_key, with_hint};

use crate::ack::Acks;
use crate::state::State;
use crate::{Args, columns};

const METRICS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) delivered_rows: u64,
    /// The rows within the `--overlap` period that were skipped because an earlier run delivered them.
    pub(crate) duplicate_rows: u64,
    /// A cursor column that is null in some rows. Those rows are never read.
    pub(crate) null_cursor_column: Option<String>,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { delivered_rows, duplicate_rows, .. } = self;
        write!(
            f,
            "{} in = {delivered_rows} out + {duplicate_rows} filtered (given before)",
            delivered_rows + duplicate_rows
        )
    }
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 3] {
        [
            ("db_extract_in_total", "Rows read.", (self.delivered_rows + self.duplicate_rows) as f64),
            ("db_extract_out_total", "Rows given.", self.delivered_rows as f64),
            (
                "db_extract_filtered_total",
                "Rows in the overlap that were given before.",
                self.duplicate_rows as f64,
            ),
        ]
    }
}

/// Runs the job, resuming from the state file if there is one.
pub(crate) fn run(job: &Job, args: &Args, out: &mut Out, counts: &mut Counts) -> cli::Result {
    let started_at = Instant::now();
    let deadline = args.timeout.and_then(|limit| started_at.checked_add(limit.into()));
    let stop = Arc::new(
        StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline)).context("catching signals")?,
    );
    if let Some(form) = args.describe {
        return columns::describe(job, form, WaitPolicy::until_stop(&stop), out);
    }
    let (state, saved_checkpoint) = match &args.state {
        Some(path) => {
            let (state, saved_checkpoint) = State::open(path)?;
            (Some(state), saved_checkpoint)
        }
        None => (None, None),
    };
    let (checkpoint, should_resnapshot) = job.resume(saved_checkpoint, args.resnapshot)?;
    let out_file = args.out.as_deref().map(|path| ResumableFile::open(path, checkpoint.bytes)).transpose()?;
    let into_spool = match &state {
        Some(state) => {
            let into = args.into.clone().accepting_gaps(should_resnapshot || job.capture.accept_gaps);
            into.open(&state.path, &state.lock, &checkpoint, &stop)?
        }
        None => None,
    };
    if checkpoint.done {
        cli::verbose("the snapshot is complete; remove the state to start over");
        let delivery_result = into_spool
            .map_or(Ok(()), |into_spool| batch_options::finish(into_spool, &checkpoint, &stop, false));
        return delivery_result.map(|()| Answer::Yes);
    }
    let acks = args.ack.then(|| Acks::starting_at(checkpoint.rows));
    let mut extractor = Extractor {
        args,
        context: job.context(),
        out,
        out_file,
        into_spool,
        state,
        checkpoint,
        acks,
        counts,
        source_columns: None,
        unsaved_rows: 0,
        stop,
        started_at,
        metrics_written_at: started_at,
    };
    let extract_result = if job.mode == Mode::Cdc {
        extractor.capture_changes(job)
    } else {
        extractor.read_table(job).map(|()| Answer::Yes)
    };
    let is_unbounded = job.mode == Mode::Cdc && args.until.is_none();
    let delivery_result = extractor.into_spool.take().map_or(Ok(()), |into_spool| {
        batch_options::finish(into_spool, &extractor.checkpoint, &extractor.stop, is_unbounded)
    });
    match (extract_result, delivery_result) {
        (Err(error), Err(delivery_error)) => {
            cli::warn(delivery_error.to_string());
            Err(error)
        }
        (extract_result, delivery_result) => {
            extract_result.and_then(|answer| delivery_result.map(|()| answer))
        }
    }
}

const SPOOL_CONTEXT: &str = "keeping rows for --into";

/// Copies rows from the database to the output, and checkpoints the progress.
struct Extractor<'a> {
    args: &'a Args,
    /// The context that prefixes error messages.
    context: String,
    out: &'a mut Out,
    out_file: Option<ResumableFile>,
    into_spool: Option<Spool>,
    state: Option<State>,
    checkpoint: Checkpoint,
    acks: Option<Acks>,
    counts: &'a mut Counts,
    /// The columns that the spool was last given.
    source_columns: Option<SourceColumns>,
    /// The number of rows delivered since the last checkpoint.
    unsaved_rows: u64,
    stop: Arc<StopSignal>,
    started_at: Instant,
    metrics_written_at: Instant,
}

impl Extractor<'_> {
    /// Reads a table to its end, in snapshot or incremental mode.
    fn read_table(&mut self, job: &Job) -> cli::Result<()> {
        let mut reader =
            job.open_table(&mut self.checkpoint, self.state.is_some(), WaitPolicy::until_stop(&self.stop))?;
        self.describe_rows(reader.source_columns())?;
        self.counts.null_cursor_column = with_hint(&self.context, reader.find_null_cursor_column())?;
        let read_result = self.read_batches(job, &mut reader);
        if self.unsaved_rows > 0 && !self.out.is_closed() {
            self.save_with_overlap(&reader)?;
        }
        if self.state.is_some() {
            job.warn_if_cursor_in_future(&self.checkpoint);
        }
        read_result
    }

    /// Tells the commands of `--into` the columns of the next rows. Another key starts another batch.
    fn describe_rows(&mut self, columns: &SourceColumns) -> cli::Result<()> {
        remember_key(&mut self.checkpoint, &columns.key);
        if let Some(spool) =
            self.into_spool.as_mut().filter(|_| self.source_columns.as_ref() != Some(columns))
        {
            if self
                .source_columns
                .as_ref()
                .is_some_and(|last| !database::is_same_key(&last.key, &columns.key))
            {
                spool.seal_if_marked(&self.checkpoint).context(SPOOL_CONTEXT)?;
            }
            let mut former_keys = self.checkpoint.former_keys.clone();
            former_keys.retain(|key| !database::is_same_key(key, &columns.key));
            columns::set_variable(spool, &SourceColumns { former_keys, ..columns.clone() })?;
            self.source_columns = Some(columns.clone());
        }
        Ok(())
    }

    fn read_batches(&mut self, job: &Job, reader: &mut Reader) -> cli::Result<()> {
        let context = self.context.clone();
        let mut batch = Batch::default();
        loop {
            let has_more = with_hint(&context, reader.next_batch(&mut batch))?;
            self.deliver(&batch)?;
            if self.out.is_closed() {
                return Ok(());
            }
            job.advance(&mut self.checkpoint, &batch, has_more)?;
            self.unsaved_rows += batch.rows;
            let overlap_rows = reader.overlap().map_or(0, Overlap::rows) as u64;
            if !has_more || is_checkpoint_due(self.unsaved_rows, overlap_rows) {
                self.save_with_overlap(reader)?;
            }
            if self.into_spool.as_ref().is_some_and(|into| !into.is_open()) {
                return Ok(());
            }
            if !has_more {
                self.close_stdout()?;
                return self.wait_for_acks();
            }
            self.throttle();
            if self.stop.is_requested() {
                return Err(Error::unavailable(context, self.stop.reason()));
            }
        }
    }

    /// Saves the checkpoint, with the rows that the reader has seen within the `--overlap` period.
    fn save_with_overlap(&mut self, reader: &Reader) -> cli::Result<()> {
        self.unsaved_rows = 0;
        self.checkpoint.seen = reader.overlap().map_or_default(Overlap::seen);
        self.save_checkpoint()
    }

    /// Delivers the existing rows and then the changes, until a signal arrives or `--until now` is reached.
    fn capture_changes(&mut self, job: &Job) -> cli::Result {
        let context = self.context.clone();
        let mut changes = job.open_changes(&self.checkpoint, WaitPolicy::until_stop(&self.stop))?;
        if changes.needs_snapshot() {
            // Save the state first, to record that a slot created from here on belongs to this job.
            self.checkpoint.log = Some(LogPosition::default());
            match (&mut self.into_spool, &self.state) {
                (Some(into), _) => into.seal(&self.checkpoint).context(SPOOL_CONTEXT)?,
                (None, Some(state)) => state.save(&self.checkpoint)?,
                (None, None) => {}
            }
        }
        let mut batch = Batch::default();
        loop {
            let status = match changes.next_batch(&mut batch) {
                Err(error) if error.code == Some("interrupted") => return self.interrupted_result(),
                status => with_hint(&context, status)?,
            };
            self.describe_rows(changes.source_columns())?;
            self.deliver(&batch)?;
            if self.out.is_closed() {
                return Ok(Answer::Yes);
            }
            if status == PollStatus::End {
                self.close_stdout()?;
            }
            if let Some(position) = batch.log_position.take() {
                self.checkpoint.log = Some(position.clone());
                self.checkpoint.columns = changes.columns().to_vec();
                self.checkpoint.key = changes.key().map(<[_]>::to_vec);
                // A slot repeats its changes until they are confirmed, and never after that. So they are saved at
                // once, even if their batch stays open.
                match &mut self.into_spool {
                    Some(into) => into.mark_durable(&self.checkpoint).context(SPOOL_CONTEXT)?,
                    None => self.save_checkpoint()?,
                }
                self.wait_for_acks()?;
                with_hint(&context, changes.confirm(&position))?;
            } else if let Some(into) = &mut self.into_spool {
                into.seal_if_due(&self.checkpoint).context(SPOOL_CONTEXT)?;
            }
            if self.into_spool.as_ref().is_some_and(|into| !into.is_open()) {
                return Ok(Answer::Yes);
            }
            match status {
                PollStatus::End => return Ok(Answer::Yes),
                PollStatus::OverLimit(bytes) => {
                    cli::warn_with_hint(
                        format!(
                            "{context}: slot_bytes: all changes are read, but the database still keeps {bytes} bytes of its log"
                        ),
                        "an open transaction keeps it: see pg_stat_activity",
                    );
                    return Ok(Answer::No);
                }
                PollStatus::More => self.throttle(),
                PollStatus::Idle => drop(self.stop.sleep(changes.idle_pause())),
            }
            if self.stop.is_requested() {
                return self.interrupted_result();
            }
        }
    }

    /// Returns the result of an interrupted change capture; without `--until`, a signal is its normal end.
    /// The next run truncates or repeats the rows after the last complete transaction.
    fn interrupted_result(&self) -> cli::Result {
        let has_log_position = self.checkpoint.log.as_ref().is_some_and(|position| position.at.is_some());
        if has_log_position && self.args.until.is_none() && !self.stop.is_timed_out() {
            return Ok(Answer::Yes);
        }
        Err(Error::unavailable(&self.context, self.stop.reason()))
    }

    /// Sleeps as long as needed to stay within `--rate`.
    fn throttle(&self) {
        if let Some(rate) = self.args.rate {
            let target_elapsed =
                Duration::from_secs_f64(rows_to_f64(self.counts.delivered_rows) / f64::from(rate));
            self.stop.sleep(target_elapsed.saturating_sub(self.started_at.elapsed()));
        }
    }

    /// Writes a batch to the output. With a state file, waits until the rows are on disk or have been read.
    fn deliver(&mut self, batch: &Batch) -> cli::Result<()> {
        if self.metrics_written_at.elapsed() >= METRICS_INTERVAL {
            self.metrics_written_at = Instant::now();
            // The closing write reports a failure.
            _ = self.args.metrics.write(&self.counts.metrics());
        }
        for warning in &batch.warnings {
            cli::warn_with_hint(format!("{}: {}", self.context, warning.message), &warning.hint);
        }
        if let Some(into) = &mut self.into_spool {
            into.write(&batch.lines, batch.rows).context(SPOOL_CONTEXT)?;
        } else if let Some(file) = &mut self.out_file {
            file.write(&batch.lines)?;
            if self.state.is_some() {
                file.sync()?;
            } else {
                file.flush()?;
            }
        } else {
            self.out.write_rows(&batch.lines)?;
            self.out.flush()?;
            // Rows left in the pipe by a reader that exits are not delivered.
            if self.state.is_some() && self.acks.is_none() {
                self.out.wait_until_consumed()?;
            }
        }
        self.counts.delivered_rows += batch.rows;
        self.counts.duplicate_rows += batch.duplicates;
        self.checkpoint.rows += batch.rows;
        self.checkpoint.bytes += batch.lines.len() as u64;
        Ok(())
    }

    /// Saves the checkpoint of the delivered rows. `--into` defers that until its batch is due.
    fn save_checkpoint(&mut self) -> cli::Result<()> {
        if let Some(into) = &mut self.into_spool {
            return into.mark(&self.checkpoint).map(drop).context(SPOOL_CONTEXT);
        }
        let Some(state) = &mut self.state else { return Ok(()) };
        match &mut self.acks {
            None => state.save(&self.checkpoint)?,
            Some(acks) => {
                state.save_after_ack(self.checkpoint.clone());
                if let Some(rows) = acks.read(&self.stop, false)? {
                    state.acknowledge(rows)?;
                }
            }
        }
        Ok(())
    }

    /// With `--ack`, closes standard output, so that the consumer sees the end before this run waits for it.
    fn close_stdout(&self) -> cli::Result<()> {
        if self.acks.is_none() {
            return Ok(());
        }
        let context = "closing standard output";
        let dev_null = std::fs::File::options().write(true).open("/dev/null").context(context)?;
        nix::unistd::dup2_stdout(dev_null).unavailable(context)
    }

    /// Waits until every row is acknowledged, a signal arrives or the deadline passes.
    fn wait_for_acks(&mut self) -> cli::Result<()> {
        let (Some(acks), Some(state)) = (&mut self.acks, &mut self.state) else { return Ok(()) };
        let context = "waiting for acknowledgements";
        while let Some(rows) = state.awaited_rows() {
            let acked_rows = acks.read(&self.stop, true)?;
            state.acknowledge(acked_rows.unwrap_or_default())?;
            let (is_closed, is_stopped) = (acks.is_closed(), self.stop.is_requested());
            if state.awaited_rows().is_some() && (is_closed || is_stopped) {
                let acked_rows = acked_rows.unwrap_or_default();
                let reason = if is_closed { "partial: the reader left" } else { self.stop.reason() };
                return Err(Error::unavailable(
                    context,
                    format!("{reason}; {acked_rows} of {rows} rows are confirmed"),
                )
                .hint("the next run sends the others again"));
            }
        }
        Ok(())
    }
}

/// Whether a checkpoint is due. The more rows of the `--overlap` period it lists, the less often it is
/// written, so that writing it costs no more than reading the rows.
fn is_checkpoint_due(unsaved_rows: u64, overlap_rows: u64) -> bool {
    unsaved_rows >= overlap_rows / 4
}

#[expect(clippy::cast_precision_loss, reason = "2^53 rows are enough")]
fn rows_to_f64(rows: u64) -> f64 {
    rows as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoint_writes_grow_linearly_with_rows_of_one_timestamp() {
        let lines_written = |rows: u64| {
            let (mut unsaved_rows, mut lines) = (0, 0);
            for overlap_rows in (500..=rows).step_by(500) {
                unsaved_rows += 500;
                if is_checkpoint_due(unsaved_rows, overlap_rows) {
                    (unsaved_rows, lines) = (0, lines + overlap_rows);
                }
            }
            lines
        };
        for rows in [4000, 32_000, 256_000] {
            assert!(lines_written(rows) <= 10 * rows, "{} lines for {rows} rows", lines_written(rows));
        }
    }
}

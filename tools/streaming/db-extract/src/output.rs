//! Writes rows to standard output, a file or the commands of `--into`, and then the checkpoint that covers them.

use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::sync::Arc;
use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Context, Error, Out, ResumableFile};
use database::{Batch, WaitPolicy, Warning};
use process::StopSignal;
use streaming_records::{Checkpoint, SourceColumns};

use crate::ack::Acks;
use crate::run::Counts;
use crate::state::State;
use crate::{Args, columns};

const METRICS_INTERVAL: Duration = Duration::from_secs(10);
const SPOOL_CONTEXT: &str = "keeping rows for --into";

/// Where the rows go.
pub(crate) enum Destination {
    /// Standard output of a run without a state, or `/dev/null`.
    Stdout,
    /// Standard output that is a regular file, which can be synced.
    StdoutFile(File),
    /// Standard output, whose reader confirms the rows.
    Acknowledged(Acks),
    File(ResumableFile),
    Commands(Box<Spool>),
}

impl Destination {
    /// Returns standard output for a run with a state. Fails if rows could be lost after they were written there.
    pub(crate) fn safe_stdout() -> cli::Result<Self> {
        let context = "checking standard output";
        let file = File::from(std::io::stdout().as_fd().try_clone_to_owned().context(context)?);
        let metadata = file.metadata().context(context)?;
        if metadata.is_file() {
            return Ok(Self::StdoutFile(file));
        }

        let is_null =
            |null: std::fs::Metadata| metadata.file_type().is_char_device() && null.rdev() == metadata.rdev();
        if std::fs::metadata("/dev/null").is_ok_and(is_null) {
            return Ok(Self::Stdout);
        }

        Err(Error::invalid(
            "reading arguments",
            "with --state, standard output must be a file: the next run would skip the rows of a reader that fails",
        )
        .hint("give the reader as --into 'COMMAND', or use --out FILE or --ack; to only look at rows, leave out --state"))
    }
}

pub(crate) fn count_lines(lines: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', lines).count() as u64
}

pub(crate) struct Output<'a> {
    args: &'a Args,
    /// The context that prefixes messages.
    context: String,
    out: &'a mut Out,
    destination: Destination,
    state: Option<State>,
    /// Its `rows` and `bytes` count what was delivered.
    pub(crate) checkpoint: Checkpoint,
    pub(crate) counts: &'a mut Counts,
    /// The columns that the spool was last given.
    source_columns: Option<SourceColumns>,
    pub(crate) stop: Arc<StopSignal>,
    started_at: Instant,
    metrics_written_at: Instant,
}

/// The destination of a run, with its progress so far.
pub(crate) struct Target {
    pub(crate) destination: Destination,
    pub(crate) state: Option<State>,
    pub(crate) checkpoint: Checkpoint,
}

impl<'a> Output<'a> {
    pub(crate) fn new(
        args: &'a Args,
        context: String,
        target: Target,
        out: &'a mut Out,
        counts: &'a mut Counts,
        stop: Arc<StopSignal>,
    ) -> Self {
        let Target { destination, state, checkpoint } = target;
        let now = Instant::now();
        Self {
            args,
            context,
            out,
            destination,
            state,
            checkpoint,
            counts,
            source_columns: None,
            stop,
            started_at: now,
            metrics_written_at: now,
        }
    }

    pub(crate) fn wait_policy(&self) -> WaitPolicy {
        WaitPolicy::until_stop(&self.stop)
    }

    /// Fails after a signal, or at the deadline.
    pub(crate) fn check_not_stopped(&self) -> cli::Result<()> {
        if self.stop.is_requested() {
            return Err(Error::unavailable(&self.context, self.stop.reason()));
        }
        Ok(())
    }

    /// Whether the reader of standard output has left.
    pub(crate) fn is_closed(&self) -> bool {
        self.out.is_closed()
    }

    /// Whether the reader has not confirmed all rows of `--ack`.
    pub(crate) fn awaits_acks(&self) -> bool {
        self.state.as_ref().is_some_and(|state| state.awaited_rows().is_some())
    }

    /// Whether the commands of `--into` take no further rows.
    pub(crate) fn has_failed_commands(&self) -> bool {
        matches!(&self.destination, Destination::Commands(spool) if !spool.is_open())
    }

    pub(crate) fn warn(&self, warning: &Warning) {
        cli::warn_with_hint(format!("{}: {}", self.context, warning.message), &warning.hint);
    }

    /// Sleeps as long as needed to stay within `--rate`.
    #[expect(clippy::cast_precision_loss, reason = "2^53 rows are enough")]
    pub(crate) fn throttle(&self) {
        if let Some(rate) = self.args.rate {
            let target_elapsed = Duration::from_secs_f64(self.counts.delivered_rows as f64 / f64::from(rate));
            self.stop.sleep(target_elapsed.saturating_sub(self.started_at.elapsed()));
        }
    }

    /// Tells the commands of `--into` the columns of the next rows. Another key starts another batch.
    pub(crate) fn describe_rows(&mut self, columns: &SourceColumns) -> cli::Result<()> {
        database::remember_key(&mut self.checkpoint, &columns.key);
        let Destination::Commands(spool) = &mut self.destination else { return Ok(()) };
        match &self.source_columns {
            Some(last) if last == columns => return Ok(()),
            Some(last) if !database::is_same_key(&last.key, &columns.key) => {
                spool.seal_if_marked(&self.checkpoint).context(SPOOL_CONTEXT)?;
            }
            _ => {}
        }

        let mut former_keys = self.checkpoint.former_keys.clone();
        former_keys.retain(|key| !database::is_same_key(key, &columns.key));
        columns::set_variable(spool, &SourceColumns { former_keys, ..columns.clone() })?;
        self.source_columns = Some(columns.clone());
        Ok(())
    }

    pub(crate) fn deliver_batch(&mut self, batch: &Batch) -> cli::Result<()> {
        for warning in &batch.warnings {
            self.warn(warning);
        }
        self.deliver(&batch.lines, batch.rows)?;
        self.counts.duplicate_rows += batch.duplicates;
        Ok(())
    }

    /// Writes rows. With a state, those for a file are on disk afterwards.
    pub(crate) fn deliver(&mut self, lines: &[u8], rows: u64) -> cli::Result<()> {
        if self.metrics_written_at.elapsed() >= METRICS_INTERVAL {
            self.metrics_written_at = Instant::now();
            // The closing write reports a failure.
            _ = self.args.metrics.write(&self.counts.metrics());
        }

        match &mut self.destination {
            Destination::Commands(spool) => spool.write(lines, rows).context(SPOOL_CONTEXT)?,
            Destination::File(file) => {
                file.write(lines)?;
                if self.state.is_some() {
                    file.sync()?;
                } else {
                    file.flush()?;
                }
            }
            stdout => {
                self.out.write_rows(lines)?;
                self.out.flush()?;
                if let Destination::StdoutFile(file) = stdout {
                    file.sync_data().unavailable("writing standard output")?;
                }
            }
        }

        self.counts.delivered_rows += rows;
        self.checkpoint.rows += rows;
        self.checkpoint.bytes += lines.len() as u64;
        Ok(())
    }

    /// Saves the checkpoint. `--into` defers that until its batch is due, and `--ack` until the rows are confirmed.
    pub(crate) fn save(&mut self) -> cli::Result<()> {
        let Some(state) = &mut self.state else { return Ok(()) };
        match &mut self.destination {
            Destination::Commands(spool) => spool.mark(&self.checkpoint).map(drop).context(SPOOL_CONTEXT),
            Destination::Acknowledged(acks) => {
                state.save_after_ack(self.checkpoint.clone());
                acks.read(&self.stop, false)?.map_or(Ok(()), |rows| state.acknowledge(rows))
            }
            _ => state.save(&self.checkpoint),
        }
    }

    /// Saves the checkpoint before it returns, even if the batch of `--into` stays open.
    pub(crate) fn save_durably(&mut self) -> cli::Result<()> {
        if let Destination::Commands(spool) = &mut self.destination {
            return spool.mark_durable(&self.checkpoint).context(SPOOL_CONTEXT);
        }
        self.save()?;
        self.wait_for_acks()
    }

    /// Saves a checkpoint that covers no new rows, and ends the batch of `--into`.
    pub(crate) fn save_and_seal(&mut self) -> cli::Result<()> {
        match (&mut self.destination, &self.state) {
            (Destination::Commands(spool), _) => spool.seal(&self.checkpoint).context(SPOOL_CONTEXT),
            (_, Some(state)) => state.save(&self.checkpoint),
            (_, None) => Ok(()),
        }
    }

    /// Ends the batch of `--into` if it is old enough.
    pub(crate) fn seal_if_due(&mut self) -> cli::Result<()> {
        if let Destination::Commands(spool) = &mut self.destination {
            spool.seal_if_due(&self.checkpoint).context(SPOOL_CONTEXT)?;
        }
        Ok(())
    }

    /// With `--ack`, closes standard output, so that the consumer sees the end before this run waits for it.
    pub(crate) fn close_stdout(&self) -> cli::Result<()> {
        if !matches!(self.destination, Destination::Acknowledged(_)) {
            return Ok(());
        }
        let context = "closing standard output";
        let dev_null = File::options().write(true).open("/dev/null").context(context)?;
        nix::unistd::dup2_stdout(dev_null).unavailable(context)
    }

    /// Waits until every row is acknowledged, a signal arrives or the deadline passes.
    pub(crate) fn wait_for_acks(&mut self) -> cli::Result<()> {
        let (Destination::Acknowledged(acks), Some(state)) = (&mut self.destination, &mut self.state) else {
            return Ok(());
        };

        while let Some(rows) = state.awaited_rows() {
            let acked_rows = acks.read(&self.stop, true)?.unwrap_or_default();
            state.acknowledge(acked_rows)?;

            if state.awaited_rows().is_some() && (acks.is_closed() || self.stop.is_requested()) {
                let reason = if acks.is_closed() { "partial: the reader left" } else { self.stop.reason() };
                let message = format!("{reason}; {acked_rows} of {rows} rows are confirmed");
                return Err(Error::unavailable("waiting for acknowledgements", message)
                    .hint("the next run sends the others again"));
            }
        }

        Ok(())
    }

    /// Hands the remaining batches to the commands of `--into`.
    pub(crate) fn finish(self, is_unbounded: bool) -> cli::Result<()> {
        let Destination::Commands(spool) = self.destination else { return Ok(()) };
        batch_options::finish(*spool, &self.checkpoint, &self.stop, is_unbounded)
    }
}

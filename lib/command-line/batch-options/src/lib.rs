//! The `--into` options, with which a source pipes batches of rows into other commands.
//!
//! [`IntoArgs::open`] resumes the spool of an earlier run, and [`finish`] drains it. A batch that a command
//! has not acknowledged stays on disk for the next run. A source that follows a log uses both through [`Sink`].

mod loss;
mod sink;

use std::path::Path;
use std::sync::Arc;

use batch_spool::{Buffering, CommandFailure, DeliverySummary, Pipeline, SpoolSettings};
use cli::{Context, Error, Result};
use fault::{Fault, FaultKind};
use process::StopSignal;
use serde::Serialize;
use values::units::{Size, Span};

pub use batch_spool::Spool;
pub use loss::{LastLoss, load_or_reset, take_loss};
pub use sink::Sink;

/// The commands that receive the rows, and the batch limits. The source must have a `--state` option.
#[derive(Clone, Debug, clap::Args)]
pub struct IntoArgs {
    /// Pipe the rows into COMMAND; rows it did not take are sent again. If repeated, each command gets all rows
    #[arg(long = "into", id = "into", value_name = "COMMAND", requires = "state")]
    commands: Vec<Pipeline>,
    /// Send a batch when it reaches this size
    #[arg(long, value_name = "SIZE", default_value = "64MiB", requires = "into")]
    roll_bytes: Size,
    /// Send a batch when its first row is this old
    #[arg(long, value_name = "TIME", default_value = "10s", requires = "into")]
    roll_age: Span,
}

/// The `--into` options of a source of logs, which reads on while its commands fail.
#[derive(Clone, Debug, clap::Args)]
pub struct ShipperArgs {
    #[command(flatten)]
    into: IntoArgs,
    /// Stop reading when this much waits for --into [default: 1GiB, or 16 times --roll-bytes if that is more]
    #[arg(long, value_name = "SIZE", requires = "into")]
    max_spool_bytes: Option<Size>,
}

/// The default size limit of a shipper's spool.
pub const DEFAULT_SPOOL_BYTES: u64 = 1 << 30;

impl ShipperArgs {
    /// Returns whether `--into` was given.
    pub fn is_enabled(&self) -> bool {
        self.into.is_enabled()
    }

    /// As [`IntoArgs::open`]. A source that `is_endless` retries failed deliveries.
    ///
    /// # Errors
    /// As [`IntoArgs::open`].
    pub fn open(
        &self,
        (state, lock): (&Path, &files::Lock),
        source: &impl Serialize,
        stop: &Arc<StopSignal>,
        is_endless: bool,
    ) -> Result<Option<Spool>> {
        let default_bytes = DEFAULT_SPOOL_BYTES.max(self.into.roll_bytes.bytes.saturating_mul(16));
        let buffering = Buffering {
            max_bytes: self.max_spool_bytes.map_or(default_bytes, |size| size.bytes),
            report_retry: if is_endless { Some(report_retry) } else { None },
        };
        self.into.open_with(state, lock, source, stop, Some(buffering))
    }
}

/// Logs a failed delivery that is retried.
pub fn report_retry(CommandFailure { command, error }: &CommandFailure) {
    cli::warn(format!("handing over to {command}: {error}; trying again"));
}

impl IntoArgs {
    /// Returns whether `--into` was given.
    pub fn is_enabled(&self) -> bool {
        !self.commands.is_empty()
    }

    /// With `accepts_gaps`, lets the commands continue although their target lacks earlier batches.
    #[must_use]
    pub fn accepting_gaps(mut self, accepts_gaps: bool) -> Self {
        if accepts_gaps {
            for command in &mut self.commands {
                command.set_variable(cli::ACCEPT_GAPS_VARIABLE, "1");
            }
        }
        self
    }

    /// Opens the spool with the batches that earlier runs left, or returns `None` without `--into`. `source`
    /// is the source's current position.
    ///
    /// # Errors
    /// Fails if the state cannot be read, or if batches are pending and `--into` is not given.
    pub fn open(
        &self,
        state: &Path,
        lock: &files::Lock,
        source: &impl Serialize,
        stop: &Arc<StopSignal>,
    ) -> Result<Option<Spool>> {
        self.open_with(state, lock, source, stop, None)
    }

    fn open_with(
        &self,
        state: &Path,
        lock: &files::Lock,
        source: &impl Serialize,
        stop: &Arc<StopSignal>,
        buffering: Option<Buffering>,
    ) -> Result<Option<Spool>> {
        let context = "continuing from the state";
        if !self.is_enabled() {
            let (batches, rows) = batch_spool::pending_counts(state).context(context)?;
            if batches == 0 {
                return Ok(None);
            }
            let message = format!("{} for the command of --into", describe_pending(batches, rows));
            return Err(Error::invalid(context, message).hint("use --into again; --into cat prints them"));
        }

        let settings = SpoolSettings {
            commands: self.commands.clone(),
            max_batch_bytes: self.roll_bytes.bytes,
            max_batch_age: self.roll_age.into(),
            batch_id_variable: cli::BATCH_ID_VARIABLE,
            buffering,
        };
        Spool::open(state, lock, source, settings, Arc::clone(stop)).map(Some).context(context)
    }
}

/// Ends the input, waits for the commands, and reports undelivered batches. A source that runs until it is
/// stopped (`is_endless`) may leave batches for the next run.
///
/// # Errors
/// Fails if a command failed, with status 2 if a retry cannot help, or if a stop was requested before all
/// batches were delivered.
pub fn finish(spool: Spool, state: &impl Serialize, stop: &StopSignal, is_endless: bool) -> Result<()> {
    let DeliverySummary { mut failures, pending_batches, pending_rows, loss } =
        spool.finish(state).context("handing over")?;
    loss.inspect(loss::report);

    // The last failure decides the exit status; a retryable one takes precedence.
    failures.sort_by_key(|failure| failure.error.kind() == FaultKind::Unavailable);
    let last_failure = failures.pop();
    for CommandFailure { command, error } in failures {
        cli::warn(format!("handing over to {command}: {error}"));
    }

    let pending_note = format!("{} for the next run", describe_pending(pending_batches, pending_rows));
    let error = match last_failure {
        None if pending_batches == 0 => return Ok(()),
        None if is_endless && !stop.is_timed_out() => {
            cli::warn(pending_note);
            return Ok(());
        }
        None => Error::unavailable("handing over", stop.reason()),
        Some(CommandFailure { command, error }) => {
            let context = format!("handing over to {command}");
            match error.kind() {
                FaultKind::Invalid => Error::invalid(context, error),
                FaultKind::Unavailable => Error::unavailable(context, error),
            }
        }
    };
    Err(if pending_batches > 0 { error.hint(pending_note) } else { error })
}

fn describe_pending(batches: usize, rows: u64) -> String {
    match batches {
        1 => format!("one batch ({rows} rows) is waiting"),
        _ => format!("{batches} batches ({rows} rows) are waiting"),
    }
}

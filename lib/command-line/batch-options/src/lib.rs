//! The `--into` options, with which a source pipes batches of rows into other commands.
//!
//! [`IntoArgs::open`] resumes the spool of an earlier run, and [`finish`] drains it. A batch that a command
//! has not acknowledged stays on disk for the next run. A source that follows a log uses both through [`Sink`].

mod loss;
mod sink;

use std::path::{Path, PathBuf};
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
    #[arg(skip)]
    accepts_gaps: bool,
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
    pub fn accepting_gaps(self, accepts_gaps: bool) -> Self {
        Self { accepts_gaps, ..self }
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

        // A target that lacks earlier rows gets them again, and then they are no duplicates.
        let memory = memory_directory(state).context(context)?;
        let starts_over = self.accepts_gaps || !state.exists();
        if starts_over && memory.exists() {
            std::fs::remove_dir_all(&memory).context(format!("removing {}", memory.display()))?;
        }

        let settings = SpoolSettings {
            commands: self.commands_with_variables(&memory),
            max_batch_bytes: self.roll_bytes.bytes,
            max_batch_age: self.roll_age.into(),
            batch_id_variable: cli::BATCH_ID_VARIABLE,
            buffering,
        };
        Spool::open(state, lock, source, settings, Arc::clone(stop)).map(Some).context(context)
    }

    fn commands_with_variables(&self, memory: &Path) -> Vec<Pipeline> {
        let mut commands = self.commands.clone();
        for command in &mut commands {
            command.set_variable(cli::BATCH_MEMORY_VARIABLE, &memory.to_string_lossy());
            if self.accepts_gaps {
                command.set_variable(cli::ACCEPT_GAPS_VARIABLE, "1");
            }
        }
        commands
    }
}

/// Returns the value of [`cli::BATCH_MEMORY_VARIABLE`]. It is absolute, since a command may change its directory.
fn memory_directory(state: &Path) -> std::io::Result<PathBuf> {
    Ok(std::path::absolute(state)?.with_added_extension("memory"))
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

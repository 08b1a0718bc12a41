//! The options of sources that hand their rows over to commands.

use std::path::Path;
use std::sync::Arc;

use batch_spool::{CommandFailure, DeliverySummary, Pipeline, Spool, SpoolSettings};
use cli::{Context, Error, Result};
use fault::{Fault, FaultKind};
use process::StopSignal;
use serde::Serialize;
use units::{Size, Span};

/// What rows are handed over to. The source has an option `--state`.
#[derive(Clone, Debug, clap::Args)]
pub struct Into {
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

impl Into {
    /// Whether there is a command.
    pub fn is_asked(&self) -> bool {
        !self.commands.is_empty()
    }

    /// Begins with what earlier runs left; none if there is no `--into`. `source` is what the state holds.
    ///
    /// # Errors
    /// Fails if the state cannot be read, or batches wait and nobody is named to take them.
    pub fn open(
        &self,
        state: &Path,
        lock: &files::Lock,
        source: &impl Serialize,
        stop: &Arc<StopSignal>,
    ) -> Result<Option<Spool>> {
        let doing = "continuing from the state";
        if !self.is_asked() {
            let (batches, rows) = batch_spool::pending_counts(state).context(doing)?;
            if batches == 0 {
                return Ok(None);
            }
            let why = format!("{} for the command of --into", waiting(batches, rows));
            return Err(Error::invalid(doing, why).hint("use --into again; --into cat prints them"));
        }
        let settings = SpoolSettings {
            commands: self.commands.clone(),
            max_batch_bytes: self.roll_bytes.bytes,
            max_batch_age: self.roll_age.into(),
            batch_id_variable: cli::BATCH_ID_VARIABLE,
        };
        let source = serde_json::to_value(source).invalid(doing)?;
        Spool::open(state, lock, source, settings, Arc::clone(stop)).map(Some).context(doing)
    }
}

/// Nothing more comes: waits for the commands, and tells what became of the rows. What ends only when
/// it is told to (`endless`) may leave some for the next run.
///
/// # Errors
/// Fails if a command did, with status 2 if trying again changes nothing, or if the end was asked for
/// before all was taken.
pub fn finish(handover: Spool, state: &impl Serialize, stop: &StopSignal, endless: bool) -> Result<()> {
    let DeliverySummary { mut failures, pending_batches, pending_rows } =
        handover.finish(state).context("handing over")?;
    // The status is that of one that another try could help.
    failures.sort_by_key(|failure| failure.error.kind() == FaultKind::Unavailable);
    let last = failures.pop();
    for CommandFailure { command, error } in failures {
        cli::warn(format!("handing over to {command}: {error}"));
    }
    let left = format!("{} for the next run", waiting(pending_batches, pending_rows));
    let error = match last {
        None if pending_batches == 0 => return Ok(()),
        None if endless && !stop.is_timed_out() => {
            cli::warn(left);
            return Ok(());
        }
        None => Error::unavailable("handing over", stop.reason()),
        Some(CommandFailure { command, error }) => {
            let doing = format!("handing over to {command}");
            match error.kind() {
                FaultKind::Invalid => Error::invalid(doing, error),
                FaultKind::Unavailable => Error::unavailable(doing, error),
            }
        }
    };
    Err(if pending_batches > 0 { error.hint(left) } else { error })
}

fn waiting(batches: usize, rows: u64) -> String {
    match batches {
        1 => format!("one batch ({rows} rows) is waiting"),
        _ => format!("{batches} batches ({rows} rows) are waiting"),
    }
}

//! Opens the state and the output, and runs the job in its mode.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use cli::{Answer, Context, Out, ResumableFile};
use database::WaitPolicy;
use process::StopSignal;

use crate::ack::Acks;
use crate::job::Job;
use crate::output::{Destination, Output, Target};
use crate::state::State;
use crate::{Args, Mode, changes, columns, rows};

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
        let read_rows = self.read_rows();
        write!(f, "{read_rows} in = {delivered_rows} out + {duplicate_rows} filtered (given before)")
    }
}

impl Counts {
    fn read_rows(&self) -> u64 {
        self.delivered_rows + self.duplicate_rows
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 3] {
        [
            ("db_extract_in_total", "Rows read.", self.read_rows() as f64),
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
    let deadline = args.timeout.and_then(|limit| Instant::now().checked_add(limit.into()));
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline));
    let stop = Arc::new(stop.context("catching signals")?);

    if let Some(form) = args.describe {
        return columns::describe(job, form, WaitPolicy::until_stop(&stop), out);
    }

    let target = open_target(job, args, &stop)?;
    let mut output = Output::new(args, job.context(), target, out, counts, stop);
    let read_result = read(job, args, &mut output);

    // The output is finished after a failure too. The error of reading then ends the run.
    let is_unbounded = job.mode == Mode::Cdc && args.until.is_none();
    if let Err(delivery_error) = output.finish(is_unbounded) {
        if read_result.is_ok() {
            return Err(delivery_error);
        }
        cli::warn(delivery_error.to_string());
    }

    read_result
}

/// Passes the rows or changes to the output.
fn read(job: &Job, args: &Args, output: &mut Output) -> cli::Result {
    if output.checkpoint.done {
        cli::verbose("the snapshot is complete; remove the state to start over");
        return Ok(Answer::Yes);
    }

    if job.mode == Mode::Cdc {
        changes::capture(job, args, output)
    } else if args.state.is_some() {
        rows::read_new(job, output)
    } else {
        rows::read_all(job, output)
    }
}

/// Opens the state, and the destination at the state's position.
fn open_target(job: &Job, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<Target> {
    let (state, saved) = match &args.state {
        Some(path) => {
            let (state, saved) = State::open(path)?;
            (Some(state), saved)
        }
        None => (None, None),
    };
    let (checkpoint, should_resnapshot) = job.resume(saved, args.resnapshot)?;

    let into = args.into.clone().accepting_gaps(should_resnapshot || job.accept_gaps);
    let spool = match &state {
        Some(state) => into.open(&state.path, &state.lock, &checkpoint, stop)?,
        None => None,
    };

    let destination = if let Some(spool) = spool {
        Destination::Commands(Box::new(spool))
    } else if let Some(path) = &args.out {
        Destination::File(ResumableFile::open(path, checkpoint.bytes)?)
    } else if args.ack {
        Destination::Acknowledged(Acks::starting_at(checkpoint.rows))
    } else if state.is_some() {
        Destination::safe_stdout()?
    } else {
        Destination::Stdout
    };

    Ok(Target { destination, state, checkpoint })
}

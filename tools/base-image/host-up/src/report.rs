//! Collects the output of hosts that are handled at the same time, and prints it host by host.

use std::io::Write;
use std::ops::ControlFlow;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Out, Result};
use process::{ProcessExit, RunOptions};
use records::{Change, Finding};

/// Our commands have their own time limits.
const COMMAND_TIMEOUT: Duration = Duration::from_hours(24);

/// The records of a step, and the highest exit status.
#[derive(Default)]
pub(crate) struct Report {
    /// The standard output of the commands.
    output: Vec<u8>,
    pub(crate) changes: Vec<Change>,
    pub(crate) refusals: Vec<Finding>,
    pub(crate) status: u8,
}

impl Report {
    /// Runs one of our commands. Returns `Break` unless its status is 0.
    pub(crate) fn run(&mut self, command: &mut Command, input: String) -> Result<ControlFlow<()>> {
        let context = format!("running {}", command.get_program().display());
        let options = RunOptions { input: input.into_bytes(), ..RunOptions::with_timeout(COMMAND_TIMEOUT) };
        let output = process::run(command, &options).context(context)?;

        cli::Progress::make_room();
        _ = std::io::stderr().write_all(&output.stderr);
        self.output.extend(output.stdout);

        let status = match output.exit {
            ProcessExit::Code(0) => return Ok(ControlFlow::Continue(())),
            ProcessExit::Code(1) => 1,
            ProcessExit::Code(2) => 2,
            _ => 3,
        };
        self.status = self.status.max(status);
        Ok(ControlFlow::Break(()))
    }

    /// Logs an error that ends the work on one host.
    fn fail(&mut self, error: &Error) {
        match error.hint_text() {
            Some(hint) => cli::warn_with_hint(error.to_string(), hint),
            None => cli::warn(error.to_string()),
        }
        self.status = self.status.max(error.status());
    }

    /// Prints the records of a step, and takes over its status.
    pub(crate) fn print(&mut self, step: &Self, out: &mut Out) -> Result<()> {
        self.status = self.status.max(step.status);
        if !step.refusals.is_empty() || !step.changes.is_empty() {
            self.status = self.status.max(1);
        }

        for change in &step.changes {
            out.emit(change)?;
        }
        out.write_rows(&step.output)?;
        out.emit_findings(&step.refusals)?;
        out.flush()
    }
}

/// Like [`side_by_side`], for at most `batch_size` hosts at once.
pub(crate) fn in_batches<T: Copy + Send, R: Send>(
    hosts: &[T],
    batch_size: usize,
    total: &mut Report,
    out: &mut Out,
    step: impl Fn(T, &mut Report) -> Result<Option<R>> + Sync,
) -> Result<Vec<R>> {
    let mut results = Vec::new();
    for batch in hosts.chunks(batch_size) {
        results.extend(side_by_side(batch.to_vec(), total, out, &step)?);
    }
    Ok(results)
}

/// Runs a step for all hosts at once, and prints what each has reported. Returns the results of those that go on.
pub(crate) fn side_by_side<T: Send, R: Send>(
    hosts: Vec<T>,
    total: &mut Report,
    out: &mut Out,
    step: impl Fn(T, &mut Report) -> Result<Option<R>> + Sync,
) -> Result<Vec<R>> {
    let step = &step;
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for host in hosts {
            threads.push(scope.spawn(move || run_step(host, step)));
        }

        let mut results = Vec::new();
        for thread in threads {
            let (result, report) = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            total.print(&report, out)?;
            results.extend(result);
        }
        Ok(results)
    })
}

/// Runs a step for one host. Its failure goes into the report, so that the other hosts go on.
fn run_step<T, R>(host: T, step: impl Fn(T, &mut Report) -> Result<Option<R>>) -> (Option<R>, Report) {
    let mut report = Report::default();
    match step(host, &mut report) {
        Ok(result) => (result, report),
        Err(error) => {
            report.fail(&error);
            (None, report)
        }
    }
}

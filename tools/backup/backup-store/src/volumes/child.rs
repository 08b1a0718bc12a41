//! Runs a program for as long as the data demands, unless there is a reason to end it.

use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

use cli::{Context, Error, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time in which restic removes its lock after SIGINT.
const STOP_GRACE: Duration = Duration::from_secs(5);
const SHOWN_LINES: usize = 3;

/// Returns the reason for which a running program must end, if there is one.
pub(crate) type Abort<'a> = &'a dyn Fn() -> Option<String>;

/// A program that is ended if it is dropped before it has exited.
pub(crate) struct Running {
    context: String,
    pid: Pid,
    /// `None` once the program has exited.
    result: Option<Receiver<io::Result<Output>>>,
}

impl Running {
    /// Captures standard error, and standard output if the command has a pipe for it. Dropping the command here closes
    /// this process's copies of the pipes that it was given.
    pub(crate) fn start(mut command: Command, context: &str) -> Result<Self> {
        let program = command.get_program().display().to_string();
        let child: Child = match command.stderr(Stdio::piped()).spawn() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let error = Error::invalid(context, format!("{program} is not installed"));
                return Err(error.hint("run `cluster-up apply`"));
            }
            result => result.context(format!("starting {program}"))?,
        };

        let pid = Pid::from_raw(child.id().cast_signed());
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || sender.send(child.wait_with_output()));
        Ok(Self { context: context.to_owned(), pid, result: Some(receiver) })
    }

    /// Returns the output, whatever the exit status.
    pub(crate) fn wait(&mut self, abort: Abort) -> Result<Output> {
        while let Some(receiver) = &self.result {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Ok(output) => {
                    self.result = None;
                    return output.context(&self.context);
                }
                Err(RecvTimeoutError::Disconnected) => self.result = None,
                Err(RecvTimeoutError::Timeout) => {}
            }
            if let Some(reason) = abort() {
                return Err(Error::unavailable(&self.context, reason));
            }
        }

        Err(Error::unavailable(&self.context, "its result is lost"))
    }

    /// Returns the standard output of a program that must succeed.
    pub(crate) fn finish(mut self, abort: Abort) -> Result<Vec<u8>> {
        let output = self.wait(abort)?;
        if output.status.success() { Ok(output.stdout) } else { Err(self.failure(&output)) }
    }

    pub(crate) fn failure(&self, output: &Output) -> Error {
        let messages = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<_> = messages.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        let last_lines = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("; ");
        Error::unavailable(
            &self.context,
            if lines.is_empty() { output.status.to_string() } else { last_lines },
        )
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let Some(receiver) = self.result.take() else { return };
        if receiver.try_recv().is_ok() {
            return;
        }

        for signal in [Signal::SIGINT, Signal::SIGKILL] {
            kill(self.pid, signal).ok();
            if receiver.recv_timeout(STOP_GRACE).is_ok() {
                return;
            }
        }
    }
}

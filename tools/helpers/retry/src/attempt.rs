//! Runs the command once, until it exits or reaches its deadline.

use std::fmt;
use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use process::StopSignal;

/// One run of the retried command: its arguments, standard input and deadline.
pub(crate) struct Attempt<'a> {
    pub(crate) command: &'a [String],
    pub(crate) stdin_file: Option<&'a File>,
    pub(crate) should_stream: bool,
    pub(crate) deadline: Instant,
}

/// The way in which an attempt ended: the command exited, timed out or could not be started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Exited(ExitStatus),
    TimedOut,
    NotFound,
    NotExecutable,
}

/// Time that a command gets to exit after SIGTERM.
const TERM_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Time to wait after SIGKILL. The kernel may block the process, for example on an unreachable file server.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

impl Attempt<'_> {
    /// Runs the command. Returns its outcome and, unless it was streamed, its captured output.
    pub(crate) fn run(&self, stop: &StopSignal) -> Result<(Outcome, Option<File>)> {
        let stdout_file = if self.should_stream {
            None
        } else {
            Some(tempfile::tempfile().unavailable("making a temporary file")?)
        };

        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).stdin(match self.stdin_file {
            Some(file) => Stdio::from(file.try_clone().unavailable("rereading standard input")?),
            None => Stdio::null(),
        });
        if let Some(file) = &stdout_file {
            command.stdout(file.try_clone().unavailable("keeping output")?);
        }

        // A separate process group lets timeouts and signals reach the command's children too.
        let outcome = match process::spawn_group(&mut command, stop) {
            Ok(child) => self.wait(child, stop)?,
            Err(error) => {
                let context = format!("starting {}", self.command[0]);
                let (outcome, reason) = match error.raw_os_error().map(Errno::from_raw) {
                    Some(Errno::ENOENT) => (Outcome::NotFound, "no such command"),
                    Some(Errno::EACCES | Errno::EPERM) => (Outcome::NotExecutable, "permission denied"),
                    Some(Errno::ENOTDIR) => (Outcome::NotExecutable, "not a directory"),
                    Some(Errno::ENOEXEC) => {
                        (Outcome::NotExecutable, "neither a program nor a script with #!")
                    }
                    _ => return Err(error).unavailable(context),
                };
                cli::warn(format!("{context}: {reason}"));
                outcome
            }
        };
        Ok((outcome, stdout_file))
    }

    /// Waits for the command. At the deadline it gets SIGTERM, and a signal to this process is forwarded to it. Either
    /// starts a grace period, after which it gets SIGKILL. `deadline` below is the end of the current stage.
    fn wait(&self, mut child: Child, stop: &StopSignal) -> Result<Outcome> {
        let process_group = Pid::from_raw(i32::try_from(child.id()).unwrap_or(i32::MAX));
        let mut deadline = self.deadline;
        let mut timed_out = false;
        let mut signal_forwarded = false;
        let mut is_killed = false;

        loop {
            if let Some(status) = child.try_wait().unavailable("waiting for the command")? {
                return Ok(if timed_out { Outcome::TimedOut } else { Outcome::Exited(status) });
            }

            let now = Instant::now();
            if !signal_forwarded && let Some(signal) = stop.signal() {
                signal_forwarded = true;
                deadline = now + TERM_GRACE_PERIOD;
                signal_group(process_group, Signal::try_from(signal).unwrap_or(Signal::SIGTERM));
            } else if now >= deadline && is_killed {
                // Do not retry: another attempt would hang too while this one still runs.
                let reason = "it is still running after it was killed";
                return Err(Error::unavailable(format!("running {}", self.command[0]), reason));
            } else if now >= deadline && (signal_forwarded || timed_out) {
                is_killed = true;
                deadline = now + KILL_TIMEOUT;
                let _ = killpg(process_group, Signal::SIGKILL);
                let _ = child.kill();
            } else if now >= deadline {
                timed_out = true;
                deadline = now + TERM_GRACE_PERIOD;
                signal_group(process_group, Signal::SIGTERM);
            }

            if signal_forwarded {
                std::thread::sleep(POLL_INTERVAL);
            } else {
                stop.sleep(POLL_INTERVAL);
            }
        }
    }
}

/// Signals the command's process group, or only the command if it has left the group.
fn signal_group(group: Pid, signal: Signal) {
    if killpg(group, signal).is_err() {
        let _ = kill(group, signal);
    }
}

/// Interval at which a running command is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Outcome {
    /// Returns the exit status by shell conventions. A timeout is 3.
    pub(crate) fn status(self) -> u8 {
        match self {
            Self::TimedOut => 3,
            Self::NotFound => 127,
            Self::NotExecutable => 126,
            Self::Exited(status) => {
                let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
                u8::try_from(code).unwrap_or(u8::MAX)
            }
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimedOut => f.write_str("timed out"),
            other => write!(f, "status {}", other.status()),
        }
    }
}

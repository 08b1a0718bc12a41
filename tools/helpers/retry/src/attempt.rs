//! One attempt: the command started once, to its end or its limit.

use std::fmt;
use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use process::StopSignal;

/// What one attempt is given.
pub(crate) struct Attempt<'a> {
    pub(crate) command: &'a [String],
    pub(crate) input: Option<&'a File>,
    pub(crate) stream: bool,
    pub(crate) limit: Instant,
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Ended(ExitStatus),
    TimedOut,
    NotFound,
    NotExecutable,
}

/// How long a command may take to end after SIGTERM.
const GRACE: Duration = Duration::from_secs(5);

/// How long after SIGKILL: the kernel may hold it, such as on a file server that is gone.
const LAST_BREATH: Duration = Duration::from_secs(2);

impl Attempt<'_> {
    /// Runs it; gives its outcome and what it printed, unless that was passed on.
    pub(crate) fn run(&self, stop: &StopSignal) -> Result<(Outcome, Option<File>)> {
        let output = if self.stream {
            None
        } else {
            Some(tempfile::tempfile().unavailable("making a temporary file")?)
        };
        let mut command = Command::new(&self.command[0]);
        // A group of its own: time-outs and signals reach its children too.
        command.args(&self.command[1..]).process_group(0).stdin(match self.input {
            Some(file) => Stdio::from(file.try_clone().unavailable("rereading standard input")?),
            None => Stdio::null(),
        });
        if let Some(file) = &output {
            command.stdout(file.try_clone().unavailable("keeping output")?);
        }
        let outcome = match command.spawn() {
            Ok(child) => self.wait(child, stop)?,
            Err(error) => {
                let doing = format!("starting {}", self.command[0]);
                let (outcome, why) = match error.raw_os_error().map(Errno::from_raw) {
                    Some(Errno::ENOENT) => (Outcome::NotFound, "no such command"),
                    Some(Errno::EACCES | Errno::EPERM) => (Outcome::NotExecutable, "permission denied"),
                    Some(Errno::ENOTDIR) => (Outcome::NotExecutable, "not a directory"),
                    Some(Errno::ENOEXEC) => {
                        (Outcome::NotExecutable, "neither a program nor a script with #!")
                    }
                    _ => return Err(error).unavailable(doing),
                };
                cli::warn(format!("{doing}: {why}"));
                outcome
            }
        };
        Ok((outcome, output))
    }

    fn wait(&self, mut child: Child, stop: &StopSignal) -> Result<Outcome> {
        let group = Pid::from_raw(i32::try_from(child.id()).unwrap_or(i32::MAX));
        let mut limit = self.limit;
        let mut timed_out = false;
        let mut told = false;
        let mut killed = false;
        loop {
            if let Some(status) = child.try_wait().unavailable("waiting for the command")? {
                return Ok(if timed_out { Outcome::TimedOut } else { Outcome::Ended(status) });
            }
            let now = Instant::now();
            if let (false, Some(signal)) = (told, stop.signal()) {
                told = true;
                limit = now + GRACE;
                send(group, Signal::try_from(signal).unwrap_or(Signal::SIGTERM));
            } else if now >= limit && killed {
                // Another attempt would hang beside it.
                let why = "it is still running after it was killed";
                return Err(Error::unavailable(format!("running {}", self.command[0]), why));
            } else if now >= limit && (told || timed_out) {
                killed = true;
                limit = now + LAST_BREATH;
                let _ = killpg(group, Signal::SIGKILL);
                let _ = child.kill();
            } else if now >= limit {
                timed_out = true;
                limit = now + GRACE;
                send(group, Signal::SIGTERM);
            }
            if told {
                std::thread::sleep(TICK);
            } else {
                stop.sleep(TICK);
            }
        }
    }
}

/// To the command and its children; to it alone if it left its group.
fn send(group: Pid, signal: Signal) {
    if killpg(group, signal).is_err() {
        let _ = kill(group, signal);
    }
}

/// How often a running command is looked at.
const TICK: Duration = Duration::from_millis(5);

impl Outcome {
    /// The status as the shell counts it.
    pub(crate) fn status(self) -> u8 {
        match self {
            Self::TimedOut => 3,
            Self::NotFound => 127,
            Self::NotExecutable => 126,
            Self::Ended(status) => {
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

//! Commands of the shell, started with a batch and waited for.

use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use process::StopSignal;
use rustix::process::{PidfdFlags, pidfd_open};

use crate::error::Doing;
use crate::{Error, Pipeline, Result};

/// Once the end was asked for a command has so long to finish by itself, and again when it was told to.
const PATIENCE_MS: u16 = 3000;

/// A shell that tells of every command of a pipeline how it ended.
#[derive(Debug)]
pub(crate) struct Shell {
    program: &'static str,
    /// Where there is room for what commands make: beside the state.
    folder: PathBuf,
    /// The variable with the batch's name.
    variable: &'static str,
    pub(crate) stop: Arc<StopSignal>,
}

impl Shell {
    pub(crate) fn find(folder: PathBuf, variable: &'static str, stop: Arc<StopSignal>) -> Result<Self> {
        let knows = |program: &&str| {
            let mut command = Command::new(program);
            command.args(["-o", "pipefail", "-c", ":"]).stdin(Stdio::null()).stderr(Stdio::null());
            command.status().is_ok_and(|status| status.success())
        };
        let program = ["bash", "sh"].into_iter().find(knows).ok_or(Error::NoShell)?;
        Ok(Self { program, folder, variable, stop })
    }

    /// Gives a batch to a pipeline; well only if all of it has taken all of it.
    pub(crate) fn give(&self, pipeline: &Pipeline, id: &str, batch: File) -> Result<()> {
        let rows = match &pipeline.before {
            Some(words) => self.through(words, id, batch)?,
            None => batch,
        };
        if rows.metadata().doing("reading a batch")?.len() == 0 {
            // They took out all there was: nobody is bothered with nothing.
            return Ok(());
        }
        let mut child = self.start(&pipeline.last, id, &rows, Stdio::inherit())?;
        let status = self.wait(&mut child)?;
        judge(status, rows, "it")
    }

    /// What the commands before the last one make of a batch, once it is whole.
    fn through(&self, words: &str, id: &str, batch: File) -> Result<File> {
        let doing = "keeping what comes before the last command";
        let mut made = tempfile::tempfile_in(&self.folder).doing(doing)?;
        let mut child = self.start(words, id, &batch, Stdio::piped())?;
        // A pipe, as they would have: a file that two of them open would be written over.
        let pipe = child.stdout.take();
        thread::scope(|scope| {
            let copy = scope.spawn(|| pipe.map_or(Ok(0), |mut pipe| io::copy(&mut pipe, &mut made)));
            let ended = self.wait(&mut child);
            let copied = copy.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            judge(ended?, batch, "an earlier command of the pipe")?;
            copied.doing(doing)
        })?;
        made.rewind().doing(doing)?;
        Ok(made)
    }

    fn start(&self, words: &str, id: &str, rows: &File, out: Stdio) -> Result<Child> {
        let doing = || format!("starting {}", self.program);
        Command::new(self.program)
            .args(["-o", "pipefail", "-c", words])
            .env(self.variable, id)
            .stdin(rows.try_clone().doing(doing())?)
            .stdout(out)
            .process_group(0)
            .spawn()
            .doing(doing())
    }

    /// Waits for its end. Once the end of all is asked for it may finish, then it is told to, then it has to.
    fn wait(&self, child: &mut Child) -> Result<ExitStatus> {
        let doing = "waiting for a command";
        let group = Pid::from_raw(child.id().cast_signed());
        let pid = rustix::process::Pid::from_child(child);
        let ended = pidfd_open(pid, PidfdFlags::empty()).map_err(io::Error::from).doing(doing)?;
        let mut signals = [Signal::SIGTERM, Signal::SIGKILL].into_iter();
        loop {
            let asked = self.stop.is_requested();
            let mut wanted = [
                PollFd::new(ended.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            ];
            let (wanted, patience) = if asked {
                (&mut wanted[..1], PollTimeout::from(PATIENCE_MS))
            } else {
                (&mut wanted[..], PollTimeout::NONE)
            };
            match poll(wanted, patience) {
                Ok(0) => drop(signals.next().map(|signal| killpg(group, signal))),
                Ok(_) if wanted[0].any() == Some(true) => break,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => return Err(error).doing(doing),
            }
        }
        // Before its number can be another's: what a shell that was killed has left must not go on.
        let fine = rustix::process::waitid(
            rustix::process::WaitId::Pid(pid),
            rustix::process::WaitIdOptions::EXITED | rustix::process::WaitIdOptions::NOWAIT,
        );
        if !fine.is_ok_and(|ended| ended.is_some_and(|ended| ended.exit_status() == Some(0))) {
            let _ = killpg(group, Signal::SIGKILL);
        }
        child.wait().doing(doing)
    }
}

/// Whether a command has taken its rows.
fn judge(status: ExitStatus, mut rows: File, who: &'static str) -> Result<()> {
    match (status.code(), status.signal()) {
        (Some(0), _) => {}
        // The shell's word for a command that a signal ended.
        (Some(code @ 129..=192), _) => return Err(Error::Signal { who, signal: code - 128 }),
        (Some(status), _) => return Err(Error::Status { who, status }),
        (None, signal) => return Err(Error::Signal { who, signal: signal.unwrap_or_default() }),
    }
    // The file's place is the command's as well, unless it opened /dev/stdin anew: then it stays at 0.
    let doing = "looking how far a batch was read";
    let (read, bytes) = (rows.stream_position().doing(doing)?, rows.metadata().doing(doing)?.len());
    if read > 0 && read < bytes {
        return Err(Error::Unread { who, left_bytes: bytes - read, bytes });
    }
    Ok(())
}

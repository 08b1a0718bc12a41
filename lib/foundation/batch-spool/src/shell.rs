//! Runs a shell pipeline with a batch as its standard input.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};
use std::os::fd::AsFd;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use process::StopSignal;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{PidfdFlags, pidfd_open};

use crate::error::IoContext;
use crate::{Error, Pipeline, Result};

/// The time that a command gets to finish after a stop request, and again between SIGTERM and SIGKILL.
const STOP_GRACE_MS: u16 = 3000;
const PIPE_CAPACITY_BYTES: i32 = 1 << 20;

/// Environment variables, by name.
pub(crate) type Variables = BTreeMap<String, String>;

/// Where a worker keeps the output of the commands before the last one.
#[derive(Debug, Default)]
pub(crate) struct Scratch {
    /// The file of the last batch: overwriting its pages costs less than allocating new ones.
    pub(crate) spare_file: Option<File>,
    /// Whether the output may not fit on the disk.
    pub(crate) is_disk_tight: bool,
    /// Whether the last delivery failed.
    pub(crate) has_failed: bool,
}

/// A shell with `pipefail`, so that a failure anywhere in a pipeline is reported.
#[derive(Debug)]
pub(crate) struct Shell {
    program: &'static str,
    /// The directory for intermediate output, which is that of the state file.
    pub(crate) temp_dir: PathBuf,
    pub(crate) stop: Arc<StopSignal>,
}

impl Shell {
    pub(crate) fn find(temp_dir: PathBuf, stop: Arc<StopSignal>) -> Result<Self> {
        let has_pipefail = |program: &&str| {
            let mut command = Command::new(program);
            command.args(["-o", "pipefail", "-c", ":"]).stdin(Stdio::null()).stderr(Stdio::null());
            command.status().is_ok_and(|status| status.success())
        };
        let program = ["bash", "sh"].into_iter().find(has_pipefail).ok_or(Error::NoShell)?;
        Ok(Self { program, temp_dir, stop })
    }

    /// Delivers a batch to a pipeline. Succeeds only if all commands succeed and the input was fully read.
    ///
    /// The commands before the last one run to their end first, with their output kept in a file. The last command
    /// therefore never takes partial output for a whole batch. If the disk is tight, a pipeline that ends with efk-ship
    /// runs as one pipe instead. For any other, the output is then kept in memory once a delivery has failed.
    ///
    /// Returns whether any rows reached the last command.
    pub(crate) fn deliver(
        &self,
        pipeline: &Pipeline,
        variables: &Variables,
        batch: File,
        scratch: &mut Scratch,
    ) -> Result<bool> {
        let spare_file = scratch.spare_file.take();
        let rows = match &pipeline.upstream {
            Some(script) if scratch.is_disk_tight && pipeline.ends_with_shipper() => {
                drop(spare_file);
                let script = format!("{script} | {}", pipeline.last);
                let status = self.wait(&mut self.spawn(&script, variables, &batch, Stdio::inherit())?)?;
                return check_exit(status, &batch, "a command of the pipe").map(|()| true);
            }
            Some(script) => {
                let in_memory = || memfd_create("batch", MemfdFlags::CLOEXEC).ok().map(File::from);
                let output =
                    if scratch.is_disk_tight && scratch.has_failed { in_memory() } else { spare_file };
                self.run_upstream(script, pipeline.can_write_to_file(), variables, &batch, output)?
            }
            None => batch,
        };

        if rows.metadata().context("reading a batch")?.len() == 0 {
            // The upstream commands filtered out every row, so the last command is not started.
            return Ok(false);
        }

        let mut child = self.spawn(&pipeline.last, variables, &rows, Stdio::inherit())?;
        let status = self.wait(&mut child)?;
        check_exit(status, &rows, "it")?;

        // The file is reused only between known commands. Others may have left a background process that reads it.
        scratch.spare_file =
            if pipeline.can_write_to_file() && pipeline.ends_with_shipper() { Some(rows) } else { None };
        Ok(true)
    }

    /// Runs the commands before the last one on a batch, and returns a file with their complete output. If
    /// `is_direct`, that file is their standard output; otherwise they write to a pipe that is copied into it.
    fn run_upstream(
        &self,
        script: &str,
        is_direct: bool,
        variables: &Variables,
        batch: &File,
        spare_file: Option<File>,
    ) -> Result<File> {
        let context = "keeping what comes before the last command";
        let mut output =
            spare_file.map_or_else(|| tempfile::tempfile_in(&self.temp_dir), Ok).context(context)?;
        output.rewind().context(context)?;

        let stdout = if is_direct { output.try_clone().context(context)?.into() } else { Stdio::piped() };
        let mut child = self.spawn(script, variables, batch, stdout)?;
        let pipe = child.stdout.take();

        // A larger pipe saves context switches; the default size works too.
        _ = pipe.as_ref().map(|pipe| fcntl(pipe, FcntlArg::F_SETPIPE_SZ(PIPE_CAPACITY_BYTES)));
        thread::scope(|scope| {
            let copy_thread = scope.spawn(|| pipe.map_or(Ok(0), |mut pipe| io::copy(&mut pipe, &mut output)));
            let status = self.wait(&mut child);
            let copy_result = copy_thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            check_exit(status?, batch, "an earlier command of the pipe")?;
            copy_result.context(context)
        })?;
        output.stream_position().and_then(|length| output.set_len(length)).context(context)?;
        output.rewind().context(context)?;
        Ok(output)
    }

    fn spawn(&self, script: &str, variables: &Variables, rows: &File, stdout: Stdio) -> Result<Child> {
        let context = || format!("starting {}", self.program);
        let mut shell = Command::new(self.program);
        shell
            .args(["-o", "pipefail", "-c", script])
            .envs(variables)
            .stdin(rows.try_clone().context(context())?)
            .stdout(stdout);
        process::spawn_group(&mut shell, &self.stop).context(context())
    }

    /// Waits for the command to exit. After a stop request it gets a grace period, then SIGTERM, then
    /// SIGKILL.
    fn wait(&self, child: &mut Child) -> Result<ExitStatus> {
        let context = "waiting for a command";
        let process_group = Pid::from_raw(child.id().cast_signed());
        let pid = rustix::process::Pid::from_child(child);
        let pidfd = pidfd_open(pid, PidfdFlags::empty()).map_err(io::Error::from).context(context)?;
        let mut signals = [Signal::SIGTERM, Signal::SIGKILL].into_iter();
        loop {
            let is_stopping = self.stop.is_requested();
            let mut fds = [
                PollFd::new(pidfd.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            ];
            let (fds, timeout) = if is_stopping {
                (&mut fds[..1], PollTimeout::from(STOP_GRACE_MS))
            } else {
                (&mut fds[..], PollTimeout::NONE)
            };

            match poll(fds, timeout) {
                Ok(0) => drop(signals.next().map(|signal| killpg(process_group, signal))),
                Ok(_) if fds[0].any() == Some(true) => break,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => return Err(error).context(context),
            }
        }

        // Kill the processes that a failed shell leaves behind. This must happen before the shell is reaped,
        // after which its process group ID could be reused.
        let wait_status = rustix::process::waitid(
            rustix::process::WaitId::Pid(pid),
            rustix::process::WaitIdOptions::EXITED | rustix::process::WaitIdOptions::NOWAIT,
        );
        if !wait_status.is_ok_and(|status| status.is_some_and(|status| status.exit_status() == Some(0))) {
            let _ = killpg(process_group, Signal::SIGKILL);
        }
        child.wait().context(context)
    }
}

/// Checks that a command exited with status 0 and did not stop partway through its input.
fn check_exit(status: ExitStatus, mut rows: &File, command: &'static str) -> Result<()> {
    match (status.code(), status.signal()) {
        (Some(0), _) => {}
        // The shell reports a command that was terminated by signal N as status 128 + N.
        (Some(code @ 129..=192), _) => return Err(Error::Signal { command, signal: code - 128 }),
        (Some(status), _) => return Err(Error::Status { command, status }),
        (None, signal) => return Err(Error::Signal { command, signal: signal.unwrap_or_default() }),
    }

    // The command shares this file offset, unless it reopened /dev/stdin: then the offset stays at 0.
    let context = "looking how far a batch was read";
    let offset = rows.stream_position().context(context)?;
    let bytes = rows.metadata().context(context)?.len();
    if offset > 0 && offset < bytes {
        return Err(Error::Unread { command, unread_bytes: bytes - offset, bytes });
    }
    Ok(())
}

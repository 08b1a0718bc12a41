//! Runs one program until it exits or times out.

use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use crate::capture::Capture;
use crate::termination::{self, DeferredTermination};
use crate::{shutdown, spawn_detached};

/// The time to wait for a killed program to exit. It may be stuck in the kernel, for example on an
/// unreachable file server.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout, output limit and input of a program.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The time after which the program is killed.
    pub timeout: Duration,
    /// The number of bytes captured from each of the two output streams; the rest is read and dropped.
    pub max_output_bytes: usize,
    /// The bytes to write to standard input.
    pub input: Vec<u8>,
    /// Whether termination signals to this process are withheld from the program, because interrupting it
    /// would be worse than letting it finish.
    pub must_finish: bool,
}

impl RunOptions {
    /// Creates options with this timeout, 1 MiB of captured output and no input.
    pub fn with_timeout(timeout: Duration) -> Self {
        Self { timeout, max_output_bytes: 1 << 20, input: Vec::new(), must_finish: false }
    }
}

/// The way a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessExit {
    /// The program exited with this status.
    Code(i32),
    /// This signal terminated the program.
    Signal(i32),
    /// The program timed out, and its process group was killed.
    TimedOut,
}

impl ProcessExit {
    /// Whether the program exited with status 0.
    pub fn success(self) -> bool {
        self == Self::Code(0)
    }
}

/// The exit status and captured output of a finished program.
#[derive(Clone, Debug)]
pub struct RunOutput {
    /// The way the program ended.
    pub exit: ProcessExit,
    /// The captured standard output.
    pub stdout: Vec<u8>,
    /// The captured standard error.
    pub stderr: Vec<u8>,
    /// Whether some output was dropped because of the size limit.
    pub is_truncated: bool,
    /// The wall-clock time from the program's start until its output was collected.
    pub elapsed: Duration,
}

/// An error in starting a program or waiting for it.
#[derive(Debug, thiserror::Error)]
#[error("{program}: {source}")]
pub struct Error {
    /// The name of the program that could not be started or waited for.
    pub program: String,
    /// The I/O error that the operating system reported.
    pub source: io::Error,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        Fault::kind(&self.source)
    }
}

/// Runs a program until it exits or times out.
///
/// A termination signal to this process is forwarded to the program, and takes effect here after the program
/// has exited. If a [`StopSignal`](crate::StopSignal) catches signals, they are not forwarded, and the program
/// gets SIGTERM only at the limit of [`limit_shutdown`](crate::limit_shutdown).
///
/// # Errors
/// Fails if the program cannot be started. A program that fails is not an error: see [`RunOutput::exit`].
pub fn run(command: &mut Command, options: &RunOptions) -> Result<RunOutput, Error> {
    let program = command.get_program().to_string_lossy().into_owned();
    let started_at = Instant::now();
    let error = |source| Error { program: program.clone(), source };
    command
        .stdin(if options.input.is_empty() { Stdio::null() } else { Stdio::piped() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());

    let deferred_termination = DeferredTermination::begin().map_err(error)?;
    let mut child = spawn_detached(command).map_err(error)?;
    if let Some(mut stdin) = child.stdin.take() {
        let input = options.input.clone();
        // A program is free not to read its input.
        thread::spawn(move || stdin.write_all(&input));
    }

    let stdout = Capture::start(child.stdout.take(), options.max_output_bytes);
    let stderr = Capture::start(child.stderr.take(), options.max_output_bytes);
    let exit = wait_with_timeout(&mut child, started_at, options).map_err(error)?;
    drop(deferred_termination);

    // A grandchild that left the group may hold the pipes open: do not wait for it.
    let deadline = Instant::now() + Duration::from_millis(200);
    let (stdout, is_stdout_truncated) = stdout.finish(deadline);
    let (stderr, is_stderr_truncated) = stderr.finish(deadline);

    Ok(RunOutput {
        exit,
        stdout,
        stderr,
        is_truncated: is_stdout_truncated || is_stderr_truncated,
        elapsed: started_at.elapsed(),
    })
}

fn wait_with_timeout(
    child: &mut Child,
    started_at: Instant,
    options: &RunOptions,
) -> io::Result<ProcessExit> {
    let mut delay = Duration::from_micros(200);
    let mut forwarded_signal = None;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(exit_from_status(status));
        }
        if started_at.elapsed() >= options.timeout {
            kill_group(child);
            return Ok(ProcessExit::TimedOut);
        }

        let signal = termination::pending_signal().and_then(|number| Signal::try_from(number).ok());
        let signal = signal.or(shutdown::is_overdue().then_some(Signal::SIGTERM));
        if signal != forwarded_signal && !options.must_finish {
            let _ = killpg(process_group(child), signal);
            forwarded_signal = signal;
        }

        thread::sleep(delay.min(options.timeout.saturating_sub(started_at.elapsed())));
        delay = (delay * 2).min(Duration::from_millis(10));
    }
}

pub(crate) fn process_group(child: &Child) -> Pid {
    Pid::from_raw(i32::try_from(child.id()).unwrap_or(i32::MAX))
}

pub(crate) fn kill_group(child: &mut Child) {
    let _ = killpg(process_group(child), Signal::SIGKILL);
    wait_for_exit(child, KILL_TIMEOUT);
}

/// Waits up to `timeout` for the child to exit, and returns whether it did.
fn wait_for_exit(child: &mut Child, timeout: Duration) -> bool {
    let started_at = Instant::now();
    while matches!(child.try_wait(), Ok(None)) {
        if started_at.elapsed() >= timeout {
            return false;
        }
        thread::sleep(Duration::from_millis(1));
    }
    true
}

pub(crate) fn exit_from_status(status: ExitStatus) -> ProcessExit {
    match status.code() {
        Some(code) => ProcessExit::Code(code),
        None => ProcessExit::Signal(status.signal().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, options: &RunOptions) -> RunOutput {
        run(Command::new("sh").args(["-c", script]), options).unwrap()
    }

    #[test]
    fn kills_a_hung_program_with_its_children() {
        let output = shell("sleep 60 & sleep 60", &RunOptions::with_timeout(Duration::from_millis(100)));
        assert_eq!(output.exit, ProcessExit::TimedOut);
    }

    #[test]
    fn wait_for_exit_times_out_on_a_running_child() {
        let mut child = spawn_detached(Command::new("sleep").arg("60")).unwrap();
        assert!(!wait_for_exit(&mut child, Duration::from_millis(20)));
        kill_group(&mut child);
        assert!(wait_for_exit(&mut child, Duration::ZERO));
    }

    #[test]
    fn truncates_and_flags_output_beyond_the_limit() {
        let output = shell(
            "yes | head -c 100000",
            &RunOptions { max_output_bytes: 10, ..RunOptions::with_timeout(Duration::from_secs(9)) },
        );
        assert_eq!(output.stdout.len(), 10);
        assert!(output.is_truncated);
    }

    #[test]
    fn returns_output_although_a_grandchild_holds_the_pipe() {
        let output = shell("echo early; setsid sleep 5 &", &RunOptions::with_timeout(Duration::from_secs(9)));
        assert_eq!((output.exit, output.stdout.as_slice()), (ProcessExit::Code(0), &b"early\n"[..]));
        assert!(output.elapsed < Duration::from_secs(4));
    }

    #[test]
    fn passes_input_and_returns_the_exit_status() {
        let options = RunOptions { input: b"7".to_vec(), ..RunOptions::with_timeout(Duration::from_secs(9)) };
        assert_eq!(shell("read x; exit $x", &options).exit, ProcessExit::Code(7));
        assert_eq!(shell("kill -9 $$", &options).exit, ProcessExit::Signal(9));
    }
}

//! Runs many child processes concurrently, in one thread.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, killpg};
use rustix::process::{PidfdFlags, pidfd_open};

use crate::run::{Error, ProcessExit, exit_from_status, kill_group, process_group};
use crate::{StopSignal, spawn_group};

/// The time between SIGTERM and SIGKILL for the processes of a set that is dropped.
const DROP_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The destination of a child's standard output or standard error.
#[derive(Debug)]
pub enum OutputSink {
    /// Capture up to this many bytes in memory: the start and the end of a longer stream.
    Capture(usize),
    /// Write the whole stream to a file.
    File(File),
}

/// A program to run, with its input, timeout and output destinations.
#[derive(Debug)]
pub struct ProcessSpec {
    /// The program and its arguments.
    pub command: Command,
    /// The bytes to write to standard input.
    pub input: Arc<Vec<u8>>,
    /// The time after which the program is killed.
    pub timeout: Duration,
    /// The destination of standard output.
    pub stdout: OutputSink,
    /// The destination of standard error.
    pub stderr: OutputSink,
}

/// The exit status and captured output of a program in a [`ProcessSet`].
#[derive(Debug)]
pub struct ProcessOutcome {
    /// The way the program ended; `None` if [`ProcessSet::terminate_all`] ended it.
    pub exit: Option<ProcessExit>,
    /// The part of the program's standard output that was kept in memory.
    pub stdout: CapturedOutput,
    /// The part of the program's standard error that was kept in memory.
    pub stderr: CapturedOutput,
    /// The wall-clock time from the program's start until it ended.
    pub elapsed: Duration,
    /// The error from writing one of the streams to its file, if there was one.
    pub write_error: Option<io::Error>,
}

/// The start and the end of a captured stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CapturedOutput {
    /// The first bytes of the stream, up to half of the limit.
    pub head: Vec<u8>,
    /// The last bytes of those that did not fit into `head`.
    pub tail: VecDeque<u8>,
    /// The number of bytes dropped between `head` and `tail`.
    pub omitted_bytes: u64,
}

/// Child processes that run concurrently, each identified by a key. Dropping the set terminates them.
#[derive(Debug)]
pub struct ProcessSet<K> {
    processes: Vec<RunningProcess<K>>,
}

#[derive(Debug)]
struct RunningProcess<K> {
    key: K,
    child: Child,
    pidfd: OwnedFd,
    started_at: Instant,
    deadline: Instant,
    stdin_bytes: Arc<Vec<u8>>,
    written_bytes: usize,
    stdin: Option<ChildStdin>,
    stdout: OutputStream<ChildStdout>,
    stderr: OutputStream<ChildStderr>,
    write_error: Option<io::Error>,
}

#[derive(Debug)]
struct OutputStream<R> {
    source: Option<R>,
    sink: OutputSink,
    captured: CapturedOutput,
}

impl<K> Default for ProcessSet<K> {
    fn default() -> Self {
        Self { processes: Vec::new() }
    }
}

impl<K> Drop for ProcessSet<K> {
    fn drop(&mut self) {
        self.terminate_all(DROP_GRACE_PERIOD);
    }
}

impl<K> ProcessSet<K> {
    /// Returns the number of running processes.
    pub fn len(&self) -> usize {
        self.processes.len()
    }

    /// Whether no process is running.
    pub fn is_empty(&self) -> bool {
        self.processes.is_empty()
    }

    /// Starts a program in its own process group.
    ///
    /// # Errors
    /// Fails if the program cannot be started.
    pub fn start(&mut self, key: K, mut spec: ProcessSpec, stop: &StopSignal) -> Result<(), Error> {
        let program = spec.command.get_program().to_string_lossy().into_owned();
        let started_at = Instant::now();
        let spawn = || -> io::Result<RunningProcess<K>> {
            spec.command
                .stdin(if spec.input.is_empty() { Stdio::null() } else { Stdio::piped() })
                .stdout(Stdio::piped())
                .stderr(Stdio::piped());

            let mut child = spawn_group(&mut spec.command, stop)?;
            let stdin = child.stdin.take();
            let stdout = child.stdout.take();
            let stderr = child.stderr.take();
            let prepare_polling = || -> io::Result<OwnedFd> {
                if let Some(pipe) = stdin.as_ref() {
                    set_nonblocking(pipe.as_fd())?;
                }
                if let Some(pipe) = stdout.as_ref() {
                    set_nonblocking(pipe.as_fd())?;
                }
                if let Some(pipe) = stderr.as_ref() {
                    set_nonblocking(pipe.as_fd())?;
                }
                Ok(pidfd_open(rustix::process::Pid::from_child(&child), PidfdFlags::empty())?)
            };

            let pidfd = match prepare_polling() {
                Ok(pidfd) => pidfd,
                Err(error) => {
                    // The caller is told that the program did not start, so it must not keep running.
                    kill_group(&mut child);
                    return Err(error);
                }
            };

            Ok(RunningProcess {
                key,
                child,
                pidfd,
                started_at,
                deadline: started_at + spec.timeout,
                stdin_bytes: spec.input,
                written_bytes: 0,
                stdin,
                stdout: OutputStream {
                    source: stdout,
                    sink: spec.stdout,
                    captured: CapturedOutput::default(),
                },
                stderr: OutputStream {
                    source: stderr,
                    sink: spec.stderr,
                    captured: CapturedOutput::default(),
                },
                write_error: None,
            })
        };
        self.processes.push(spawn().map_err(|source| Error { program, source })?);
        Ok(())
    }

    /// Waits until a process exits, a stop is requested, or the time `until` is reached, and returns the
    /// outcomes of the processes that have exited. A process that times out is killed with its process group.
    pub fn wait(&mut self, stop: &StopSignal, until: Option<Instant>) -> Vec<(K, ProcessOutcome)> {
        loop {
            let now = Instant::now();
            let mut finished_outcomes = Vec::new();
            let mut index = 0;
            while index < self.processes.len() {
                match self.processes[index].try_exit(now) {
                    Some(exit) => {
                        let exited_process = self.processes.swap_remove(index);
                        finished_outcomes.push(exited_process.finish(Some(exit)));
                    }
                    None => index += 1,
                }
            }

            let is_due = until.is_some_and(|until| now >= until);
            if !finished_outcomes.is_empty() || self.processes.is_empty() || is_due || stop.is_requested() {
                return finished_outcomes;
            }

            let deadlines = self.processes.iter().map(|process| process.deadline).chain(until);
            self.wait_for_events(
                stop,
                deadlines.min().map_or(Duration::MAX, |deadline| deadline.saturating_duration_since(now)),
            );
            for process in &mut self.processes {
                process.transfer_io();
            }
        }
    }

    /// Terminates all processes: first with SIGTERM, then, after `grace`, with SIGKILL.
    pub fn terminate_all(&mut self, grace: Duration) -> Vec<(K, ProcessOutcome)> {
        for process in &self.processes {
            let _ = killpg(process_group(&process.child), Signal::SIGTERM);
        }

        let deadline = Instant::now() + grace;
        let has_exited =
            |process: &mut RunningProcess<K>| matches!(process.child.try_wait(), Ok(Some(_)) | Err(_));
        while !self.processes.iter_mut().all(has_exited) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(10));
        }

        let processes = std::mem::take(&mut self.processes);
        processes
            .into_iter()
            .map(|mut process| {
                kill_group(&mut process.child);
                process.finish(None)
            })
            .collect()
    }

    fn wait_for_events(&self, stop: &StopSignal, timeout: Duration) {
        let mut fds = vec![PollFd::new(stop.as_fd(), PollFlags::POLLIN)];
        for process in &self.processes {
            fds.push(PollFd::new(process.pidfd.as_fd(), PollFlags::POLLIN));
            fds.extend(process.stdin.as_ref().map(|pipe| PollFd::new(pipe.as_fd(), PollFlags::POLLOUT)));
            let sources = [
                process.stdout.source.as_ref().map(AsFd::as_fd),
                process.stderr.source.as_ref().map(AsFd::as_fd),
            ];
            fds.extend(sources.into_iter().flatten().map(|pipe| PollFd::new(pipe, PollFlags::POLLIN)));
        }

        // Round up, or the last millisecond would be a busy loop.
        let timeout =
            PollTimeout::try_from(timeout.as_millis().saturating_add(1)).unwrap_or(PollTimeout::MAX);
        let _ = poll(&mut fds, timeout);
    }
}

impl<K> RunningProcess<K> {
    /// Returns how the process ended, if it has. Kills it after its deadline or a write error.
    fn try_exit(&mut self, now: Instant) -> Option<ProcessExit> {
        match self.child.try_wait() {
            Ok(Some(status)) => return Some(exit_from_status(status)),
            Ok(None) if now < self.deadline && self.write_error.is_none() => return None,
            _ => {}
        }
        kill_group(&mut self.child);
        Some(ProcessExit::TimedOut)
    }

    /// Writes input and reads output as far as possible without blocking.
    fn transfer_io(&mut self) {
        if let Some(stdin) = &mut self.stdin {
            match stdin.write(&self.stdin_bytes[self.written_bytes..]) {
                Ok(count) => self.written_bytes += count,
                Err(error) if is_retryable(&error) => {}
                // A program is free not to read its input.
                Err(_) => self.written_bytes = self.stdin_bytes.len(),
            }
            if self.written_bytes == self.stdin_bytes.len() {
                self.stdin = None;
            }
        }

        let read_result = self.stdout.read_available().and_then(|()| self.stderr.read_available());
        if let Err(error) = read_result {
            self.write_error.get_or_insert(error);
        }
    }

    /// Reads the output that remains in the pipes. Does not wait for a descendant that keeps them open, such
    /// as a persistent connection.
    fn finish(mut self, exit: Option<ProcessExit>) -> (K, ProcessOutcome) {
        self.stdin = None;
        self.transfer_io();
        let outcome = ProcessOutcome {
            exit,
            stdout: self.stdout.captured,
            stderr: self.stderr.captured,
            elapsed: self.started_at.elapsed(),
            write_error: self.write_error,
        };
        (self.key, outcome)
    }
}

/// The number of 16 KiB reads that empties the largest pipe, 1 MiB.
const MAX_READS_PER_POLL: usize = 64;

impl<R: Read> OutputStream<R> {
    /// Reads until the pipe is empty, but only a bounded amount, so that a fast writer cannot starve other
    /// processes.
    fn read_available(&mut self) -> io::Result<()> {
        let Some(source) = &mut self.source else { return Ok(()) };
        let mut buffer = [0; 16 << 10];
        for _ in 0..MAX_READS_PER_POLL {
            match source.read(&mut buffer) {
                Ok(count @ 1..) => match &mut self.sink {
                    OutputSink::Capture(limit) => self.captured.push(&buffer[..count], *limit),
                    OutputSink::File(file) => file.write_all(&buffer[..count])?,
                },
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if is_retryable(&error) => return Ok(()),
                Ok(0) | Err(_) => {
                    self.source = None;
                    return Ok(());
                }
            }
        }

        Ok(())
    }
}

impl CapturedOutput {
    fn push(&mut self, bytes: &[u8], limit: usize) {
        let head_capacity = (limit - limit / 2).saturating_sub(self.head.len());
        let (head_bytes, overflow_bytes) = bytes.split_at(bytes.len().min(head_capacity));
        self.head.extend_from_slice(head_bytes);
        let tail_start = overflow_bytes.len().saturating_sub(limit / 2);
        self.omitted_bytes += tail_start as u64;
        self.tail.extend(&overflow_bytes[tail_start..]);
        let excess_bytes = self.tail.len().saturating_sub(limit / 2);
        self.tail.drain(..excess_bytes);
        self.omitted_bytes += excess_bytes as u64;
    }

    /// Joins head and tail, with a notice line in place of any omitted bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        let mut bytes = self.head;
        if self.omitted_bytes > 0 {
            bytes.extend(format!("\n[{} bytes left out]\n", self.omitted_bytes).into_bytes());
        }
        bytes.extend(self.tail);
        bytes
    }
}

fn is_retryable(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}

fn set_nonblocking(pipe: BorrowedFd) -> io::Result<()> {
    let flags = OFlag::from_bits_retain(fcntl(pipe, FcntlArg::F_GETFL)?);
    fcntl(pipe, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, input: &str, timeout_ms: u64) -> ProcessSpec {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        ProcessSpec {
            command,
            input: Arc::new(input.into()),
            timeout: Duration::from_millis(timeout_ms),
            stdout: OutputSink::Capture(100),
            stderr: OutputSink::Capture(100),
        }
    }

    fn run_all(specs: Vec<ProcessSpec>) -> Vec<ProcessOutcome> {
        let stop = StopSignal::on_signals().unwrap();
        let mut processes = ProcessSet::default();
        for (key, spec) in specs.into_iter().enumerate() {
            processes.start(key, spec, &stop).unwrap();
        }

        let mut outcomes = Vec::new();
        while !processes.is_empty() {
            outcomes.extend(processes.wait(&stop, None));
        }

        outcomes.sort_by_key(|(key, _)| *key);
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    #[test]
    fn runs_programs_concurrently_and_reports_each_exit() {
        // Each script waits until all twenty have started.
        let dir = tempfile::tempdir().unwrap();
        let script = |n| {
            let directory = dir.path().display();
            format!("cd {directory} && : >{n}; until [ $(ls | wc -l) = 20 ]; do sleep 0.1; done; exit {n}")
        };
        let mut specs: Vec<_> = (0..20).map(|n| shell(&script(n), "", 90_000)).collect();
        specs.push(shell("kill -9 $$", "", 9000));

        let exits: Vec<_> = run_all(specs).into_iter().map(|outcome| outcome.exit).collect();
        assert!((0..20).all(|n| exits[n] == Some(ProcessExit::Code(i32::try_from(n).unwrap()))));
        assert_eq!(exits[20], Some(ProcessExit::Signal(9)));
    }

    #[test]
    fn kills_a_hung_process_group_without_blocking_others() {
        let outcomes = run_all(vec![shell("sleep 60 & sleep 60", "", 200), shell("echo fine", "", 9000)]);
        assert_eq!(outcomes[0].exit, Some(ProcessExit::TimedOut));
        assert_eq!(outcomes[1].stdout.head, b"fine\n");
    }

    #[test]
    fn does_not_wait_for_a_grandchild_that_holds_the_pipes() {
        let outcomes = run_all(vec![shell("setsid sleep 60 & echo $!", "", 90_000)]);
        assert_eq!(outcomes[0].exit, Some(ProcessExit::Code(0)));
        let grandchild = std::str::from_utf8(&outcomes[0].stdout.head).unwrap().trim().parse().unwrap();
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(grandchild), Signal::SIGKILL)
            .expect("the grandchild is still running");
    }

    #[test]
    fn writes_input_larger_than_a_pipe_while_reading_output() {
        let input = "x".repeat(1 << 20);
        let outcomes =
            run_all(vec![shell("cat | wc -c", &input, 9000), shell("exec <&-; sleep 0.1", &input, 9000)]);
        assert_eq!(outcomes[0].stdout.head, b"1048576\n");
        assert_eq!(outcomes[1].exit, Some(ProcessExit::Code(0)));
    }

    #[test]
    fn captures_head_and_tail_of_long_output() {
        let outcomes =
            run_all(vec![shell("printf begin; yes | head -c 100000; printf end >&2; printf end", "", 9000)]);
        let stdout_text =
            String::from_utf8(outcomes.into_iter().next().unwrap().stdout.into_bytes()).unwrap();
        assert!(stdout_text.starts_with("begin") && stdout_text.ends_with("end"), "{stdout_text}");
        assert!(stdout_text.contains("[99908 bytes left out]"), "{stdout_text}");
    }

    #[test]
    fn read_available_returns_despite_endless_output() {
        let source = Some(io::repeat(b'y'));
        let mut stream =
            OutputStream { source, sink: OutputSink::Capture(10), captured: CapturedOutput::default() };
        stream.read_available().unwrap();
        assert_eq!(stream.captured.head, b"yyyyy");
        assert!(stream.source.is_some(), "the stream is still open");
    }

    #[test]
    fn dropping_the_set_ends_its_processes() {
        let mut processes = ProcessSet::default();
        processes.start((), shell("exec sleep 60", "", 90_000), &StopSignal::on_signals().unwrap()).unwrap();
        let group = process_group(&processes.processes[0].child);
        drop(processes);
        assert_eq!(killpg(group, None), Err(nix::errno::Errno::ESRCH));
    }

    #[test]
    fn terminate_all_kills_a_process_that_ignores_sigterm() {
        let mut processes = ProcessSet::default();
        let stop = StopSignal::on_signals().unwrap();
        processes.start((), shell("trap '' TERM; sleep 60", "", 90_000), &stop).unwrap();
        let outcomes = processes.terminate_all(Duration::from_millis(100));
        assert!(outcomes[0].1.exit.is_none(), "the process exited by itself");
    }
}

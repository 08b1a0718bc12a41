//! Running one program to its end or its deadline.

use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, killpg, raise};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;

use crate::stop::are_signals_caught;

/// So long a program that was killed is waited for: in the kernel, such as on
/// a file server that is gone, it may hang on.
const LAST_BREATH: Duration = Duration::from_secs(2);

/// What a program may use.
#[derive(Clone, Debug)]
pub struct Limits {
    /// How long it may run.
    pub timeout: Duration,
    /// How many bytes of each of its two streams are kept; the rest is read and dropped.
    pub output_bytes: usize,
    /// What it reads on its standard input.
    pub input: Vec<u8>,
    /// Whether it hears nothing of a signal that ends this process: half of what
    /// it does would be worse than all of it.
    pub finishes: bool,
}

impl Limits {
    /// A deadline, 1 MiB of output, no input.
    pub fn within(timeout: Duration) -> Self {
        Self { timeout, output_bytes: 1 << 20, input: Vec::new(), finishes: false }
    }
}

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It exited with this status.
    Code(i32),
    /// This signal ended it.
    Signal(i32),
    /// Its time was up; its process group was killed.
    TimedOut,
}

impl End {
    /// Whether it exited with status 0.
    pub fn success(self) -> bool {
        self == Self::Code(0)
    }
}

/// What a program left behind.
#[derive(Clone, Debug)]
pub struct Finished {
    /// How it ended.
    pub end: End,
    /// What it printed, as far as kept.
    pub stdout: Vec<u8>,
    /// What it complained of, as far as kept.
    pub stderr: Vec<u8>,
    /// Whether some of its output was dropped.
    pub truncated: bool,
    /// How long it ran.
    pub elapsed: Duration,
}

/// Why a program could not be run at all.
#[derive(Debug, thiserror::Error)]
#[error("{program}: {source}")]
pub struct Error {
    /// The program.
    pub program: String,
    /// What the system said.
    pub source: io::Error,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        Fault::kind(&self.source)
    }
}

/// Runs a program to its end or its deadline.
///
/// A signal that ends this process meanwhile is the program's first: this
/// process ends after it. Where [`Stop`](crate::Stop) catches signals, the
/// program knows nothing of them.
///
/// # Errors
/// Fails if it cannot be started. A program that fails is no error: see [`Finished::end`].
pub fn run(command: &mut Command, limits: &Limits) -> Result<Finished, Error> {
    let program = command.get_program().to_string_lossy().into_owned();
    let started = Instant::now();
    let mut child = command
        .process_group(0)
        .stdin(if limits.input.is_empty() { Stdio::null() } else { Stdio::piped() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|source| Error { program: program.clone(), source })?;
    // After the start, or the program would not hear them either.
    let mut held = Held::begin();
    if let Some(mut stdin) = child.stdin.take() {
        let input = limits.input.clone();
        // A program that does not read its input is its own affair.
        thread::spawn(move || stdin.write_all(&input));
    }
    let stdout = collect(child.stdout.take(), limits.output_bytes);
    let stderr = collect(child.stderr.take(), limits.output_bytes);
    let heard = held.as_mut().filter(|_| !limits.finishes);
    let end = wait(&mut child, started, limits.timeout, heard);
    drop(held);
    let end = end.map_err(|source| Error { program, source })?;
    // A grandchild that left the group may hold the pipes open: do not wait for it.
    let until = Instant::now() + Duration::from_millis(200);
    let (stdout, cut_out) = kept(&stdout, limits.output_bytes, until);
    let (stderr, cut_err) = kept(&stderr, limits.output_bytes, until);
    Ok(Finished { end, stdout, stderr, truncated: cut_out || cut_err, elapsed: started.elapsed() })
}

/// Signals that end a process, held back in this thread while a program runs.
struct Held {
    signals: SignalFd,
    before: SigSet,
    came: Option<Signal>,
}

impl Held {
    /// None where somebody else looks after them.
    fn begin() -> Option<Self> {
        if are_signals_caught() {
            return None;
        }
        let ours: SigSet = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP].into_iter().collect();
        let signals = SignalFd::with_flags(&ours, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC).ok()?;
        let before = ours.thread_swap_mask(SigmaskHow::SIG_BLOCK).ok()?;
        Some(Self { signals, before, came: None })
    }

    /// Hands what has come to the program's group, which a terminal leaves out.
    fn pass_on(&mut self, child: &Child) {
        while let Ok(Some(heard)) = self.signals.read_signal() {
            let number = i32::try_from(heard.ssi_signo).unwrap_or_default();
            if let Ok(signal) = Signal::try_from(number) {
                let _ = killpg(group(child), signal);
                self.came = Some(signal);
            }
        }
    }
}

/// What came is obeyed now: as a rule this is the end.
impl Drop for Held {
    fn drop(&mut self) {
        let _ = self.before.thread_set_mask();
        if let Some(signal) = self.came {
            let _ = raise(signal);
        }
    }
}

fn wait(
    child: &mut Child,
    started: Instant,
    timeout: Duration,
    mut held: Option<&mut Held>,
) -> io::Result<End> {
    let mut pause = Duration::from_micros(200);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(ended(status));
        }
        if started.elapsed() >= timeout {
            kill(child);
            return Ok(End::TimedOut);
        }
        if let Some(held) = &mut held {
            held.pass_on(child);
        }
        thread::sleep(pause.min(timeout.saturating_sub(started.elapsed())));
        pause = (pause * 2).min(Duration::from_millis(10));
    }
}

/// The process group of a program.
pub(crate) fn group(child: &Child) -> Pid {
    Pid::from_raw(i32::try_from(child.id()).unwrap_or(i32::MAX))
}

/// Kills a program with its process group.
pub(crate) fn kill(child: &mut Child) {
    let _ = killpg(group(child), Signal::SIGKILL);
    is_gone(child, LAST_BREATH);
}

/// Whether it ended before so much time was over.
fn is_gone(child: &mut Child, within: Duration) -> bool {
    let started = Instant::now();
    while matches!(child.try_wait(), Ok(None)) {
        if started.elapsed() >= within {
            return false;
        }
        thread::sleep(Duration::from_millis(1));
    }
    true
}

pub(crate) fn ended(status: ExitStatus) -> End {
    match status.code() {
        Some(code) => End::Code(code),
        None => End::Signal(status.signal().unwrap_or_default()),
    }
}

/// Reads a stream to its end in a thread of its own. The first `keep` bytes come
/// as they are read, and one more if there are more.
fn collect(stream: Option<impl Read + Send + 'static>, keep: usize) -> Receiver<Vec<u8>> {
    let (send, receive) = channel();
    thread::spawn(move || {
        let Some(mut stream) = stream else { return };
        let mut room = keep.saturating_add(1);
        let mut buffer = vec![0; 64 << 10];
        loop {
            match stream.read(&mut buffer) {
                Ok(count @ 1..) => {
                    let wanted = count.min(room);
                    room -= wanted;
                    if wanted > 0 {
                        let _ = send.send(buffer[..wanted].to_vec());
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Ok(0) | Err(_) => return,
            }
        }
    });
    receive
}

/// What has come of a stream at its end, or until then; and whether there was more.
fn kept(pieces: &Receiver<Vec<u8>>, keep: usize, until: Instant) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    while let Ok(piece) = pieces.recv_timeout(until.saturating_duration_since(Instant::now())) {
        bytes.extend(piece);
    }
    let truncated = bytes.len() > keep;
    bytes.truncate(keep);
    (bytes, truncated)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, limits: &Limits) -> Finished {
        run(Command::new("sh").args(["-c", script]), limits).unwrap()
    }

    #[test]
    fn a_program_that_hangs_is_ended_with_its_children() {
        let done = shell("sleep 60 & sleep 60", &Limits::within(Duration::from_millis(100)));
        assert_eq!(done.end, End::TimedOut);
    }

    #[test]
    fn one_that_does_not_die_is_not_waited_for_without_end() {
        let mut child = Command::new("sleep").arg("60").process_group(0).spawn().unwrap();
        assert!(!is_gone(&mut child, Duration::from_millis(20)));
        kill(&mut child);
        assert!(is_gone(&mut child, Duration::ZERO));
    }

    #[test]
    fn output_beyond_the_bound_is_dropped_and_said_so() {
        let done = shell(
            "yes | head -c 100000",
            &Limits { output_bytes: 10, ..Limits::within(Duration::from_secs(9)) },
        );
        assert_eq!(done.stdout.len(), 10);
        assert!(done.truncated);
    }

    #[test]
    fn what_it_printed_stays_although_a_grandchild_holds_the_pipe() {
        let done = shell("echo early; setsid sleep 5 &", &Limits::within(Duration::from_secs(9)));
        assert_eq!((done.end, done.stdout.as_slice()), (End::Code(0), &b"early\n"[..]));
        assert!(done.elapsed < Duration::from_secs(4));
    }

    #[test]
    fn input_reaches_it_and_its_status_comes_back() {
        let limits = Limits { input: b"7".to_vec(), ..Limits::within(Duration::from_secs(9)) };
        assert_eq!(shell("read x; exit $x", &limits).end, End::Code(7));
        assert_eq!(shell("kill -9 $$", &limits).end, End::Signal(9));
    }
}

//! A run's access to programs, time, the terminal and the cluster's lock.

use std::cell::{Cell, OnceCell, RefCell};
use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::rc::Rc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use cli::{Context, Error, Format, Out};
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::fstat;
use nix::unistd::Pid;
use process::StopSignal;
use rustix::termios::tcgetwinsize;

use crate::lock::{ClusterLock, LockRequest};
use crate::outcome::{Outcome, Stop};
use crate::pipe::{Stream, forward_lines};
use crate::reply::Reply;

const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Terminal {
    pub(crate) has_stdout: bool,
    pub(crate) has_stderr: bool,
    /// Whether both streams go to the same terminal, pipe or file.
    pub(crate) is_shared: bool,
    pub(crate) columns: Option<usize>,
}

/// A program that has started. Dropping it ends the program.
pub(crate) trait Process {
    /// Passes on each line of its output, and returns its status.
    fn wait(&mut self, on_line: &mut dyn FnMut(Stream, &str)) -> Outcome<u8>;
}

/// A command whose reply is still to be read. The default one had nothing to do.
pub(crate) enum Started {
    Running(Box<dyn Process>),
    Finished(Reply),
}

impl Default for Started {
    fn default() -> Self {
        Self::Finished(Reply::default())
    }
}

impl Started {
    pub(crate) fn wait(self) -> Outcome<Reply> {
        let mut process = match self {
            Self::Running(process) => process,
            Self::Finished(reply) => return Ok(reply),
        };

        let mut text = String::new();
        let mut messages = String::new();
        let status = process.wait(&mut |stream, line| {
            let output = if stream == Stream::Stdout { &mut text } else { &mut messages };
            output.extend([line, "\n"]);
        })?;
        Ok(Reply { text, messages, status })
    }
}

pub(crate) trait System {
    /// Starts the program `words[0]`, with a file as its input.
    fn start(&self, words: &[String], stdin: Option<&str>) -> Outcome<Box<dyn Process>>;
    /// Finds a program in the `PATH`.
    fn find(&self, name: &str) -> Option<PathBuf>;
    /// Takes the cluster's lock until the run ends. Returns `false` if no host could be asked.
    fn lock(&self, request: &LockRequest) -> Outcome<bool>;
    /// Lets programs run from now on, even after a signal or without the lock.
    fn begin_cleanup(&self);
    fn now(&self) -> Instant;
    fn sleep(&self, duration: Duration) -> Outcome;
    fn terminal(&self) -> Terminal;
    fn print(&self, stream: Stream, line: &str);
}

/// The operator's machine.
pub(crate) struct Machine {
    stop: Rc<StopSignal>,
    lock: OnceCell<ClusterLock>,
    is_cleaning_up: Cell<bool>,
    out: RefCell<Out>,
    /// The first failure to print. It must not end an operation halfway.
    output_error: RefCell<Option<Error>>,
}

impl Machine {
    pub(crate) fn new() -> cli::Result<Self> {
        Ok(Self {
            stop: StopSignal::on_signals().unavailable("catching signals")?.into(),
            lock: OnceCell::new(),
            is_cleaning_up: Cell::new(false),
            out: RefCell::new(Out::new(Format::Json)),
            output_error: RefCell::default(),
        })
    }

    pub(crate) fn check_output(&self) -> cli::Result<()> {
        match self.output_error.take() {
            Some(error) => Err(error),
            None => Ok(()),
        }
    }
}

fn check_signal(stop: Option<&StopSignal>) -> Outcome {
    match stop.and_then(StopSignal::signal) {
        Some(number) => Err(Stop::Signal(u8::try_from(number).unwrap_or_default())),
        None => Ok(()),
    }
}

struct ChildProcess {
    context: String,
    child: Child,
    lines: Receiver<(Stream, String)>,
    /// `None` during the cleanup, which an earlier signal does not end.
    stop: Option<Rc<StopSignal>>,
}

impl Process for ChildProcess {
    fn wait(&mut self, on_line: &mut dyn FnMut(Stream, &str)) -> Outcome<u8> {
        loop {
            match self.lines.recv_timeout(SIGNAL_POLL_INTERVAL) {
                Ok((stream, line)) => on_line(stream, &line),
                Err(RecvTimeoutError::Timeout) => check_signal(self.stop.as_deref())?,
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }

        let status = self.child.wait().unavailable(&self.context)?;
        check_signal(self.stop.as_deref())?;
        let code = status.code().ok_or_else(|| Error::unavailable(&self.context, status))?;
        Ok(u8::try_from(code).unwrap_or(3))
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            kill(Pid::from_raw(self.child.id().cast_signed()), Signal::SIGTERM).ok();
            self.child.wait().ok();
        }
    }
}

impl System for Machine {
    /// The program stays in this process group, so that a kill of the job ends it too.
    fn start(&self, words: &[String], stdin: Option<&str>) -> Outcome<Box<dyn Process>> {
        let stop = if self.is_cleaning_up.get() { None } else { Some(Rc::clone(&self.stop)) };
        if let Some(lock) = self.lock.get()
            && let Some(stop) = &stop
        {
            lock.confirm(stop)?;
        }
        check_signal(stop.as_deref())?;

        let context = format!("running {}", words[0]);
        let stdin = match stdin {
            Some(path) => File::open(path).context(&context)?.into(),
            None => Stdio::null(),
        };
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped());

        let mut child = command.spawn().context(&context)?;
        let (sender, lines) = mpsc::channel();
        forward_lines(child.stdout.take(), Stream::Stdout, sender.clone());
        forward_lines(child.stderr.take(), Stream::Stderr, sender);
        Ok(Box::new(ChildProcess { context, child, lines, stop }))
    }

    fn find(&self, name: &str) -> Option<PathBuf> {
        let is_program = |path: &PathBuf| {
            fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
        };
        std::env::split_paths(&std::env::var_os("PATH")?).map(|dir| dir.join(name)).find(is_program)
    }

    fn lock(&self, request: &LockRequest) -> Outcome<bool> {
        let Some(lock) = ClusterLock::acquire(request)? else { return Ok(false) };
        Ok(self.lock.set(lock).is_ok())
    }

    fn begin_cleanup(&self) {
        self.is_cleaning_up.set(true);
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    fn sleep(&self, duration: Duration) -> Outcome {
        self.stop.sleep(duration);
        check_signal(Some(&self.stop))
    }

    fn terminal(&self) -> Terminal {
        let [stdout, stderr] = [fstat(io::stdout()), fstat(io::stderr())]
            .map(|file| file.map(|file| (file.st_dev, file.st_ino)));
        Terminal {
            has_stdout: io::stdout().is_terminal(),
            has_stderr: io::stderr().is_terminal(),
            is_shared: stdout == stderr,
            // Unlike `cli::terminal_columns`, this also works on a console that knows no number of rows.
            columns: tcgetwinsize(io::stdout())
                .ok()
                .map(|size| size.ws_col.into())
                .filter(|count| *count > 0),
        }
    }

    fn print(&self, stream: Stream, line: &str) {
        let line = format!("{line}\n");
        let mut out = self.out.borrow_mut();
        if stream == Stream::Stderr {
            cli::Progress::make_room();
            // If standard error is closed, there is nowhere to report that.
            io::stderr().write_all(line.as_bytes()).ok();
        } else if let Err(error) = out.write(line.as_bytes()).and_then(|()| out.flush()) {
            self.output_error.borrow_mut().get_or_insert(error);
        }
    }
}

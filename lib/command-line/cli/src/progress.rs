//! The progress line on a terminal. Every command shows it once it has been silent for a few seconds.

use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::FileType;
use rustix::termios::{self, LocalModes};

/// Moves the cursor to the start of the line and erases the line.
const CLEAR_LINE: &str = "\r\x1b[K";
const SILENCE: Duration = Duration::from_secs(3);
const REFRESH_INTERVAL: Duration = Duration::from_millis(500);

/// Set only if standard error is a terminal.
static LINE: OnceLock<Mutex<Line>> = OnceLock::new();

struct Line {
    activity: Option<String>,
    last_output: Instant,
    is_displayed: bool,
    is_stopped: bool,
}

impl Line {
    fn erase(&mut self) {
        if std::mem::take(&mut self.is_displayed) {
            let _ = io::stderr().write_all(CLEAR_LINE.as_bytes());
        }
    }

    fn draw(&mut self, tool: &str, elapsed: Duration) {
        let activity = self.activity.as_deref().unwrap_or("running").replace(char::is_control, " ");
        let elapsed = values::format_duration(Duration::from_secs(elapsed.as_secs()));
        let columns = termios::tcgetwinsize(io::stderr()).ok().map(|size| usize::from(size.ws_col));
        // A line that wraps cannot be erased.
        let width = columns.filter(|count| *count > 0).unwrap_or(80) - 1;
        // The cursor goes back, so that another program's output replaces the line.
        let text = format!("{CLEAR_LINE}{:.width$}\r", format!("{tool}: {activity} ({elapsed})"));
        self.is_displayed = io::stderr().write_all(text.as_bytes()).is_ok();
    }
}

fn line() -> Option<MutexGuard<'static, Line>> {
    LINE.get().map(|line| line.lock().unwrap_or_else(PoisonError::into_inner))
}

/// False for a background job, at a password prompt (no echo), and under a pager or an editor (no line editing).
fn is_terminal_free() -> bool {
    termios::tcgetpgrp(io::stderr()).is_ok_and(|group| group == rustix::process::getpgrp())
        && termios::tcgetattr(io::stderr())
            .is_ok_and(|settings| settings.local_modes.contains(LocalModes::ECHO | LocalModes::ICANON))
}

pub(crate) fn start(tool: &'static str) {
    if !io::stderr().is_terminal() || std::env::var_os("TERM").is_some_and(|name| name == "dumb") {
        return;
    }

    let started = Instant::now();
    LINE.get_or_init(|| {
        Mutex::new(Line { activity: None, last_output: started, is_displayed: false, is_stopped: false })
    });

    // The command works without the thread, too.
    let _ = std::thread::Builder::new().spawn(move || {
        loop {
            std::thread::sleep(REFRESH_INTERVAL);
            let Some(mut line) = line().filter(|line| !line.is_stopped) else { return };
            if line.last_output.elapsed() >= SILENCE && is_terminal_free() {
                line.draw(tool, started.elapsed());
            }
        }
    });
}

/// Describes in the progress line what the command is doing, until it is dropped.
#[derive(Debug, Default)]
pub struct Progress(());

impl Progress {
    /// Replaces the description.
    pub fn update(&self, text: impl AsRef<str>) {
        if let Some(mut line) = line() {
            line.activity = Some(text.as_ref().to_owned());
        }
    }

    /// Erases the progress line for good, as before another program's log is shown.
    pub fn stop() {
        if let Some(mut line) = line() {
            line.erase();
            line.is_stopped = true;
        }
    }

    /// Erases the progress line and delays its return. Call it before writing to standard error directly.
    pub fn make_room() {
        if let Some(mut line) = line() {
            line.erase();
            line.last_output = Instant::now();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(mut line) = line() {
            line.activity = None;
        }
    }
}

/// Standard output, which makes room unless it is a file: the reader of a pipe may print to the terminal too.
#[derive(Debug)]
pub(crate) struct SharedOutput<W> {
    pub(crate) writer: W,
    is_file: bool,
}

impl<W> SharedOutput<W> {
    pub(crate) fn new(writer: W) -> Self {
        let is_file = LINE.get().is_some()
            && rustix::fs::fstat(io::stdout())
                .is_ok_and(|file| FileType::from_raw_mode(file.st_mode).is_file());
        Self { writer, is_file }
    }
}

impl<W: Write> Write for SharedOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_file {
            Progress::make_room();
        }
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }
}

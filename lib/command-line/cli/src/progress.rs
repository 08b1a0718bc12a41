//! A progress line on the terminal for long-running commands.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

/// Moves the cursor to the start of the line and erases the line.
const CLEAR_LINE: &str = "\r\x1b[K";

/// Whether a progress line is currently displayed.
static IS_DISPLAYED: AtomicBool = AtomicBool::new(false);

/// A progress line at the bottom of the terminal on standard error. It is disabled if standard output is a
/// terminal too, where the records show the progress.
#[derive(Debug)]
pub struct Progress {
    is_enabled: bool,
}

impl Default for Progress {
    fn default() -> Self {
        Self { is_enabled: io::stderr().is_terminal() && !io::stdout().is_terminal() }
    }
}

impl Progress {
    /// Replaces the text of the progress line.
    pub fn update(&self, text: impl AsRef<str>) {
        if self.is_enabled {
            IS_DISPLAYED.store(true, Ordering::Relaxed);
            let _ = write!(io::stderr().lock(), "{CLEAR_LINE}{}", text.as_ref());
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        let _ = io::stderr().lock().write_all(take_clear_sequence().as_bytes());
    }
}

/// Returns the escape sequence that erases a displayed progress line, to be written before a message.
pub(crate) fn take_clear_sequence() -> &'static str {
    if IS_DISPLAYED.swap(false, Ordering::Relaxed) { CLEAR_LINE } else { "" }
}

//! Messages about a run that goes on.
//!
//! A library logs through these functions and never prints. The command line installs the [`Logger`] that formats
//! the messages and filters them by `--verbose` and `--quiet`. Without one, as in a unit test, they are dropped.

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock, PoisonError};

/// The importance of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// A detail, for `--verbose`.
    Verbose,
    /// A routine message.
    Info,
    /// A problem that does not stop the run.
    Warning,
}

/// The receiver of a message and its hint.
pub type Logger = fn(Level, &str, Option<&str>);

static LOGGER: OnceLock<Logger> = OnceLock::new();

/// Installs the logger of this process. Only the first call has an effect.
pub fn set_logger(logger: Logger) {
    LOGGER.get_or_init(|| logger);
}

/// Logs a detail, which is shown only with `--verbose`.
pub fn verbose(message: impl AsRef<str>) {
    log(Level::Verbose, message.as_ref(), None);
}

/// Logs a routine message, such as the closing counts, which `--quiet` hides.
pub fn info(message: impl AsRef<str>) {
    log(Level::Info, message.as_ref(), None);
}

/// Logs a warning, for a problem that does not stop the run.
pub fn warn(message: impl AsRef<str>) {
    log(Level::Warning, message.as_ref(), None);
}

/// Logs a warning with a hint on how to fix the problem.
pub fn warn_with_hint(message: impl AsRef<str>, hint: impl AsRef<str>) {
    log(Level::Warning, message.as_ref(), Some(hint.as_ref()));
}

/// Like [`warn_with_hint`], but only the first time that this process has this message.
pub fn warn_once(message: impl AsRef<str>, hint: impl AsRef<str>) {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    let is_new = LOGGED.lock().unwrap_or_else(PoisonError::into_inner).insert(message.as_ref().to_owned());
    if is_new {
        warn_with_hint(message, hint);
    }
}

fn log(level: Level, message: &str, hint: Option<&str>) {
    if let Some(logger) = LOGGER.get() {
        logger(level, message, hint);
    }
}

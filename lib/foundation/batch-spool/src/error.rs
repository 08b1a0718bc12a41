//! What can go wrong on the way.

use std::io;

use fault::{Fault, FaultKind};

/// Why rows are not handed over.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state or a batch could not be read or written.
    #[error(transparent)]
    File(#[from] files::Error),
    /// The system refused something else.
    #[error("{doing}: {source}")]
    Io {
        /// What was being done.
        doing: String,
        /// What the system said.
        source: io::Error,
    },
    /// What earlier runs left is not what they wrote, or not for these commands.
    #[error("{0}")]
    Kept(String),
    /// There is no shell that tells how each command of a pipeline ended.
    #[error("neither bash nor an sh with pipefail found")]
    NoShell,
    /// A command ended otherwise than with 0.
    #[error("{who} ended with status {status}")]
    Status {
        /// Which.
        who: &'static str,
        /// Its status.
        status: i32,
    },
    /// A signal ended it.
    #[error("{who} was ended by signal {signal}")]
    Signal {
        /// Which.
        who: &'static str,
        /// The signal.
        signal: i32,
    },
    /// It ended well in the middle of the rows.
    #[error("{who} succeeded, but left {left_bytes} of {bytes} bytes unread")]
    Unread {
        /// Which.
        who: &'static str,
        /// What it did not read.
        left_bytes: u64,
        /// All there was to read.
        bytes: u64,
    },
}

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Io { source, .. } => Fault::kind(source),
            // Invalid, and programs that are not there or cannot be run: another try changes nothing.
            Self::Kept(_) | Self::NoShell | Self::Status { status: 2 | 126 | 127, .. } => FaultKind::Invalid,
            Self::Status { .. } | Self::Signal { .. } | Self::Unread { .. } => FaultKind::Unavailable,
        }
    }
}

pub(crate) trait Doing<T> {
    fn doing(self, doing: impl Into<String>) -> Result<T>;
}

impl<T> Doing<T> for io::Result<T> {
    fn doing(self, doing: impl Into<String>) -> Result<T> {
        self.map_err(|source| Error::Io { doing: doing.into(), source })
    }
}

impl<T> Doing<T> for nix::Result<T> {
    fn doing(self, doing: impl Into<String>) -> Result<T> {
        self.map_err(io::Error::from).doing(doing)
    }
}

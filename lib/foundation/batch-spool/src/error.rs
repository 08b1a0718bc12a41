//! The error type of the spool.

use std::io;
use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// An error in spooling or delivering rows.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The state or a batch could not be read or written.
    #[error(transparent)]
    File(#[from] files::Error),
    /// Another I/O operation failed.
    #[error("{context}: {source}")]
    Io {
        /// The operation that failed.
        context: String,
        /// The I/O error that the operating system reported.
        source: io::Error,
    },
    /// The state file or a batch is corrupt, or does not fit the given commands.
    #[error("{0}")]
    InvalidState(String),
    /// The state file lists its batches in a newer format.
    #[error("{}: its batches have version {version}: written by a newer release", path.display())]
    NewerLedger {
        /// The state file.
        path: PathBuf,
        /// The version of the format.
        version: u64,
    },
    /// No shell with the `pipefail` option was found.
    #[error("neither bash nor an sh with pipefail found")]
    NoShell,
    /// A command exited with a non-zero status.
    #[error("{command} ended with status {status}")]
    Status {
        /// The wording that identifies the failed command in the error message.
        command: &'static str,
        /// The non-zero exit status of the command.
        status: i32,
    },
    /// A command was terminated by a signal.
    #[error("{command} was ended by signal {signal}")]
    Signal {
        /// The wording that identifies the killed command in the error message.
        command: &'static str,
        /// The number of the signal that terminated the command.
        signal: i32,
    },
    /// A command succeeded without reading all of its input.
    #[error("{command} succeeded, but left {unread_bytes} of {bytes} bytes unread")]
    Unread {
        /// The wording that identifies the command in the error message.
        command: &'static str,
        /// The number of bytes that the command did not read.
        unread_bytes: u64,
        /// The size of the input in bytes.
        bytes: u64,
    },
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Io { source, .. } => Fault::kind(source),
            // Status 2 is invalid input, 126 and 127 a program that cannot be run: a retry would not help.
            Self::InvalidState(_)
            | Self::NewerLedger { .. }
            | Self::NoShell
            | Self::Status { status: 2 | 126 | 127, .. } => FaultKind::Invalid,
            Self::Status { .. } | Self::Signal { .. } | Self::Unread { .. } => FaultKind::Unavailable,
        }
    }
}

pub(crate) trait IoContext<T> {
    fn context(self, context: impl Into<String>) -> Result<T>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn context(self, context: impl Into<String>) -> Result<T> {
        self.map_err(|source| Error::Io { context: context.into(), source })
    }
}

impl<T> IoContext<T> for nix::Result<T> {
    fn context(self, context: impl Into<String>) -> Result<T> {
        self.map_err(io::Error::from).context(context)
    }
}

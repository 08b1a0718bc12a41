//! The error type for reading a system and staging changes.

use std::fmt;

use fault::{Fault, FaultKind};

/// A file could not be read, or a remedy is invalid.
#[derive(Debug)]
pub(crate) struct Error {
    kind: FaultKind,
    message: String,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self { kind: FaultKind::Invalid, message: message.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        self.kind
    }
}

impl From<node::Error> for Error {
    fn from(error: node::Error) -> Self {
        Self { kind: error.kind(), message: error.to_string() }
    }
}

impl From<file_transaction::SettingError> for Error {
    fn from(error: file_transaction::SettingError) -> Self {
        Self { kind: error.kind, message: error.message }
    }
}

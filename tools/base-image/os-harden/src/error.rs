//! The error of reading and staging.

use std::fmt;

use fault::{Fault, FaultKind};

/// A file could not be read, or a remedy is invalid.
#[derive(Debug)]
pub(crate) struct Error {
    kind: FaultKind,
    why: String,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn invalid(why: impl Into<String>) -> Self {
        Self { kind: FaultKind::Invalid, why: why.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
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
        Self { kind: error.kind(), why: error.to_string() }
    }
}

impl From<file_transaction::SettingError> for Error {
    fn from(error: file_transaction::SettingError) -> Self {
        Self { kind: error.kind, why: error.message }
    }
}

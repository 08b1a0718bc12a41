//! The error type of this crate.

use fault::{Fault, FaultKind};

/// An error in a configuration, secret, certificate or file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A value is invalid. The message names the value and the reason.
    #[error("{0}")]
    Invalid(String),
    /// A file cannot be read or written.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// A certificate cannot be read.
    #[error(transparent)]
    Certificate(#[from] pki::x509::Error),
    /// The system's random number generator failed.
    #[error("no random numbers from the system")]
    Random,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Files(error) => error.kind(),
            Self::Random => FaultKind::Unavailable,
            _ => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Files(error) => error.hint(),
            Self::Certificate(error) => error.hint(),
            Self::Invalid(_) | Self::Random => None,
        }
    }
}

/// The result type of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

pub(crate) fn invalid<T>(message: impl Into<String>) -> Result<T> {
    Err(Error::Invalid(message.into()))
}

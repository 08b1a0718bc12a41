//! What can be wrong.

use fault::{Fault, FaultKind};

/// Why a document, secret or signature is no good.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A value is not what kubeadm takes; the text says which and why.
    #[error("{0}")]
    Value(String),
    /// A file cannot be read or written.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// A certificate cannot be read.
    #[error(transparent)]
    Certificate(#[from] x509::Error),
    /// The system has no random numbers to give.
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
        if let Self::Files(error) = self { error.hint() } else { None }
    }
}

/// What this crate's functions return.
pub type Result<T, E = Error> = std::result::Result<T, E>;

pub(crate) fn value<T>(text: impl Into<String>) -> Result<T> {
    Err(Error::Value(text.into()))
}

//! What can go wrong with a NiFi.

use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read.
    #[error("{}: {_1}", _0.display())]
    File(PathBuf, std::io::Error),
    /// A manifest is none.
    #[error("{0}")]
    Manifest(String),
    /// The server refused, or did not answer.
    #[error(transparent)]
    Http(#[from] http_client::Error),
    /// It answers, but with something else than expected.
    #[error("{0}")]
    Strange(String),
    /// The response for this path lacks a required field, or has one of another type.
    #[error("unexpected response to GET {0}: {1}")]
    MalformedResponse(String, String),
    /// It said no, and would again.
    #[error("{0}")]
    Refused(String),
    /// What was asked for was not done in time.
    #[error("deadline: {0}")]
    Deadline(String),
}

/// What most functions here give.
pub type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Http(error) => error.kind(),
            Self::Deadline(_) | Self::MalformedResponse(..) => FaultKind::Unavailable,
            Self::File(_, error) => Fault::kind(error),
            _ => FaultKind::Invalid,
        }
    }
}

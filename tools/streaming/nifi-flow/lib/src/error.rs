//! Errors from reading manifests and from calling the NiFi API.

use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// A failure to read a manifest or to complete an API call.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read.
    #[error("{}: {_1}", _0.display())]
    File(PathBuf, std::io::Error),
    /// A manifest is invalid or missing.
    #[error("{0}")]
    Manifest(String),
    /// The server returned an error status, or did not respond.
    #[error(transparent)]
    Http(#[from] http_client::Error),
    /// The response has unexpected content, such as invalid JSON or an unsupported version.
    #[error("{0}")]
    Unexpected(String),
    /// The response to this request, such as `GET /flow/about`, lacks a required field, or has one of another type.
    #[error("unexpected response to {0}: {1}")]
    MalformedResponse(String, String),
    /// The server rejected the change. A retry would not help.
    #[error("{0}")]
    Rejected(String),
    /// An operation did not complete by the deadline.
    #[error("deadline: {0}")]
    Deadline(String),
}

/// The result type of this crate.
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

    fn hint(&self) -> Option<String> {
        match self {
            Self::Http(error) => error.hint(),
            _ => None,
        }
    }
}

//! What went wrong with an image.

use std::error::Error as StdError;
use std::io;
use std::path::{Path, PathBuf};

use fault::{Fault, FaultKind};

use crate::Digest;

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// Why an image could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It is not there, or not what it should be.
    #[error("{0}")]
    Unreadable(String),
    /// Content is not what its digest says.
    #[error("{expected}: its content is {found}")]
    DigestMismatch {
        /// What it should be.
        expected: Digest,
        /// What it is.
        found: Digest,
    },
    /// Larger than this reader is prepared to take.
    #[error("{what}: more than {limit}")]
    TooLarge {
        /// What is too large.
        what: String,
        /// The bound, with its unit.
        limit: String,
    },
    /// It ends too early.
    #[error("{0}: ends too early")]
    Truncated(String),
    /// It may well be right, but this reader does not know its like.
    #[error("{0}")]
    Unsupported(String),
    /// The system refused.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file concerned.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// A file could not be written or locked.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// A store outside this crate failed: a registry.
    #[error("{source}")]
    Elsewhere {
        /// The lower-case word for records: `remote`, `timeout`, …
        word: &'static str,
        /// Whether another try could help.
        kind: FaultKind,
        /// What it said.
        source: Box<dyn StdError + Send + Sync>,
    },
}

impl Error {
    /// The lower-case word records carry in `error`.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Unreadable(_) | Self::Io { .. } | Self::Files(_) => "unreadable",
            Self::DigestMismatch { .. } => "digest_mismatch",
            Self::TooLarge { .. } => "too_large",
            Self::Truncated(_) => "truncated",
            Self::Unsupported(_) => "unsupported",
            Self::Elsewhere { word, .. } => word,
        }
    }

    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { path: path.to_owned(), source }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Io { source, .. } => Fault::kind(source),
            Self::Files(error) => error.kind(),
            Self::Elsewhere { kind, .. } => *kind,
            _ => FaultKind::Invalid,
        }
    }
}

/// Streams speak [`io::Error`]: ours travels inside it and comes out whole.
impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::other(error)
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.downcast::<Self>() {
            Ok(ours) => ours,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Self::Truncated("a stream".into()),
            Err(error) => {
                Self::Elsewhere { word: "unreadable", kind: Fault::kind(&error), source: Box::new(error) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_comes_out_of_a_stream_as_it_went_in() {
        let inside = io::Error::from(Error::Truncated("layer 3".into()));
        assert!(matches!(Error::from(inside), Error::Truncated(what) if what == "layer 3"));
    }

    #[test]
    fn a_connection_that_broke_is_worth_another_try() {
        let broken = Error::from(io::Error::from(io::ErrorKind::ConnectionReset));
        assert_eq!(broken.kind(), FaultKind::Unavailable);
    }
}

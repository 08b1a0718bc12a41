//! The crate's error type.

use fault::{FailureReason, Fault, FaultKind};

/// An error from a request to a bucket.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An S3 request failed or was rejected.
    #[error("{url}: {source}")]
    Request {
        /// The URL of the request.
        url: String,
        /// The HTTP error.
        source: http_client::Error,
    },
    /// The credentials for S3 have expired, and could not be renewed.
    #[error(transparent)]
    Credentials(#[from] FailureReason),
    /// The bucket is not in the region that requests are signed for.
    #[error("{url}: the bucket is in {region}")]
    WrongRegion {
        /// The URL of the request.
        url: String,
        /// The bucket's region.
        region: String,
    },
    /// The S3 server sent an unexpected response.
    #[error("{url}: {reason}")]
    UnexpectedResponse {
        /// The URL of the request.
        url: String,
        /// The S3 error code, or a description of the problem.
        reason: String,
    },
    /// The S3 endpoint is invalid.
    #[error("the endpoint is not https://HOST:PORT or http://HOST:PORT")]
    InvalidEndpoint,
    /// The name of the bucket or the prefix is invalid.
    #[error("`{0}` is not s3://BUCKET/PREFIX")]
    InvalidUrl(String),
    /// The local side of an upload or download failed.
    #[error("the local copy: {0}")]
    File(std::io::Error),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Request { source, .. } => source.kind(),
            Self::Credentials(failure) => failure.kind,
            Self::File(error) => Fault::kind(error),
            // `NoSuch…` errors (HTTP 404) are permanent; delayed errors and malformed responses may be transient.
            Self::UnexpectedResponse { reason, .. } if !reason.starts_with("NoSuch") => {
                FaultKind::Unavailable
            }
            _ => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Request { .. } if self.code().is_some_and(crate::is_expired_code) => {
                Some(crate::EXPIRED_HINT.to_owned())
            }
            Self::Request { source, .. } => source.hint(),
            Self::Credentials(failure) => failure.hint(),
            _ => None,
        }
    }

    fn retry_after(&self) -> Option<std::time::Duration> {
        if let Self::Request { source, .. } = self { source.retry_after() } else { None }
    }
}

impl Error {
    /// Returns the error code of S3's response; empty if the response has no body, as to a HEAD request.
    pub(crate) fn code(&self) -> Option<&str> {
        match self {
            Self::Request { source: http_client::Error::Status { status: 400 | 403, text, .. }, .. } => {
                text.split(':').next()
            }
            _ => None,
        }
    }
}

/// A result with this crate's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

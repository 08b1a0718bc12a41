//! The crate's error type.

use fault::{Fault, FaultKind};

/// An error from reading or writing a lake.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file system operation failed.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// Parquet encoding failed.
    #[error("encoding: {0}")]
    Parquet(#[from] parquet::errors::ParquetError),
    /// A log entry is invalid, or a data file does not match its entry.
    #[error("{name}: {reason}")]
    Corrupt {
        /// The name of the entry or file.
        name: String,
        /// The way in which the log entry or data file is invalid.
        reason: String,
    },
    /// A committed data file does not exist.
    #[error("{0}: it no longer exists")]
    Missing(String),
    /// Expiry has removed a data file that the reader's log entry lists.
    #[error("{0}: lake-sink --expire has removed it")]
    Expired(String),
    /// An S3 request failed.
    #[error(transparent)]
    S3(#[from] aws::s3::Error),
    /// The lake's URL is invalid or has an unsupported scheme.
    #[error("`{0}` is neither file:PATH nor s3://BUCKET/PREFIX")]
    InvalidUrl(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Files(error) => error.kind(),
            Self::S3(error) => error.kind(),
            // An encoding error mostly means that the spool's disk is full.
            Self::Parquet(_) => FaultKind::Unavailable,
            Self::Corrupt { .. } | Self::Missing(_) | Self::Expired(_) | Self::InvalidUrl(_) => {
                FaultKind::Invalid
            }
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Files(error) => error.hint(),
            Self::S3(aws::s3::Error::WrongRegion { region, .. }) => Some(format!("use --region {region}")),
            Self::S3(error) => error.hint(),
            Self::Expired(_) => Some("lake-query reads the rows that the lake has now".to_owned()),
            _ => None,
        }
    }

    fn retry_after(&self) -> Option<std::time::Duration> {
        if let Self::S3(error) = self { error.retry_after() } else { None }
    }
}

impl Error {
    /// Returns whether a file was not found.
    pub(crate) fn is_missing_file(&self) -> bool {
        match self {
            Self::Files(files::Error::Io { source, .. }) => source.kind() == std::io::ErrorKind::NotFound,
            Self::Missing(_)
            | Self::S3(aws::s3::Error::Request {
                source: http_client::Error::Status { status: 404, .. },
                ..
            }) => true,
            _ => false,
        }
    }
}

/// A result with this crate's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

pub(crate) fn io_error(path: &std::path::Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Files(files::Error::Io { path, source })
}

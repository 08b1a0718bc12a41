//! Errors of the forward protocol.

use fault::{Fault, FaultKind};

/// An invalid or unsupported message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input ends in the middle of a value.
    #[error("it is cut off")]
    Truncated,
    /// The input is not valid `MessagePack`.
    #[error("this is not MessagePack")]
    NotMessagePack,
    /// The input looks like the named protocol or format, such as TLS or HTTP.
    #[error("this is {0}")]
    WrongProtocol(&'static str),
    /// The message exceeds this many bytes, as received or after expansion.
    #[error("longer than {0} bytes")]
    TooLong(usize),
    /// Values are nested more than 100 levels deep.
    #[error("nested more than 100 levels deep")]
    TooDeep,
    /// The input is `MessagePack` but does not have the structure that the protocol requires.
    #[error("{0}")]
    Malformed(&'static str),
    /// The message uses the named compression, which is not supported.
    #[error("compressed with {0}; only gzip and zstd are supported")]
    UnsupportedCompression(String),
    /// Compression or decompression failed.
    #[error("damaged compression: {0}")]
    Compression(String),
}

/// The result of encoding or decoding a message of Fluentd's forward protocol.
pub type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    /// No error is retryable, because the same bytes would fail again.
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::UnsupportedCompression(_) => Some("set `compress gzip` at the sender".to_owned()),
            Self::WrongProtocol("TLS") => {
                Some("use --cert-file for TLS here, or turn TLS off at the sender".to_owned())
            }
            Self::WrongProtocol(_) => {
                Some("fluent-out forwards JSON; convert text with log-parse".to_owned())
            }
            Self::TooLong(_) => Some("raise --max-chunk, or lower chunk_limit_size at the sender".to_owned()),
            _ => None,
        }
    }
}

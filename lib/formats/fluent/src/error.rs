//! Why bytes are no message.

use fault::{Fault, FaultKind};

/// Why bytes are no message, or none that we take.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It ends in the middle of a value.
    #[error("it is cut off")]
    Cut,
    /// A byte that begins no value of `MessagePack`.
    #[error("this is not MessagePack")]
    Foreign,
    /// The beginning of something else.
    #[error("this is {0}")]
    Other(&'static str),
    /// It is or becomes longer than we take.
    #[error("longer than {0} bytes")]
    Long(usize),
    /// Values in values.
    #[error("nested more than 100 levels deep")]
    Deep,
    /// Something else than the protocol has there.
    #[error("{0}")]
    Shape(&'static str),
    /// Packed in a way we do not know.
    #[error("compressed with {0}; only gzip and zstd are supported")]
    Packing(String),
    /// What is packed cannot be unpacked, or the other way round.
    #[error("damaged compression: {0}")]
    Packed(String),
}

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    /// The same bytes are the same the next time.
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Packing(_) => Some("set `compress gzip` at the sender".to_owned()),
            Self::Other("TLS") => {
                Some("use --cert-file for TLS here, or turn TLS off at the sender".to_owned())
            }
            Self::Other(_) => Some("fluent-out forwards JSON; convert text with log-parse".to_owned()),
            Self::Long(_) => Some("raise --max-chunk, or lower chunk_limit_size at the sender".to_owned()),
            _ => None,
        }
    }
}

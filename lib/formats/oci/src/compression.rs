//! Detects the compression of a stream by its magic bytes, and decompresses it.
//!
//! Media types are ignored: they are often wrong, and container runtimes ignore them too.

use std::io::{self, BufRead, Cursor, Read};

use crate::{Error, Result};

/// A stream with its peeked bytes put back in front.
type Peeked<R> = io::Chain<Cursor<Vec<u8>>, R>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    Uncompressed,
    Gzip,
    Zstd,
}

impl Compression {
    /// Detects the compression from the first bytes of a stream that should contain a tar archive.
    pub(crate) fn detect(magic: &[u8]) -> Result<Self> {
        let unsupported_error = |name| {
            Err(Error::Unsupported(format!("compressed with {name}; only gzip and zstd are supported")))
        };

        match magic {
            [0x1f, 0x8b, ..] => Ok(Self::Gzip),
            // A zstd frame, or a skippable frame before it.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Ok(Self::Zstd),
            [0xfd, b'7', b'z', b'X', b'Z', ..] => unsupported_error("xz"),
            [b'B', b'Z', b'h', b'1'..=b'9', 0x31, 0x41, ..] => unsupported_error("bzip2"),
            _ => Ok(Self::Uncompressed),
        }
    }

    /// Detects the compression of a stream, and returns it with a reader of the entire stream.
    pub(crate) fn peek<R: Read>(mut stream: R) -> Result<(Self, Peeked<R>)> {
        let mut magic = Vec::new();
        stream.by_ref().take(8).read_to_end(&mut magic)?;
        Ok((Self::detect(&magic)?, Cursor::new(magic).chain(stream)))
    }

    /// Wraps the stream in the matching decoder.
    pub(crate) fn decoder<'a>(
        self,
        stream: impl BufRead + Send + 'a,
    ) -> io::Result<Box<dyn Read + Send + 'a>> {
        Ok(match self {
            Self::Uncompressed => Box::new(stream),
            Self::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(stream)),
            Self::Zstd => Box::new(zstd::Decoder::with_buffer(stream)?),
        })
    }
}

/// Converts a decoder error into an [`Error`] about `subject`. Other errors pass through unchanged.
pub(crate) fn map_decoder_error(error: io::Error, subject: &str) -> Error {
    let is_wrapped_error = error.get_ref().is_some_and(<dyn std::error::Error + Send + Sync>::is::<Error>);
    match error.kind() {
        _ if is_wrapped_error => error.into(),
        io::ErrorKind::UnexpectedEof => Error::Truncated(subject.to_owned()),
        io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData | io::ErrorKind::Other
            if error.raw_os_error().is_none() =>
        {
            Error::Unreadable(format!("{subject}: {error}"))
        }
        _ => error.into(),
    }
}

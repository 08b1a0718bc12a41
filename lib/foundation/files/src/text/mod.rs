//! Normalizes a command's input to UTF-8 text or JSON lines.
//!
//! [`InputReader`] detects and decompresses gzip and zstd, converts text with a byte order mark or a named
//! encoding to UTF-8, and drops that mark. [`InputReader::records`] also rewrites JSON arrays and pretty-printed JSON to one record per line.
//! For other formats it returns an error that names the [`ForeignFormat`] and how to convert it. Plain lines
//! are read unchanged, directly into the caller's buffer.
//!
//! ```
//! use std::io::Read;
//!
//! let mut lines = String::new();
//! files::text::InputReader::records(&b"\xef\xbb\xbf[{\"id\": 1},\r\n {\"id\": 2}]"[..]).read_to_string(&mut lines)?;
//! assert_eq!(lines, "{\"id\":1}\n{\"id\":2}\n");
//!
//! let table = files::text::InputReader::records(&b"id,country\n1,DE\n"[..]).read_to_string(&mut lines).unwrap_err();
//! assert_eq!(table.to_string(), "this is CSV");
//! # Ok::<(), std::io::Error>(())
//! ```

mod decoder;
#[cfg_attr(minimal_build, path = "no_decompress.rs")]
mod decompress;
mod encoding;
mod foreign;
mod json_lines;

use std::fmt;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::time::Duration;

pub use encoding_rs::Encoding;
use fault::{Fault, FaultKind, HintedError};
use process::InterruptibleReader;

use crate::text::decoder::TextDecoder;
pub use crate::text::encoding::{decode_text, decode_text_lossy};
pub use crate::text::foreign::{ForeignFormat, detect_compression};
use crate::text::json_lines::{Layout, RecordCompactor};

/// An error from reading input that is corrupt or in the wrong format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input is in another format, such as CSV.
    #[error("this is {0}")]
    ForeignFormat(ForeignFormat),
    /// The input ends prematurely. Holds a description of the truncated part.
    #[error("{0} is cut off")]
    Truncated(&'static str),
    /// Decompression failed. Holds the compression format and the cause.
    #[error("damaged {0}: {1}")]
    Corrupt(&'static str, String),
    /// The text has bytes that are not valid in its encoding.
    #[error("line {line} is not {name}")]
    Encoding {
        /// The number of the line, from 1.
        line: usize,
        /// The name of the encoding.
        name: &'static str,
    },
    /// The text has the zeros of UTF-16, but no byte order mark.
    #[error("this is not UTF-8; it may be UTF-16 without a byte order mark")]
    UnmarkedUtf16,
    /// The input is not plain JSON lines, so reading cannot resume from a byte offset.
    #[error("not plain JSON lines in UTF-8: positions in it cannot be resumed")]
    NotResumable,
    /// The input decompresses to a line of more than 64 MiB, as a decompression bomb does.
    #[error("unpacks to a line of more than 64 MiB")]
    LineTooLong,
}

type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::ForeignFormat(foreign) => Some(foreign.conversion_hint().to_owned()),
            Self::Encoding { .. } | Self::UnmarkedUtf16 => {
                Some("save it as UTF-8, or convert it: iconv -f ENCODING -t UTF-8 FILE".to_owned())
            }
            Self::NotResumable => Some("convert it to plain lines with record-clean FILE".to_owned()),
            _ => None,
        }
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(io::ErrorKind::InvalidData, HintedError::from_fault(&error))
    }
}

/// The maximum length of a decompressed line. No command accepts a longer one, and the limit keeps a
/// decompression bomb from occupying the reader for long.
const MAX_LINE_BYTES: usize = 64 << 20;

/// A reader that yields its input as decompressed UTF-8 text or JSON lines.
pub struct InputReader<R> {
    decoder: TextDecoder<R>,
    mode: Mode,
    has_started: bool,
    is_eof: bool,
    compactor: Option<RecordCompactor>,
    /// Normalized text. The caller has read the first `output_position` bytes.
    output: Vec<u8>,
    output_position: usize,
    /// The number of bytes decompressed since the last newline.
    line_bytes: usize,
    chunk: Vec<u8>,
}

/// The kind of content that the caller expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Text,
    Records,
    /// Records whose byte offsets must match those in the input.
    ResumableRecords,
}

impl<R: Read> InputReader<R> {
    /// Creates a reader for arbitrary text.
    pub fn text(input: R) -> Self {
        Self::new(input, Mode::Text)
    }

    /// Creates a reader that yields one JSON record per line, whatever their layout in the input.
    pub fn records(input: R) -> Self {
        Self::new(input, Mode::Records)
    }

    /// Creates a reader for records that are addressed by byte offset. Input that is not plain JSON lines is
    /// an error.
    ///
    /// `offset` is the position at which `input` starts. If it is not zero, format detection is skipped,
    /// because an earlier run did it at the start.
    pub fn resumable_records(input: R, offset: u64) -> Self {
        Self { has_started: offset > 0, ..Self::new(input, Mode::ResumableRecords) }
    }

    fn new(input: R, mode: Mode) -> Self {
        Self {
            decoder: TextDecoder::new(input),
            mode,
            has_started: false,
            is_eof: false,
            compactor: None,
            output: Vec::new(),
            output_position: 0,
            line_bytes: 0,
            chunk: Vec::new(),
        }
    }

    /// Sets the encoding of a text without a byte order mark. Call it before the first read.
    #[must_use]
    pub fn with_encoding(mut self, encoding: Option<&'static Encoding>) -> Self {
        self.decoder.encoding = encoding;
        self
    }

    /// Returns whether the text that was read is in another encoding than UTF-8.
    pub fn is_transcoded(&self) -> bool {
        self.decoder.is_transcoded()
    }

    /// Returns the underlying reader.
    pub fn input(&self) -> &R {
        &self.decoder.input
    }

    /// Returns whether data is buffered, so that a read does not need the underlying reader.
    pub fn has_buffered_data(&self) -> bool {
        self.output_position < self.output.len() || self.decoder.has_buffered_data()
    }

    /// Refills `output` from the next chunk of input. It may stay empty.
    fn fill_output(&mut self) -> io::Result<()> {
        self.output.clear();
        self.output_position = 0;
        if !self.has_started {
            self.has_started = true;
            return self.detect_format();
        }

        self.chunk.clear();
        self.is_eof = !self.decoder.read_chunk(&mut self.chunk)?;
        match &mut self.compactor {
            Some(compactor) => compactor.push(&self.chunk, &mut self.output),
            None => std::mem::swap(&mut self.chunk, &mut self.output),
        }

        if self.decoder.is_compressed() && self.mode != Mode::Text {
            let has_newline = self.output.contains(&b'\n');
            self.line_bytes =
                if has_newline { 0 } else { self.line_bytes + self.chunk.len().max(self.output.len()) };
            if self.line_bytes > MAX_LINE_BYTES {
                return Err(Error::LineTooLong.into());
            }
        }
        Ok(())
    }

    fn detect_format(&mut self) -> io::Result<()> {
        let mut head = Vec::new();
        self.is_eof = !self.decoder.read_first_chunk(&mut head)?;
        if self.mode != Mode::Text {
            let layout = loop {
                if let Some(layout) = Layout::detect(&head, self.is_eof)? {
                    break layout;
                }
                self.is_eof = !self.decoder.read_chunk(&mut head)?;
            };
            if self.mode == Mode::ResumableRecords
                && (layout == Layout::Freeform || !self.decoder.is_plain() || self.decoder.has_bom())
            {
                return Err(Error::NotResumable.into());
            }

            if layout == Layout::Freeform {
                self.compactor.insert(RecordCompactor::default()).push(&head, &mut self.output);
                return Ok(());
            }
        }

        self.output = head;
        Ok(())
    }
}

impl<R: Read + AsFd> InputReader<InterruptibleReader<R>> {
    /// Returns whether a read would not block.
    pub fn is_ready(&self) -> bool {
        self.has_buffered_data() || self.decoder.input.is_ready()
    }

    /// Returns whether data is available or arrives within `timeout`.
    pub fn is_ready_within(&self, timeout: Duration) -> bool {
        self.has_buffered_data() || self.decoder.input.is_ready_within(timeout)
    }
}

impl<R: Read> Read for InputReader<R> {
    #[inline]
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.output_position == self.output.len() {
            if self.is_eof {
                return self
                    .compactor
                    .as_ref()
                    .map_or(Ok(()), RecordCompactor::finish)
                    .map(|()| 0)
                    .map_err(Into::into);
            }

            // Plain lines need no conversion, so read directly into the caller's buffer.
            if self.has_started && self.compactor.is_none() && self.decoder.is_plain() {
                return self.decoder.input.read(buf);
            }
            self.fill_output()?;
        }

        let bytes_read = (&self.output[self.output_position..]).read(buf)?;
        self.output_position += bytes_read;
        Ok(bytes_read)
    }
}

impl<R> fmt::Debug for InputReader<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InputReader").field("mode", &self.mode).finish_non_exhaustive()
    }
}

//! Decompresses an input and decodes it to UTF-8, chunk by chunk.

use std::io::{self, ErrorKind, Read};

use encoding_rs::{Encoding, UTF_8};

use crate::text::Error;
use crate::text::decompress::Decompressor;
use crate::text::encoding::{Transcoder, refuse_unmarked_utf16};
use crate::text::foreign::ForeignFormat;

/// The number of bytes read or decompressed per step.
const CHUNK_BYTES: usize = 128 << 10;

pub(crate) struct TextDecoder<R> {
    pub(crate) input: R,
    decompressor: Option<Decompressor>,
    /// The encoding that the user has named.
    pub(crate) encoding: Option<&'static Encoding>,
    /// UTF-8 is passed on as it is: its readers validate what they use.
    transcoder: Option<Transcoder>,
    /// Compressed bytes from the input, of which the first `consumed_bytes` are processed.
    compressed_bytes: Vec<u8>,
    consumed_bytes: usize,
    /// Whether the last step filled the buffer, so that the decompressor may hold more output.
    may_have_output: bool,
    /// Whether the text started with a byte order mark.
    has_bom: bool,
    buffer: Vec<u8>,
}

impl<R: Read> TextDecoder<R> {
    pub(crate) fn new(input: R) -> Self {
        Self {
            input,
            decompressor: None,
            encoding: None,
            transcoder: None,
            compressed_bytes: Vec::new(),
            consumed_bytes: 0,
            may_have_output: false,
            has_bom: false,
            buffer: vec![0; CHUNK_BYTES],
        }
    }

    /// Detects compression and encoding, and appends the first chunk to `text`. Returns `false` if the input
    /// is empty.
    pub(crate) fn read_first_chunk(&mut self, text: &mut Vec<u8>) -> io::Result<bool> {
        let mut head = Vec::new();
        while head.len() < ForeignFormat::MAGIC_BYTES
            && !head.contains(&b'\n')
            && self.read_bytes(&mut head)?
        {}
        if let Some(foreign) = ForeignFormat::detect_binary(&head) {
            return Err(Error::ForeignFormat(foreign).into());
        }

        self.decompressor = Decompressor::detect(&head)?;
        if self.decompressor.is_some() {
            self.compressed_bytes = std::mem::take(&mut head);
            // Decompress enough of the text to detect its encoding.
            while head.len() < 4 && self.read_bytes(&mut head)? {}
        }

        let mark = Encoding::for_bom(&head);
        if mark.is_none() && self.encoding.is_none() {
            refuse_unmarked_utf16(&head)?;
        }

        let (encoding, mark_length) = mark.unwrap_or((self.encoding.unwrap_or(UTF_8), 0));
        self.has_bom = mark.is_some();
        if encoding == UTF_8 {
            text.extend_from_slice(&head[mark_length..]);
        } else {
            let transcoder = self.transcoder.insert(Transcoder::new(encoding));
            text.extend_from_slice(transcoder.decode(&head, false)?.as_bytes());
        }
        Ok(!head.is_empty())
    }

    /// Appends the next chunk to `text`. Returns `false` at the end of the input.
    pub(crate) fn read_chunk(&mut self, text: &mut Vec<u8>) -> io::Result<bool> {
        if self.transcoder.is_none() {
            return self.read_bytes(text);
        }
        let mut bytes = Vec::new();
        let has_more = self.read_bytes(&mut bytes)?;
        if let Some(transcoder) = &mut self.transcoder {
            text.extend_from_slice(transcoder.decode(&bytes, !has_more)?.as_bytes());
        }
        Ok(has_more)
    }

    /// Returns whether the text equals the input byte for byte, apart from a byte order mark.
    pub(crate) fn is_plain(&self) -> bool {
        self.decompressor.is_none() && self.transcoder.is_none()
    }

    pub(crate) fn is_transcoded(&self) -> bool {
        self.transcoder.is_some()
    }

    pub(crate) fn has_bom(&self) -> bool {
        self.has_bom
    }

    pub(crate) fn is_compressed(&self) -> bool {
        self.decompressor.is_some()
    }

    /// Returns whether text may be available without reading from the input.
    pub(crate) fn has_buffered_data(&self) -> bool {
        self.may_have_output || self.consumed_bytes < self.compressed_bytes.len()
    }

    /// Appends the next chunk to `out`, decompressed but not transcoded. Returns `false` at the end of the input.
    fn read_bytes(&mut self, out: &mut Vec<u8>) -> io::Result<bool> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let fill_result = self.fill(&mut buffer);
        out.extend_from_slice(&buffer[..fill_result.as_ref().copied().unwrap_or_default()]);
        self.buffer = buffer;
        fill_result.map(|count| count > 0)
    }

    fn fill(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let Some(decompressor) = &mut self.decompressor else {
            return read_uninterrupted(&mut self.input, buf);
        };

        loop {
            let (consumed, produced_bytes) =
                decompressor.decompress(&self.compressed_bytes[self.consumed_bytes..], buf)?;
            self.consumed_bytes += consumed;
            self.may_have_output = produced_bytes == buf.len();
            if produced_bytes > 0 {
                return Ok(produced_bytes);
            }
            if consumed == 0 && self.consumed_bytes < self.compressed_bytes.len() {
                return Err(Error::Corrupt("archive", "no more comes out of it".to_owned()).into());
            }

            if self.consumed_bytes == self.compressed_bytes.len() {
                let length = read_uninterrupted(&mut self.input, buf)?;
                self.compressed_bytes.clear();
                self.compressed_bytes.extend_from_slice(&buf[..length]);
                self.consumed_bytes = 0;
                if length == 0 {
                    return decompressor.finish().map(|()| 0).map_err(Into::into);
                }
            }
        }
    }
}

fn read_uninterrupted(input: &mut impl Read, buf: &mut [u8]) -> io::Result<usize> {
    loop {
        match input.read(buf) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

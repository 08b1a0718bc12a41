//! Detects UTF-16, as Windows tools write it, and converts it to UTF-8.

use crate::{Error, Result};

/// The encoding of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the encodings")]
pub enum Encoding {
    Utf8,
    Utf16 { big_endian: bool },
}

impl Encoding {
    /// Detects the encoding from the first bytes. Also returns the length of the byte order mark.
    pub fn detect(head: &[u8]) -> (Self, usize) {
        match head {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16 { big_endian: false }, 2),
            [0xfe, 0xff, ..] => (Self::Utf16 { big_endian: true }, 2),
            // UTF-8 text has no NUL bytes, but ASCII encoded as UTF-16 has one in each code unit.
            [1..=255, 0, 1..=255, 0, ..] => (Self::Utf16 { big_endian: false }, 0),
            [0, 1..=255, 0, 1..=255, ..] => (Self::Utf16 { big_endian: true }, 0),
            _ => (Self::Utf8, 0),
        }
    }
}

/// Converts a whole text to UTF-8 without a byte order mark; `None` if it is neither UTF-8 nor UTF-16.
pub fn decode_text(bytes: &[u8]) -> Option<String> {
    let (encoding, mark_length) = Encoding::detect(bytes);
    let bytes = &bytes[mark_length..];
    let Encoding::Utf16 { big_endian } = encoding else { return String::from_utf8(bytes.to_vec()).ok() };
    let (mut decoder, mut text) = (Utf16Decoder::new(big_endian), Vec::new());
    decoder.decode(bytes, &mut text).and_then(|()| decoder.finish()).ok()?;
    String::from_utf8(text).ok()
}

/// Like [`decode_text`], but replaces the bytes that are invalid in UTF-8.
pub fn decode_text_lossy(bytes: &[u8]) -> String {
    decode_text(bytes).unwrap_or_else(|| String::from_utf8_lossy(bytes).into_owned())
}

/// A streaming converter from UTF-16 to UTF-8.
#[derive(Debug)]
pub(crate) struct Utf16Decoder {
    big_endian: bool,
    /// The bytes of an incomplete character at the end of the previous chunk.
    pending_bytes: Vec<u8>,
}

impl Utf16Decoder {
    pub(crate) fn new(big_endian: bool) -> Self {
        Self { big_endian, pending_bytes: Vec::new() }
    }

    /// Appends the complete characters of the next chunk to `text`, and buffers the rest.
    pub(crate) fn decode(&mut self, bytes: &[u8], text: &mut Vec<u8>) -> Result<()> {
        let bytes = [&std::mem::take(&mut self.pending_bytes)[..], bytes].concat();
        let unit = |pair: &[u8; 2]| {
            if self.big_endian { u16::from_be_bytes(*pair) } else { u16::from_le_bytes(*pair) }
        };
        let (pairs, remainder) = bytes.as_chunks::<2>();
        let mut units: Vec<u16> = pairs.iter().map(unit).collect();
        let ends_in_high_surrogate = units.pop_if(|last| matches!(last, 0xd800..=0xdbff)).is_some();
        self.pending_bytes.extend_from_slice(
            &bytes[bytes.len() - remainder.len() - if ends_in_high_surrogate { 2 } else { 0 }..],
        );
        for decoded_char in char::decode_utf16(units) {
            let decoded_char = decoded_char.map_err(|_| Error::InvalidUtf16)?;
            text.extend_from_slice(decoded_char.encode_utf8(&mut [0; 4]).as_bytes());
        }
        Ok(())
    }

    /// Checks at the end of the input that no incomplete character remains.
    pub(crate) fn finish(&self) -> Result<()> {
        if self.pending_bytes.is_empty() { Ok(()) } else { Err(Error::Truncated("the text")) }
    }
}

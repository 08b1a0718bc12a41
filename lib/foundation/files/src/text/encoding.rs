//! Converts bytes to text. A byte order mark or the user names the encoding; without either it is UTF-8.

use std::borrow::Cow;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

use crate::text::{Error, Result};

/// Converts a whole text to UTF-8 without a byte order mark.
///
/// # Errors
/// Fails with the first line that is not valid in the encoding.
pub fn decode_text(bytes: &[u8]) -> Result<String> {
    refuse_unmarked_utf16(bytes)?;
    Transcoder::new(UTF_8).decode(bytes, true)
}

/// Converts content of which only the parts in ASCII count, such as PEM between comments. Invalid bytes become U+FFFD.
pub fn decode_text_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// ASCII in UTF-16 is valid UTF-8, so the decoder would not object to it.
pub(crate) fn refuse_unmarked_utf16(head: &[u8]) -> Result<()> {
    match head {
        [1..=0xfd, 0, 1..=0xff, 0, ..] | [0, 1..=0xff, 0, 1..=0xff, ..] => Err(Error::UnmarkedUtf16),
        _ => Ok(()),
    }
}

/// A streaming converter to UTF-8 that counts lines for its error.
pub(crate) struct Transcoder {
    decoder: Decoder,
    line: usize,
}

impl Transcoder {
    /// A byte order mark wins over `encoding`.
    pub(crate) fn new(encoding: &'static Encoding) -> Self {
        Self { decoder: encoding.new_decoder(), line: 1 }
    }

    /// Returns the complete characters of the next chunk.
    pub(crate) fn decode(&mut self, bytes: &[u8], is_last: bool) -> Result<String> {
        let capacity = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.unwrap_or_default());
        let (result, _) = self.decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        self.line += text.matches('\n').count();

        if result == DecoderResult::InputEmpty {
            Ok(text)
        } else {
            Err(Error::Encoding { line: self.line, name: self.decoder.encoding().name() })
        }
    }
}

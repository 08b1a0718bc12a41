//! Converts text in a legacy encoding to UTF-8.

use encoding_rs::{Decoder, Encoding, UTF_8, WINDOWS_1252};

use crate::Error;

/// A converter that passes on UTF-8, and otherwise decodes Windows-1252 or the encoding that the user named.
pub(crate) enum Transcoder {
    /// All text so far was ASCII. Holds a last line that is not, until it is complete.
    Undecided(Vec<u8>),
    /// Invalid bytes are passed on, and make their row invalid.
    Utf8,
    Legacy(Decoder),
}

impl Transcoder {
    pub(crate) fn new(encoding: Option<&'static Encoding>) -> Self {
        match encoding {
            None => Self::Undecided(Vec::new()),
            // `text_input` has already converted UTF-16.
            Some(encoding) if encoding.output_encoding() == UTF_8 => Self::Utf8,
            Some(encoding) => Self::Legacy(encoding.new_decoder_without_bom_handling()),
        }
    }

    pub(crate) fn is_legacy(&self) -> bool {
        matches!(self, Self::Legacy(_))
    }

    /// Converts `text[start..]`, which was just read, in place.
    ///
    /// # Errors
    /// Fails if the text is neither UTF-8 nor plausible as Windows-1252, or invalid in the named encoding.
    pub(crate) fn convert(&mut self, text: &mut Vec<u8>, start: usize, is_eof: bool) -> Result<(), Error> {
        match self {
            Self::Utf8 => {}
            Self::Undecided(held) if held.is_empty() && text[start..].is_ascii() => {}
            Self::Undecided(held) => {
                text.splice(start..start, std::mem::take(held));
                let new_text = &text[start..];
                let line_end = memchr::memrchr2(b'\n', b'\r', new_text).map_or(0, |index| index + 1);
                let lines = if is_eof || new_text.len() > 1 << 20 { new_text } else { &new_text[..line_end] };
                if lines.is_ascii() {
                    *held = text.split_off(start + lines.len());
                } else {
                    *self = Self::new(Some(detect(lines)?));
                    return self.convert(text, start, is_eof);
                }
            }
            Self::Legacy(decoder) => {
                let bytes = text.split_off(start);
                let mut utf8 =
                    String::with_capacity(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or_default());
                let (_, _, has_errors) = decoder.decode_to_string(&bytes, &mut utf8, is_eof);
                if has_errors {
                    let reason = format!("the text is not valid {}", decoder.encoding().name());
                    return Err(Error::new(reason).hint("check --encoding"));
                }
                text.extend_from_slice(utf8.as_bytes());
            }
        }
        Ok(())
    }
}

/// Chooses between UTF-8 and Windows-1252 for text that is not ASCII.
fn detect(text: &[u8]) -> Result<&'static Encoding, Error> {
    let (mut valid_characters, mut invalid_sequences) = (0, 0);
    for chunk in text.utf8_chunks() {
        valid_characters += chunk.valid().chars().filter(|c| !c.is_ascii()).count();
        invalid_sequences += usize::from(!chunk.invalid().is_empty());
    }
    // Legacy text is valid UTF-8 only by accident.
    if valid_characters >= invalid_sequences {
        return Ok(UTF_8);
    }
    let decoded: Vec<char> = WINDOWS_1252.decode_without_bom_handling(text).0.chars().collect();
    let non_ascii_count = decoded.iter().filter(|c| !c.is_ascii()).count();
    let implausible_count =
        decoded.windows(3).filter(|window| is_implausible(window[0], window[1], window[2])).count();
    if implausible_count * 10 > non_ascii_count {
        return Err(Error::new("the text is neither UTF-8 nor Windows-1252").hint(
            "name its encoding, such as --encoding windows-1251, shift_jis or macintosh, or convert it with iconv",
        ));
    }
    Ok(WINDOWS_1252)
}

/// Returns whether no Western European language has the character `c` between these two.
fn is_implausible(before: char, c: char, after: char) -> bool {
    let is_foreign_letter = |c: char| !c.is_ascii() && c.is_alphabetic();
    let is_in_word = before.is_alphabetic() && after.is_alphabetic();
    !c.is_ascii()
        && (c.is_control()
            || [before, c, after].into_iter().all(is_foreign_letter)
            || is_in_word
                && (before.is_lowercase() && c.is_uppercase()
                    || !c.is_alphabetic() && !"’´·–—…°×\u{a0}\u{ad}".contains(c)))
}

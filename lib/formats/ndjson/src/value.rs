//! JSON values borrowed from a line, and string escaping.

use std::borrow::Cow;

use crate::simd::find_special_byte;

/// The JSON value at a field path, borrowed from the line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Value<'a> {
    /// The line has no such field.
    #[default]
    Missing,
    /// The field is present with the JSON value `null`.
    Null,
    /// A JSON boolean.
    Bool(bool),
    /// A number, as raw JSON text.
    Number(&'a str),
    /// A JSON string, still in its quoted and escaped form.
    Text(RawString<'a>),
    /// An array, as raw JSON text.
    Array(&'a str),
    /// An object, as raw JSON text.
    Object(&'a str),
}

impl<'a> Value<'a> {
    /// Returns the unescaped string, or `None` if the value is not a string.
    pub fn text(&self) -> Option<Cow<'a, str>> {
        match self {
            Self::Text(text) => Some(text.decode()),
            _ => None,
        }
    }

    /// Describes the type of the value, for error messages.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Null => "null",
            Self::Bool(_) => "true or false",
            Self::Number(_) => "a number",
            Self::Text(_) => "a string",
            Self::Array(_) => "a list",
            Self::Object(_) => "an object",
        }
    }
}

/// Resets the slots and changes their lifetime, so that the allocation can be reused for another line.
pub fn recycle_slots<'b>(slots: Vec<Value>) -> Vec<Value<'b>> {
    // Collecting in place keeps the allocation.
    slots.into_iter().map(|_| Value::Missing).collect()
}

/// A JSON string as written in the line, unescaped on demand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RawString<'a> {
    pub(crate) quoted: &'a str,
    pub(crate) has_escapes: bool,
}

impl<'a> RawString<'a> {
    /// Returns the unescaped content. It is borrowed if the string has no escapes.
    #[inline]
    pub fn decode(&self) -> Cow<'a, str> {
        if self.has_escapes { Cow::Owned(unescape(self.raw())) } else { Cow::Borrowed(self.raw()) }
    }

    /// Returns the content if the string has no escapes, otherwise `None`.
    #[inline]
    pub fn as_plain_str(&self) -> Option<&'a str> {
        if self.has_escapes { None } else { Some(self.raw()) }
    }

    /// Returns the raw JSON text, including quotes and escapes.
    #[inline]
    pub fn quoted(&self) -> &'a str {
        self.quoted
    }

    /// Returns the raw text between the quotes.
    #[inline]
    pub(crate) fn raw(&self) -> &'a str {
        &self.quoted[1..self.quoted.len() - 1]
    }
}

/// The letters of the escapes with two characters, and the bytes that they stand for.
const SHORT_ESCAPES: [&[u8]; 2] = [b"\"\\/bfnrt", b"\"\\/\x08\x0c\n\r\t"];
/// These tables replace branches that the processor cannot predict. They have 0 for all other bytes.
pub(crate) static ESCAPED_BYTES: [u8; 256] = byte_table(SHORT_ESCAPES[0], SHORT_ESCAPES[1]);
static ESCAPE_LETTERS: [u8; 256] = byte_table(SHORT_ESCAPES[1], SHORT_ESCAPES[0]);

const fn byte_table(keys: &[u8], values: &[u8]) -> [u8; 256] {
    let mut table = [0; 256];
    let mut index = 0;
    while index < keys.len() {
        table[keys[index] as usize] = values[index];
        index += 1;
    }
    table
}

/// Resolves the escapes of a string that the scanner has validated.
pub(crate) fn unescape(raw: &str) -> String {
    let mut text = String::with_capacity(raw.len());
    let mut start = 0;
    loop {
        let backslash = find_special_byte(raw.as_bytes(), start);
        text.push_str(&raw[start..backslash]);
        let (character, length) = match raw.as_bytes().get(backslash + 1) {
            None => return text,
            Some(b'u') => decode_unicode_escape(&raw[backslash..]),
            Some(letter) => (ESCAPED_BYTES[usize::from(*letter)].into(), 2),
        };
        text.push(character);
        start = backslash + length;
    }
}

/// Decodes `\uXXXX`, or a pair of them. Returns the character and the length.
fn decode_unicode_escape(text: &str) -> (char, usize) {
    let code_unit = |offset: usize| u16::from_str_radix(text.get(offset..offset + 4)?, 16).ok();
    let character = char::decode_utf16([2, 8].into_iter().filter_map(code_unit)).next().and_then(Result::ok);
    let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
    (character, 6 * character.len_utf16())
}

/// Appends `text` to `line` as a JSON string, with quotes and escapes.
#[inline]
pub fn quote(text: &str, line: &mut Vec<u8>) {
    line.push(b'"');
    escape(text, line);
    line.push(b'"');
}

/// Appends `text` to `line` with JSON escapes, but without the surrounding quotes.
#[inline]
pub fn escape(text: &str, line: &mut Vec<u8>) {
    let bytes = text.as_bytes();
    let mut start = 0;
    loop {
        let end = find_special_byte(bytes, start);
        line.extend_from_slice(&bytes[start..end]);
        let Some(byte) = bytes.get(end) else { return };
        let hex = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
        match ESCAPE_LETTERS[usize::from(*byte)] {
            0 => line.extend_from_slice(&[b'\\', b'u', b'0', b'0', hex(byte >> 4), hex(byte & 15)]),
            letter => line.extend_from_slice(&[b'\\', letter]),
        }
        start = end + 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_every_ascii_byte_like_serde_json() {
        for byte in 0..=127_u8 {
            for index in 0..20 {
                let mut text = "é".repeat(10).into_bytes();
                text.splice(index / 2 * 2..index / 2 * 2, [byte]);
                let text = String::from_utf8(text).unwrap();
                let mut line = Vec::new();
                quote(&text, &mut line);
                assert_eq!(String::from_utf8(line).unwrap(), serde_json::to_string(&text).unwrap());
            }
        }
    }
}

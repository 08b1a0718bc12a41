//! JSON values borrowed from a line, and string escaping.

use std::borrow::Cow;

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
        (!self.has_escapes).then(|| self.raw())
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

/// Resolves the escapes of a string that the scanner has validated.
pub(crate) fn unescape(raw: &str) -> String {
    let mut unescaped_text = String::with_capacity(raw.len());
    let mut remaining_text = raw;
    while let Some(backslash) = remaining_text.find('\\') {
        unescaped_text.push_str(&remaining_text[..backslash]);
        let (decoded_char, length) = decode_escape(&remaining_text[backslash + 1..]);
        unescaped_text.push(decoded_char);
        remaining_text = &remaining_text[backslash + 1 + length..];
    }
    unescaped_text.push_str(remaining_text);
    unescaped_text
}

/// Decodes the escape that follows a backslash. Returns the character and the length without the backslash.
fn decode_escape(sequence: &str) -> (char, usize) {
    let code_unit =
        |offset: usize| sequence.get(offset..offset + 4).and_then(|hex| u16::from_str_radix(hex, 16).ok());
    match sequence.as_bytes().first() {
        Some(b'u') => {
            let code_units = [code_unit(1).unwrap_or_default(), code_unit(7).unwrap_or_default()];
            let decoded_char = char::decode_utf16(code_units).next().and_then(Result::ok);
            let decoded_char = decoded_char.unwrap_or(char::REPLACEMENT_CHARACTER);
            (decoded_char, if decoded_char.len_utf16() == 2 { 11 } else { 5 })
        }
        Some(b'n') => ('\n', 1),
        Some(b't') => ('\t', 1),
        Some(b'r') => ('\r', 1),
        Some(b'b') => ('\u{8}', 1),
        Some(b'f') => ('\u{c}', 1),
        Some(&other) => (char::from(other), 1),
        None => ('\\', 0),
    }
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
    let mut remaining_bytes = text.as_bytes();
    while let Some(index) = crate::scan::find_special_byte(remaining_bytes) {
        line.extend_from_slice(&remaining_bytes[..index]);
        let escape_letter = match remaining_bytes[index] {
            b'\n' => b'n',
            b'\r' => b'r',
            b'\t' => b't',
            8 => b'b',
            12 => b'f',
            0..0x20 => b'u',
            byte => byte,
        };
        line.extend_from_slice(&[b'\\', escape_letter]);
        if escape_letter == b'u' {
            let hex_digits = b"0123456789abcdef";
            let byte = remaining_bytes[index];
            line.extend_from_slice(&[
                b'0',
                b'0',
                hex_digits[usize::from(byte >> 4)],
                hex_digits[usize::from(byte & 15)],
            ]);
        }
        remaining_bytes = &remaining_bytes[index + 1..];
    }
    line.extend_from_slice(remaining_bytes);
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

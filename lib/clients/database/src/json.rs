//! Writes values as JSON directly, because encoding dominates the run time.

use std::io::Write;

use data_encoding::BASE64;

/// Maps each byte to the character after the backslash of its JSON escape, or to 0 if it needs no escape.
const JSON_ESCAPES: [u8; 256] = {
    let mut escapes = [0; 256];
    let mut byte = 0;
    while byte < 32 {
        escapes[byte] = b'u';
        byte += 1;
    }
    escapes[b'"' as usize] = b'"';
    escapes[b'\\' as usize] = b'\\';
    escapes[b'\n' as usize] = b'n';
    escapes[b'\r' as usize] = b'r';
    escapes[b'\t' as usize] = b't';
    escapes
};

pub(crate) fn write_string(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    write_escaped(text, out);
    out.push(b'"');
}

/// Returns `raw` as a JSON string literal.
pub(crate) fn quoted(raw: &str) -> String {
    let mut out = Vec::with_capacity(raw.len() + 2);
    write_string(raw.as_bytes(), &mut out);
    String::from_utf8_lossy(&out).into_owned()
}

/// Writes the escaped contents of a JSON string, without the quotes.
pub(crate) fn write_escaped(text: &[u8], out: &mut Vec<u8>) {
    let mut run_start = 0;
    for (index, byte) in text.iter().enumerate() {
        let escape = JSON_ESCAPES[usize::from(*byte)];
        if escape == 0 {
            continue;
        }
        out.extend_from_slice(&text[run_start..index]);
        run_start = index + 1;
        match escape {
            b'u' => {
                let _ = write!(out, "\\u{byte:04x}");
            }
            escape => out.extend_from_slice(&[b'\\', escape]),
        }
    }

    out.extend_from_slice(&text[run_start..]);
}

/// Writes valid UTF-8 as a JSON string, and other bytes as `{"b64":"…"}`.
pub(crate) fn write_text_or_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    if std::str::from_utf8(bytes).is_ok() {
        write_string(bytes, out);
    } else {
        out.extend_from_slice(b"{\"b64\":");
        write_base64(bytes, out);
        out.push(b'}');
    }
}

/// Writes valid JSON on one line, and other text as a string.
pub(crate) fn write_json_or_text(text: &[u8], out: &mut Vec<u8>) {
    if serde_json::from_slice::<serde::de::IgnoredAny>(text).is_err() {
        return write_text_or_bytes(text, out);
    }
    // Valid JSON has raw line breaks only between tokens, so spaces can replace them.
    let newline_to_space = |byte: &u8| if matches!(byte, b'\n' | b'\r') { b' ' } else { *byte };
    out.extend(text.iter().map(newline_to_space));
}

pub(crate) fn write_base64(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    out.extend_from_slice(BASE64.encode(bytes).as_bytes());
    out.push(b'"');
}

/// Writes the shortest number that round-trips. NaN and the infinities become strings, since JSON has no such
/// numbers.
pub(crate) fn write_float(number: f64, out: &mut Vec<u8>) {
    if number.is_finite() {
        let _ = serde_json::to_writer(out, &number);
    } else {
        let literal: &[u8] = match () {
            () if number.is_nan() => b"\"NaN\"",
            () if number > 0.0 => b"\"Infinity\"",
            () => b"\"-Infinity\"",
        };
        out.extend_from_slice(literal);
    }
}

/// Returns the bytes that precede each value of a row: `{"id":`, `,"name":`.
pub(crate) fn field_prefixes<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<Vec<u8>> {
    let mut prefixes = Vec::new();
    for name in names {
        let mut prefix = vec![if prefixes.is_empty() { b'{' } else { b',' }];
        write_string(name.as_bytes(), &mut prefix);
        prefix.push(b':');
        prefixes.push(prefix);
    }
    prefixes
}

/// Whether the value of a JSON column, as it was just written, is `null`.
pub(crate) fn is_null(written: &[u8]) -> bool {
    written.trim_ascii() == b"null"
}

/// Writes the field `json_nulls` of a change record, unless there is no such column.
pub(crate) fn write_json_nulls(columns: impl IntoIterator<Item = impl AsRef<str>>, out: &mut Vec<u8>) {
    let start = out.len();
    for column in columns {
        let is_first = out.len() == start;
        out.extend_from_slice(if is_first { b",\"json_nulls\":[" } else { b"," });
        write_string(column.as_ref().as_bytes(), out);
    }
    if out.len() > start {
        out.push(b']');
    }
}

/// Returns a scanned value as it is written in its line.
pub(crate) fn source_text(value: ndjson::Value<'_>) -> &str {
    use ndjson::Value;
    match value {
        Value::Number(text) | Value::Array(text) | Value::Object(text) => text,
        Value::Text(text) => text.quoted(),
        Value::Bool(true) => "true",
        Value::Bool(false) => "false",
        Value::Null | Value::Missing => "null",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn strings_round_trip(input in ".*") {
            let mut out = Vec::new();
            write_string(input.as_bytes(), &mut out);
            prop_assert_eq!(serde_json::from_slice::<String>(&out).unwrap(), input);
        }

        #[test]
        fn floats_round_trip(input: f64) {
            let mut out = Vec::new();
            write_float(input, &mut out);
            let parsed: f64 = String::from_utf8(out).unwrap().trim_matches('"').parse().unwrap();
            prop_assert!(parsed.to_bits() == input.to_bits() || (parsed.is_nan() && input.is_nan()));
        }
    }

    #[test]
    fn escapes_control_characters_and_encodes_invalid_utf8_as_base64() {
        let mut out = Vec::new();
        write_text_or_bytes(b"a\0\n\"\\\x7f", &mut out);
        write_text_or_bytes(b"\xff", &mut out);
        assert_eq!(out, b"\"a\\u0000\\n\\\"\\\\\x7f\"{\"b64\":\"/w==\"}");
    }
}

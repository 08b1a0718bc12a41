//! Converts values from PostgreSQL's text format to JSON.

use std::collections::HashMap;

use crate::column_types::{self, SinkType};
use crate::json;

/// The JSON encoding of a PostgreSQL type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JsonType {
    Bool,
    /// Written with all digits. NaN and Infinity become strings.
    Number,
    /// Copied through, on one line.
    Json,
    Bytes,
    /// Written with `T` between date and time, and `Z` for UTC.
    Time,
    Array(Box<JsonType>),
    Text,
}

/// The base types of domains and the element types of arrays, by OID.
#[derive(Debug, Default)]
pub(crate) struct TypeCatalog {
    /// The OID and the type modifier of each base type.
    pub(crate) base_types: HashMap<u32, (u32, i32)>,
    pub(crate) element_types: HashMap<u32, u32>,
}

/// The built-in types whose values are not plain text.
const BUILT_IN_TYPES: [(&str, u32); 13] = [
    ("bool", 16),
    ("bytea", 17),
    ("int8", 20),
    ("int2", 21),
    ("int4", 23),
    ("json", 114),
    ("float4", 700),
    ("float8", 701),
    ("date", 1082),
    ("timestamp", 1114),
    ("timestamptz", 1184),
    ("numeric", 1700),
    ("jsonb", 3802),
];

/// A number with fewer characters is within the range of a double, so it needs no check by [`is_readable`].
const MIN_CHECKED_NUMBER_BYTES: usize = 300;

impl TypeCatalog {
    /// Records the built-in base type that the log names for a domain, which may have been dropped since.
    pub(super) fn add_logged_domain(&mut self, oid: u32, base_name: &str) {
        if let Some((_, base)) = BUILT_IN_TYPES.iter().find(|(name, _)| *name == base_name) {
            self.base_types.entry(oid).or_insert((*base, -1));
        }
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.base_types.extend(other.base_types);
        self.element_types.extend(other.element_types);
    }

    /// Returns the type in which a sink can store the values.
    pub(super) fn sink_type(&self, oid: u32, modifier: i32) -> SinkType {
        if let Some((base, modifier)) = self.base_types.get(&oid).filter(|(base, _)| *base != oid) {
            return self.sink_type(*base, *modifier);
        }

        // `BUILT_IN_TYPES` has the names of most of these OIDs.
        let sink_type = match (oid, self.json_type(oid)) {
            // After an offset of 4, the modifier has the precision in its upper half, and a signed scale of 11 bits.
            (1700, _) if modifier >= 4 => {
                &column_types::decimal((modifier - 4) >> 16, (modifier - 4) << 21 >> 21)
            }
            (1700, _) => "decimal",
            (700 | 701, _) => "double",
            (1082, _) => "date",
            (1114, _) => return SinkType::local_timestamp(),
            (2950, _) => return SinkType::uuid(),
            // The values of `int2vector` and `oidvector` are not written as arrays.
            (22 | 30, _) | (_, JsonType::Json) => "json",
            (_, JsonType::Array(_)) => {
                return SinkType::list(self.sink_type(self.element_types[&oid], modifier));
            }
            (_, JsonType::Number) => "int",
            (_, JsonType::Bool) => "bool",
            (_, JsonType::Time) => "timestamp",
            (_, JsonType::Bytes | JsonType::Text) => "string",
        };
        sink_type.to_owned().into()
    }

    /// Whether a type is a date or a timestamp.
    pub(super) fn is_time(&self, oid: u32) -> bool {
        oid == 1082 || self.json_type(oid) == JsonType::Time
    }

    pub(crate) fn json_type(&self, oid: u32) -> JsonType {
        match oid {
            16 => JsonType::Bool,
            20 | 21 | 23 | 700 | 701 | 1700 => JsonType::Number,
            114 | 3802 => JsonType::Json,
            17 => JsonType::Bytes,
            1114 | 1184 => JsonType::Time,
            _ => match (self.base_types.get(&oid), self.element_types.get(&oid)) {
                (Some((base, _)), _) if *base != oid => self.json_type(*base),
                (_, Some(element)) if *element != oid => JsonType::Array(Box::new(self.json_type(*element))),
                _ => JsonType::Text,
            },
        }
    }
}

/// Writes a non-null value as JSON.
pub(crate) fn write(json_type: &JsonType, text: &[u8], out: &mut Vec<u8>) {
    match json_type {
        JsonType::Bool => out.extend_from_slice(if text == b"t" { b"true" } else { b"false" }),
        JsonType::Number => match text {
            [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..]
                if text.len() < MIN_CHECKED_NUMBER_BYTES || is_readable(text) =>
            {
                out.extend_from_slice(text);
            }
            _ => json::write_text_or_bytes(text, out),
        },
        JsonType::Json if !is_readable(text) => json::write_text_or_bytes(text, out),
        // Valid JSON has raw line breaks only between tokens, so spaces can replace them.
        JsonType::Json => {
            let newline_to_space = |byte: &u8| if matches!(byte, b'\n' | b'\r') { b' ' } else { *byte };
            out.extend(text.iter().map(newline_to_space));
        }
        JsonType::Bytes => write_bytea(text, out),
        JsonType::Time => write_timestamp(text, out),
        JsonType::Array(element) => {
            let start = out.len();
            if write_array(element, text, out).is_none() {
                out.truncate(start);
                json::write_text_or_bytes(text, out);
            }
        }
        JsonType::Text => json::write_text_or_bytes(text, out),
    }
}

/// Whether readers of JSON take a value. The server also allows numbers beyond 1.8e308, and lone surrogates.
fn is_readable(json: &[u8]) -> bool {
    ndjson::for_each_field(&[b"{\"\":", json, b"}"].concat(), |_, _| ()).is_ok()
}

/// Writes a `bytea` in hex format, such as `\x00ff`, as base64.
fn write_bytea(text: &[u8], out: &mut Vec<u8>) {
    let digits = text.trim_prefix(b"\\x");
    match data_encoding::HEXLOWER_PERMISSIVE.decode(digits) {
        Ok(bytes) => json::write_base64(&bytes, out),
        Err(_) => json::write_text_or_bytes(text, out),
    }
}

/// Writes `2026-01-01 12:00:00.5+00` as `2026-01-01T12:00:00.5Z`.
fn write_timestamp(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    let (time, era) = match text.strip_suffix(b" BC") {
        Some(time) => (time, &b" BC"[..]),
        None => (text, &b""[..]),
    };
    let (time, zone) = match time.strip_suffix(b"+00") {
        Some(time) => (time, &b"Z"[..]),
        None => (time, &b""[..]),
    };

    let start = out.len();
    json::write_escaped(time, out);
    if let Some(space) = out[start..].iter().position(|byte| *byte == b' ') {
        out[start + space] = b'T';
    }

    out.extend_from_slice(zone);
    out.extend_from_slice(era);
    out.push(b'"');
}

/// Writes an array literal such as `{1,NULL,{"a b"}}`, skipping bounds such as `[0:1]=`. Returns `None` if it
/// is malformed.
fn write_array(json_type: &JsonType, text: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let mut unparsed_text = match text.first()? {
        b'[' => &text[text.iter().position(|byte| *byte == b'=')? + 1..],
        _ => text,
    };
    let mut depth = 0_u32;
    let mut scratch = Vec::new();
    loop {
        let (first, after) = unparsed_text.split_first()?;
        match first {
            b'{' => {
                depth += 1;
                out.push(b'[');
                unparsed_text = after;
            }
            b'}' => {
                depth = depth.checked_sub(1)?;
                out.push(b']');
                unparsed_text = after;
                if depth == 0 {
                    break;
                }
            }
            b',' => {
                out.push(b',');
                unparsed_text = after;
            }
            b'"' => {
                scratch.clear();
                unparsed_text = after;
                loop {
                    let (byte, after) = unparsed_text.split_first()?;
                    unparsed_text = after;
                    match byte {
                        b'"' => break,
                        b'\\' => {
                            let (escaped, after) = unparsed_text.split_first()?;
                            scratch.push(*escaped);
                            unparsed_text = after;
                        }
                        byte => scratch.push(*byte),
                    }
                }

                write(json_type, &scratch, out);
            }
            _ => {
                let end = unparsed_text.iter().position(|byte| matches!(byte, b',' | b'}'))?;
                match &unparsed_text[..end] {
                    b"NULL" => out.extend_from_slice(b"null"),
                    item => write(json_type, item, out),
                }
                unparsed_text = &unparsed_text[end..];
            }
        }
    }

    if unparsed_text.is_empty() { Some(()) } else { None }
}

/// Writes a non-null field of COPY's text format as JSON.
pub(crate) fn write_copy_field(json_type: &JsonType, field: &[u8], scratch: &mut Vec<u8>, out: &mut Vec<u8>) {
    if !field.contains(&b'\\') {
        return write(json_type, field, out);
    }
    unescape(field, scratch);
    write(json_type, scratch, out);
}

/// Replaces the contents of `plain` with `field`, with COPY's backslash escapes decoded.
pub(crate) fn unescape(field: &[u8], plain: &mut Vec<u8>) {
    plain.clear();
    let mut bytes = field.iter();
    while let Some(byte) = bytes.next() {
        plain.push(if *byte == b'\\' {
            match bytes.next() {
                Some(b'b') => 8,
                Some(b'f') => 12,
                Some(b'n') => b'\n',
                Some(b'r') => b'\r',
                Some(b't') => b'\t',
                Some(b'v') => 11,
                Some(other) => *other,
                None => b'\\',
            }
        } else {
            *byte
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_json(json_type: &JsonType, text: &str) -> String {
        let mut out = Vec::new();
        write(json_type, text.as_bytes(), &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn numbers_keep_their_digits_and_non_finite_values_become_strings() {
        for text in ["-1", "12345678901234567890.10", "1e+20"] {
            assert_eq!(to_json(&JsonType::Number, text), text);
        }
        assert_eq!(to_json(&JsonType::Number, "NaN"), "\"NaN\"");
        assert_eq!(to_json(&JsonType::Number, "-Infinity"), "\"-Infinity\"");
    }

    #[test]
    fn timestamps_become_iso_8601() {
        for (text, iso) in [
            ("2026-01-01 12:00:00.5+00", "2026-01-01T12:00:00.5Z"),
            ("2026-01-01 12:00:00", "2026-01-01T12:00:00"),
            ("0044-03-15 00:00:00+00 BC", "0044-03-15T00:00:00Z BC"),
            ("infinity", "infinity"),
        ] {
            assert_eq!(to_json(&JsonType::Time, text), format!("\"{iso}\""));
        }
    }

    #[test]
    fn arrays_become_json_arrays() {
        let number_array = JsonType::Array(Box::new(JsonType::Number));
        let text_array = JsonType::Array(Box::new(JsonType::Text));
        assert_eq!(to_json(&number_array, "{1,NULL,3}"), "[1,null,3]");
        assert_eq!(to_json(&number_array, "[0:1]={{1},{2}}"), "[[1],[2]]");
        assert_eq!(to_json(&number_array, "{}"), "[]");
        assert_eq!(
            to_json(&text_array, r#"{a b,"NULL","x\"y\\z,}",NULL}"#),
            r#"["a b","NULL","x\"y\\z,}",null]"#
        );
        assert_eq!(to_json(&text_array, "{broken"), "\"{broken\"");
        assert_eq!(to_json(&text_array, "{a}b"), "\"{a}b\"");
    }

    #[test]
    fn bytes_are_base64_and_json_is_one_line() {
        assert_eq!(to_json(&JsonType::Bytes, "\\x00ff"), "\"AP8=\"");
        assert_eq!(to_json(&JsonType::Json, "{\"a\":\n1}"), "{\"a\": 1}");
    }

    #[test]
    fn decodes_copy_escapes() {
        let mut out = Vec::new();
        write_copy_field(&JsonType::Text, br"a\tb\\\n\v", &mut Vec::new(), &mut out);
        assert_eq!(out, br#""a\tb\\\n\u000b""#);
    }
}

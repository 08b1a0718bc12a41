//! Converts `MessagePack` to JSON.

use std::io::Write;

use data_encoding::BASE64;

use crate::fluent::time::TimeFormatter;
use crate::fluent::unpack::{Decoder, Item};
use crate::fluent::{Error, EventTime, Result};

/// The maximum nesting depth of a record. Downstream JSON parsers accept 127 levels.
const MAX_DEPTH: u32 = 100;
/// The maximum nesting depth within a key. Each key that is part of a key is quoted again, which doubles its length.
const MAX_KEY_DEPTH: u32 = 3;

/// Writes the next value as JSON, including all nested values.
pub(crate) fn write_value(
    decoder: &mut Decoder,
    formatter: &mut TimeFormatter,
    depth: u32,
    out: &mut Vec<u8>,
) -> Result<()> {
    let item = decoder.read_item()?;
    match item {
        Item::Array(_) | Item::Map(_) if depth == MAX_DEPTH => return Err(Error::TooDeep),
        Item::Array(count) => {
            out.push(b'[');
            for index in 0..count {
                if index > 0 {
                    out.push(b',');
                }
                write_value(decoder, formatter, depth + 1, out)?;
            }
            out.push(b']');
        }
        Item::Map(count) => {
            out.push(b'{');
            for index in 0..count {
                if index > 0 {
                    out.push(b',');
                }
                write_nested_key(decoder, formatter, depth + 1, out)?;
                write_value(decoder, formatter, depth + 1, out)?;
            }
            out.push(b'}');
        }
        Item::Ext(kind, bytes) => match EventTime::from_ext(kind, bytes) {
            Some(time) => {
                out.push(b'"');
                formatter.write(time, out);
                out.push(b'"');
            }
            None => ndjson::quote(&BASE64.encode(bytes), out),
        },
        scalar => write_scalar(scalar, out),
    }

    Ok(())
}

/// Writes the next value as an object key, followed by a colon.
pub(crate) fn write_key(
    decoder: &mut Decoder,
    formatter: &mut TimeFormatter,
    out: &mut Vec<u8>,
) -> Result<()> {
    write_nested_key(decoder, formatter, 0, out)
}

fn write_nested_key(
    decoder: &mut Decoder,
    formatter: &mut TimeFormatter,
    depth: u32,
    out: &mut Vec<u8>,
) -> Result<()> {
    write_quoted(decoder, formatter, depth.max(MAX_DEPTH - MAX_KEY_DEPTH), out)?;
    out.push(b':');
    Ok(())
}

/// Writes the next value as a JSON string. A value of another type is serialized and then quoted.
pub(crate) fn write_as_string(
    decoder: &mut Decoder,
    formatter: &mut TimeFormatter,
    out: &mut Vec<u8>,
) -> Result<()> {
    write_quoted(decoder, formatter, 0, out)
}

fn write_quoted(
    decoder: &mut Decoder,
    formatter: &mut TimeFormatter,
    depth: u32,
    out: &mut Vec<u8>,
) -> Result<()> {
    let start = out.len();
    write_value(decoder, formatter, depth, out)?;
    if out[start] != b'"' {
        let serialized_value = out.split_off(start);
        write_string(&serialized_value, out);
    }
    Ok(())
}

fn write_scalar(item: Item, out: &mut Vec<u8>) {
    // Writing to a `Vec` cannot fail.
    let _ = match item {
        Item::Bool(value) => write!(out, "{value}"),
        Item::Signed(number) => write!(out, "{number}"),
        Item::Unsigned(number) => write!(out, "{number}"),
        Item::Float64(number) if number.is_finite() => write!(out, "{number:?}"),
        Item::Float32(number) if number.is_finite() => write!(out, "{number:?}"),
        Item::Text(bytes) | Item::Bytes(bytes) => {
            write_string(bytes, out);
            Ok(())
        }
        // Nil becomes null, as do NaN and infinity, which JSON cannot represent.
        _ => write!(out, "null"),
    };
}

/// Writes bytes as a JSON string, since Ruby sends most text as binary. Invalid UTF-8 is replaced, as for
/// other log lines.
fn write_string(bytes: &[u8], out: &mut Vec<u8>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => ndjson::quote(text, out),
        Err(_) => ndjson::quote(&String::from_utf8_lossy(bytes), out),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert_to_json(bytes: &[u8]) -> Result<String> {
        let mut out = Vec::new();
        write_value(&mut Decoder::new(bytes), &mut TimeFormatter::default(), 0, &mut out)?;
        Ok(String::from_utf8(out).unwrap())
    }

    #[test]
    fn converts_every_value_type_to_json() {
        for (bytes, expected) in [
            (&b"\x83\xa1a\x92\x01\xc0\xa1b\x80\xa1c\xc3"[..], r#"{"a":[1,null],"b":{},"c":true}"#),
            (b"\xcf\xff\xff\xff\xff\xff\xff\xff\xff", "18446744073709551615"),
            (b"\xcb\x7f\xf8\0\0\0\0\0\0", "null"),
            (b"\xca\x3d\xcc\xcc\xcd", "0.1"),
            (b"\xcb\x46\x29\x3e\x59\x39\xa0\x8c\xea", "1e30"),
            (b"\xa4a\"\n\x01", r#""a\"\n\u0001""#),
            (b"\xa3a\xffb", "\"a\u{fffd}b\""),
            (b"\xc4\x03\xe2\x82\xac", "\"€\""),
            (b"\xd7\x00\x00\x00\x00\x01\x00\x00\x00\x05", "\"1970-01-01T00:00:01.000000005Z\""),
            (b"\xd5\x07\x01\x02", "\"AQI=\""),
            (b"\x82\x07\x01\x92\x01\x02\xc0", r#"{"7":1,"[1,2]":null}"#),
        ] {
            assert_eq!(convert_to_json(bytes).as_deref(), Ok(expected), "{bytes:x?}");
        }
    }

    #[test]
    fn rejects_maps_that_are_nested_as_keys() {
        let nested_keys = |levels| [vec![0x81; levels], vec![0xc0; levels + 1]].concat();
        assert_eq!(convert_to_json(&nested_keys(2)).as_deref(), Ok(r#"{"{\"null\":null}":null}"#));
        assert_eq!(convert_to_json(&nested_keys(5)), Err(Error::TooDeep));
        assert_eq!(convert_to_json(&nested_keys(100_000)), Err(Error::TooDeep));
    }

    #[test]
    fn rejects_nesting_deeper_than_100_levels() {
        let nested_arrays = |levels| [vec![0x91; levels], vec![0xc0]].concat();
        assert!(convert_to_json(&nested_arrays(100)).is_ok());
        assert_eq!(convert_to_json(&nested_arrays(101)), Err(Error::TooDeep));
    }
}

//! Parses the lines that `kcat -J` writes.
//!
//! kcat does not use base64: it writes invalid UTF-8 bytes verbatim. Strings are therefore decoded as bytes
//! here, so that no byte is lost.

use std::borrow::Cow;

use ndjson::Value;

use crate::{DecodeError, Message, MessageBytes};

/// The start of a private-use range. Bytes above 127 are mapped into it so that the line parses as UTF-8;
/// real data is not expected to use these code points.
const ESCAPED_BYTE_BASE: u32 = 0x0010_ff00;

/// Parses a line of `kcat -J`.
///
/// # Errors
/// Fails if the line is not in that format.
pub fn read(line: &[u8]) -> Result<Message<'static>, DecodeError> {
    if line.is_ascii() {
        return parse_escaped(line);
    }
    let escape_byte =
        |byte: u8| if byte >= 0x80 { char::from_u32(ESCAPED_BYTE_BASE + u32::from(byte)) } else { None };
    let escaped_line: String =
        line.iter().map(|&byte| escape_byte(byte).unwrap_or(char::from(byte))).collect();
    parse_escaped(escaped_line.as_bytes())
}

fn parse_escaped(line: &[u8]) -> Result<Message<'static>, DecodeError> {
    let mut message = Message::default();
    let mut payload = None;
    let mut first_error = None;
    ndjson::for_each_field(line, |name, value| {
        let mut set_field = || -> Result<(), DecodeError> {
            match name.as_plain_str() {
                Some("topic") => message.topic = value.text().map(|text| Cow::Owned(text.into_owned())),
                Some("partition") => message.partition = parse_integer("partition", &value)?,
                Some("offset") => message.offset = parse_integer("offset", &value)?,
                Some("ts") => message.time_ms = parse_integer("ts", &value)?.filter(|time_ms| *time_ms >= 0),
                Some("key") => message.key = parse_bytes("key", &value)?,
                Some("payload") => payload = Some(parse_bytes("payload", &value)?),
                Some("headers") => message.headers = parse_headers(&value)?,
                _ => {}
            }
            Ok(())
        };
        if let Err(error) = set_field() {
            first_error.get_or_insert(error);
        }
    })?;

    if let Some(error) = first_error {
        return Err(error);
    }

    message.value = payload.ok_or(DecodeError::InvalidField("payload", "missing: not a line of kcat -J"))?;
    Ok(message)
}

fn parse_integer<T: std::str::FromStr>(name: &'static str, value: &Value) -> Result<Option<T>, DecodeError> {
    match value {
        Value::Number(digits) => {
            digits.parse().map(Some).map_err(|_| DecodeError::InvalidField(name, "not a whole number"))
        }
        _ => Err(DecodeError::InvalidField(name, "not a whole number")),
    }
}

fn parse_bytes(name: &'static str, value: &Value) -> Result<Option<MessageBytes<'static>>, DecodeError> {
    match value {
        Value::Null => Ok(None),
        Value::Text(text) => Ok(Some(unescape_bytes(&text.decode()))),
        _ => Err(DecodeError::InvalidField(name, "neither a string nor null")),
    }
}

/// Restores the original bytes of a string whose non-ASCII bytes were mapped to [`ESCAPED_BYTE_BASE`].
fn unescape_bytes(text: &str) -> MessageBytes<'static> {
    let mut bytes = Vec::with_capacity(text.len());
    for char in text.chars() {
        match u32::from(char).checked_sub(ESCAPED_BYTE_BASE).and_then(|byte| u8::try_from(byte).ok()) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend_from_slice(char.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Cow::Owned(bytes)
}

/// Parses kcat's flat header list: `["name","value","name",null]`.
fn parse_headers(
    json: &Value,
) -> Result<Vec<(MessageBytes<'static>, Option<MessageBytes<'static>>)>, DecodeError> {
    let error = DecodeError::InvalidField("headers", "not names and values in turn");
    let Value::Array(list_json) = json else { return Err(error) };
    let names_and_values: Vec<Option<String>> = serde_json::from_str(list_json).map_err(|_| error.clone())?;
    let headers = names_and_values.chunks(2).map(|pair| match pair {
        [Some(name), value] => Ok((unescape_bytes(name), value.as_deref().map(unescape_bytes))),
        _ => Err(error.clone()),
    });
    headers.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_bytes_that_are_not_utf8() {
        let mut line = br#"{"topic":"V","partition":1,"offset":7,"tstype":"create","ts":5,"broker":1,"headers":["h","1","h",null],"key":""#.to_vec();
        line.extend_from_slice(b"\xff\xc3\xa9\\u0000\",\"payload\":null}");
        let message = read(&line).unwrap();
        assert_eq!(message.key.as_deref(), Some(&b"\xff\xc3\xa9\0"[..]));
        assert_eq!((message.partition, message.offset, message.time_ms), (Some(1), Some(7), Some(5)));
        assert_eq!(message.headers.len(), 2);
        assert_eq!((message.headers[1].0.as_ref(), message.headers[1].1.as_deref()), (&b"h"[..], None));
        assert_eq!(message.value, None);
    }

    #[test]
    fn decodes_a_unicode_escape_next_to_invalid_utf8() {
        let message = read(b"{\"payload\":\"\xff\\u00e9\"}").unwrap();
        assert_eq!(message.value.as_deref(), Some(&b"\xff\xc3\xa9"[..]));
    }
}

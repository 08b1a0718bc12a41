//! Encodes a message as a JSON line.

use data_encoding::BASE64;
use ndjson::{Value, quote};

/// A borrowed message to encode, without its headers.
#[derive(Clone, Copy, Debug, Default)]
pub struct MessageRef<'a> {
    /// The Kafka topic that the message was read from, if known.
    pub topic: Option<&'a str>,
    /// The partition of the topic that holds the message, if known.
    pub partition: Option<i32>,
    /// The position of the message in its partition, if known.
    pub offset: Option<i64>,
    /// The timestamp, in milliseconds since the Unix epoch.
    pub time_ms: Option<i64>,
    /// The key by which Kafka partitions and compacts messages, or `None` for a null key.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
}

/// Encodes messages as JSON lines. Caches the formatted second, which consecutive messages often share.
#[derive(Debug, Default)]
pub struct Writer {
    cached_second: Option<i64>,
    /// `cached_second` in RFC 3339 format, up to the decimal point.
    cached_prefix: String,
}

/// The last millisecond of the year 9999. Later timestamps are written as numbers.
const MAX_RFC3339_MS: i64 = 253_402_300_799_999;

impl Writer {
    /// Appends the encoded message to `line`, without a trailing newline.
    pub fn write<'h>(
        &mut self,
        message: &MessageRef,
        headers: impl IntoIterator<Item = (&'h [u8], Option<&'h [u8]>)>,
        line: &mut Vec<u8>,
    ) {
        line.extend_from_slice(b"{\"record\":\"message\",\"topic\":");
        match message.topic {
            Some(topic) => quote(topic, line),
            None => line.extend_from_slice(b"null"),
        }

        line.extend_from_slice(b",\"partition\":");
        write_integer(message.partition.map(i64::from), line);
        line.extend_from_slice(b",\"offset\":");
        write_integer(message.offset, line);
        line.extend_from_slice(b",\"ts\":");
        self.write_timestamp(message.time_ms, line);

        match message.key.map(std::str::from_utf8) {
            None => line.extend_from_slice(b",\"key\":null"),
            Some(Ok(key)) => {
                line.extend_from_slice(b",\"key\":");
                quote(key, line);
            }
            Some(Err(_)) => {
                line.extend_from_slice(b",\"key_b64\":");
                write_base64(message.key.unwrap_or_default(), line);
            }
        }

        line.extend_from_slice(b",\"headers\":[");
        let mut is_first = true;
        for (name, value) in headers {
            line.extend_from_slice(if is_first { b"[" } else { b",[" });
            is_first = false;
            write_string_or_base64(name, line);
            line.push(b',');
            match value {
                None => line.extend_from_slice(b"null"),
                Some(value) => write_string_or_base64(value, line),
            }
            line.push(b']');
        }

        line.push(b']');
        match message.value {
            None => line.extend_from_slice(b",\"value\":null}"),
            Some(value) => write_value(value, line),
        }
    }

    fn write_timestamp(&mut self, time_ms: Option<i64>, line: &mut Vec<u8>) {
        let Some(time_ms) = time_ms.filter(|time_ms| (0..=MAX_RFC3339_MS).contains(time_ms)) else {
            return write_integer(time_ms, line);
        };
        let second = time_ms / 1000;
        let millis = time_ms % 1000;

        if self.cached_second != Some(second) {
            self.cached_second = Some(second);
            self.cached_prefix.clear();
            values::time::write_rfc3339(second * 1_000_000, &mut self.cached_prefix);
            // Remove the `Z`, which belongs after the fraction.
            self.cached_prefix.pop();
        }

        line.push(b'"');
        line.extend_from_slice(self.cached_prefix.as_bytes());
        let digit = |value: i64| b'0' + u8::try_from(value % 10).unwrap_or_default();
        line.extend_from_slice(&[b'.', digit(millis / 100), digit(millis / 10), digit(millis), b'Z', b'"']);
    }
}

/// Writes the value field and the closing brace. The value is validated as JSON in place, with the scanner
/// that will later read it.
fn write_value(value: &[u8], line: &mut Vec<u8>) {
    let comma_index = line.len();
    if looks_like_json(value) && !value.contains(&b'\n') && !value.contains(&b'\r') {
        line.extend_from_slice(b",\"value\":");
        line.extend_from_slice(value);
        line.push(b'}');
        // With a brace in place of the comma, the field is an object of its own that the scanner can check.
        line[comma_index] = b'{';

        let mut is_single_value = false;
        let scan_result = ndjson::for_each_field(&line[comma_index..], |name, scanned| {
            is_single_value = name.quoted() == "\"value\"" && raw_len(&scanned) == Some(value.len());
        });
        if scan_result.is_ok() && is_single_value {
            line[comma_index] = b',';
            return;
        }
        line.truncate(comma_index);
    }

    if let Ok(text) = std::str::from_utf8(value) {
        line.extend_from_slice(b",\"value_text\":");
        quote(text, line);
    } else {
        line.extend_from_slice(b",\"value_b64\":");
        write_base64(value, line);
    }
    line.push(b'}');
}

/// Checks only the first and last byte, which rules out most values that are not JSON.
fn looks_like_json(value: &[u8]) -> bool {
    match (value.first(), value.last()) {
        (Some(b'{'), Some(b'}'))
        | (Some(b'['), Some(b']'))
        | (Some(b'"'), Some(b'"'))
        | (Some(b'-' | b'0'..=b'9'), Some(b'0'..=b'9')) => true,
        _ => matches!(value, b"true" | b"false"),
    }
}

/// Returns the length of a value as written in the line, or `None` for null.
fn raw_len(value: &Value) -> Option<usize> {
    match value {
        Value::Missing | Value::Null => None,
        Value::Bool(is_true) => Some(if *is_true { 4 } else { 5 }),
        Value::Number(text) | Value::Array(text) | Value::Object(text) => Some(text.len()),
        Value::Text(text) => Some(text.quoted().len()),
    }
}

/// Writes an integer, or `null`.
fn write_integer(number: Option<i64>, line: &mut Vec<u8>) {
    let Some(number) = number else { return line.extend_from_slice(b"null") };
    let mut digits = [0; 20];
    let mut start = digits.len();
    let mut remaining_magnitude = number.unsigned_abs();
    loop {
        start -= 1;
        digits[start] = b'0' + u8::try_from(remaining_magnitude % 10).unwrap_or_default();
        remaining_magnitude /= 10;
        if remaining_magnitude == 0 {
            break;
        }
    }

    if number < 0 {
        start -= 1;
        digits[start] = b'-';
    }
    line.extend_from_slice(&digits[start..]);
}

/// Writes the bytes as a JSON string if they are UTF-8, otherwise as `{"b64":…}`.
fn write_string_or_base64(bytes: &[u8], line: &mut Vec<u8>) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        quote(text, line);
    } else {
        line.extend_from_slice(b"{\"b64\":");
        write_base64(bytes, line);
        line.push(b'}');
    }
}

fn write_base64(bytes: &[u8], line: &mut Vec<u8>) {
    line.push(b'"');
    let start = line.len();
    line.resize(start + BASE64.encode_len(bytes.len()), 0);
    BASE64.encode_mut(bytes, &mut line[start..]);
    line.push(b'"');
}

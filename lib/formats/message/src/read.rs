//! Decodes a JSON line into a message.

use std::borrow::Cow;
use std::sync::LazyLock;

use data_encoding::BASE64;
use memchr::memmem::Finder;
use ndjson::{RawString, Value};
use streaming_records::Marks;

/// The bytes of a key, value or header, borrowed from the line unless they had to be decoded.
pub type MessageBytes<'a> = Cow<'a, [u8]>;

/// A decoded Kafka message. Fields that the line omits are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message<'a> {
    /// The source topic.
    pub topic: Option<Cow<'a, str>>,
    /// The source partition.
    pub partition: Option<i32>,
    /// The offset in the source partition.
    pub offset: Option<i64>,
    /// The timestamp, in milliseconds since the Unix epoch.
    pub time_ms: Option<i64>,
    /// The key by which Kafka partitions and compacts messages, or `None` for a null key.
    pub key: Option<MessageBytes<'a>>,
    /// The headers as name and value, in their original order.
    pub headers: Vec<(MessageBytes<'a>, Option<MessageBytes<'a>>)>,
    /// The message value; `None` is a tombstone.
    pub value: Option<MessageBytes<'a>>,
}

/// Returns whether a line is a message that only marks the start or the end of a snapshot. It is no row and no delete.
pub fn is_bare_mark(line: &[u8]) -> bool {
    static KEY_FINDER: LazyLock<Finder> = LazyLock::new(|| Finder::new(Marks::BARE_KEY));

    let is_bare = |message: Message| Marks::is_bare(message.key.as_deref(), message.value.as_deref());
    KEY_FINDER.find(line).is_some() && read(line).is_ok_and(is_bare)
}

/// The reason why a line is not a valid message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The line is not a JSON object.
    #[error("{0}")]
    InvalidJson(#[from] ndjson::ScanError),
    /// The line is a record of another type, or a plain row.
    #[error("not a record of type message")]
    NotAMessage,
    /// A field is missing or invalid. Holds the field name and the reason.
    #[error("{0}: {1}")]
    InvalidField(&'static str, &'static str),
}

impl DecodeError {
    /// Returns the name of the invalid field, or `None` if the error concerns the entire line.
    pub fn field(&self) -> Option<&'static str> {
        match self {
            Self::InvalidField(field, _) => Some(field),
            _ => None,
        }
    }
}

/// Decodes a `message` record. Unknown fields are ignored.
///
/// # Errors
/// Fails if the line is not a valid message.
pub fn read(line: &[u8]) -> Result<Message<'_>, DecodeError> {
    let mut message = Message::default();
    let mut is_message = false;
    // `None` until a field gives the value; `Some(None)` is a tombstone.
    let mut message_value: Option<Option<MessageBytes>> = None;
    let mut first_error = None;
    ndjson::for_each_field(line, |name, field_value| {
        let field_result = name.as_plain_str().map_or(Ok(()), |name| match name {
            "record" => {
                is_message = field_value.text().as_deref() == Some("message");
                Ok(())
            }
            "value" | "value_text" | "value_b64" if message_value.is_some() => {
                Err(DecodeError::InvalidField("value", "only one of value, value_text, value_b64 is allowed"))
            }
            "value" => {
                message_value = Some(raw_json(&field_value));
                Ok(())
            }
            "value_text" => {
                parse_string("value_text", &field_value).map(|text| message_value = Some(Some(text)))
            }
            "value_b64" => {
                parse_base64("value_b64", &field_value).map(|bytes| message_value = Some(Some(bytes)))
            }
            _ => set_field(&mut message, name, &field_value),
        });
        if let Err(error) = field_result {
            first_error.get_or_insert(error);
        }
    })?;

    if !is_message {
        return Err(DecodeError::NotAMessage);
    }
    if let Some(error) = first_error {
        return Err(error);
    }

    message.value = message_value
        .ok_or(DecodeError::InvalidField("value", "missing; use null for a message that deletes its key"))?;
    Ok(message)
}

fn set_field<'a>(message: &mut Message<'a>, name: &str, value: &Value<'a>) -> Result<(), DecodeError> {
    match name {
        "topic" => message.topic = parse_nullable(value, Value::text, ("topic", "a string or null"))?,
        "partition" => {
            message.partition =
                parse_nullable(value, parse_integer, ("partition", "a whole number or null"))?;
        }
        "offset" => {
            message.offset = parse_nullable(value, parse_integer, ("offset", "a whole number or null"))?;
        }
        "ts" => {
            message.time_ms =
                parse_nullable(value, parse_timestamp_ms, ("ts", "a time in RFC 3339 format, or null"))?;
        }
        "key" => {
            message.key =
                parse_nullable(value, |value| parse_string("key", value).ok(), ("key", "a string or null"))?;
        }
        "key_b64" => message.key = Some(parse_base64("key_b64", value)?),
        "headers" => message.headers = parse_headers(value)?,
        _ => {}
    }

    Ok(())
}

fn parse_nullable<'a, T>(
    value: &Value<'a>,
    parse: impl FnOnce(&Value<'a>) -> Option<T>,
    (name, expected): (&'static str, &'static str),
) -> Result<Option<T>, DecodeError> {
    match value {
        Value::Null => Ok(None),
        value => parse(value).map(Some).ok_or(DecodeError::InvalidField(name, expected)),
    }
}

fn parse_integer<T: std::str::FromStr>(value: &Value) -> Option<T> {
    match value {
        Value::Number(digits) => digits.parse().ok(),
        _ => None,
    }
}

fn parse_timestamp_ms(value: &Value) -> Option<i64> {
    let time_ms = match value {
        Value::Text(text) => values::time::parse_micros(&text.decode())?.div_euclid(1000),
        value => parse_integer(value)?,
    };
    if time_ms >= 0 { Some(time_ms) } else { None }
}

/// Returns the bytes of a JSON value exactly as written in the line, or `None` for null.
fn raw_json<'a>(value: &Value<'a>) -> Option<MessageBytes<'a>> {
    let json_text = match value {
        Value::Missing | Value::Null => return None,
        Value::Bool(true) => "true",
        Value::Bool(false) => "false",
        Value::Number(json_text) | Value::Array(json_text) | Value::Object(json_text) => json_text,
        Value::Text(json_text) => json_text.quoted(),
    };
    Some(Cow::Borrowed(json_text.as_bytes()))
}

fn string_bytes(text: RawString<'_>) -> MessageBytes<'_> {
    match text.decode() {
        Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
        Cow::Owned(text) => Cow::Owned(text.into_bytes()),
    }
}

fn parse_string<'a>(name: &'static str, value: &Value<'a>) -> Result<MessageBytes<'a>, DecodeError> {
    match value {
        Value::Text(text) => Ok(string_bytes(*text)),
        _ => Err(DecodeError::InvalidField(name, "not a string")),
    }
}

fn parse_base64<'a>(name: &'static str, value: &Value<'a>) -> Result<MessageBytes<'a>, DecodeError> {
    let base64_text = parse_string(name, value)?;
    BASE64.decode(&base64_text).map(Cow::Owned).map_err(|_| DecodeError::InvalidField(name, "not base64"))
}

/// Parses a header list: `[["name","value"],["name",{"b64":"…"}],["name",null]]`.
fn parse_headers<'a>(
    json: &Value<'a>,
) -> Result<Vec<(MessageBytes<'a>, Option<MessageBytes<'a>>)>, DecodeError> {
    let list_json = match json {
        Value::Null | Value::Array("[]") => return Ok(Vec::new()),
        Value::Array(list_json) => list_json,
        _ => return Err(DecodeError::InvalidField("headers", "not a list")),
    };

    let shape_error =
        DecodeError::InvalidField("headers", "each header must be a name and a value: [\"name\",\"value\"]");
    let header_pairs: Vec<(serde_json::Value, serde_json::Value)> =
        serde_json::from_str(list_json).map_err(|_| shape_error.clone())?;
    let decode_bytes = |value: serde_json::Value| match value {
        serde_json::Value::String(text) => Ok(Cow::Owned(text.into_bytes())),
        serde_json::Value::Object(object) => {
            let base64_text =
                object.get("b64").and_then(serde_json::Value::as_str).ok_or_else(|| shape_error.clone())?;
            let bytes = BASE64.decode(base64_text.as_bytes());
            bytes.map(Cow::Owned).map_err(|_| DecodeError::InvalidField("headers", "not base64"))
        }
        _ => Err(shape_error.clone()),
    };

    let decode_header = |(name, value): (serde_json::Value, serde_json::Value)| {
        let name: MessageBytes = decode_bytes(name)?;
        // Kafka clients treat a zero byte as the end of a header name.
        if name.contains(&0) {
            return Err(DecodeError::InvalidField("headers", "a name with a zero byte"));
        }
        Ok((name, if value.is_null() { None } else { Some(decode_bytes(value)?) }))
    };
    header_pairs.into_iter().map(decode_header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_json_verbatim_and_distinguishes_text_from_json_strings() {
        let decoded_value = |line: &str| {
            let line = format!("{{\"record\":\"message\",{line}}}");
            read(line.as_bytes()).map(|message| {
                message.value.map(|decoded_value| String::from_utf8_lossy(&decoded_value).into_owned())
            })
        };
        assert_eq!(decoded_value(r#""value": {"a": 1.50} "#), Ok(Some(r#"{"a": 1.50}"#.into())));
        assert_eq!(decoded_value(r#""value":"a\u0062""#), Ok(Some(r#""a\u0062""#.into())));

        assert_eq!(decoded_value(r#""value_text":"a\u0062""#), Ok(Some("ab".into())));
        assert_eq!(decoded_value(r#""value_b64":"AGE=""#), Ok(Some("\0a".into())));
        assert_eq!(decoded_value(r#""value":null"#), Ok(None));
        assert_eq!(decoded_value(r#""value_text":"null""#), Ok(Some("null".into())));
    }

    #[test]
    fn reports_why_a_line_is_not_a_message() {
        let error_text = |line: &str| read(line.as_bytes()).unwrap_err().to_string();
        assert_eq!(error_text(r#"{"a":1}"#), "not a record of type message");
        assert_eq!(
            error_text(r#"{"record":"message"}"#),
            "value: missing; use null for a message that deletes its key"
        );
        assert_eq!(error_text(r#"{"record":"message","value":1,"key":2}"#), "key: a string or null");
        assert_eq!(error_text(r#"{"record":"message","value_b64":"*"}"#), "value_b64: not base64");

        assert_eq!(
            error_text(r#"{"record":"message","value":1,"ts":"soon"}"#),
            "ts: a time in RFC 3339 format, or null"
        );
        assert!(error_text(r#"{"record":"message","value":1,"value_text":""}"#).contains("only one of"));
        assert!(error_text(r#"{"record":"message","value":1,"headers":[["a"]]}"#).starts_with("headers: "));
    }
}

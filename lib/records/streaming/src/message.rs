//! The record of a Kafka message.

use serde::Serialize;
use serde_json::value::RawValue;

/// A Kafka message, encoded without loss. The crate `envelope` writes and reads this format.
///
/// A record has one of the three value fields, and one of the two key fields.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "message")]
pub struct Message {
    /// The source topic; null or missing if the message has not been produced yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The source partition, from 0; null or missing if the message has not been produced yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// The offset in that partition; null or missing if the message has not been produced yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// The timestamp, with millisecond precision; after the year 9999, a number of milliseconds since 1970.
    /// Null if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ts: Option<String>,
    /// The key, if it is text; null if there is no key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The key in base64, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_b64: Option<String>,
    /// The headers in order, each a name and a value. Both are text, or `{"b64":"…"}` if they are not UTF-8.
    /// The value may be null.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<(serde_json::Value, serde_json::Value)>"))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<Box<RawValue>>,
    /// The value, verbatim, if it is JSON; null for a tombstone, which deletes its key.
    #[cfg_attr(feature = "schema", schemars(with = "Option<serde_json::Value>"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Box<RawValue>>,
    /// The value, if it is text but not single-line JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_text: Option<String>,
    /// The value in base64, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_b64: Option<String>,
}

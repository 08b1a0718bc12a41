//! A message before it is sent.

use std::borrow::Cow;

pub(crate) type Bytes<'a> = Cow<'a, [u8]>;

/// A message without its topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerRecord<'a> {
    /// The partition; `None` if the key decides.
    pub partition: Option<i32>,
    /// The timestamp, in milliseconds since 1970; `None` for now.
    pub time_ms: Option<i64>,
    /// The key.
    pub key: Option<Bytes<'a>>,
    /// The value; `None` for a tombstone.
    pub value: Option<Bytes<'a>>,
    /// The names and values of the headers.
    pub headers: Vec<(Bytes<'a>, Option<Bytes<'a>>)>,
}

impl ProducerRecord<'_> {
    /// Passes the message for a topic to `send`.
    pub fn send_to<T>(&self, topic: &str, send: impl FnOnce(&kafka::OutgoingMessage) -> T) -> T {
        let headers: Vec<_> =
            self.headers.iter().map(|(name, value)| (name.as_ref(), value.as_deref())).collect();
        send(&kafka::OutgoingMessage {
            topic,
            partition: self.partition,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            time_ms: self.time_ms,
            headers: &headers,
        })
    }
}

/// The reason why a message is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidMessage {
    /// The field that is wrong.
    pub field: Option<String>,
    /// What is wrong.
    pub error: String,
}

impl InvalidMessage {
    /// Describes a problem of the whole message.
    pub fn new(error: impl Into<String>) -> Self {
        Self { field: None, error: error.into() }
    }

    /// Describes a problem of a field.
    pub fn field(field: &str, error: impl Into<String>) -> Self {
        Self { field: Some(field.to_owned()), error: error.into() }
    }
}

impl std::fmt::Display for InvalidMessage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.field {
            Some(field) => write!(f, "{field}: {}", self.error),
            None => f.write_str(&self.error),
        }
    }
}

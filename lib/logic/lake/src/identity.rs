//! Recognizes the input whose offsets a lake holds. An offset means nothing in another input of the same name.

use serde::{Deserialize, Serialize};
use twox_hash::XxHash64;

const MAX_HASHED_BYTES: usize = 4096;

/// Returns the hash of a row, by which a Parquet lake has recognized the last line of its input.
pub fn row_hash(line: &[u8]) -> String {
    files::sha256_hex(&line[..line.len().min(MAX_HASHED_BYTES)])
}

/// The evidence by which a later run recognizes the input of a partition. Earlier releases stored none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InputIdentity {
    /// The checksum of all lines, if the offsets are line numbers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lines: Option<Checksum>,
    /// The ID of the Kafka topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
    /// The first message that the lake holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_message: Option<MessageFingerprint>,
    /// The last message that the lake holds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_message: Option<MessageFingerprint>,
    /// The latest timestamp of the messages since `first_message`, in milliseconds since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_time_ms: Option<i64>,
}

/// An XXH64 checksum. It is stored in hexadecimal, because many JSON readers round large numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Checksum(u64);

impl Checksum {
    /// Returns the checksum of the input so far followed by `bytes` at `position`.
    #[inline]
    #[must_use]
    pub fn followed_by(self, position: u64, bytes: &[u8]) -> Self {
        Self(XxHash64::oneshot(self.0.wrapping_add(position), bytes))
    }
}

impl From<Checksum> for String {
    fn from(checksum: Checksum) -> Self {
        format!("{:016x}", checksum.0)
    }
}

impl TryFrom<String> for Checksum {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u64::from_str_radix(&text, 16).map(Self)
    }
}

/// The position and content of a Kafka message, in short.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageFingerprint {
    /// The message's offset.
    pub offset: u64,
    /// The message's timestamp, in milliseconds since the Unix epoch.
    pub time_ms: Option<i64>,
    /// The checksum of its key and value.
    pub checksum: Checksum,
}

impl MessageFingerprint {
    /// Creates the fingerprint of a message.
    #[inline]
    pub fn new(offset: u64, time_ms: Option<i64>, key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        let checksum = Checksum::default().followed_by(0, key.unwrap_or_default());
        Self { offset, time_ms, checksum: checksum.followed_by(1, value.unwrap_or_default()) }
    }
}

/// The evidence that one row adds to an [`InputIdentity`].
#[derive(Clone, Copy, Debug)]
pub enum RowIdentity {
    /// The checksum of all lines up to this one; `None` if the lake has no checksum to continue.
    Line(Option<Checksum>),
    /// A Kafka message.
    Message(MessageFingerprint),
}

impl InputIdentity {
    pub(crate) fn is_unknown(&self) -> bool {
        *self == Self::default()
    }

    /// Adds the partition's latest row. `is_first` is set for its first row in the lake.
    #[inline]
    pub fn observe(&mut self, row: &RowIdentity, is_first: bool) {
        match *row {
            RowIdentity::Line(checksum) => self.lines = checksum,
            RowIdentity::Message(message) => {
                if is_first {
                    self.first_message = Some(message);
                    self.max_time_ms = message.time_ms;
                }
                // The maximum is unknown for good once a message has no timestamp.
                self.max_time_ms = self.max_time_ms.zip(message.time_ms).map(|(max, time)| max.max(time));
                self.last_message = Some(message);
            }
        }
    }

    /// Returns whether a message with an offset that the lake holds is provably not the message that it
    /// holds: it differs from the first or last one, or it is newer than all.
    pub fn contradicts(&self, message: &MessageFingerprint) -> bool {
        let differs = |held: &MessageFingerprint| {
            let has_other_time = held.time_ms.zip(message.time_ms).is_some_and(|(held, time)| held != time);
            held.offset == message.offset && (held.checksum != message.checksum || has_other_time)
        };
        self.first_message.iter().chain(&self.last_message).any(differs)
            || self.max_time_ms.zip(message.time_ms).is_some_and(|(max, time)| time > max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_of_another_topic_contradicts_the_held_ones() {
        let message = |offset, time_ms, value: &str| {
            MessageFingerprint::new(offset, Some(time_ms), None, Some(value.as_bytes()))
        };
        let held = [message(0, 10, "a"), message(1, 30, "b"), message(2, 20, "c")];
        let mut identity = InputIdentity::default();
        for message in held {
            identity.observe(&RowIdentity::Message(message), message.offset == 0);
        }

        assert!(!held.iter().any(|message| identity.contradicts(message)));
        for other in [message(0, 10, "x"), message(2, 20, "x"), message(2, 21, "c"), message(1, 31, "b")] {
            assert!(identity.contradicts(&other), "{other:?}");
        }
    }
}

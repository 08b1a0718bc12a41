//! The messages of a capture's topic: one partition, and the key's columns as a JSON object.

use message::change::json_text;
use ndjson::{FieldSelector, Value};
use records::{Reject, RowError};
use streaming_records::SourceColumns;

use super::{Message, Sender};
use crate::broker::Broker;

/// Only a record of this size is compared with its topic's limit.
const LARGE_RECORD_BYTES: usize = 500_000;
/// The room that is left for a message's key and headers.
const ENVELOPE_BYTES: usize = 100_000;

pub(super) struct CapturedLayout {
    selector: FieldSelector,
    /// The quoted name of each key column, and its slots in the new and the old row.
    key: Vec<(String, [usize; 2])>,
    max_record_bytes: Option<usize>,
}

impl CapturedLayout {
    pub(super) fn new(columns: &SourceColumns) -> Self {
        let mut selector = FieldSelector::new();
        let mut key = Vec::new();
        for name in &columns.key {
            let escaped = name.replace('~', "~0").replace('/', "~1");
            let slots = ["after", "before"]
                .map(|row| selector.select(&format!("/{row}/{escaped}")).unwrap_or_default());
            key.push((serde_json::Value::from(&**name).to_string(), slots));
        }
        Self { selector, key, max_record_bytes: None }
    }

    /// Returns the reject for a record that the topic cannot take.
    pub(super) fn publish(
        &mut self,
        broker: &dyn Broker,
        sender: &mut Sender,
        record: &[u8],
    ) -> cli::Result<Option<Reject>> {
        let key = self.key_of(record);
        if record.len() > LARGE_RECORD_BYTES && record.len() > self.max_record_bytes(broker, &sender.topic)? {
            let error = RowError::whole_row(
                "the row with this key is larger than the topic's max.message.bytes, or 16 MiB",
            );
            return Ok(Some(error.into_reject(
                sender.next.number,
                &key.unwrap_or_default(),
                record.len() as u64,
            )));
        }

        sender.push(
            broker,
            Message { partition: 0, key: key.as_deref(), value: Some(record), json_nulls: None },
        )?;
        Ok(None)
    }

    fn key_of(&self, record: &[u8]) -> Option<Vec<u8>> {
        if self.key.is_empty() {
            return None;
        }

        let mut values = self.selector.empty_slots();
        self.selector.extract(record, &mut values).ok()?;

        let mut key = Vec::with_capacity(64);
        for (name, slots) in &self.key {
            let value = slots.iter().map(|slot| values[*slot]).find(|value| *value != Value::Missing)?;
            for part in [if key.is_empty() { "{" } else { "," }, name, ":", json_text(value)] {
                key.extend_from_slice(part.as_bytes());
            }
        }

        key.push(b'}');
        Some(key)
    }

    fn max_record_bytes(&mut self, broker: &dyn Broker, topic: &str) -> cli::Result<usize> {
        if let Some(bytes) = self.max_record_bytes {
            return Ok(bytes);
        }
        let bytes = broker.max_message_bytes(topic)?.saturating_sub(ENVELOPE_BYTES);
        Ok(*self.max_record_bytes.insert(bytes))
    }
}

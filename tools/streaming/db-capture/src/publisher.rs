//! Turns the change records of a table into the messages of its topic.

use capture_stream::{Cleaned, MAX_MESSAGE_BYTES, Marks, Position, Stream, Writer};
use cli::Context;
use message::change::json_text;
use ndjson::{FieldSelector, Value};
use records::RowError;
use streaming_records::SourceColumns;

/// Only a record of this size is compared with its topic's limit.
const LARGE_RECORD_BYTES: usize = 500_000;
/// The room that is left for a message's key and headers.
const ENVELOPE_BYTES: usize = 100_000;

pub(crate) struct Publisher {
    pub(crate) topic: String,
    /// The position of the next message.
    next: Position,
    /// The columns that the next message announces.
    pub(crate) new_columns: Option<SourceColumns>,
    /// During a snapshot, its latest record. That waits, since the last one is marked.
    pub(crate) held: Option<Vec<u8>>,
    selector: FieldSelector,
    /// The quoted name of each key column, and its slots in the new and the old row.
    key: Vec<(String, [usize; 2])>,
    max_record_bytes: Option<usize>,
}

impl Publisher {
    /// Continues a topic whose records have these columns.
    pub(crate) fn new(topic: &str, columns: &SourceColumns, next: Position) -> Self {
        let mut selector = FieldSelector::new();
        let select = |name: &String| {
            let escaped = name.replace('~', "~0").replace('/', "~1");
            let slots = ["after", "before"]
                .map(|row| selector.select(&format!("/{row}/{escaped}")).unwrap_or_default());
            (serde_json::Value::from(&**name).to_string(), slots)
        };
        let key = columns.key.iter().map(select).collect();
        Self {
            topic: topic.to_owned(),
            next,
            new_columns: None,
            held: None,
            selector,
            key,
            max_record_bytes: None,
        }
    }

    /// Starts a snapshot with its truncate record.
    pub(crate) fn for_snapshot(topic: &str, columns: SourceColumns, id: u64, truncate: &[u8]) -> Self {
        let publisher = Self::new(topic, &columns, Position { snapshot: id, number: 0 });
        Self { new_columns: Some(columns), held: Some(truncate.trim_ascii_end().to_vec()), ..publisher }
    }

    /// Returns the position of the last message, if there is one.
    pub(crate) fn position(&self) -> Option<Position> {
        Some(Position { number: self.next.number.checked_sub(1)?, ..self.next })
    }

    /// Writes records and rejects. Returns their numbers.
    pub(crate) fn publish(
        &mut self,
        stream: &Stream,
        writer: &Writer,
        Cleaned { lines, mut rejects }: Cleaned,
    ) -> cli::Result<(u64, u64)> {
        let mut count = 0;
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            if line.len() > LARGE_RECORD_BYTES && line.len() > self.max_record_bytes(stream)? {
                let error = RowError::whole_row(
                    "the row with this key is larger than the topic's max.message.bytes, or 16 MiB",
                );
                rejects.push(error.into_reject(
                    self.next.number,
                    &self.key_of(line).unwrap_or_default(),
                    line.len() as u64,
                ));
                continue;
            }
            let earlier = self.held.as_mut().map(|held| std::mem::replace(held, line.to_vec()));
            self.send(writer, earlier.as_deref().unwrap_or(line), false)?;
            count += 1;
        }
        let counts = (count, rejects.len() as u64);
        writer.reject(&stream.capture.name, &self.topic, rejects).map(|()| counts)
    }

    pub(crate) fn end_snapshot(&mut self, writer: &Writer) -> cli::Result<()> {
        self.held.take().map_or(Ok(()), |last| self.send(writer, &last, true))
    }

    fn send(&mut self, writer: &Writer, record: &[u8], ends_snapshot: bool) -> cli::Result<()> {
        let marks = Marks { position: self.next, ends_snapshot, columns: self.new_columns.take() };
        self.next = self.next.next();
        writer.publish(&self.topic, self.key_of(record).as_deref(), record, &marks)
    }

    fn key_of(&self, record: &[u8]) -> Option<Vec<u8>> {
        let mut values = self.selector.empty_slots();
        self.selector.extract(record, &mut values).ok().filter(|()| !self.key.is_empty())?;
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

    fn max_record_bytes(&mut self, stream: &Stream) -> cli::Result<usize> {
        if let Some(bytes) = self.max_record_bytes {
            return Ok(bytes);
        }
        Ok(*self
            .max_record_bytes
            .insert(max_message_bytes(stream, &self.topic)?.saturating_sub(ENVELOPE_BYTES)))
    }
}

/// Returns the size of the largest message that a topic and the producer take.
pub(crate) fn max_message_bytes(stream: &Stream, topic: &str) -> cli::Result<usize> {
    let config = stream.connection.admin().and_then(|admin| admin.topic_config(topic));
    let config = config.context(format!("reading the settings of topic {topic}"))?;
    let limit = config.get("max.message.bytes").and_then(|entry| entry.value.as_ref()?.parse().ok());
    Ok(limit.unwrap_or(usize::MAX).min(MAX_MESSAGE_BYTES))
}

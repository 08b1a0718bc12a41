//! The messages of a source's topic: keyed, partitioned and encoded as the document declares it.

use std::rc::Rc;

use kafka::Partitioner;
use message::json_null;
use records::Reject;
use schema_registry::Encoders;
use streaming_records::SourceColumns;
use topic_messages::{Delivery, InvalidMessage, Partitioning, ProducerRecord, RecordPreparer, Settings};

use super::{Message, Sender};
use crate::broker::Broker;

/// The room that is left for a message's framing and its position.
const ENVELOPE_BYTES: usize = 1000;

/// The settings of a source's topic.
pub(crate) struct DeclaredTopic {
    pub(crate) name: String,
    /// The fields that select the partition of a row.
    pub(crate) key: Vec<String>,
    pub(crate) partitioner: Partitioner,
    pub(crate) partition_count: usize,
    pub(crate) max_message_bytes: usize,
    pub(crate) encoders: Encoders,
}

pub(super) struct DeclaredLayout {
    topic: Rc<DeclaredTopic>,
    preparer: RecordPreparer,
    /// The room that a message of the topic has for its key, value and headers.
    max_record_bytes: usize,
}

impl DeclaredLayout {
    pub(super) fn new(topic: Rc<DeclaredTopic>, columns: &SourceColumns) -> Self {
        let header_bytes = serde_json::to_vec(columns).map_or(0, |header| header.len());
        let max_record_bytes = topic.max_message_bytes.saturating_sub(ENVELOPE_BYTES + header_bytes);

        let settings = Settings {
            key_paths: topic.key.clone(),
            source_key: columns.key.clone(),
            key_text: None,
            headers: Vec::new(),
            partitioning: Partitioning::Key(topic.partitioner),
            // `check_size` applies the limit, which here is the topic's and not an option.
            max_message_bytes: usize::MAX,
            has_own_keys: false,
        };
        Self { preparer: RecordPreparer::new(&settings, topic.partition_count), topic, max_record_bytes }
    }

    pub(super) fn partition_count(&self) -> usize {
        self.topic.partition_count
    }

    /// Whether a registered schema describes the values.
    pub(super) fn has_schema(&self) -> bool {
        self.topic.encoders.value.is_some()
    }

    /// Returns the reject for a row that the topic cannot take.
    pub(super) fn publish(
        &mut self,
        broker: &dyn Broker,
        sender: &mut Sender,
        row: &[u8],
    ) -> cli::Result<Option<Reject>> {
        if !json_null::has_mark(row) {
            return self.publish_row(broker, sender, row, None);
        }

        let (row, columns) = json_null::unmark(&String::from_utf8_lossy(row));
        let header = serde_json::Value::from(columns).to_string();
        self.publish_row(broker, sender, row.as_bytes(), Some(header.as_bytes()))
    }

    fn publish_row(
        &mut self,
        broker: &dyn Broker,
        sender: &mut Sender,
        row: &[u8],
        json_nulls: Option<&[u8]>,
    ) -> cli::Result<Option<Reject>> {
        let mut record = ProducerRecord { value: Some(row.into()), ..ProducerRecord::default() };
        match self.build(&mut record) {
            Ok(Delivery::Single) => sender.push(broker, Message { json_nulls, ..self.message(&record) })?,
            Ok(Delivery::KeyChange(for_old_key)) => {
                sender.push(broker, self.message(&for_old_key))?;
                sender.push(broker, self.message(&record))?;
            }
            Ok(Delivery::AllPartitions) => {
                for partition in 0..self.topic.partition_count {
                    sender.push(broker, Message { partition, ..self.message(&record) })?;
                }
            }
            Err(InvalidMessage { field, error }) => {
                let reject = Reject::new(sender.next.number, row, row.len() as u64);
                return Ok(Some(Reject { field, error, ..reject }));
            }
        }

        Ok(None)
    }

    /// Keys and encodes a record. Fails if the topic cannot take one of its messages.
    fn build(&mut self, record: &mut ProducerRecord) -> Result<Delivery, InvalidMessage> {
        let delivery = self.preparer.build(record, &self.topic.encoders)?;
        if let Delivery::KeyChange(for_old_key) = &delivery {
            self.check_size(for_old_key)?;
        }
        self.check_size(record)?;
        Ok(delivery)
    }

    fn check_size(&self, record: &ProducerRecord) -> Result<(), InvalidMessage> {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let mut size_bytes = length(record.key.as_deref()) + length(record.value.as_deref());
        for (name, value) in &record.headers {
            size_bytes += name.len() + length(value.as_deref());
        }

        if size_bytes > self.max_record_bytes {
            let reason = format!("{size_bytes} bytes are more than the topic's max.message.bytes");
            return Err(InvalidMessage::new(reason));
        }
        Ok(())
    }

    fn message<'r>(&self, record: &'r ProducerRecord) -> Message<'r> {
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        // A row without a key is in the same partition in each snapshot, where a window recognizes it.
        let placed = key.or(value).unwrap_or_default();
        let partition = self.topic.partitioner.partition(placed, self.topic.partition_count);
        Message { partition: partition.unsigned_abs() as usize, key, value, json_nulls: None }
    }
}

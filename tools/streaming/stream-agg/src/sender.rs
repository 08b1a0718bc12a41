//! Writes results, partial aggregates and rejected rows to Kafka in transactions.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cli::{Context, Error};
use event_windows::Row;
use kafka::{Connection, Message, OutgoingMessage, Partitioner, Producer};
use schema_registry::Encoders;
use streaming_records::{DroppedRows, Marks, WindowProgress};

use crate::job::Job;
use crate::merge::PartsMessage;
use crate::parse::MAX_LINE_BYTES;
use crate::result_row::{write_row, write_row_key};
use crate::topics::Topics;

/// The maximum size of a produced message: a snapshot chunk or a row.
pub(crate) const MAX_MESSAGE_BYTES: usize = 4 << 20;

/// The size above which a partial aggregate is split: a quarter of what a topic takes by default.
const MAX_PART_BYTES: usize = 256 << 10;

/// A transactional producer that defers errors until [`Sender::check`].
pub(crate) struct Sender<'a> {
    pub(crate) producer: Producer,
    output_partition_count: usize,
    encoders: Encoders,
    job: &'a Job,
    topics: &'a Topics,
    pub(crate) first_error: Option<kafka::Error>,
    row_buffer: String,
    key_buffer: String,
    /// The key and value of each output partition's newest result. It waits for the commit, when the progress is known.
    held_results: BTreeMap<i32, [Vec<u8>; 2]>,
    newest_window: WindowProgress,
    progress_header: Vec<u8>,
    pub(crate) row_count: u64,
    pub(crate) late_row_count: u64,
}

/// An error while processing topics. Kafka errors are kept apart because some, such as a rebalance, are
/// recoverable.
pub(crate) enum Failure {
    Kafka(kafka::Error),
    Other(Error),
}

pub(crate) type ProcessResult<T> = Result<T, Failure>;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Other(error)
    }
}

/// Opens a transactional producer, which fences earlier producers with the same ID.
pub(crate) fn open_producer(connection: &Connection, topics: &Topics) -> cli::Result<Producer> {
    let txn_id = &topics.transactional_id;
    let producer = Producer::open(connection, Partitioner::Murmur2, Some(txn_id), MAX_MESSAGE_BYTES)
        .context("opening a writer")?;
    producer.init_transactions().context(format!("starting the transaction id {txn_id}"))?;
    Ok(producer)
}

impl<'a> Sender<'a> {
    /// Opens the producer, which fences earlier producers with the same ID.
    pub(crate) fn open(
        connection: &Connection,
        job: &'a Job,
        topics: &'a Topics,
        encoders: Encoders,
    ) -> cli::Result<Self> {
        let producer = open_producer(connection, topics)?;
        let output_partition_count =
            producer.partition_count(&topics.to).context(format!("looking for topic {}", topics.to))?;

        Ok(Self {
            producer,
            output_partition_count,
            encoders,
            job,
            topics,
            first_error: None,
            row_buffer: String::new(),
            key_buffer: String::new(),
            held_results: BTreeMap::new(),
            newest_window: WindowProgress::default(),
            progress_header: encode_progress(WindowProgress::default()),
            row_count: 0,
            late_row_count: 0,
        })
    }

    /// Sends a message. [`Sender::check`] reports any error.
    pub(crate) fn send(&mut self, topic: &str, partition: Option<i32>, key: Option<&[u8]>, value: &[u8]) {
        let message =
            OutgoingMessage { topic, partition, key, value: Some(value), time_ms: None, headers: &[] };
        self.send_message(&message);
    }

    /// Sends a partial aggregate to the parts topic, in several messages if it has many distinct values.
    pub(crate) fn send_part(&mut self, topic: &str, key: &[u8], part: &[u8]) {
        if part.len() <= MAX_PART_BYTES {
            return self.send(topic, None, Some(key), &PartsMessage::Part(part).encode());
        }

        match event_windows::split_partial(&self.job.plan, part, MAX_PART_BYTES) {
            Ok(chunks) => {
                for chunk in chunks {
                    self.send(topic, None, Some(key), &PartsMessage::Part(&chunk).encode());
                }
            }
            Err(error) => {
                self.first_error.get_or_insert(kafka::Error::Other(format!("splitting a part: {error}")));
            }
        }
    }

    pub(crate) fn send_message(&mut self, message: &OutgoingMessage) {
        if self.first_error.is_none() {
            let send_result = self.producer.begin().and_then(|()| self.producer.send(message));
            self.first_error = send_result.err();
        }
    }

    pub(crate) fn check(&mut self) -> ProcessResult<()> {
        if let Some(error) = self.first_error.take() {
            return Err(Failure::Kafka(error));
        }
        Ok(())
    }

    /// Sends a result row to the output topic or, if `is_late`, to the topic of late rows.
    pub(crate) fn send_row(&mut self, row: &Row, is_late: bool) {
        let mut row_json = std::mem::take(&mut self.row_buffer);
        let mut key_json = std::mem::take(&mut self.key_buffer);
        row_json.clear();
        key_json.clear();

        let row_count = if is_late { &mut self.late_row_count } else { &mut self.row_count };
        write_row(row, self.job, &mut row_json, row_count);
        write_row_key(row, self.job, &mut key_json);

        let key = key_json.as_bytes();
        let value = row_json.trim_end().as_bytes();
        if is_late {
            let keeper = format!("{} {}", self.topics.group, self.topics.late);
            self.send_message(&OutgoingMessage {
                topic: &self.topics.late,
                key: Some(key),
                value: Some(value),
                headers: &[(DroppedRows::STEP_HEADER, Some(keeper.as_bytes()))],
                ..OutgoingMessage::default()
            });
        } else {
            self.newest_window =
                self.newest_window.max(WindowProgress { start_us: row.start_us, end_us: row.end_us });
            if let Err(reason) = self.send_result(key, value) {
                let error = kafka::Error::Invalid(format!("a result for topic {}: {reason}", self.topics.to));
                self.first_error.get_or_insert(error);
            }
        }

        self.row_buffer = row_json;
        self.key_buffer = key_json;
    }

    /// Encodes a result and sends it to the output topic. Fails if it does not fit the topic's schema.
    fn send_result(&mut self, key_json: &[u8], value_json: &[u8]) -> Result<(), String> {
        let mut key = Cow::Borrowed(key_json);
        let mut value = Cow::Borrowed(value_json);
        if let Some(encoder) = &self.encoders.key {
            encoder.encode_key(key_json, key.to_mut())?;
        }
        if let Some(encoder) = &self.encoders.value {
            encoder.encode(value_json, value.to_mut())?;
        }

        let partition = self.topics.partitioner.partition(&key, self.output_partition_count);
        if let Some(earlier) = self.held_results.insert(partition, [key.into_owned(), value.into_owned()]) {
            self.send_with_progress(partition, &earlier);
        }
        Ok(())
    }

    fn send_with_progress(&mut self, partition: i32, [key, value]: &[Vec<u8>; 2]) {
        let header = std::mem::take(&mut self.progress_header);
        self.send_message(&OutgoingMessage {
            topic: &self.topics.to,
            // The producer's own partitioner is that of the parts topic, which must never change.
            partition: if self.topics.partitioner == Partitioner::Murmur2 { None } else { Some(partition) },
            key: Some(key),
            value: Some(value),
            time_ms: None,
            headers: &[(WindowProgress::HEADER, Some(&header))],
        });
        self.progress_header = header;
    }

    pub(crate) fn has_held_results(&self) -> bool {
        !self.held_results.is_empty()
    }

    /// Sends the held results. They never advance a reader beyond the newest result, not even after a flush.
    pub(crate) fn send_held_results(&mut self, progress: WindowProgress) {
        self.progress_header = encode_progress(progress.min(self.newest_window));
        for (partition, result) in std::mem::take(&mut self.held_results) {
            self.send_with_progress(partition, &result);
        }
    }

    /// Forgets the work of an aborted transaction.
    pub(crate) fn discard(&mut self) {
        self.row_count = 0;
        self.late_row_count = 0;
        self.first_error = None;
        self.held_results.clear();
        self.progress_header = encode_progress(WindowProgress::default());
    }

    /// Keeps a copy of a late or rejected message, with extra headers. An oversized value is truncated.
    pub(crate) fn send_copy(
        &mut self,
        topic: &str,
        message: &Message,
        extra_headers: &[(&[u8], Option<&[u8]>)],
    ) -> ProcessResult<()> {
        let keeper = format!("{} {topic}", self.topics.group);
        // The copy is no part of a snapshot, and must not advance a reader of its topic.
        let is_kept =
            |name: &[u8]| ![Marks::HEADER, WindowProgress::HEADER, DroppedRows::STEP_HEADER].contains(&name);
        let mut headers: Vec<_> = message.headers().filter(|(name, _)| is_kept(name)).collect();
        headers.extend(extra_headers);
        headers.push((DroppedRows::STEP_HEADER, Some(keeper.as_bytes())));

        self.send_message(&OutgoingMessage {
            topic,
            partition: None,
            key: message.key(),
            value: message.value().map(truncate_oversized),
            // The topic's retention counts from this time, and the original may be about to expire.
            time_ms: None,
            headers: &headers,
        });
        self.check()
    }
}

fn encode_progress(progress: WindowProgress) -> Vec<u8> {
    serde_json::to_vec(&progress).unwrap_or_default()
}

/// Truncates an oversized value to 1 KiB, as in a reject file, because the reject topic may not accept the
/// full size.
fn truncate_oversized(value: &[u8]) -> &[u8] {
    if value.len() > MAX_LINE_BYTES { &value[..1024] } else { value }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_an_oversized_value_to_one_kilobyte() {
        let value = vec![b'x'; MAX_LINE_BYTES + 1];
        assert_eq!(
            (truncate_oversized(&value).len(), truncate_oversized(&value[1..]).len()),
            (1024, MAX_LINE_BYTES)
        );
    }
}

//! Polls the consumer, forwards or rejects its messages, and dispatches its other events.

use std::time::{Duration, Instant};

use kafka::{Event, Message};
use schema_registry::Decoded;
use streaming_records::Marks;
use topic_messages::{InvalidMessage, ProducerRecord};

use super::{Relay, partition};
use crate::format::{self, LineFormat};
use crate::output::Output;
use crate::progress::Result;
use crate::rejects::Rejection;
use crate::target::Target;

/// The most messages that are polled before the main loop checks its timers again.
const MAX_POLL_MESSAGES: u32 = 1000;

/// The outcome of one poll. Unlike [`Event`] it does not borrow the consumer, so handling it may change the
/// assignment.
enum Polled {
    Message { value_bytes: usize },
    PartitionEof(kafka::TopicPartition, i64),
    Assigned(Vec<kafka::TopicPartition>),
    Revoked,
}

impl Relay<'_, '_> {
    /// Relays the available messages, waiting up to `timeout` for the first. Returns false if nothing arrived.
    pub(super) fn poll_batch(&mut self, timeout: Duration) -> Result<bool> {
        let has_events = self.poll_events(timeout)?;
        if has_events {
            self.last_activity_at = Instant::now();
            self.has_stall_query_failed = false;
        }
        Ok(has_events)
    }

    fn poll_events(&mut self, timeout: Duration) -> Result<bool> {
        let mut has_messages = false;
        for _ in 0..MAX_POLL_MESSAGES {
            let timeout = if has_messages { Duration::ZERO } else { timeout };
            let poll_outcome = match self
                .consumer
                .poll(timeout)
                .map_err(|error| self.explain_poll_error(error))?
            {
                Event::Idle => return Ok(has_messages),
                Event::Message(message) => {
                    let Some(partition) =
                        partition::find_partition(&mut self.partitions, message.partition())
                    else {
                        continue;
                    };

                    let offset = message.offset();
                    if !partition.accepts(offset) {
                        partition.skip_to_end();
                        continue;
                    }
                    if self.job.format == LineFormat::Raw && Marks::is_bare(message.key(), message.value()) {
                        partition.record_message(offset);
                        self.pending_counts.has_skipped_marks = true;
                        has_messages = true;
                        continue;
                    }

                    let invalid_message = match self.codec.decode(&message)? {
                        Ok(decoded) => forward_message(
                            &message,
                            decoded,
                            self.job.format,
                            self.target.as_mut(),
                            self.output,
                            &mut self.writer,
                            &mut self.json_line,
                        )?,
                        Err(reason) => Some(reason),
                    };

                    if let Some(reason) = invalid_message {
                        let original = Decoded { key: message.key(), value: message.value() };
                        encode_json(&message, original, &mut self.writer, &mut self.json_line);
                        let rejection = Rejection {
                            line: self.progress.read_count + self.pending_counts.read_count + 1,
                            reason: &reason,
                            row: &self.json_line,
                            row_bytes: self.json_line.len() as u64,
                            message: Some(&message),
                        };

                        let context =
                            format!("{}/{} offset {offset}, message", self.context, partition.id.partition);
                        self.rejects.write(&context, &rejection, self.target.as_ref())?;
                        self.pending_counts.rejected_count += 1;
                    }

                    self.pending_counts.read_count += 1;
                    partition.record_message(offset);
                    has_messages = true;
                    Polled::Message { value_bytes: message.value().map_or(0, <[u8]>::len) }
                }
                Event::PartitionEof(id, offset) => Polled::PartitionEof(id, offset),
                Event::Assigned(ids) => Polled::Assigned(ids),
                Event::Revoked(_) => Polled::Revoked,
            };

            match poll_outcome {
                Polled::Message { value_bytes } => {
                    if self.rate_limiter.record(value_bytes) || self.is_batch_full() {
                        break;
                    }
                }
                Polled::PartitionEof(id, offset) => {
                    if let Some(partition) = partition::find_partition(&mut self.partitions, id.partition) {
                        partition.record_eof(offset);
                    }
                    return Ok(true);
                }
                Polled::Assigned(ids) => return self.assign(&ids).map(|()| true),
                Polled::Revoked => return self.revoke().map(|()| true),
            }
        }

        Ok(true)
    }
}

/// Sends a message to the destination topic, or prints it. Returns the reason if it must be rejected.
#[inline]
fn forward_message(
    message: &Message,
    content: Decoded,
    format: LineFormat,
    target: Option<&mut Target>,
    output: &mut Output,
    writer: &mut message::Writer,
    line: &mut Vec<u8>,
) -> Result<Option<InvalidMessage>> {
    if let Some(target) = target {
        return target.send(ProducerRecord {
            partition: Some(message.partition()),
            time_ms: message.time_ms(),
            key: content.key.map(Into::into),
            value: content.value.map(Into::into),
            headers: message.headers().map(|(name, value)| (name.into(), value.map(Into::into))).collect(),
        });
    }

    if format == LineFormat::Raw {
        match format::raw_line(content.value) {
            Err(reason) => return Ok(Some(reason)),
            Ok(value) => output.write_line(value)?,
        }
    } else {
        encode_json(message, content, writer, line);
        output.write_line(line)?;
    }
    Ok(None)
}

/// Replaces the contents of `line` with the message as a JSON record.
fn encode_json(message: &Message, content: Decoded, writer: &mut message::Writer, line: &mut Vec<u8>) {
    let message_ref = message::MessageRef {
        topic: Some(message.topic()),
        partition: Some(message.partition()),
        offset: Some(message.offset()),
        time_ms: message.time_ms(),
        key: content.key,
        value: content.value,
    };
    line.clear();
    writer.write(&message_ref, message.headers(), line);
}

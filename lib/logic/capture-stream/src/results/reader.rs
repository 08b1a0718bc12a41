//! Reads a range of a topic of results into a batch.

use std::time::{Duration, Instant};

use fault::{Context, Error};
use kafka::{Connection, Consumer, Event, Isolation, TopicPartition};
use process::StopSignal;

use super::Offsets;
use super::batch::{Batch, Origin};

/// The size at which changes are committed. The first results of a generation are committed together.
const MAX_BATCH_BYTES: usize = 64 << 20;

pub(super) struct Reader<'a> {
    pub(super) connection: &'a Connection,
    pub(super) stop: &'a StopSignal,
    pub(super) context: &'a str,
    /// Whether a batch that continues its generation ends when it is large.
    pub(super) may_end_early: bool,
}

impl Reader<'_> {
    /// Returns the batch that follows `generation`, and the offsets after it.
    pub(super) fn read(
        &self,
        starts: &Offsets,
        ends: &Offsets,
        generation: u64,
    ) -> fault::Result<(Batch, Offsets)> {
        let mut batch = Batch::new(generation);
        let mut offsets = starts.clone();
        let mut unread = starts.clone();
        unread.retain(|partition, offset| *offset < ends[partition]);
        if unread.is_empty() {
            return Ok((batch, offsets));
        }

        let consumer =
            Consumer::assigned(self.connection, None, Isolation::Committed, &unread).context(self.context)?;
        let is_full = |batch: &Batch| {
            self.may_end_early && batch.generation == generation && batch.bytes >= MAX_BATCH_BYTES
        };
        let mut received_at = Instant::now();
        let mut is_compacted = false;
        let mut message_count = 0;

        while !unread.is_empty() && !is_full(&batch) {
            if self.stop.is_requested() {
                return Err(Error::unavailable(self.context, self.stop.reason()));
            }

            let (partition, next_offset) =
                match consumer.poll(Duration::from_millis(100)).context(self.context)? {
                    Event::Message(message) => {
                        let partition = TopicPartition::new(message.topic(), message.partition());
                        // Other partitions may lack what was written with a later one.
                        if message.offset() < ends[&partition] {
                            let origin = Origin {
                                partition: message.partition(),
                                time_ms: message.time_ms().unwrap_or_default(),
                            };
                            batch.push(origin, (message.key(), message.value()), message.headers());
                            message_count += 1;
                            is_compacted |= message.offset() > offsets[&partition];
                        }
                        (partition, message.offset() + 1)
                    }
                    Event::PartitionEof(partition, offset) => (partition, offset),
                    _ if received_at.elapsed() > self.connection.request_timeout() => {
                        return Err(consumer.explain(kafka::Error::Timeout)).context(self.context);
                    }
                    _ => continue,
                };

            let end = ends[&partition];
            if next_offset >= end {
                unread.remove(&partition);
            }

            offsets.insert(partition, next_offset.min(end));
            received_at = Instant::now();
        }

        batch.is_compacted = is_compacted;
        batch.message_count = message_count;
        Ok((batch, offsets))
    }
}

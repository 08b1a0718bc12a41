//! Merges partial window aggregates (parts) into results.
//!
//! The consumers of the input partitions compute parts and write them to the parts topic, in one transaction
//! with their input offsets. The consumer of a partition of the parts topic merges them and writes the result
//! rows, in one transaction with its own offset. Its engine state depends only on that partition's messages,
//! so after a crash they are replayed from the last snapshot.

use std::time::{Duration, Instant};

use cli::{Context, Error};
use event_windows::{Engine, Plan, Row};
use kafka::{Connection, Consumer, Event, Isolation, Message, TopicPartition};
use serde::{Deserialize, Serialize};

/// A message of the `GROUP.parts` topic, through which group members exchange partial aggregates and
/// watermarks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PartsMessage<'a> {
    /// A partial aggregate of one window and key.
    Part(&'a [u8]),
    /// A source's latest event time, in microseconds since the Unix epoch; `i64::MAX` at the end of its
    /// input.
    EventTime(usize, i64),
    /// A source that is idle, so that the watermark does not wait for it.
    Idle(usize),
    /// A chunk of the engine's state as it was before the message at offset `upto`.
    Snapshot { upto: i64, chunk_index: u32, chunk_count: u32, bytes: &'a [u8] },
}

/// The first byte of each kind of [`PartsMessage`].
const PART_TAG: u8 = 1;
const EVENT_TIME_TAG: u8 = 2;
const IDLE_TAG: u8 = 3;
const SNAPSHOT_TAG: u8 = 4;

/// The maximum number of snapshot bytes in one message.
const SNAPSHOT_CHUNK_BYTES: usize = 512 << 10;

impl<'a> PartsMessage<'a> {
    /// Encodes the message as a tag byte followed by little-endian fields.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let encode_source = |index: usize| u32::try_from(index).unwrap_or(u32::MAX).to_le_bytes();
        match self {
            Self::Part(part) => [&[PART_TAG], *part].concat(),
            Self::EventTime(index, latest_us) => {
                [&[EVENT_TIME_TAG][..], &encode_source(*index), &latest_us.to_le_bytes()].concat()
            }
            Self::Idle(index) => [&[IDLE_TAG][..], &encode_source(*index)].concat(),
            Self::Snapshot { upto, chunk_index, chunk_count, bytes } => {
                let tag = [SNAPSHOT_TAG];
                [&tag[..], &upto.to_le_bytes(), &chunk_index.to_le_bytes(), &chunk_count.to_le_bytes(), bytes]
                    .concat()
            }
        }
    }

    /// Decodes a message. Returns `None` if stream-agg did not write it.
    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let (tag, payload) = bytes.split_first()?;
        let decode_source = |bytes: &[u8; 4]| usize::try_from(u32::from_le_bytes(*bytes)).ok();
        Some(match *tag {
            PART_TAG => Self::Part(payload),
            EVENT_TIME_TAG => {
                let (index, latest) = payload.split_first_chunk()?;
                Self::EventTime(decode_source(index)?, i64::from_le_bytes(latest.try_into().ok()?))
            }
            IDLE_TAG => Self::Idle(decode_source(payload.try_into().ok()?)?),
            SNAPSHOT_TAG => {
                let (upto, payload) = payload.split_first_chunk()?;
                let (chunk_index, payload) = payload.split_first_chunk()?;
                let (chunk_count, bytes) = payload.split_first_chunk()?;
                Self::Snapshot {
                    upto: i64::from_le_bytes(*upto),
                    chunk_index: u32::from_le_bytes(*chunk_index),
                    chunk_count: u32::from_le_bytes(*chunk_count),
                    bytes,
                }
            }
            _ => return None,
        })
    }

    /// Splits a serialized engine state into snapshot messages.
    pub(crate) fn snapshot_chunks(upto: i64, saved: &'a [u8]) -> impl Iterator<Item = Self> {
        let chunk_count = u32::try_from(saved.len().div_ceil(SNAPSHOT_CHUNK_BYTES)).unwrap_or(u32::MAX);
        (0..).zip(saved.chunks(SNAPSHOT_CHUNK_BYTES)).map(move |(chunk_index, bytes)| Self::Snapshot {
            upto,
            chunk_index,
            chunk_count,
            bytes,
        })
    }
}

/// The metadata committed with the offset of a partition of the parts topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MergerMetadata {
    /// The fingerprint of the group's options and partitions.
    pub(crate) plan: String,
    /// The offset at which replay starts after a restart.
    #[serde(rename = "upto")]
    pub(crate) replay_from: i64,
    /// Whether a snapshot follows that offset.
    pub(crate) snapshot: bool,
    /// The bounds of the results that are still to come.
    #[serde(default)]
    pub(crate) progress: streaming_records::WindowProgress,
    /// How many parts came after their windows were closed, for kafka-lag.
    #[serde(default)]
    pub(crate) dropped: streaming_records::DroppedRows,
    pub(crate) last_commit: Option<streaming_records::LastCommit>,
}

/// Merges the partial aggregates in one partition of the `GROUP.parts` topic into result rows.
pub(crate) struct Merger {
    pub(crate) engine: Engine,
    pub(crate) metadata: MergerMetadata,
    /// The offset of the next message; `committed_offset` is its value at the last commit.
    pub(crate) next_offset: i64,
    pub(crate) committed_offset: i64,
    /// The number of bytes read since the last snapshot.
    bytes_since_snapshot: usize,
    snapshot_bytes: usize,
}

/// The number of bytes read after which a snapshot is written, unless the state is large. It bounds the
/// replay after a restart.
const MAX_REPLAY_BYTES: usize = 64 << 20;

/// Returns the error for a message that stream-agg did not write.
fn foreign_message_error(partition: &TopicPartition, offset: i64) -> Error {
    Error::invalid(
        format!("reading {partition}"),
        format!("the message at {offset} was not written by stream-agg"),
    )
    .hint("the topic belongs to stream-agg: no other program may write to it")
}

impl Merger {
    pub(crate) fn new(
        plan: &Plan,
        source_count: usize,
        metadata: MergerMetadata,
        next_offset: i64,
    ) -> cli::Result<Self> {
        let mut engine = Engine::new(plan.clone()).invalid("reading arguments")?;
        for source in 0..source_count {
            engine.register_partition(source);
        }

        Ok(Self {
            engine,
            metadata,
            next_offset,
            committed_offset: next_offset,
            bytes_since_snapshot: 0,
            snapshot_bytes: 0,
        })
    }

    /// Rebuilds the engine as it was when `next_offset` was committed, from the snapshot and the messages
    /// after it.
    pub(crate) fn recover(
        plan: &Plan,
        source_count: usize,
        metadata: MergerMetadata,
        next_offset: i64,
        connection: &Connection,
        partition: &TopicPartition,
    ) -> cli::Result<Self> {
        let replay_from = metadata.replay_from;
        let dropped = metadata.dropped;
        let mut merger = Self::new(plan, source_count, metadata, replay_from)?;
        if merger.metadata.snapshot {
            let mut snapshot_state = Vec::new();
            replay(connection, partition, replay_from, i64::MAX, &mut |message| {
                let decoded = PartsMessage::decode(message.value().unwrap_or_default());
                match decoded.ok_or_else(|| foreign_message_error(partition, message.offset()))? {
                    PartsMessage::Snapshot { upto: snapshot_offset, chunk_index, chunk_count, bytes }
                        if snapshot_offset == replay_from =>
                    {
                        snapshot_state.extend_from_slice(bytes);
                        Ok(chunk_index + 1 == chunk_count)
                    }
                    _ => Ok(false),
                }
            })?;

            merger.engine =
                Engine::restore(plan.clone(), &snapshot_state).invalid(format!("restoring {partition}"))?;
            for source in 0..source_count {
                merger.engine.register_partition(source);
            }
            merger.snapshot_bytes = snapshot_state.len();
        }

        replay(connection, partition, replay_from, next_offset, &mut |message| {
            merger.process(
                partition,
                message.offset(),
                message.value().unwrap_or_default(),
                &mut |_| {},
                &mut |_| {},
            )?;
            Ok(false)
        })?;
        (merger.next_offset, merger.committed_offset) = (next_offset, next_offset);
        // The replay has counted late parts that the committed count already has.
        merger.metadata.dropped = dropped;
        Ok(merger)
    }

    /// Processes a message and passes result rows to `sink`. Rows of windows that were closed without waiting
    /// for an idle source go to `late`.
    pub(crate) fn process(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        bytes: &[u8],
        sink: &mut impl FnMut(&Row),
        late: &mut impl FnMut(&Row),
    ) -> cli::Result<()> {
        self.next_offset = offset + 1;
        self.bytes_since_snapshot += bytes.len();
        match PartsMessage::decode(bytes).ok_or_else(|| foreign_message_error(partition, offset))? {
            PartsMessage::Part(part) => {
                let is_late = self.engine.is_closed(part);
                self.metadata.dropped.late += u64::from(is_late);
                let merge_result = if is_late {
                    self.engine.merge_partial(part, late)
                } else {
                    self.engine.merge_partial(part, sink)
                };
                merge_result.map_err(|_| foreign_message_error(partition, offset))?;
            }
            PartsMessage::EventTime(source, latest_us) => self.engine.observe_time(source, latest_us, sink),
            PartsMessage::Idle(source) => self.engine.mark_idle(source, sink),
            PartsMessage::Snapshot { .. } => {}
        }

        Ok(())
    }

    /// Whether every source has reached the end of its input.
    pub(crate) fn is_finished(&self, plan: &Plan) -> bool {
        self.engine
            .watermark_us()
            .is_some_and(|watermark_us| watermark_us >= i64::MAX - plan.watermark_delay_us)
    }

    /// Returns the serialized engine state if a snapshot is due.
    pub(crate) fn snapshot_if_due(&mut self) -> Option<Vec<u8>> {
        if self.bytes_since_snapshot < MAX_REPLAY_BYTES.max(4 * self.snapshot_bytes) {
            return None;
        }
        let snapshot_state = self.engine.save();
        self.bytes_since_snapshot = 0;
        self.snapshot_bytes = snapshot_state.len();
        self.metadata.replay_from = self.next_offset;
        self.metadata.snapshot = true;
        Some(snapshot_state)
    }
}

/// Reads a partition from offset `from` up to `to`, or until `visit` returns true.
pub(crate) fn replay(
    connection: &Connection,
    partition: &TopicPartition,
    from: i64,
    to: i64,
    visit: &mut impl FnMut(&Message) -> cli::Result<bool>,
) -> cli::Result<()> {
    if from >= to {
        return Ok(());
    }

    let context = || format!("reading {partition} again from {from}");
    let consumer = Consumer::assigned(
        connection,
        None,
        Isolation::Committed,
        &[(partition.clone(), from)].into_iter().collect(),
    )
    .context(context())?;

    let mut last_message_at = Instant::now();
    loop {
        match consumer.poll(Duration::from_millis(100)).context(context())? {
            Event::Message(message) => {
                last_message_at = Instant::now();
                if message.offset() >= to || visit(&message)? {
                    return Ok(());
                }
            }
            // After a broker crash, a partition may briefly appear shorter than it was when `to` was
            // committed.
            Event::PartitionEof(_, end) if end >= to => return Ok(()),
            _ if last_message_at.elapsed() > connection.request_timeout() => {
                return Err(consumer.explain(kafka::Error::Timeout)).context(context());
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_fails_if_the_partition_ends_too_early() {
        // Use librdkafka's mock cluster, in which the topic is empty.
        let connection = Connection::new(&["127.0.0.1:1".to_owned()]).timeout(Duration::from_secs(2));
        let connection = connection.set("test.mock.num.brokers", "1").unwrap();
        let connection = connection.set("allow.auto.create.topics", "true").unwrap();
        let replay_result = replay(&connection, &TopicPartition::new("V", 0), 0, 5, &mut |_| Ok(false));
        assert_eq!(replay_result.unwrap_err().status(), 3);
    }

    #[test]
    fn parts_messages_round_trip() {
        for message in [
            PartsMessage::Part(b"part"),
            PartsMessage::EventTime(7, -3),
            PartsMessage::EventTime(0, i64::MAX),
            PartsMessage::Idle(70_000),
            PartsMessage::Snapshot { upto: 12, chunk_index: 1, chunk_count: 3, bytes: b"\x00\x01" },
        ] {
            assert_eq!(PartsMessage::decode(&message.encode()), Some(message));
        }

        for foreign_bytes in [&b""[..], b"{}", b"\x02", b"\x03\x00\x00\x00", b"\x04\x00"] {
            assert_eq!(PartsMessage::decode(foreign_bytes), None);
        }

        let snapshot_state = vec![7; SNAPSHOT_CHUNK_BYTES + 1];
        let chunks: Vec<_> = PartsMessage::snapshot_chunks(5, &snapshot_state).collect();
        assert!(matches!(
            chunks[..],
            [
                PartsMessage::Snapshot { chunk_index: 0, chunk_count: 2, .. },
                PartsMessage::Snapshot { chunk_index: 1, .. }
            ]
        ));
    }
}

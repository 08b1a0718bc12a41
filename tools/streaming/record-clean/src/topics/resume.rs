//! Continues a transform where its last run has ended: with its offsets, and with the keys of `dedupe`.

use std::collections::{BTreeMap, HashSet};
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use cleaner::{InputMessage, MessageCleaner};
use cli::{Context, Error};
use kafka::{Cluster, Connection, Consumer, Event, Isolation, TopicIdentity, TopicPartition};
use pipeline::Transform;
use process::StopSignal;
use serde::{Deserialize, Serialize};
use streaming_records::{DroppedRows, LastCommit};

use super::{ORIGIN_HEADER, POLL_TIMEOUT, input_message};

/// How long the start waits for a row that shows the columns of the keys.
const MAX_SAMPLE_TIME: Duration = Duration::from_secs(10);

/// The state of an input partition, which is committed with its offset.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Position {
    #[serde(skip)]
    pub(super) offset: i64,
    topic: TopicIdentity,
    pub(super) recent: DroppedRows,
    pub(super) last_commit: Option<LastCommit>,
    /// The offset of the oldest message whose key `dedupe` remembers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) keys_from: Option<i64>,
}

/// The topics of a transform, as its earlier runs have left them.
pub(super) struct History<'a> {
    pub(super) connection: &'a Connection,
    pub(super) cluster: &'a Cluster,
    pub(super) stop: &'a StopSignal,
    pub(super) step: &'a Transform,
    pub(super) group: &'a str,
    pub(super) inputs: &'a [TopicPartition],
    /// Whether other steps write the output topic too.
    pub(super) shares_output: bool,
}

impl History<'_> {
    /// Returns the position of each input partition.
    ///
    /// # Errors
    /// Fails if the step would repeat or skip rows from there.
    pub(super) fn positions(&self, topic: &TopicIdentity) -> cli::Result<BTreeMap<i32, Position>> {
        let context = self.context();
        let start_over = format!(
            "to start over, give the step another name and an empty topic in place of {}",
            self.step.to
        );

        let committed = self.cluster.committed(self.group, self.inputs).context(&context)?;
        if committed.is_empty() && self.has_written()? {
            let reason =
                format!("it has no offsets, but topic {} has rows, which would be repeated", self.step.to);
            return Err(Error::invalid(context, reason).hint(format!(
                "Kafka forgets offsets after offsets.retention.minutes; set them with kafka-consumer-groups.sh; or, {start_over}"
            )));
        }

        let mut positions = BTreeMap::new();
        for (id, start) in self.cluster.start_offsets(self.inputs).context(&context)? {
            let mut position = Position { offset: start, ..Position::default() };
            if let Some(stored) = committed.get(&id) {
                position = serde_json::from_str(&stored.metadata).unwrap_or_default();
                position.offset = stored.offset;
            }
            if position.offset < start || topic.replaces(&position.topic) {
                let reason = format!("messages of {id} were deleted before they were read");
                return Err(Error::invalid(context, reason).hint(start_over));
            }

            position.topic = topic.clone();
            positions.insert(id.partition, position);
        }

        Ok(positions)
    }

    /// Shows the cleaner the oldest row of the input, since the first message of this run may be a tombstone.
    pub(super) fn learn_key(&self, cleaner: &mut MessageCleaner) -> cli::Result<()> {
        let started_at = Instant::now();
        self.read(&self.all_offsets(self.inputs)?, |message| {
            if cleaner.learn_key(message) || started_at.elapsed() > MAX_SAMPLE_TIME {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        })
    }

    /// Gives `dedupe` the keys that it had at the last commit, by reading their messages again.
    ///
    /// Only the messages that were written count. A duplicate of an older key would otherwise pass for a new row.
    pub(super) fn restore_keys(
        &self,
        positions: &BTreeMap<i32, Position>,
        cleaner: &mut MessageCleaner,
    ) -> cli::Result<()> {
        let mut ranges = BTreeMap::new();
        let mut written = BTreeMap::new();
        for (id, retained) in self.all_offsets(self.inputs)? {
            let position = &positions[&id.partition];
            let Some(keys_from) = position.keys_from else { continue };
            if keys_from < retained.start {
                cli::warn(format!("dedupe: the keys of the messages that {id} has deleted are forgotten"));
            }

            let range = keys_from.max(retained.start)..position.offset;
            written.insert(id.partition, self.written_offsets(id.partition, &range)?);
            ranges.insert(id, range);
        }

        self.read(&ranges, |message| {
            if written[&message.partition].contains(message.offset) {
                cleaner.replay(message);
            }
            ControlFlow::Continue(())
        })
    }

    /// Finds the messages in a range of an input partition that have a row in the output.
    fn written_offsets(&self, partition: i32, inputs: &Range<i64>) -> cli::Result<WrittenOffsets> {
        let id = TopicPartition::new(&self.step.to, partition);
        let retained = self.all_offsets(std::slice::from_ref(&id))?.remove(&id).unwrap_or_default();

        // Transactions and other writers take up offsets too, so the search goes back in growing steps.
        let mut offsets = HashSet::new();
        let mut end = retained.end;
        let mut length = (inputs.end - inputs.start).max(1);
        while end > retained.start && !offsets.iter().any(|offset| *offset <= inputs.start) {
            let start = end.saturating_sub(length).max(retained.start);
            self.read(&BTreeMap::from([(id.clone(), start..end)]), |message| {
                offsets.extend(self.input_offset(message));
                ControlFlow::Continue(())
            })?;
            end = start;
            length = length.saturating_mul(2);
        }

        Ok(WrittenOffsets { oldest: offsets.iter().min().copied(), offsets })
    }

    /// Whether the output has a committed message of this step.
    fn has_written(&self) -> cli::Result<bool> {
        let outputs = self.cluster.topic(&self.step.to).context(self.context())?.topic_partitions();
        let mut has_written = false;
        self.read(&self.all_offsets(&outputs)?, |message| {
            has_written = !self.shares_output || self.input_offset(message).is_some();
            if has_written { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(has_written)
    }

    /// Returns the offset of the input from which this step has made a message.
    fn input_offset(&self, message: &InputMessage) -> Option<i64> {
        let origin = str::from_utf8(message.header(ORIGIN_HEADER)?).ok()?;
        origin.strip_prefix(self.group)?.strip_prefix(' ')?.parse().ok()
    }

    fn all_offsets(
        &self,
        partitions: &[TopicPartition],
    ) -> cli::Result<BTreeMap<TopicPartition, Range<i64>>> {
        let starts = self.cluster.start_offsets(partitions).context(self.context())?;
        let ends = self.cluster.end_offsets(partitions).context(self.context())?;
        Ok(ends.into_iter().map(|(id, end)| (id.clone(), starts[&id]..end)).collect())
    }

    /// Visits the committed messages in these partitions of one topic.
    fn read(
        &self,
        ranges: &BTreeMap<TopicPartition, Range<i64>>,
        mut visit: impl FnMut(&InputMessage) -> ControlFlow<()>,
    ) -> cli::Result<()> {
        let mut starts = BTreeMap::new();
        let mut unread_ends = BTreeMap::new();
        for (id, range) in ranges.iter().filter(|(_, range)| !range.is_empty()) {
            starts.insert(id.clone(), range.start);
            unread_ends.insert(id.partition, range.end);
        }
        if starts.is_empty() {
            return Ok(());
        }

        let context = self.context();
        let consumer =
            Consumer::assigned(self.connection, None, Isolation::Committed, &starts).context(&context)?;
        while !unread_ends.is_empty() {
            if self.stop.is_requested() {
                return Err(Error::unavailable(context, self.stop.reason()));
            }

            match consumer.poll(POLL_TIMEOUT).context(&context)? {
                Event::Message(message) => {
                    let Some(&end) = unread_ends.get(&message.partition()) else { continue };
                    if message.offset() + 1 >= end {
                        unread_ends.remove(&message.partition());
                    }
                    if message.offset() < end && visit(&input_message(&message)).is_break() {
                        break;
                    }
                }
                Event::PartitionEof(id, _) => _ = unread_ends.remove(&id.partition),
                _ => {}
            }
        }

        Ok(())
    }

    fn context(&self) -> String {
        format!("resuming group {}", self.group)
    }
}

/// The offsets of the input messages that have a row in the output.
struct WrittenOffsets {
    offsets: HashSet<i64>,
    oldest: Option<i64>,
}

impl WrittenOffsets {
    /// A message that is older than all that the output still has may have been written, and so counts.
    fn contains(&self, offset: i64) -> bool {
        self.offsets.contains(&offset) || self.oldest.is_none_or(|oldest| offset < oldest)
    }
}

//! Resumes the partitions that the group assigns, from their committed offsets and metadata.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Instant;

use cli::{Context, Error};
use event_windows::Engine;
use kafka::{CommittedOffset, Consumer, TopicPartition};
use serde::Deserialize;

use super::input_order::InputOrder;
use super::repeats::{Repeats, SnapshotOffsets};
use super::source::{Activity, Segment, Source, SourceMetadata, now_ms};
use super::{Processor, Task};
use crate::merge::{self, Merger, MergerMetadata};
use crate::stage::Stage;

/// The newest format version of offset metadata that this release reads.
const METADATA_FORMAT_VERSION: u64 = 1;

impl Processor<'_> {
    /// Restores the state of newly assigned partitions, and starts reading them.
    pub(super) fn assign(&mut self, consumer: &Consumer, partitions: &[TopicPartition]) -> cli::Result<()> {
        let context = "resuming partitions";
        let committed_offsets = consumer.committed(partitions).context(context)?;
        let start_offsets = self.cluster.start_offsets(partitions).context(context)?;
        if partitions.iter().any(|partition| {
            partition.topic != self.parts_topic && !committed_offsets.contains_key(partition)
        }) {
            self.require_new_group(consumer)?;
        }

        // A run with `--until end` may finish before `--idle` elapses, so it needs the end offsets to
        // recognize silent partitions.
        let end_offsets = if self.topics.until_end && self.topics.idle_timeout.is_some() {
            self.connection
                .cluster_uncommitted()
                .and_then(|cluster| cluster.end_offsets(partitions))
                .context(context)?
        } else {
            BTreeMap::new()
        };

        let mut positions = BTreeMap::new();
        self.last_origin = None;
        for partition in partitions {
            let start_offset = start_offsets.get(partition).copied().unwrap_or_default();
            let stored_offset = committed_offsets.get(partition);
            if let Some(stored_offset) = stored_offset {
                self.require_same_topics(partition, stored_offset)?;
            }

            let next_offset = stored_offset.map_or(start_offset, |stored_offset| stored_offset.offset);
            if next_offset < start_offset {
                let reason = format!(
                    "messages {next_offset} to {} were deleted before they were read",
                    start_offset - 1
                );
                return Err(Error::invalid(format!("reading {partition}"), reason).hint(
                    "make the topic's retention.ms longer than the longest pause; another --group starts over",
                ));
            }

            positions.insert(partition.clone(), next_offset);
            if partition.topic == self.parts_topic {
                let metadata = self.parse_metadata(partition, stored_offset)?.unwrap_or(MergerMetadata {
                    plan: self.fingerprint.clone(),
                    replay_from: start_offset,
                    ..MergerMetadata::default()
                });
                let plan = &self.job.plan;
                let source_count = self.input_partitions.len();
                let merger =
                    Merger::recover(plan, source_count, metadata, next_offset, self.connection, partition)?;
                self.mergers.insert(partition.partition, merger);
            } else {
                let mut metadata: SourceMetadata =
                    self.parse_metadata(partition, stored_offset)?.unwrap_or_default();
                // Deleted messages cannot be replayed.
                metadata.replay_from = metadata.replay_from.max(start_offset);
                // A partition with unread or uncommitted messages is not silent.
                if end_offsets.get(partition) != Some(&next_offset) {
                    metadata.last_message_ms = 0;
                }
                let repeats = self.restore_repeats(partition, start_offset..next_offset, &metadata)?;
                self.open_source(partition, next_offset, stored_offset.is_some(), &metadata, repeats)?;
            }
        }

        // A sole member should get all partitions. If it does not, the group has not discovered one of the
        // topics yet.
        let is_partial = partitions.len()
            < self.input_partitions.len() + usize::try_from(self.parts_partition_count).unwrap_or_default();
        self.is_assignment_incomplete = is_partial && self.topics.until_end && {
            let group = self.cluster.group(&self.topics.group).context(context)?;
            group.members <= 1
        };
        consumer.assign(&positions).context(context)?;
        self.last_commit_at = Instant::now();
        Ok(())
    }

    /// Fails if an input offset was committed for an earlier topic of this name, or with an earlier parts topic.
    fn require_same_topics(
        &self,
        partition: &TopicPartition,
        committed: &CommittedOffset,
    ) -> cli::Result<()> {
        let Ok(metadata) = serde_json::from_str::<SourceMetadata>(&committed.metadata) else { return Ok(()) };
        for (name, stored) in
            [(&partition.topic, &metadata.topic), (&self.parts_topic, &metadata.parts_topic)]
        {
            if self.identities.get(name).is_some_and(|identity| identity.replaces(stored)) {
                return Err(recreated_error(&self.topics.group, name));
            }
        }
        Ok(())
    }

    /// Fails if an input or the parts topic was deleted and created again during the run.
    pub(super) fn check_identities(&self) -> cli::Result<()> {
        match self.identities.iter().find(|(name, identity)| self.cluster.is_recreated(name, identity)) {
            Some((name, _)) => Err(recreated_error(&self.topics.group, name)),
            None => Ok(()),
        }
    }

    /// Fails if the group has lost its offsets. A group without offsets is either new, or was inactive until
    /// Kafka deleted them. Messages in the parts topic indicate the latter, and starting over would write all
    /// windows twice.
    fn require_new_group(&self, consumer: &Consumer) -> cli::Result<()> {
        let context = format!("resuming group {}", self.topics.group);
        if !consumer.committed(&self.input_partitions).context(&context)?.is_empty() {
            return Ok(());
        }

        let parts_partitions: Vec<_> = (0..self.parts_partition_count)
            .map(|number| TopicPartition::new(&self.parts_topic, number))
            .collect();
        let start_offsets = self.cluster.start_offsets(&parts_partitions).context(&context)?;
        let end_offsets = self.cluster.end_offsets(&parts_partitions).context(&context)?;
        let mut has_earlier_output = start_offsets.values().any(|start| *start > 0);
        for partition in &parts_partitions {
            let end_offset = end_offsets.get(partition).copied().unwrap_or_default();
            if end_offset > 0 && !has_earlier_output {
                // The consumer skips messages of transactions that were never committed.
                merge::replay(self.connection, partition, 0, end_offset, &mut |_| {
                    has_earlier_output = true;
                    Ok(true)
                })?;
            }
        }

        if !has_earlier_output {
            return Ok(());
        }

        let reason = "the group is not new, but its offsets are gone: it paused too long (offsets.retention.minutes), or the topics were deleted and created again";
        Err(Error::invalid(context, reason)
            .hint("another --group starts over, and writes again all windows that are still in the topics"))
    }

    /// Parses the metadata committed with an offset, and checks its version and fingerprint.
    fn parse_metadata<T: for<'b> Deserialize<'b> + Fingerprinted>(
        &self,
        partition: &TopicPartition,
        committed: Option<&CommittedOffset>,
    ) -> cli::Result<Option<T>> {
        let Some(committed) = committed else { return Ok(None) };
        let context = format!("resuming {partition}");
        let mismatch_error = || {
            let reason = "the group has used other windows before, or topics with fewer partitions";
            Error::invalid(&context, reason).hint("another --group starts over")
        };

        if let Some(version) =
            files::unsupported_version(committed.metadata.as_bytes(), METADATA_FORMAT_VERSION)
        {
            let reason = format!(
                "the group uses a newer release (version {version}; this one supports up to {METADATA_FORMAT_VERSION})"
            );
            return Err(Error::invalid(&context, reason).hint("use the newer release"));
        }

        let metadata: T = serde_json::from_str(&committed.metadata).map_err(|_| mismatch_error())?;
        if metadata.fingerprint() == self.fingerprint { Ok(Some(metadata)) } else { Err(mismatch_error()) }
    }

    /// Reads the last snapshots of a partition again, as far as the topic still has them. `read_offsets` are the
    /// retained messages that the group has read. Returns `None` unless the topic has only snapshots.
    fn restore_repeats(
        &mut self,
        partition: &TopicPartition,
        read_offsets: Range<i64>,
        metadata: &SourceMetadata,
    ) -> cli::Result<Option<Repeats>> {
        if !self.topics.content(&partition.topic).has_only_snapshots {
            return Ok(None);
        }

        let offsets = metadata.snapshot_offsets.clone();
        let mut repeats =
            Repeats::new(offsets.unwrap_or_else(|| SnapshotOffsets::unrecorded(read_offsets.end)));
        for range in repeats.ranges_to_restore(read_offsets.end) {
            let from = range.start.max(read_offsets.start);
            if from > range.start && !range.is_empty() && metadata.snapshot_offsets.is_some() {
                cli::warn_with_hint(
                    format!(
                        "reading {partition}: an earlier snapshot has expired, so its rows may count as late"
                    ),
                    "make the topic's retention.ms longer than two runs of its source",
                );
            }

            merge::replay(self.connection, partition, from, range.end, &mut |message| {
                if let Some(digest) = self.reader.digest(partition, message)? {
                    repeats.restore(message.offset(), digest);
                }
                Ok(false)
            })?;
        }

        Ok(Some(repeats))
    }

    /// Adds an input partition to a new task or, for a join, to the task with the same partition number. Rebuilds its
    /// dedupe and join state by reading the messages from `metadata.replay_from` again.
    fn open_source(
        &mut self,
        partition: &TopicPartition,
        next_offset: i64,
        has_committed_offset: bool,
        metadata: &SourceMetadata,
        repeats: Option<Repeats>,
    ) -> cli::Result<()> {
        let Some(global_index) = self.input_partitions.iter().position(|input| input == partition) else {
            return Err(Error::invalid(format!("reading {partition}"), "the topic has more partitions now")
                .hint("another --group starts over with all of them; joined topics need the same number"));
        };
        if metadata.is_finished
            && self.initial_end_offsets.get(partition).is_some_and(|end| next_offset < *end)
        {
            let reason = "new rows came after its windows were closed";
            return Err(Error::invalid(format!("reading {partition}"), reason)
                .hint("another --group starts over; without --at-eof flush, windows stay open"));
        }

        let is_join = self.job.parser.joined_topic.is_some();
        let existing_task =
            self.tasks.iter().position(|task| is_join && task.sources[0].id.partition == partition.partition);
        let task_index = if let Some(task_index) = existing_task {
            task_index
        } else {
            let engine = Engine::pre_aggregator(self.job.plan.clone()).invalid("reading arguments")?;
            self.tasks.push(Task { stage: Stage::new(self.job, engine), sources: Vec::new() });
            self.tasks.len() - 1
        };

        let Task { stage, sources } = &mut self.tasks[task_index];
        let partition_index = stage.partition_index(&partition.topic, partition.partition);
        let advance_time = |stage: &mut Stage, latest: Option<i64>| {
            if let Some(latest_us) = latest {
                stage.engine.observe_time(partition_index, latest_us, &mut |_| {});
            }
        };

        let mut source = Source {
            id: partition.clone(),
            global_index,
            stage_index: partition_index,
            next_offset,
            committed_offset: if has_committed_offset { next_offset } else { -1 },
            is_at_eof: false,
            last_message_ms: if metadata.last_message_ms > 0 { metadata.last_message_ms } else { now_ms() },
            has_new_messages: false,
            activity: if metadata.is_idle { Activity::Idle } else { Activity::Active },
            last_status: Vec::new(),
            is_finished: metadata.is_finished,
            history: VecDeque::new(),
            order: InputOrder::default(),
            content: self.topics.content(&partition.topic),
            dropped: metadata.dropped,
            earliest_us: None,
            snapshot_since_ms: None,
            max_progress_us: metadata.latest_us.unwrap_or(i64::MIN),
            repeats: None,
        };

        if stage.retains_rows() {
            advance_time(stage, metadata.replay_latest_us);
            source.history.push_back(Segment::new(metadata.replay_from, metadata.replay_latest_us));
            let reader = &mut self.reader;
            merge::replay(self.connection, partition, metadata.replay_from, next_offset, &mut |message| {
                // Replay only to rebuild the dedupe and join state: the results were committed earlier.
                let _ = reader.process(&mut source, message, stage)?;
                Ok(false)
            })?;
            stage.engine.drain_partials(&mut |_, _| {});
        }

        // These are set only now, since the replay would change them or be affected by them.
        advance_time(stage, metadata.latest_us);
        source.order = metadata.order;
        source.earliest_us = metadata.earliest_us.or(metadata.latest_us);
        source.snapshot_since_ms = metadata.snapshot_since_ms;
        source.max_progress_us = i64::MAX;
        source.repeats = repeats;
        sources.push(source);
        Ok(())
    }
}

fn recreated_error(group: &str, topic: &str) -> Error {
    Error::invalid(format!("resuming group {group}"), format!("topic {topic} was deleted and created again"))
        .hint("another --group starts over, and writes again all windows that are still in the topics")
}

/// Offset metadata that carries the fingerprint of the group's options.
trait Fingerprinted {
    fn fingerprint(&self) -> &str;
}

impl Fingerprinted for SourceMetadata {
    fn fingerprint(&self) -> &str {
        &self.plan
    }
}

impl Fingerprinted for MergerMetadata {
    fn fingerprint(&self) -> &str {
        &self.plan
    }
}

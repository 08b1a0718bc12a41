//! The partitions that a run reads, and the offsets at which their tables end.

use std::collections::BTreeMap;

use cli::Error;
use kafka::{Cluster, TopicPartition};

use super::snapshots::Snapshots;
use super::{TopicReader, map_kafka_error};
use crate::iceberg::load::Loader;
use crate::job::TopicPlan;
use crate::row::recreated_error;
use crate::topic_identity::{require_same_id, require_same_messages};

pub(super) struct PartitionState {
    pub(super) name: String,
    pub(super) next_offset: i64,
    /// The offset at which reading stops; `None` without `--until`.
    pub(super) end_offset: Option<i64>,
    /// Whether no message has arrived since the last end-of-partition event.
    pub(super) is_at_eof: bool,
}

impl PartitionState {
    pub(super) fn is_done(&self) -> bool {
        self.end_offset.is_some_and(|end| self.next_offset >= end)
    }
}

/// A topic of which the run reads at least one partition.
pub(super) struct TopicState {
    pub(super) plan: TopicPlan,
    /// `None` if marks do not count.
    pub(super) snapshots: Option<Snapshots>,
    /// Whether other runs read some of its partitions.
    pub(super) is_shared: bool,
    /// The number of messages without marks that were skipped, since they would repeat the table's rows.
    pub(super) skipped_messages: u64,
}

/// What a run reads.
#[derive(Default)]
pub(super) struct Assignment {
    pub(super) partitions: BTreeMap<TopicPartition, PartitionState>,
    pub(super) topics: BTreeMap<String, TopicState>,
}

impl Assignment {
    pub(super) fn unread_offsets(&self) -> BTreeMap<TopicPartition, i64> {
        let unread = self.partitions.iter().filter(|(_, state)| !state.is_done());
        unread.map(|(partition, state)| (partition.clone(), state.next_offset)).collect()
    }

    /// Whether a run with `--until` has nothing left to do.
    pub(super) fn is_done(&self) -> bool {
        let mut snapshots = self.topics.values().filter_map(|topic| topic.snapshots.as_ref());
        self.partitions.values().all(PartitionState::is_done) && snapshots.all(Snapshots::is_settled)
    }

    /// Returns the offset from which a partition's messages wait for the end of a snapshot, if they do.
    pub(super) fn deferred_from(&self, partition: &TopicPartition) -> Option<i64> {
        self.topics.get(&partition.topic)?.snapshots.as_ref()?.deferred_from(partition.partition)
    }
}

/// Returns the partitions of a topic that a member of the group reads. A snapshot or a key needs all partitions in
/// one run, so the member with the first one takes them all.
fn own_partitions(
    all: &[TopicPartition],
    assigned: Option<&[TopicPartition]>,
    plan: &TopicPlan,
) -> Vec<TopicPartition> {
    let Some(assigned) = assigned else { return all.to_vec() };
    if plan.has_marks || plan.is_keyed {
        let has_first = all.first().is_some_and(|first| assigned.contains(first));
        return if has_first { all.to_vec() } else { Vec::new() };
    }
    all.iter().filter(|partition| assigned.contains(partition)).cloned().collect()
}

impl TopicReader<'_> {
    /// Opens the topics, and finds where the lake ends in the assigned partitions, or in all.
    pub(super) fn resume(
        &self,
        loader: &mut Loader,
        assigned: Option<&[TopicPartition]>,
    ) -> cli::Result<Assignment> {
        let mut assignment = Assignment::default();
        let mut partitions = Vec::new();
        for topic in self.topics {
            let all = self.open_topic(loader, &self.cluster, topic)?;
            let plan = loader.run().job.plan(topic);
            let own = own_partitions(&all, assigned, &plan);
            if own.is_empty() {
                continue;
            }

            let has_snapshots = plan.has_marks || plan.has_only_snapshots;
            let snapshots = if has_snapshots {
                Some(Snapshots::new(own.iter().map(|partition| partition.partition)))
            } else {
                None
            };
            let state = TopicState { plan, snapshots, is_shared: own.len() < all.len(), skipped_messages: 0 };
            assignment.topics.insert(topic.clone(), state);
            partitions.extend(own);
        }

        let start_offsets = self.cluster.start_offsets(&partitions).map_err(map_kafka_error(self.context))?;
        let end_offsets = if self.args.until.is_some() {
            self.cluster.settled_end_offsets(&partitions)
        } else {
            self.cluster.end_offsets(&partitions)
        };
        let end_offsets = end_offsets.map_err(map_kafka_error(self.context))?;

        let mut last_message_offsets = BTreeMap::new();
        for partition in partitions {
            let start_offset = start_offsets.get(&partition).copied().unwrap_or_default();
            let end_offset = end_offsets.get(&partition).copied();
            if let Some(offset) =
                last_message_to_compare(loader, &partition).filter(|last| *last >= start_offset)
            {
                last_message_offsets.insert(partition.clone(), offset);
            }

            let Some(topic) = assignment.topics.get_mut(&partition.topic) else { continue };
            let state = PartitionState {
                name: partition.partition.to_string(),
                next_offset: self.first_offset(loader, topic, &partition, start_offset, end_offset)?,
                end_offset: if self.args.until.is_some() { end_offset } else { None },
                is_at_eof: false,
            };
            assignment.partitions.insert(partition, state);
        }

        let timeout = self.args.stall_timeout.into();
        require_same_messages(
            loader,
            self.connection,
            last_message_offsets,
            timeout,
            self.stop,
            self.context,
        )?;
        Ok(assignment)
    }

    /// Opens a topic's table, and returns the topic's partitions.
    fn open_topic(
        &self,
        loader: &mut Loader,
        cluster: &Cluster,
        topic: &str,
    ) -> cli::Result<Vec<TopicPartition>> {
        let partitions =
            cluster.wait_for_topic(topic).map_err(map_kafka_error(self.context))?.topic_partitions();
        loader.open_topic(topic, partitions.len())?;
        if let Some(id) = cluster.topic_id(topic).map_err(map_kafka_error(self.context))? {
            require_same_id(loader, topic, &id, self.context)?;
            loader.run().topic_ids.insert(topic.to_owned(), id);
        }
        Ok(partitions)
    }

    /// Returns the offset at which reading starts. If the table cannot continue there, it needs a snapshot.
    fn first_offset(
        &self,
        loader: &mut Loader,
        topic: &mut TopicState,
        partition: &TopicPartition,
        start_offset: i64,
        end_offset: Option<i64>,
    ) -> cli::Result<i64> {
        let accepts_gaps = loader.run().job.accepts_gaps;
        if start_offset > 0 && !accepts_gaps && !topic.plan.has_only_snapshots {
            loader.note_missed_start(&partition.topic)?;
        }

        let stored = loader.committed_offsets(&partition.topic, &partition.partition.to_string());
        let stored_offset =
            stored.map_or(start_offset, |stored| i64::try_from(stored.to).unwrap_or(i64::MAX));
        if let Some(end_offset) = end_offset.filter(|end| *end < stored_offset) {
            let evidence = format!(
                "{partition} ends at offset {end_offset}, but the lake has rows up to {stored_offset}"
            );
            return Err(recreated_error(self.context, &evidence));
        }

        let first_offset = stored_offset.max(start_offset);
        let failure = if stored_offset < start_offset && !accepts_gaps {
            let reason = format!(
                "{partition}: the offsets {stored_offset} to {} were deleted before they were read",
                start_offset - 1
            );
            self.gap_error(&reason, topic.snapshots.is_some())
        } else if let Some(key) = loader.outdated_key(&partition.topic) {
            let reason =
                format!("the key of the table is ({}), not ({})", key.join(", "), topic.plan.key.join(", "));
            Error::invalid(self.context, reason)
                .hint(format!("a new snapshot of {} replaces the table", partition.topic))
        } else {
            return Ok(first_offset);
        };

        let Some(snapshots) = &mut topic.snapshots else { return Err(failure) };
        snapshots.require_snapshot(partition.partition, stored_offset, Some(failure));
        Ok(first_offset)
    }

    pub(super) fn gap_error(&self, reason: &str, has_snapshots: bool) -> Error {
        let remedy = if has_snapshots { "a new snapshot of the source replaces the table; " } else { "" };
        Error::invalid(self.context, reason)
            .hint(format!("{remedy}--accept-gap, or `accept_gaps: true` in the step, continues without them"))
    }
}

/// Returns the offset of the lake's last message of a partition, if no ID tells that the topic is the same.
fn last_message_to_compare(loader: &mut Loader, partition: &TopicPartition) -> Option<i64> {
    let has_topic_id = loader.run().topic_ids.contains_key(&partition.topic);
    let stored = loader.committed_offsets(&partition.topic, &partition.partition.to_string())?;
    if has_topic_id && stored.identity.topic_id.is_some() {
        return None;
    }
    stored.identity.last_message?.offset.try_into().ok()
}

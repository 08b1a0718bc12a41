//! Assigns and revokes partitions, and finds the offsets at which reading starts.

use std::collections::BTreeMap;
use std::time::Instant;

use super::Relay;
use super::lifecycle::{Assignment, CommitTimer};
use super::partition::{self, Partition};
use crate::job::{Endpoint, StartPosition};
use crate::progress::{Result, map_kafka_error};

impl Relay<'_, '_> {
    /// Starts reading these partitions. With a group they replace the assignment; without one they extend it.
    pub(super) fn assign(&mut self, ids: &[kafka::TopicPartition]) -> Result<()> {
        if self.assignment == Assignment::Initial {
            self.assignment = Assignment::Rebalancing;
            self.warn_if_offsets_expired(ids)?;
        }
        let mut offsets = self.start_offsets(ids)?;
        if self.job.group.is_none() {
            offsets.extend(self.assigned_partitions().map(Partition::position));
        }
        partition::add_missing_partitions(&mut self.partitions, ids);
        // A start at the latest offset is committed at once, or the next run would skip the messages that
        // arrive in between. Every run writes its state file, even if no message arrives.
        let should_commit = self.job.start == StartPosition::Latest || self.job.has_state_file;
        for partition in &mut self.partitions {
            match offsets.get(&partition.id) {
                Some(offset) => partition.assign(*offset, should_commit),
                None => partition.abandon(),
            }
            if partition.is_done() {
                offsets.remove(&partition.id);
            }
        }
        if self.job.group.is_some() && self.partitions.iter().any(Partition::needs_commit) {
            self.commit_timer = CommitTimer::DueNow;
        }
        self.assignment = Assignment::Active;
        self.last_activity_at = Instant::now();
        self.consumer.assign(&offsets).map_err(map_kafka_error(&self.context))
    }

    /// Returns all partitions to the group. Pending messages are committed first, unless the partitions are
    /// already lost.
    pub(super) fn revoke(&mut self) -> Result<()> {
        if self.consumer.is_assignment_lost() {
            self.abort_pending()?;
        } else {
            self.commit()?;
        }
        self.partitions.iter_mut().for_each(Partition::unassign);
        self.await_assignment();
        self.consumer.unassign().map_err(map_kafka_error(&self.context))
    }

    /// Ends the current assignment, and gives the group a full `--stall-timeout` period to send the next one.
    pub(super) fn await_assignment(&mut self) {
        self.assignment.revoke();
        self.last_activity_at = Instant::now();
    }

    /// Adds the partitions that the topic has gained to the assignment of a consumer without a group.
    pub(super) fn assign_new_partitions(&mut self) -> Result<()> {
        // A failed metadata request is ignored: the next interval retries it.
        let topic =
            self.partitions.first().and_then(|partition| self.cluster.topic(&partition.id.topic).ok());
        let partition_ids = topic.map(|topic| topic.topic_partitions()).unwrap_or_default();
        if partition_ids.len() <= self.partitions.len() {
            return Ok(());
        }
        self.commit()?;
        self.assign(&partition_ids[self.partitions.len()..])
    }

    /// Warns if the group has no offsets although the destination topic has messages. The group is then
    /// either new, or was inactive for so long that Kafka has deleted its offsets.
    fn warn_if_offsets_expired(&self, ids: &[kafka::TopicPartition]) -> Result<()> {
        let (Some(group), Endpoint::Topic(to)) = (&self.job.group, &self.job.to) else { return Ok(()) };
        let source_ids: Vec<_> =
            self.partitions.iter().map(|partition| &partition.id).chain(ids).cloned().collect();
        if self.job.start == StartPosition::Latest
            || !self.consumer.committed(&source_ids).map_err(map_kafka_error(&self.context))?.is_empty()
        {
            return Ok(());
        }
        let target_ids =
            self.cluster.wait_for_topic(to).map_err(map_kafka_error(&self.context))?.topic_partitions();
        if self
            .cluster
            .end_offsets(&target_ids)
            .map_err(map_kafka_error(&self.context))?
            .values()
            .any(|end| *end > 0)
        {
            cli::warn_with_hint(
                format!(
                    "{}: group {group} has no offsets, so it starts over, but {to} already has messages",
                    self.context
                ),
                "if the group is not new, Kafka has deleted its offsets (offsets.retention.minutes), and messages will be duplicated",
            );
        }
        Ok(())
    }

    /// Returns the offset at which reading each of these partitions starts: the one stored in the state file
    /// or committed by the group, and otherwise the job's start position.
    pub(super) fn start_offsets(
        &self,
        ids: &[kafka::TopicPartition],
    ) -> Result<BTreeMap<kafka::TopicPartition, i64>> {
        let with_context = || map_kafka_error(&self.context);
        let mut offsets = BTreeMap::new();
        if self.job.group.is_some() {
            let committed = self.consumer.committed(ids).map_err(with_context())?;
            offsets.extend(committed.into_iter().map(|(id, committed)| (id, committed.offset)));
        }
        if let Some(state) = &self.output.state {
            for (id, end) in self.cluster.end_offsets(ids).map_err(with_context())? {
                // A partition that ends before the stored offset was recreated, so that offset is ignored.
                match state.checkpoint.next.get(&id.to_string()) {
                    Some(next) if *next <= end => drop(offsets.insert(id, *next)),
                    Some(next) => cli::warn(format!(
                        "{}: {id} ends at offset {end}, before {next} of the state: it was created again, or this is another cluster; starting over",
                        self.context
                    )),
                    None => {}
                }
            }
        }
        let without_offset = ids.iter().filter(|id| !offsets.contains_key(id)).cloned();
        // A partition that was added during the run holds only messages newer than the latest offsets at the
        // start, so it is read from its first message.
        let is_added = |id: &kafka::TopicPartition| {
            let number = usize::try_from(id.partition).unwrap_or_default();
            self.job.start == StartPosition::Latest && number >= self.initial_partition_count
        };
        let (added_ids, original_ids): (Vec<_>, Vec<_>) = without_offset.partition(is_added);
        offsets.extend(self.cluster.start_offsets(&added_ids).map_err(with_context())?);
        offsets.extend(
            match self.job.start {
                StartPosition::Earliest => self.cluster.start_offsets(&original_ids),
                StartPosition::Latest => self.cluster.end_offsets(&original_ids),
                StartPosition::Timestamp(time_ms) => self.cluster.offsets_for_time(&original_ids, time_ms),
            }
            .map_err(with_context())?,
        );
        Ok(offsets)
    }
}

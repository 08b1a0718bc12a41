//! Assigns and revokes partitions, and finds the offsets at which reading starts.

use std::collections::BTreeMap;
use std::time::Instant;

use cli::Error;
use kafka::{Consumer, TopicIdentity, TopicPartition};
use topic_messages::consumer_loop::GroupMember;

use super::Relay;
use super::lifecycle::{Assignment, CommitTimer};
use super::partition::{self, Partition};
use crate::format::LineFormat;
use crate::job::{Endpoint, StartPosition};
use crate::progress::{Result, map_kafka_error};
use crate::state::State;

type Offsets = BTreeMap<TopicPartition, i64>;

impl Relay<'_, '_> {
    /// Starts reading these partitions. With a group they replace the assignment; without one they extend it.
    pub(super) fn assign(&mut self, consumer: &Consumer, ids: &[TopicPartition]) -> Result<()> {
        if self.assignment == Assignment::Initial {
            self.assignment = Assignment::Rebalancing;
            self.warn_if_offsets_expired(consumer, ids)?;
        }

        let (mut offsets, recreated_ids) = self.start_offsets(consumer, ids)?;
        if !recreated_ids.is_empty() {
            self.report_recreated(&recreated_ids)?;
        }
        if self.job.group.is_none() {
            offsets.extend(self.assigned_partitions().map(Partition::position));
        }

        partition::add_missing_partitions(&mut self.partitions, ids);
        // A start at the latest offset is committed at once, or the next run would skip the messages that
        // arrive in between. Every run writes its state file, even if no message arrives.
        let should_commit = self.job.start == StartPosition::Latest || self.job.has_state_file;
        for partition in &mut self.partitions {
            match offsets.get(&partition.id) {
                Some(offset) => {
                    partition.assign(*offset, should_commit || recreated_ids.contains(&partition.id));
                }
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
        consumer.assign(&offsets).map_err(map_kafka_error(&self.context))
    }

    /// Returns all partitions to the group. Pending messages are committed first, unless the partitions are
    /// already lost.
    pub(super) fn revoke(&mut self, consumer: &Consumer) -> Result<()> {
        if consumer.is_assignment_lost() {
            self.abort()?;
        } else {
            self.commit(consumer)?;
        }
        self.partitions.iter_mut().for_each(Partition::unassign);
        self.await_assignment();
        consumer.unassign().map_err(map_kafka_error(&self.context))
    }

    /// Ends the current assignment, and gives the group a full `--stall-timeout` period to send the next one.
    pub(super) fn await_assignment(&mut self) {
        self.assignment.revoke();
        self.last_activity_at = Instant::now();
    }

    /// Adds the partitions that the topic has gained to the assignment of a consumer without a group.
    pub(super) fn assign_new_partitions(&mut self, consumer: &Consumer) -> Result<()> {
        // A failed metadata request is ignored: the next interval retries it.
        let topic = self.cluster.topic(self.topic).ok();
        let partition_ids = topic.map_or_default(|topic| topic.topic_partitions());
        if partition_ids.len() <= self.partitions.len() {
            return Ok(());
        }
        self.commit(consumer)?;
        self.assign(consumer, &partition_ids[self.partitions.len()..])
    }

    /// Warns if the group has no offsets although the destination topic has messages. The group is then
    /// either new, or was inactive for so long that Kafka has deleted its offsets.
    fn warn_if_offsets_expired(&self, consumer: &Consumer, ids: &[TopicPartition]) -> Result<()> {
        let (Some(group), Endpoint::Topic(to)) = (&self.job.group, &self.job.to) else { return Ok(()) };
        if self.job.start == StartPosition::Latest {
            return Ok(());
        }

        let with_context = || map_kafka_error(&self.context);
        let source_ids: Vec<_> =
            self.partitions.iter().map(|partition| &partition.id).chain(ids).cloned().collect();
        let committed_offsets = consumer.committed(&source_ids).map_err(with_context())?;
        if !committed_offsets.is_empty() {
            return Ok(());
        }

        let target_ids = self.cluster.wait_for_topic(to).map_err(with_context())?.topic_partitions();
        let end_offsets = self.cluster.end_offsets(&target_ids).map_err(with_context())?;
        if end_offsets.values().any(|end| *end > 0) {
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

    /// Fails if the topic was deleted and created again during the run. The next run reads the new one.
    pub(super) fn require_same_topic(&self) -> Result<()> {
        if !self.cluster.is_recreated(self.topic, &self.identity) {
            return Ok(());
        }
        let error = Error::unavailable(&self.context, "it was deleted and created again during the run");
        Err(error.hint("run it again").into())
    }

    /// Returns the offsets that the group or the state file has for these partitions, and the partitions whose
    /// offsets belong to an earlier topic of this name.
    fn stored_offsets(
        &self,
        consumer: &Consumer,
        ids: &[TopicPartition],
    ) -> Result<(Offsets, Vec<TopicPartition>)> {
        let mut offsets = Offsets::new();
        let mut recreated_ids = Vec::new();
        if self.job.group.is_some() {
            for (id, committed) in consumer.committed(ids).map_err(map_kafka_error(&self.context))? {
                if self.identity.replaces(&TopicIdentity::from_metadata(&committed.metadata)) {
                    recreated_ids.push(id);
                } else {
                    offsets.insert(id, committed.offset);
                }
            }
        } else if let Some(State { checkpoint, .. }) = &self.output.state {
            let end_offsets = self.cluster.end_offsets(ids).map_err(map_kafka_error(&self.context))?;
            let stored = |id: &TopicPartition| checkpoint.next.get(&id.to_string()).copied();

            // Without IDs, a partition that ends before its stored offset gives a recreated topic away.
            let is_shorter = |(id, end): (_, &i64)| stored(id).is_some_and(|next| next > *end);
            let is_recreated = self.identity.differs_from(&checkpoint.topic)
                || checkpoint.topic.topic_id.is_none() && end_offsets.iter().any(is_shorter);

            for (id, end) in end_offsets {
                let next = stored(&id);
                // The same topic may have lost messages, as after an unclean leader election.
                let has_lost_messages = next.is_some_and(|next| next > end);
                if is_recreated || has_lost_messages {
                    recreated_ids.push(id);
                } else if let Some(next) = next {
                    offsets.insert(id, next);
                }
            }
        }

        Ok((offsets, recreated_ids))
    }

    /// Reports that the stored offsets are not valid. Fails if the commands of `--into` get offsets: lake-sink
    /// and nosql-put would skip the new messages as known ones.
    fn report_recreated(&self, ids: &[TopicPartition]) -> Result<()> {
        let names: Vec<_> = ids.iter().map(ToString::to_string).collect();
        let reason = format!(
            "the stored offsets of {} are not valid: the topic was deleted and created again, or this is another cluster",
            names.join(", ")
        );
        let prints_offsets = self.target.is_none() && self.job.format != LineFormat::Raw;
        let message = format!("{}: {reason}; starting over", self.context);

        if prints_offsets && self.output.into_spool.is_some() {
            let hint = "the commands of --into would take its offsets for known ones; give them a new lake or table, and remove the --state";
            return Err(Error::invalid(&self.context, reason).hint(hint).into());
        }

        if prints_offsets {
            cli::warn_with_hint(message, "a reader that skips known offsets needs a new lake or table");
        } else {
            cli::warn(message);
        }
        Ok(())
    }

    /// Returns the offset at which reading each of these partitions starts: the one stored in the state file
    /// or committed by the group, and otherwise the job's start position. Also returns the partitions that
    /// start over, because their topic was recreated.
    pub(super) fn start_offsets(
        &self,
        consumer: &Consumer,
        ids: &[TopicPartition],
    ) -> Result<(Offsets, Vec<TopicPartition>)> {
        let with_context = || map_kafka_error(&self.context);
        let (mut offsets, recreated_ids) = self.stored_offsets(consumer, ids)?;

        // All messages of a recreated topic are newer than those that were read.
        offsets.extend(self.cluster.start_offsets(&recreated_ids).map_err(with_context())?);
        let without_offset = ids.iter().filter(|id| !offsets.contains_key(id)).cloned();

        // A partition that was added during the run holds only messages newer than the latest offsets at the
        // start, so it is read from its first message.
        let is_added = |id: &TopicPartition| {
            let number = usize::try_from(id.partition).unwrap_or_default();
            self.job.start == StartPosition::Latest && number >= self.initial_partition_count
        };
        let (added_ids, original_ids): (Vec<_>, Vec<_>) = without_offset.partition(is_added);
        offsets.extend(self.cluster.start_offsets(&added_ids).map_err(with_context())?);

        let original_offsets = match self.job.start {
            StartPosition::Earliest => self.cluster.start_offsets(&original_ids),
            StartPosition::Latest => self.cluster.end_offsets(&original_ids),
            StartPosition::Timestamp(time_ms) => self.cluster.offsets_for_time(&original_ids, time_ms),
        };
        offsets.extend(original_offsets.map_err(with_context())?);
        Ok((offsets, recreated_ids))
    }
}

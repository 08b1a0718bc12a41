//! Decides when to commit, commits offsets and transactions, and aborts those that cannot be committed.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka::{CommittedOffset, Consumer, TopicPartition};
use topic_messages::consumer_loop::GroupMember;

use super::Relay;
use super::lifecycle::{CommitTimer, PendingCounts};
use super::partition::Partition;
use crate::job::CommitInterval;
use crate::progress::{Result, map_kafka_error};
use crate::target::Target;

/// The longest time between two commits when the commit interval is a number of messages.
const MAX_TRANSACTION_AGE: Duration = Duration::from_secs(10);

/// The idle time after which a batch is committed although it has fewer messages than `--commit-every`.
const IDLE_COMMIT_DELAY: Duration = Duration::from_secs(1);

/// The result of a commit that has not failed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Commit {
    Done,
    /// The transaction was aborted, so its messages must be relayed again.
    Discarded,
}

impl Relay<'_, '_> {
    /// Whether the time or the number of messages of `--commit-every` is reached.
    pub(super) fn has_commit_interval_ended(&self) -> bool {
        let CommitTimer::Running(last_commit_at) = self.commit_timer else { return true };
        match self.job.commit_interval {
            CommitInterval::Time(interval) => last_commit_at.elapsed() >= interval,
            // A transaction must not stay open while no messages arrive.
            CommitInterval::Messages(_) => {
                let is_overdue = self.last_activity_at.elapsed() > IDLE_COMMIT_DELAY
                    || last_commit_at.elapsed() > MAX_TRANSACTION_AGE;
                let has_advanced =
                    self.pending_counts.read_count > 0 || self.pending_counts.has_skipped_marks;
                self.is_batch_full() || is_overdue && has_advanced
            }
        }
    }

    /// Whether the pending messages fill a commit or include the last one that `--until` asks for.
    pub(super) fn is_batch_full(&self) -> bool {
        let is_commit_full = match self.job.commit_interval {
            CommitInterval::Messages(count) => self.pending_counts.read_count >= count,
            CommitInterval::Time(_) => false,
        };
        is_commit_full || self.has_reached_count()
    }

    /// Delivers the pending messages and then commits their offsets. A transaction does both atomically.
    pub(super) fn commit(&mut self, consumer: &Consumer) -> Result<Commit> {
        self.commit_timer = CommitTimer::start();
        if !self.partitions.iter().any(Partition::needs_commit) {
            self.output.flush()?;
            return Ok(Commit::Done);
        }

        self.rejects.flush()?;
        let offsets = self.uncommitted_offsets();
        let commit_result = match &mut self.target {
            Some(target) if self.job.txn_id.is_some() => {
                let group = consumer.group_metadata().map_err(map_kafka_error(&self.context))?;
                target.commit(Some((&offsets, group)))
            }
            Some(target) => target.commit(None).and_then(|()| self.commit_group_offsets(consumer, &offsets)),
            None => {
                let is_delivered = self.output.confirm_delivery(self.job.group.is_some())?;
                if !is_delivered {
                    return Ok(Commit::Done);
                }
                self.commit_group_offsets(consumer, &offsets)
            }
        };

        match commit_result {
            Err(kafka::Error::Rebalanced) if self.job.txn_id.is_some() => {
                self.abort()?;
                return Ok(Commit::Discarded);
            }
            Err(kafka::Error::CoordinatorLost) => {
                self.restart_transaction(consumer)?;
                return Ok(Commit::Discarded);
            }
            // Without a transaction the written messages stay, and the partitions' new owners read them again.
            Ok(()) | Err(kafka::Error::Rebalanced) => {}
            Err(error) => {
                let context = self.target.as_ref().map_or(self.context.as_str(), Target::context);
                return Err(map_kafka_error(context)(error));
            }
        }

        if self.job.group.is_none() {
            let positions = self.partitions.iter().map(Partition::position).collect();
            self.output.save_offsets(positions, &self.identity)?;
        }
        if self.job.progress_group.is_some()
            && let Err(error) = consumer.commit(&offsets)
        {
            cli::warn(format!("publishing the progress: {error}"));
        }

        self.record_commit();
        Ok(Commit::Done)
    }

    pub(super) fn commit_or_abort(&mut self, consumer: &Consumer) -> Result<()> {
        let commit_result = self.commit(consumer);
        if commit_result.is_err() {
            self.try_abort();
        }
        commit_result.map(drop)
    }

    /// Returns the next offset of each partition that has advanced since the last commit.
    fn uncommitted_offsets(&self) -> BTreeMap<TopicPartition, CommittedOffset> {
        let metadata = self.identity.to_metadata();
        let mut offsets = BTreeMap::new();
        for partition in self.partitions.iter().filter(|partition| partition.needs_commit()) {
            let offset = CommittedOffset { offset: partition.next_offset, metadata: metadata.clone() };
            offsets.insert(partition.id.clone(), offset);
        }
        offsets
    }

    fn commit_group_offsets(
        &self,
        consumer: &Consumer,
        offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> kafka::Result<()> {
        if self.job.group.is_some() { consumer.commit(offsets) } else { Ok(()) }
    }

    /// Adds the pending counts and offset ranges to the run's totals.
    fn record_commit(&mut self) {
        let PendingCounts { read_count, rejected_count, .. } = std::mem::take(&mut self.pending_counts);
        self.progress.read_count += read_count;
        self.progress.rejected_count += rejected_count;

        let added_count = self.target.as_mut().map_or(0, Target::take_added_count);
        self.progress.added_count += added_count;
        self.progress.written_count += read_count + added_count - rejected_count;

        for partition in &mut self.partitions {
            if let Some(range) = partition.mark_committed() {
                let empty_range = kafka::OffsetRange { count: 0, ..range };
                self.progress.consumed_ranges.entry(partition.id.clone()).or_insert(empty_range).merge(range);
            }
        }
    }

    /// Aborts the transaction of a run that is already failing, and ignores a further error.
    pub(super) fn try_abort(&mut self) {
        if let Some(target) = &mut self.target {
            let _ = target.abort();
        }
    }

    /// Discards all progress since the last commit, and unassigns every partition.
    pub(super) fn discard_pending(&mut self) {
        self.pending_counts = PendingCounts::default();
        if let Some(target) = &mut self.target {
            target.take_added_count();
        }
        self.partitions.iter_mut().for_each(Partition::abandon);
    }
}

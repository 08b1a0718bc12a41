//! Decides when to commit, commits offsets and transactions, and aborts those that cannot be committed.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka::CommittedOffset;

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

impl Relay<'_, '_> {
    pub(super) fn is_commit_due(&self) -> bool {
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
        matches!(self.job.commit_interval, CommitInterval::Messages(count) if self.pending_counts.read_count >= count)
            || self.has_reached_count()
    }

    /// Delivers the pending messages and then commits their offsets. A transaction does both atomically.
    pub(super) fn commit(&mut self) -> Result<()> {
        self.commit_timer = CommitTimer::start();
        if !self.partitions.iter().any(Partition::needs_commit) {
            return self.output.flush();
        }

        self.rejects.flush()?;
        let metadata = self.identity.to_metadata();
        let offsets = self
            .partitions
            .iter()
            .filter(|partition| partition.needs_commit())
            .map(|partition| {
                (
                    partition.id.clone(),
                    CommittedOffset { offset: partition.next_offset, metadata: metadata.clone() },
                )
            })
            .collect();

        let commit_result = match &mut self.target {
            Some(target) if self.job.txn_id.is_some() => {
                let group = self.consumer.group_metadata().map_err(map_kafka_error(&self.context))?;
                target.commit(Some((&offsets, group)))
            }
            Some(target) => target.commit(None).and_then(|()| self.commit_group_offsets(&offsets)),
            None => {
                if !self.output.confirm_delivery(self.job.group.is_some())? {
                    return Ok(());
                }
                self.commit_group_offsets(&offsets)
            }
        };

        match commit_result {
            Err(kafka::Error::Rebalanced) if self.job.txn_id.is_some() => return self.abort_pending(),
            Err(kafka::Error::CoordinatorLost) => return self.restart_producer(),
            // Without a transaction the written messages stay, and the partitions' new owners read them again.
            Ok(()) | Err(kafka::Error::Rebalanced) => {}
            Err(error) => {
                return Err(map_kafka_error(
                    self.target.as_ref().map_or(self.context.as_str(), Target::context),
                )(error));
            }
        }

        if self.job.group.is_none() {
            self.output
                .save_offsets(self.partitions.iter().map(Partition::position).collect(), &self.identity)?;
        }
        if self.job.progress_group.is_some()
            && let Err(error) = self.consumer.commit(&offsets)
        {
            cli::warn(format!("publishing the progress: {error}"));
        }

        self.record_commit();
        Ok(())
    }

    pub(super) fn commit_or_abort(&mut self) -> Result<()> {
        self.commit().inspect_err(|_| self.try_abort())
    }

    fn commit_group_offsets(
        &self,
        offsets: &BTreeMap<kafka::TopicPartition, CommittedOffset>,
    ) -> kafka::Result<()> {
        if self.job.group.is_some() { self.consumer.commit(offsets) } else { Ok(()) }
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

    /// Aborts the transaction after the partitions were lost. Their new owners read the pending messages again.
    pub(super) fn abort_pending(&mut self) -> Result<()> {
        if let Some(target) = &mut self.target {
            target.abort().map_err(map_kafka_error(target.context().to_owned()))?;
        }
        self.discard_pending();
        Ok(())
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
        self.target.as_mut().map(Target::take_added_count);
        self.partitions.iter_mut().for_each(Partition::abandon);
    }

    /// Recovers from a stuck transaction: a new producer aborts it, and its messages are read again.
    fn restart_producer(&mut self) -> Result<()> {
        let assigned_ids: Vec<_> = self.assigned_partitions().map(|partition| partition.id.clone()).collect();
        self.discard_pending();
        if let Some(target) = &mut self.target {
            target.reopen(self.job)?;
            cli::verbose(format!(
                "{}: no group coordinator within the time limit: starting again",
                target.context()
            ));
        }
        self.assign(&assigned_ids)
    }
}

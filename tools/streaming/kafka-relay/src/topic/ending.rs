//! Decides whether a run has reached `--until`, or has stalled.

use std::time::{Duration, Instant};

use kafka::Consumer;

use super::Relay;
use super::commit::Commit;
use super::lifecycle::Assignment;
use super::partition::{self, Partition};
use crate::job::Until;
use crate::progress::{RelayError, Result};

/// The time that the brokers have to tell whether a silent topic has messages.
const STALL_QUERY_TIMEOUT: Duration = Duration::from_secs(3);

impl Relay<'_, '_> {
    /// Whether `--until` is reached, or the reader of the output has ended.
    pub(super) fn is_finished(&mut self, consumer: &Consumer) -> Result<bool> {
        Ok(self.has_reached_end(consumer)? || self.output.is_closed())
    }

    /// Fails if an expected message or assignment has not arrived within `--stall-timeout`.
    pub(super) fn check_stalled(&mut self, consumer: &Consumer) -> Result<()> {
        let Some(timeout) = self.job.stall_timeout else { return Ok(()) };
        if self.last_activity_at.elapsed() <= timeout {
            return Ok(());
        }

        let seconds = timeout.as_secs();
        let reason = match self.partitions.iter().find(|partition| partition.expects_messages()) {
            Some(partition) => format!("nothing received from {} for {seconds} s", partition.id),
            None if self.assignment == Assignment::Active => return self.look_for_messages(),
            None => format!("the group assigned no partitions for {seconds} s"),
        };
        let error = consumer.explain(kafka::Error::Other(reason));
        Err(RelayError::Stopped(Some(format!("stalled: {error}"))))
    }

    /// Asks the brokers whether the partitions that were read to their end have messages again. The consumer
    /// alone cannot tell a silent topic from a broker that has stopped responding. Fails if they have not
    /// responded twice in a row.
    fn look_for_messages(&mut self) -> Result<()> {
        let unfinished_partitions = self.assigned_partitions().filter(|partition| !partition.is_done());
        let ids: Vec<_> = unfinished_partitions.map(|partition| partition.id.clone()).collect();
        let connection = self.job.connection.clone().timeout(STALL_QUERY_TIMEOUT);
        let end_offsets = connection.cluster().and_then(|cluster| cluster.end_offsets(&ids));

        let has_failed_before = self.has_stall_query_failed;
        self.has_stall_query_failed = end_offsets.is_err();
        match end_offsets {
            Ok(end_offsets) => {
                for (id, end) in end_offsets {
                    if let Some(partition) = partition::find_partition(&mut self.partitions, id.partition) {
                        partition.record_end(end);
                    }
                }
            }
            Err(error) if has_failed_before => {
                return Err(RelayError::Stopped(Some(format!("stalled: {error}"))));
            }
            Err(_) => {}
        }

        self.last_activity_at = Instant::now();
        Ok(())
    }

    /// Whether the number of messages that `--until` asks for has been read.
    pub(super) fn has_reached_count(&self) -> bool {
        let Some(Until::Count(count)) = self.job.until else { return false };
        self.progress.read_count + self.pending_counts.read_count >= count
    }

    /// Whether this consumer and the group's other members have read everything that `--until` asks for.
    fn has_reached_end(&mut self, consumer: &Consumer) -> Result<bool> {
        if self.job.until.is_none() {
            return Ok(false);
        }
        if self.has_reached_count() {
            return Ok(true);
        }

        let is_unfinished = |partition: &Partition| {
            partition.end_offset.is_none() || partition.is_assigned() && !partition.is_done()
        };
        if self.assignment != Assignment::Active || self.partitions.iter().any(is_unfinished) {
            return Ok(false);
        }
        if self.partitions.iter().all(Partition::is_assigned) {
            return Ok(true);
        }

        if !self.group_check.tick() {
            return Ok(false);
        }

        let unassigned_ids: Vec<_> =
            self.unassigned_partitions().map(|partition| partition.id.clone()).collect();

        // The other members may be waiting for this consumer's offsets as well.
        if self.commit(consumer)? == Commit::Discarded {
            return Ok(false);
        }

        // Waiting is safe: if a member has left, the group reassigns its partitions.
        let (offsets, _) = self.start_offsets(consumer, &unassigned_ids)?;
        Ok(self.unassigned_partitions().all(|partition| {
            partition.end_offset.is_some_and(|end| offsets.get(&partition.id) >= Some(&end))
        }))
    }
}

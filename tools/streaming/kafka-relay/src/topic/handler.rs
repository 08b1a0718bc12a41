//! The relay's part in the loop of consuming and committing.

use std::time::{Duration, Instant};

use kafka::{Consumer, Message, TopicPartition};
use topic_messages::consumer_loop::{self, GroupMember, Handled, Handler, Setback};

use super::commit::Commit;
use super::{Relay, open_consumer, partition};
use crate::progress::{RelayError, Result, map_kafka_error};

/// The time that a poll may block when no message is buffered.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

impl Relay<'_, '_> {
    /// Relays the available messages, waiting up to `timeout` for the first. Returns false if nothing arrived.
    fn poll(&mut self, consumer: &Consumer, timeout: Duration) -> Result<bool> {
        let has_events = consumer_loop::poll_batch(self, consumer, timeout)?;
        if has_events {
            self.last_activity_at = Instant::now();
            self.has_stall_query_failed = false;
        }
        Ok(has_events)
    }
}

// `Relay::finish` makes the last commit, of a finished run as of a stopped one.
impl Handler for Relay<'_, '_> {
    type Error = RelayError;

    fn read_batch(&mut self, consumer: &Consumer) -> Result<()> {
        if let Some(delay) = self.rate_limiter.delay() {
            self.stop.sleep(delay);
            self.last_activity_at = Instant::now();
            return Ok(());
        }
        if self.poll(consumer, Duration::ZERO)? {
            return Ok(());
        }

        // Flush before blocking, so that the reader does not wait for buffered lines.
        self.output.flush()?;
        if self.poll(consumer, POLL_TIMEOUT)? {
            return Ok(());
        }
        self.check_stalled(consumer)
    }

    #[inline]
    fn on_message(&mut self, message: &Message) -> Result<Handled> {
        self.relay_message(message)
    }

    fn on_eof(&mut self, id: &TopicPartition, offset: i64) {
        if let Some(partition) = partition::find_partition(&mut self.partitions, id.partition) {
            partition.record_eof(offset);
        }
    }

    fn on_assigned(&mut self, consumer: &Consumer, ids: &[TopicPartition]) -> Result<()> {
        self.assign(consumer, ids)
    }

    fn on_revoked(&mut self, consumer: &Consumer) -> Result<()> {
        self.revoke(consumer)
    }

    #[cold]
    fn poll_error(&self, error: kafka::Error) -> RelayError {
        // A missing offset may be only the effect of a recreated topic.
        if matches!(error, kafka::Error::OffsetOutOfRange(_))
            && let Err(cause) = self.require_same_topic()
        {
            return cause;
        }
        map_kafka_error(&self.context)(error)
    }

    fn is_finished_before_commit(&mut self, consumer: &Consumer) -> Result<bool> {
        if !self.is_finished(consumer)? {
            return Ok(false);
        }
        if self.job.txn_id.is_none() {
            return Ok(true);
        }

        // Only a committed transaction has reached the end. After any other, the loop goes on.
        Ok(self.commit(consumer)? == Commit::Done)
    }

    fn is_stop_requested(&self) -> bool {
        self.stop.is_requested()
    }

    fn on_periodic_check(&mut self, consumer: &Consumer) -> Result<()> {
        self.require_same_topic()?;
        // The closing write reports a failure.
        _ = self.job.metrics.write_families(&self.progress.metrics());

        if self.job.group.is_none() {
            self.assign_new_partitions(consumer)?;
        }
        Ok(())
    }

    fn is_commit_due(&self) -> bool {
        self.has_commit_interval_ended()
    }

    fn on_commit_due(&mut self, consumer: &Consumer) -> Result<()> {
        self.commit(consumer).map(drop)
    }
}

impl GroupMember for Relay<'_, '_> {
    /// Only fencing is left to the loop. `Relay::commit` itself recovers from a rebalance and from a lost coordinator,
    /// since the revocation or the end of the run that has called it must still follow.
    fn setback(error: &RelayError) -> Option<Setback> {
        match error {
            RelayError::Fenced(_) => Some(Setback::Fenced),
            RelayError::Failed(_) | RelayError::Stopped(_) => None,
        }
    }

    fn abort(&mut self) -> Result<()> {
        if let Some(target) = &mut self.target {
            target.abort().map_err(map_kafka_error(target.context().to_owned()))?;
        }
        self.discard_pending();
        Ok(())
    }

    fn restart_transaction(&mut self, consumer: &Consumer) -> Result<()> {
        let assigned_ids: Vec<_> = self.assigned_partitions().map(|partition| partition.id.clone()).collect();
        self.discard_pending();

        if let Some(target) = &mut self.target {
            target.reopen(self.job)?;
            cli::verbose(format!(
                "{}: no group coordinator within the time limit: starting again",
                target.context()
            ));
        }
        self.assign(consumer, &assigned_ids)
    }

    fn is_replaced(&mut self, consumer: &Consumer) -> Result<bool> {
        // Only a producer can show that no other run has taken over.
        let Some(target) = &mut self.target else { return Ok(true) };
        let group = consumer.group_metadata().map_err(map_kafka_error(&self.context))?;
        target.is_replaced(self.job, &TopicPartition::new(self.topic, 0), group)
    }

    fn rejoin(&mut self) -> Result<Consumer> {
        cli::warn(format!("{}: {}", self.context, kafka::REJOIN_MESSAGE));
        self.discard_pending();
        self.await_assignment();
        open_consumer(self.job, self.topic).map_err(map_kafka_error(&self.context))
    }
}

//! The processor's part in the loop of consuming and committing.

use std::time::Duration;

use cli::Context;
use kafka::{Consumer, Message, TopicPartition};
use topic_messages::consumer_loop::{self, GroupMember, Handled, Handler, Setback};

use super::source::now_ms;
use super::{Processor, join_group};
use crate::sender::{self, Failure, ProcessResult};

/// The time that a poll may block when no message is buffered.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);

/// The time for which a commit waits until this member's mergers have the same watermark.
const MAX_COMMIT_DELAY: Duration = Duration::from_secs(1);

/// The time after which a run without `--until` warns about silent partitions.
const SILENCE_WARNING_DELAY: Duration = Duration::from_mins(1);

impl Handler for Processor<'_> {
    type Error = Failure;

    fn read_batch(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        consumer_loop::poll_batch(self, consumer, POLL_TIMEOUT)?;

        // The clock is read once for a batch, and not for each message.
        for source in self.tasks.iter_mut().flat_map(|task| &mut task.sources) {
            if source.has_new_messages {
                source.has_new_messages = false;
                source.last_message_ms = now_ms();
            }
        }

        self.is_batch_at_end = self.has_reached_end();
        Ok(())
    }

    #[inline]
    fn on_message(&mut self, message: &Message) -> ProcessResult<Handled> {
        self.handle_message(message)?;
        if self.is_transaction_full() { Ok(Handled::BatchFull) } else { Ok(Handled::Accepted) }
    }

    fn on_eof(&mut self, partition: &TopicPartition, offset: i64) {
        self.handle_eof(partition, offset);
    }

    fn on_assigned(&mut self, consumer: &Consumer, partitions: &[TopicPartition]) -> ProcessResult<()> {
        Ok(self.assign(consumer, partitions)?)
    }

    /// Releases the partitions even if the commit fails: the run may recover from that, and librdkafka does not join
    /// the group again before.
    fn on_revoked(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        let commit_result = if consumer.is_assignment_lost() { self.abort() } else { self.commit(consumer) };
        self.discard_uncommitted();
        let unassign_result = consumer.unassign();

        commit_result?;
        Ok(unassign_result.context("releasing partitions")?)
    }

    #[cold]
    fn poll_error(&self, error: kafka::Error) -> Failure {
        if error == kafka::Error::Fenced {
            return Failure::Kafka(error);
        }
        // A missing offset may be only the effect of a recreated topic.
        if matches!(error, kafka::Error::OffsetOutOfRange(_))
            && let Err(cause) = self.check_identities()
        {
            return Failure::Other(cause);
        }

        Failure::Other(cli::Error::from_fault("reading", &error))
    }

    fn is_stop_requested(&self) -> bool {
        self.stop.is_requested()
    }

    fn on_stop(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        self.commit(consumer)
    }

    fn on_periodic_check(&mut self, _consumer: &Consumer) -> ProcessResult<()> {
        self.check_identities()?;
        // The closing write reports a failure.
        _ = self.metrics.write(&self.committed_counts.metrics());
        Ok(())
    }

    fn is_commit_due(&self) -> bool {
        let delay = if self.are_mergers_apart() { MAX_COMMIT_DELAY } else { Duration::ZERO };
        let has_interval_ended = self.last_commit_at.elapsed() >= self.topics.commit_every + delay;
        has_interval_ended || self.is_transaction_full() || self.is_batch_at_end
    }

    fn on_commit_due(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        let is_warning_due = self.is_batch_at_end
            || self.started_at.is_some_and(|started_at| started_at.elapsed() > SILENCE_WARNING_DELAY);
        // The commit may finish these partitions, so they are found before it.
        let blocking_partitions = if is_warning_due { self.blocking_partitions() } else { Vec::new() };

        self.commit(consumer)?;
        self.read_others_progress(consumer);
        self.warn_of_blocking(&blocking_partitions);
        Ok(())
    }

    fn is_finished_after_commit(&mut self, consumer: &Consumer) -> ProcessResult<bool> {
        if !self.is_batch_at_end || !self.is_done() {
            return Ok(false);
        }
        Ok(self.are_others_done(consumer)?)
    }
}

impl GroupMember for Processor<'_> {
    fn setback(failure: &Failure) -> Option<Setback> {
        match failure {
            Failure::Kafka(kafka::Error::Rebalanced) => Some(Setback::Rebalanced),
            Failure::Kafka(kafka::Error::Fenced) => Some(Setback::Fenced),
            Failure::Kafka(kafka::Error::CoordinatorLost) => Some(Setback::CoordinatorLost),
            Failure::Kafka(_) | Failure::Other(_) => None,
        }
    }

    fn abort(&mut self) -> ProcessResult<()> {
        self.discard_uncommitted();
        self.sender.producer.abort().map_err(Failure::Kafka)
    }

    fn restart_transaction(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        let is_reopened = self.reopen_producer()?;
        if !is_reopened {
            return Err(Failure::Kafka(kafka::Error::Fenced));
        }

        cli::verbose("committing: no group coordinator within the time limit: starting again");
        if self.is_unassigned() {
            return Ok(());
        }

        let assigned_partitions = self.assigned_partitions();
        self.discard_uncommitted();
        Ok(self.assign(consumer, &assigned_partitions)?)
    }

    fn is_replaced(&mut self, consumer: &Consumer) -> ProcessResult<bool> {
        let partition = TopicPartition::new(&self.parts_topic, 0);
        let group = consumer.group_metadata().context("writing")?;

        match self.sender.producer.is_replaced(&partition, group) {
            Err(kafka::Error::CoordinatorLost) => {
                let is_reopened = self.reopen_producer()?;
                Ok(!is_reopened)
            }
            probe_result => Ok(probe_result.context("writing")?),
        }
    }

    fn rejoin(&mut self) -> ProcessResult<Consumer> {
        cli::warn(format!("reading: {}", kafka::REJOIN_MESSAGE));
        self.discard_uncommitted();
        Ok(join_group(self.connection, self.topics, self.subscribed_topics)?)
    }
}

impl Processor<'_> {
    /// Whether `--commit-rows` is reached.
    fn is_transaction_full(&self) -> bool {
        self.uncommitted_messages >= self.topics.commit_rows
    }

    /// Returns this member's partitions of the inputs and of the parts topic.
    fn assigned_partitions(&self) -> Vec<TopicPartition> {
        let inputs = self.tasks.iter().flat_map(|task| &task.sources).map(|source| source.id.clone());
        let parts = self.mergers.keys().map(|number| TopicPartition::new(&self.parts_topic, *number));
        inputs.chain(parts).collect()
    }

    /// Replaces a stuck producer with a new one, which aborts the open transaction. Returns false if a later
    /// process has the transactional ID, and fails if that is unknown: the new producer would fence it.
    fn reopen_producer(&mut self) -> cli::Result<bool> {
        // No other process has a generated ID.
        if self.topics.has_stable_id {
            match self.sender.producer.confirm_not_replaced() {
                Err(kafka::Error::Fenced) => return Ok(false),
                result => result.context("writing")?,
            }
        }

        self.sender.producer = sender::open_producer(self.connection, self.topics)?;
        Ok(true)
    }
}

//! The transform's part in the loop of consuming and committing.
//!
//! A transform reads all partitions itself, so it sees no rebalance. Any failure of the brokers ends its run.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cleaner::Counts;
use cli::{Answer, Context, Error};
use kafka::{Cluster, Consumer, Message, Producer, TopicIdentity, TopicPartition};
use pipeline::Pipeline;
use process::StopSignal;
use topic_messages::consumer_loop::{self, Handled, Handler};

use super::{Options, POLL_TIMEOUT, Transformer, input_message};
use crate::{clock, report};

/// The time after which a batch ends, and is committed.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The size of its values at which a batch ends earlier.
const MAX_BATCH_BYTES: usize = 16 << 20;
/// Kafka forgets the offsets of a group without members, unless they are committed again.
const RENEWAL_INTERVAL: Duration = Duration::from_mins(10);

/// A transformer with its clients, and the state that decides when it commits and ends.
pub(super) struct TransformRun<'a> {
    pub(super) transformer: Transformer<'a>,
    pub(super) options: &'a Options<'a>,
    /// The context that prefixes error messages: `reading topic NAME`.
    pub(super) context: &'a str,
    pub(super) stop: &'a StopSignal,
    pub(super) cluster: &'a Cluster,
    pub(super) producer: &'a Producer,
    /// The identity that the input had at the start of the run.
    pub(super) identity: TopicIdentity,
    pub(super) input_partition_count: usize,
    /// The end offsets of the input at the start of the run.
    pub(super) end_offsets: BTreeMap<TopicPartition, i64>,
    pub(super) committed_counts: &'a mut Counts,
    pub(super) batch_started_at: Instant,
    pub(super) batch_bytes: usize,
    pub(super) last_commit_at: Option<Instant>,
    /// Whether a change was rejected for its key.
    pub(super) has_lost_changes: bool,
}

impl Handler for TransformRun<'_> {
    type Error = Error;

    fn read_batch(&mut self, consumer: &Consumer) -> cli::Result<()> {
        self.transformer.cleaner.cleaner_mut().set_now(clock::now(self.options.fixed_time));

        self.batch_started_at = Instant::now();
        self.batch_bytes = 0;
        while !self.is_batch_full() {
            consumer_loop::poll_batch(self, consumer, POLL_TIMEOUT)?;
        }

        self.transformer.cleaner.check_fields(self.context)
    }

    #[inline]
    fn on_message(&mut self, message: &Message) -> cli::Result<Handled> {
        self.batch_bytes += message.value().unwrap_or_default().len();
        self.transformer.process(&input_message(message), message.time_ms());
        self.transformer.advance(message.partition(), message.offset() + 1);

        if self.is_batch_full() { Ok(Handled::BatchFull) } else { Ok(Handled::Accepted) }
    }

    fn on_eof(&mut self, id: &TopicPartition, offset: i64) {
        self.transformer.advance(id.partition, offset);
    }

    fn poll_error(&self, error: kafka::Error) -> Error {
        Error::from_fault(self.context, &error)
    }

    fn is_stop_requested(&self) -> bool {
        self.stop.is_requested()
    }

    fn on_stop(&mut self, consumer: &Consumer) -> cli::Result<()> {
        if self.is_commit_due() {
            self.on_commit_due(consumer)?;
        }
        self.report_batch();
        Ok(())
    }

    fn is_commit_due(&self) -> bool {
        let is_renewal_due = self.last_commit_at.is_none_or(|time| time.elapsed() > RENEWAL_INTERVAL);
        is_renewal_due || self.transformer.has_read
    }

    fn on_commit_due(&mut self, consumer: &Consumer) -> cli::Result<()> {
        self.require_same_input()?;

        let context = format!("writing topic {}", self.transformer.step.to);
        self.transformer.commit(self.producer, consumer).context(context)?;
        *self.committed_counts = self.transformer.counts;
        self.last_commit_at = Some(Instant::now());
        Ok(())
    }

    fn is_finished_after_commit(&mut self, _consumer: &Consumer) -> cli::Result<bool> {
        self.report_batch();
        // A signal that came during the commit does not wait for another batch.
        Ok(self.is_done() || self.stop.is_requested())
    }
}

impl TransformRun<'_> {
    /// Returns the exit status, once the loop has ended without an error.
    pub(super) fn finish(mut self) -> cli::Result {
        if !self.is_done() {
            return Err(Error::unavailable(self.context, self.stop.reason()));
        }

        self.transformer.cleaner.finish();
        report::log_warnings(self.transformer.cleaner.cleaner_mut());
        Ok(Answer::from(!self.has_lost_changes || self.options.is_continuous))
    }

    /// Whether the run has come to its normal end: that of `--until`, or else a signal.
    fn is_done(&self) -> bool {
        if self.options.is_continuous {
            return self.stop.is_requested() && !self.stop.is_timed_out();
        }
        self.end_offsets.iter().all(|(id, end)| self.transformer.positions[&id.partition].offset >= *end)
    }

    fn is_batch_full(&self) -> bool {
        self.batch_bytes >= MAX_BATCH_BYTES || self.batch_started_at.elapsed() >= COMMIT_INTERVAL
    }

    /// Fails if the input is not the topic, with the partitions, that it was at the start of the run.
    fn require_same_input(&self) -> cli::Result<()> {
        let topic = &self.transformer.step.from;
        let partition_count = self.cluster.wait_for_topic(topic).context(self.context)?.partitions.len();
        if partition_count != self.input_partition_count || self.cluster.is_recreated(topic, &self.identity) {
            return Err(Error::unavailable(self.context, "it was created again, or has more partitions now"));
        }
        Ok(())
    }

    /// Logs the warnings of the last batch, and writes the metrics.
    fn report_batch(&mut self) {
        report::log_warnings(self.transformer.cleaner.cleaner_mut());
        if let Some((count, reason)) = self.transformer.cleaner.take_key_rejects() {
            let reject_topic = Pipeline::reject_topic(&self.transformer.step.from);
            cli::warn(format!("{count} changes go to {reject_topic}; the last: {reason}"));
            self.has_lost_changes = true;
        }

        // The closing write reports a failure.
        _ = report::write_metrics(self.options.metrics, self.committed_counts);
    }
}

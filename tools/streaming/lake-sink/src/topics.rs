//! Reads committed messages from Kafka topics, starting at the offsets where the lake ends.

mod assignment;
mod snapshots;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use fault::{Fault, FaultKind};
use kafka::{Cluster, CommittedOffset, Connection, Consumer, Event, Isolation, TopicPartition};
use kafka_options::rejects::RejectProducer;
use ndjson::FieldNameChecker;
use process::StopSignal;
use streaming_records::Marks;

use self::assignment::Assignment;
use self::snapshots::{Action, Ranges, Route};
use crate::Args;
use crate::decode::MessageDecoder;
use crate::iceberg::load::Loader;
use crate::job::Job;
use crate::loader::CommitTrigger;

/// The maximum number of messages polled between two checks of the timers.
const MAX_POLL_MESSAGES: u32 = 1000;

/// The interval at which the metrics and the group's offsets are written.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Loads messages until a signal arrives or, with `--until end`, up to the current end offsets. The lake
/// provides the start offsets, so no consumer group is needed.
pub(crate) fn load(
    loader: &mut Loader,
    topics: &[String],
    args: &Args,
    stop: &Arc<StopSignal>,
) -> cli::Result<()> {
    let job = loader.run().job;
    let context = format!("reading {}", args.input);
    let plain_connection = args.brokers.connection(job.kafka.as_ref())?;
    if let Some((pipeline, sink)) = &job.step {
        // The commit after a signal still needs its bad rows delivered, so this connection ignores signals.
        let producer = RejectProducer::new(pipeline, sink.name());
        loader.run().reject_topics = Some((producer, plain_connection.clone()));
        loader.run().fitter.may_substitute = true;
    }

    let stop_signal = Arc::clone(stop);
    let connection = plain_connection.with_stop_check(move || stop_signal.is_requested());
    let cluster = connection.cluster().map_err(map_kafka_error(&context))?;
    let reader = TopicReader { topics, args, connection: &connection, cluster, stop, context: &context };
    let (consumer, assignment) = reader.connect(loader)?;
    let decoder = MessageDecoder::new(job, args, stop)?;

    let mut session = Session {
        reader: &reader,
        consumer: &consumer,
        assignment,
        decoder,
        expected_fields: job.expected_fields(false),
        message_number: 0,
        received_at: Instant::now(),
    };
    let result = session.consume(loader);
    loader.commit_on_invalid(result)?;

    let is_interrupted = stop.is_requested();
    let trigger = if is_interrupted { CommitTrigger::Early } else { CommitTrigger::End };
    loader.commit_all(trigger)?;
    loader.run().sync_rejects()?;
    loader.run().counts.forget_uncommitted();

    let assignment = session.assignment;
    report_unloaded(&assignment);
    reader.publish_last_offsets(loader, consumer, &assignment)?;

    // A signal is the normal end of a run without `--until`.
    if is_interrupted && (args.until.is_some() || stop.is_timed_out()) {
        return Err(Error::unavailable(context, format!("{}; what was read is in the lake", stop.reason())));
    }
    Ok(())
}

/// Returns whether no topic of the step has had a row; `None` if that is unknown. The marks of an empty snapshot are
/// no rows, which is known once the step has read them.
pub(crate) fn are_unused(job: &Job, args: &Args) -> Option<bool> {
    let (pipeline, sink) = job.step.as_ref()?;
    let kafka = job.kafka.as_ref()?;
    let connection = args.brokers.connection(Some(kafka)).ok()?;
    let cluster = connection.timeout(Duration::from_secs(5)).cluster().ok()?;

    for topic in &job.topics {
        let partitions = cluster.topic(topic).ok()?.topic_partitions();
        let committed = if job.plan(topic).has_marks {
            cluster.committed(&pipeline.sink_group(sink), &partitions).ok()?
        } else {
            BTreeMap::new()
        };

        let ends = cluster.end_offsets(&partitions).ok()?;
        for (partition, end) in ends {
            let read_until = committed.get(&partition).map_or(0, |committed| committed.offset);
            if end > read_until {
                return Some(false);
            }
        }
    }

    Some(true)
}

/// Logs the messages that were read, but are not in the lake.
fn report_unloaded(assignment: &Assignment) {
    for (topic, state) in &assignment.topics {
        let mut partitions = assignment.partitions.keys().filter(|partition| partition.topic == *topic);
        if partitions.any(|partition| assignment.deferred_from(partition).is_some()) {
            cli::info(format!("{topic}: a snapshot is loaded once it has ended in all partitions"));
        }
        if state.skipped_messages > 0 {
            cli::warn(format!(
                "{topic}: {} messages without marks were skipped; the next snapshot replaces the table",
                state.skipped_messages
            ));
        }
    }
}

/// Shows the group how far its partitions are read, and how many rows were rejected. No run resumes from these
/// offsets, so a failure is fatal only if it hides rejected rows at the end of the last run.
fn publish_offsets(loader: &mut Loader, consumer: &Consumer, assignment: &Assignment) -> cli::Result<()> {
    let mut offsets = BTreeMap::new();
    let mut has_rejects = false;
    for (partition, state) in &assignment.partitions {
        let mut metadata = String::new();
        // The first partition carries the count of the whole topic.
        if partition.partition == 0 && loader.run().has_reject_topics() {
            let is_shared = assignment.topics[&partition.topic].is_shared;
            let rejected = loader.rejected_rows(&partition.topic, is_shared)?;
            has_rejects |= rejected > 0;
            metadata = serde_json::json!({"rejected": rejected}).to_string();
        }

        let offset = assignment.deferred_from(partition).unwrap_or(state.next_offset);
        offsets.insert(partition.clone(), CommittedOffset { offset, metadata });
    }

    let Err(error) = consumer.commit(&offsets) else { return Ok(()) };

    let is_bounded = assignment.partitions.values().any(|state| state.end_offset.is_some());
    if has_rejects && is_bounded {
        return Err(Error::unavailable("reporting the rejected rows", error));
    }
    if !matches!(error, kafka::Error::Rebalanced) {
        cli::warn(format!("publishing the lag: {error}"));
    }
    Ok(())
}

/// The settings and clients of a run.
struct TopicReader<'a> {
    topics: &'a [String],
    args: &'a Args,
    connection: &'a Connection,
    cluster: Cluster,
    stop: &'a Arc<StopSignal>,
    context: &'a str,
}

impl TopicReader<'_> {
    /// Returns the group that assigns the partitions.
    fn joined_group(&self) -> Option<&str> {
        if self.args.until.is_none() { self.args.group.as_deref() } else { None }
    }

    /// Creates the consumer. A member of a group starts without partitions.
    fn connect(&self, loader: &mut Loader) -> cli::Result<(Consumer, Assignment)> {
        let Some(group) = self.joined_group() else {
            let assignment = self.resume(loader, None)?;
            let offsets = assignment.unread_offsets();
            let consumer = Consumer::assigned(self.connection, None, Isolation::Committed, &offsets)
                .map_err(map_kafka_error(self.context))?;
            return Ok((consumer, assignment));
        };

        let assignment = self.resume(loader, Some(&[]))?;
        let names: Vec<_> = self.topics.iter().map(String::as_str).collect();
        let consumer = Consumer::subscribed(self.connection, group, None, Isolation::Committed, &names)
            .map_err(map_kafka_error(self.context))?;
        Ok((consumer, assignment))
    }

    /// Returns the error for a partition that has lost the start of its snapshot, unless the job accepts gaps.
    fn missed_start_error(&self, job: &Job, partition: &TopicPartition) -> Option<Error> {
        if job.accepts_gaps {
            return None;
        }

        let reason = format!(
            "{partition}: the first messages of the last snapshot were deleted before they were read"
        );
        Some(self.gap_error(&reason, true))
    }

    /// Returns the end offsets of one topic's partitions, by their number.
    fn end_offsets(&self, partitions: &[TopicPartition]) -> cli::Result<BTreeMap<i32, i64>> {
        let ends = self.cluster.end_offsets(partitions).map_err(map_kafka_error(self.context))?;
        Ok(ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect())
    }

    /// Sets the offsets of `--group` at the end of the run, and leaves the group.
    fn publish_last_offsets(
        &self,
        loader: &mut Loader,
        consumer: Consumer,
        assignment: &Assignment,
    ) -> cli::Result<()> {
        if self.joined_group().is_some() {
            publish_offsets(loader, &consumer, assignment)?;
            consumer.leave();
        } else if let Some(group) = &self.args.group {
            // The run's own consumer has no group.
            let committer =
                Consumer::assigned(self.connection, Some(group), Isolation::Committed, &BTreeMap::new())
                    .map_err(map_kafka_error(self.context))?;
            publish_offsets(loader, &committer, assignment)?;
        }
        Ok(())
    }
}

/// The loop that passes a consumer's messages to the loader.
struct Session<'a> {
    reader: &'a TopicReader<'a>,
    consumer: &'a Consumer,
    assignment: Assignment,
    decoder: MessageDecoder,
    expected_fields: FieldNameChecker,
    /// The number of messages that were passed on.
    message_number: u64,
    /// The time of the last message or assignment.
    received_at: Instant,
}

fn read_marks(message: &kafka::Message) -> Option<Marks> {
    let (_, header) = message.headers().find(|(name, _)| *name == Marks::HEADER)?;
    let (_, marks) = Marks::parse(header?)?;
    Some(marks)
}

impl Session<'_> {
    fn consume(&mut self, loader: &mut Loader) -> cli::Result<()> {
        let TopicReader { args, stop, context, .. } = *self.reader;
        let mut reported_at = Instant::now();
        loop {
            self.advance_snapshots(loader)?;
            let has_reached_end = args.until.is_some() && self.assignment.is_done();
            if stop.is_requested() || has_reached_end {
                break;
            }

            self.poll(loader)?;
            self.expected_fields.check_sample().context(context)?;
            loader.commit_if_due()?;

            if reported_at.elapsed() >= REPORT_INTERVAL {
                reported_at = Instant::now();
                self.report(loader)?;
            }
            self.check_progress()?;
        }

        if !loader.run().has_decoded_rows {
            cli::warn_missing_fields(&self.expected_fields);
        }
        Ok(())
    }

    /// Writes the metrics, and the offsets of a joined group.
    fn report(&self, loader: &mut Loader) -> cli::Result<()> {
        // The closing write reports a failure.
        _ = self.reader.args.metrics.write(&loader.run().counts.metrics());

        if self.reader.joined_group().is_some() {
            publish_offsets(loader, self.consumer, &self.assignment)?;
        }
        Ok(())
    }

    /// Handles the next events, until none is waiting or there have been many.
    fn poll(&mut self, loader: &mut Loader) -> cli::Result<()> {
        let context = self.reader.context;
        let mut has_messages = false;
        for _ in 0..MAX_POLL_MESSAGES {
            let timeout = if has_messages { Duration::ZERO } else { Duration::from_millis(50) };
            let event = self.consumer.poll(timeout).map_err(map_kafka_error(context))?;
            match event {
                Event::Message(message) => {
                    has_messages = true;
                    self.on_message(loader, &message)?;
                }
                Event::PartitionEof(partition, offset) => {
                    self.on_eof(loader, &partition, offset)?;
                    break;
                }
                Event::Idle => break,
                Event::Assigned(partitions) => {
                    // The previous owners have committed since the topics were opened.
                    loader.close_topics();
                    self.assignment = self.reader.resume(loader, Some(&partitions))?;
                    self.assign()?;
                }
                Event::Revoked(_) => self.revoke(loader)?,
            }
        }

        if has_messages {
            self.received_at = Instant::now();
        }
        Ok(())
    }

    /// Makes the consumer read each partition from its next offset.
    fn assign(&mut self) -> cli::Result<()> {
        self.received_at = Instant::now();
        let offsets = self.assignment.unread_offsets();
        self.consumer.assign(&offsets).map_err(map_kafka_error(self.reader.context))
    }

    /// Commits the rows that were read, unless another member has their partitions already. Then gives the
    /// partitions back to the group.
    fn revoke(&mut self, loader: &mut Loader) -> cli::Result<()> {
        if !self.consumer.is_assignment_lost() {
            loader.commit_all(CommitTrigger::Early)?;
        }

        loader.close_topics();
        loader.run().counts.forget_uncommitted();
        self.assignment = Assignment::default();
        self.consumer.unassign().map_err(map_kafka_error(self.reader.context))
    }

    #[inline]
    fn on_message(&mut self, loader: &mut Loader, message: &kafka::Message) -> cli::Result<()> {
        let partition = TopicPartition::new(message.topic(), message.partition());
        let Some(state) = self.assignment.partitions.get_mut(&partition) else { return Ok(()) };
        state.is_at_eof = false;

        let offset = message.offset();
        if let Some(end) = state.end_offset
            && offset >= end
        {
            state.next_offset = end;
            return Ok(());
        }

        // Skip a redelivered message, so that the position never moves back.
        if offset < state.next_offset {
            return Ok(());
        }
        state.next_offset = offset + 1;

        let Some(topic) = self.assignment.topics.get_mut(message.topic()) else { return Ok(()) };
        if let Some(snapshots) = &mut topic.snapshots {
            let marks = read_marks(message);
            match snapshots.route(partition.partition, offset, marks.as_ref()) {
                Route::Defer => return Ok(()),
                // The message belongs to a snapshot whose start was not read.
                Route::Follow if topic.plan.has_only_snapshots && marks.is_some() => {
                    let failure = self.reader.missed_start_error(loader.run().job, &partition);
                    snapshots.require_snapshot(partition.partition, offset, failure);
                    return Ok(());
                }
                // Nothing tells where the snapshots of an earlier release start, so only a key keeps them apart.
                Route::Follow if topic.plan.has_only_snapshots && topic.plan.key.is_empty() => {
                    topic.skipped_messages += 1;
                    return loader.pass(message.topic(), &state.name, state.next_offset.cast_unsigned());
                }
                Route::Follow | Route::Load => {}
            }
        }

        if Marks::is_bare(message.key(), message.value()) {
            self.decoder.read_columns(loader.run(), message.topic(), message.headers());
            return loader.pass(message.topic(), &state.name, state.next_offset.cast_unsigned());
        }

        self.message_number += 1;
        loader.run().counts.rows_read += 1;
        self.decoder.load(loader, message, &state.name, self.message_number, &mut self.expected_fields)
    }

    fn on_eof(&mut self, loader: &mut Loader, partition: &TopicPartition, offset: i64) -> cli::Result<()> {
        let is_deferred = self.assignment.deferred_from(partition).is_some();
        let Some(state) = self.assignment.partitions.get_mut(partition) else { return Ok(()) };
        state.is_at_eof = true;
        state.next_offset = state.next_offset.max(offset);

        // A source's last row is followed by the marker of its transaction. The table's offset must pass that marker,
        // or its expiry would look like a gap.
        let plan = &self.assignment.topics[&partition.topic].plan;
        if plan.has_marks && !plan.has_only_snapshots && !is_deferred {
            let passed = state.next_offset.min(state.end_offset.unwrap_or(i64::MAX));
            loader.pass(&partition.topic, &state.name, passed.cast_unsigned())?;
        }
        Ok(())
    }

    /// Starts and commits the snapshots that are ready for it. Fails if a table needs one, and its topic has none.
    fn advance_snapshots(&mut self, loader: &mut Loader) -> cli::Result<()> {
        for topic in self.reader.topics {
            self.advance_snapshot(loader, topic)?;
        }
        Ok(())
    }

    fn advance_snapshot(&mut self, loader: &mut Loader, topic: &str) -> cli::Result<()> {
        let Assignment { partitions, topics } = &mut self.assignment;
        let Some(topic_state) = topics.get_mut(topic) else { return Ok(()) };
        let Some(snapshots) = &mut topic_state.snapshots else { return Ok(()) };
        let own_partitions = partitions.iter().filter(|(partition, _)| partition.topic == topic);

        // Until a partition is read to its end, a later snapshot may still make up for a failure.
        for (partition, state) in own_partitions.clone() {
            if !state.is_at_eof && !state.is_done() {
                continue;
            }
            if let Some(failure) = snapshots.take_failure(partition.partition) {
                return Err(failure);
            }
        }

        let action = snapshots.advance(|number, offset| {
            let state = &partitions[&TopicPartition::new(topic, number)];
            state.next_offset >= offset || state.is_done()
        });

        match action {
            Action::Continue => {}
            Action::Confirm => {
                let own_partitions: Vec<_> = own_partitions.map(|(partition, _)| partition.clone()).collect();
                let ends = self.reader.end_offsets(&own_partitions)?;
                snapshots.confirm_until(ends);
            }
            Action::Load(ranges) => {
                loader.begin_snapshot(topic)?;
                self.decoder.forget_columns(topic);
                self.rewind(topic, &ranges, |range| range.start)?;
            }
            Action::Commit(ranges) => {
                let ends =
                    ranges.iter().map(|(number, range)| (number.to_string(), range.end.cast_unsigned()));
                loader.finish_snapshot(topic, ends.collect())?;
                self.rewind(topic, &ranges, |range| range.end)?;
            }
        }

        Ok(())
    }

    /// Reads a topic's partitions again, each from one end of its range.
    fn rewind(
        &mut self,
        topic: &str,
        ranges: &Ranges,
        offset_of: fn(&std::ops::Range<i64>) -> i64,
    ) -> cli::Result<()> {
        for (number, range) in ranges {
            let partition = TopicPartition::new(topic, *number);
            if let Some(state) = self.assignment.partitions.get_mut(&partition) {
                state.next_offset = offset_of(range);
                state.is_at_eof = false;
            }
        }
        self.assign()
    }

    /// Fails if a partition has messages, and none has arrived for `--stall-timeout`.
    fn check_progress(&self) -> cli::Result<()> {
        let timeout = Duration::from(self.reader.args.stall_timeout);
        if self.received_at.elapsed() <= timeout {
            return Ok(());
        }

        let mut partitions = self.assignment.partitions.iter();
        let Some((partition, _)) = partitions.find(|(_, state)| !state.is_at_eof && !state.is_done()) else {
            return Ok(());
        };

        let reason = format!("nothing received from {partition} for {} s", timeout.as_secs());
        let error = self.consumer.explain(kafka::Error::Other(reason));
        Err(Error::unavailable(self.reader.context, format!("stalled: {error}")))
    }
}

pub(crate) fn map_kafka_error(context: &str) -> impl FnOnce(kafka::Error) -> Error {
    move |error| {
        let reason = format!("{}: {error}", error.code());
        match error.kind() {
            FaultKind::Invalid => Error::invalid(context, reason),
            FaultKind::Unavailable => Error::unavailable(context, reason),
        }
    }
}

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
    let stop_signal = Arc::clone(stop);
    let plain_connection = args.brokers.connection(job.kafka.as_ref())?;
    if let Some((pipeline, sink)) = &job.step {
        // The commit after a signal still needs its bad rows delivered.
        loader.run().reject_topics =
            Some((RejectProducer::new(pipeline, sink.name()), plain_connection.clone()));
        loader.run().fitter.may_substitute = true;
    }

    let connection = plain_connection.with_stop_check(move || stop_signal.is_requested());
    let cluster = connection.cluster().map_err(map_kafka_error(&context))?;
    let reader = TopicReader { topics, args, connection: &connection, cluster, stop, context: &context };
    let (consumer, assignment) = reader.connect(loader)?;
    let mut session = Session {
        reader: &reader,
        consumer: &consumer,
        assignment,
        decoder: MessageDecoder::new(job, args, stop)?,
        expected_fields: job.expected_fields(false),
        message_number: 0,
        received_at: Instant::now(),
    };

    let result = session.consume(loader);
    loader.commit_on_invalid(result)?;

    let is_interrupted = stop.is_requested();
    loader.commit_all(if is_interrupted { CommitTrigger::Early } else { CommitTrigger::End })?;
    loader.run().sync_rejects()?;
    loader.run().counts.forget_uncommitted();

    let assignment = session.assignment;
    report_unloaded(&assignment);

    if reader.joined_group().is_some() {
        publish_offsets(loader, &consumer, &assignment)?;
        consumer.leave();
    } else if let Some(group) = &args.group {
        let committer = Consumer::assigned(&connection, Some(group), Isolation::Committed, &BTreeMap::new());
        publish_offsets(loader, &committer.map_err(map_kafka_error(&context))?, &assignment)?;
    }
    if is_interrupted && (args.until.is_some() || stop.is_timed_out()) {
        return Err(Error::unavailable(context, format!("{}; what was read is in the lake", stop.reason())));
    }

    Ok(())
}

/// Returns whether no topic of the step has had a row; `None` if that is unknown. The marks of an empty snapshot are
/// no rows, which is known once the step has read them.
pub(crate) fn are_unused(job: &Job, args: &Args) -> Option<bool> {
    let (pipeline, sink) = job.step.as_ref()?;
    let connection = args.brokers.connection(Some(job.kafka.as_ref()?)).ok()?;
    let cluster = connection.timeout(Duration::from_secs(5)).cluster().ok()?;

    for topic in &job.topics {
        let partitions = cluster.topic(topic).ok()?.topic_partitions();
        let mut read = BTreeMap::new();
        if job.plan(topic).has_marks {
            read = cluster.committed(&pipeline.sink_group(sink), &partitions).ok()?;
        }

        let ends = cluster.end_offsets(&partitions).ok()?;
        if ends.iter().any(|(partition, end)| *end > read.get(partition).map_or(0, |read| read.offset)) {
            return Some(false);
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
        if partition.partition == 0 && loader.run().has_reject_topics() {
            let rejected =
                loader.rejected_rows(&partition.topic, assignment.topics[&partition.topic].is_shared)?;
            has_rejects |= rejected > 0;
            metadata = serde_json::json!({"rejected": rejected}).to_string();
        }
        let offset = assignment.deferred_from(partition).unwrap_or(state.next_offset);
        offsets.insert(partition.clone(), CommittedOffset { offset, metadata });
    }

    let is_bounded = assignment.partitions.values().any(|state| state.end_offset.is_some());
    match consumer.commit(&offsets) {
        Err(error) if has_rejects && is_bounded => {
            Err(Error::unavailable("reporting the rejected rows", error))
        }
        Ok(()) | Err(kafka::Error::Rebalanced) => Ok(()),
        Err(error) => {
            cli::warn(format!("publishing the lag: {error}"));
            Ok(())
        }
    }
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

    fn connect(&self, loader: &mut Loader) -> cli::Result<(Consumer, Assignment)> {
        let Some(group) = self.joined_group() else {
            let assignment = self.resume(loader, None)?;
            let consumer =
                Consumer::assigned(self.connection, None, Isolation::Committed, &assignment.unread_offsets());
            return Ok((consumer.map_err(map_kafka_error(self.context))?, assignment));
        };

        let names: Vec<_> = self.topics.iter().map(String::as_str).collect();
        let assignment = self.resume(loader, Some(&[]))?;
        let consumer = Consumer::subscribed(self.connection, group, None, Isolation::Committed, &names);
        Ok((consumer.map_err(map_kafka_error(self.context))?, assignment))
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
    Marks::parse(header?).map(|(_, marks)| marks)
}

impl Session<'_> {
    fn consume(&mut self, loader: &mut Loader) -> cli::Result<()> {
        let TopicReader { args, stop, context, .. } = *self.reader;
        let mut reported_at = Instant::now();
        loop {
            self.advance_snapshots(loader)?;
            if stop.is_requested() || args.until.is_some() && self.assignment.is_done() {
                break;
            }

            self.poll(loader)?;
            self.expected_fields.check_sample().context(context)?;
            loader.commit_if_due()?;
            if reported_at.elapsed() >= REPORT_INTERVAL {
                reported_at = Instant::now();
                // The closing write reports a failure.
                _ = args.metrics.write(&loader.run().counts.metrics());
                if self.reader.joined_group().is_some() {
                    publish_offsets(loader, self.consumer, &self.assignment)?;
                }
            }

            self.check_progress()?;
        }

        if !loader.run().has_decoded_rows {
            cli::warn_missing_fields(&self.expected_fields);
        }
        Ok(())
    }

    /// Handles the next events, until none is waiting or there have been many.
    fn poll(&mut self, loader: &mut Loader) -> cli::Result<()> {
        let context = self.reader.context;
        let mut has_messages = false;
        for _ in 0..MAX_POLL_MESSAGES {
            let timeout = if has_messages { Duration::ZERO } else { Duration::from_millis(50) };
            match self.consumer.poll(timeout).map_err(map_kafka_error(context))? {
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
        self.consumer.assign(&self.assignment.unread_offsets()).map_err(map_kafka_error(self.reader.context))
    }

    /// Commits the rows that were read, unless another member has their partitions already, and returns these.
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
        let offset = message.offset();
        state.is_at_eof = false;
        if let Some(end) = state.end_offset.filter(|end| offset >= *end) {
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
                Route::Follow if topic.plan.has_only_snapshots && marks.is_some() => {
                    let reason = format!(
                        "{partition}: the first messages of the last snapshot were deleted before they were read"
                    );
                    let failure = if loader.run().job.accepts_gaps {
                        None
                    } else {
                        Some(self.reader.gap_error(&reason, true))
                    };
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

        // A source's last row is followed by the marker of its transaction, and may stay the last until it expires.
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
            let Assignment { partitions, topics } = &mut self.assignment;
            let Some(snapshots) = topics.get_mut(topic).and_then(|state| state.snapshots.as_mut()) else {
                continue;
            };

            let own = || partitions.iter().filter(|(partition, _)| partition.topic == *topic);

            for (partition, _) in own().filter(|(_, state)| state.is_at_eof || state.is_done()) {
                snapshots.take_failure(partition.partition).map_or(Ok(()), Err)?;
            }

            let has_reached = |number: i32, offset: i64| {
                let state = &partitions[&TopicPartition::new(topic, number)];
                state.next_offset >= offset || state.is_done()
            };

            match snapshots.advance(has_reached) {
                Action::Continue => {}
                Action::Confirm => {
                    let own: Vec<_> = own().map(|(partition, _)| partition.clone()).collect();
                    let ends = self
                        .reader
                        .cluster
                        .end_offsets(&own)
                        .map_err(map_kafka_error(self.reader.context))?;
                    snapshots.confirm_until(
                        ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect(),
                    );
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
            if let Some(state) = self.assignment.partitions.get_mut(&TopicPartition::new(topic, *number)) {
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

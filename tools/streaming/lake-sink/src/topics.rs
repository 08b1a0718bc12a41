//! Reads committed messages from Kafka topics, starting at the offsets where the lake ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use fault::{Fault, FaultKind};
use kafka::{CommittedOffset, Connection, Consumer, Event, Isolation, TopicPartition};
use lake::CommittedOffsets;
use process::StopSignal;

use crate::Args;
use crate::decode::MessageDecoder;
use crate::loader::{CommitTrigger, Loader};
use crate::missed_start::MissedStart;
use crate::row::recreated_error;
use crate::topic_identity::{require_same_id, require_same_messages};

/// The maximum number of messages polled between two checks of the timers.
const MAX_POLL_MESSAGES: u32 = 1000;

/// The interval at which the metrics and the group's offsets are written.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

type States = BTreeMap<TopicPartition, PartitionState>;

struct PartitionState {
    name: String,
    next_offset: i64,
    /// The offset at which reading stops; `None` without `--until`.
    end_offset: Option<i64>,
    /// Whether no message has arrived since the last end-of-partition event.
    is_at_eof: bool,
}

impl PartitionState {
    fn is_done(&self) -> bool {
        self.end_offset.is_some_and(|end| self.next_offset >= end)
    }
}

/// Loads messages until a signal arrives or, with `--until end`, up to the current end offsets. The lake
/// provides the start offsets, so no consumer group is needed.
pub(crate) fn load(
    loader: &mut dyn Loader<'_>,
    topics: &[String],
    args: &Args,
    stop: &Arc<StopSignal>,
) -> cli::Result<()> {
    let context = format!("reading {}", args.input);
    let stop_signal = Arc::clone(stop);
    let connection = args
        .brokers
        .connection(loader.run().job.kafka.as_ref())?
        .with_stop_check(move || stop_signal.is_requested());
    let reader = TopicReader { topics, args, connection: &connection, stop, context: &context };
    let (consumer, mut states) = if let Some(group) = reader.joined_group() {
        let names: Vec<_> = topics.iter().map(String::as_str).collect();
        let states = reader.resume(loader, Some(&[]))?;
        (Consumer::subscribed(&connection, group, None, Isolation::Committed, &names), states)
    } else {
        let states = reader.resume(loader, None)?;
        (Consumer::assigned(&connection, None, Isolation::Committed, &unread_offsets(&states)), states)
    };
    let consumer = consumer.map_err(map_kafka_error(&context))?;
    let consume_result = reader.consume(loader, &consumer, &mut states);
    loader.commit_on_invalid(consume_result)?;
    let is_interrupted = stop.is_requested();
    loader.commit_all(if is_interrupted { CommitTrigger::Early } else { CommitTrigger::End })?;
    if reader.joined_group().is_some() {
        publish_offsets(&consumer, &states);
        loader.close_topics()?;
        consumer.leave();
    } else if let Some(group) = &args.group {
        let committer = Consumer::assigned(&connection, Some(group), Isolation::Committed, &BTreeMap::new());
        publish_offsets(&committer.map_err(map_kafka_error(&context))?, &states);
    }
    if is_interrupted && (args.until.is_some() || stop.is_timed_out()) {
        return Err(Error::unavailable(context, format!("{}; what was read is in the lake", stop.reason())));
    }
    Ok(())
}

/// Returns whether no topic of the step has ever had a message; `None` if that is unknown.
pub(crate) fn are_unused(job: &crate::job::Job, args: &Args) -> Option<bool> {
    let cluster = args
        .brokers
        .connection(Some(job.kafka.as_ref()?))
        .ok()?
        .timeout(Duration::from_secs(5))
        .cluster()
        .ok()?;
    let partitions: Option<Vec<_>> =
        job.topics.iter().map(|name| Some(cluster.topic(name).ok()?.topic_partitions())).collect();
    Some(cluster.end_offsets(&partitions?.concat()).ok()?.values().all(|end| *end == 0))
}

fn note_missed_starts(
    loader: &mut dyn Loader<'_>,
    topics: &[String],
    start_offsets: &BTreeMap<TopicPartition, i64>,
    end_offsets: &BTreeMap<TopicPartition, i64>,
) {
    let job = loader.run().job;
    if job.accepts_gaps {
        return;
    }
    for topic in topics {
        let starts = start_offsets.iter().filter(|(partition, _)| partition.topic == *topic);
        let ranges: Vec<_> =
            starts.map(|(partition, start)| (*start, *end_offsets.get(partition).unwrap_or(start))).collect();
        if let Some(missed_start) = MissedStart::find(&ranges, job.snapshot_topics.contains(topic)) {
            loader.note_missed_start(topic, missed_start);
        }
    }
}

fn unread_offsets(states: &States) -> BTreeMap<TopicPartition, i64> {
    states
        .iter()
        .filter(|(_, state)| !state.is_done())
        .map(|(partition, state)| (partition.clone(), state.next_offset))
        .collect()
}

/// Shows the group how far its partitions are read. No run resumes from these offsets, so a failure is not fatal.
fn publish_offsets(consumer: &Consumer, states: &States) {
    let offset =
        |state: &PartitionState| CommittedOffset { offset: state.next_offset, metadata: String::new() };
    match consumer
        .commit(&states.iter().map(|(partition, state)| (partition.clone(), offset(state))).collect())
    {
        Ok(()) | Err(kafka::Error::Rebalanced) => {}
        Err(error) => cli::warn(format!("publishing the lag: {error}")),
    }
}

struct TopicReader<'a> {
    topics: &'a [String],
    args: &'a Args,
    connection: &'a Connection,
    stop: &'a Arc<StopSignal>,
    context: &'a str,
}

impl TopicReader<'_> {
    /// Returns the group that assigns the partitions.
    fn joined_group(&self) -> Option<&str> {
        self.args.group.as_deref().filter(|_| self.args.until.is_none())
    }

    /// Opens the topics, and finds where the lake ends in the assigned partitions, or in all.
    fn resume(
        &self,
        loader: &mut dyn Loader<'_>,
        assigned: Option<&[TopicPartition]>,
    ) -> cli::Result<States> {
        let Self { topics, args, connection, stop, context } = *self;
        let cluster = connection.cluster().map_err(map_kafka_error(context))?;
        let mut partitions = Vec::new();
        for topic in topics {
            let count_before = partitions.len();
            partitions
                .extend(cluster.wait_for_topic(topic).map_err(map_kafka_error(context))?.topic_partitions());
            loader.open_topic(topic, partitions.len() - count_before)?;
            if let Some(id) = cluster.topic_id(topic).map_err(map_kafka_error(context))? {
                require_same_id(loader, topic, &id, context)?;
                loader.run().topic_ids.insert(topic.clone(), id);
            }
        }
        partitions.retain(|partition| assigned.is_none_or(|assigned| assigned.contains(partition)));
        let start_offsets = cluster.start_offsets(&partitions).map_err(map_kafka_error(context))?;
        let end_offsets = if args.until.is_some() {
            cluster.settled_end_offsets(&partitions)
        } else {
            cluster.end_offsets(&partitions)
        };
        let end_offsets = end_offsets.map_err(map_kafka_error(context))?;
        note_missed_starts(loader, topics, &start_offsets, &end_offsets);
        let mut partition_states = BTreeMap::new();
        let mut last_message_offsets = BTreeMap::new();
        for partition in partitions {
            let start_offset = start_offsets.get(&partition).copied().unwrap_or_default();
            let name = partition.partition.to_string();
            let has_topic_id = loader.run().topic_ids.contains_key(&partition.topic);
            let stored = loader.committed_offsets(&partition.topic, &name);
            let stored_offset = stored.map(|stored| i64::try_from(stored.to).unwrap_or(i64::MAX));
            let has_same_id = |stored: &&CommittedOffsets| stored.identity.topic_id.is_some() && has_topic_id;
            let last_message =
                stored.filter(|stored| !has_same_id(stored)).and_then(|stored| stored.identity.last_message);
            let last_offset = last_message.and_then(|message| i64::try_from(message.offset).ok());
            last_message_offsets.extend(
                last_offset.filter(|last| *last >= start_offset).map(|last| (partition.clone(), last)),
            );
            let end_offset = end_offsets.get(&partition).copied();
            if let Some((stored_offset, end_offset)) =
                stored_offset.zip(end_offset).filter(|(stored_offset, end_offset)| end_offset < stored_offset)
            {
                let evidence = format!(
                    "{partition} ends at offset {end_offset}, but the lake has rows up to {stored_offset}"
                );
                return Err(recreated_error(context, &evidence));
            }
            let next_offset = match stored_offset {
                Some(stored_offset) if stored_offset < start_offset && !loader.run().job.accepts_gaps => {
                    let reason = format!(
                        "{partition}: the offsets {stored_offset} to {} were deleted before they were read",
                        start_offset - 1
                    );
                    return Err(Error::invalid(context, reason)
                        .hint("--accept-gap, or `accept_gaps: true` in the step, continues without them"));
                }
                Some(stored_offset) => stored_offset.max(start_offset),
                None => start_offset,
            };
            let end_offset = end_offset.filter(|_| args.until.is_some());
            partition_states
                .insert(partition, PartitionState { name, next_offset, end_offset, is_at_eof: false });
        }
        require_same_messages(
            loader,
            connection,
            last_message_offsets,
            args.stall_timeout.into(),
            stop,
            context,
        )?;
        Ok(partition_states)
    }

    /// Commits the rows that were read, unless another member has their partitions already, and returns these.
    fn revoke(&self, loader: &mut dyn Loader<'_>, consumer: &Consumer) -> cli::Result<()> {
        if !consumer.is_assignment_lost() {
            loader.commit_all(CommitTrigger::Early)?;
        }
        loader.close_topics()?;
        loader.run().counts.forget_uncommitted();
        consumer.unassign().map_err(map_kafka_error(self.context))
    }

    fn consume(
        &self,
        loader: &mut dyn Loader<'_>,
        consumer: &Consumer,
        states: &mut States,
    ) -> cli::Result<()> {
        let Self { args, stop, context, .. } = *self;
        let mut reported_at = Instant::now();
        let mut decoder = MessageDecoder::new(loader.run().job, args, stop)?;
        let mut last_message_at = Instant::now();
        let mut message_number = 0;
        let mut expected_fields = loader.run().job.expected_fields(false);
        while !stop.is_requested() && (args.until.is_none() || !states.values().all(PartitionState::is_done))
        {
            let mut has_messages = false;
            for _ in 0..MAX_POLL_MESSAGES {
                let timeout = if has_messages { Duration::ZERO } else { Duration::from_millis(50) };
                match consumer.poll(timeout).map_err(map_kafka_error(context))? {
                    Event::Message(message) => {
                        has_messages = true;
                        message_number += 1;
                        let partition = TopicPartition::new(message.topic(), message.partition());
                        let Some(state) = states.get_mut(&partition) else { continue };
                        let offset = message.offset();
                        state.is_at_eof = false;
                        if let Some(end) = state.end_offset.filter(|end| offset >= *end) {
                            state.next_offset = end;
                            continue;
                        }
                        // Skip a redelivered message, so that the position never moves back.
                        if offset < state.next_offset {
                            continue;
                        }
                        state.next_offset = offset + 1;
                        loader.run().counts.rows_read += 1;
                        decoder.load(loader, &message, &state.name, message_number, &mut expected_fields)?;
                    }
                    Event::PartitionEof(partition, offset) => {
                        if let Some(state) = states.get_mut(&partition) {
                            state.is_at_eof = true;
                            state.next_offset = state.next_offset.max(offset);
                        }
                        break;
                    }
                    Event::Idle => break,
                    Event::Assigned(partitions) => {
                        // The previous owners have committed since the topics were opened.
                        loader.close_topics()?;
                        *states = self.resume(loader, Some(&partitions))?;
                        consumer.assign(&unread_offsets(states)).map_err(map_kafka_error(context))?;
                        last_message_at = Instant::now();
                    }
                    Event::Revoked(_) => {
                        self.revoke(loader, consumer)?;
                        states.clear();
                    }
                }
            }
            expected_fields.check_sample().context(context)?;
            loader.commit_if_due()?;
            if reported_at.elapsed() >= REPORT_INTERVAL {
                reported_at = Instant::now();
                // The closing write reports a failure.
                _ = args.metrics.write(&loader.run().counts.metrics());
                if self.joined_group().is_some() {
                    publish_offsets(consumer, states);
                }
            }
            if has_messages {
                last_message_at = Instant::now();
            }
            let expects_messages =
                |(_, state): &(&TopicPartition, &PartitionState)| !state.is_at_eof && !state.is_done();
            let stall_timeout = Duration::from(args.stall_timeout);
            if last_message_at.elapsed() > stall_timeout
                && let Some((partition, _)) = states.iter().find(expects_messages)
            {
                let reason = format!("nothing received from {partition} for {} s", stall_timeout.as_secs());
                let error = consumer.explain(kafka::Error::Other(reason));
                return Err(Error::unavailable(context, format!("stalled: {error}")));
            }
        }
        if !loader.run().has_decoded_rows {
            cli::warn_missing_fields(&expected_fields);
        }
        Ok(())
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

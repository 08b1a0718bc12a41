//! Runs a transform: cleans the messages of one topic into another, exactly once.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error};
use kafka::{
    CommittedOffset, Consumer, Event, Isolation, Message, OutgoingMessage, Partitioner, Producer,
    TopicIdentity, TopicPartition,
};
use ndjson::FieldNameChecker;
use pipeline::{Pipeline, Transform};
use process::StopSignal;
use serde::{Deserialize, Serialize};
use streaming_records::{RecentRows, WindowProgress};

use crate::Args;
use crate::cleaner::Cleaner;
use crate::key_and_headers::KEY_HEADERS;
use crate::row::Row;
use crate::runner::{Counts, MAX_LINE_BYTES};
use crate::step::{Verdict, Violation};

const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
const MAX_BATCH_BYTES: usize = 16 << 20;
/// A row's size limit unless its topic has another: Kafka's default, less room for the key and the headers.
const DEFAULT_MAX_BYTES: usize = 1_000_000;
/// How long the start waits for a row that shows the columns of the keys.
const MAX_SAMPLE_TIME: Duration = Duration::from_secs(10);
const RESTART_HINT: &str = "a step with another name starts over";

/// What is committed with the offset of an input partition.
#[derive(Default, Serialize, Deserialize)]
struct Position {
    #[serde(skip)]
    offset: i64,
    topic: TopicIdentity,
    recent: RecentRows,
}

/// A message that waits for the end of its batch. Even an aborted transaction must not show a value that a mask missed.
struct Pending {
    /// `None` for a rejected message.
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    time_ms: Option<i64>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

struct Transformer<'a> {
    step: &'a Transform,
    cleaner: &'a mut Cleaner,
    expected_fields: FieldNameChecker,
    max_row_bytes: usize,
    positions: BTreeMap<i32, Position>,
    pending: Vec<Pending>,
    counts: Counts,
}

/// Cleans until a signal arrives or `--until` is reached. Keeps the committed counts in `counts`.
pub(crate) fn run(
    args: &Args,
    pipeline: &Pipeline,
    cleaner: &mut Cleaner,
    expected_fields: FieldNameChecker,
    counts: &mut Counts,
) -> cli::Result {
    let step = pipeline.transforms.iter().find(|step| Some(&step.name) == args.step.as_ref());
    let step =
        step.ok_or_else(|| Error::invalid("reading arguments", "--kafka needs a step of `transforms`"))?;
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(args.brokers.deadline()));
    let stop = Arc::new(stop.context("catching signals")?);
    let stop_signal = Arc::clone(&stop);
    let connection =
        args.brokers.connection(pipeline.kafka.as_ref())?.with_stop_check(move || stop_signal.is_requested());
    let (group, context) =
        (format!("{}.{}", pipeline.name, step.name), format!("reading topic {}", step.from));
    let cluster = connection.cluster().context(&context)?;
    let partitions = cluster.wait_for_topic(&step.from).context(&context)?.topic_partitions();
    for name in [&step.to, &Pipeline::reject_topic(&step.from)] {
        cluster.wait_for_topic(name).context(format!("looking for topic {name}"))?;
    }
    // This settles the last transaction of an earlier run, so it precedes the reading of the offsets.
    let producer = Producer::open(&connection, Partitioner::Murmur2, Some(&group), MAX_LINE_BYTES)
        .context("opening a writer")?;
    producer.init_transactions().context(format!("starting the transaction id {group}"))?;
    let identity = cluster.topic_identity(&step.from).context(&context)?;
    let max_bytes = pipeline.topics[&step.to]
        .config
        .get("max.message.bytes")
        .and_then(|bytes| bytes.parse::<usize>().ok());
    if cleaner.changes_values() {
        learn_key(&connection, &cluster.start_offsets(&partitions).context(&context)?, cleaner, &stop)
            .context(&context)?;
    }
    let mut transformer = Transformer {
        step,
        cleaner,
        expected_fields,
        max_row_bytes: max_bytes.map_or(DEFAULT_MAX_BYTES, |bytes| bytes.min(MAX_LINE_BYTES) / 20 * 19),
        positions: resume(&cluster, &group, &partitions, &identity)?,
        pending: Vec::new(),
        counts: Counts::default(),
    };
    warn_of_repeats(&cluster, &group, &partitions, &step.to).context(&context)?;
    let starts =
        partitions.iter().map(|id| (id.clone(), transformer.positions[&id.partition].offset)).collect();
    let ends = cluster.end_offsets(&partitions).context(&context)?;
    let consumer =
        Consumer::assigned(&connection, Some(&group), Isolation::Committed, &starts).context(&context)?;
    let mut last_commit_at: Option<Instant> = None;
    let mut has_lost_changes = false;
    loop {
        transformer.cleaner.now = args.now();
        transformer.read_batch(&consumer).context(&context)?;
        transformer.check_fields(&context)?;
        // Kafka forgets the offsets of a group without members, unless they are committed again.
        let is_renewal_due = last_commit_at.is_none_or(|time| time.elapsed() > Duration::from_mins(10));
        if is_renewal_due || transformer.counts.rows_read > counts.rows_read {
            let partition_count = cluster.wait_for_topic(&step.from).context(&context)?.partitions.len();
            if partition_count != partitions.len() || cluster.is_recreated(&step.from, &identity) {
                return Err(Error::unavailable(context, "it was created again, or has more partitions now"));
            }
            transformer.commit(&producer, &consumer).context(format!("writing topic {}", step.to))?;
            (*counts, last_commit_at) = (transformer.counts, Some(Instant::now()));
        }
        has_lost_changes |= transformer.report_lost_changes();
        // The closing write reports a failure.
        _ = crate::write_metrics(&args.metrics, counts);
        let is_done = match args.until {
            Some(_) => ends.iter().all(|(id, end)| transformer.positions[&id.partition].offset >= *end),
            None => stop.is_requested() && !stop.is_timed_out(),
        };
        if is_done {
            cli::warn_missing_fields(&transformer.expected_fields);
            return Ok(Answer::from(!has_lost_changes || args.until.is_none()));
        } else if stop.is_requested() {
            return Err(Error::unavailable(context, stop.reason()));
        }
    }
}

/// Shows the cleaner the oldest row of the topic, since the first message of this run may be a tombstone.
fn learn_key(
    connection: &kafka::Connection,
    starts: &BTreeMap<TopicPartition, i64>,
    cleaner: &mut Cleaner,
    stop: &StopSignal,
) -> kafka::Result<()> {
    let consumer = Consumer::assigned(connection, None, Isolation::Committed, starts)?;
    let (mut unread, started_at) = (starts.clone(), Instant::now());
    while !unread.is_empty() && !stop.is_requested() && started_at.elapsed() < MAX_SAMPLE_TIME {
        match consumer.poll(COMMIT_INTERVAL / 10)? {
            Event::Message(message) => {
                let line = key_and_headers(&message, message.headers());
                if let (Ok(record), Some(Ok(value))) = (Row::parse(&line), message.value().map(Row::parse)) {
                    cleaner.learn_key(&record, &value);
                    // A snapshot starts with a truncate, which has no key.
                    let change = message.value().and_then(message::change::read);
                    if change.is_none_or(|change| change.row().is_some()) {
                        break;
                    }
                }
            }
            Event::PartitionEof(id, _) => _ = unread.remove(&id),
            _ => {}
        }
    }
    Ok(())
}

/// Returns a message without its value as a record.
fn key_and_headers<'a>(
    message: &Message,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Vec<u8> {
    let mut line = Vec::new();
    message::Writer::default().write(
        &message::MessageRef { key: message.key(), ..Default::default() },
        headers,
        &mut line,
    );
    line
}

fn warn_of_repeats(
    cluster: &kafka::Cluster,
    group: &str,
    inputs: &[TopicPartition],
    output: &str,
) -> kafka::Result<()> {
    let ends = cluster.end_offsets(&cluster.topic(output)?.topic_partitions())?;
    if ends.values().any(|end| *end > 0) && cluster.committed(group, inputs)?.is_empty() {
        cli::warn(format!(
            "group {group} has no offsets and starts over, so topic {output} may get rows again"
        ));
    }
    Ok(())
}

fn resume(
    cluster: &kafka::Cluster,
    group: &str,
    partitions: &[TopicPartition],
    topic: &TopicIdentity,
) -> cli::Result<BTreeMap<i32, Position>> {
    let context = format!("resuming group {group}");
    let (committed, mut positions) =
        (cluster.committed(group, partitions).context(&context)?, BTreeMap::new());
    for (id, start) in cluster.start_offsets(partitions).context(&context)? {
        let (offset, metadata) =
            committed.get(&id).map_or((start, ""), |stored| (stored.offset, &stored.metadata));
        let stored: Position = serde_json::from_str(metadata).unwrap_or_default();
        if offset < start || topic.replaces(&stored.topic) {
            return Err(Error::invalid(
                context,
                format!("messages of {id} were deleted before they were read"),
            )
            .hint(RESTART_HINT));
        }
        positions.insert(id.partition, Position { offset, topic: topic.clone(), ..stored });
    }
    Ok(positions)
}

impl Transformer<'_> {
    fn read_batch(&mut self, consumer: &Consumer) -> kafka::Result<()> {
        let (started_at, mut bytes) = (Instant::now(), 0);
        while bytes < MAX_BATCH_BYTES && started_at.elapsed() < COMMIT_INTERVAL {
            let (partition, offset) = match consumer.poll(COMMIT_INTERVAL / 10)? {
                Event::Message(message) => {
                    bytes += message.value().unwrap_or_default().len();
                    self.process(&message);
                    (message.partition(), message.offset() + 1)
                }
                Event::PartitionEof(id, offset) => (id.partition, offset),
                _ => continue,
            };
            let position = self.positions.entry(partition).or_default();
            position.offset = position.offset.max(offset);
        }
        Ok(())
    }

    /// Warns of the messages that were rejected for their key since the last call. Returns whether there are any.
    fn report_lost_changes(&mut self) -> bool {
        let Some(guard) = &mut self.cleaner.key_guard else { return false };
        guard.report();
        let Some((count, reason)) = guard.rejected.take() else { return false };
        cli::warn(format!(
            "{count} changes go to {}; the last: {reason}",
            Pipeline::reject_topic(&self.step.from)
        ));
        true
    }

    fn check_fields(&mut self, context: &str) -> cli::Result<()> {
        self.expected_fields.check_sample().context(context)?;
        self.cleaner
            .unmatched_mask()
            .map_or(Ok(()), |(rule, guard)| Err(guard.unmatched_error(context, rule)))
    }

    /// Returns `None` for a message that is filtered.
    fn clean(&mut self, message: &Message) -> Result<Option<Pending>, Violation> {
        let parse = |value| {
            self.expected_fields.observe_row(value);
            // The parser's message quotes the input.
            Row::parse(value).map_err(|_| Violation::in_row("not a JSON object with unique names"))
        };
        let mut row = message.value().map(parse).transpose()?;
        // A header may have a masked value in a form that the rules do not recognize.
        let has_masks = self.cleaner.hidden_fields.has_masks;
        let headers = message.headers().filter(|(name, _)| {
            !has_masks
                || *name == WindowProgress::HEADER
                || KEY_HEADERS.iter().any(|header| header.as_bytes() == *name)
        });
        let line = key_and_headers(message, headers);
        let mut record = Row::parse(&line)?;
        if self.cleaner.clean_message(&mut record, row.as_mut())? == Verdict::Filtered {
            return Ok(None);
        }
        let value = row.map(|row| row.json().into_bytes());
        if value.as_ref().is_some_and(|json| json.len() > self.max_row_bytes) {
            return Err(Violation::in_row("too large for the topic's max.message.bytes"));
        }
        let line = record.json();
        let cleaned = message::read(line.as_bytes()).map_err(|error| Violation::in_row(error.to_string()))?;
        let headers =
            cleaned.headers.into_iter().map(|(name, value)| (name.into_owned(), value.map(Cow::into_owned)));
        Ok(Some(Pending {
            partition: Some(message.partition()),
            key: cleaned.key.map(Cow::into_owned),
            value,
            time_ms: message.time_ms(),
            headers: headers.collect(),
        }))
    }

    fn process(&mut self, message: &Message) {
        let outcome = self.clean(message);
        self.positions.entry(message.partition()).or_default().recent.count(false, outcome.is_err());
        self.counts.rows_read += 1;
        match outcome {
            Ok(Some(cleaned)) => {
                self.counts.rows_written += 1;
                self.pending.push(cleaned);
            }
            Ok(None) => {
                self.counts.filtered_rows += 1;
                self.pass_on_progress(message);
            }
            Err(violation) => {
                self.counts.rejected_rows += 1;
                self.pass_on_progress(message);
                self.pending.push(self.reject(message, violation));
            }
        }
    }

    /// Moves the progress of a window's result that is left out to the one before it. Only the last result of a
    /// transaction has any, so the next window would wait for another transaction.
    fn pass_on_progress(&mut self, message: &Message) {
        let header = message.headers().find(|(name, _)| *name == WindowProgress::HEADER);
        let has_progress = |json: &&[u8]| {
            serde_json::from_slice(json)
                .is_ok_and(|progress: WindowProgress| progress != WindowProgress::default())
        };
        let Some(progress) = header.and_then(|(_, value)| value).filter(has_progress) else { return };
        let previous =
            self.pending.iter_mut().rfind(|pending| pending.partition == Some(message.partition()));
        for (name, value) in previous.into_iter().flat_map(|pending| &mut pending.headers) {
            if name == WindowProgress::HEADER {
                *value = Some(progress.to_vec());
            }
        }
    }

    /// Returns the message for the reject topic of the input. Its partition and offset lead to what it leaves out.
    fn reject(&self, message: &Message, Violation { field, error, .. }: Violation) -> Pending {
        let may_copy = !self.cleaner.hidden_fields.has_masks;
        let headers = message.headers().filter(|(name, _)| may_copy || *name == WindowProgress::HEADER);
        let headers = headers.map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec)));
        let place =
            [("partition", message.partition().to_string()), ("offset", message.offset().to_string())];
        let details = [("error", error)].into_iter().chain(place).chain(field.map(|field| ("field", field)));
        Pending {
            partition: None,
            key: message.key().filter(|_| may_copy).map(<[u8]>::to_vec),
            value: message
                .value()
                .map(|value| if value.len() > DEFAULT_MAX_BYTES { &value[..1024] } else { value }.to_vec()),
            time_ms: message.time_ms(),
            headers: headers.chain(details.map(|(name, text)| (name.into(), Some(text.into())))).collect(),
        }
    }

    fn commit(&mut self, producer: &Producer, consumer: &Consumer) -> kafka::Result<()> {
        producer.begin()?;
        let reject_topic = Pipeline::reject_topic(&self.step.from);
        for Pending { partition, key, value, time_ms, headers } in self.pending.drain(..) {
            let topic = if partition.is_some() { &self.step.to } else { &reject_topic };
            let headers: Vec<_> = headers.iter().map(|(name, value)| (&name[..], value.as_deref())).collect();
            producer.send(&OutgoingMessage {
                topic,
                partition,
                key: key.as_deref(),
                value: value.as_deref(),
                time_ms,
                headers: &headers,
            })?;
        }
        let offsets = self.positions.iter().map(|(partition, position)| {
            let metadata = serde_json::to_string(position).unwrap_or_default();
            (
                TopicPartition::new(&self.step.from, *partition),
                CommittedOffset { offset: position.offset, metadata },
            )
        });
        producer.send_offsets(&offsets.collect(), consumer.group_metadata()?)?;
        producer.commit()
    }
}

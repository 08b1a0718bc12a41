//! Runs a transform: cleans the messages of one topic into another, exactly once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error};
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
use crate::row::Row;
use crate::runner::{Counts, MAX_LINE_BYTES};
use crate::step::{Verdict, Violation};

const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
const MAX_BATCH_BYTES: usize = 16 << 20;
/// A row's size limit unless its topic has another: Kafka's default, less room for the key and the headers.
const DEFAULT_MAX_BYTES: usize = 1_000_000;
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
) -> cli::Result<()> {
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
        // The closing write reports a failure.
        _ = crate::write_metrics(&args.metrics, counts);
        let is_done = match args.until {
            Some(_) => ends.iter().all(|(id, end)| transformer.positions[&id.partition].offset >= *end),
            None => stop.is_requested() && !stop.is_timed_out(),
        };
        if is_done {
            cli::warn_missing_fields(&transformer.expected_fields);
            return Ok(());
        } else if stop.is_requested() {
            return Err(Error::unavailable(context, stop.reason()));
        }
    }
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

    fn check_fields(&mut self, context: &str) -> cli::Result<()> {
        self.expected_fields.check_sample().context(context)?;
        self.cleaner
            .unmatched_mask()
            .map_or(Ok(()), |(rule, guard)| Err(guard.unmatched_error(context, rule)))
    }

    /// Returns `None` for a row that is filtered.
    fn clean(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Violation> {
        self.expected_fields.observe_row(value);
        // The parser's message quotes the input.
        let mut row =
            Row::parse(value).map_err(|_| Violation::in_row("not a JSON object with unique names"))?;
        let json = (self.cleaner.clean(&mut row)? == Verdict::Passed).then(|| row.json().into_bytes());
        if json.as_ref().is_some_and(|json| json.len() > self.max_row_bytes) {
            return Err(Violation::in_row("too large for the topic's max.message.bytes"));
        }
        Ok(json)
    }

    fn process(&mut self, message: &Message) {
        let outcome = message.value().map(|value| self.clean(value)).transpose();
        self.positions.entry(message.partition()).or_default().recent.count(false, outcome.is_err());
        self.counts.rows_read += 1;
        // The key and the headers may repeat a masked value.
        let may_copy = !self.cleaner.hidden_fields.has_masks;
        let headers = message.headers().filter(|(name, _)| may_copy || *name == WindowProgress::HEADER);
        let mut headers: Vec<_> =
            headers.map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec))).collect();
        let (partition, value) = match outcome {
            Ok(Some(Some(row))) => (Some(message.partition()), Some(row)),
            Ok(None) if may_copy => (Some(message.partition()), None),
            Ok(_) => return self.counts.filtered_rows += 1,
            Err(Violation { field, error, .. }) => {
                let place = [
                    ("partition", message.partition().to_string()),
                    ("offset", message.offset().to_string()),
                ];
                let details =
                    [("error", error)].into_iter().chain(place).chain(field.map(|field| ("field", field)));
                headers.extend(details.map(|(name, text)| (name.into(), Some(text.into()))));
                (
                    None,
                    message.value().map(|value| {
                        if value.len() > DEFAULT_MAX_BYTES { &value[..1024] } else { value }.to_vec()
                    }),
                )
            }
        };
        self.counts.rows_written += u64::from(partition.is_some());
        self.counts.rejected_rows += u64::from(partition.is_none());
        let key = message.key().filter(|_| may_copy).map(<[u8]>::to_vec);
        self.pending.push(Pending { partition, key, value, time_ms: message.time_ms(), headers });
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

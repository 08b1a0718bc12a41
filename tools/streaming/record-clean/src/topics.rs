//! Runs a transform: cleans the messages of one topic into another, exactly once.
//!
//! A [`Transformer`] cleans the messages of a batch, and commits them. [`handler`] runs it in the [`consumer_loop`],
//! and [`resume`] finds where the last run has ended.

mod handler;
mod resume;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cleaner::{
    Cleaner, Counts, InputMessage, MAX_LINE_BYTES, MessageCleaner, Outcome, OutputMessage, Violation,
};
use cli::{Context, MetricsArgs};
use jiff::Timestamp;
use kafka::{
    CommittedOffset, Consumer, Isolation, Message, OutgoingMessage, Partitioner, Producer, TopicPartition,
};
use pipeline::{Pipeline, Transform};
use process::StopSignal;
use streaming_records::{DroppedRows, LastCommit, WindowProgress};
use topic_messages::consumer_loop;

use self::handler::TransformRun;
use self::resume::{History, Position};

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// A row's size limit unless its topic has another: Kafka's default, less room for the key and the headers.
const DEFAULT_MAX_BYTES: usize = 1_000_000;
/// The length of the start that is kept of a rejected row above that limit.
const TRUNCATED_REJECT_BYTES: usize = 1024;
/// The header `GROUP OFFSET`, by which a later run finds the input of a row. It is written only where that is needed.
const ORIGIN_HEADER: &[u8] = b"bareplane.origin";

/// The options of a run on topics.
pub(crate) struct Options<'a> {
    pub(crate) brokers: &'a kafka_options::BrokerArgs,
    pub(crate) metrics: &'a MetricsArgs,
    /// The time of `--now`.
    pub(crate) fixed_time: Option<Timestamp>,
    /// Whether the run has no end.
    pub(crate) is_continuous: bool,
}

/// A message that waits for the end of its batch. Even an aborted transaction must not show a value that a mask missed.
struct Pending {
    destination: Destination,
    message: OutputMessage,
    time_ms: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Destination {
    /// This partition of the step's output.
    Output(i32),
    Rejects,
}

struct Transformer<'a> {
    step: &'a Transform,
    group: &'a str,
    cleaner: MessageCleaner,
    writes_origins: bool,
    /// Whether the run has no end.
    is_continuous: bool,
    /// The partitions that only the output has. Readers expect the marks of a snapshot there too.
    extra_partitions: Vec<i32>,
    positions: BTreeMap<i32, Position>,
    pending: Vec<Pending>,
    /// Whether messages have been read since the last commit.
    has_read: bool,
    counts: Counts,
}

/// Cleans until a signal arrives or `--until` is reached. Keeps the committed counts in `counts`.
pub(crate) fn run(
    pipeline: &Pipeline,
    step: &Transform,
    options: &Options,
    cleaner: Cleaner,
    counts: &mut Counts,
) -> cli::Result {
    let group = format!("{}.{}", pipeline.name, step.name);
    let context = format!("reading topic {}", step.from);

    let stop = StopSignal::on_signals().context("catching signals")?;
    let stop = Arc::new(stop.with_deadline(options.brokers.deadline()).context("catching signals")?);
    let stop_signal = Arc::clone(&stop);
    let connection = options.brokers.connection(pipeline.kafka.as_ref())?;
    let connection = connection.with_stop_check(move || stop_signal.is_requested());

    let cluster = connection.cluster().context(&context)?;
    let inputs = cluster.wait_for_topic(&step.from).context(&context)?.topic_partitions();
    let outputs = cluster
        .wait_for_topic(&step.to)
        .context(format!("looking for topic {}", step.to))?
        .topic_partitions();
    let reject_topic = Pipeline::reject_topic(&step.from);
    cluster.wait_for_topic(&reject_topic).context(format!("looking for topic {reject_topic}"))?;

    let identity = cluster.topic_identity(&step.from).context(&context)?;

    // This settles the last transaction of an earlier run, so it precedes the reading of the offsets.
    let producer = Producer::open(&connection, Partitioner::Murmur2, Some(&group), MAX_LINE_BYTES)
        .context("opening a writer")?;
    producer.init_transactions().context(format!("starting the transaction id {group}"))?;

    let history = History {
        connection: &connection,
        cluster: &cluster,
        stop: &stop,
        step,
        group: &group,
        inputs: &inputs,
        shares_output: pipeline.graph().writers(&step.to).len() > 1,
    };

    let mut transformer = Transformer {
        step,
        group: &group,
        writes_origins: cleaner.has_dedupe() || history.shares_output,
        is_continuous: options.is_continuous,
        cleaner: MessageCleaner::new(cleaner, max_row_bytes(pipeline, step)),
        extra_partitions: outputs
            .iter()
            .map(|id| id.partition)
            .filter(|number| !has_partition(&inputs, *number))
            .collect(),
        positions: history.positions(&identity)?,
        pending: Vec::new(),
        has_read: false,
        counts: Counts::default(),
    };

    transformer.recall(&history)?;

    let starts = inputs.iter().map(|id| (id.clone(), transformer.positions[&id.partition].offset)).collect();
    let ends = cluster.end_offsets(&inputs).context(&context)?;
    let consumer =
        Consumer::assigned(&connection, Some(&group), Isolation::Committed, &starts).context(&context)?;

    let mut run = TransformRun {
        transformer,
        options,
        context: &context,
        stop: &stop,
        cluster: &cluster,
        producer: &producer,
        identity,
        input_partition_count: inputs.len(),
        end_offsets: ends,
        committed_counts: counts,
        batch_started_at: Instant::now(),
        batch_bytes: 0,
        last_commit_at: None,
        has_lost_changes: false,
    };
    consumer_loop::run(&mut run, &consumer)?;
    run.finish()
}

fn has_partition(partitions: &[TopicPartition], number: i32) -> bool {
    partitions.iter().any(|id| id.partition == number)
}

fn max_row_bytes(pipeline: &Pipeline, step: &Transform) -> usize {
    let configured = pipeline.topics[&step.to].config.get("max.message.bytes");
    match configured.and_then(|bytes| bytes.parse::<usize>().ok()) {
        // A twentieth is left for the key and the headers.
        Some(bytes) => bytes.min(MAX_LINE_BYTES) / 20 * 19,
        None => DEFAULT_MAX_BYTES,
    }
}

fn input_message<'a>(message: &'a Message) -> InputMessage<'a> {
    InputMessage {
        partition: message.partition(),
        offset: message.offset(),
        key: message.key(),
        value: message.value(),
        headers: message.headers().collect(),
    }
}

impl Transformer<'_> {
    /// Gives the rules what they had learnt in earlier runs.
    fn recall(&mut self, history: &History) -> cli::Result<()> {
        if self.cleaner.cleaner_mut().changes_values() {
            history.learn_key(&mut self.cleaner)?;
        }
        if self.cleaner.cleaner_mut().has_dedupe() {
            history.restore_keys(&self.positions, &mut self.cleaner)?;
        }
        Ok(())
    }

    /// Moves the position of an input partition forward to this offset.
    fn advance(&mut self, partition: i32, offset: i64) {
        let position = self.positions.entry(partition).or_default();
        position.offset = position.offset.max(offset);
    }

    fn process(&mut self, input: &InputMessage, time_ms: Option<i64>) {
        let cleaned = self.cleaner.clean(input);
        self.has_read = true;
        self.count(input.partition, &cleaned.outcome);

        if let Some(mut message) = cleaned.output {
            message.headers.retain(|(name, _)| name != ORIGIN_HEADER);
            if self.writes_origins && cleaned.outcome == Outcome::Passed {
                let origin = format!("{} {}", self.group, input.offset);
                message.headers.push((ORIGIN_HEADER.to_vec(), Some(origin.into_bytes())));
            }
            if input.partition == 0 {
                self.mark_extra_partitions(&message, time_ms);
            }

            self.pending.push(Pending {
                destination: Destination::Output(input.partition),
                message,
                time_ms,
            });
        }

        match cleaned.outcome {
            Outcome::Passed | Outcome::BareMark => {}
            Outcome::Filtered => self.pass_on_progress(input),
            Outcome::Rejected(violation) => {
                self.pass_on_progress(input);
                let message = self.reject(input, violation);
                // The topic's retention counts from this time, and the original may be about to expire.
                self.pending.push(Pending { destination: Destination::Rejects, message, time_ms: None });
            }
        }
    }

    fn count(&mut self, partition: i32, outcome: &Outcome) {
        match outcome {
            Outcome::BareMark => return,
            Outcome::Passed => self.counts.rows_written += 1,
            Outcome::Filtered => self.counts.filtered_rows += 1,
            Outcome::Rejected(_) => self.counts.rejected_rows += 1,
        }
        self.counts.rows_read += 1;

        let is_rejected = matches!(outcome, Outcome::Rejected(_));
        self.positions.entry(partition).or_default().recent.count(false, is_rejected);
    }

    fn mark_extra_partitions(&mut self, message: &OutputMessage, time_ms: Option<i64>) {
        if self.extra_partitions.is_empty() {
            return;
        }

        let Some(mark) = message.to_bare_mark() else { return };

        for partition in &self.extra_partitions {
            self.pending.push(Pending {
                destination: Destination::Output(*partition),
                message: mark.clone(),
                time_ms,
            });
        }
    }

    /// Keeps the progress header of a window's result that is filtered or rejected, by copying it to the previous
    /// pending message of its partition. Only the last result of a transaction has new progress, so without it a later
    /// window step would wait for another transaction.
    fn pass_on_progress(&mut self, input: &InputMessage) {
        let Some(json) = input.header(WindowProgress::HEADER) else { return };
        let progress: WindowProgress = serde_json::from_slice(json).unwrap_or_default();
        if progress == WindowProgress::default() {
            return;
        }

        let destination = Destination::Output(input.partition);
        let Some(previous) = self.pending.iter_mut().rfind(|pending| pending.destination == destination)
        else {
            return;
        };
        for (name, value) in &mut previous.message.headers {
            if name == WindowProgress::HEADER {
                *value = Some(json.to_vec());
            }
        }
    }

    /// Returns the message for the reject topic of the input. Its partition and offset lead to what it leaves out.
    fn reject(&self, input: &InputMessage, violation: Violation) -> OutputMessage {
        let mut message = self.cleaner.rejected_message(input);
        if let Some(value) = &mut message.value
            && value.len() > DEFAULT_MAX_BYTES
        {
            value.truncate(TRUNCATED_REJECT_BYTES);
        }

        // Several steps may share the topic, so kafka-lag counts the rows of each by this header.
        message.headers.retain(|(name, _)| name != DroppedRows::STEP_HEADER);
        let keeper = format!("{} {}", self.group, Pipeline::reject_topic(&self.step.from));

        let mut details = vec![
            ("error", violation.error),
            ("partition", input.partition.to_string()),
            ("offset", input.offset.to_string()),
        ];
        details.extend(violation.field.map(|field| ("field", field)));
        message.headers.extend(details.into_iter().map(|(name, text)| (name.into(), Some(text.into()))));
        message.headers.push((DroppedRows::STEP_HEADER.into(), Some(keeper.into())));
        message
    }

    /// Writes the pending messages and the positions in one transaction.
    fn commit(&mut self, producer: &Producer, consumer: &Consumer) -> kafka::Result<()> {
        producer.begin()?;
        self.send_pending(producer)?;

        let offsets = self.checkpoint_positions();
        consumer_loop::commit_transaction(producer, &offsets, consumer.group_metadata()?)?;
        self.has_read = false;
        Ok(())
    }

    fn send_pending(&mut self, producer: &Producer) -> kafka::Result<()> {
        let reject_topic = Pipeline::reject_topic(&self.step.from);
        for Pending { destination, message, time_ms } in self.pending.drain(..) {
            let (topic, partition) = match destination {
                Destination::Output(partition) => (&self.step.to, Some(partition)),
                Destination::Rejects => (&reject_topic, None),
            };
            let headers: Vec<_> =
                message.headers.iter().map(|(name, value)| (&name[..], value.as_deref())).collect();

            producer.send(&OutgoingMessage {
                topic,
                partition,
                key: message.key.as_deref(),
                value: message.value.as_deref(),
                time_ms,
                headers: &headers,
            })?;
        }

        Ok(())
    }

    /// Returns the offset of each input partition, with its state as the metadata.
    fn checkpoint_positions(&mut self) -> BTreeMap<TopicPartition, CommittedOffset> {
        let keys_from = self.cleaner.oldest_remembered_offsets();
        let mut offsets = BTreeMap::new();
        for (partition, position) in &mut self.positions {
            position.keys_from = keys_from.get(partition).copied();
            position.last_commit = Some(LastCommit::now(self.is_continuous));
            let metadata = serde_json::to_string(position).unwrap_or_default();
            let offset = CommittedOffset { offset: position.offset, metadata };
            offsets.insert(TopicPartition::new(&self.step.from, *partition), offset);
        }

        offsets
    }
}

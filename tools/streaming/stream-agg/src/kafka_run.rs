//! Aggregates from Kafka topics to a topic, exactly once. The members of a consumer group share the work.
//!
//! A [`Processor`] is one member. It runs in the [`consumer_loop`], and [`handler`] holds its answers to the loop.
//! [`assign`] restores the state of its partitions, [`messages`] processes them, and [`commit`] ends a transaction.

mod assign;
mod commit;
mod completion;
mod copartition;
mod handler;
mod input_order;
mod messages;
mod output_progress;
mod reader;
mod repeats;
mod resumption;
mod sightings;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use cli::{Answer, Context, Error};
use kafka::{Cluster, Connection, Consumer, Isolation, TopicIdentity, TopicPartition};
use process::StopSignal;
use schema_registry::{Decoder, Encoders};
use topic_messages::consumer_loop::{self, Ending};

use self::reader::MessageReader;
use self::resumption::Resumption;
use self::source::Source;
use crate::counts::Counts;
use crate::job::Job;
use crate::merge::Merger;
use crate::sender::{Failure, ProcessResult, Sender};
use crate::stage::Stage;
use crate::topics::Topics;
use crate::{Args, fingerprint, partitions};

/// Input partitions that share a stage: a single partition or, for a join, those with the same number.
struct Task<'a> {
    stage: Stage<'a>,
    sources: Vec<Source>,
}

/// One member of the consumer group, with its assigned partitions and its open transaction.
struct Processor<'a> {
    job: &'a Job,
    topics: &'a Topics,
    connection: &'a Connection,
    metrics: &'a cli::MetricsArgs,
    stop: &'a StopSignal,
    /// The inputs and the parts topic.
    subscribed_topics: &'a [&'a str],
    cluster: Cluster,
    sender: Sender<'a>,
    fingerprint: String,
    parts_topic: String,
    parts_partition_count: i32,
    /// The end offsets of the input partitions at the start of the run.
    initial_end_offsets: BTreeMap<TopicPartition, i64>,
    /// The input partitions of the whole group, ordered by partition number.
    input_partitions: Vec<TopicPartition>,
    tasks: Vec<Task<'a>>,
    /// The origin of the last message, with its task and source indexes. The next message often has the same
    /// origin.
    last_origin: Option<((usize, i32), (usize, usize))>,
    mergers: BTreeMap<i32, Merger>,
    /// The committed progress of the other members' mergers.
    others_progress: BTreeMap<i32, streaming_records::WindowProgress>,
    /// The partitions of the `GROUP.parts` topic that have had no message since their last end-of-partition
    /// event.
    parts_at_eof: BTreeSet<i32>,
    /// Whether some partitions are assigned neither to this member nor to any other.
    is_assignment_incomplete: bool,
    resumption: Option<Resumption>,
    /// Whether the last commit has kept event times back from the mergers.
    is_watermark_held: bool,
    /// Whether the last batch has left this member at the end that `--until` sets.
    is_batch_at_end: bool,
    counts: Counts,
    /// The counts at the last commit. Messages after it may be read again.
    committed_counts: Counts,
    reader: MessageReader<'a>,
    /// The identities that the inputs and the parts topic had at the start of the run.
    identities: BTreeMap<String, TopicIdentity>,
    uncommitted_messages: u64,
    last_commit_at: Instant,
    /// The time of the last request for the other members' offsets.
    last_group_check_at: Instant,
    /// The start time of the run; `None` once the warning about silent partitions has been logged.
    started_at: Option<Instant>,
}

/// Aggregates until a signal arrives or `--until` is reached. Sets `counts` to the committed counts.
pub(crate) fn run(
    job: &Job,
    args: &Args,
    topics: &Topics,
    connection: &Connection,
    counts: &mut Counts,
) -> cli::Result {
    let stop = StopSignal::on_signals().context("catching signals")?;
    let stop = Arc::new(stop.with_deadline(topics.deadline).context("catching signals")?);
    let stop_signal = Arc::clone(&stop);
    let connection = &connection.clone().with_stop_check(move || stop_signal.is_requested());

    let cluster = connection.cluster().context("asking the brokers")?;
    let input_partitions = partitions::list_inputs(&cluster, job, topics)?;

    let parts_topic = format!("{}.parts", topics.group);
    let parts_partition_count =
        partitions::ensure_parts_topic(connection, &cluster, topics, &parts_topic, &input_partitions)?;
    if args.late.is_none() {
        partitions::ensure_late_topic(connection, &cluster, topics)?;
    }

    let mut topic_names: Vec<_> =
        topics.from.iter().chain(&job.parser.joined_topic).map(|name| &**name).collect();
    let reject_topics = topic_names.iter().filter_map(|name| topics.reject.topic_for(name));
    for name in [topics.to.clone(), topics.late.clone()].into_iter().chain(reject_topics) {
        cluster.wait_for_topic(&name).context(format!("looking for topic {name}"))?;
    }

    let initial_end_offsets = cluster.end_offsets(&input_partitions).context("asking the brokers")?;
    let (decoder, encoders) = connect_registry(args, topics, &stop)?;
    let sender = Sender::open(connection, job, topics, encoders)?;
    topic_names.push(&parts_topic);

    let mut identities = BTreeMap::new();
    for name in &topic_names {
        let identity = cluster.topic_identity(name).context(format!("looking for topic {name}"))?;
        identities.insert((*name).to_owned(), identity);
    }

    let mut resumption = None;
    if let Some(timeout) = topics.idle_timeout {
        let uncommitted_view = connection.cluster_uncommitted().context("asking the brokers")?;
        resumption = Some(Resumption::new(timeout, uncommitted_view));
    }

    let mut consumer = join_group(connection, topics, &topic_names)?;
    let mut processor = Processor {
        job,
        topics,
        connection,
        metrics: &args.metrics,
        stop: &stop,
        subscribed_topics: &topic_names,
        cluster,
        sender,
        fingerprint: fingerprint::group_fingerprint(job, &input_partitions),
        parts_topic: parts_topic.clone(),
        parts_partition_count,
        initial_end_offsets,
        reader: MessageReader::new(job, &input_partitions, decoder),
        input_partitions,
        tasks: Vec::new(),
        last_origin: None,
        mergers: BTreeMap::new(),
        others_progress: BTreeMap::new(),
        parts_at_eof: BTreeSet::new(),
        is_assignment_incomplete: false,
        resumption,
        is_watermark_held: false,
        is_batch_at_end: false,
        counts: Counts::default(),
        committed_counts: Counts::default(),
        identities,
        uncommitted_messages: 0,
        last_commit_at: Instant::now(),
        last_group_check_at: Instant::now(),
        started_at: Some(Instant::now()),
    };

    let ending = consumer_loop::run_in_group(&mut processor, &mut consumer);
    let loop_result = processor.to_answer(ending);
    *counts = processor.committed_counts;
    cli::warn_missing_fields(&processor.reader.parser.expected_fields);

    if topics.until_end && matches!(loop_result, Ok(Answer::Yes)) {
        processor.wait_until_visible()?;
    }
    if loop_result.is_err() {
        // Abort the open transaction. If the broker is unreachable, it aborts the transaction itself.
        let _ = processor.sender.producer.abort();
    }

    loop_result
}

fn join_group(connection: &Connection, topics: &Topics, subscribed_topics: &[&str]) -> cli::Result<Consumer> {
    // Static membership: a member that restarts with the same ID gets its partitions back at once.
    let instance_id = if topics.has_stable_id { Some(&*topics.transactional_id) } else { None };
    Consumer::subscribed(connection, &topics.group, instance_id, Isolation::Committed, subscribed_topics)
        .context("joining the group")
}

/// Returns the decoder of the inputs, if there is a schema registry, and the encoders of the results.
fn connect_registry(
    args: &Args,
    topics: &Topics,
    stop: &Arc<StopSignal>,
) -> cli::Result<(Option<Decoder>, Encoders)> {
    let document = topics.document.as_ref();
    let document_registry = document.and_then(|document| document.kafka.as_ref()?.registry.as_ref());
    let registry = args.registry.connect(document_registry, stop)?;

    let topic = document.and_then(|document| document.topics.get(&topics.to));
    let directory = kafka_options::document_directory(args.pipeline.as_ref());
    let encoders = args.encoding.encoders(registry.as_ref(), &topics.to, topic, directory)?;
    Ok((registry.map(Decoder::new), encoders))
}

impl Processor<'_> {
    /// Converts the end of the loop into the exit status.
    fn to_answer(&self, ending: ProcessResult<Ending>) -> cli::Result {
        match ending {
            Ok(Ending::Finished) => Ok(Answer::Yes),
            Ok(Ending::Stopped) => {
                // Without `--until`, a signal is the normal way to end.
                if self.topics.until_end || self.stop.is_timed_out() {
                    return Err(Error::unavailable("reading", self.stop.reason()));
                }
                Ok(Answer::Yes)
            }
            Err(Failure::Kafka(kafka::Error::Fenced)) => {
                cli::warn_with_hint(
                    format!("fenced: another process writes as {}", self.topics.transactional_id),
                    "each process needs its own --txn-id; a retry would stop the other process",
                );
                Ok(Answer::No)
            }
            Err(Failure::Kafka(error)) => Err(error).context("writing"),
            Err(Failure::Other(error)) => Err(error),
        }
    }

    /// Returns the index of a partition's task, and that of the partition among the task's sources.
    fn find_source(&self, topic: &str, partition: i32) -> Option<(usize, usize)> {
        self.tasks.iter().enumerate().find_map(|(task_index, task)| {
            let is_match = |source: &Source| source.id.partition == partition && source.id.topic == topic;
            task.sources.iter().position(is_match).map(|source_index| (task_index, source_index))
        })
    }

    /// Returns the input partitions that are not assigned to this member.
    fn other_inputs(&self) -> Vec<TopicPartition> {
        let is_other =
            |partition: &&TopicPartition| self.find_source(&partition.topic, partition.partition).is_none();
        self.input_partitions.iter().filter(is_other).cloned().collect()
    }

    /// Discards all uncommitted state and all assigned partitions.
    fn discard_uncommitted(&mut self) {
        self.tasks = Vec::new();
        self.mergers = BTreeMap::new();
        self.parts_at_eof = BTreeSet::new();
        self.last_origin = None;
        self.counts = self.committed_counts;
        self.sender.discard();
    }
}

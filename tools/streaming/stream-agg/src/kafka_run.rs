//! Aggregates from Kafka topics to a topic, exactly once. The members of a consumer group share the work.

mod assign;
mod completion;
mod copartition;
mod input_order;
mod output_progress;
mod reader;
mod repeats;
mod resumption;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error};
use kafka::{
    Cluster, CommittedOffset, Connection, Consumer, Event, Isolation, Message, TopicIdentity, TopicPartition,
};
use process::StopSignal;
use schema_registry::{Decoder, Encoders};
use streaming_records::LastCommit;

use self::reader::MessageReader;
use self::resumption::Resumption;
use self::source::{Activity, Source, SourceMetadata, now_ms};
use crate::fingerprint;
use crate::job::Job;
use crate::merge::{Merger, PartsMessage};
use crate::parse::RowError;
use crate::partitions;
use crate::run::Counts;
use crate::sender::{self, Failure, ProcessResult, Sender};
use crate::stage::{Outcome, Stage};
use crate::topics::Topics;
use crate::{Args, changes};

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
    counts: Counts,
    /// The counts at the last commit. Messages after it may be read again.
    committed_counts: Counts,
    reader: MessageReader<'a>,
    /// The identities that the inputs and the parts topic had at the start of the run.
    identities: BTreeMap<String, TopicIdentity>,
    last_identity_check_at: Instant,
    uncommitted_messages: u64,
    last_commit_at: Instant,
    /// The time of the last request for the other members' offsets.
    last_group_check_at: Instant,
    /// The start time of the run; `None` once the warning about silent partitions has been logged.
    started_at: Option<Instant>,
}

/// The maximum number of messages polled between two checks of the timers.
const MAX_POLL_MESSAGES: u32 = 1000;

/// The time for which a commit waits until this member's mergers have the same watermark.
const MAX_COMMIT_DELAY: Duration = Duration::from_secs(1);

/// The interval at which the topics are checked for new IDs.
const IDENTITY_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The time after which a run without `--until` warns about silent partitions.
const SILENCE_WARNING_DELAY: Duration = Duration::from_mins(1);

/// Aggregates until a signal arrives or `--until` is reached. Sets `counts` to the committed counts.
pub(crate) fn run(
    job: &Job,
    args: &Args,
    topics: &Topics,
    connection: &Connection,
    counts: &mut Counts,
) -> cli::Result {
    let stop = StopSignal::on_signals()
        .and_then(|stop| stop.with_deadline(topics.deadline))
        .context("catching signals")?;
    let stop = Arc::new(stop);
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
        identities.insert(
            (*name).to_owned(),
            cluster.topic_identity(name).context(format!("looking for topic {name}"))?,
        );
    }

    // Static membership: a member that restarts with the same ID gets its partitions back at once.
    let instance_id = if topics.has_stable_id { Some(&*topics.transactional_id) } else { None };
    let join_group = || {
        Consumer::subscribed(connection, &topics.group, instance_id, Isolation::Committed, &topic_names)
            .context("joining the group")
    };
    let resumption = topics
        .idle_timeout
        .map(|timeout| connection.cluster_uncommitted().map(|cluster| Resumption::new(timeout, cluster)));

    let mut consumer = join_group()?;
    let mut processor = Processor {
        job,
        topics,
        connection,
        metrics: &args.metrics,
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
        resumption: resumption.transpose().context("asking the brokers")?,
        is_watermark_held: false,
        counts: Counts::default(),
        committed_counts: Counts::default(),
        identities,
        last_identity_check_at: Instant::now(),
        uncommitted_messages: 0,
        last_commit_at: Instant::now(),
        last_group_check_at: Instant::now(),
        started_at: Some(Instant::now()),
    };

    let loop_result = processor.run_loop(&mut consumer, join_group, &stop);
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

/// Returns the decoder of the inputs, if there is a schema registry, and the encoders of the results.
fn connect_registry(
    args: &Args,
    topics: &Topics,
    stop: &Arc<StopSignal>,
) -> cli::Result<(Option<Decoder>, Encoders)> {
    let document = topics.document.as_ref();
    let registry = args
        .registry
        .connect(document.and_then(|document| document.kafka.as_ref()?.registry.as_ref()), stop)?;
    let topic = document.and_then(|document| document.topics.get(&topics.to));
    let directory = kafka_options::document_directory(args.pipeline.as_ref());
    let encoders = args.encoding.encoders(registry.as_ref(), &topics.to, topic, directory)?;
    Ok((registry.map(Decoder::new), encoders))
}

impl Processor<'_> {
    fn run_loop(
        &mut self,
        consumer: &mut Consumer,
        join_group: impl Fn() -> cli::Result<Consumer>,
        stop: &StopSignal,
    ) -> cli::Result<Answer> {
        loop {
            let poll_result = match self.poll_and_commit(consumer, stop) {
                // The partitions were reassigned, and their new owners redo the uncommitted work.
                Err(Failure::Kafka(kafka::Error::Rebalanced)) => self.abort().map(|()| None),
                poll_result => poll_result,
            };
            match poll_result {
                Ok(None) => {}
                Ok(Some(answer)) => return Ok(answer),
                Err(Failure::Kafka(kafka::Error::Fenced)) if !self.is_replaced(consumer)? => {
                    cli::warn(format!("reading: {}", kafka::REJOIN_MESSAGE));
                    self.discard_uncommitted();
                    *consumer = join_group()?;
                }
                Err(Failure::Kafka(kafka::Error::CoordinatorLost)) if self.reopen_producer()? => {
                    self.restart_assignment(consumer)?;
                }
                Err(Failure::Kafka(kafka::Error::Fenced | kafka::Error::CoordinatorLost)) => {
                    cli::warn_with_hint(
                        format!("fenced: another process writes as {}", self.topics.transactional_id),
                        "each process needs its own --txn-id; a retry would stop the other process",
                    );
                    return Ok(Answer::No);
                }
                Err(Failure::Kafka(error)) => return Err(error).context("writing"),
                Err(Failure::Other(error)) => return Err(error),
            }
        }
    }

    fn poll_and_commit(&mut self, consumer: &Consumer, stop: &StopSignal) -> ProcessResult<Option<Answer>> {
        let mut timeout = Duration::from_millis(20);
        // Process buffered messages without checking the timers.
        for _ in 0..MAX_POLL_MESSAGES {
            let event = match consumer.poll(std::mem::take(&mut timeout)) {
                Err(kafka::Error::Fenced) => return Err(Failure::Kafka(kafka::Error::Fenced)),
                Err(error @ kafka::Error::OffsetOutOfRange(_)) => {
                    self.check_identities()?;
                    return Ok(Err(error).context("reading")?);
                }
                event => event.context("reading")?,
            };

            let Event::Message(message) = event else {
                self.handle_event(consumer, event)?;
                break;
            };
            self.handle_message(&message)?;
            if self.uncommitted_messages >= self.topics.commit_rows {
                break;
            }
        }

        for source in self.tasks.iter_mut().flat_map(|task| &mut task.sources) {
            if std::mem::take(&mut source.has_new_messages) {
                source.last_message_ms = now_ms();
            }
        }
        if stop.is_requested() {
            self.commit(consumer)?;
            if self.topics.until_end || stop.is_timed_out() {
                return Err(Error::unavailable("reading", stop.reason()).into());
            }
            return Ok(Some(Answer::Yes));
        }

        if self.last_identity_check_at.elapsed() >= IDENTITY_CHECK_INTERVAL {
            self.check_identities()?;
            // The closing write reports a failure.
            _ = self.metrics.write(&self.committed_counts.metrics());
            self.last_identity_check_at = Instant::now();
        }

        let delay = if self.are_mergers_apart() { MAX_COMMIT_DELAY } else { Duration::ZERO };
        let is_commit_due = self.uncommitted_messages >= self.topics.commit_rows
            || self.last_commit_at.elapsed() >= self.topics.commit_every + delay;
        let has_reached_end = self.has_reached_end();
        if is_commit_due || has_reached_end {
            let blocking_partitions = if has_reached_end
                || self.started_at.is_some_and(|started_at| started_at.elapsed() > SILENCE_WARNING_DELAY)
            {
                self.blocking_partitions()
            } else {
                Vec::new()
            };
            self.commit(consumer)?;
            self.read_others_progress(consumer);
            self.warn_of_blocking(&blocking_partitions);
        }

        if !has_reached_end || !self.is_done() || !self.are_others_done(consumer)? {
            return Ok(None);
        }
        Ok(Some(Answer::Yes))
    }

    /// Handles end-of-partition and rebalance events.
    fn handle_event(&mut self, consumer: &Consumer, event: Event) -> ProcessResult<()> {
        match event {
            Event::PartitionEof(partition, offset) => self.handle_eof(&partition, offset),
            Event::Assigned(partitions) => self.assign(consumer, &partitions)?,
            Event::Revoked(_) => self.revoke(consumer)?,
            Event::Message(_) | Event::Idle => {}
        }
        Ok(())
    }

    /// Commits, unless the partitions are lost, and releases them. They are released even if the commit fails:
    /// the run may recover from that, and librdkafka does not join the group again before.
    fn revoke(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        let commit_result = if consumer.is_assignment_lost() { self.abort() } else { self.commit(consumer) };
        self.discard_uncommitted();
        let unassign_result = consumer.unassign();
        commit_result?;
        Ok(unassign_result.context("releasing partitions")?)
    }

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

    /// Handles a message of an input topic or of the parts topic.
    fn handle_message(&mut self, message: &Message) -> ProcessResult<()> {
        let origin = message.partition_handle();
        let cached_indexes = self.last_origin.filter(|(last, _)| *last == origin).map(|(_, indexes)| indexes);
        let Some((task_index, source_index)) =
            cached_indexes.or_else(|| self.find_source(message.topic(), message.partition()))
        else {
            return if message.topic() == self.parts_topic {
                self.handle_parts_message(message)
            } else {
                Ok(())
            };
        };

        self.last_origin = Some((origin, (task_index, source_index)));
        let Task { stage, sources } = &mut self.tasks[task_index];
        let source = &mut sources[source_index];
        source.next_offset = message.offset() + 1;
        source.is_at_eof = false;
        source.has_new_messages = true;
        self.uncommitted_messages += 1;

        let Some(outcome) = self.reader.process(source, message, stage)? else { return Ok(()) };

        self.counts.read += 1;
        match outcome {
            Err(RowError::NoRow) => self.counts.skipped += 1,
            Err(RowError::Change(_)) if self.job.skips_changes => self.counts.skipped += 1,
            Err(change @ RowError::Change(_)) => {
                let context = format!("reading {} {}", source.id, message.offset());
                return Err(Error::invalid(context, change).hint(changes::HINT).into());
            }
            Ok(Outcome::Counted) => self.counts.aggregated += 1,
            Ok(Outcome::Duplicate) => self.counts.duplicate += 1,
            Ok(Outcome::Late) => {
                self.counts.late += 1;
                source.dropped.late += 1;
                self.sender.send_copy(&self.topics.late, message, &[])?;
            }
            Err(invalid) => {
                self.counts.rejected += 1;
                source.dropped.rejected += 1;
                let Some(topic) = &self.topics.reject.topic_for(message.topic()) else {
                    let context = format!("reading {} {}", source.id, message.offset());
                    let error = Error::invalid(context, invalid);
                    return Err(error.hint("--reject topic:NAME keeps bad rows and continues").into());
                };

                let offset = message.offset().to_string();
                let partition = message.partition().to_string();
                let (field, reason) = match &invalid {
                    RowError::Field { field, reason } => (Some(field.as_str()), reason.clone()),
                    other => (None, other.to_string()),
                };
                let mut headers: Vec<(&[u8], Option<&[u8]>)> = vec![
                    (b"error", Some(reason.as_bytes())),
                    (b"topic", Some(message.topic().as_bytes())),
                    (b"partition", Some(partition.as_bytes())),
                    (b"offset", Some(offset.as_bytes())),
                ];
                headers.extend(field.map(|field| (&b"field"[..], Some(field.as_bytes()))));
                self.sender.send_copy(topic, message, &headers)?;
            }
        }

        Ok(())
    }

    /// Handles a message of the `GROUP.parts` topic: a partial aggregate, a watermark update or a snapshot
    /// chunk.
    fn handle_parts_message(&mut self, message: &Message) -> ProcessResult<()> {
        let Some(merger) = self.mergers.get_mut(&message.partition()) else { return Ok(()) };
        self.parts_at_eof.remove(&message.partition());
        self.uncommitted_messages += 1;

        let partition = TopicPartition::new(&self.parts_topic, message.partition());
        let message_value = message.value().unwrap_or_default();
        let sender = std::cell::RefCell::new(&mut self.sender);
        merger.process(
            &partition,
            message.offset(),
            message_value,
            &mut |row| sender.borrow_mut().send_row(row, false),
            &mut |row| sender.borrow_mut().send_row(row, true),
        )?;
        self.sender.check()
    }

    fn handle_eof(&mut self, partition: &TopicPartition, offset: i64) {
        if partition.topic == self.parts_topic {
            if let Some(merger) = self.mergers.get_mut(&partition.partition) {
                self.parts_at_eof.insert(partition.partition);
                merger.next_offset = merger.next_offset.max(offset);
            }
        } else if let Some((task_index, source_index)) =
            self.find_source(&partition.topic, partition.partition)
        {
            let source = &mut self.tasks[task_index].sources[source_index];
            source.is_at_eof = true;
            source.next_offset = source.next_offset.max(offset);
        }
    }

    /// Aborts the open transaction and discards its work.
    fn abort(&mut self) -> ProcessResult<()> {
        self.discard_uncommitted();
        self.sender.producer.abort().map_err(Failure::Kafka)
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

    /// Aborts the open transaction, and checks whether a later process has taken over the transactional ID.
    fn is_replaced(&mut self, consumer: &Consumer) -> cli::Result<bool> {
        let partition = TopicPartition::new(&self.parts_topic, 0);
        match consumer.group_metadata().and_then(|group| self.sender.producer.is_replaced(&partition, group))
        {
            Err(kafka::Error::CoordinatorLost) => Ok(!self.reopen_producer()?),
            result => result.context("writing"),
        }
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

    /// Reads the messages of an aborted transaction again.
    fn restart_assignment(&mut self, consumer: &Consumer) -> cli::Result<()> {
        cli::verbose("committing: no group coordinator within the time limit: starting again");
        if self.is_unassigned() {
            return Ok(());
        }
        let sources = self.tasks.iter().flat_map(|task| &task.sources).map(|source| source.id.clone());
        let parts_partitions =
            self.mergers.keys().map(|number| TopicPartition::new(&self.parts_topic, *number));
        let assigned_partitions: Vec<_> = sources.chain(parts_partitions).collect();
        self.discard_uncommitted();
        self.assign(consumer, &assigned_partitions)
    }

    /// Advances the event time of the partitions that are read to their end.
    fn observe_ends(&mut self) {
        let is_finished = self.topics.should_flush && self.are_inputs_read();
        for Task { stage, sources } in &mut self.tasks {
            for source in sources {
                let is_at_end = source.is_at_eof
                    || self.topics.until_end
                        && self.initial_end_offsets.get(&source.id) == Some(&source.next_offset);
                // A writer without marks commits a snapshot at once. A transform does not; if more rows follow, those
                // of closed windows are late.
                let is_complete =
                    source.content.has_only_snapshots || source.is_silent(self.topics.idle_timeout);
                if is_at_end && source.order.has_unmarked_snapshot_ended(is_complete) {
                    source.end_snapshot(source.next_offset, stage);
                }
                source.is_finished |= is_finished;
            }
        }
    }

    /// Commits the accumulated partial aggregates, the watermarks and the offsets in one transaction.
    fn commit(&mut self, consumer: &Consumer) -> ProcessResult<()> {
        self.reader.parser.expected_fields.check_sample().context("reading")?;
        self.last_commit_at = Instant::now();
        self.uncommitted_messages = 0;

        let mut offsets = BTreeMap::new();
        // Send all partial aggregates before any watermark, so that no window closes before those read with
        // that watermark arrive.
        for Task { stage, .. } in &mut self.tasks {
            stage.expire();
            stage.warn_of_future_rows();
            stage
                .engine
                .drain_partials(&mut |key, part| self.sender.send_part(&self.parts_topic, key, &part));
        }

        self.observe_ends();
        let last_commit = Some(LastCommit::now(!self.topics.until_end));
        self.is_watermark_held =
            self.has_news() && self.resume_partitions(consumer).context("looking for new messages")?;

        for Task { stage, sources } in &mut self.tasks {
            for source in sources {
                let latest_us = stage.engine.latest_us(source.stage_index);
                let status = if self.is_watermark_held {
                    source.holding_messages()
                } else {
                    source.status_messages(latest_us, self.topics.idle_timeout)
                };
                if status != source.last_status {
                    for message in &status {
                        for partition in 0..self.parts_partition_count {
                            self.sender.send(&self.parts_topic, Some(partition), None, &message.encode());
                        }
                    }
                } else if source.next_offset == source.committed_offset {
                    continue;
                }

                source.set_status(status);
                source.committed_offset = source.next_offset;
                let source_metadata = SourceMetadata {
                    topic: self.identities.get(&source.id.topic).cloned().unwrap_or_default(),
                    parts_topic: self.identities.get(&self.parts_topic).cloned().unwrap_or_default(),
                    order: source.order,
                    dropped: source.dropped,
                    earliest_us: source.earliest_us,
                    snapshot_since_ms: source.snapshot_since_ms,
                    last_commit,
                    snapshot_offsets: source.repeats.as_ref().map(|repeats| repeats.offsets().clone()),
                    is_idle: source.activity != Activity::Active,
                    ..source.checkpoint_metadata(&self.fingerprint, latest_us, stage)
                };
                let metadata = serde_json::to_string(&source_metadata).unwrap_or_default();
                offsets.insert(source.id.clone(), CommittedOffset { offset: source.next_offset, metadata });
            }
        }

        self.finish_results();
        let mut delete_before = BTreeMap::new();
        for (number, merger) in &mut self.mergers {
            let partition = TopicPartition::new(&self.parts_topic, *number);
            if let Some(snapshot) = merger.snapshot_if_due() {
                for chunk in PartsMessage::snapshot_chunks(merger.metadata.replay_from, &snapshot) {
                    self.sender.send(&self.parts_topic, Some(*number), None, &chunk.encode());
                }
                delete_before.insert(partition.clone(), merger.metadata.replay_from);
            }
            if merger.next_offset != merger.committed_offset {
                merger.committed_offset = merger.next_offset;
                merger.metadata.last_commit = last_commit;
                let metadata = serde_json::to_string(&merger.metadata).unwrap_or_default();
                offsets.insert(partition, CommittedOffset { offset: merger.next_offset, metadata });
            }
        }

        self.sender.check()?;
        self.counts.rows += std::mem::take(&mut self.sender.row_count);
        if self.sender.late_row_count > 0 {
            cli::warn(format!(
                "{} results lack the rows of a partition that was idle",
                self.sender.late_row_count
            ));
        }

        self.counts.late_rows += std::mem::take(&mut self.sender.late_row_count);
        if offsets.is_empty() && !self.sender.producer.in_transaction() {
            return Ok(());
        }

        self.sender.producer.begin().map_err(Failure::Kafka)?;
        let group = consumer.group_metadata().map_err(Failure::Kafka)?;
        self.sender.producer.send_offsets(&offsets, group).map_err(Failure::Kafka)?;
        self.sender.producer.commit().map_err(Failure::Kafka)?;
        self.committed_counts = self.counts;

        if !delete_before.is_empty() {
            // The messages before a snapshot are never replayed. They remain if deleting is not permitted.
            let delete_result =
                self.connection.admin().and_then(|admin| admin.delete_records(&delete_before));
            if let Err(error) = delete_result {
                cli::verbose(format!("finished parts remain in {}: {error}", self.parts_topic));
            }
        }
        Ok(())
    }
}

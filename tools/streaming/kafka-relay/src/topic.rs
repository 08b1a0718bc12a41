//! Relays messages from a topic to standard output or to another topic.
//!
//! This file holds the main loop and the conditions that end it. [`poll`] forwards messages, [`assign`]
//! handles partition assignment and start offsets, and [`commit`] commits offsets and transactions. The
//! state types are in [`partition`] and [`lifecycle`].

mod assign;
mod commit;
mod lifecycle;
mod partition;
mod poll;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka::{Cluster, Consumer, Isolation, TopicIdentity};
use process::StopSignal;

use self::lifecycle::{Assignment, CommitTimer, Interval, PendingCounts};
use self::partition::Partition;
use crate::codec::Codec;
use crate::job::{Endpoint, Job, Until};
use crate::output::Output;
use crate::progress::{Progress, RateLimiter, RelayError, Result, map_kafka_error};
use crate::rejects::Rejects;
use crate::target::Target;

/// The interval at which the topic is checked for a new ID and, without a group, for new partitions.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);

/// The minimum time between two requests for the offsets of the group's other members.
const GROUP_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The time that the brokers have to tell whether a silent topic has messages.
const STALL_QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The time that a poll may block when no message is buffered.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// Relays messages until `--until` is reached, a signal arrives or an error occurs.
pub(crate) fn relay(
    job: &Job,
    topic: &str,
    stop: &StopSignal,
    progress: &mut Progress,
    output: &mut Output,
) -> Result<()> {
    let context = format!("reading topic {topic}");
    let cluster = job.connection.cluster().map_err(map_kafka_error(&context))?;
    let partition_ids = cluster.wait_for_topic(topic).map_err(map_kafka_error(&context))?.topic_partitions();
    let identity = cluster.topic_identity(topic).map_err(map_kafka_error(&context))?;
    let end_offsets = match job.until {
        None | Some(Until::Count(_)) => None,
        Some(Until::End) => {
            Some(cluster.settled_end_offsets(&partition_ids).map_err(map_kafka_error(&context))?)
        }
        Some(Until::Timestamp(time_ms)) => {
            Some(cluster.offsets_for_time(&partition_ids, time_ms).map_err(map_kafka_error(&context))?)
        }
    };

    let target = match &job.to {
        Endpoint::Pipe => None,
        Endpoint::Topic(name) => Some(Target::open(job, name)?),
    };
    let rejects = Rejects::open(job.reject.as_ref())?;
    let consumer = open_consumer(job, topic).map_err(map_kafka_error(&context))?;
    let partitions = partition_ids.iter().map(|id| {
        let end_offset = end_offsets.as_ref().and_then(|offsets| offsets.get(id).copied());
        Partition::new(id.clone(), end_offset)
    });
    let mut relay = Relay {
        job,
        context,
        stop,
        cluster,
        topic,
        identity,
        consumer,
        partitions: partitions.collect(),
        initial_partition_count: partition_ids.len(),
        target,
        codec: job.codec.clone(),
        rejects,
        progress,
        output,
        rate_limiter: RateLimiter::new(job.rate),
        writer: message::Writer::default(),
        json_line: Vec::new(),
        pending_counts: PendingCounts::default(),
        assignment: Assignment::Initial,
        commit_timer: CommitTimer::start(),
        last_activity_at: Instant::now(),
        has_stall_query_failed: false,
        group_check: Interval::new(GROUP_CHECK_INTERVAL),
        discovery: Interval::new(DISCOVERY_INTERVAL),
    };

    if job.group.is_none() {
        relay.assign(&partition_ids)?;
    }

    let relay_result = relay.run_until_replaced();
    let relay_result = relay.finish(relay_result);
    if let Some(target) = &relay.target {
        relay.progress.produced_ranges = target.delivered();
    }

    relay.rejects.flush()?;
    if relay_result.is_ok() && relay.partitions.iter().any(Partition::is_assigned) && job.group.is_some() {
        relay.consumer.leave();
    }
    relay_result
}

fn open_consumer(job: &Job, topic: &str) -> kafka::Result<Consumer> {
    match &job.group {
        Some(group) => {
            let instance_id = job.txn_id.as_deref();
            Consumer::subscribed(&job.connection, group, instance_id, Isolation::Committed, &[topic])
        }
        None => Consumer::assigned(
            &job.connection,
            job.progress_group.as_deref(),
            Isolation::Committed,
            &BTreeMap::new(),
        ),
    }
}

/// A consumer of one topic, with the destination of its messages and its uncommitted progress.
struct Relay<'a, 'o> {
    job: &'a Job,
    /// The context that prefixes error messages: `reading topic NAME`.
    context: String,
    stop: &'a StopSignal,
    cluster: Cluster,
    topic: &'a str,
    /// The identity that the topic had when the run started.
    identity: TopicIdentity,
    consumer: Consumer,
    /// All partitions of the topic, indexed by partition number.
    partitions: Vec<Partition>,
    /// The number of partitions that the topic had when the run started.
    initial_partition_count: usize,
    /// The destination topic; `None` if messages go to `output`.
    target: Option<Target>,
    codec: Codec,
    rejects: Rejects,
    progress: &'a mut Progress,
    output: &'a mut Output<'o>,
    rate_limiter: RateLimiter,
    writer: message::Writer,
    /// A reused buffer for one message encoded as JSON.
    json_line: Vec<u8>,
    pending_counts: PendingCounts,
    assignment: Assignment,
    commit_timer: CommitTimer,
    /// The time of the last message, rebalance or rate-limit pause. `--stall-timeout` counts from it.
    last_activity_at: Instant,
    /// Whether nothing has arrived since the brokers failed to tell if there are messages.
    has_stall_query_failed: bool,
    /// Limits how often the offsets of the group's other members are requested.
    group_check: Interval,
    /// Limits how often the topic is checked for a new ID and new partitions.
    discovery: Interval,
}

impl Relay<'_, '_> {
    /// Runs the main loop, and rejoins the group if it fences this run although no other run has taken over.
    fn run_until_replaced(&mut self) -> Result<()> {
        let topic = self.topic;
        loop {
            let loop_result = self.run();
            let (Err(RelayError::Fenced(_)), Some(target)) = (&loop_result, &mut self.target) else {
                return loop_result;
            };
            let group = self.consumer.group_metadata().map_err(map_kafka_error(&self.context))?;
            if target.is_replaced(self.job, &kafka::TopicPartition::new(topic, 0), group)? {
                return loop_result;
            }
            cli::warn(format!("{}: {}", self.context, kafka::REJOIN_MESSAGE));
            self.discard_pending();
            self.await_assignment();
            self.consumer = open_consumer(self.job, topic).map_err(map_kafka_error(&self.context))?;
        }
    }

    fn run(&mut self) -> Result<()> {
        loop {
            if self.has_reached_end()? || self.output.is_closed() {
                return Ok(());
            }

            self.check_interrupted()?;
            if self.is_commit_due() {
                self.commit()?;
            }

            if self.discovery.tick() {
                self.require_same_topic()?;
                // The closing write reports a failure.
                _ = self.job.metrics.write_families(&self.progress.metrics());
                if self.job.group.is_none() {
                    self.assign_new_partitions()?;
                }
            }

            if let Some(delay) = self.rate_limiter.delay() {
                self.stop.sleep(delay);
                self.last_activity_at = Instant::now();
            } else if !self.poll_batch(Duration::ZERO)? {
                // Flush before blocking, so that the reader does not wait for buffered lines.
                self.output.flush()?;
                if !self.poll_batch(POLL_TIMEOUT)? {
                    self.check_stalled()?;
                }
            }
        }
    }

    /// Commits or aborts the pending messages, depending on how the main loop ended.
    fn finish(&mut self, result: Result<()>) -> Result<()> {
        match result {
            Ok(()) => self.commit_or_abort(),
            Err(RelayError::Stopped(reason)) => {
                self.commit_or_abort()?;
                // Without `--until`, a signal is the normal way to end.
                if reason.is_none() && self.job.until.is_none() {
                    Ok(())
                } else {
                    Err(RelayError::Stopped(reason))
                }
            }
            // An invalid message ends the run, but the messages before it are still committed.
            Err(RelayError::Failed(error)) if error.status() == 2 => {
                let _ = self.commit_or_abort();
                Err(error.into())
            }
            Err(ended) => {
                self.try_abort();
                Err(ended)
            }
        }
    }

    /// Fails if a signal has arrived or the deadline has passed.
    fn check_interrupted(&self) -> Result<()> {
        match (self.stop.is_requested(), self.stop.is_timed_out()) {
            (false, _) => Ok(()),
            (true, false) => Err(RelayError::Stopped(None)),
            (true, true) => Err(RelayError::Stopped(Some(self.stop.reason().to_owned()))),
        }
    }

    /// Fails if an expected message or assignment has not arrived within `--stall-timeout`.
    fn check_stalled(&mut self) -> Result<()> {
        let Some(timeout) =
            self.job.stall_timeout.filter(|timeout| self.last_activity_at.elapsed() > *timeout)
        else {
            return Ok(());
        };
        let seconds = timeout.as_secs();
        let reason = match self.partitions.iter().find(|partition| partition.expects_messages()) {
            Some(partition) => format!("nothing received from {} for {seconds} s", partition.id),
            None if self.assignment == Assignment::Active => return self.look_for_messages(),
            None => format!("the group assigned no partitions for {seconds} s"),
        };
        let error = self.consumer.explain(kafka::Error::Other(reason));
        Err(RelayError::Stopped(Some(format!("stalled: {error}"))))
    }

    /// Asks the brokers whether the partitions that were read to their end have messages again. The consumer
    /// alone cannot tell a silent topic from a broker that has stopped responding. Fails if they have not
    /// responded twice in a row.
    fn look_for_messages(&mut self) -> Result<()> {
        let unfinished_partitions = self.assigned_partitions().filter(|partition| !partition.is_done());
        let ids: Vec<_> = unfinished_partitions.map(|partition| partition.id.clone()).collect();
        let connection = self.job.connection.clone().timeout(STALL_QUERY_TIMEOUT);
        let end_offsets = connection.cluster().and_then(|cluster| cluster.end_offsets(&ids));
        let has_failed_before = std::mem::replace(&mut self.has_stall_query_failed, end_offsets.is_err());
        match end_offsets {
            Ok(end_offsets) => {
                for (id, end) in end_offsets {
                    if let Some(partition) = partition::find_partition(&mut self.partitions, id.partition) {
                        partition.record_end(end);
                    }
                }
            }
            Err(error) if has_failed_before => {
                return Err(RelayError::Stopped(Some(format!("stalled: {error}"))));
            }
            Err(_) => {}
        }

        self.last_activity_at = Instant::now();
        Ok(())
    }

    /// Whether the number of messages that `--until` asks for has been read.
    fn has_reached_count(&self) -> bool {
        matches!(self.job.until, Some(Until::Count(count)) if self.progress.read_count + self.pending_counts.read_count >= count)
    }

    /// Whether this consumer and the group's other members have read everything that `--until` asks for.
    fn has_reached_end(&mut self) -> Result<bool> {
        if self.job.until.is_none() {
            return Ok(false);
        }
        if self.has_reached_count() {
            return Ok(true);
        }

        let is_unfinished = |partition: &Partition| {
            partition.end_offset.is_none() || partition.is_assigned() && !partition.is_done()
        };
        if self.assignment != Assignment::Active || self.partitions.iter().any(is_unfinished) {
            return Ok(false);
        }
        if self.partitions.iter().all(Partition::is_assigned) {
            return Ok(true);
        }

        if !self.group_check.tick() {
            return Ok(false);
        }

        let unassigned_ids: Vec<_> =
            self.unassigned_partitions().map(|partition| partition.id.clone()).collect();

        // The other members may be waiting for this consumer's offsets as well.
        self.commit()?;
        // Waiting is safe: if a member has left, the group reassigns its partitions.
        let (offsets, _) = self.start_offsets(&unassigned_ids)?;
        Ok(self.unassigned_partitions().all(|partition| {
            partition.end_offset.is_some_and(|end| offsets.get(&partition.id) >= Some(&end))
        }))
    }

    fn assigned_partitions(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| partition.is_assigned())
    }

    fn unassigned_partitions(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| !partition.is_assigned())
    }
}

//! Relays messages from a topic to standard output or to another topic.
//!
//! [`Relay`] runs in the [`consumer_loop`], and [`handler`] holds its answers to the loop. [`forward`] relays one
//! message, [`assign`] handles partition assignment and start offsets, [`commit`] commits offsets and transactions,
//! and [`ending`] has the conditions that end a run. The state types are in [`partition`] and [`lifecycle`].

mod assign;
mod commit;
mod ending;
mod forward;
mod handler;
mod lifecycle;
mod partition;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use fault::FaultKind;
use kafka::{Cluster, Consumer, Isolation, TopicIdentity, TopicPartition};
use process::StopSignal;
use topic_messages::consumer_loop::{self, Ending, Interval};

use self::lifecycle::{Assignment, CommitTimer, PendingCounts};
use self::partition::Partition;
use crate::codec::Codec;
use crate::job::{Endpoint, Job, Until};
use crate::output::Output;
use crate::progress::{Progress, RateLimiter, RelayError, Result, map_kafka_error};
use crate::rejects::Rejects;
use crate::target::Target;

/// The minimum time between two requests for the offsets of the group's other members.
const GROUP_CHECK_INTERVAL: Duration = Duration::from_millis(200);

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
    let end_offsets = find_end_offsets(job, &cluster, &partition_ids).map_err(map_kafka_error(&context))?;

    let target = match &job.to {
        Endpoint::Pipe => None,
        Endpoint::Topic(name) => Some(Target::open(job, name)?),
    };
    let rejects = Rejects::open(job.reject.as_ref())?;
    let mut consumer = open_consumer(job, topic).map_err(map_kafka_error(&context))?;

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
    };

    if job.group.is_none() {
        relay.assign(&consumer, &partition_ids)?;
    }

    let loop_result = relay.run(&mut consumer);
    let relay_result = relay.finish(&consumer, loop_result);
    if let Some(target) = &relay.target {
        relay.progress.produced_ranges = target.delivered();
    }

    relay.rejects.flush()?;
    if relay_result.is_ok() && relay.partitions.iter().any(Partition::is_assigned) && job.group.is_some() {
        consumer.leave();
    }
    relay_result
}

/// Returns the offsets at which `--until` ends the run, if it sets any.
fn find_end_offsets(
    job: &Job,
    cluster: &Cluster,
    ids: &[TopicPartition],
) -> kafka::Result<Option<BTreeMap<TopicPartition, i64>>> {
    match job.until {
        None | Some(Until::Count(_)) => Ok(None),
        Some(Until::End) => cluster.settled_end_offsets(ids).map(Some),
        Some(Until::Timestamp(time_ms)) => cluster.offsets_for_time(ids, time_ms).map(Some),
    }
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

/// The relay of one topic, with the destination of its messages and its uncommitted progress.
struct Relay<'a, 'o> {
    job: &'a Job,
    /// The context that prefixes error messages: `reading topic NAME`.
    context: String,
    stop: &'a StopSignal,
    cluster: Cluster,
    topic: &'a str,
    /// The identity that the topic had when the run started.
    identity: TopicIdentity,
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
}

impl Relay<'_, '_> {
    /// Runs the loop, unless the run is over before its first message.
    fn run(&mut self, consumer: &mut Consumer) -> Result<()> {
        if self.is_finished(consumer)? {
            return Ok(());
        }
        if self.stop.is_requested() {
            return Err(self.stop_error());
        }

        match consumer_loop::run_in_group(self, consumer)? {
            Ending::Finished => Ok(()),
            Ending::Stopped => Err(self.stop_error()),
        }
    }

    fn stop_error(&self) -> RelayError {
        if self.stop.is_timed_out() {
            RelayError::Stopped(Some(self.stop.reason().to_owned()))
        } else {
            RelayError::Stopped(None)
        }
    }

    /// Commits or aborts the pending messages, depending on how the loop ended.
    fn finish(&mut self, consumer: &Consumer, loop_result: Result<()>) -> Result<()> {
        match loop_result {
            Ok(()) => self.commit_or_abort(consumer),
            Err(RelayError::Stopped(reason)) => {
                self.commit_or_abort(consumer)?;
                // Without `--until`, a signal is the normal way to end.
                if reason.is_none() && self.job.until.is_none() {
                    Ok(())
                } else {
                    Err(RelayError::Stopped(reason))
                }
            }
            // An invalid message ends the run, but the messages before it are still committed.
            Err(RelayError::Failed(error)) if error.kind() == FaultKind::Invalid => {
                let _ = self.commit_or_abort(consumer);
                Err(error.into())
            }
            Err(ended) => {
                self.try_abort();
                Err(ended)
            }
        }
    }

    fn assigned_partitions(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| partition.is_assigned())
    }

    fn unassigned_partitions(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| !partition.is_assigned())
    }
}

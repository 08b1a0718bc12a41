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

use kafka::{Cluster, Consumer, Isolation};
use process::StopSignal;

use self::lifecycle::{Assignment, CommitTimer, Interval, Pending};
use self::partition::Partition;
use crate::job::{Job, Place, Until};
use crate::print::Print;
use crate::progress::{Ended, Pace, Progress, Result, told};
use crate::rejects::Rejects;
use crate::target::Target;

/// The interval at which a consumer without a group checks the topic for new partitions.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);

/// The minimum time between two requests for the offsets of the group's other members.
const GROUP_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The time that a poll may block when no message is buffered.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// Relays messages until `--until` is reached, a signal arrives or an error occurs.
pub(crate) fn relay(
    job: &Job,
    topic: &str,
    stop: &StopSignal,
    progress: &mut Progress,
    print: &mut Print,
) -> Result<()> {
    let doing = format!("reading topic {topic}");
    let cluster = job.connection.cluster().map_err(told(&doing))?;
    let ids = cluster.wait_for_topic(topic).map_err(told(&doing))?.topic_partitions();
    let end_offsets = match job.until {
        None | Some(Until::Count(_)) => None,
        Some(Until::End) => Some(cluster.settled_end_offsets(&ids).map_err(told(&doing))?),
        Some(Until::Since(time_ms)) => Some(cluster.offsets_for_time(&ids, time_ms).map_err(told(&doing))?),
    };
    let target = match &job.to {
        Place::Pipe => None,
        Place::Topic(name) => Some(Target::open(job, name)?),
    };
    let rejects = Rejects::open(job.reject.as_ref())?;
    let consumer = open_consumer(job, topic).map_err(told(&doing))?;
    let partitions = ids.iter().map(|id| {
        let end_offset = end_offsets.as_ref().and_then(|offsets| offsets.get(id).copied());
        Partition::new(id.clone(), end_offset)
    });
    let mut relay = Relay {
        job,
        doing,
        stop,
        cluster,
        consumer,
        partitions: partitions.collect(),
        initial_partition_count: ids.len(),
        target,
        rejects,
        progress,
        print,
        pace: Pace::of(job.rate),
        writer: message::Writer::default(),
        line: Vec::new(),
        pending: Pending::default(),
        assignment: Assignment::Initial,
        commit_timer: CommitTimer::start(),
        last_activity_at: Instant::now(),
        group_check: Interval::new(GROUP_CHECK_INTERVAL),
        discovery: Interval::new(DISCOVERY_INTERVAL),
    };
    if job.group.is_none() {
        relay.assign(&ids)?;
    }
    let result = relay.run_until_replaced(topic);
    let result = relay.finish(result);
    if let Some(target) = &relay.target {
        relay.progress.to = target.delivered();
    }
    relay.rejects.flush()?;
    if result.is_ok() && relay.partitions.iter().any(Partition::is_assigned) && job.group.is_some() {
        relay.consumer.leave();
    }
    result
}

fn open_consumer(job: &Job, topic: &str) -> kafka::Result<Consumer> {
    match &job.group {
        Some(group) => {
            let instance = job.txn_id.as_deref();
            Consumer::subscribed(&job.connection, group, instance, Isolation::Committed, &[topic])
        }
        None => Consumer::assigned(&job.connection, None, Isolation::Committed, &BTreeMap::new()),
    }
}

/// A consumer of one topic, with the destination of its messages and its uncommitted progress.
struct Relay<'a, 'o> {
    job: &'a Job,
    /// The context that prefixes error messages: `reading topic NAME`.
    doing: String,
    stop: &'a StopSignal,
    cluster: Cluster,
    consumer: Consumer,
    /// All partitions of the topic, indexed by partition number.
    partitions: Vec<Partition>,
    /// The number of partitions that the topic had when the run started.
    initial_partition_count: usize,
    /// The destination topic; `None` if messages go to `print`.
    target: Option<Target>,
    rejects: Rejects,
    progress: &'a mut Progress,
    print: &'a mut Print<'o>,
    pace: Pace,
    writer: message::Writer,
    /// A reused buffer for one message encoded as JSON.
    line: Vec<u8>,
    pending: Pending,
    assignment: Assignment,
    commit_timer: CommitTimer,
    /// The time of the last full batch of messages, rebalance or rate-limit pause. `--stall-timeout`
    /// counts from it.
    last_activity_at: Instant,
    /// Limits how often the offsets of the group's other members are requested.
    group_check: Interval,
    /// Limits how often the topic is checked for new partitions.
    discovery: Interval,
}

impl Relay<'_, '_> {
    /// Runs the main loop, and rejoins the group if it fences this run although no other run has taken over.
    fn run_until_replaced(&mut self, topic: &str) -> Result<()> {
        loop {
            let result = self.run();
            let (Err(Ended::Fenced(_)), Some(target)) = (&result, &mut self.target) else { return result };
            let group = self.consumer.group_metadata().map_err(told(&self.doing))?;
            if target.is_replaced(self.job, &kafka::TopicPartition::new(topic, 0), group)? {
                return result;
            }
            cli::warn(format!("{}: {}", self.doing, kafka::REJOIN_MESSAGE));
            self.discard_pending();
            self.await_assignment();
            self.consumer = open_consumer(self.job, topic).map_err(told(&self.doing))?;
        }
    }

    fn run(&mut self) -> Result<()> {
        loop {
            if self.has_reached_end()? || self.print.is_closed() {
                return Ok(());
            }
            self.check_interrupted()?;
            if self.is_commit_due() {
                self.commit()?;
            }
            if self.job.group.is_none() && self.discovery.tick() {
                self.assign_new_partitions()?;
            }
            if let Some(delay) = self.pace.hold() {
                self.stop.sleep(delay);
                self.last_activity_at = Instant::now();
            } else if !self.poll_batch(Duration::ZERO)? {
                // Flush before blocking, so that the reader does not wait for buffered lines.
                self.print.flush()?;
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
            Err(Ended::Stopped(reason)) => {
                self.commit_or_abort()?;
                // Without `--until`, a signal is the normal way to end.
                if reason.is_none() && self.job.until.is_none() {
                    Ok(())
                } else {
                    Err(Ended::Stopped(reason))
                }
            }
            // An invalid message ends the run, but the messages before it are still committed.
            Err(Ended::Failed(error)) if error.status() == 2 => {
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
            (true, false) => Err(Ended::Stopped(None)),
            (true, true) => Err(Ended::Stopped(Some(self.stop.reason().to_owned()))),
        }
    }

    /// Fails if an expected message or assignment has not arrived within `--stall-timeout`.
    fn check_stalled(&self) -> Result<()> {
        let Some(timeout) = self.job.stall.filter(|timeout| self.last_activity_at.elapsed() > *timeout)
        else {
            return Ok(());
        };
        let seconds = timeout.as_secs();
        let reason = match self.partitions.iter().find(|partition| partition.expects_messages()) {
            Some(partition) => format!("nothing received from {} for {seconds} s", partition.id),
            None if self.assignment == Assignment::Active => return Ok(()),
            None => format!("the group assigned no partitions for {seconds} s"),
        };
        let error = self.consumer.explain(kafka::Error::Other(reason));
        Err(Ended::Stopped(Some(format!("stalled: {error}"))))
    }

    /// Whether the number of messages that `--until` asks for has been read.
    fn has_reached_count(&self) -> bool {
        matches!(self.job.until, Some(Until::Count(count)) if self.progress.read + self.pending.read >= count)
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
        let unassigned: Vec<_> = self.unassigned().map(|partition| partition.id.clone()).collect();
        // The other members may be waiting for this consumer's offsets as well.
        self.commit()?;
        // Waiting is safe: if a member has left, the group reassigns its partitions.
        let offsets = self.start_offsets(&unassigned)?;
        Ok(self.unassigned().all(|partition| {
            partition.end_offset.is_some_and(|end| offsets.get(&partition.id) >= Some(&end))
        }))
    }

    fn assigned(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| partition.is_assigned())
    }

    fn unassigned(&self) -> impl Iterator<Item = &Partition> {
        self.partitions.iter().filter(|partition| !partition.is_assigned())
    }
}

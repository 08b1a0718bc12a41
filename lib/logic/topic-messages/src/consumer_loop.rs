//! The loop that consumes topics, and commits what a command has made of their messages.
//!
//! A command implements [`Handler`], and calls [`run`]. Each round of the loop has these steps:
//!
//! 1. Read a batch. The handler calls [`poll_batch`], which passes messages and rebalances back to it.
//! 2. End the run if a signal has arrived.
//! 3. Every ten seconds, check the topics and write the metrics.
//! 4. Commit, if that is due.
//!
//! A run with `--until` ends after the first step or after the last, as the handler chooses.
//!
//! A [`GroupMember`] calls [`run_in_group`] instead, which also recovers from each [`Setback`]. Delivery is exactly
//! once because [`commit_transaction`] commits the output together with the offsets, and because every recovery
//! discards all uncommitted work, which is then read again from the committed offsets.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kafka::{CommittedOffset, Consumer, Event, GroupMetadata, Message, Producer, TopicPartition};

/// The most messages that [`poll_batch`] passes on before the timers are checked again.
const MAX_POLL_MESSAGES: u32 = 1000;

/// The interval between two calls of [`Handler::on_periodic_check`].
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The source of the loop's events: a [`Consumer`], or a simulated one in tests.
pub trait EventSource {
    /// Waits up to `timeout` for the next event.
    fn poll(&self, timeout: Duration) -> kafka::Result<Event<'_>>;
}

impl EventSource for Consumer {
    #[inline]
    fn poll(&self, timeout: Duration) -> kafka::Result<Event<'_>> {
        Consumer::poll(self, timeout)
    }
}

/// A command's part in the loop: what it does with messages, and when it commits and ends.
pub trait Handler<C: EventSource = Consumer> {
    /// The error that ends the loop.
    type Error;

    /// Reads the next batch, by calling [`poll_batch`] as often and with the timeouts that the command needs.
    fn read_batch(&mut self, consumer: &C) -> Result<(), Self::Error>;

    /// Processes a message.
    fn on_message(&mut self, message: &Message) -> Result<Handled, Self::Error>;

    /// Records that a partition has been read to its end. `offset` is past any trailing transaction markers.
    fn on_eof(&mut self, partition: &TopicPartition, offset: i64);

    /// Starts reading the partitions that the group has assigned. Only a member of a group gets this event.
    fn on_assigned(&mut self, _consumer: &C, _partitions: &[TopicPartition]) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Commits, or aborts if the partitions are already lost, and releases all partitions. Only a member of a group
    /// gets this event.
    fn on_revoked(&mut self, _consumer: &C) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Converts an error of the consumer.
    fn poll_error(&self, error: kafka::Error) -> Self::Error;

    /// Whether the run ends with the batch that was just read. The caller of the loop then makes the last commit.
    fn is_finished_before_commit(&mut self, _consumer: &C) -> Result<bool, Self::Error> {
        Ok(false)
    }

    /// Whether a signal has arrived, or the deadline has passed.
    fn is_stop_requested(&self) -> bool;

    /// Makes the last commit of a stopped run, unless the caller of the loop does.
    fn on_stop(&mut self, _consumer: &C) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Checks that the topics are still the same, and writes the metrics.
    fn on_periodic_check(&mut self, _consumer: &C) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Whether this round commits.
    fn is_commit_due(&self) -> bool;

    /// Commits the output and the offsets of all that was read since the last commit.
    fn on_commit_due(&mut self, consumer: &C) -> Result<(), Self::Error>;

    /// Whether the run ends with this round. It is called even if no commit was due.
    fn is_finished_after_commit(&mut self, _consumer: &C) -> Result<bool, Self::Error> {
        Ok(false)
    }
}

/// A handler that shares its partitions with other members of a group, and outlives a [`Setback`].
pub trait GroupMember<C: EventSource = Consumer>: Handler<C> {
    /// Returns the setback that an error stands for; `None` if the error ends the run.
    fn setback(error: &Self::Error) -> Option<Setback>;

    /// Aborts the open transaction, and discards its work and all partitions.
    fn abort(&mut self) -> Result<(), Self::Error>;

    /// Replaces the stuck producer, which aborts its transaction, and reads the uncommitted messages again. Fails
    /// unless it is certain that no later run has the transactional ID, because the new producer would fence that run.
    fn restart_transaction(&mut self, consumer: &C) -> Result<(), Self::Error>;

    /// Aborts the open transaction, and checks whether a later run has taken over the transactional ID.
    fn is_replaced(&mut self, consumer: &C) -> Result<bool, Self::Error>;

    /// Discards all uncommitted work and all partitions, and joins the group with a new consumer.
    fn rejoin(&mut self) -> Result<C, Self::Error>;
}

/// The effect of one message on its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handled {
    /// The message is not for this run, and does not count as an event.
    Ignored,
    /// The message was processed, and the batch takes more.
    Accepted,
    /// The message was processed, and ends the batch.
    BatchFull,
}

/// The reason why the loop has ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The handler has declared the run finished.
    Finished,
    /// A signal has arrived, or the deadline has passed.
    Stopped,
}

/// A failure from which a member of a group may recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setback {
    /// The partitions went to other members in the middle of a transaction.
    Rebalanced,
    /// The group or the brokers have fenced this member. A later run may have replaced it.
    Fenced,
    /// The transaction is stuck, because its producer waits for a coordinator that has left the cluster.
    CoordinatorLost,
}

/// A timer for periodic work.
#[derive(Debug)]
pub struct Interval {
    period: Duration,
    last_tick_at: Instant,
}

impl Interval {
    /// Starts the first period.
    pub fn new(period: Duration) -> Self {
        Self { period, last_tick_at: Instant::now() }
    }

    /// Returns whether a period has elapsed, and starts the next one if so.
    pub fn tick(&mut self) -> bool {
        let has_elapsed = self.last_tick_at.elapsed() >= self.period;
        if has_elapsed {
            self.last_tick_at = Instant::now();
        }
        has_elapsed
    }
}

/// Runs the loop until it is finished or stopped.
///
/// # Errors
/// Fails at the handler's first error. A transaction may then be open.
pub fn run<C: EventSource, H: Handler<C>>(handler: &mut H, consumer: &C) -> Result<Ending, H::Error> {
    run_rounds(handler, consumer, &mut Interval::new(CHECK_INTERVAL))
}

/// Like [`run`], but continues after a [`Setback`]. It replaces `consumer` if the member must join again.
///
/// # Errors
/// Fails with the error that fenced the member if a later run has replaced it, and at any error that is no setback.
pub fn run_in_group<C: EventSource, M: GroupMember<C>>(
    member: &mut M,
    consumer: &mut C,
) -> Result<Ending, M::Error> {
    let mut check_timer = Interval::new(CHECK_INTERVAL);
    loop {
        match run_rounds(member, consumer, &mut check_timer) {
            Ok(ending) => return Ok(ending),
            Err(error) => recover(member, consumer, error)?,
        }
    }
}

fn run_rounds<C: EventSource, H: Handler<C>>(
    handler: &mut H,
    consumer: &C,
    check_timer: &mut Interval,
) -> Result<Ending, H::Error> {
    loop {
        handler.read_batch(consumer)?;
        if handler.is_finished_before_commit(consumer)? {
            return Ok(Ending::Finished);
        }

        if handler.is_stop_requested() {
            handler.on_stop(consumer)?;
            return Ok(Ending::Stopped);
        }

        if check_timer.tick() {
            handler.on_periodic_check(consumer)?;
        }

        if handler.is_commit_due() {
            handler.on_commit_due(consumer)?;
        }
        if handler.is_finished_after_commit(consumer)? {
            return Ok(Ending::Finished);
        }
    }
}

/// Makes a member ready for the next round after an error, or returns the error that ends the run.
fn recover<C: EventSource, M: GroupMember<C>>(
    member: &mut M,
    consumer: &mut C,
    mut error: M::Error,
) -> Result<(), M::Error> {
    if M::setback(&error) == Some(Setback::Rebalanced) {
        // The new owners of the partitions redo the uncommitted work. The abort may meet another setback.
        match member.abort() {
            Ok(()) => return Ok(()),
            Err(abort_error) => error = abort_error,
        }
    }

    match M::setback(&error) {
        Some(Setback::Fenced) => {
            if member.is_replaced(consumer)? {
                return Err(error);
            }
            *consumer = member.rejoin()?;
            Ok(())
        }
        Some(Setback::CoordinatorLost) => member.restart_transaction(consumer),
        Some(Setback::Rebalanced) | None => Err(error),
    }
}

/// Passes the available messages to the handler, and waits up to `timeout` for the first. Any other event ends the
/// batch once it is handled. Returns false if nothing arrived.
///
/// # Errors
/// Fails if the consumer or the handler does.
#[inline]
pub fn poll_batch<C: EventSource, H: Handler<C>>(
    handler: &mut H,
    consumer: &C,
    timeout: Duration,
) -> Result<bool, H::Error> {
    let mut has_messages = false;
    for _ in 0..MAX_POLL_MESSAGES {
        let timeout = if has_messages { Duration::ZERO } else { timeout };
        let event = consumer.poll(timeout).map_err(|error| handler.poll_error(error))?;

        match event {
            Event::Message(message) => match handler.on_message(&message)? {
                Handled::Ignored => {}
                Handled::Accepted => has_messages = true,
                Handled::BatchFull => break,
            },
            Event::Idle => return Ok(has_messages),
            Event::PartitionEof(partition, offset) => {
                handler.on_eof(&partition, offset);
                break;
            }
            Event::Assigned(partitions) => {
                handler.on_assigned(consumer, &partitions)?;
                break;
            }
            Event::Revoked(_) => {
                handler.on_revoked(consumer)?;
                break;
            }
        }
    }

    Ok(true)
}

/// Commits the producer's messages together with the group's offsets. Starts a transaction if none is open.
///
/// # Errors
/// Fails if a message was not delivered, at a [`Setback`], or if the brokers do not respond in time.
pub fn commit_transaction(
    producer: &Producer,
    offsets: &BTreeMap<TopicPartition, CommittedOffset>,
    group: GroupMetadata,
) -> kafka::Result<()> {
    producer.begin()?;
    producer.send_offsets(offsets, group)?;
    producer.commit()
}

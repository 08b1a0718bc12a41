//! Runs the loop against scripted events and failures. Only librdkafka can create a message, so an end-of-partition
//! event stands for the input.

use std::cell::RefCell;
use std::collections::VecDeque;

use kafka::Error;

use super::*;

struct ScriptedConsumer {
    events: RefCell<VecDeque<kafka::Result<Event<'static>>>>,
}

impl ScriptedConsumer {
    fn new(events: impl IntoIterator<Item = kafka::Result<Event<'static>>>) -> Self {
        Self { events: RefCell::new(events.into_iter().collect()) }
    }

    /// Returns a consumer whose partition ends at each of these offsets in turn.
    fn with_ends(offsets: &[i64]) -> Self {
        Self::new(offsets.iter().map(|offset| Ok(Event::PartitionEof(TopicPartition::new("V", 0), *offset))))
    }
}

impl EventSource for ScriptedConsumer {
    fn poll(&self, _timeout: Duration) -> kafka::Result<Event<'_>> {
        self.events.borrow_mut().pop_front().expect("the loop polls beyond the script")
    }
}

/// The committed offset at which a [`Member`] is finished.
const END_OFFSET: i64 = 9;

/// Commits whatever it has read, and records its calls.
#[derive(Default)]
struct Member {
    calls: Vec<&'static str>,
    /// Each of these calls fails once, in this order.
    failures: VecDeque<(&'static str, Error)>,
    next_offset: i64,
    committed_offset: i64,
    is_stop_requested: bool,
    has_successor: bool,
    leaves_last_commit: bool,
}

impl Member {
    fn failing(failures: &[(&'static str, Error)]) -> Self {
        Self { failures: failures.iter().cloned().collect(), ..Self::default() }
    }

    fn call(&mut self, name: &'static str) -> kafka::Result<()> {
        self.calls.push(name);
        match self.failures.pop_front_if(|(failing_call, _)| *failing_call == name) {
            Some((_, error)) => Err(error),
            None => Ok(()),
        }
    }

    /// Runs with a consumer that has one batch before the last one.
    fn run_two_batches(&mut self) -> kafka::Result<Ending> {
        run_in_group(self, &mut ScriptedConsumer::with_ends(&[5, END_OFFSET]))
    }
}

impl Handler<ScriptedConsumer> for Member {
    type Error = Error;

    fn read_batch(&mut self, consumer: &ScriptedConsumer) -> kafka::Result<()> {
        poll_batch(self, consumer, Duration::ZERO)?;
        Ok(())
    }

    fn on_message(&mut self, _message: &Message) -> kafka::Result<Handled> {
        unreachable!("no script has a message")
    }

    fn on_eof(&mut self, _partition: &TopicPartition, offset: i64) {
        self.calls.push("read");
        self.next_offset = offset;
    }

    fn on_assigned(&mut self, _: &ScriptedConsumer, _: &[TopicPartition]) -> kafka::Result<()> {
        self.call("assign")
    }

    fn on_revoked(&mut self, _: &ScriptedConsumer) -> kafka::Result<()> {
        self.call("revoke")
    }

    fn poll_error(&self, error: Error) -> Error {
        error
    }

    fn is_finished_before_commit(&mut self, _: &ScriptedConsumer) -> kafka::Result<bool> {
        Ok(self.leaves_last_commit && self.next_offset == END_OFFSET)
    }

    fn is_stop_requested(&self) -> bool {
        self.is_stop_requested
    }

    fn on_stop(&mut self, _: &ScriptedConsumer) -> kafka::Result<()> {
        self.call("stop")
    }

    fn on_periodic_check(&mut self, _: &ScriptedConsumer) -> kafka::Result<()> {
        self.call("check")
    }

    fn is_commit_due(&self) -> bool {
        self.next_offset != self.committed_offset
    }

    fn on_commit_due(&mut self, _: &ScriptedConsumer) -> kafka::Result<()> {
        self.call("commit")?;
        self.committed_offset = self.next_offset;
        Ok(())
    }

    fn is_finished_after_commit(&mut self, _: &ScriptedConsumer) -> kafka::Result<bool> {
        Ok(self.committed_offset == END_OFFSET)
    }
}

impl GroupMember<ScriptedConsumer> for Member {
    fn setback(error: &Error) -> Option<Setback> {
        match error {
            Error::Rebalanced => Some(Setback::Rebalanced),
            Error::Fenced => Some(Setback::Fenced),
            Error::CoordinatorLost => Some(Setback::CoordinatorLost),
            _ => None,
        }
    }

    fn abort(&mut self) -> kafka::Result<()> {
        self.call("abort")
    }

    fn restart_transaction(&mut self, _: &ScriptedConsumer) -> kafka::Result<()> {
        self.call("restart")
    }

    fn is_replaced(&mut self, _: &ScriptedConsumer) -> kafka::Result<bool> {
        self.call("probe")?;
        Ok(self.has_successor)
    }

    fn rejoin(&mut self) -> kafka::Result<ScriptedConsumer> {
        self.call("rejoin")?;
        Ok(ScriptedConsumer::with_ends(&[END_OFFSET]))
    }
}

#[test]
fn a_batch_ends_at_each_event_that_is_no_message() {
    let consumer = ScriptedConsumer::new([
        Ok(Event::Assigned(Vec::new())),
        Ok(Event::Revoked(Vec::new())),
        Ok(Event::Idle),
    ]);
    let mut member = Member::default();

    for has_event in [true, true, false] {
        assert_eq!(poll_batch(&mut member, &consumer, Duration::ZERO), Ok(has_event));
    }
    assert_eq!(member.calls, ["assign", "revoke"]);
}

#[test]
fn a_round_checks_the_topics_before_it_commits() {
    let consumer = ScriptedConsumer::with_ends(&[END_OFFSET]);
    let mut member = Member::default();

    assert_eq!(run_rounds(&mut member, &consumer, &mut Interval::new(Duration::ZERO)), Ok(Ending::Finished));
    assert_eq!(member.calls, ["read", "check", "commit"]);
}

#[test]
fn a_signal_ends_the_run_after_the_current_batch() {
    let mut member = Member { is_stop_requested: true, ..Member::default() };
    assert_eq!(member.run_two_batches(), Ok(Ending::Stopped));
    assert_eq!(member.calls, ["read", "stop"]);
}

#[test]
fn a_handler_may_leave_the_last_commit_to_the_caller() {
    let mut member = Member { leaves_last_commit: true, ..Member::default() };
    assert_eq!(member.run_two_batches(), Ok(Ending::Finished));
    assert_eq!(member.calls, ["read", "commit", "read"]);
}

#[test]
fn a_rebalance_aborts_the_transaction() {
    let mut member = Member::failing(&[("commit", Error::Rebalanced)]);
    assert_eq!(member.run_two_batches(), Ok(Ending::Finished));
    assert_eq!(member.calls, ["read", "commit", "abort", "read", "commit"]);
}

#[test]
fn a_member_that_is_fenced_in_an_abort_joins_again() {
    let mut member = Member::failing(&[("commit", Error::Rebalanced), ("abort", Error::Fenced)]);
    assert_eq!(member.run_two_batches(), Ok(Ending::Finished));
    assert_eq!(member.calls, ["read", "commit", "abort", "probe", "rejoin", "read", "commit"]);
}

#[test]
fn a_fenced_member_continues_with_a_new_consumer() {
    let mut consumer = ScriptedConsumer::new([Err(Error::Fenced)]);
    let mut member = Member::default();

    assert_eq!(run_in_group(&mut member, &mut consumer), Ok(Ending::Finished));
    assert_eq!(member.calls, ["probe", "rejoin", "read", "commit"]);
}

#[test]
fn a_replaced_member_does_not_join_again() {
    let mut member = Member { has_successor: true, ..Member::failing(&[("commit", Error::Fenced)]) };
    assert_eq!(member.run_two_batches(), Err(Error::Fenced));
    assert_eq!(member.calls, ["read", "commit", "probe"]);
}

#[test]
fn a_lost_coordinator_restarts_the_transaction() {
    let mut member = Member::failing(&[("commit", Error::CoordinatorLost)]);
    assert_eq!(member.run_two_batches(), Ok(Ending::Finished));
    assert_eq!(member.calls, ["read", "commit", "restart", "read", "commit"]);
}

#[test]
fn a_failed_restart_ends_the_run() {
    let mut member = Member::failing(&[("commit", Error::CoordinatorLost), ("restart", Error::Fenced)]);
    assert_eq!(member.run_two_batches(), Err(Error::Fenced));
    assert_eq!(member.calls, ["read", "commit", "restart"]);
}

#[test]
fn an_error_that_is_no_setback_ends_the_run() {
    let mut member = Member::failing(&[("commit", Error::Timeout)]);
    assert_eq!(member.run_two_batches(), Err(Error::Timeout));
    assert_eq!(member.calls, ["read", "commit"]);
}

#[test]
fn a_run_without_a_group_ends_at_a_setback() {
    let consumer = ScriptedConsumer::with_ends(&[5]);
    let mut member = Member::failing(&[("commit", Error::CoordinatorLost)]);
    assert_eq!(run(&mut member, &consumer), Err(Error::CoordinatorLost));
}

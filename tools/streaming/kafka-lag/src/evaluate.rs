//! Computes lag from offsets, and compares it with the limits.

use std::collections::BTreeMap;
use std::time::Duration;

use streaming_records::{Lag, LagState};

use crate::query::Measurement;

/// A group's committed offset in a partition, with the partition's start and end offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionOffsets {
    pub(crate) committed: Option<i64>,
    pub(crate) begin: i64,
    pub(crate) end: i64,
}

impl PartitionOffsets {
    /// Returns the offset at which the group would resume, or `None` if it has nothing left to read.
    pub(crate) fn first_unread_offset(&self) -> Option<i64> {
        let resume_offset = self.committed.unwrap_or(self.begin).max(self.begin);
        if resume_offset < self.end { Some(resume_offset) } else { None }
    }
}

/// The result of reading a partition at the group's first unread offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// The partition was not read, because that was unnecessary or impossible.
    Skipped,
    /// Only transaction markers and aborted messages precede the end of the partition.
    Empty,
    /// A message was found, with its timestamp in milliseconds since the Unix epoch.
    Message(Option<i64>),
}

/// Returns the lag, the age of the oldest unread message in milliseconds, and the group's state.
pub(crate) fn compute_lag(
    offsets: PartitionOffsets,
    probe: Probe,
    now_ms: i64,
) -> (Option<i64>, Option<u64>, LagState) {
    let age_ms = match probe {
        Probe::Message(Some(time)) => Some(u64::try_from(now_ms - time).unwrap_or_default()),
        _ => None,
    };
    let Some(committed) = offsets.committed else { return (None, age_ms, LagState::Uncommitted) };
    let lag = offsets.end - committed;
    if lag < 0 {
        return (None, None, LagState::Ahead);
    }

    if committed < offsets.begin {
        return (Some(lag), age_ms, LagState::Expired);
    }
    match lag {
        // Offsets that hold only markers and aborted messages do not count as lag.
        1.. if probe != Probe::Empty => (Some(lag), age_ms, LagState::Behind),
        _ => (Some(0), None, LagState::CaughtUp),
    }
}

/// The thresholds that raise an alarm when exceeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The maximum number of offsets that a group may be behind.
    pub(crate) max_lag: Option<u64>,
    /// The maximum age of an unread message.
    pub(crate) max_age: Option<Duration>,
    /// The maximum age of a topic's newest message.
    pub(crate) freshness: Option<Duration>,
}

/// Returns a message for each exceeded limit.
pub(crate) fn limit_violations(
    Measurement { records, newest_ages, .. }: &Measurement,
    limits: Limits,
) -> Vec<String> {
    let mut violations = Vec::new();
    let mut lag_by_group: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for record in records {
        let (lag, age) = lag_by_group.entry(&record.group).or_default();
        // Without a committed offset, the whole partition is unread.
        let unread_count = record.lag.unwrap_or(record.end - record.begin);
        *lag += u64::try_from(unread_count).unwrap_or_default();
        *age = (*age).max(record.age_ms.unwrap_or_default());
    }

    for (group, (lag, age)) in lag_by_group {
        if let Some(max) = limits.max_lag.filter(|max| lag > *max) {
            violations.push(format!("group {group} is {lag} messages behind, more than {max}"));
        }
        if limits.max_age.is_some_and(|max| Duration::from_millis(age) > max) {
            violations.push(format!("the oldest unread message of group {group} is {} s old", age / 1000));
        }
    }

    for (topic, &newest_age_ms) in newest_ages {
        match (limits.freshness, newest_age_ms) {
            (Some(max), Some(age)) if Duration::from_millis(age) > max => {
                violations.push(format!("the newest message of {topic} is {} s old", age / 1000));
            }
            (Some(_), None) => violations.push(format!("{topic} is empty")),
            _ => {}
        }
    }
    violations
}

/// Returns a message for each partition that is expired or ahead. These mean lost messages, so they are
/// reported regardless of the limits.
pub(crate) fn data_loss_warnings(records: &[Lag]) -> Vec<String> {
    let describe_loss = |record: &Lag| {
        let Lag { group, topic, partition, committed, begin, end, .. } = record;
        let committed = committed.unwrap_or_default();
        match record.state {
            LagState::Expired => Some(format!(
                "{topic}/{partition}: offsets {committed} to {} were deleted before group {group} read them",
                begin - 1
            )),
            LagState::Ahead => {
                Some(format!("{topic}/{partition}: group {group} is at {committed}, and the end is {end}"))
            }
            _ => None,
        }
    };
    records.iter().filter_map(describe_loss).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(committed: impl Into<Option<i64>>, begin: i64, end: i64) -> PartitionOffsets {
        PartitionOffsets { committed: committed.into(), begin, end }
    }

    #[test]
    fn trailing_transaction_marker_is_not_lag() {
        assert_eq!(compute_lag(offsets(10, 0, 10), Probe::Skipped, 0), (Some(0), None, LagState::CaughtUp));
        assert_eq!(compute_lag(offsets(9, 0, 10), Probe::Empty, 0), (Some(0), None, LagState::CaughtUp));
        let lag_when_behind = compute_lag(offsets(9, 0, 10), Probe::Message(Some(1000)), 3500);
        assert_eq!(lag_when_behind, (Some(1), Some(2500), LagState::Behind));
        assert_eq!(compute_lag(offsets(9, 0, 10), Probe::Skipped, 0), (Some(1), None, LagState::Behind));
    }

    #[test]
    fn distinguishes_expired_ahead_and_uncommitted() {
        assert_eq!(
            compute_lag(offsets(3, 5, 10), Probe::Message(None), 0),
            (Some(7), None, LagState::Expired)
        );
        assert_eq!(compute_lag(offsets(3, 10, 10), Probe::Skipped, 0).2, LagState::Expired);
        assert_eq!(compute_lag(offsets(11, 0, 10), Probe::Skipped, 0), (None, None, LagState::Ahead));
        assert_eq!(
            compute_lag(offsets(None, 0, 10), Probe::Message(Some(5)), 7),
            (None, Some(2), LagState::Uncommitted)
        );

        assert_eq!(offsets(3, 5, 10).first_unread_offset(), Some(5));
        assert_eq!(
            (offsets(None, 5, 5).first_unread_offset(), offsets(10, 0, 10).first_unread_offset()),
            (None, None)
        );
    }

    fn record(group: &str, lag: Option<i64>, age_ms: Option<u64>, newest_age_ms: Option<u64>) -> Lag {
        Lag {
            at: String::new(),
            group: group.to_owned(),
            topic: "V".to_owned(),
            partition: 0,
            committed: lag.map(|lag| 100 - lag),
            begin: 0,
            end: 100,
            lag,
            age_ms,
            newest_age_ms,
            state: LagState::Behind,
        }
    }

    #[test]
    fn lag_limits_apply_per_group_and_freshness_per_topic() {
        let records = [record("a", Some(6), Some(9000), Some(9000)), record("a", Some(5), None, Some(2000))];
        let limit_violations = |records: &[Lag], limits| limit_violations(&records.to_vec().into(), limits);
        let limits = |max, max_age, freshness| Limits {
            max_lag: Some(max),
            max_age: Some(Duration::from_secs(max_age)),
            freshness: Some(Duration::from_secs(freshness)),
        };
        assert_eq!(limit_violations(&records, limits(11, 9, 2)), Vec::<String>::new());

        assert_eq!(
            limit_violations(&records, limits(10, 8, 1)),
            [
                "group a is 11 messages behind, more than 10",
                "the oldest unread message of group a is 9 s old",
                "the newest message of V is 2 s old"
            ]
        );

        assert_eq!(
            limit_violations(
                &[record("b", None, None, None)],
                Limits { max_lag: Some(99), ..Limits::default() }
            )
            .len(),
            1
        );
        assert_eq!(limit_violations(&[record("b", Some(0), None, None)], limits(0, 0, 1)), ["V is empty"]);
    }
}

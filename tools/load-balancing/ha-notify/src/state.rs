//! Tracks each VRRP instance's state and recent transitions, and detects flapping.

use std::str::FromStr;
use std::time::{Duration, SystemTime};

use balancer::keepalived::Event;
use cluster_records::{VrrpEntry, VrrpEvent, VrrpState, VrrpStates};

/// Transitions older than this are dropped from the state file.
const HISTORY_RETENTION: Duration = Duration::from_hours(1);
const MAX_TRANSITIONS: usize = 1000;

/// An instance is flapping once it has `count` transitions within `window`. Parsed from text such as `4/60s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FlapThreshold {
    count: usize,
    window: Duration,
}

impl FromStr for FlapThreshold {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let threshold = text.split_once('/').and_then(|(count, window)| {
            Some(Self { count: count.parse().ok()?, window: values::parse_duration(window)? })
        });
        let is_in_range =
            |flap: &Self| (1..=MAX_TRANSITIONS).contains(&flap.count) && flap.window <= HISTORY_RETENTION;
        threshold.filter(is_in_range).ok_or_else(|| {
            format!("`{text}` is not COUNT/TIME, such as 4/60s, with at most {MAX_TRANSITIONS} changes and one hour")
        })
    }
}

/// Applies an event received at `now` to `states`. Returns its record, with the previous state and the
/// flapping flag.
pub(crate) fn apply_event(
    states: &mut VrrpStates,
    event: &Event,
    flap: FlapThreshold,
    now: SystemTime,
) -> VrrpEvent {
    let time = cli::rfc3339(now).to_string();
    let new_state = resulting_state(event.state);
    let existing_entry =
        states.entries.iter_mut().find(|entry| entry.scope == event.scope && entry.name == event.name);
    let (from, is_flapping) = if let Some(entry) = existing_entry {
        let from = entry.state;
        prune(&mut entry.transitions, now);

        if from != new_state {
            let excess_transitions = (entry.transitions.len() + 1).saturating_sub(MAX_TRANSITIONS);
            entry.transitions.drain(..excess_transitions);
            entry.transitions.push(time.clone());
            entry.since.clone_from(&time);
            entry.state = new_state;
        }

        entry.priority = event.priority;
        let first_of_series = entry.transitions.iter().nth_back(flap.count - 1);
        (Some(from), first_of_series.is_some_and(|timestamp| is_within(flap.window, timestamp, now)))
    } else {
        states.entries.push(VrrpEntry {
            scope: event.scope,
            name: event.name.clone(),
            state: new_state,
            priority: event.priority,
            since: time.clone(),
            transitions: Vec::new(),
        });
        (None, false)
    };

    VrrpEvent {
        time,
        scope: event.scope,
        name: event.name.clone(),
        from,
        to: event.state,
        priority: event.priority,
        flap: is_flapping,
    }
}

/// Returns whether every tracked instance has stopped or was deleted.
pub(crate) fn all_stopped(states: &VrrpStates) -> bool {
    states.entries.iter().all(|entry| is_terminal(entry.state))
}

/// Returns whether `state` is final, so that no further event follows.
pub(crate) fn is_terminal(state: VrrpState) -> bool {
    matches!(state, VrrpState::Stop | VrrpState::Deleted)
}

/// Maps an event's state to the instance's resulting state. Priority events do not change the role.
fn resulting_state(state: VrrpState) -> VrrpState {
    match state {
        VrrpState::MasterRxLowerPri | VrrpState::MasterPriority => VrrpState::Master,
        VrrpState::BackupPriority => VrrpState::Backup,
        other => other,
    }
}

/// Drops the transitions that are too old, and those in the future, which were written before the clock stepped
/// back. That keeps the list in the order of time, so only its ends need a check.
fn prune(transitions: &mut Vec<String>, now: SystemTime) {
    let is_retained = |timestamp: &String| is_within(HISTORY_RETENTION, timestamp, now);

    let end = transitions.iter().rposition(is_retained).map_or(0, |last| last + 1);
    transitions.truncate(end);

    let start = transitions.iter().position(is_retained).unwrap_or_default();
    transitions.drain(..start);
}

/// Returns whether a timestamp is in the period that ends at `now`.
fn is_within(period: Duration, timestamp: &str, now: SystemTime) -> bool {
    let age = values::time::parse_system_time(timestamp).and_then(|time| now.duration_since(time).ok());
    age.is_some_and(|age| age <= period)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLAP_THRESHOLD: FlapThreshold = FlapThreshold { count: 3, window: Duration::from_mins(1) };

    fn time_at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000 + seconds)
    }

    fn replay(states: &mut VrrpStates, events: &[(u64, &str)]) -> Vec<VrrpEvent> {
        let apply = |(seconds, state): &(u64, &str)| {
            let event = Event::from_arguments(["INSTANCE", "VI_1", state, "100"]).unwrap();
            apply_event(states, &event, FLAP_THRESHOLD, time_at(*seconds))
        };
        events.iter().map(apply).collect()
    }

    #[test]
    fn reports_the_previous_state_except_for_the_first_event() {
        let events = replay(
            &mut VrrpStates::default(),
            &[(0, "BACKUP"), (1, "MASTER"), (2, "MASTER_RX_LOWER_PRI"), (3, "FAULT")],
        );
        let previous_states: Vec<_> = events.iter().map(|event| event.from).collect();
        assert_eq!(
            previous_states,
            [None, Some(VrrpState::Backup), Some(VrrpState::Master), Some(VrrpState::Master)]
        );
    }

    #[test]
    fn detects_flapping_and_ignores_repeated_states() {
        let events =
            [(0, "BACKUP"), (1, "MASTER"), (2, "MASTER"), (3, "BACKUP"), (4, "MASTER"), (200, "BACKUP")];
        let flaps: Vec<_> =
            replay(&mut VrrpStates::default(), &events).iter().map(|event| event.flap).collect();
        assert_eq!(flaps, [false, false, false, false, true, false]);
    }

    #[test]
    fn drops_future_transitions_after_the_clock_steps_back() {
        let mut states = VrrpStates::default();
        replay(&mut states, &[(9000, "BACKUP"), (9001, "MASTER"), (9002, "BACKUP")]);
        let later_events = replay(&mut states, &[(0, "MASTER")]);
        assert!(!later_events[0].flap);
        assert_eq!(states.entries[0].transitions.len(), 1);
    }

    #[test]
    fn drops_transitions_older_than_an_hour() {
        let mut states = VrrpStates::default();
        replay(&mut states, &[(0, "BACKUP"), (1, "MASTER"), (3700, "FAULT")]);
        assert_eq!(states.entries[0].transitions.len(), 1);
    }

    #[test]
    fn parses_and_validates_the_flap_threshold() {
        assert_eq!("3/60s".parse(), Ok(FLAP_THRESHOLD));
        for text in ["", "4", "/60s", "4/", "0/60s", "-1/60s", "4/61m", "4/60"] {
            assert!(text.parse::<FlapThreshold>().is_err(), "{text}");
        }
    }
}

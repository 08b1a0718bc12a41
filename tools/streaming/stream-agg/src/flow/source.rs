//! How far a partition was read, and what of it is left beside its offset.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kafka::TopicPartition;
use serde::{Deserialize, Serialize};

use crate::ends::Told;
use crate::stage::Stage;

/// What stands beside the offset of a partition that is read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// What was asked for.
    pub(super) plan: String,
    /// The latest time seen, microseconds since 1970; null before the first row.
    pub(super) latest_us: Option<i64>,
    /// Where to begin to remember rows again, and the latest time up to there.
    pub(super) back: i64,
    pub(super) back_latest_us: Option<i64>,
    /// Whether the input ended here, its windows closed.
    pub(super) over: bool,
    /// When something came from it last, milliseconds since 1970; 0 if nobody knows.
    #[serde(default)]
    pub(super) heard_ms: u64,
}

/// A partition that is read.
pub(super) struct Source {
    pub(super) place: TopicPartition,
    /// Its number among all there are, the same for everybody.
    pub(super) number: usize,
    /// Its number in its lane's stage.
    pub(super) at: usize,
    pub(super) next: i64,
    pub(super) committed: i64,
    /// Its end was seen after the last message.
    pub(super) at_end: bool,
    /// When something came from it last, milliseconds since 1970.
    pub(super) heard_ms: u64,
    /// A message came since.
    pub(super) speaks: bool,
    /// What the ends were told of it.
    pub(super) told: Vec<Told<'static>>,
    pub(super) over: bool,
    /// Offsets that were committed, the latest time before each, the newest time after it.
    pub(super) history: VecDeque<(i64, Option<i64>, i64)>,
}

impl Source {
    /// Whether it was read up to that end. After a crash of a broker it may seem to end earlier for a while.
    pub(super) fn is_read(&self, end: Option<&i64>, idle: Option<Duration>) -> bool {
        // Of one that is silent it has to be known that nothing waits: the others go on without it.
        let settled = self.at_end || !self.is_silent(idle);
        self.over || settled && end.is_none_or(|end| self.next >= *end)
    }

    /// Whether nothing has come from it for so long, be it in earlier runs.
    pub(super) fn is_silent(&self, idle: Option<Duration>) -> bool {
        idle.is_some_and(|idle| u128::from(now_ms().saturating_sub(self.heard_ms)) >= idle.as_millis())
    }

    /// What the ends have to know of it. A silent one tells its latest time as well: it may have
    /// spoken and fallen silent between two commits.
    pub(super) fn standing(&self, latest_us: Option<i64>, idle: Option<Duration>) -> Vec<Told<'static>> {
        if self.over {
            return vec![Told::Saw(self.number, i64::MAX)];
        }
        let saw = latest_us.map(|latest_us| Told::Saw(self.number, latest_us));
        let rests = (self.at_end && self.is_silent(idle)).then_some(Told::Idle(self.number));
        saw.into_iter().chain(rests).collect()
    }

    pub(super) fn progress(&mut self, plan: &str, latest_us: Option<i64>, stage: &Stage) -> Progress {
        if !stage.remembers() {
            let back = self.next;
            return Progress {
                plan: plan.to_owned(),
                latest_us,
                back,
                back_latest_us: latest_us,
                over: self.over,
                heard_ms: self.heard_ms,
            };
        }
        // What came before a segment whose newest row is forgotten is forgotten, too.
        if let Some(last) = self.history.back_mut() {
            last.2 = latest_us.unwrap_or(i64::MIN);
        }
        self.history.push_back((self.next, latest_us, i64::MAX));
        let forgotten_us = stage.forgotten_us();
        while self.history.len() > 1 && self.history[0].2 < forgotten_us {
            self.history.pop_front();
        }
        let (back, back_latest_us, _) = self.history[0];
        let (over, heard_ms) = (self.over, self.heard_ms);
        Progress { plan: plan.to_owned(), latest_us, back, back_latest_us, over, heard_ms }
    }
}

pub(super) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(next: i64) -> Source {
        Source {
            place: TopicPartition::new("V", 0),
            number: 0,
            at: 0,
            next,
            committed: next,
            at_end: true,
            heard_ms: now_ms(),
            speaks: false,
            told: Vec::new(),
            over: false,
            history: VecDeque::new(),
        }
    }

    #[test]
    fn a_partition_that_seems_to_end_too_early_is_not_taken_for_read() {
        assert!(!source(50).is_read(Some(&100), None));
        assert!(source(100).is_read(Some(&100), None));
    }

    #[test]
    fn one_that_was_silent_before_this_run_is_idle_once_it_is_known_to_be_at_its_end() {
        let idle = Some(Duration::from_secs(30));
        let silent = Source { heard_ms: now_ms() - 60_000, ..source(100) };
        assert!(silent.is_silent(idle) && silent.is_read(Some(&100), idle));
        assert!(!source(100).is_silent(idle) && !silent.is_silent(None));
        assert!(!Source { at_end: false, ..silent }.is_read(Some(&100), idle));
    }

    #[test]
    fn a_silent_one_tells_its_latest_time_before_it_is_idle() {
        let idle = Some(Duration::from_secs(30));
        let silent = Source { heard_ms: now_ms() - 60_000, ..source(100) };
        assert_eq!(silent.standing(Some(9), idle), [Told::Saw(0, 9), Told::Idle(0)]);
        assert_eq!(silent.standing(None, idle), [Told::Idle(0)]);
        assert_eq!(source(100).standing(Some(9), idle), [Told::Saw(0, 9)]);
        assert_eq!(Source { over: true, ..silent }.standing(Some(9), idle), [Told::Saw(0, i64::MAX)]);
    }
}

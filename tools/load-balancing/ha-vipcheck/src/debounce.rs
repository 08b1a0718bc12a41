//! Turns the results of single rounds into a verdict that does not flap (`--rise`, `--fall`).

use std::time::{Duration, Instant};

/// Maximum number of consecutive timeouts that are ignored because this process was starved of CPU time.
const MAX_STARVED_RETRIES: u32 = 5;

/// The parts of a round's result that the debouncer needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observation {
    pub(crate) is_healthy: bool,
    pub(crate) started_at: Instant,
    /// Time by which the round exceeded its deadline; `None` if it did not time out.
    pub(crate) overrun: Option<Duration>,
    /// Set if this result decides the verdict without further rounds.
    pub(crate) is_conclusive: bool,
}

/// Action for the watcher to take after a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The verdict stays the same.
    Unchanged,
    /// The verdict changes: `true` is healthy.
    Change(bool),
    /// The result is unreliable, so the round must be repeated at once.
    Retry,
}

/// Changes the verdict only after `rise` good or `fall` bad rounds in a row.
#[derive(Debug)]
pub(crate) struct Debouncer {
    rise: u32,
    fall: u32,
    /// Scheduling delay above which this process counts as starved, and its timeouts as unreliable.
    max_delay: Duration,
    verdict: Option<bool>,
    contrary_rounds: u32,
    /// Start time of the newest round that was counted.
    newest_round_at: Option<Instant>,
    /// Last time that this process woke up more than `max_delay` late.
    starved_at: Option<Instant>,
    starved_retries: u32,
}

impl Debouncer {
    pub(crate) fn new(rise: u32, fall: u32, max_delay: Duration, verdict: Option<bool>) -> Self {
        Self {
            rise,
            fall,
            max_delay,
            verdict,
            contrary_rounds: 0,
            newest_round_at: None,
            starved_at: None,
            starved_retries: 0,
        }
    }

    pub(crate) fn verdict(&self) -> Option<bool> {
        self.verdict
    }

    /// Records that this process woke up `late_by` after its scheduled time.
    pub(crate) fn record_wakeup(&mut self, now: Instant, late_by: Duration) {
        if late_by > self.max_delay {
            self.starved_at = Some(now);
        }
    }

    pub(crate) fn observe(&mut self, observation: Observation) -> Decision {
        if observation.is_conclusive {
            self.newest_round_at = self.newest_round_at.max(Some(observation.started_at));
            return self.set_verdict(observation.is_healthy);
        }

        // Ignore a round that finishes after a newer one: its result is stale.
        if self.newest_round_at.is_some_and(|newest| observation.started_at < newest) {
            return Decision::Unchanged;
        }

        let was_starved = observation.overrun.is_some_and(|overrun| {
            overrun > self.max_delay
                || self.starved_at.is_some_and(|starved_at| starved_at >= observation.started_at)
        });
        if !observation.is_healthy && was_starved && self.starved_retries < MAX_STARVED_RETRIES {
            self.starved_retries += 1;
            return Decision::Retry;
        }

        self.starved_retries = if was_starved { self.starved_retries } else { 0 };
        self.newest_round_at = Some(observation.started_at);
        if self.verdict == Some(observation.is_healthy) {
            self.contrary_rounds = 0;
            return Decision::Unchanged;
        }

        self.contrary_rounds += 1;
        let threshold = match self.verdict {
            None => 1,
            Some(_) if observation.is_healthy => self.rise,
            Some(_) => self.fall,
        };
        if self.contrary_rounds >= threshold {
            self.set_verdict(observation.is_healthy)
        } else {
            Decision::Unchanged
        }
    }

    fn set_verdict(&mut self, ok: bool) -> Decision {
        self.contrary_rounds = 0;
        let previous_verdict = self.verdict.replace(ok);
        if previous_verdict == Some(ok) { Decision::Unchanged } else { Decision::Change(ok) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn new_debouncer(verdict: Option<bool>) -> (Debouncer, Instant) {
        (Debouncer::new(2, 3, 25 * MS, verdict), Instant::now())
    }

    fn round(is_healthy: bool, started_at: Instant) -> Observation {
        Observation { is_healthy, started_at, overrun: None, is_conclusive: false }
    }

    fn timed_out(started_at: Instant, overrun: Duration) -> Observation {
        Observation { overrun: Some(overrun), ..round(false, started_at) }
    }

    #[test]
    fn first_round_decides_without_a_previous_verdict() {
        for ok in [true, false] {
            let (mut debouncer, start) = new_debouncer(None);
            assert_eq!(debouncer.observe(round(ok, start)), Decision::Change(ok));
        }
    }

    #[test]
    fn changes_after_rise_or_fall_consecutive_rounds() {
        let (mut debouncer, start) = new_debouncer(Some(true));
        let mut observe = |ok, n: u32| debouncer.observe(round(ok, start + n * MS));
        assert_eq!(observe(false, 1), Decision::Unchanged);
        assert_eq!(observe(false, 2), Decision::Unchanged);
        assert_eq!(observe(true, 3), Decision::Unchanged);
        assert_eq!(observe(false, 4), Decision::Unchanged);
        assert_eq!(observe(false, 5), Decision::Unchanged);
        assert_eq!(observe(false, 6), Decision::Change(false));
        assert_eq!(observe(true, 7), Decision::Unchanged);
        assert_eq!(observe(true, 8), Decision::Change(true));
    }

    #[test]
    fn conclusive_result_changes_the_verdict_at_once() {
        let (mut debouncer, start) = new_debouncer(Some(true));
        let conclusive_failure = Observation { is_conclusive: true, ..round(false, start) };
        assert_eq!(debouncer.observe(conclusive_failure), Decision::Change(false));
        assert_eq!(debouncer.observe(conclusive_failure), Decision::Unchanged);
    }

    #[test]
    fn ignores_rounds_older_than_the_newest_counted_one() {
        let (mut debouncer, start) = new_debouncer(Some(true));
        debouncer.observe(round(true, start + 100 * MS));
        for _ in 0..9 {
            assert_eq!(debouncer.observe(timed_out(start, Duration::ZERO)), Decision::Unchanged);
        }
    }

    #[test]
    fn retries_starved_timeouts_a_limited_number_of_times() {
        let (mut debouncer, start) = new_debouncer(Some(true));
        assert_eq!(debouncer.observe(timed_out(start, 40 * MS)), Decision::Retry);
        debouncer.record_wakeup(start + 150 * MS, 60 * MS);
        assert_eq!(debouncer.observe(timed_out(start + 100 * MS, MS)), Decision::Retry);
        assert_eq!(
            debouncer.observe(timed_out(start + 200 * MS, MS)),
            Decision::Unchanged,
            "this round was not starved"
        );

        let decisions: Vec<_> =
            (0..12).map(|n| debouncer.observe(timed_out(start + (300 + n) * MS, 40 * MS))).collect();
        assert!(decisions.contains(&Decision::Change(false)), "{decisions:?}");
    }

    #[test]
    fn starvation_does_not_excuse_failures_other_than_timeouts() {
        let (mut debouncer, start) = new_debouncer(Some(true));
        debouncer.record_wakeup(start + 50 * MS, 60 * MS);
        for n in 1..3 {
            assert_eq!(debouncer.observe(round(false, start + n * MS)), Decision::Unchanged);
        }
        assert_eq!(debouncer.observe(round(false, start + 3 * MS)), Decision::Change(false));
    }
}

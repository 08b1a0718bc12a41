//! Decides which claims are due, and what a node reports of its attempts.

use std::mem::discriminant;
use std::time::SystemTime;

use cluster_records::volumes::{Attempt, NodeReport, Outcome};

/// A little less than the interval of the timer that repeats missed backups.
const RETRY_DELAY_S: u64 = 4 * 60;
const MAX_RETRY_DELAY_S: u64 = 3600;
/// A volume that changes during so many backups in a row will change during the next too.
const MAX_CHANGED_ATTEMPTS: u32 = 3;
/// The report is an annotation, and all of a node's must fit into 256 KiB.
const MAX_REPORTED_CLAIMS: usize = 500;
const MAX_REASON_CHARS: usize = 200;

pub(crate) fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// The time from one date of the schedule to the next, in which each claim gets one backup.
#[derive(Clone, Copy)]
pub(crate) struct Round {
    pub(crate) started_at: u64,
    pub(crate) now: u64,
}

impl Round {
    pub(crate) fn is_due(self, last: Option<&Attempt>) -> bool {
        let Some(last) = last else { return true };
        if last.tried_at < self.started_at {
            return true;
        }

        let delay = (RETRY_DELAY_S * u64::from(last.count)).min(MAX_RETRY_DELAY_S);
        let has_waited = self.now.abs_diff(last.tried_at) >= delay;
        match last.outcome {
            Outcome::Saved => false,
            Outcome::Changed(_) => has_waited && last.count < MAX_CHANGED_ATTEMPTS,
            Outcome::Failed(_) => has_waited,
        }
    }
}

/// `is_saved` tells whether a backup was stored, which a failing command after it does not undo.
pub(crate) fn record(
    report: &mut NodeReport,
    uid: &str,
    tried_at: u64,
    mut outcome: Outcome,
    is_saved: bool,
) {
    if let Outcome::Changed(text) | Outcome::Failed(text) = &mut outcome {
        *text = text.chars().take(MAX_REASON_CHARS).collect();
    }

    let last = report.claims.get(uid);
    let count = match last {
        Some(last) if discriminant(&last.outcome) == discriminant(&outcome) => last.count.saturating_add(1),
        _ => 1,
    };
    let saved_at = if is_saved { Some(tried_at) } else { last.and_then(|last| last.saved_at) };
    report.claims.insert(uid.to_owned(), Attempt { tried_at, saved_at, outcome, count });
}

/// Drops the claims that have left this node long ago, and the oldest beyond the limit.
pub(crate) fn trim(report: &mut NodeReport, oldest_kept: u64) {
    let mut times: Vec<_> = report.claims.values().map(|attempt| attempt.tried_at).collect();
    times.sort_unstable();
    let beyond_limit = times.iter().rev().nth(MAX_REPORTED_CLAIMS).map_or(0, |time| time + 1);

    report.claims.retain(|_, attempt| attempt.tried_at >= oldest_kept.max(beyond_limit));
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400;

    /// Returns the times of the attempts in two days, with a run every five minutes and one round a day.
    fn attempts(outcome: &Outcome) -> Vec<u64> {
        let mut report = NodeReport::default();
        let mut times = Vec::new();
        for now in (DAY..3 * DAY).step_by(300) {
            let round = Round { started_at: now - now % DAY, now };
            if round.is_due(report.claims.get("uid")) {
                record(&mut report, "uid", now, outcome.clone(), true);
                times.push(now - DAY);
            }
        }
        times
    }

    #[test]
    fn a_claim_is_backed_up_once_in_a_round() {
        assert_eq!(attempts(&Outcome::Saved), [0, DAY]);
    }

    #[test]
    fn a_volume_that_always_changes_gets_three_attempts_and_then_one_in_each_round() {
        assert_eq!(attempts(&Outcome::Changed("log".into())), [0, 300, 900, DAY]);
    }

    #[test]
    fn a_failure_is_repeated_soon_and_then_every_hour() {
        let times = attempts(&Outcome::Failed("down".into()));
        let gaps: Vec<_> = times.array_windows().map(|[earlier, later]| later - earlier).collect();

        assert_eq!(gaps[0], 300);
        assert_eq!(gaps.iter().max(), Some(&3600));
    }

    #[test]
    fn a_failure_keeps_the_time_of_the_last_backup() {
        let mut report = NodeReport::default();
        record(&mut report, "uid", 10, Outcome::Saved, true);
        record(&mut report, "uid", 20, Outcome::Failed("down".into()), false);

        assert_eq!(report.claims["uid"].saved_at, Some(10));
    }
}

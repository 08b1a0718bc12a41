//! Counts one client's requests, and finds its longest gap.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use cluster_records::{DrillFailedRequest, ObservingClient};

use super::register::{Failure, Operation, Success};
use crate::measure::duration_ms;

/// Further failures of a client are counted, but not listed.
const MAX_LISTED_FAILURES: usize = 10_000;

/// The start of an observation, for converting instants to offsets and to dates.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    started_at: Instant,
    start_time: SystemTime,
}

impl Clock {
    pub(super) fn start() -> Self {
        Self { started_at: Instant::now(), start_time: SystemTime::now() }
    }

    pub(super) fn elapsed(self) -> Duration {
        self.started_at.elapsed()
    }

    fn rfc3339(self, instant: Instant) -> String {
        cli::rfc3339(self.start_time + instant.duration_since(self.started_at)).to_string()
    }
}

pub(super) struct Tally {
    client: String,
    clock: Clock,
    requests: u64,
    retries: u64,
    verified_writes: u64,
    errors: BTreeMap<String, u64>,
    failures: Vec<DrillFailedRequest>,
    last_success_at: Instant,
    longest_gap: Duration,
    longest_gap_started_at: Instant,
}

impl Tally {
    pub(super) fn new(client: &str, clock: Clock) -> Self {
        Self {
            client: client.to_owned(),
            clock,
            requests: 0,
            retries: 0,
            verified_writes: 0,
            errors: BTreeMap::new(),
            failures: Vec::new(),
            last_success_at: clock.started_at,
            longest_gap: Duration::ZERO,
            longest_gap_started_at: clock.started_at,
        }
    }

    pub(super) fn add(
        &mut self,
        operation: Operation,
        started_at: Instant,
        finished_at: Instant,
        result: Result<Success, Failure>,
    ) {
        self.requests += 1;
        // A failure extends the gap too, so that an outage counts even if it outlasts the observation.
        let gap = finished_at.duration_since(self.last_success_at);
        if gap > self.longest_gap {
            self.longest_gap = gap;
            self.longest_gap_started_at = self.last_success_at;
        }

        let failure = match result {
            Ok(success) => {
                self.last_success_at = finished_at;
                self.verified_writes += u64::from(success == Success::Verified);
                return;
            }
            Err(failure) => failure,
        };

        cli::verbose(format!("{}: {failure}", self.client));
        *self.errors.entry(failure.code().to_owned()).or_default() += 1;
        if self.failures.len() < MAX_LISTED_FAILURES {
            self.failures.push(DrillFailedRequest {
                client: self.client.clone(),
                operation: if operation == Operation::Write { "write" } else { "read" }.to_owned(),
                time: self.clock.rfc3339(started_at),
                begun_ms: duration_ms(started_at.duration_since(self.clock.started_at)),
                elapsed_ms: duration_ms(finished_at.duration_since(started_at)),
                error: failure.code().to_owned(),
                why: failure.to_string(),
            });
        }
    }

    pub(super) fn add_retries(&mut self, count: u64) {
        self.retries += count;
    }

    pub(super) fn failures(&self) -> &[DrillFailedRequest] {
        &self.failures
    }

    pub(super) fn summary(&self) -> ObservingClient {
        ObservingClient {
            client: self.client.clone(),
            requests: self.requests,
            failed: self.errors.values().sum(),
            errors: self.errors.clone(),
            retries: self.retries,
            verified_writes: self.verified_writes,
            longest_gap_ms: duration_ms(self.longest_gap),
            longest_gap_time: self.clock.rfc3339(self.longest_gap_started_at),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts reads given as start and end in milliseconds after the epoch, and whether they succeeded.
    fn tally(reads: &[(u64, u64, bool)]) -> Tally {
        let clock = Clock { started_at: Instant::now(), start_time: SystemTime::UNIX_EPOCH };
        let at = |ms| clock.started_at + Duration::from_millis(ms);
        let mut tally = Tally::new("test", clock);
        for &(start, end, is_ok) in reads {
            let result =
                is_ok.then_some(Success::Verified).ok_or(Failure::LostWrite { written: 1, found: None });
            tally.add(Operation::Read, at(start), at(end), result);
        }
        tally
    }

    fn gap(tally: &Tally) -> (String, String) {
        let summary = tally.summary();
        (summary.longest_gap_ms.to_string(), summary.longest_gap_time)
    }

    #[test]
    fn the_gap_spans_the_failures_between_two_successes() {
        let tally =
            tally(&[(0, 10, true), (200, 210, false), (400, 410, false), (600, 650, true), (800, 810, true)]);
        assert_eq!(gap(&tally), ("640".to_owned(), "1970-01-01T00:00:00.010Z".to_owned()));
        let summary = tally.summary();
        assert_eq!((summary.requests, summary.failed, summary.verified_writes), (5, 2, 3));
        assert_eq!(tally.failures()[1].time, "1970-01-01T00:00:00.400Z");
    }

    #[test]
    fn a_slow_success_is_a_gap_but_no_failure() {
        let tally = tally(&[(0, 10, true), (200, 4010, true)]);
        assert_eq!((gap(&tally).0.as_str(), tally.summary().failed), ("4000", 0));
    }

    #[test]
    fn an_outage_at_the_start_or_the_end_is_a_gap() {
        assert_eq!(gap(&tally(&[(0, 900, false), (900, 1000, true)])).0, "1000");
        assert_eq!(gap(&tally(&[(0, 10, true), (200, 5200, false)])).0, "5190");
    }
}

//! Runs a check once, or repeatedly with `--every`.

use std::sync::Arc;
use std::time::{Duration as StdDuration, Instant, SystemTime, UNIX_EPOCH};

use fault::FaultKind;
use process::StopSignal;

use crate::{Answer, Context, Duration, Error, MetricsArgs, Out, Result};

/// The options of commands that run a check once or at an interval.
#[derive(Clone, Debug, clap::Args)]
pub struct WatchArgs {
    /// Repeat at this interval [default: run once]
    #[arg(long, value_name = "TIME")]
    every: Option<Duration>,
    /// Time limit; with --every, for each repetition
    #[arg(long, value_name = "TIME", default_value = "30s")]
    timeout: Duration,
    #[command(flatten)]
    metrics: MetricsArgs,
}

/// The deadline and stop signal of one run, or of one repetition with `--every`.
#[derive(Clone, Debug)]
pub struct RunContext {
    /// The time by which the work must be finished.
    pub deadline: Instant,
    /// The signal that requests an early stop.
    pub stop: Arc<StopSignal>,
}

impl RunContext {
    /// Creates a context that expires after `timeout`, and starts catching termination signals.
    ///
    /// # Errors
    /// Fails if the signal handlers cannot be installed.
    pub fn with_timeout(timeout: StdDuration) -> Result<Self> {
        let stop = StopSignal::on_signals().context("catching signals")?;
        Ok(Self { deadline: Instant::now() + timeout, stop: Arc::new(stop) })
    }
}

/// The counts of checks and their outcomes, for [`MetricsArgs`].
#[derive(Clone, Copy, Debug, Default)]
struct CheckCounts {
    total: u32,
    errors: u32,
    failures: u32,
    /// The time of the last check that completed without an error. It goes stale if the target is
    /// unreachable.
    last_response_at: Option<SystemTime>,
}

impl WatchArgs {
    /// Whether `--every` is given.
    pub fn is_repeated(&self) -> bool {
        self.every.is_some()
    }

    /// Runs `check` once and returns its answer.
    ///
    /// With `--every`, repeats it until a signal arrives or standard output is closed, and then returns yes;
    /// the records hold the results. A retryable error (status 3) is logged and the loop continues; a
    /// permanent one (status 2) ends it.
    ///
    /// # Errors
    /// Returns the error of the single check, or with `--every` the first permanent error.
    pub fn run(&self, out: &mut Out, mut check: impl FnMut(&RunContext, &mut Out) -> Result) -> Result {
        let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
        let mut counts = CheckCounts::default();
        loop {
            let started_at = Instant::now();
            let ctx = RunContext { deadline: started_at + *self.timeout, stop: Arc::clone(&stop) };
            let check_result = check(&ctx, out);
            counts.record(&check_result);

            let written = self.write_metrics(&counts);
            let Some(every) = self.every else { return written.and(check_result) };
            written.or_else(crate::skip_metrics)?;
            match check_result {
                _ if stop.is_requested() || out.is_closed() => return Ok(Answer::Yes),
                Err(error) if error.kind() == FaultKind::Invalid => return Err(error),
                Err(error) => crate::warn(error.to_string()),
                Ok(_) => {}
            }

            out.flush()?;
            if stop.sleep(time_until_next_check(*every, started_at.elapsed())) || out.is_closed() {
                return Ok(Answer::Yes);
            }
        }
    }

    fn write_metrics(&self, counts: &CheckCounts) -> Result<()> {
        let last_response_at = counts.last_response_at.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        self.metrics.write(&[
            ("bareplane_checks_total", "Checks made.", f64::from(counts.total)),
            ("bareplane_checks_unanswered_total", "Checks without an answer.", f64::from(counts.errors)),
            ("bareplane_checks_failed_total", "Checks that failed.", f64::from(counts.failures)),
            (
                "bareplane_last_response_timestamp_seconds",
                "Time of the last answered check.",
                last_response_at.unwrap_or_default().as_secs_f64(),
            ),
        ])
    }
}

impl CheckCounts {
    fn record(&mut self, check_result: &std::result::Result<Answer, Error>) {
        self.total += 1;
        match check_result {
            Ok(answer) => {
                self.failures += u32::from(*answer == Answer::No);
                self.last_response_at = Some(SystemTime::now());
            }
            Err(_) => self.errors += 1,
        }
    }
}

/// Returns the rest of the interval, shortened by up to 5 % of jitter so that many watchers do not send
/// requests together. It is zero if the check took longer than the interval.
fn time_until_next_check(every: StdDuration, elapsed: StdDuration) -> StdDuration {
    let interval = every.mul_f64(0.9) + process::backoff_delay(every / 10, every / 10, 1);
    interval.saturating_sub(elapsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_includes_the_time_of_the_check() {
        let second = StdDuration::from_secs(1);
        for _ in 0..50 {
            let wait_time = time_until_next_check(second, StdDuration::from_millis(300));
            assert!(
                wait_time >= StdDuration::from_millis(650) && wait_time <= StdDuration::from_millis(700),
                "{wait_time:?}"
            );
        }
        assert_eq!(time_until_next_check(second, 2 * second), StdDuration::ZERO);
    }

    #[test]
    fn only_an_answered_check_updates_the_timestamp() {
        let mut counts = CheckCounts::default();
        counts.record(&Err(Error::unavailable("asking", "refused")));
        assert!(counts.last_response_at.is_none());
        counts.record(&Ok(Answer::No));
        assert!(
            counts.last_response_at.is_some() && (counts.total, counts.errors, counts.failures) == (2, 1, 1)
        );
    }
}

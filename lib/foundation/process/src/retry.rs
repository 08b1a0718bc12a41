//! The retry loop: limits, backoff, a server's `Retry-After`, and stop requests.

use std::ops::Deref;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};

use crate::{StopSignal, backoff_delay};

/// The longest `Retry-After` that is waited for if no time limit is set.
const MAX_RETRY_AFTER: Duration = Duration::from_mins(1);

/// The reason that no further attempt is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryEnd {
    /// All attempts have failed.
    NoAttemptsLeft,
    /// The delay would last beyond the deadline or the timeout.
    NoTimeLeft,
    /// A stop was requested.
    Stopped,
}

/// The retries of one operation: their limits, and the failures so far.
///
/// [`Retry::run`] repeats a closure. A loop that does more between attempts calls [`Retry::after`] or
/// [`Retry::wait`] after each failure, and [`Retry::reset`] after progress. Without limits, it never gives up.
///
/// ```
/// use std::time::Duration;
/// let retry = process::Retry::new(Duration::from_millis(200), Duration::from_secs(5)).max_attempts(3);
/// assert!(retry.run(|| std::fs::metadata("/")).is_ok());
/// ```
#[derive(Clone, Debug)]
pub struct Retry<S = Arc<StopSignal>> {
    initial_delay: Duration,
    max_delay: Duration,
    max_attempts: u32,
    deadline: Option<Instant>,
    timeout: Option<Duration>,
    stop: Option<S>,
    failures: u32,
    last_progress_at: Instant,
}

impl Retry {
    /// Creates retries whose delay doubles from `initial_delay` to `max_delay`, as in [`backoff_delay`].
    pub fn new(initial_delay: Duration, max_delay: Duration) -> Self {
        Self {
            initial_delay,
            max_delay,
            max_attempts: u32::MAX,
            deadline: None,
            timeout: None,
            stop: None,
            failures: 0,
            last_progress_at: Instant::now(),
        }
    }

    /// Gives up on a stop request, also during a delay. `stop` is a reference or an `Arc`.
    pub fn stop<S: Deref<Target = StopSignal>>(self, stop: S) -> Retry<S> {
        let Self {
            initial_delay,
            max_delay,
            max_attempts,
            deadline,
            timeout,
            failures,
            last_progress_at,
            ..
        } = self;
        let stop = Some(stop);
        Retry { initial_delay, max_delay, max_attempts, deadline, timeout, stop, failures, last_progress_at }
    }
}

impl<S: Deref<Target = StopSignal>> Retry<S> {
    /// Limits the attempts without progress, the first one included.
    #[must_use]
    pub fn max_attempts(self, max_attempts: u32) -> Self {
        Self { max_attempts, ..self }
    }

    /// Starts no attempt after `deadline`.
    #[must_use]
    pub fn deadline(self, deadline: Instant) -> Self {
        Self { deadline: Some(deadline), ..self }
    }

    /// Starts no attempt later than `timeout` after the creation or the last [`Retry::reset`].
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Repeats `operation` while its error is [`FaultKind::Unavailable`].
    ///
    /// # Errors
    /// Returns the error of the last attempt.
    pub fn run<T, E: Fault>(self, operation: impl FnMut() -> Result<T, E>) -> Result<T, E> {
        self.run_if(|error: &E| error.kind() == FaultKind::Unavailable, operation)
    }

    /// Repeats `operation` while `is_retryable` accepts its error.
    ///
    /// # Errors
    /// Returns the error of the last attempt.
    pub fn run_if<T, E: Fault>(
        mut self,
        mut is_retryable: impl FnMut(&E) -> bool,
        mut operation: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        loop {
            match operation() {
                Err(error) if is_retryable(&error) && self.wait(error.retry_after()).is_ok() => {}
                result => return result,
            }
        }
    }

    /// Counts a failed attempt, and sleeps before the next one.
    ///
    /// # Errors
    /// Returns `error` if it is permanent or no retry is left.
    pub fn after<E: Fault>(&mut self, error: E) -> Result<(), E> {
        if error.kind() == FaultKind::Invalid {
            return Err(error);
        }
        self.wait(error.retry_after()).map_err(|_| error)
    }

    /// Counts a failed attempt, and sleeps for the server's `retry_after`, or else for the backoff delay.
    ///
    /// # Errors
    /// Fails if no retry is left, without sleeping, or if a stop is requested.
    pub fn wait(&mut self, retry_after: Option<Duration>) -> Result<(), RetryEnd> {
        let delay = self.next_delay(retry_after)?;
        match &self.stop {
            Some(stop) if stop.sleep(delay) => return Err(RetryEnd::Stopped),
            Some(_) => {}
            None => thread::sleep(delay),
        }
        Ok(())
    }

    /// Like [`Retry::wait`], but returns the delay, for a caller that waits in its own way.
    ///
    /// # Errors
    /// Fails if no retry is left or a stop was requested.
    pub fn next_delay(&mut self, retry_after: Option<Duration>) -> Result<Duration, RetryEnd> {
        self.failures = self.failures.saturating_add(1);
        if self.failures >= self.max_attempts {
            return Err(RetryEnd::NoAttemptsLeft);
        }
        if self.stop.as_ref().is_some_and(|stop| stop.is_requested()) {
            return Err(RetryEnd::Stopped);
        }

        let delay =
            retry_after.unwrap_or_else(|| backoff_delay(self.initial_delay, self.max_delay, self.failures));
        let has_time = match self.remaining_time() {
            Some(remaining_time) => delay < remaining_time,
            None => retry_after.is_none_or(|delay| delay <= MAX_RETRY_AFTER),
        };
        if has_time { Ok(delay) } else { Err(RetryEnd::NoTimeLeft) }
    }

    /// Restarts the attempts, the backoff and the timeout, after progress.
    pub fn reset(&mut self) {
        self.failures = 0;
        self.last_progress_at = Instant::now();
    }

    /// Returns the number of failed attempts since the last progress.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Returns the time since the last progress.
    pub fn elapsed(&self) -> Duration {
        self.last_progress_at.elapsed()
    }

    fn remaining_time(&self) -> Option<Duration> {
        let until_deadline = self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
        let until_timeout = self.timeout.map(|timeout| timeout.saturating_sub(self.elapsed()));
        until_deadline.into_iter().chain(until_timeout).min()
    }
}

#[cfg(test)]
mod tests {
    use fault::FailureReason;

    use super::*;

    fn immediately() -> Retry {
        Retry::new(Duration::ZERO, Duration::ZERO)
    }

    /// Returns the number of attempts at an operation that always fails with `error`.
    fn count_attempts<E: Fault>(retry: Retry, error: impl Fn() -> E) -> u32 {
        let mut attempts = 0;
        let result = retry.run(|| {
            attempts += 1;
            Err::<(), _>(error())
        });
        assert!(result.is_err());
        attempts
    }

    #[derive(Debug)]
    struct Throttled(Duration);

    impl std::fmt::Display for Throttled {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("throttled")
        }
    }

    impl std::error::Error for Throttled {}

    impl Fault for Throttled {
        fn kind(&self) -> FaultKind {
            FaultKind::Unavailable
        }

        fn retry_after(&self) -> Option<Duration> {
            Some(self.0)
        }
    }

    #[test]
    fn only_transient_errors_are_retried() {
        let retry = || immediately().max_attempts(4);
        assert_eq!(count_attempts(retry(), || FailureReason::unavailable("busy", "")), 4);
        assert_eq!(count_attempts(retry(), || FailureReason::invalid("auth", "")), 1);
        assert!(retry().after(FailureReason::unavailable("busy", "")).is_ok());
        assert!(retry().after(FailureReason::invalid("auth", "")).is_err());
    }

    #[test]
    fn retry_after_replaces_the_backoff() {
        let hourly = Retry::new(Duration::from_hours(1), Duration::from_hours(1)).max_attempts(3);
        assert_eq!(count_attempts(hourly, || Throttled(Duration::ZERO)), 3);
        assert_eq!(count_attempts(immediately().max_attempts(3), || Throttled(Duration::MAX)), 1);
    }

    #[test]
    fn long_retry_after_needs_a_time_limit_that_allows_it() {
        let delay = Duration::from_mins(10);
        let hour = Duration::from_hours(1);
        assert_eq!(immediately().next_delay(Some(delay)), Err(RetryEnd::NoTimeLeft));
        assert_eq!(immediately().timeout(hour).next_delay(Some(delay)), Ok(delay));
        assert_eq!(immediately().deadline(Instant::now() + hour).next_delay(Some(delay)), Ok(delay));
        let mut both = immediately().timeout(hour).deadline(Instant::now() + delay);
        assert_eq!(both.next_delay(Some(delay)), Err(RetryEnd::NoTimeLeft));
    }

    #[test]
    fn progress_resets_the_attempts() {
        let mut retry = immediately().max_attempts(3);
        assert!(retry.wait(None).is_ok() && retry.wait(None).is_ok());
        retry.reset();
        assert!(retry.wait(None).is_ok() && retry.wait(None).is_ok());
        assert_eq!((retry.wait(None), retry.failures()), (Err(RetryEnd::NoAttemptsLeft), 3));
    }
}

//! Bounded retries with jittered backoff that honour `Retry-After` (RFC 9110 §10.2.3).

use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};

use crate::Error;

/// The first and the longest backoff when the registry sends no `Retry-After`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// Tracks the attempts and time that remain for retrying one operation.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    deadline: Instant,
    max_attempts: u32,
    attempts: u32,
}

impl RetryBudget {
    pub(crate) fn new(deadline: Instant, max_attempts: u32) -> Self {
        Self { deadline, max_attempts, attempts: 0 }
    }

    /// Resets the attempt count after the operation has made progress.
    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }

    /// Sleeps before the next attempt, or returns `error` if it is permanent or the budget is exhausted.
    pub(crate) fn back_off(&mut self, error: Error) -> Result<(), Error> {
        if error.kind() == FaultKind::Invalid {
            return Err(error);
        }
        self.force_back_off(error)
    }

    /// Like [`Self::back_off`], but also retries an error that is classified as permanent.
    pub(crate) fn force_back_off(&mut self, error: Error) -> Result<(), Error> {
        self.attempts += 1;
        let delay = error
            .retry_after()
            .unwrap_or_else(|| process::backoff_delay(INITIAL_BACKOFF, MAX_BACKOFF, self.attempts));
        if self.attempts >= self.max_attempts
            || delay >= self.deadline.saturating_duration_since(Instant::now())
        {
            return Err(error);
        }
        thread::sleep(delay);
        Ok(())
    }

    /// Runs `operation` until it succeeds, fails permanently, or exhausts the budget.
    pub(crate) fn retry<T>(mut self, mut operation: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
        loop {
            match operation() {
                Ok(value) => return Ok(value),
                Err(error) => self.back_off(error)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::with_context;

    fn busy(retry_after: Option<Duration>) -> Error {
        with_context("x")(http_client::Error::Status { status: 503, retry_after, text: String::new() })
    }

    #[test]
    fn progress_resets_the_attempt_count() {
        let deadline = Instant::now() + Duration::from_mins(1);
        let retry_now = || busy(Some(Duration::ZERO));
        let mut budget = RetryBudget::new(deadline, 3);
        assert!(budget.back_off(retry_now()).is_ok() && budget.back_off(retry_now()).is_ok());
        budget.reset();
        assert!(budget.back_off(retry_now()).is_ok() && budget.back_off(retry_now()).is_ok());
        assert!(budget.back_off(retry_now()).is_err());
    }

    #[test]
    fn does_not_wait_beyond_the_deadline() {
        let deadline = Instant::now() + Duration::from_secs(10);
        for delay in [Duration::from_hours(1), Duration::from_secs(u64::MAX)] {
            assert!(
                RetryBudget::new(deadline, 9).back_off(busy(Some(delay))).is_err()
                    && Instant::now() < deadline
            );
        }
    }
}

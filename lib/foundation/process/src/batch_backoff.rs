//! [`Retry`] with the defaults and messages of commands that write batches.

use std::sync::Arc;
use std::time::Duration;

use fault::{Error, Result};

use crate::{Retry, RetryEnd, StopSignal};

/// The default number of retries without progress.
const DEFAULT_MAX_RETRIES: u32 = 12;
/// The delay before the first retry; it doubles up to `MAX_DELAY`.
const INITIAL_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(5);

/// Exponential backoff between retries, which gives up after too many without progress.
#[derive(Debug)]
pub struct Backoff {
    stop: Arc<StopSignal>,
    retry: Retry,
}

impl Backoff {
    /// Creates a backoff that gives up after twelve retries, or on a stop request.
    pub fn new(stop: &Arc<StopSignal>) -> Self {
        let retry = Retry::new(INITIAL_DELAY, MAX_DELAY).stop(Arc::clone(stop));
        Self { stop: Arc::clone(stop), retry }.with_max_retries(DEFAULT_MAX_RETRIES)
    }

    /// Sets the number of retries without progress after which the backoff gives up.
    #[must_use]
    pub fn with_max_retries(self, max_retries: u32) -> Self {
        Self { retry: self.retry.max_attempts(max_retries.saturating_add(1)), ..self }
    }

    /// Resets the failure count after progress.
    pub fn reset(&mut self) {
        self.retry.reset();
    }

    /// Waits before a retry: 50 ms, 100 ms, … up to 5 s, or for the server's `retry_after`.
    ///
    /// # Errors
    /// Fails with the message `code: reason` if no retries are left or `retry_after` exceeds a minute. Also
    /// fails on a stop request.
    pub fn wait(
        &mut self,
        context: &str,
        code: &str,
        reason: &str,
        retry_after: Option<Duration>,
    ) -> Result<()> {
        self.retry.wait(retry_after).map_err(|end| match end {
            RetryEnd::Stopped => Error::unavailable(context, self.stop.reason()),
            _ => Error::unavailable(context, format!("{code}: {reason}")),
        })
    }

    /// Checks that no stop was requested.
    ///
    /// # Errors
    /// Fails with the reason for the stop request.
    pub fn check_stop(&self, context: &str) -> Result<()> {
        if self.stop.is_requested() { Err(Error::unavailable(context, self.stop.reason())) } else { Ok(()) }
    }
}

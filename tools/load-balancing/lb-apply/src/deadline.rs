//! Deadline for waiting on a daemon, which a termination signal shortens.

use std::thread;
use std::time::{Duration, Instant};

use process::StopSignal;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time that a rollback may still take after a termination signal.
const ROLLBACK_GRACE_PERIOD: Duration = Duration::from_secs(7);

/// Deadline for one step, such as a reload or a verification.
pub(crate) struct StepDeadline<'a> {
    expires_at: Instant,
    stop: &'a StopSignal,
    is_rollback: bool,
    has_seen_signal: bool,
}

impl<'a> StepDeadline<'a> {
    /// Creates a deadline that expires at once on a signal.
    pub(crate) fn new(timeout: Duration, stop: &'a StopSignal) -> Self {
        Self { expires_at: Instant::now() + timeout, stop, is_rollback: false, has_seen_signal: false }
    }

    /// Creates a deadline that a signal only shortens to `ROLLBACK_GRACE_PERIOD`.
    pub(crate) fn for_rollback(timeout: Duration, stop: &'a StopSignal) -> Self {
        Self { is_rollback: true, ..Self::new(timeout, stop) }
    }

    /// Sleeps for one poll interval. Returns false if the deadline has passed.
    pub(crate) fn wait_for_next_poll(&mut self) -> bool {
        if self.stop.is_requested() && !self.has_seen_signal {
            self.has_seen_signal = true;
            let grace_period = if self.is_rollback { ROLLBACK_GRACE_PERIOD } else { Duration::ZERO };
            self.expires_at = self.expires_at.min(Instant::now() + grace_period);
        }
        let remaining_time = self.remaining();
        thread::sleep(POLL_INTERVAL.min(remaining_time));
        !remaining_time.is_zero()
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.expires_at.saturating_duration_since(Instant::now())
    }
}

//! Measures how fast a command takes its batches, so that a source can keep the queue short.

use std::time::{Duration, Instant};

/// The time that rows should wait behind other queued rows.
const TARGET_DELAY_MS: u128 = 2000;
const MIN_WINDOW_BYTES: u64 = 256 << 10;
/// A delivery that takes longer counts as an outage.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    /// The number of deliveries that have failed in a row.
    pub(crate) failure_count: u32,
    started_at: Option<Instant>,
    window_bytes: u64,
}

impl Pace {
    pub(crate) fn start(&mut self) {
        self.started_at = Some(Instant::now());
    }

    pub(crate) fn succeed(&mut self, bytes: u64) {
        let elapsed_ms = self.started_at.take().map_or(0, |started_at| started_at.elapsed().as_millis());
        let window_bytes = u128::from(bytes) * TARGET_DELAY_MS / elapsed_ms.max(1);
        self.window_bytes = window_bytes.try_into().unwrap_or(u64::MAX);
        self.failure_count = 0;
    }

    /// Returns how many bytes should be queued at most. In an outage there is no limit, since no row is delivered.
    pub(crate) fn window(&self) -> u64 {
        let is_stalled = self.started_at.is_some_and(|started_at| started_at.elapsed() > STALL_TIMEOUT);
        if is_stalled || self.failure_count > 0 { u64::MAX } else { self.window_bytes.max(MIN_WINDOW_BYTES) }
    }
}

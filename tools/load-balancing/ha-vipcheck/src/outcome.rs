//! The result of a round, and helpers that build `Check` records.

use std::time::{Duration, Instant};

use cluster_records::{Check, VipCheck};

/// The verdict of one round, with the timing that the watcher needs to decide whether it counts.
#[derive(Debug)]
pub(crate) struct RoundResult {
    pub(crate) verdict: VipCheck,
    pub(crate) started_at: Instant,
    /// Time by which the round exceeded its deadline; `None` if no check timed out.
    pub(crate) overrun: Option<Duration>,
    /// Set if the verdict applies at once, without `--fall` rounds: in maintenance, or if no process is left.
    pub(crate) is_conclusive: bool,
}

/// Builds a passed check with the time elapsed since `started_at`.
pub(crate) fn passed_check(name: impl Into<String>, started_at: Instant) -> Check {
    Check { name: name.into(), ok: true, elapsed_ms: millis(started_at.elapsed()), ..Check::default() }
}

/// Marks `check` as failed, with an error code and an optional message.
pub(crate) fn mark_failed(check: Check, phase: Option<&str>, error: &str, text: Option<String>) -> Check {
    Check {
        ok: false,
        phase: phase.map(str::to_owned),
        error: Some(error.to_owned()),
        // Drop the `(os error N)` suffix, which does not help an operator.
        error_text: text.map(|text| text.split(" (os error").next().unwrap_or_default().to_owned()),
        ..check
    }
}

/// Converts to milliseconds with one decimal; further digits would be noise.
pub(crate) fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 10_000.0).round() / 10.0
}

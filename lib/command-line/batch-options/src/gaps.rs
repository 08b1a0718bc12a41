//! The facts by which a sink tells whether its target lacks earlier batches.

use std::env;

use cli::BatchId;

/// Returns the number of the batch that this command got before `batch`, or 0. A target that has it lacks nothing.
pub fn previous_batch(batch: &BatchId) -> u64 {
    let number = env::var(batch_spool::PREVIOUS_BATCH_VARIABLE).ok().and_then(|text| text.parse().ok());
    number.unwrap_or(u64::MAX).min(batch.number.saturating_sub(1))
}

/// Returns whether the source lets this command continue although its target lacks earlier rows.
pub fn accepts_gaps() -> bool {
    env::var_os(cli::ACCEPT_GAPS_VARIABLE).is_some_and(|value| !value.is_empty())
}

//! The lifetimes of tokens and certificates, which the configuration states in hours.

use std::time::Duration;

use crate::Result;
use crate::error::invalid;

const SECONDS_PER_HOUR: u64 = 3600;

/// Converts the duration of a command-line option to hours.
///
/// # Errors
/// Fails unless the duration is a positive whole number of hours.
pub fn whole_hours(duration: Duration) -> Result<u32> {
    let seconds = duration.as_secs();
    if seconds > 0
        && seconds.is_multiple_of(SECONDS_PER_HOUR)
        && let Ok(hours) = u32::try_from(seconds / SECONDS_PER_HOUR)
    {
        return Ok(hours);
    }
    invalid("not a whole number of hours, at least one")
}

//! The current time, as the rule `purge` sees it.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// Returns the time of `--now`, or else that of the system, in UTC.
pub(crate) fn now(fixed_time: Option<Timestamp>) -> DateTime {
    Offset::UTC.to_datetime(fixed_time.unwrap_or_else(Timestamp::now))
}

//! Timestamps as stored in the database: seconds since the Unix epoch, or 0 if unknown.

use std::time::{Duration, SystemTime};

/// Parses a timestamp. Returns 0 if it is invalid or before 1971, which feeds use as a placeholder.
pub(crate) fn parse_unix_seconds(text: &str) -> u64 {
    const YEAR_SECONDS: u64 = 365 * 24 * 3600;
    let since_epoch = values::time::parse_system_time(text)
        .and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    since_epoch
        .map(|since_epoch| since_epoch.as_secs())
        .filter(|seconds| *seconds >= YEAR_SECONDS)
        .unwrap_or_default()
}

/// Normalizes a timestamp to the form `2026-11-22T00:00:00Z`. Returns `None` for invalid input, and for
/// placeholders before 1971.
pub fn normalize_timestamp(timestamp: &str) -> Option<String> {
    format_rfc3339(parse_unix_seconds(timestamp))
}

pub(crate) fn format_rfc3339(seconds: u64) -> Option<String> {
    let time = to_system_time(seconds)?;
    Some(values::time::format_seconds(time))
}

/// Converts a stored timestamp; `None` if it is unknown or after the year 9999.
pub(crate) fn to_system_time(seconds: u64) -> Option<SystemTime> {
    let is_valid = (1..253_402_300_800).contains(&seconds);
    if !is_valid {
        return None;
    }
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn treats_placeholder_timestamps_as_unknown() {
        assert_eq!(
            format_rfc3339(parse_unix_seconds("2022-09-01T10:20:30.616119Z")).as_deref(),
            Some("2022-09-01T10:20:30Z")
        );
        assert_eq!(format_rfc3339(parse_unix_seconds("2022-08-31")).as_deref(), Some("2022-08-31T00:00:00Z"));
        for placeholder in ["0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "", "soon"] {
            assert_eq!(format_rfc3339(parse_unix_seconds(placeholder)), None, "{placeholder}");
        }
        assert_eq!(format_rfc3339(u64::MAX), None);
    }
}

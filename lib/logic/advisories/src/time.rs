//! Times as the database holds them: seconds since 1970, 0 if not known.

use std::time::{Duration, SystemTime};

/// Reads a time. What is before 1971 is a placeholder, and not known.
pub(crate) fn seconds(text: &str) -> u64 {
    const YEAR: u64 = 365 * 24 * 3600;
    let since = values::time::parse_system_time(text)
        .and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    since.map(|since| since.as_secs()).filter(|seconds| *seconds >= YEAR).unwrap_or_default()
}

/// An instant as the database tells it: `2026-11-22T00:00:00Z`. None for what is no
/// time, and for placeholders before 1971.
pub fn instant(given: &str) -> Option<String> {
    text(seconds(given))
}

pub(crate) fn text(seconds: u64) -> Option<String> {
    let time = at(seconds)?;
    Some(humantime::format_rfc3339_seconds(time).to_string())
}

/// The year 9999 ends all times.
pub(crate) fn at(seconds: u64) -> Option<SystemTime> {
    let known = (1..253_402_300_800).contains(&seconds);
    known.then(|| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_not_known() {
        assert_eq!(text(seconds("2022-09-01T10:20:30.616119Z")).as_deref(), Some("2022-09-01T10:20:30Z"));
        assert_eq!(text(seconds("2022-08-31")).as_deref(), Some("2022-08-31T00:00:00Z"));
        for placeholder in ["0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "", "soon"] {
            assert_eq!(text(seconds(placeholder)), None, "{placeholder}");
        }
        assert_eq!(text(u64::MAX), None);
    }
}

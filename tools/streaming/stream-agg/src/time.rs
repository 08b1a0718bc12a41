//! Parses and validates event times.

use values::time::MICROS_PER_DAY;
pub(crate) use values::time::{TimestampParser, write_rfc3339};

/// The unit of a numeric timestamp, counted from the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Unit {
    /// Seconds.
    S,
    /// Milliseconds.
    Ms,
    /// Microseconds.
    Us,
}

impl From<pipeline::TimeUnit> for Unit {
    fn from(unit: pipeline::TimeUnit) -> Self {
        match unit {
            pipeline::TimeUnit::S => Self::S,
            pipeline::TimeUnit::Ms => Self::Ms,
            pipeline::TimeUnit::Us => Self::Us,
        }
    }
}

/// The exclusive upper bound of event times: 2200-01-01, in microseconds since the Unix epoch.
const MAX_EVENT_TIME_US: i64 = 84_006 * MICROS_PER_DAY;

/// Parses a numeric timestamp into microseconds, dropping any fraction of a microsecond.
pub(crate) fn parse_number(text: &str, unit: Unit) -> Option<i64> {
    let micros_per_unit = match unit {
        Unit::S => 1_000_000,
        Unit::Ms => 1000,
        Unit::Us => 1,
    };
    let number: event_windows::Decimal = text.parse().ok()?;
    number.mul_truncated(micros_per_unit).and_then(|us| i64::try_from(us).ok())
}

/// Parses a time in a string, which may also hold a numeric timestamp.
pub(crate) fn parse_text(text: &str, unit: Option<Unit>) -> Option<i64> {
    values::time::parse_micros(text).or_else(|| parse_number(text, unit?))
}

/// Whether a time is within the years 1970 to 2199.
pub(crate) fn is_in_range(time_us: i64) -> bool {
    (0..MAX_EVENT_TIME_US).contains(&time_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format_time(time_us: i64) -> String {
        let mut text = String::new();
        write_rfc3339(time_us, &mut text);
        text
    }

    #[test]
    fn parses_numbers_in_the_given_unit() {
        assert_eq!(parse_number("1.5", Unit::S), Some(1_500_000));
        assert_eq!(
            parse_number("1767225600123", Unit::Ms).map(format_time).as_deref(),
            Some("2026-01-01T00:00:00.123Z")
        );
        assert_eq!(parse_number("7", Unit::Us), Some(7));
        assert_eq!(parse_number("1e23", Unit::S), None);
    }

    #[test]
    fn accepts_times_from_1970_to_2199() {
        let is_valid = |text: &str| values::time::parse_micros(text).is_some_and(is_in_range);
        assert!(is_valid("1970-01-01T00:00:00Z") && is_valid("2199-12-31T23:59:59.999999Z"));
        assert!(!is_valid("1969-12-31T23:59:59Z") && !is_valid("2200-01-01T00:00:00Z"));
    }
}

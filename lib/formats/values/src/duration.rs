//! Parses and formats lengths of time that do not depend on a date.

use std::time::Duration;

use jiff::SignedDuration;
use jiff::fmt::friendly::{SpanParser, SpanPrinter};

const DAY_SECONDS: u32 = 86_400;
/// A month has 30.44 days, and a year 365.25. Stored windows and retentions depend on these lengths.
const MONTH_SECONDS: u32 = 2_630_016;
const YEAR_SECONDS: u32 = 31_557_600;

/// Parses a duration such as `250ms`, `90s`, `2h 30m`, `1.5h` or `7 days`. `M` is no unit.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let span = SpanParser::new().parse_span(text.trim()).ok()?;

    let date_seconds = i64::from(span.get_years()) * i64::from(YEAR_SECONDS)
        + i64::from(span.get_months()) * i64::from(MONTH_SECONDS)
        + i64::from(span.get_weeks() * 7 + span.get_days()) * i64::from(DAY_SECONDS);
    let time = SignedDuration::try_from(span.years(0).months(0).weeks(0).days(0)).ok()?;
    Duration::try_from(time + SignedDuration::from_secs(date_seconds)).ok()
}

/// Formats a duration such as `1m 30s` or `7d 2h`.
pub fn format_duration(duration: Duration) -> String {
    let days = duration.as_secs() / u64::from(DAY_SECONDS);
    let rest = duration.saturating_sub(Duration::from_hours(days * 24));
    let time = SpanPrinter::new().unsigned_duration_to_string(&rest);
    match days {
        0 => time,
        _ if rest.is_zero() => format!("{days}d"),
        _ => format!("{days}d {time}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_it_writes() {
        for (text, millis) in
            [("0s", 0), ("250ms", 250), ("1m 30s", 90_000), ("7d", 604_800_000), ("1d 2h", 93_600_000)]
        {
            assert_eq!(parse_duration(text), Some(Duration::from_millis(millis)));
            assert_eq!(format_duration(Duration::from_millis(millis)), text);
        }
    }

    #[test]
    fn long_units_have_fixed_lengths() {
        assert_eq!(parse_duration("2w"), parse_duration("14 days"));
        assert_eq!(parse_duration("1y"), parse_duration("365d 6h"));
        assert_eq!(parse_duration("100 months"), parse_duration("3044d"));
    }

    #[test]
    fn refuses_what_is_ambiguous() {
        for text in ["5M", "5", "", "-5s", "5s ago", "1m 1m"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }
}

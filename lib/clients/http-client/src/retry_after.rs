//! Parses `Retry-After`, which holds seconds or a date (RFC 9110 §10.2.3).

use std::time::{Duration, SystemTime};

/// Returns the delay from `now` that the header requests; `None` if it is invalid.
pub(crate) fn parse(value: &str, now: SystemTime) -> Option<Duration> {
    let value = value.trim();
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        return value.parse().ok().map(Duration::from_secs);
    }
    // A date in the past means no delay.
    httpdate::parse_http_date(value).ok().map(|date| date.duration_since(now).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_seconds_and_dates() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777 - 60);
        assert_eq!(parse(" 120 ", now), Some(Duration::from_mins(2)));
        assert_eq!(parse("Sun, 06 Nov 1994 08:49:37 GMT", now), Some(Duration::from_mins(1)));
        assert_eq!(parse("Sat, 06 Nov 1993 08:49:37 GMT", now), Some(Duration::ZERO));
        for invalid in ["", "-1", "soon", "1.5", "99999999999999999999999"] {
            assert_eq!(parse(invalid, now), None, "{invalid}");
        }
    }

    proptest! {
        #[test]
        fn never_panics_on_arbitrary_text(text: String) {
            parse(&text, SystemTime::UNIX_EPOCH);
        }
    }
}

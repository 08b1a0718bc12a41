//! Parses timestamps in database text formats and subtracts durations from them.

use values::time::{civil_from_days, days_from_civil};

/// A parsed timestamp, with enough of its format to write another time in the same way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TextTimestamp<'a> {
    /// Microseconds since 1970 in the timestamp's own time zone.
    pub(crate) micros: i64,
    /// `T` or a space; `None` for a date without a time.
    separator: Option<char>,
    has_seconds: bool,
    fraction_digits: usize,
    /// The time zone suffix, verbatim.
    zone: &'a str,
}

const DAY_US: i64 = 86_400_000_000;

impl<'a> TextTimestamp<'a> {
    /// Parses `2026-01-31` or `2026-01-31 12:30[:15[.123456]][zone]`, with a space or `T` as the separator.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let bytes = text.as_bytes();
        let parse_digits = |from: usize, to: usize| {
            let digits = bytes.get(from..to).filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
            Some(digits.iter().fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0')))
        };
        let has_byte = |index: usize, byte: u8| bytes.get(index) == Some(&byte);
        let year = parse_digits(0, 4)?;
        let month = parse_digits(5, 7)?;

        let day = parse_digits(8, 10)?;
        if !has_byte(4, b'-') || !has_byte(7, b'-') || !(1..=12).contains(&month) || !(1..=31).contains(&day)
        {
            return None;
        }

        let date_us = days_from_civil(year, month, day) * DAY_US;
        if text.len() == 10 {
            return Some(Self {
                micros: date_us,
                separator: None,
                has_seconds: false,
                fraction_digits: 0,
                zone: "",
            });
        }

        let separator = char::from(bytes[10]);
        let hour = parse_digits(11, 13)?;
        let minute = parse_digits(14, 16)?;
        if !matches!(separator, 'T' | ' ') || !has_byte(13, b':') || hour > 24 || minute > 59 {
            return None;
        }

        let mut micros = date_us + (hour * 60 + minute) * 60_000_000;
        let mut offset = 16;
        let has_seconds = has_byte(offset, b':');
        let mut fraction_digits = 0;
        if has_seconds {
            micros += parse_digits(17, 19)? * 1_000_000;
            offset = 19;
            if has_byte(offset, b'.') {
                fraction_digits = bytes[offset + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                if fraction_digits == 0 || fraction_digits > 9 {
                    return None;
                }
                let significant_digits = fraction_digits.min(6);
                micros += parse_digits(20, 20 + significant_digits)?
                    * 10_i64.pow(6 - u32::try_from(significant_digits).ok()?);
                offset += 1 + fraction_digits;
            }
        }

        let zone = text.get(offset..)?;
        let is_valid_zone = zone.is_empty()
            || zone == "Z"
            || (zone.starts_with(['+', '-'])
                && zone.len() <= 9
                && zone[1..].bytes().all(|b| b.is_ascii_digit() || b == b':'));
        if !is_valid_zone {
            return None;
        }
        Some(Self { micros, separator: Some(separator), has_seconds, fraction_digits, zone })
    }

    /// Formats the time `by_us` microseconds earlier in the same format, rounding down to the format's
    /// precision.
    pub(crate) fn format_earlier(&self, by_us: i64) -> String {
        let micros = self.micros.saturating_sub(by_us);
        let day = micros.div_euclid(DAY_US);
        let time_of_day_us = micros.rem_euclid(DAY_US);
        let (year, month, day) = civil_from_days(day);
        let mut timestamp_text = format!("{year:04}-{month:02}-{day:02}");
        let Some(separator) = self.separator else { return timestamp_text };
        let seconds = time_of_day_us / 1_000_000;
        timestamp_text += &format!("{separator}{:02}:{:02}", seconds / 3600, seconds / 60 % 60);

        if self.has_seconds {
            timestamp_text += &format!(":{:02}", seconds % 60);
        }
        if self.fraction_digits > 0 {
            let digits = format!("{:06}000", time_of_day_us % 1_000_000);
            timestamp_text += &format!(".{}", &digits[..self.fraction_digits]);
        }
        timestamp_text + self.zone
    }
}

/// The PostgreSQL epoch, 2000-01-01, in microseconds since 1970.
pub(crate) const POSTGRES_EPOCH_US: i64 = 946_684_800_000_000;

/// Formats microseconds since 1970 as RFC 3339.
pub(crate) fn rfc3339(micros: i64) -> String {
    let (year, month, day) = civil_from_days(micros.div_euclid(DAY_US));
    let time_of_day_us = micros.rem_euclid(DAY_US);
    let seconds = time_of_day_us / 1_000_000;
    format!(
        "{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}.{:06}Z",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        time_of_day_us % 1_000_000
    )
}

/// Converts a Unix time to microseconds, and also returns the microseconds per unit. The unit is seconds
/// below 10^11, milliseconds below 10^14, and microseconds below 10^17. A larger number is no such time.
pub(crate) fn unix_to_micros(number: i64) -> Option<(i64, i64)> {
    let micros_per_unit = match number.unsigned_abs() {
        0..100_000_000_000 => 1_000_000,
        100_000_000_000..100_000_000_000_000 => 1000,
        100_000_000_000_000..100_000_000_000_000_000 => 1,
        _ => return None,
    };
    Some((number * micros_per_unit, micros_per_unit))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn subtraction_keeps_the_format() {
        for (text, by_us, expected) in [
            ("2026-01-01T00:00:03Z", 5_000_000, "2025-12-31T23:59:58Z"),
            ("2024-03-01 00:00:00.500", 1_000_000, "2024-02-29 23:59:59.500"),
            ("2026-01-01 12:00:00.123456+02:00", 1, "2026-01-01 12:00:00.123455+02:00"),
            ("2026-01-01T12:00", 1, "2026-01-01T11:59"),
            ("2026-01-01", 1, "2025-12-31"),
            ("0001-01-01 00:00:00", 1_000_000, "0000-12-31 23:59:59"),
        ] {
            assert_eq!(TextTimestamp::parse(text).unwrap().format_earlier(by_us), expected);
        }

        for bad in [
            "",
            "2026",
            "2026-13-01",
            "2026-01-01 25:00",
            "01.01.2026",
            "2026-01-01T00:00:00 UTC",
            "2026-01-01x",
        ] {
            assert_eq!(TextTimestamp::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn formats_rfc_3339() {
        assert_eq!(rfc3339(POSTGRES_EPOCH_US + 1), "2000-01-01T00:00:00.000001Z");
    }

    #[test]
    fn infers_the_unit_from_the_magnitude() {
        assert_eq!(unix_to_micros(1_767_225_600), Some((1_767_225_600_000_000, 1_000_000)));
        assert_eq!(unix_to_micros(1_767_225_600_000), Some((1_767_225_600_000_000, 1000)));
        assert_eq!(unix_to_micros(1_767_225_600_000_000), Some((1_767_225_600_000_000, 1)));
        assert_eq!(unix_to_micros(1_767_225_600_000_000_000), None);
    }

    proptest! {
        #[test]
        fn days_and_dates_round_trip(day in -800_000_i64..3_000_000) {
            let (year, month, day_of_month) = civil_from_days(day);
            prop_assert_eq!(days_from_civil(year, month, day_of_month), day);
        }
    }
}

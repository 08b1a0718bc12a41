//! Parses and formats RFC 3339 timestamps and common variants, as microseconds since the Unix epoch.
//!
//! The fraction may have any length and is truncated to microseconds. `T` may be a space, the offset may be
//! `+0100` or `+01`, and the seconds may be missing. A date alone means midnight. The default time zone is
//! UTC.

use std::fmt::Write;
use std::time::{Duration, SystemTime};

/// The English names of the months, in lowercase.
pub const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// The number of microseconds in a day.
pub const MICROS_PER_DAY: i64 = 86_400_000_000;

/// Parses a timestamp to microseconds since the Unix epoch. Truncates finer digits.
pub fn parse_micros(text: &str) -> Option<i64> {
    TimestampParser::default().parse(text)
}

/// Parses a timestamp to a [`SystemTime`], with microsecond precision.
pub fn parse_system_time(text: &str) -> Option<SystemTime> {
    let micros = parse_micros(text)?;
    let since_epoch = Duration::from_micros(micros.unsigned_abs());
    if micros < 0 {
        SystemTime::UNIX_EPOCH.checked_sub(since_epoch)
    } else {
        SystemTime::UNIX_EPOCH.checked_add(since_epoch)
    }
}

/// Returns whether a timestamp has non-zero digits below a microsecond. Callers that cannot store them reject
/// it.
pub fn has_submicrosecond_digits(text: &str) -> bool {
    fraction_digits(text) > 6
}

/// Returns the number of fractional-second digits, without trailing zeros.
pub fn fraction_digits(text: &str) -> usize {
    let Some(mark) = text.bytes().position(|byte| matches!(byte, b'.' | b',')) else { return 0 };
    let fraction = &text.as_bytes()[mark + 1..];
    let digits = fraction.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(fraction.len());
    fraction[..digits].iter().rposition(|digit| *digit != b'0').map_or(0, |last| last + 1)
}

/// Returns whether a timestamp has a zero UTC offset or none.
pub fn is_utc(text: &str) -> bool {
    let time_of_day = text.get(11..).unwrap_or_default();
    time_of_day
        .rfind(['+', '-'])
        .is_none_or(|start| parse_offset(&time_of_day.as_bytes()[start..]) == Some(0))
}

/// A timestamp parser that caches the last minute, because consecutive timestamps usually share it.
#[derive(Clone, Debug)]
pub struct TimestampParser {
    /// The last `YYYY-MM-DDTHH:MM` prefix. `cached_minutes` is its value in minutes since the Unix epoch.
    cached_prefix: [u8; 16],
    cached_minutes: i64,
}

impl Default for TimestampParser {
    fn default() -> Self {
        Self { cached_prefix: *b"1970-01-01T00:00", cached_minutes: 0 }
    }
}

impl TimestampParser {
    /// Parses a timestamp like [`parse_micros`].
    #[inline]
    pub fn parse(&mut self, text: &str) -> Option<i64> {
        let Some((prefix, suffix)) = text.as_bytes().split_first_chunk() else {
            return parse_days(text).map(|days| i64::from(days) * MICROS_PER_DAY);
        };
        if *prefix != self.cached_prefix {
            (self.cached_prefix, self.cached_minutes) = (*prefix, parse_minute_prefix(prefix)?);
        }
        if let Some(millis) = suffix.try_into().ok().and_then(parse_millis_suffix) {
            return Some((self.cached_minutes * 60_000 + millis) * 1000);
        }

        let (seconds, suffix) = match suffix {
            [b':', tens @ b'0'..=b'6', ones @ b'0'..=b'9', suffix @ ..] => {
                (i64::from(tens - b'0') * 10 + i64::from(ones - b'0'), suffix)
            }
            [b':', ..] => return None,
            suffix => (0, suffix),
        };
        let (micros, zone) = match suffix {
            [b'.' | b',', suffix @ ..] => parse_fraction(suffix)?,
            _ => (0, suffix),
        };
        let minutes = self.cached_minutes - parse_offset(zone)?;

        // A leap second is treated as the first second of the next minute.
        (seconds <= 60).then_some((minutes * 60 + seconds) * 1_000_000 + micros)
    }
}

/// Parses a suffix like `:59.999Z` to milliseconds. This is the fast path for the most common format.
#[inline]
fn parse_millis_suffix(text: [u8; 8]) -> Option<i64> {
    // After the XOR, digit bytes hold their value (below 10) and the other bytes are zero.
    let lanes = u64::from_le_bytes(text) ^ u64::from_le_bytes(*b":00.000Z");
    // Adding 0x76 sets the high bit of each byte that is 10 or more.
    let has_non_digit = (lanes | lanes.wrapping_add(0x7676_7676_7676_7676)) & 0x8080_8080_8080_8080 != 0;
    let digit = |index: u32| (lanes >> (8 * index) & 0xff).cast_signed();
    let seconds = digit(1) * 10 + digit(2);
    let has_wrong_separator = lanes & 0xff00_0000_ff00_00ff != 0;
    if has_non_digit || has_wrong_separator || seconds >= 60 {
        return None;
    }
    Some(seconds * 1000 + digit(4) * 100 + digit(5) * 10 + digit(6))
}

/// Parses a `YYYY-MM-DDTHH:MM` prefix to minutes since the Unix epoch.
fn parse_minute_prefix(text: &[u8; 16]) -> Option<i64> {
    let two_digits = |i: usize| {
        let tens = text[i].wrapping_sub(b'0');
        let ones = text[i + 1].wrapping_sub(b'0');
        if tens < 10 && ones < 10 { Some(i64::from(tens) * 10 + i64::from(ones)) } else { None }
    };

    if text[4] != b'-' || text[7] != b'-' || text[13] != b':' || !matches!(text[10], b'T' | b't' | b' ') {
        return None;
    }

    let year = two_digits(0)? * 100 + two_digits(2)?;
    let month = two_digits(5)?;
    let day = two_digits(8)?;
    let hour = two_digits(11)?;
    let minute = two_digits(14)?;
    if hour > 23 || minute > 59 || day < 1 || day > days_in_month(year, month)? {
        return None;
    }
    Some((days_from_civil(year, month, day) * 24 + hour) * 60 + minute)
}

/// Parses fractional-second digits to microseconds, and returns the remaining input.
#[inline]
fn parse_fraction(text: &[u8]) -> Option<(i64, &[u8])> {
    let mut micros = 0;
    let mut unit = 100_000;
    let mut digits = 0;
    while let Some(digit) = text.get(digits).map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit < 10) {
        micros += i64::from(digit) * unit;
        unit /= 10;
        digits += 1;
    }
    if digits > 0 { Some((micros, &text[digits..])) } else { None }
}

/// Parses a date such as `2026-01-31` to days since the Unix epoch.
pub fn parse_days(text: &str) -> Option<i32> {
    let bytes: &[u8; 10] = text.as_bytes().try_into().ok()?;
    let number = |digits: &[u8]| {
        digits.iter().try_fold(0, |value, digit| {
            if digit.is_ascii_digit() { Some(value * 10 + i64::from(digit - b'0')) } else { None }
        })
    };
    let year = number(&bytes[..4])?;
    let month = number(&bytes[5..7])?;
    let day = number(&bytes[8..])?;
    let is_valid = bytes[4] == b'-' && bytes[7] == b'-' && day >= 1 && day <= days_in_month(year, month)?;
    is_valid.then(|| days_from_civil(year, month, day)).and_then(|days| i32::try_from(days).ok())
}

/// Parses a date or a timestamp of any year to microseconds since the Unix epoch. The year may have up to nine digits,
/// and either a sign as in ISO 8601, or ` BC` at the end of the text as in PostgreSQL.
pub fn parse_micros_of_any_year(text: &str) -> Option<i128> {
    // The calendar repeats every 400 years.
    const DAYS_PER_ERA: i128 = 146_097;
    let (text, is_bc) = text.strip_suffix(" BC").map_or((text, false), |text| (text, true));
    let unsigned = text.strip_prefix(['+', '-']).filter(|_| !is_bc).unwrap_or(text);
    let digit_count = unsigned.bytes().take_while(u8::is_ascii_digit).count();
    let (year, rest) = text.split_at(text.len() - unsigned.len() + digit_count);
    let year: i128 = year.parse().ok().filter(|_| (4..=9).contains(&digit_count))?;
    let year = if is_bc { 1 - year } else { year };
    let micros = parse_micros(&format!("{:04}{rest}", year.rem_euclid(400)))?;
    Some(i128::from(micros) + year.div_euclid(400) * DAYS_PER_ERA * i128::from(MICROS_PER_DAY))
}

/// Parses a date of any year to days since the Unix epoch; see [`parse_micros_of_any_year`].
pub fn parse_days_of_any_year(text: &str) -> Option<i32> {
    if text.contains(':') {
        return None;
    }
    let micros = parse_micros_of_any_year(text)?;
    i32::try_from(micros / i128::from(MICROS_PER_DAY)).ok()
}

/// Parses a time zone suffix to minutes east of UTC.
#[inline]
fn parse_offset(zone: &[u8]) -> Option<i64> {
    match zone {
        [b'Z' | b'z'] | [] => Some(0),
        other => parse_explicit_offset(other.trim_ascii_start()),
    }
}

/// Parses `+01:00`, `+0100`, `+01`, `UTC`, `GMT` or `Z`.
fn parse_explicit_offset(zone: &[u8]) -> Option<i64> {
    let (sign, digits) = match zone {
        b"UTC" | b"GMT" | b"Z" => return Some(0),
        [b'+', rest @ ..] => (1, rest),
        [b'-', rest @ ..] => (-1, rest),
        _ => return None,
    };
    let (hours, minutes) = match digits {
        [h, hh, b':', m, mm] | [h, hh, m, mm] => ([h, hh], [m, mm]),
        [h, hh] => ([h, hh], [&b'0', &b'0']),
        _ => return None,
    };

    let two_digits = |[tens, ones]: [&u8; 2]| {
        if tens.is_ascii_digit() && ones.is_ascii_digit() {
            Some(i64::from(tens - b'0') * 10 + i64::from(ones - b'0'))
        } else {
            None
        }
    };
    let hours = two_digits(hours)?;
    let minutes = two_digits(minutes)?;
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}

/// Appends a timestamp to `out` as RFC 3339 in UTC, with zero, three or six fractional digits as needed.
pub fn write_rfc3339(time_us: i64, out: &mut String) {
    let days = time_us.div_euclid(MICROS_PER_DAY);
    let micros_of_day = time_us.rem_euclid(MICROS_PER_DAY);
    let (year, month, day) = civil_from_days(days);
    let seconds = micros_of_day / 1_000_000;
    let micros = micros_of_day % 1_000_000;
    let hour = seconds / 3600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;

    let width = if year < 0 { 5 } else { 4 };
    let _ = write!(out, "{year:0width$}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}");
    let _ = match micros {
        0 => Ok(()),
        micros if micros % 1000 == 0 => write!(out, ".{:03}", micros / 1000),
        micros => write!(out, ".{micros:06}"),
    };
    out.push('Z');
}

/// Formats a time as RFC 3339 in UTC, to the second.
pub fn format_seconds(time: SystemTime) -> String {
    let seconds = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    let mut text = String::new();
    write_rfc3339(i64::try_from(seconds).unwrap_or(i64::MAX).saturating_mul(1_000_000), &mut text);
    text
}

/// Formats a time as RFC 3339 in UTC, always with milliseconds, so that the texts sort as the times do.
pub fn format_millis(time: SystemTime) -> impl std::fmt::Display {
    let millis = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().subsec_millis();
    format!("{}.{millis:03}Z", format_seconds(time).trim_end_matches('Z'))
}

fn days_in_month(year: i64, month: i64) -> Option<i64> {
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    match month {
        1 | 3 | 5 | 7 | 8 | 10 | 12 => Some(31),
        4 | 6 | 9 | 11 => Some(30),
        2 => Some(if is_leap { 29 } else { 28 }),
        _ => None,
    }
}

/// Converts a date to days since the Unix epoch. Years start in March here, so that the leap day comes last.
pub fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    let year = if month < 3 { year - 1 } else { year };
    let months = (month + 9) % 12;
    year * 365 + year.div_euclid(4) - year.div_euclid(100)
        + year.div_euclid(400)
        + (months * 306 + 5) / 10
        + day
        - 719_469
}

/// Converts days since the Unix epoch to year, month and day, following Howard Hinnant, "chrono-Compatible
/// Low-Level Date Algorithms".
pub fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + 719_468;
    let era = days.div_euclid(146_097);
    let day = days.rem_euclid(146_097);
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (era * 400 + year + i64::from(month < 3), month, day)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format_micros(time_us: i64) -> String {
        let mut timestamp_text = String::new();
        write_rfc3339(time_us, &mut timestamp_text);
        timestamp_text
    }

    #[test]
    fn parses_variants_and_formats_as_rfc_3339() {
        for (text, expected) in [
            ("1970-01-01T00:00:00Z", "1970-01-01T00:00:00Z"),
            ("2026-01-01t00:00:00.120z", "2026-01-01T00:00:00.120Z"),
            ("2026-01-01 00:30:00.123456789+01:00", "2025-12-31T23:30:00.123456Z"),
            ("2024-02-29T23:59:60Z", "2024-03-01T00:00:00Z"),
            ("2100-02-28T12:00:00-00:30", "2100-02-28T12:30:00Z"),
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59Z"),
            ("0001-01-01T00:00:00Z", "0001-01-01T00:00:00Z"),
            ("2026-01-01 12:00:00+0100", "2026-01-01T11:00:00Z"),
            ("2026-01-01 12:00:00 -03", "2026-01-01T15:00:00Z"),
            ("2026-01-01 12:00:00.1234567 UTC", "2026-01-01T12:00:00.123456Z"),
            ("2026-01-01T12:00:00,5", "2026-01-01T12:00:00.500Z"),
            ("2026-01-01T12:00", "2026-01-01T12:00:00Z"),
            ("2026-01-01", "2026-01-01T00:00:00Z"),
        ] {
            assert_eq!(parse_micros(text).map(format_micros).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn fast_path_validates_every_byte_of_the_suffix() {
        let template = b":09.120Z";
        for (index, byte) in (0..8).flat_map(|index| (0..=255_u8).map(move |byte| (index, byte))) {
            let mut suffix = *template;
            suffix[index] = byte;
            let max_digit = if index == 1 { b'5' } else { b'9' };
            let is_valid =
                byte == template[index] || ![0, 3, 7].contains(&index) && (b'0'..=max_digit).contains(&byte);
            let number = |from: usize, to: usize| {
                suffix[from..to]
                    .iter()
                    .fold(0, |number, digit| number * 10 + i64::from(digit.wrapping_sub(b'0')))
            };

            assert_eq!(
                parse_millis_suffix(suffix),
                is_valid.then(|| number(1, 3) * 1000 + number(4, 7)),
                "{byte} at {index}"
            );
        }
    }

    #[test]
    fn trailing_zeros_do_not_count_as_precision() {
        assert!(
            has_submicrosecond_digits("2026-01-01T00:00:00.1234567Z")
                && has_submicrosecond_digits("2026-01-01 00:00:00,0000001")
        );
        assert!(
            !has_submicrosecond_digits("2026-01-01T00:00:00.123456000Z")
                && !has_submicrosecond_digits("2026-01-01")
        );
        assert_eq!(["10:00:00.050", "10:00:00,0+01", "10:00"].map(fraction_digits), [2, 0, 0]);
    }

    #[test]
    fn detects_utc_offsets() {
        assert!(
            ["2026-01-01", "2026-01-01T00:00Z", "2026-01-01 00:00:00.5 +0000", "2026-01-01T00:00:00"]
                .map(is_utc)
                .iter()
                .all(|is_utc| *is_utc)
        );
        assert!(!is_utc("2026-01-01T00:00+02") && !is_utc("2026-01-01 00:00:00 -03:00"));
    }

    #[test]
    fn the_minute_cache_does_not_change_results() {
        let mut parser = TimestampParser::default();
        for text in ["", "2026-01-01T00:01:02.5Z", "2026-01-01T00:01:59+01:00", "2026-01-01T00:61:00Z"] {
            assert_eq!(parser.parse(text), parse_micros(text), "{text}");
        }
        // An invalid prefix must not be cached.
        assert_eq!(parser.parse("2026-01-01T00:61:00Z"), None);
        assert_eq!(parser.parse("2026-01-01T00:01:59Z"), parse_micros("2026-01-01T00:01:59Z"));
    }

    #[test]
    fn every_day_of_four_centuries_round_trips() {
        for day in -10_000..150_000 {
            let timestamp_text = format_micros(day * MICROS_PER_DAY);
            assert_eq!(parse_micros(&timestamp_text), Some(day * MICROS_PER_DAY), "{timestamp_text}");
        }
    }

    #[test]
    fn parses_dates_to_days_since_the_epoch() {
        assert_eq!(parse_days("1970-01-01"), Some(0));
        assert_eq!(parse_days("2026-03-01"), Some(20_513));
        for invalid_date in ["2026-02-29", "2026-1-01", "2026/01/01", "2026-01-01T", "", "é026-01-1"] {
            assert_eq!(parse_days(invalid_date), None, "{invalid_date}");
        }
    }

    #[test]
    fn parses_the_first_and_last_days_of_postgresql() {
        // Julian day 0, and PostgreSQL's `date '5874897-12-31' - date '1970-01-01'`.
        assert_eq!(parse_days_of_any_year("4714-11-24 BC"), Some(-2_440_588));
        assert_eq!(parse_days_of_any_year("-4713-11-24"), Some(-2_440_588));
        assert_eq!(parse_days_of_any_year("5874897-12-31"), Some(2_145_042_905));
        assert_eq!(parse_micros_of_any_year("+10000-01-01T00:00:00Z"), Some(253_402_300_800_000_000));
        assert_eq!(parse_micros_of_any_year("0001-12-31T23:59:59Z BC"), Some(-62_135_596_801_000_000));
        for invalid in ["10100-02-29", "123-01-01", "-0044-03-15 BC", "2026-01-01T00:00", "", "-", "é"] {
            assert_eq!(parse_days_of_any_year(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn rejects_invalid_timestamps() {
        for text in [
            "",
            "2026-01",
            "2026-01-01T00:00:00 CET",
            "2026-01-01T00:00:00[UTC]",
            "2026-02-29T00:00:00Z",
            "2026-13-01T00:00:00Z",
            "2026-01-01T24:00:00Z",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00+1",
            "2026-01-01T00:00:00+01:0",
            "2026-01-01T00:00:00Zx",
            "2026-01-01T00:00:61Z",
            "2026-01-01T00:00:70Z",
            "2026-01-01T00:00:0",
            "2026-01-01T00:0:000Z",
            "+026-01-01T00:00:00Z",
            "\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0:00Z",
        ] {
            assert_eq!(parse_micros(text), None, "{text}");
        }
    }
}

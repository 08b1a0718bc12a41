//! Normalizes timestamps to RFC 3339 in UTC, with up to nanosecond precision.

use values::time;

/// Parses a timestamp and writes it in UTC. Returns false and writes nothing if the text is not a timestamp.
#[inline]
pub(crate) fn write_utc(text: &str, timestamp_parser: &mut time::TimestampParser, out: &mut Vec<u8>) -> bool {
    let Some(micros) = timestamp_parser.parse(text) else { return false };
    let bytes = text.as_bytes();
    if bytes.last() == Some(&b'Z')
        && bytes.get(10) == Some(&b'T')
        && bytes.get(19) != Some(&b',')
        && bytes.len() >= 20
    {
        out.extend_from_slice(bytes);
        return true;
    }
    write_rfc3339(micros.div_euclid(1_000_000), fraction(text), out);
    true
}

/// Writes the timestamp at the start of a line, such as `2026-01-31 12:00:00,123` or `[2026/01/31 12:00:00]`.
/// Returns false if there is none.
pub(crate) fn write_leading(
    line: &str,
    timestamp_parser: &mut time::TimestampParser,
    out: &mut Vec<u8>,
) -> bool {
    let line = line.strip_prefix('[').unwrap_or(line);
    let Some(date_time) =
        line.get(..19).filter(|date_time| date_time.starts_with(|first: char| first.is_ascii_digit()))
    else {
        return false;
    };
    let after_seconds = &line[19..];
    let count_digits =
        |text: &str| text.bytes().position(|byte| !byte.is_ascii_digit()).unwrap_or(text.len());
    let fraction_len = after_seconds
        .strip_prefix(['.', ','])
        .map(count_digits)
        .filter(|count| *count > 0)
        .map_or(0, |count| count + 1);
    let zone_len = match after_seconds.as_bytes().get(fraction_len) {
        Some(b'Z') => 1,
        Some(b'+' | b'-') => {
            1 + after_seconds[fraction_len + 1..]
                .bytes()
                .take_while(|byte| byte.is_ascii_digit() || *byte == b':')
                .count()
        }
        _ => 0,
    };
    if date_time.contains('/') {
        return write_utc(
            &format!("{}{}", date_time.replace('/', "-"), &after_seconds[..fraction_len + zone_len]),
            timestamp_parser,
            out,
        );
    }
    write_utc(&line[..19 + fraction_len + zone_len], timestamp_parser, out)
        || write_utc(&line[..19 + fraction_len], timestamp_parser, out)
}

/// Writes a Unix timestamp, inferring its unit (seconds to nanoseconds) from the number of digits. Returns
/// false if it is not plausible.
pub(crate) fn write_from_unix(number: &str, out: &mut Vec<u8>) -> bool {
    let (integer, decimals) = number.split_once('.').unwrap_or((number, ""));
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !(9..=19).contains(&integer.len()) || !is_digits(integer) || !is_digits(decimals) {
        return false;
    }
    // Up to 11 digits are seconds. In a longer number, the first 10 are seconds and the rest is the fraction.
    let seconds = if integer.len() <= 11 { integer.len() } else { 10 };
    let (seconds, subsecond) = integer.split_at(seconds);
    let Ok(seconds) = seconds.parse() else { return false };
    let fraction = [subsecond, decimals].concat();
    write_rfc3339(seconds, &fraction[..fraction.len().min(9)], out);
    true
}

/// Returns up to nine digits of the fraction of a second.
fn fraction(text: &str) -> &str {
    let after_decimal_point = text
        .get(19..)
        .and_then(|after_decimal_point| after_decimal_point.strip_prefix(['.', ',']))
        .unwrap_or_default();
    let end = after_decimal_point
        .bytes()
        .position(|byte| !byte.is_ascii_digit())
        .unwrap_or(after_decimal_point.len());
    &after_decimal_point[..end.min(9)]
}

pub(crate) fn write_rfc3339(seconds: i64, fraction: &str, out: &mut Vec<u8>) {
    let mut timestamp = String::with_capacity(32);
    // Clamp the seconds, so that the conversion to microseconds cannot overflow.
    time::write_rfc3339(seconds.clamp(-62_000_000_000, 253_402_300_799) * 1_000_000, &mut timestamp);
    timestamp.pop();
    if !fraction.is_empty() {
        timestamp.push('.');
        timestamp.push_str(fraction);
    }
    timestamp.push('Z');
    out.extend_from_slice(timestamp.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_all_fractional_digits() {
        for (text, expected) in [
            ("2026-01-31T12:00:00.123456789Z", "2026-01-31T12:00:00.123456789Z"),
            ("2026-01-31T12:00:00.123456789+02:00", "2026-01-31T10:00:00.123456789Z"),
            ("2026-01-31 12:00:00,5", "2026-01-31T12:00:00.5Z"),
            ("2026-01-31 12:00:00,5Z", "2026-01-31T12:00:00.5Z"),
            ("2026-01-31 00:00:00 +0100", "2026-01-30T23:00:00Z"),
            ("yesterday", ""),
        ] {
            let mut out = Vec::new();
            write_utc(text, &mut time::TimestampParser::default(), &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn parses_a_leading_timestamp() {
        for (line, expected) in [
            ("2026-01-31 12:00:00,123 INFO [main] started", "2026-01-31T12:00:00.123Z"),
            ("[2026-01-31T12:00:00.5+01:00] started", "2026-01-31T11:00:00.5Z"),
            ("2026/01/31 12:00:00 [error] 7#7: *1 open() failed", "2026-01-31T12:00:00Z"),
            ("2026-01-31 12:00:00.7: started", "2026-01-31T12:00:00.7Z"),
            ("2026 things were done today", ""),
            ("started", ""),
        ] {
            let mut out = Vec::new();
            write_leading(line, &mut time::TimestampParser::default(), &mut out);
            assert_eq!(String::from_utf8(out).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn infers_the_unit_of_a_unix_timestamp_from_its_length() {
        for number in ["1769860800.25", "1769860800250", "1769860800250000", "1769860800250000000"] {
            let mut out = Vec::new();
            assert!(write_from_unix(number, &mut out));
            let out = String::from_utf8(out).unwrap();
            assert!(out.starts_with("2026-01-31T12:00:00.25"), "{out}");
        }
        assert!(!write_from_unix("12", &mut Vec::new()) && !write_from_unix("1e9", &mut Vec::new()));
    }
}

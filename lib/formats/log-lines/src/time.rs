//! Times to the nanosecond, written as RFC 3339 in UTC.

use values::time;

/// Writes a time that was read as text; false, and nothing written, if it is none.
#[inline]
pub(crate) fn utc(text: &str, clock: &mut time::TimestampParser, to: &mut Vec<u8>) -> bool {
    let Some(micros) = clock.parse(text) else { return false };
    let bytes = text.as_bytes();
    if bytes.last() == Some(&b'Z')
        && bytes.get(10) == Some(&b'T')
        && bytes.get(19) != Some(&b',')
        && bytes.len() >= 20
    {
        to.extend_from_slice(bytes);
        return true;
    }
    write(micros.div_euclid(1_000_000), fraction(text), to);
    true
}

/// Writes the time a line begins with, such as `2026-01-31 12:00:00,123` or `[2026/01/31 12:00:00]`.
pub(crate) fn leading(line: &str, clock: &mut time::TimestampParser, to: &mut Vec<u8>) -> bool {
    let line = line.strip_prefix('[').unwrap_or(line);
    let Some(day) = line.get(..19).filter(|day| day.starts_with(|first: char| first.is_ascii_digit())) else {
        return false;
    };
    let rest = &line[19..];
    let digits = |text: &str| text.bytes().position(|byte| !byte.is_ascii_digit()).unwrap_or(text.len());
    let part =
        rest.strip_prefix(['.', ',']).map(digits).filter(|digits| *digits > 0).map_or(0, |digits| digits + 1);
    let zone = match rest.as_bytes().get(part) {
        Some(b'Z') => 1,
        Some(b'+' | b'-') => {
            1 + rest[part + 1..].bytes().take_while(|byte| byte.is_ascii_digit() || *byte == b':').count()
        }
        _ => 0,
    };
    if day.contains('/') {
        return utc(&format!("{}{}", day.replace('/', "-"), &rest[..part + zone]), clock, to);
    }
    utc(&line[..19 + part + zone], clock, to) || utc(&line[..19 + part], clock, to)
}

/// Seconds, milliseconds, microseconds or nanoseconds since 1970, by how many they are.
pub(crate) fn since_1970(number: &str, to: &mut Vec<u8>) -> bool {
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !(9..=19).contains(&whole.len()) || !digits(whole) || !digits(part) {
        return false;
    }
    // So long ago, or so far away, nobody writes logs.
    let seconds = if whole.len() <= 11 { whole.len() } else { 10 };
    let (seconds, finer) = whole.split_at(seconds);
    let Ok(seconds) = seconds.parse() else { return false };
    let fraction = [finer, part].concat();
    write(seconds, &fraction[..fraction.len().min(9)], to);
    true
}

/// The digits behind the second.
fn fraction(text: &str) -> &str {
    let rest = text.get(19..).and_then(|rest| rest.strip_prefix(['.', ','])).unwrap_or_default();
    let end = rest.bytes().position(|byte| !byte.is_ascii_digit()).unwrap_or(rest.len());
    &rest[..end.min(9)]
}

pub(crate) fn write(seconds: i64, fraction: &str, to: &mut Vec<u8>) {
    let mut text = String::with_capacity(32);
    // Nobody's clock goes beyond what microseconds hold.
    time::write_rfc3339(seconds.clamp(-62_000_000_000, 253_402_300_799) * 1_000_000, &mut text);
    text.pop();
    if !fraction.is_empty() {
        text.push('.');
        text.push_str(fraction);
    }
    text.push('Z');
    to.extend_from_slice(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_digit_of_a_time_is_lost() {
        for (text, expected) in [
            ("2026-01-31T12:00:00.123456789Z", "2026-01-31T12:00:00.123456789Z"),
            ("2026-01-31T12:00:00.123456789+02:00", "2026-01-31T10:00:00.123456789Z"),
            ("2026-01-31 12:00:00,5", "2026-01-31T12:00:00.5Z"),
            ("2026-01-31 12:00:00,5Z", "2026-01-31T12:00:00.5Z"),
            ("2026-01-31 00:00:00 +0100", "2026-01-30T23:00:00Z"),
            ("yesterday", ""),
        ] {
            let mut written = Vec::new();
            utc(text, &mut time::TimestampParser::default(), &mut written);
            assert_eq!(String::from_utf8(written).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_line_may_begin_with_a_time() {
        for (line, expected) in [
            ("2026-01-31 12:00:00,123 INFO [main] started", "2026-01-31T12:00:00.123Z"),
            ("[2026-01-31T12:00:00.5+01:00] started", "2026-01-31T11:00:00.5Z"),
            ("2026/01/31 12:00:00 [error] 7#7: *1 open() failed", "2026-01-31T12:00:00Z"),
            ("2026-01-31 12:00:00.7: started", "2026-01-31T12:00:00.7Z"),
            ("2026 things were done today", ""),
            ("started", ""),
        ] {
            let mut written = Vec::new();
            leading(line, &mut time::TimestampParser::default(), &mut written);
            assert_eq!(String::from_utf8(written).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn a_number_says_by_its_length_what_it_counts() {
        for number in ["1769860800.25", "1769860800250", "1769860800250000", "1769860800250000000"] {
            let mut written = Vec::new();
            assert!(since_1970(number, &mut written));
            let written = String::from_utf8(written).unwrap();
            assert!(written.starts_with("2026-01-31T12:00:00.25"), "{written}");
        }
        assert!(!since_1970("12", &mut Vec::new()) && !since_1970("1e9", &mut Vec::new()));
    }
}

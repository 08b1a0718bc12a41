//! The `cast` rule: converts a value to another type without loss, or fails.

use std::borrow::Cow;

use jiff::civil::{DateTime, date};
use jiff::fmt::strtime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use pipeline::clean::{Cast, Decimal};

use crate::json_text::{JsonKind, json_kind, quoted, unquote};

/// Converts a JSON value to a type. Returns the new JSON, or `None` if the value is already in that form.
pub(crate) fn cast(json: &str, target: &Cast) -> Result<Option<String>, String> {
    let kind = json_kind(json);
    if kind == JsonKind::Nested && *target != Cast::Text {
        return Err(format!("{} is not {target}", kind.description()));
    }

    let unquoted_text = unquote(json).ok_or("an invalid escape in its text")?;
    match target {
        Cast::Int => cast_int(json, kind, &unquoted_text),
        Cast::Decimal(digits) => cast_decimal(json, kind, &unquoted_text, *digits),
        Cast::Bool => cast_bool(kind, &unquoted_text),
        Cast::Text => Ok(if kind == JsonKind::Text { None } else { Some(quoted(json)) }),
        Cast::Timestamp(formats) => {
            let time = parse_timestamp(kind, &unquoted_text, formats)?;
            let converted_json = format!("\"{time}Z\"");
            Ok(if converted_json == json { None } else { Some(converted_json) })
        }
    }
}

/// Returns the integer and fraction digits of a number that is already in canonical form. This is the fast
/// path: most numbers need no arithmetic.
fn split_canonical(raw: &str) -> Option<(&str, &str)> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = raw.trim_prefix('-');
    let (integer, fraction) =
        unsigned.split_once('.').map_or((unsigned, None), |(integer, fraction)| (integer, Some(fraction)));
    // A negative number that starts with 0 may be -0, so it takes the slow path.
    let min_first_digit = if unsigned.len() < raw.len() { b'1' } else { b'0' };
    let is_canonical = is_digits(integer)
        && fraction.is_none_or(is_digits)
        && (integer.len() == 1 || !integer.starts_with('0'))
        && integer.as_bytes()[0] >= min_first_digit
        && unsigned.len() < 400;
    if is_canonical { Some((integer, fraction.unwrap_or_default())) } else { None }
}

fn cast_int(json: &str, kind: JsonKind, raw: &str) -> Result<Option<String>, String> {
    // Up to 18 digits always fit into an `i64`.
    if split_canonical(raw).is_some_and(|(integer, fraction)| fraction.is_empty() && integer.len() < 19) {
        return Ok(if raw == json { None } else { Some(raw.to_owned()) });
    }

    let not_an_integer = || format!("`{}` is not a whole number", abbreviate(raw));
    if kind == JsonKind::Bool {
        return Err(not_an_integer());
    }

    let integer = Decimal::parse(raw).filter(Decimal::is_integer).and_then(|number| number.with_scale(0));
    let number: i64 = match integer {
        Some(integer) => integer
            .to_string()
            .parse()
            .map_err(|_| format!("`{}` does not fit into 64 bits", abbreviate(raw)))?,
        None => return Err(not_an_integer()),
    };
    let converted_json = number.to_string();
    Ok(if converted_json == json { None } else { Some(converted_json) })
}

fn cast_decimal(
    json: &str,
    kind: JsonKind,
    raw: &str,
    digits: Option<(u8, u8)>,
) -> Result<Option<String>, String> {
    if let Some((integer, fraction)) = split_canonical(raw)
        && digits.is_none_or(|(precision, scale)| {
            fraction.len() == usize::from(scale) && integer.len() <= usize::from(precision - scale)
        })
    {
        return Ok(if raw == json { None } else { Some(raw.to_owned()) });
    }

    let number = if kind == JsonKind::Bool { None } else { Decimal::parse(raw) };
    let mut number = number.ok_or_else(|| format!("`{}` is not a number", abbreviate(raw)))?;
    if let Some((precision, scale)) = digits {
        let max_integer_digits = usize::from(precision - scale);
        if number.integer_digits() > max_integer_digits {
            return Err(format!(
                "`{}` has more than {max_integer_digits} digits before the point",
                abbreviate(raw)
            ));
        }
        number = number
            .with_scale(usize::from(scale))
            .ok_or_else(|| format!("`{}` has more than {scale} digits after the point", abbreviate(raw)))?;
    }

    let converted_json = number.to_string();
    Ok(if converted_json == json { None } else { Some(converted_json) })
}

fn cast_bool(kind: JsonKind, raw: &str) -> Result<Option<String>, String> {
    if kind == JsonKind::Bool {
        return Ok(None);
    }
    let converted_json = values::parse_boolean(raw).map(|converted_json| Some(converted_json.to_string()));
    converted_json.ok_or_else(|| format!("`{}` is neither true nor false", abbreviate(raw)))
}

/// Parses a time as UTC, with the first format that fits. Returns a `DateTime`, because the range of
/// `Timestamp` ends a day before 9999-12-31T23:59:59Z, which databases use as their maximum.
fn parse_timestamp(kind: JsonKind, raw: &str, formats: &[String]) -> Result<DateTime, String> {
    let parse_as = |format: &str| match (kind, format) {
        (_, "unix") => parse_unix_time(raw, 0),
        (_, "unix_ms") => parse_unix_time(raw, 3),
        (JsonKind::Text, "rfc3339") => parse_rfc3339(raw),
        (JsonKind::Text, format) => parse_with_format(format, raw),
        _ => None,
    };
    let time = match formats {
        [] => parse_as("rfc3339"),
        formats => formats.iter().find_map(|format| parse_as(format)),
    };
    let expected_formats = || if formats.is_empty() { "RFC 3339".to_owned() } else { formats.join(" or ") };
    time.ok_or_else(|| format!("`{}` is not a time: expected {}", abbreviate(raw), expected_formats()))
}

/// Parses an RFC 3339 time, leniently. A time without an offset is UTC.
pub(crate) fn parse_rfc3339(raw: &str) -> Option<DateTime> {
    let since_epoch = SignedDuration::from_micros(values::time::parse_micros(raw)?);
    date(1970, 1, 1).at(0, 0, 0, 0).checked_add(since_epoch).ok().filter(|time| time.year() >= 0)
}

fn parse_with_format(format: &str, raw: &str) -> Option<DateTime> {
    // In strptime(3), `%z` also accepts an offset with a colon.
    let parsed_time =
        strtime::parse(format, raw).or_else(|_| strtime::parse(format.replace("%z", "%:z"), raw));
    let parsed_time = parsed_time.ok()?;
    if let Some(time) = parsed_time.to_timestamp().ok()
        && format.contains("%s")
    {
        return convert_to_utc(Offset::UTC.to_datetime(time), None);
    }

    let date = parsed_time.to_date().ok()?;
    convert_to_utc(parsed_time.to_datetime().unwrap_or_else(|_| date.at(0, 0, 0, 0)), parsed_time.offset())
}

fn convert_to_utc(time: DateTime, offset: Option<Offset>) -> Option<DateTime> {
    let utc_offset = SignedDuration::from_secs(offset.map_or(0, |offset| offset.seconds().into()));
    // RFC 3339 has no years before 0.
    time.checked_sub(utc_offset).ok().filter(|time| time.year() >= 0)
}

/// Parses a Unix time with up to nanosecond precision. `shift` is 0 for seconds and 3 for milliseconds.
fn parse_unix_time(raw: &str, shift: usize) -> Option<DateTime> {
    let number = Decimal::parse(raw)?;
    let nanos = number.with_scale(9 - shift)?.to_string().replace('.', "").parse::<i128>().ok()?;
    let seconds = i64::try_from(nanos.div_euclid(1_000_000_000)).ok()?;
    let subsec_nanos = i32::try_from(nanos.rem_euclid(1_000_000_000)).ok()?;
    let time = Timestamp::from_duration(SignedDuration::new(seconds, subsec_nanos)).ok()?;
    convert_to_utc(Offset::UTC.to_datetime(time), None)
}

/// Whether a time format is usable. Time zone names (`%Q`) are not supported, because their rules change.
pub(crate) fn is_valid_time_format(format: &str) -> bool {
    matches!(format, "rfc3339" | "unix" | "unix_ms")
        || !format.contains("%Q")
            && !format.contains("%:Q")
            && strtime::format(format, Timestamp::UNIX_EPOCH).is_ok_and(|text| text != format)
}

/// Truncates a value to 64 characters, for use in an error message.
pub(crate) fn abbreviate(text: &str) -> Cow<'_, str> {
    match text.char_indices().nth(64) {
        Some((end, _)) => format!("{}…", &text[..end]).into(),
        None => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cast_to(json: &str, type_name: &str) -> Result<String, String> {
        cast(json, &type_name.parse().unwrap()).map(|converted| converted.unwrap_or_else(|| json.to_owned()))
    }

    #[test]
    fn casts_numbers_and_strings_to_int_without_loss() {
        for (json, expected) in [("5", "5"), ("\"5\"", "5"), ("5.0", "5"), ("\"-5\"", "-5"), ("1e3", "1000")]
        {
            assert_eq!(cast_to(json, "int").as_deref(), Ok(expected), "{json}");
        }
        for invalid in ["5.5", "\"\"", "\" 5\"", "true", "[5]", "\"5x\"", "9223372036854775808", "1e300"] {
            assert!(cast_to(invalid, "int").is_err(), "{invalid}");
        }
    }

    #[test]
    fn decimals_are_never_rounded() {
        assert_eq!(cast_to("\"12.5\"", "decimal(12,2)").as_deref(), Ok("12.50"));
        assert_eq!(cast_to("12.500", "decimal(12,2)").as_deref(), Ok("12.50"));
        assert_eq!(cast_to("0.1", "decimal").as_deref(), Ok("0.1"));
        assert_eq!(cast_to("12345678901234567890.123", "decimal").as_deref(), Ok("12345678901234567890.123"));
        assert!(cast_to("12.505", "decimal(12,2)").unwrap_err().contains("more than 2 digits after"));
        assert!(cast_to("123.4", "decimal(3,1)").unwrap_err().contains("more than 2 digits before"));
        assert!(cast_to("\"1,5\"", "decimal").is_err());
        assert_eq!(cast_to("-0.00", "decimal").as_deref(), Ok("0.00"));
        assert_eq!(cast_to("\"-0.50\"", "decimal(3,2)").as_deref(), Ok("-0.50"));
        assert_eq!(cast_to("\"007.5\"", "decimal").as_deref(), Ok("7.5"));
    }

    #[test]
    fn casts_only_known_spellings_to_bool() {
        for truthy in ["true", "\"Yes\"", "\"t\"", "1", "\"on\"", "\"1\""] {
            assert_eq!(cast_to(truthy, "bool").as_deref(), Ok("true"), "{truthy}");
        }
        for invalid in ["2", "\"ja\"", "\"\"", "{}"] {
            assert!(cast_to(invalid, "bool").is_err(), "{invalid}");
        }
    }

    #[test]
    fn casts_any_value_to_text() {
        assert_eq!(cast_to("1.50", "text").as_deref(), Ok("\"1.50\""));
        assert_eq!(cast_to("[\"a\"]", "text").as_deref(), Ok(r#""[\"a\"]""#));
        assert_eq!(cast_to("\"a\\n\"", "text").as_deref(), Ok("\"a\\n\""));
    }

    #[test]
    fn casts_times_to_utc_with_the_first_matching_format() {
        for (json, kind, expected) in [
            ("\"2026-01-02T03:04:05Z\"", "timestamp", "2026-01-02T03:04:05Z"),
            ("\"2026-01-02T03:04:05.250+02:00\"", "timestamp", "2026-01-02T01:04:05.25Z"),
            ("\"2026-01-02 03:04:05\"", "timestamp", "2026-01-02T03:04:05Z"),
            ("\"02.01.2026 03:04\"", "timestamp:%d.%m.%Y %H:%M", "2026-01-02T03:04:00Z"),
            ("\"02.01.2026\"", "timestamp:rfc3339|%d.%m.%Y", "2026-01-02T00:00:00Z"),
            ("\"02/Jan/2026:03:04:05 +0200\"", "timestamp:%d/%b/%Y:%H:%M:%S %z", "2026-01-02T01:04:05Z"),
            ("1767323045", "timestamp:unix", "2026-01-02T03:04:05Z"),
            ("1767323045250", "timestamp:unix_ms", "2026-01-02T03:04:05.25Z"),
            ("\"1767323045.5\"", "timestamp:%Y|unix", "2026-01-02T03:04:05.5Z"),
            ("-1", "timestamp:unix", "1969-12-31T23:59:59Z"),
            ("\"2026-01-02 03:04:05.1234567 +0000\"", "timestamp", "2026-01-02T03:04:05.123456Z"),
            ("\"2026-01-02 03:04 -03:00\"", "timestamp:%Y-%m-%d %H:%M %z", "2026-01-02T06:04:00Z"),
            ("\"1767323045\"", "timestamp:%s", "2026-01-02T03:04:05Z"),
            ("\"9999-12-31T23:59:59Z\"", "timestamp", "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(
                cast_to(json, kind).as_deref(),
                Ok(format!("\"{expected}\"").as_str()),
                "{json} {kind}"
            );
        }

        for (invalid, kind) in [
            ("\"yesterday\"", "timestamp"),
            ("1767323045", "timestamp"),
            ("\"30.02.2026\"", "timestamp:%d.%m.%Y"),
            ("\"99999-01-01T00:00:00Z\"", "timestamp"),
            ("1e300", "timestamp:unix"),
            ("true", "timestamp:unix"),
        ] {
            assert!(cast_to(invalid, kind).is_err(), "{invalid} {kind}");
        }
    }

    #[test]
    fn rejects_unusable_time_formats() {
        assert!(is_valid_time_format("%d.%m.%Y %H:%M:%S") && is_valid_time_format("unix"));
        assert!(
            !is_valid_time_format("%H:%M %Q")
                && !is_valid_time_format("dd.mm.yyyy")
                && !is_valid_time_format("%!")
        );
    }
}

//! Replaces values that a source database can hold, but a column of `PostgreSQL` cannot.

use database::load::{Column, ValueType};
use message::change::json_text;
use ndjson::Value;

/// The JSON text to store instead of a value.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Substitute {
    pub(super) json: String,
    /// The description for the warning.
    pub(super) reason: &'static str,
}

/// Returns the nearest value or null, or `None` if the value is not one of these. `is_required` rules out null.
pub(super) fn find(column: &Column, value: Value, is_required: bool) -> Option<Substitute> {
    let text = value.text().unwrap_or_default();
    let substitute = |json: &str, reason| Some(Substitute { json: json.to_owned(), reason });
    match column.value_type {
        _ if has_nul_escape(value) => {
            substitute(&replace_nul_escapes(json_text(value)), "zero bytes are stored as U+FFFD")
        }
        _ if column.is_array => None,
        ValueType::Text(_) => {
            let text = String::from_utf8_lossy(&undecoded_text(value)?).replace('\0', "\u{fffd}");
            substitute(
                &serde_json::Value::from(text).to_string(),
                "bytes that are not UTF-8 are stored as U+FFFD",
            )
        }
        ValueType::Date | ValueType::Timestamp(_) | ValueType::TimestampTz(_) if is_invalid_date(&text) => {
            if is_required {
                substitute("\"-infinity\"", "zero and invalid dates are stored as -infinity")
            } else {
                substitute("null", "zero and invalid dates are stored as null")
            }
        }
        _ if is_required => None,
        ValueType::Time { .. } if is_duration(&text) => {
            substitute("null", "times below 0 or above 24 hours are stored as null")
        }
        ValueType::Int(_) | ValueType::Decimal(_) | ValueType::Money(..)
            if matches!(&*text, "NaN" | "Infinity" | "-Infinity") =>
        {
            substitute("null", "numbers that are not finite are stored as null")
        }
        _ => None,
    }
}

/// Returns the bytes of `{"b64":"…"}`, as which db-extract writes text that is not UTF-8.
pub(super) fn undecoded_text(value: Value) -> Option<Vec<u8>> {
    let Value::Object(json) = value else { return None };
    let object: serde_json::Map<_, _> = serde_json::from_str(json).ok()?;
    if object.len() != 1 {
        return None;
    }
    let base64 = object.get("b64")?.as_str()?;
    data_encoding::BASE64.decode(base64.as_bytes()).ok()
}

/// Whether a text starts like a date that no calendar has. `MariaDB` stores `0000-00-00` and `2026-02-00`.
pub(super) fn is_invalid_date(text: &str) -> bool {
    let Some(date) = text.get(..10) else { return false };
    let fits = |(byte, pattern): (u8, u8)| if pattern == b'-' { byte == b'-' } else { byte.is_ascii_digit() };
    date.bytes().zip(*b"0000-00-00").all(fits)
        && !text.ends_with(" BC")
        && (date.starts_with("0000") || values::time::parse_days(date).is_none())
}

/// Whether a text is a `TIME` of `MariaDB` that is no time of day.
pub(super) fn is_duration(text: &str) -> bool {
    let Some((hours, rest)) = text.split_once(':') else { return false };
    let has_minutes =
        || rest.split(['+', '-']).next().is_some_and(|rest| rest.contains(|c| matches!(c, '1'..='9')));
    hours
        .parse::<i16>()
        .is_ok_and(|number| hours.starts_with('-') || number > 24 || number == 24 && has_minutes())
}

/// Whether a JSON value contains the escape `\u0000`, with a backslash that is not itself escaped.
pub(super) fn has_nul_escape(value: Value) -> bool {
    let json = json_text(value);
    json.contains("\\u0000") && replace_nul_escapes(json) != json
}

fn replace_nul_escapes(json: &str) -> String {
    json.split("\\\\").map(|part| part.replace("\\u0000", "\\ufffd")).collect::<Vec<_>>().join("\\\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_outside_the_calendar_and_the_clock_are_replaced() {
        assert!(
            ["0000-00-00", "2026-02-00T10:00:00", "2026-02-30", "0000-01-01"]
                .into_iter()
                .all(is_invalid_date)
        );
        assert!(
            !["2024-02-29", "0001-02-29 BC", "10000-01-01", "31.01.2026"].into_iter().any(is_invalid_date)
        );
        assert!(["838:59:59", "-00:00:01", "24:00:00.5"].into_iter().all(is_duration));
        assert!(!["24:00:00", "24:00:00+02", "08:15:00", "noon"].into_iter().any(is_duration));
    }

    #[test]
    fn an_escaped_backslash_starts_no_zero_byte() {
        assert_eq!(replace_nul_escapes(r#""\u0000\\u0000\\\u0000""#), r#""\ufffd\\u0000\\\ufffd""#);
    }
}

//! The values that are stored in place of those that no column can hold, such as `infinity`.

use ndjson::Value;
use values::time;

use crate::cell::fits;
use crate::schema::ColumnType;

/// A JSON value that stands for one that its column cannot store.
pub(crate) struct Substitute {
    pub(crate) json: String,
    pub(crate) description: &'static str,
}

impl Substitute {
    pub(crate) fn new(json: impl Into<String>, description: &'static str) -> Self {
        Self { json: json.into(), description }
    }
}

/// Returns the substitute for a value that a database has in columns of this type, but a lake cannot have.
pub(crate) fn substitute(value: Value, column_type: ColumnType, is_key: bool) -> Option<Substitute> {
    const OUT_OF_RANGE: &str =
        "times that are infinite or out of range are stored as 0001-01-01 or 9999-12-31";

    let (first, last) = match (column_type, value) {
        (ColumnType::Date, _) => ("\"0001-01-01\"", "\"9999-12-31\""),
        (ColumnType::Timestamp, _) => ("\"0001-01-01T00:00:00Z\"", "\"9999-12-31T23:59:59.999999Z\""),
        (ColumnType::Text, Value::Object(json)) if json.starts_with("{\"b64\":") => {
            return Some(Substitute::new(
                quoted(json),
                "text that is not UTF-8 is stored as {\"b64\":\"…\"}",
            ));
        }
        (ColumnType::Int | ColumnType::Decimal { .. }, Value::Text(_)) if !is_key => {
            return if fits(value, ColumnType::Double) {
                Some(Substitute::new("null", "NaN and infinite numbers are stored as null"))
            } else {
                None
            };
        }
        _ => return None,
    };

    if !matches!(value, Value::Text(_)) {
        return None;
    }

    let text = value.text()?;
    let has_zero_part = |date: &str| {
        let parts: Vec<_> = date.split('-').map(|part| (part.len(), part.parse::<u16>().ok())).collect();
        matches!(parts[..], [(4, Some(_)), (2, Some(month)), (2, Some(day))] if month == 0 || day == 0)
    };

    match time::parse_micros_of_any_year(&text) {
        Some(micros) if i64::try_from(micros).is_err() => {
            Some(Substitute::new(if micros < 0 { first } else { last }, OUT_OF_RANGE))
        }
        _ if text.eq_ignore_ascii_case("infinity") => Some(Substitute::new(last, OUT_OF_RANGE)),
        _ if text.eq_ignore_ascii_case("-infinity") => Some(Substitute::new(first, OUT_OF_RANGE)),
        _ if is_key => {
            if text.starts_with("0000-00-00") {
                Some(Substitute::new(first, "zero dates in a key are stored as 0001-01-01"))
            } else {
                None
            }
        }
        _ => {
            if has_zero_part(text.get(..10)?) {
                Some(Substitute::new("null", "dates with a zero month or day are stored as null"))
            } else {
                None
            }
        }
    }
}

/// Returns a text as a JSON string.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

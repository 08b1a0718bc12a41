//! Converts JSON values to typed column values.

use std::borrow::Cow;

use message::json_null;
use ndjson::Value;
use values::number;
use values::time::{self, TimestampParser};

use crate::decimal;
use crate::schema::ColumnType;

/// A value converted to the type of its column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell<'a> {
    Null,
    Bool(bool),
    /// An integer, a timestamp in microseconds or a date in days.
    Int(i64),
    Double(f64),
    Decimal(i128),
    Text(Cow<'a, str>),
}

impl<'a> Cell<'a> {
    /// Sets the cell like [`Cell::from_json`] if the value is of the most common kinds, and returns whether it is.
    #[inline]
    pub(crate) fn set_common(
        &mut self,
        value: Value<'a>,
        column_type: ColumnType,
        timestamps: &mut TimestampParser,
    ) -> bool {
        let cell = match (column_type, value) {
            (_, Value::Missing | Value::Null) => Some(Self::Null),
            (ColumnType::Text, Value::Text(text)) => text.as_plain_str().map(|text| Self::Text(text.into())),
            (ColumnType::Int, Value::Number(text)) => text.parse().ok().map(Self::Int),
            (ColumnType::Decimal { precision, scale }, Value::Number(text)) => {
                decimal::parse_unscaled(text, precision, scale).map(Self::Decimal)
            }
            (ColumnType::Timestamp, Value::Text(text)) => {
                let text = text.as_plain_str().filter(|text| has_short_fraction(text.as_bytes()));
                text.and_then(|text| timestamps.parse(text)).map(Self::Int)
            }
            (ColumnType::Bool, Value::Bool(flag)) => Some(Self::Bool(flag)),
            _ => None,
        };
        cell.map(|cell| *self = cell).is_some()
    }

    /// Converts a JSON value to `column_type`, or returns the reason why it does not fit.
    #[inline]
    pub(crate) fn from_json(value: Value<'a>, column_type: ColumnType) -> Result<Self, String> {
        if matches!(value, Value::Missing | Value::Null) {
            return Ok(Self::Null);
        }

        match (column_type, value) {
            (ColumnType::Bool, Value::Bool(flag)) => Ok(Self::Bool(flag)),
            (ColumnType::Bool, Value::Number(text)) => {
                values::parse_boolean(text).map(Self::Bool).ok_or_else(|| "neither true nor false".to_owned())
            }
            (ColumnType::Int, Value::Number(text)) => parse_int(text).map(Self::Int),
            (ColumnType::Double, Value::Number(text)) => match text.parse() {
                Ok(value) if number::fits_float(text, false) => Ok(Self::Double(value)),
                _ => Err("more digits than a double can store".to_owned()),
            },
            // JSON has no numbers for these, so databases export them as strings.
            (ColumnType::Double, Value::Text(text)) => match text.as_plain_str() {
                Some("NaN") => Ok(Self::Double(f64::NAN)),
                Some("Infinity") => Ok(Self::Double(f64::INFINITY)),
                Some("-Infinity") => Ok(Self::Double(f64::NEG_INFINITY)),
                _ => Err(format!("the column has double, this is {}", value.type_name())),
            },
            (ColumnType::Decimal { precision, scale }, Value::Number(text)) => {
                decimal::parse_unscaled(text, precision, scale)
                    .map(Self::Decimal)
                    .ok_or_else(|| format!("does not fit into {column_type}"))
            }
            (ColumnType::Text, Value::Text(text)) => Ok(Self::Text(text.decode())),
            (ColumnType::Timestamp, Value::Text(text)) => {
                let text = text.decode();
                if time::has_submicrosecond_digits(&text) && time::parse_micros_of_any_year(&text).is_some() {
                    return Err("finer than a microsecond".to_owned());
                }
                time::parse_micros(&text)
                    .or_else(|| time::parse_micros_of_any_year(&text)?.try_into().ok())
                    .map(Self::Int)
                    .ok_or_else(|| "not a time such as 2026-01-31T12:00:00Z".to_owned())
            }
            (ColumnType::Date, Value::Text(text)) => {
                let text = text.decode();
                time::parse_days(&text)
                    .or_else(|| time::parse_days_of_any_year(&text))
                    .map(i64::from)
                    // Readers and partitions turn a date into its first microsecond.
                    .filter(|days| days.checked_mul(time::MICROS_PER_DAY).is_some())
                    .map(Self::Int)
                    .ok_or_else(|| "not a day such as 2026-01-31".to_owned())
            }
            (ColumnType::Json, value) => Ok(Self::Text(Cow::Borrowed(match value {
                Value::Object(json_null::MARK) | Value::Missing | Value::Null => "null",
                Value::Number(text) | Value::Array(text) | Value::Object(text) => text,
                Value::Text(text) => text.quoted(),
                Value::Bool(true) => "true",
                Value::Bool(false) => "false",
            }))),
            (column_type, value) => {
                Err(format!("the column has {column_type}, this is {}", value.type_name()))
            }
        }
    }
}

/// Returns whether a timestamp has seconds, and no digit where a seventh decimal place would be.
#[inline]
fn has_short_fraction(timestamp: &[u8]) -> bool {
    timestamp.get(16) == Some(&b':') && !timestamp.get(26).is_some_and(u8::is_ascii_digit)
}

/// Parses an integer, even if it is written with a decimal point or an exponent.
fn parse_int(text: &str) -> Result<i64, String> {
    text.parse().or_else(|_| {
        let integer = decimal::parse_unscaled(text, 38, 0).and_then(|integer| i64::try_from(integer).ok());
        integer.ok_or_else(|| "not a whole number of 64 bits".to_owned())
    })
}

/// Whether a column of this type can store the value.
pub(crate) fn fits(value: Value, column_type: ColumnType) -> bool {
    Cell::from_json(value, column_type).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(json: &str, column_type: &str) -> Result<String, String> {
        let line = format!("{{\"a\":{json}}}");
        let mut converted_cell = None;
        ndjson::for_each_field(line.as_bytes(), |_, value| {
            let column_type = column_type.parse().unwrap();
            let mut common = Cell::Null;
            let general = Cell::from_json(value, column_type);
            if common.set_common(value, column_type, &mut TimestampParser::default()) {
                assert_eq!(Ok(common), general, "{json}");
            }
            converted_cell = Some(general.map(|cell| format!("{cell:?}")));
        })
        .unwrap();
        converted_cell.unwrap()
    }

    #[test]
    fn converts_values_to_the_column_type() {
        for (json, column_type, expected) in [
            ("null", "int", "Null"),
            ("-7", "int", "Int(-7)"),
            ("1e3", "int", "Int(1000)"),
            ("1.0", "int", "Int(1)"),
            ("0.1", "double", "Double(0.1)"),
            ("12.5", "decimal(10,2)", "Decimal(1250)"),
            (r#""a\u0062""#, "string", r#"Text("ab")"#),
            (r#""1970-01-01T00:00:00.000001Z""#, "timestamp", "Int(1)"),
            (r#""1970-01-01T00:00:01.0000010Z""#, "timestamp", "Int(1000001)"),
            (r#""1970-01-01 01:00:00+0100""#, "timestamp", "Int(0)"),
            (r#""1970-01-02""#, "date", "Int(1)"),
            (r#""4714-11-24 BC""#, "date", "Int(-2440588)"),
            (r#""10000-01-01T00:00:00Z""#, "timestamp", "Int(253402300800000000)"),
            ("[1, 2]", "json", r#"Text("[1, 2]")"#),
            (r#""x""#, "json", r#"Text("\"x\"")"#),
            ("true", "bool", "Bool(true)"),
            ("0", "bool", "Bool(false)"),
        ] {
            assert_eq!(cell(json, column_type).as_deref(), Ok(expected), "{json}");
        }
    }

    #[test]
    fn explains_why_a_value_does_not_fit() {
        for (json, column_type, reason) in [
            (r#""1""#, "int", "the column has int, this is a string"),
            ("1.5", "int", "not a whole number of 64 bits"),
            ("9223372036854775808", "int", "not a whole number of 64 bits"),
            ("1.005", "decimal(10,2)", "does not fit into decimal(10,2)"),
            ("2", "bool", "neither true nor false"),
            ("9007199254740993", "double", "more digits than a double can store"),
            (r#""2026-01-01T00:00:00.1234567Z""#, "timestamp", "finer than a microsecond"),
            (r#""yesterday""#, "timestamp", "not a time such as 2026-01-31T12:00:00Z"),
            (r#""2026-1-1""#, "date", "not a day such as 2026-01-31"),
            ("{}", "string", "the column has string, this is an object"),
        ] {
            assert_eq!(cell(json, column_type).unwrap_err(), reason, "{json}");
        }
    }
}

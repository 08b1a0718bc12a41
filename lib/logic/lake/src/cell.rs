//! From a value of JSON to what a column holds.

use std::borrow::Cow;

use ndjson::Value;
use values::{number, time};

use crate::decimal;
use crate::schema::Type;

/// A value as its column holds it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell<'a> {
    Null,
    Bool(bool),
    /// Whole numbers, times, days.
    Int(i64),
    Double(f64),
    Decimal(i128),
    Text(Cow<'a, str>),
}

impl<'a> Cell<'a> {
    /// The value in a column of that type; why it does not fit.
    #[inline]
    pub(crate) fn of(value: Value<'a>, of: Type) -> Result<Self, String> {
        if matches!(value, Value::Missing | Value::Null) {
            return Ok(Self::Null);
        }
        match (of, value) {
            (Type::Bool, Value::Bool(yes)) => Ok(Self::Bool(yes)),
            (Type::Bool, Value::Number(text)) => {
                values::parse_boolean(text).map(Self::Bool).ok_or_else(|| "neither true nor false".to_owned())
            }
            (Type::Int, Value::Number(text)) => int(text).map(Self::Int),
            (Type::Double, Value::Number(text)) => match text.parse() {
                Ok(value) if number::fits_float(text, false) => Ok(Self::Double(value)),
                _ => Err("more digits than a double can store".to_owned()),
            },
            (Type::Decimal { precision, scale }, Value::Number(text)) => {
                decimal::unscaled(text, precision, scale)
                    .map(Self::Decimal)
                    .ok_or_else(|| format!("does not fit into {of}"))
            }
            (Type::Text, Value::Text(text)) => Ok(Self::Text(text.decode())),
            (Type::Timestamp, Value::Text(text)) => match text.as_plain_str() {
                Some(text) => micros(text).map(Self::Int),
                None => micros(&text.decode()).map(Self::Int),
            },
            (Type::Date, Value::Text(text)) => time::parse_days(&text.decode())
                .map(|days| Self::Int(i64::from(days)))
                .ok_or_else(|| "not a day such as 2026-01-31".to_owned()),
            (Type::Json, value) => Ok(Self::Text(Cow::Borrowed(match value {
                Value::Number(text) | Value::Array(text) | Value::Object(text) => text,
                Value::Text(text) => text.quoted(),
                Value::Bool(true) => "true",
                Value::Bool(false) => "false",
                Value::Missing | Value::Null => "null",
            }))),
            (of, value) => Err(format!("the column has {of}, this is {}", value.type_name())),
        }
    }
}

/// A whole number, even if it is written with a point or an exponent.
fn int(text: &str) -> Result<i64, String> {
    text.parse().or_else(|_| {
        let whole = decimal::unscaled(text, 38, 0).and_then(|whole| i64::try_from(whole).ok());
        whole.ok_or_else(|| "not a whole number of 64 bits".to_owned())
    })
}

/// A time, if no digit of it is lost.
pub(crate) fn micros(text: &str) -> Result<i64, String> {
    if time::has_submicrosecond_digits(text) {
        return Err("finer than a microsecond".to_owned());
    }
    time::parse_micros(text).ok_or_else(|| "not a time such as 2026-01-31T12:00:00Z".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(json: &str, of: &str) -> Result<String, String> {
        let line = format!("{{\"a\":{json}}}");
        let mut told = None;
        ndjson::for_each_field(line.as_bytes(), |_, value| {
            told = Some(Cell::of(value, of.parse().unwrap()).map(|cell| format!("{cell:?}")));
        })
        .unwrap();
        told.unwrap()
    }

    #[test]
    fn values_become_what_their_column_holds() {
        for (json, of, want) in [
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
            ("[1, 2]", "json", r#"Text("[1, 2]")"#),
            (r#""x""#, "json", r#"Text("\"x\"")"#),
            ("true", "bool", "Bool(true)"),
            ("0", "bool", "Bool(false)"),
        ] {
            assert_eq!(cell(json, of).as_deref(), Ok(want), "{json}");
        }
    }

    #[test]
    fn what_does_not_fit_is_told() {
        for (json, of, why) in [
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
            assert_eq!(cell(json, of).unwrap_err(), why, "{json}");
        }
    }
}

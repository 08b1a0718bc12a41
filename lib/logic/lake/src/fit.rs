//! Rewrites the values of a row that do not fit their columns, exactly if possible.

use ndjson::Value;
use typed_json::parse::json_text;
use values::{Decimal, time};

use crate::cell::fits;
use crate::schema::{ColumnType, Schema};
use crate::source_types::SourceTypes;
use crate::substitute::{Substitute, quoted, substitute};

/// The replacements that are allowed, beside those for values that no column of the type can store, such as
/// `infinity`.
#[derive(Clone, Debug, Default)]
pub struct Tolerance {
    /// Whether a value may be read as another JSON type without loss: `7` as text, `"7"` as a number.
    pub may_convert: bool,
    /// The types that a database declares. A value that violates its own type becomes null, as `SQLite` allows any.
    pub database_types: SourceTypes,
    /// The columns whose times may lose the digits below a microsecond.
    pub time_columns: Vec<String>,
}

/// A row with replaced values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FittedRow {
    /// The row as a JSON object.
    pub row: Vec<u8>,
    /// The columns whose value is not the source's, each with a description of the change.
    pub approximations: Vec<(String, &'static str)>,
}

/// A field of a row that is being fitted.
struct Field {
    name: String,
    json: String,
    /// Whether a wider column may hold the value, so that `substitute` is the last resort.
    is_widenable: bool,
    substitute: Option<Substitute>,
}

impl Tolerance {
    /// Rewrites a row that neither fits `schema` nor a widened form of it. Returns `None` if there is nothing to
    /// change. If a value has no remedy, the others are still rewritten, so that the row's next error names that one.
    ///
    /// `source` are the types by which columns widen, and `key` the columns that identify a row. `is_change` is set for
    /// the row of a change record, which must not be skipped: its numbers and times may be rounded. Before that,
    /// `widen` gets an object with the one field, and returns whether it has made room for it.
    ///
    /// # Errors
    /// Fails if `widen` fails.
    pub fn fit<E>(
        &self,
        row: &[u8],
        (schema, source, key): (&Schema, &SourceTypes, &[String]),
        is_change: bool,
        mut widen: impl FnMut(&[u8]) -> Result<bool, E>,
    ) -> Result<Option<FittedRow>, E> {
        let mut fields = Vec::new();
        let mut has_changed = false;
        // Set if a value can be neither substituted nor given a wider column. The row will be rejected, so no column
        // is widened for it.
        let mut is_invalid = false;
        let scanned = ndjson::for_each_field(row, |name, value| {
            let name = name.decode().into_owned();
            let mut field =
                Field { name, json: json_text(value).to_owned(), is_widenable: false, substitute: None };
            let index = schema.position(&field.name).filter(|index| !schema.empty_indices().contains(index));
            let column_type = index.map(|index| schema.columns()[index].data_type);
            let Some(column_type) = column_type.filter(|column_type| !fits(value, *column_type)) else {
                return fields.push(field);
            };

            let is_key = key.contains(&field.name);
            let converted =
                if self.may_convert { convert(value, column_type, source.get(&field.name)) } else { None };
            let value = converted.as_deref().filter(|_| column_type.is_number()).map_or(value, Value::Number);
            if let Some(json) = &converted {
                field.json.clone_from(json);
                has_changed = true;
            }

            if converted.is_some() && (!column_type.is_number() || fits(value, column_type)) {
                return fields.push(field);
            }

            field.is_widenable = schema.widening(&object([&field]), &[], source).is_some();
            field.substitute = substitute(value, column_type, is_key).or_else(|| {
                // A key is never approximated, because two different keys could become equal.
                if is_key { None } else { self.approximate(&field.name, value, column_type, is_change) }
            });
            is_invalid |= !field.is_widenable && field.substitute.is_none();
            fields.push(field);
        });

        if scanned.is_err() {
            return Ok(None);
        }

        let mut approximations = Vec::new();
        for field in &mut fields {
            let Some(Substitute { json, description }) = field.substitute.take() else { continue };
            has_changed = true;
            if is_invalid {
                field.json = json;
            } else if !(field.is_widenable && widen(&object([&*field]))?) {
                field.json = json;
                approximations.push((field.name.clone(), description));
            }
        }

        if !has_changed {
            return Ok(None);
        }
        Ok(Some(FittedRow { row: object(&fields), approximations }))
    }

    /// Returns the nearest value that the column can store, if that is allowed.
    fn approximate(
        &self,
        name: &str,
        value: Value,
        column_type: ColumnType,
        is_change: bool,
    ) -> Option<Substitute> {
        let declared = self.database_types.get(name);
        let is_captured = is_change || declared.is_some();
        let rounded = match (value, column_type) {
            (Value::Text(text), ColumnType::Timestamp)
                if is_captured || self.time_columns.iter().any(|column| column == name) =>
            {
                time::parse_micros(&text.decode()).map(|micros| {
                    let mut text = String::new();
                    time::write_rfc3339(micros, &mut text);
                    Substitute::new(format!("\"{text}\""), "digits below a microsecond are cut off")
                })
            }
            (Value::Number(text), _) if is_captured && column_type.is_number() => {
                Some(round(text, column_type))
            }
            _ => None,
        };

        rounded.or_else(|| {
            declared.filter(|declared| !fits(value, *declared)).map(|_| {
                Substitute::new("null", "values of another type than the source declares are stored as null")
            })
        })
    }
}

impl ColumnType {
    fn is_number(self) -> bool {
        matches!(self, Self::Int | Self::Double | Self::Decimal { .. })
    }
}

fn object<'a>(fields: impl IntoIterator<Item = &'a Field>) -> Vec<u8> {
    let mut row = vec![b'{'];
    for field in fields {
        if row.len() > 1 {
            row.push(b',');
        }
        ndjson::quote(&field.name, &mut row);
        row.push(b':');
        row.extend_from_slice(field.json.as_bytes());
    }

    row.push(b'}');
    row
}

/// Returns the same value in the JSON type of its column. A number may still need a wider column.
fn convert(value: Value, column_type: ColumnType, declared: Option<ColumnType>) -> Option<String> {
    match (value, column_type) {
        (Value::Number(_) | Value::Bool(_), ColumnType::Text) => Some(quoted(json_text(value))),
        (Value::Array(json) | Value::Object(json), ColumnType::Text)
            if declared == Some(ColumnType::Json) =>
        {
            Some(quoted(json))
        }
        (Value::Bool(flag), ColumnType::Int) if declared == Some(ColumnType::Bool) => {
            Some(u8::from(flag).to_string())
        }
        (Value::Text(text), ColumnType::Bool) => {
            values::parse_boolean(&text.decode()).map(|flag| flag.to_string())
        }
        (Value::Text(text), ColumnType::Date) => {
            let text = text.decode();
            let day = text.get(..10).filter(|_| time::fraction_digits(&text) == 0)?;
            if time::parse_micros(&text)? == time::parse_micros(day)? { Some(quoted(day)) } else { None }
        }
        (Value::Text(text), _) if column_type.is_number() => {
            // JSON has no leading zeros or plus signs, which a code such as 007 would lose.
            let text = text.decode();
            let mut is_number = false;
            let scanned = ndjson::for_each_field(format!("{{\"\":{text}}}").as_bytes(), |_, parsed| {
                is_number = parsed == Value::Number(&text);
            });
            if scanned.is_ok() && is_number { Some(text.into_owned()) } else { None }
        }
        _ => None,
    }
}

/// Rounds a number half away from zero to what a numeric column stores. One that is too large becomes null.
fn round(number: &str, column_type: ColumnType) -> Substitute {
    let rounded = match column_type {
        ColumnType::Double => {
            number.parse().ok().filter(|float: &f64| float.is_finite()).map(|float| format!("{float:?}"))
        }
        ColumnType::Decimal { scale, .. } => round_decimal(number, scale),
        _ => round_decimal(number, 0),
    };
    match rounded.filter(|rounded| fits(Value::Number(rounded), column_type)) {
        Some(rounded) => Substitute::new(rounded, "numbers with too many digits are rounded"),
        None => Substitute::new("null", "numbers that are too large are stored as null"),
    }
}

fn round_decimal(number: &str, scale: u8) -> Option<String> {
    // PostgreSQL writes thousands of digits, more than `Decimal` reads, but without an exponent.
    let plain =
        if number.contains(['e', 'E']) { Decimal::parse(number)?.to_string() } else { number.to_owned() };
    let (integer, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
    let places = usize::from(scale);
    let kept: i128 = format!("{integer}{fraction:0<places$.places$}").parse().ok()?;
    let carry = i128::from(fraction.as_bytes().get(places).is_some_and(|digit| *digit >= b'5'));
    let unscaled = kept.checked_add(if plain.starts_with('-') { -carry } else { carry })?;
    Some(crate::decimal::format_unscaled(unscaled, scale))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the fitted value, with `~` if it is not exact, or `invalid`. No column can be widened.
    fn fit(tolerance: &Tolerance, json: &str, column_type: &str, key: &[String]) -> String {
        let schema = serde_json::from_str(&format!(r#"{{"a":"{column_type}"}}"#)).unwrap();
        let row = format!(r#"{{"a":{json}}}"#);
        let table = (&schema, &SourceTypes::default(), key);
        let fitted = tolerance.fit(row.as_bytes(), table, false, |_| Ok::<_, ()>(false)).unwrap();
        fitted.map_or("invalid".to_owned(), |FittedRow { row, approximations }| {
            "~".repeat(approximations.len()) + str::from_utf8(&row[5..row.len() - 1]).unwrap()
        })
    }

    #[test]
    fn converts_only_without_loss() {
        let tolerance = Tolerance { may_convert: true, ..Tolerance::default() };
        for (json, column_type, expected) in [
            ("1.50", "string", r#""1.50""#),
            ("true", "string", r#""true""#),
            (r#""7.25""#, "int", "7.25"),
            (r#""TRUE""#, "bool", "true"),
            (r#""2026-01-31T00:00:00""#, "date", r#""2026-01-31""#),
            (r#""2026-01-31T00:00:01""#, "date", "invalid"),
            (r#""007""#, "int", "invalid"),
            (r#""1,\"b\":2""#, "int", "invalid"),
            (r#""pending""#, "decimal(8,2)", "invalid"),
            (r#""2026-01-31T00:00:00.1234567Z""#, "timestamp", "invalid"),
        ] {
            assert_eq!(fit(&tolerance, json, column_type, &[]), expected, "{json}");
        }

        assert_eq!(fit(&Tolerance::default(), "1.50", "string", &[]), "invalid");
    }

    #[test]
    fn values_of_a_database_get_the_nearest_value_or_null() {
        for (json, column_type, expected) in [
            (r#""infinity""#, "date", r#"~"9999-12-31""#),
            (r#""-infinity""#, "timestamp", r#"~"0001-01-01T00:00:00Z""#),
            (r#""294276-12-31T23:59:59Z""#, "timestamp", r#"~"9999-12-31T23:59:59.999999Z""#),
            (r#""2026-01-31T00:00:00.1234567Z""#, "timestamp", r#"~"2026-01-31T00:00:00.123456Z""#),
            (r#""2026-00-15T10:00:00""#, "timestamp", "~null"),
            (r#""2026-02-31""#, "date", "~null"),
            (r#""NaN""#, "decimal(8,2)", "~null"),
            ("-0.005", "decimal(8,2)", "~-0.01"),
            ("9.994999", "decimal(3,2)", "~9.99"),
            ("9.995", "decimal(3,2)", "~null"),
            ("0.10000000000000000001", "double", "~0.1"),
            (r#""many""#, "int", "~null"),
            (r#"{"b64":"/w=="}"#, "string", r#"~"{\"b64\":\"/w==\"}""#),
        ] {
            let mut tolerance = Tolerance::default();
            tolerance.database_types.declare("a", column_type);
            assert_eq!(fit(&tolerance, json, column_type, &[]), expected, "{json}");
        }
    }

    #[test]
    fn a_key_is_neither_rounded_nor_null() {
        let mut tolerance = Tolerance::default();
        let key = ["a".to_owned()];
        tolerance.database_types.declare("a", "decimal");
        assert_eq!(fit(&tolerance, "0.125", "decimal(38,2)", &key), "invalid");
        assert_eq!(fit(&tolerance, r#""2026-00-00""#, "date", &key), "invalid");
        assert_eq!(fit(&tolerance, r#""0000-00-00""#, "date", &key), r#"~"0001-01-01""#);
    }
}

//! Validates JSON rows against a table's columns, and encodes them in the text format of COPY.

use std::borrow::Cow;
use std::collections::BTreeSet;

use database::load::{Column, ValueType};
use ndjson::Value;
use records::RowError;

use super::value::{COPY_NULL, escape, write_substitute, write_value};

/// Encodes JSON rows for the columns of one table.
#[derive(Debug)]
pub(crate) struct RowEncoder {
    columns: Vec<Column>,
    /// The generated columns, whose fields are skipped.
    generated_columns: Vec<String>,
    /// Whether any row had a field for each of the `generated_columns`.
    generated_seen: Vec<bool>,
    is_key: Vec<bool>,
    /// True in a merge, where a missing field keeps the value in the table.
    is_merge: bool,
    /// The indices of the columns that the last row had no field for.
    missing_columns: Vec<usize>,
    /// Whether one of `missing_columns` is `NOT NULL`.
    is_missing_required: bool,
    /// The JSON columns in which a string stays one, even if it contains a JSON document.
    json_string_columns: Vec<String>,
    /// For each column, whether any row lacked it, and whether any row had it.
    pub(super) ever_missing: Vec<bool>,
    pub(super) ever_present: Vec<bool>,
    /// The column index of each field of the last row. This saves a search, since most rows have the same
    /// field order.
    field_columns: Vec<usize>,
    values: Vec<Value<'static>>,
    /// For rows of a source database, the columns for which null is no substitute; `None` for other rows.
    required_columns: Option<Vec<String>>,
    /// The columns that got a substitute, each with the reason.
    pub(super) substitutions: BTreeSet<(String, &'static str)>,
}

impl RowEncoder {
    pub(crate) fn new(columns: Vec<Column>, generated_columns: Vec<String>, key: &[String]) -> Self {
        let is_key = columns.iter().map(|column| key.contains(&column.name)).collect();
        let all_false = vec![false; columns.len()];
        Self {
            columns,
            generated_seen: vec![false; generated_columns.len()],
            generated_columns,
            is_key,
            is_merge: !key.is_empty(),
            missing_columns: Vec::new(),
            is_missing_required: false,
            json_string_columns: Vec::new(),
            ever_missing: all_false.clone(),
            ever_present: all_false,
            field_columns: Vec::new(),
            values: Vec::new(),
            required_columns: None,
            substitutions: BTreeSet::new(),
        }
    }

    /// Stores the nearest value or null for one that only the source's database can hold. Null is not stored in a
    /// key, a `NOT NULL` column, or one of `required_columns`.
    pub(crate) fn with_substitutes(self, required_columns: Vec<String>) -> Self {
        Self { required_columns: Some(required_columns), ..self }
    }

    /// Replaces the columns by the same ones with other types, and new ones at the end.
    pub(crate) fn set_columns(&mut self, columns: Vec<Column>) {
        for flags in [&mut self.is_key, &mut self.ever_missing, &mut self.ever_present] {
            flags.resize(columns.len(), false);
        }
        self.columns = columns;
    }

    /// Keeps a string in these JSON columns a string, even if it contains a JSON document.
    pub(crate) fn with_json_strings(self, columns: &[String]) -> Self {
        Self { json_string_columns: columns.to_vec(), ..self }
    }

    /// Appends a row without a line terminator. After an error, the caller must discard the partial output.
    pub(crate) fn write(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), RowError> {
        let mut values = ndjson::recycle_slots(std::mem::take(&mut self.values));
        values.clear();
        values.resize(self.columns.len(), Value::Missing);
        let write_result =
            self.collect_values(line, &mut values).and_then(|()| self.write_values(&values, out));
        self.values = ndjson::recycle_slots(values);
        write_result
    }

    /// Writes the 1-based numbers of the columns that the last row lacked, as an array, or null if it lacked
    /// none.
    pub(crate) fn write_missing_columns(&self, out: &mut Vec<u8>) {
        if self.missing_columns.is_empty() {
            return out.extend_from_slice(COPY_NULL);
        }
        let column_numbers: Vec<_> =
            self.missing_columns.iter().map(|index| (index + 1).to_string()).collect();
        out.extend_from_slice(format!("{{{}}}", column_numbers.join(",")).as_bytes());
    }

    /// Writes the original row if it lacks a `NOT NULL` column and so may be rejected later. Otherwise writes
    /// null.
    pub(crate) fn write_original(&self, line: &[u8], out: &mut Vec<u8>) {
        let start = out.len();
        let row_text = if self.is_missing_required { std::str::from_utf8(line).ok() } else { None };
        if row_text.is_none_or(|row_text| escape(row_text, out).is_err()) {
            out.truncate(start);
            out.extend_from_slice(COPY_NULL);
        }
    }

    /// Returns the generated columns for which the input had fields.
    pub(crate) fn skipped_fields(&self) -> Vec<String> {
        self.generated_columns
            .iter()
            .zip(&self.generated_seen)
            .filter(|(_, is_seen)| **is_seen)
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Returns the name of a column by index. Generated columns are numbered after the loaded ones.
    fn column_name(&self, column_index: usize) -> Option<&str> {
        let column = self.columns.get(column_index).map(|column| &column.name);
        column.or_else(|| self.generated_columns.get(column_index - self.columns.len())).map(String::as_str)
    }

    fn collect_values<'a>(&mut self, line: &'a [u8], values: &mut [Value<'a>]) -> Result<(), RowError> {
        let mut index = 0;
        let mut unknown_field = None;
        let parse_result = ndjson::for_each_field(line, |name, value| {
            let name = match name.as_plain_str() {
                Some(name) => Cow::Borrowed(name),
                None => name.decode(),
            };
            let column_index = match self.field_columns.get(index) {
                Some(column_index) if self.column_name(*column_index) == Some(&*name) => Some(*column_index),
                _ => (0..self.columns.len() + self.generated_columns.len())
                    .find(|index| self.column_name(*index) == Some(&*name)),
            };

            if let Some(column_index) = column_index {
                if self.field_columns.len() <= index {
                    self.field_columns.resize(index + 1, 0);
                }
                self.field_columns[index] = column_index;
                match values.get_mut(column_index) {
                    Some(slot) => *slot = value,
                    None => self.generated_seen[column_index - self.columns.len()] = true,
                }
            } else if unknown_field.is_none() {
                unknown_field = Some(name.into_owned());
            }

            index += 1;
        });

        parse_result.map_err(|error| RowError::whole_row(error.to_string()))?;
        match unknown_field {
            None => Ok(()),
            Some(field) => {
                Err(RowError::field(&field, "column", "schema_changed: the table has no such column to load"))
            }
        }
    }

    fn write_values(&mut self, values: &[Value], out: &mut Vec<u8>) -> Result<(), RowError> {
        self.missing_columns.clear();
        self.is_missing_required = false;
        for (index, (column, value)) in self.columns.iter().zip(values).enumerate() {
            if index > 0 {
                out.push(b'\t');
            }

            let field_error = |rule, reason: String| RowError::field(&column.name, rule, reason);
            if column.value_type == ValueType::Json
                && matches!(value, Value::Text(_))
                && self.json_string_columns.contains(&column.name)
                && !super::substitute::has_nul_escape(*value)
            {
                escape(message::change::json_text(*value), out)
                    .map_err(|reason| field_error("type", reason))?;
                continue;
            }

            if matches!(value, Value::Missing | Value::Null) {
                if self.is_key[index] {
                    return Err(field_error("key", "the key is null".to_owned()));
                }
                // In a merge, a missing field is not null: the table may have a value for it.
                if self.is_merge && matches!(value, Value::Missing) {
                    self.missing_columns.push(index);
                    self.is_missing_required |= column.not_null;
                } else if column.not_null {
                    return Err(field_error("null", NOT_NULL_MESSAGE.to_owned()));
                }
                out.extend_from_slice(COPY_NULL);
                continue;
            }

            let start = out.len();
            if let Err(reason) = write_value(column, *value, out) {
                out.truncate(start);
                let substituted = self.required_columns.as_ref().and_then(|required| {
                    let is_required =
                        column.not_null || self.is_key[index] || required.contains(&column.name);
                    write_substitute(column, *value, is_required, out)
                });
                let reason = substituted.ok_or_else(|| field_error("type", reason))?;
                self.substitutions.insert((column.name.clone(), reason));
            }
        }

        if self.is_merge {
            for (is_present, value) in self.ever_present.iter_mut().zip(values) {
                *is_present |= !matches!(value, Value::Missing);
            }
            for index in &self.missing_columns {
                self.ever_missing[*index] = true;
            }
        }
        Ok(())
    }
}

pub(super) const NOT_NULL_MESSAGE: &str = "the column does not allow nulls";

#[cfg(test)]
mod tests {
    use database::load::ValueType;

    use super::super::value::fits_numeric;
    use super::*;

    fn encoder(columns: &[(&str, &str, ValueType)]) -> RowEncoder {
        let column = |(name, sql_type, column_type): &(&str, &str, ValueType)| Column {
            name: (*name).to_owned(),
            sql_type: (*sql_type).to_owned(),
            value_type: *column_type,
            is_array: sql_type.ends_with("[]"),
            not_null: *name == "must",
            has_default: false,
            is_generated: false,
            is_identity: false,
        };
        RowEncoder::new(columns.iter().map(column).collect(), vec!["sum".to_owned()], &["id".to_owned()])
    }

    fn encode(column_type: ValueType, json: &str) -> Result<String, String> {
        encode_as("of the kind", column_type, json)
    }

    fn encode_as(sql_type: &str, column_type: ValueType, json: &str) -> Result<String, String> {
        let mut out = Vec::new();
        encoder(&[("a", sql_type, column_type)])
            .write(format!("{{\"a\":{json}}}").as_bytes(), &mut out)
            .map(|()| String::from_utf8(out).unwrap())
            .map_err(|error| error.message)
    }

    #[test]
    fn encodes_values_in_copy_text_format() {
        for (column_type, json, expected) in [
            (ValueType::Bool, "true", "t"),
            (ValueType::Bool, "0", "f"),
            (ValueType::Int(8), "7.0", "7"),
            (ValueType::Int(8), "9223372036854775807", "9223372036854775807"),
            (ValueType::Int(4), "\"-7\"", "-7"),
            (ValueType::Real(8), "1e-7", "1e-7"),
            (ValueType::Real(8), "\"NaN\"", "NaN"),
            (ValueType::Decimal(Some((5, 2))), "123.450", "123.450"),
            (ValueType::Text(None), r#""a\tb\\c\nd""#, r"a\tb\\c\nd"),
            (ValueType::Text(Some(2)), "\"é é\"", "!"),
            (ValueType::Json, r#"{"a": "x\ny"}"#, r#"{"a": "x\\ny"}"#),
            (ValueType::Json, "\"x\"", "\"x\""),
            (ValueType::Json, r#"["\\u0000"]"#, r#"["\\\\u0000"]"#),
            (ValueType::TimestampTz(6), "\"2026-01-01T00:00:00.5+02:00\"", "2025-12-31T22:00:00.500Z"),
            (ValueType::Timestamp(6), "\"2026-01-01 00:00:00.1234560\"", "2026-01-01T00:00:00.123456Z"),
            (ValueType::Date, "\"2026-01-31\"", "2026-01-31"),
            (ValueType::Bytes, "\"AP8=\"", r"\\x00ff"),
            (ValueType::Other, "\"(1,2)\"", "(1,2)"),
            (ValueType::Text(None), "null", r"\N"),
            (ValueType::Text(None), r#""\\N""#, r"\\N"),
        ] {
            let actual = encode(column_type, json).unwrap_or_else(|_| "!".to_owned());
            assert_eq!(actual, expected, "{json}");
        }
    }

    #[test]
    fn encodes_arrays() {
        for (column_type, json, expected) in [
            (
                ValueType::Text(None),
                r#"["a b","x\"y\\z,}",null,"\n"]"#,
                r#"{"a b","x\\"y\\\\z,}",NULL,"\n"}"#,
            ),
            (ValueType::Int(4), "[[1,2],[3,4.0]]", r#"{{"1","2"},{"3","4"}}"#),
            (ValueType::Json, "[[1]]", r#"{"[1]"}"#),
            (ValueType::Text(None), "[]", "{}"),
            (ValueType::Int(8), "\"{1,2}\"", "{1,2}"),
        ] {
            assert_eq!(encode_as("some[]", column_type, json).as_deref(), Ok(expected), "{json}");
        }

        assert!(encode_as("numeric(4,1)[]", ValueType::Decimal(Some((4, 1))), "[1.25]").is_err());
        assert!(encode_as("integer[]", ValueType::Int(4), "7").is_err());
    }

    #[test]
    fn rejects_values_that_the_server_would_round_or_truncate() {
        for (column_type, exact, lossy) in [
            (ValueType::Money(2, ','), "12.5", "12.505"),
            (ValueType::Money(2, '.'), "\"$1,234.50\"", "\"$1,234.505\""),
            (ValueType::Money(0, '.'), "7.0", "7.5"),
            (ValueType::TimestampTz(0), "\"2026-05-31T23:59:59.0Z\"", "\"2026-05-31T23:59:59.5Z\""),
            (ValueType::Timestamp(3), "\"2026-05-31T23:59:59.123\"", "\"2026-05-31T23:59:59.1234\""),
            (ValueType::Time { digits: 0, has_zone: false }, "\"07:30:00\"", "\"07:30:00.5\""),
            (ValueType::Time { digits: 6, has_zone: false }, "\"07:30\"", "\"07:30:00+02\""),
            (
                ValueType::Time { digits: 6, has_zone: true },
                "\"07:30:00+02\"",
                "\"2026-05-31T07:30:00+02:00\"",
            ),
            (ValueType::Interval(0), "\"1 day 02:00:00\"", "\"00:00:01.5\""),
            (ValueType::Name(63), "\"short\"", &format!("\"{}\"", "x".repeat(64))),
            (ValueType::Decimal(Some((3, -2))), "12300", "12345"),
            (ValueType::Real(4), "16777216", "16777217"),
            (ValueType::Real(4), "0.1", "0.123456789012"),
            (ValueType::Real(8), "0.1000000000000000055511151231257827", "9007199254740993"),
            (ValueType::Real(8), "0.10000000000000001", "3.14159265358979323846"),
        ] {
            assert!(encode(column_type, exact).is_ok(), "{exact}: {:?}", encode(column_type, exact));
            assert!(encode(column_type, lossy).is_err(), "{lossy}");
        }

        assert_eq!(encode(ValueType::Money(2, ','), "1e1").as_deref(), Ok("10,00"));
    }

    #[test]
    fn loads_json_inside_a_string_as_json() {
        for (json, expected) in [
            (r#""{\"total\": 12.50}""#, r#"{"total": 12.50}"#),
            (r#""[1, 2]""#, "[1, 2]"),
            (r#""{no}""#, r#""{no}""#),
            (r#""7""#, r#""7""#),
        ] {
            assert_eq!(encode(ValueType::Json, json).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn tracks_missing_fields_and_skips_generated_columns() {
        let text_type = ValueType::Text(None);
        let mut encoder =
            encoder(&[("id", "text", text_type), ("x", "text", text_type), ("must", "text", text_type)]);
        let mut encode_row = |line: &str| {
            let mut out = Vec::new();
            encoder.write(line.as_bytes(), &mut out).map_err(|error| error.message)?;
            out.push(b' ');
            encoder.write_missing_columns(&mut out);
            Ok::<_, String>((String::from_utf8(out).unwrap(), encoder.is_missing_required))
        };

        assert_eq!(
            encode_row(r#"{"id":"1","sum":7,"x":null,"must":"m"}"#),
            Ok(("1\t\\N\tm \\N".to_owned(), false))
        );
        assert_eq!(encode_row(r#"{"sum":7,"id":"1"}"#), Ok(("1\t\\N\t\\N {2,3}".to_owned(), true)));
        assert_eq!(encode_row(r#"{"id":"1","must":null}"#), Err(NOT_NULL_MESSAGE.to_owned()));
    }

    #[test]
    fn ignores_trailing_spaces_in_a_padded_column() {
        let mut out = Vec::new();
        let write_result = encoder(&[("code", "character(2)", ValueType::Text(Some(2)))])
            .write(br#"{"code":"DE  "}"#, &mut out);
        assert!(write_result.is_ok());
        assert_eq!(out, b"DE  ");
    }

    #[test]
    fn explains_why_a_value_does_not_fit() {
        for (column_type, json, expected) in [
            (ValueType::Int(2), "32768", "not a whole number of 16 bits"),
            (ValueType::Int(8), "1.5", "not a whole number of 64 bits"),
            (ValueType::Int(8), "\"x\"", "the column has of the kind, this is a string"),
            (ValueType::Text(None), "1", "the column has of the kind, this is a number"),
            (ValueType::Text(Some(2)), "\"éé \"", "longer than of the kind"),
            (ValueType::Decimal(Some((5, 2))), "1.005", "does not fit into numeric(5,2)"),
            (ValueType::Decimal(Some((5, 2))), "1000", "does not fit into numeric(5,2)"),
            (ValueType::TimestampTz(6), "\"yesterday\"", "not a time such as 2026-01-31T12:00:00Z"),
            (
                ValueType::Timestamp(6),
                "\"2026-01-01T00:00:00+02:00\"",
                "the column has no time zone, and this value is not UTC",
            ),
            (ValueType::Json, r#"{"a":["\\\u0000"]}"#, "has a zero byte, which jsonb cannot store"),
            (ValueType::Text(None), r#""\u0000""#, "has a zero byte, which the database cannot store"),
            (ValueType::Other, "[1]", "the column has of the kind, this is a list"),
        ] {
            assert_eq!(encode(column_type, json).unwrap_err(), expected, "{json}");
        }
    }

    #[test]
    fn checks_numeric_precision_by_value_not_by_notation() {
        for (text, should_fit) in [
            ("0.001e2", true),
            ("12345e-2", true),
            ("12345e-3", false),
            ("1e3", false),
            ("999.99", true),
            ("0.004", false),
            ("-999.990", true),
            ("0", true),
            ("-0.000", true),
            ("100", true),
            ("000.5", true),
            ("1e999999999999999999999", false),
        ] {
            assert_eq!(fits_numeric(text, 5, 2), should_fit, "{text}");
        }
    }

    #[test]
    fn accepts_fields_in_any_order_and_reports_unknown_ones() {
        let mut encoder = encoder(&[
            ("id", "bigint", ValueType::Int(8)),
            ("x", "text", ValueType::Text(None)),
            ("must", "text", ValueType::Text(None)),
        ]);
        let mut encode_row = |line: &str| {
            let mut out = Vec::new();
            encoder
                .write(line.as_bytes(), &mut out)
                .map(|()| String::from_utf8(out).unwrap())
                .map_err(|error| (error.field.unwrap_or_default(), error.rule))
        };

        assert_eq!(encode_row(r#"{"id":1,"x":"a","must":"m"}"#).as_deref(), Ok("1\ta\tm"));
        assert_eq!(encode_row(r#"{"must":"m","id":2}"#).as_deref(), Ok("2\t\\N\tm"));
        assert_eq!(encode_row(r#"{"\u0069d":3,"must":"m"}"#).as_deref(), Ok("3\t\\N\tm"));
        assert_eq!(encode_row(r#"{"id":4,"y":1,"must":"m"}"#), Err(("y".to_owned(), Some("column"))));
        assert_eq!(encode_row(r#"{"must":"m"}"#), Err(("id".to_owned(), Some("key"))));
        assert_eq!(encode_row(r#"{"id":5,"must":null}"#), Err(("must".to_owned(), Some("null"))));
        assert_eq!(encode_row(r#"{"id":5"#), Err((String::new(), None)));
    }
}

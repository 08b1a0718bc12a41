//! Rows of an answer, wherever it comes from, and the engine's batches as such.

use std::fmt::Write;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Decimal256Type, DecimalType, Float32Type, Float64Type, Int8Type,
    Int16Type, Int32Type, Int64Type, Schema, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use values::time;

use crate::tables::JSON;

/// A column of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// Whether it holds numbers.
    pub(crate) is_number: bool,
    /// Whether it holds times or days.
    pub(crate) is_time: bool,
}

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Null,
    /// A number, a truth or a value of JSON: as it stands.
    Bare,
    /// Text, and what JSON has no form for.
    Text,
}

/// A row: the text of all its values, and where each ends. Used again for the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row {
    text: String,
    ends: Vec<(Form, usize)>,
}

impl Row {
    pub(crate) fn clear(&mut self) {
        self.text.clear();
        self.ends.clear();
    }

    /// Adds a value.
    pub(crate) fn push(&mut self, write: impl FnOnce(&mut String) -> Form) {
        let form = write(&mut self.text);
        self.ends.push((form, self.text.len()));
    }

    /// The values.
    pub(crate) fn cells(&self) -> impl Iterator<Item = (Form, &str)> {
        let starts = std::iter::once(0).chain(self.ends.iter().map(|(_, end)| *end));
        starts.zip(&self.ends).map(|(start, (form, end))| (*form, &self.text[start..*end]))
    }
}

/// Names that are there twice get a number: a reader of JSON would lose one of them.
pub(crate) fn distinct(mut columns: Vec<Column>) -> Vec<Column> {
    for at in 1..columns.len() {
        let (name, mut number) = (columns[at].name.clone(), 2);
        while columns.iter().enumerate().any(|(other, column)| other != at && column.name == columns[at].name)
        {
            columns[at].name = format!("{name}_{number}");
            number += 1;
        }
    }
    columns
}

/// The columns of the engine's answer.
pub(crate) fn columns(schema: &Schema) -> Vec<Column> {
    let column = |field: &datafusion::arrow::datatypes::FieldRef| Column {
        name: field.name().clone(),
        is_number: field.data_type().is_numeric(),
        is_time: matches!(field.data_type(), DataType::Timestamp(..) | DataType::Date32 | DataType::Date64),
    };
    distinct(schema.fields().iter().map(column).collect())
}

/// Hands over the rows of a batch until one is not wanted; whether all were.
pub(crate) fn each(
    batch: &RecordBatch,
    row: &mut Row,
    mut take: impl FnMut(&Row) -> cli::Result<bool>,
) -> cli::Result<bool> {
    let schema = batch.schema();
    let is_json: Vec<_> = schema.fields().iter().map(|field| field.metadata().contains_key(JSON)).collect();
    for at in 0..batch.num_rows() {
        row.clear();
        for (column, is_json) in batch.columns().iter().zip(&is_json) {
            row.push(|to| {
                let start = to.len();
                match write(column, at, to) {
                    Form::Text if *is_json && is_valid(&to[start..]) => Form::Bare,
                    form => form,
                }
            });
        }
        if !take(row)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a text of a column of JSON still is: functions may have changed it.
fn is_valid(text: &str) -> bool {
    serde_json::from_str::<&serde_json::value::RawValue>(text).is_ok()
}

/// Writes a value.
fn write(array: &dyn Array, at: usize, to: &mut String) -> Form {
    macro_rules! bare {
        ($of:ty) => {{
            let _ = write!(to, "{}", array.as_primitive::<$of>().value(at));
            Form::Bare
        }};
    }
    if array.is_null(at) {
        return Form::Null;
    }
    match array.data_type() {
        DataType::Null => Form::Null,
        DataType::Boolean => {
            to.push_str(if array.as_boolean().value(at) { "true" } else { "false" });
            Form::Bare
        }
        DataType::Int8 => bare!(Int8Type),
        DataType::Int16 => bare!(Int16Type),
        DataType::Int32 => bare!(Int32Type),
        DataType::Int64 => bare!(Int64Type),
        DataType::UInt8 => bare!(UInt8Type),
        DataType::UInt16 => bare!(UInt16Type),
        DataType::UInt32 => bare!(UInt32Type),
        DataType::UInt64 => bare!(UInt64Type),
        DataType::Float32 => float(array.as_primitive::<Float32Type>().value(at), to),
        DataType::Float64 => float(array.as_primitive::<Float64Type>().value(at), to),
        DataType::Decimal128(precision, scale) => {
            let value = array.as_primitive::<Decimal128Type>().value(at);
            to.push_str(&Decimal128Type::format_decimal(value, *precision, *scale));
            Form::Bare
        }
        DataType::Decimal256(precision, scale) => {
            let value = array.as_primitive::<Decimal256Type>().value(at);
            to.push_str(&Decimal256Type::format_decimal(value, *precision, *scale));
            Form::Bare
        }
        DataType::Utf8 => text(array.as_string::<i32>().value(at), to),
        DataType::LargeUtf8 => text(array.as_string::<i64>().value(at), to),
        DataType::Utf8View => text(array.as_string_view().value(at), to),
        DataType::Date32 => {
            let start = to.len();
            time::write_rfc3339(
                i64::from(array.as_primitive::<Date32Type>().value(at)).saturating_mul(time::MICROS_PER_DAY),
                to,
            );
            to.truncate(start + to[start..].find('T').unwrap_or_default());
            Form::Text
        }
        DataType::Timestamp(unit, _) => {
            let (value, of_second) = match unit {
                TimeUnit::Second => (array.as_primitive::<TimestampSecondType>().value(at), 1),
                TimeUnit::Millisecond => (array.as_primitive::<TimestampMillisecondType>().value(at), 1_000),
                TimeUnit::Microsecond => {
                    (array.as_primitive::<TimestampMicrosecondType>().value(at), 1_000_000)
                }
                TimeUnit::Nanosecond => {
                    (array.as_primitive::<TimestampNanosecondType>().value(at), 1_000_000_000)
                }
            };
            moment(value, of_second, to);
            Form::Text
        }
        DataType::Dictionary(..) => {
            let keys = array.as_any_dictionary();
            write(keys.values(), keys.normalized_keys()[at], to)
        }
        DataType::List(_) => list(&array.as_list::<i32>().value(at), to),
        DataType::LargeList(_) => list(&array.as_list::<i64>().value(at), to),
        DataType::Struct(fields) => {
            let parts = array.as_struct();
            for (number, (field, part)) in fields.iter().zip(parts.columns()).enumerate() {
                to.push(if number == 0 { '{' } else { ',' });
                quote(field.name(), to);
                to.push(':');
                inner(part, at, to);
            }
            to.push('}');
            Form::Bare
        }
        _ => {
            let start = to.len();
            let all = ArrayFormatter::try_new(array, &FormatOptions::default());
            if all.and_then(|all| all.value(at).write(to)).is_ok() {
                return Form::Text;
            }
            // A day that no calendar has.
            to.truncate(start);
            Form::Null
        }
    }
}

fn text(text: &str, to: &mut String) -> Form {
    to.push_str(text);
    Form::Text
}

/// The shortest digits that are read as this again; JSON has no infinity.
fn float(value: impl Into<f64> + std::fmt::Debug + Copy, to: &mut String) -> Form {
    if !value.into().is_finite() {
        return Form::Null;
    }
    let _ = write!(to, "{value:?}");
    Form::Bare
}

/// A time in UTC, with as many digits as it has.
fn moment(value: i64, of_second: i64, to: &mut String) {
    let nanos = value.rem_euclid(of_second) * (1_000_000_000 / of_second);
    let second = value.div_euclid(of_second).saturating_mul(1_000_000);
    if nanos % 1000 == 0 {
        time::write_rfc3339(second.saturating_add(nanos / 1000), to);
    } else {
        time::write_rfc3339(second, to);
        to.pop();
        let _ = write!(to, ".{nanos:09}Z");
    }
}

fn list(values: &dyn Array, to: &mut String) -> Form {
    to.push('[');
    for at in 0..values.len() {
        if at > 0 {
            to.push(',');
        }
        inner(values, at, to);
    }
    to.push(']');
    Form::Bare
}

/// A value within another: as JSON.
fn inner(values: &dyn Array, at: usize, to: &mut String) {
    let start = to.len();
    match write(values, at, to) {
        Form::Null => to.push_str("null"),
        Form::Bare => {}
        Form::Text => {
            let text = to.split_off(start);
            quote(&text, to);
        }
    }
}

/// A text as JSON writes it.
pub(crate) fn quote(text: &str, to: &mut String) {
    to.push_str(&serde_json::Value::from(text).to_string());
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{
        ArrayRef, Date64Array, Decimal128Array, Float64Array, Int64Array, ListArray, StringArray,
        StructArray, TimestampNanosecondArray, UInt64Array,
    };
    use datafusion::arrow::datatypes::Field;

    use super::*;

    fn written(array: impl Array + 'static) -> Vec<(Form, String)> {
        let at = |at| {
            let mut to = String::from("x");
            let form = write(&array, at, &mut to);
            (form, to[1..].to_owned())
        };
        (0..array.len()).map(at).collect()
    }

    #[test]
    fn numbers_keep_every_digit() {
        let bare =
            |texts: &[&str]| texts.iter().map(|text| (Form::Bare, (*text).to_owned())).collect::<Vec<_>>();
        assert_eq!(
            written(Int64Array::from(vec![i64::MIN, i64::MAX])),
            bare(&["-9223372036854775808", "9223372036854775807"])
        );
        assert_eq!(written(UInt64Array::from(vec![u64::MAX])), bare(&["18446744073709551615"]));
        let decimals = Decimal128Array::from(vec![-5, 12_345_678_901_234_567_890_123_456_789_012_345_678]);
        let decimals = decimals.with_precision_and_scale(38, 2).unwrap();
        assert_eq!(written(decimals), bare(&["-0.05", "123456789012345678901234567890123456.78"]));
        let floats = Float64Array::from(vec![Some(0.1), Some(1e300), Some(f64::NAN), None, Some(2.0)]);
        let null = || (Form::Null, String::new());
        assert_eq!(written(floats), [bare(&["0.1", "1e300"]), vec![null(), null()], bare(&["2.0"])].concat());
    }

    #[test]
    fn times_keep_every_digit() {
        for (nanos, want) in [
            (0, "1970-01-01T00:00:00Z"),
            (1, "1970-01-01T00:00:00.000000001Z"),
            (-1, "1969-12-31T23:59:59.999999999Z"),
            (1_500_000_000, "1970-01-01T00:00:01.500Z"),
            (1_500_000_001, "1970-01-01T00:00:01.500000001Z"),
            (1_000_000_999, "1970-01-01T00:00:01.000000999Z"),
        ] {
            assert_eq!(written(TimestampNanosecondArray::from(vec![nanos])), [(Form::Text, want.to_owned())]);
        }
    }

    #[test]
    fn what_cannot_be_written_is_null_and_no_text() {
        let days = Date64Array::from(vec![86_400_000, i64::MAX]);
        assert_eq!(
            written(days),
            [(Form::Text, "1970-01-02T00:00:00".to_owned()), (Form::Null, String::new())]
        );
    }

    #[test]
    fn what_is_nested_is_json() {
        let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("a\"b"), None]));
        let field = Arc::new(Field::new("it's", DataType::Utf8, true));
        let one = StructArray::from(vec![(field, texts)]);
        assert_eq!(written(one)[0], (Form::Bare, r#"{"it's":"a\"b"}"#.to_owned()));
        let list = ListArray::from_iter_primitive::<Int64Type, _, _>([Some([Some(1), None])]);
        assert_eq!(written(list), [(Form::Bare, "[1,null]".to_owned())]);
    }

    #[test]
    fn a_name_that_is_there_twice_gets_a_number() {
        let columns = ["n", "n", "n_2", "n"].map(|name| Column {
            name: name.to_owned(),
            is_number: true,
            is_time: false,
        });
        let names: Vec<_> = distinct(columns.into()).into_iter().map(|column| column.name).collect();
        assert_eq!(names, ["n", "n_3", "n_2", "n_4"]);
    }
}

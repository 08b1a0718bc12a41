//! The row type of query results, local or from Athena, and the conversion of Arrow record batches into it.

use std::fmt::Write;

use datafusion::arrow::array::{Array, AsArray, RecordBatch, StructArray};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Decimal256Type, DecimalType, Float32Type, Float64Type, Int8Type,
    Int16Type, Int32Type, Int64Type, Schema, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use values::time;

use crate::table_provider::JSON_METADATA_KEY;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// Whether the values are numbers, which tables align right and charts use as values.
    pub(crate) is_number: bool,
    /// Whether the column holds timestamps or dates.
    pub(crate) is_time: bool,
}

/// The way a cell's text is encoded in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CellKind {
    Null,
    /// A number, a boolean or a JSON value, which is written without quotes.
    Raw,
    /// A string, or a value for which JSON has no type. It is written in quotes.
    Text,
}

/// A reusable row buffer: the concatenated text of all cells, and the kind and end offset of each.
#[derive(Clone, Debug, Default)]
pub(crate) struct Row {
    text: String,
    ends: Vec<(CellKind, usize)>,
}

impl Row {
    pub(crate) fn clear(&mut self) {
        self.text.clear();
        self.ends.clear();
    }

    /// Appends a cell. `write` appends its text and returns its kind.
    pub(crate) fn push(&mut self, write: impl FnOnce(&mut String) -> CellKind) {
        let cell_kind = write(&mut self.text);
        self.ends.push((cell_kind, self.text.len()));
    }

    /// Returns a copy for a chart, with null for NaN and the infinities.
    pub(crate) fn with_finite_numbers(&self, columns: &[Column]) -> Self {
        let mut row = Self::default();
        for ((cell_kind, text), column) in self.cells().zip(columns) {
            if column.is_number && cell_kind == CellKind::Text {
                row.push(|_| CellKind::Null);
            } else {
                row.text.push_str(text);
                row.ends.push((cell_kind, row.text.len()));
            }
        }
        row
    }

    /// Iterates over the kind and text of each cell.
    pub(crate) fn cells(&self) -> impl Iterator<Item = (CellKind, &str)> {
        let starts = std::iter::once(0).chain(self.ends.iter().map(|(_, end)| *end));
        starts.zip(&self.ends).map(|(start, (cell_kind, end))| (*cell_kind, &self.text[start..*end]))
    }
}

/// Appends a number to duplicate column names, because a JSON parser would keep only one of the columns.
pub(crate) fn deduplicate_names(mut columns: Vec<Column>) -> Vec<Column> {
    for index in 1..columns.len() {
        let base_name = columns[index].name.clone();
        let mut suffix = 2;
        while columns
            .iter()
            .enumerate()
            .any(|(other, column)| other != index && column.name == columns[index].name)
        {
            columns[index].name = format!("{base_name}_{suffix}");
            suffix += 1;
        }
    }

    columns
}

pub(crate) fn columns(schema: &Schema) -> Vec<Column> {
    let to_column = |field: &datafusion::arrow::datatypes::FieldRef| Column {
        name: field.name().clone(),
        is_number: field.data_type().is_numeric(),
        is_time: matches!(field.data_type(), DataType::Timestamp(..) | DataType::Date32 | DataType::Date64),
    };
    deduplicate_names(schema.fields().iter().map(to_column).collect())
}

/// Calls `on_row` for each row of a batch until it returns `false`. Returns whether the caller wants more
/// rows.
pub(crate) fn for_each(
    batch: &RecordBatch,
    row: &mut Row,
    mut on_row: impl FnMut(&Row) -> cli::Result<bool>,
) -> cli::Result<bool> {
    let schema = batch.schema();
    let is_json: Vec<_> =
        schema.fields().iter().map(|field| field.metadata().contains_key(JSON_METADATA_KEY)).collect();
    for index in 0..batch.num_rows() {
        row.clear();
        for (column, is_json) in batch.columns().iter().zip(&is_json) {
            row.push(|out| write_field(column, *is_json, index, out));
        }
        if !on_row(row)? {
            return Ok(false);
        }
    }

    Ok(true)
}

/// Appends a value like [`write_value`]. The text of a JSON column is raw.
fn write_field(array: &dyn Array, is_json: bool, index: usize, out: &mut String) -> CellKind {
    let start = out.len();
    match write_value(array, index, out) {
        CellKind::Text if is_json && is_valid_json(&out[start..]) => CellKind::Raw,
        cell_kind => cell_kind,
    }
}

/// Whether `text` is valid JSON. SQL functions may have changed the values of a JSON column.
fn is_valid_json(text: &str) -> bool {
    serde_json::from_str::<&serde_json::value::RawValue>(text).is_ok()
}

/// Appends the value at `index` of an Arrow array to `out`, and returns its kind.
fn write_value(array: &dyn Array, index: usize, out: &mut String) -> CellKind {
    macro_rules! bare {
        ($arrow_type:ty) => {{
            let _ = write!(out, "{}", array.as_primitive::<$arrow_type>().value(index));
            CellKind::Raw
        }};
    }

    if array.is_null(index) {
        return CellKind::Null;
    }

    match array.data_type() {
        DataType::Null => CellKind::Null,
        DataType::Boolean => {
            out.push_str(if array.as_boolean().value(index) { "true" } else { "false" });
            CellKind::Raw
        }
        DataType::Int8 => bare!(Int8Type),
        DataType::Int16 => bare!(Int16Type),
        DataType::Int32 => bare!(Int32Type),
        DataType::Int64 => bare!(Int64Type),
        DataType::UInt8 => bare!(UInt8Type),
        DataType::UInt16 => bare!(UInt16Type),
        DataType::UInt32 => bare!(UInt32Type),
        DataType::UInt64 => bare!(UInt64Type),
        DataType::Float32 => write_float(array.as_primitive::<Float32Type>().value(index), out),
        DataType::Float64 => write_float(array.as_primitive::<Float64Type>().value(index), out),
        DataType::Decimal128(precision, scale) => {
            let value = array.as_primitive::<Decimal128Type>().value(index);
            out.push_str(&Decimal128Type::format_decimal(value, *precision, *scale));
            CellKind::Raw
        }
        DataType::Decimal256(precision, scale) => {
            let value = array.as_primitive::<Decimal256Type>().value(index);
            out.push_str(&Decimal256Type::format_decimal(value, *precision, *scale));
            CellKind::Raw
        }
        DataType::Utf8 => write_text(array.as_string::<i32>().value(index), out),
        DataType::LargeUtf8 => write_text(array.as_string::<i64>().value(index), out),
        DataType::Utf8View => write_text(array.as_string_view().value(index), out),
        DataType::Binary => write_bytes(array.as_binary::<i32>().value(index), out),
        DataType::LargeBinary => write_bytes(array.as_binary::<i64>().value(index), out),
        DataType::BinaryView => write_bytes(array.as_binary_view().value(index), out),
        DataType::Date32 => {
            let start = out.len();
            time::write_rfc3339(
                i64::from(array.as_primitive::<Date32Type>().value(index))
                    .saturating_mul(time::MICROS_PER_DAY),
                out,
            );
            out.truncate(start + out[start..].find('T').unwrap_or_default());
            CellKind::Text
        }
        DataType::Timestamp(unit, _) => {
            let (value, units_per_second) = match unit {
                TimeUnit::Second => (array.as_primitive::<TimestampSecondType>().value(index), 1),
                TimeUnit::Millisecond => {
                    (array.as_primitive::<TimestampMillisecondType>().value(index), 1_000)
                }
                TimeUnit::Microsecond => {
                    (array.as_primitive::<TimestampMicrosecondType>().value(index), 1_000_000)
                }
                TimeUnit::Nanosecond => {
                    (array.as_primitive::<TimestampNanosecondType>().value(index), 1_000_000_000)
                }
            };
            write_timestamp(value, units_per_second, out);
            CellKind::Text
        }
        DataType::Dictionary(..) => {
            let dictionary = array.as_any_dictionary();
            write_value(dictionary.values(), dictionary.normalized_keys()[index], out)
        }
        DataType::List(_) => write_list(&array.as_list::<i32>().value(index), out),
        DataType::LargeList(_) => write_list(&array.as_list::<i64>().value(index), out),
        DataType::Struct(_) => write_struct(array.as_struct(), index, out),
        DataType::Map(..) => write_map(&array.as_map().value(index), out),
        _ => {
            let start = out.len();
            let formatter = ArrayFormatter::try_new(array, &FormatOptions::default());
            if formatter.and_then(|formatter| formatter.value(index).write(out)).is_ok() {
                return CellKind::Text;
            }
            // Formatting fails for a date that is out of range.
            out.truncate(start);
            CellKind::Null
        }
    }
}

fn write_text(text: &str, out: &mut String) -> CellKind {
    out.push_str(text);
    CellKind::Text
}

fn write_bytes(bytes: &[u8], out: &mut String) -> CellKind {
    data_encoding::BASE64.encode_append(bytes, out);
    CellKind::Text
}

/// Writes the shortest representation that round-trips. NaN and the infinities become text, because JSON lacks
/// them.
fn write_float(value: impl Into<f64> + std::fmt::Debug + Copy, out: &mut String) -> CellKind {
    let double: f64 = value.into();
    if double.is_nan() {
        return write_text("NaN", out);
    }
    if double.is_infinite() {
        return write_text(if double > 0.0 { "Infinity" } else { "-Infinity" }, out);
    }

    let _ = write!(out, "{value:?}");
    CellKind::Raw
}

/// Writes a timestamp in UTC, with as many fractional digits as it needs.
fn write_timestamp(value: i64, units_per_second: i64, out: &mut String) {
    let nanos = value.rem_euclid(units_per_second) * (1_000_000_000 / units_per_second);
    let second_micros = value.div_euclid(units_per_second).saturating_mul(1_000_000);
    if nanos % 1000 == 0 {
        time::write_rfc3339(second_micros.saturating_add(nanos / 1000), out);
    } else {
        time::write_rfc3339(second_micros, out);
        out.pop();
        let _ = write!(out, ".{nanos:09}Z");
    }
}

fn write_list(values: &dyn Array, out: &mut String) -> CellKind {
    out.push('[');
    for index in 0..values.len() {
        if index > 0 {
            out.push(',');
        }
        write_nested(values, false, index, out);
    }
    out.push(']');
    CellKind::Raw
}

fn write_struct(array: &StructArray, index: usize, out: &mut String) -> CellKind {
    for (position, (field, column)) in array.fields().iter().zip(array.columns()).enumerate() {
        out.push(if position == 0 { '{' } else { ',' });
        write_json_string(field.name(), out);
        out.push(':');
        write_nested(column, field.metadata().contains_key(JSON_METADATA_KEY), index, out);
    }
    out.push('}');
    CellKind::Raw
}

/// Writes the entries of a map as an object, whose keys are strings.
fn write_map(entries: &StructArray, out: &mut String) -> CellKind {
    out.push('{');
    for index in 0..entries.len() {
        if index > 0 {
            out.push(',');
        }
        let mut key = String::new();
        write_value(entries.column(0), index, &mut key);
        write_json_string(&key, out);
        out.push(':');
        write_nested(entries.column(1), false, index, out);
    }

    out.push('}');
    CellKind::Raw
}

fn write_nested(values: &dyn Array, is_json: bool, index: usize, out: &mut String) {
    let start = out.len();
    match write_field(values, is_json, index, out) {
        CellKind::Null => out.push_str("null"),
        CellKind::Raw => {}
        CellKind::Text => {
            let unquoted_text = out.split_off(start);
            write_json_string(&unquoted_text, out);
        }
    }
}

pub(crate) fn write_json_string(text: &str, out: &mut String) {
    out.push_str(&serde_json::Value::from(text).to_string());
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{
        ArrayRef, Date64Array, Decimal128Array, Float64Array, Int64Array, ListArray, StringArray,
        TimestampNanosecondArray, UInt64Array,
    };
    use datafusion::arrow::datatypes::Field;

    use super::*;

    fn write_cells(array: impl Array + 'static) -> Vec<(CellKind, String)> {
        let write_cell = |index| {
            let mut out = String::from("x");
            let cell_kind = write_value(&array, index, &mut out);
            (cell_kind, out[1..].to_owned())
        };
        (0..array.len()).map(write_cell).collect()
    }

    #[test]
    fn numbers_keep_every_digit() {
        let raw_cells =
            |texts: &[&str]| texts.iter().map(|text| (CellKind::Raw, (*text).to_owned())).collect::<Vec<_>>();
        assert_eq!(
            write_cells(Int64Array::from(vec![i64::MIN, i64::MAX])),
            raw_cells(&["-9223372036854775808", "9223372036854775807"])
        );
        assert_eq!(write_cells(UInt64Array::from(vec![u64::MAX])), raw_cells(&["18446744073709551615"]));

        let decimals = Decimal128Array::from(vec![-5, 12_345_678_901_234_567_890_123_456_789_012_345_678]);
        let decimals = decimals.with_precision_and_scale(38, 2).unwrap();
        assert_eq!(write_cells(decimals), raw_cells(&["-0.05", "123456789012345678901234567890123456.78"]));

        assert_eq!(
            write_cells(Float64Array::from(vec![0.1, 1e300, 2.0])),
            raw_cells(&["0.1", "1e300", "2.0"])
        );
    }

    #[test]
    fn nan_and_the_infinities_stay_apart_from_null() {
        let floats =
            Float64Array::from(vec![Some(f64::NAN), Some(f64::INFINITY), Some(f64::NEG_INFINITY), None]);
        let text = |text: &str| (CellKind::Text, text.to_owned());
        assert_eq!(
            write_cells(floats),
            [text("NaN"), text("Infinity"), text("-Infinity"), (CellKind::Null, String::new())]
        );
    }

    #[test]
    fn a_chart_leaves_out_nan_only_among_numbers() {
        let columns =
            [true, false].map(|is_number| Column { name: String::new(), is_number, is_time: false });
        let mut row = Row::default();
        row.push(|out| write_float(f64::NAN, out));
        row.push(|out| write_text("NaN", out));

        let row = row.with_finite_numbers(&columns);
        assert_eq!(row.cells().collect::<Vec<_>>(), [(CellKind::Null, ""), (CellKind::Text, "NaN")]);
    }

    #[test]
    fn times_keep_every_digit() {
        for (nanos, expected) in [
            (0, "1970-01-01T00:00:00Z"),
            (1, "1970-01-01T00:00:00.000000001Z"),
            (-1, "1969-12-31T23:59:59.999999999Z"),
            (1_500_000_000, "1970-01-01T00:00:01.500Z"),
            (1_500_000_001, "1970-01-01T00:00:01.500000001Z"),
            (1_000_000_999, "1970-01-01T00:00:01.000000999Z"),
        ] {
            assert_eq!(
                write_cells(TimestampNanosecondArray::from(vec![nanos])),
                [(CellKind::Text, expected.to_owned())]
            );
        }
    }

    #[test]
    fn an_out_of_range_date_becomes_null() {
        let days = Date64Array::from(vec![86_400_000, i64::MAX]);
        assert_eq!(
            write_cells(days),
            [(CellKind::Text, "1970-01-02T00:00:00".to_owned()), (CellKind::Null, String::new())]
        );
    }

    #[test]
    fn writes_structs_and_lists_as_json() {
        let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("a\"b"), None]));
        let field = Arc::new(Field::new("it's", DataType::Utf8, true));
        let structs = StructArray::from(vec![(field, texts)]);
        assert_eq!(write_cells(structs)[0], (CellKind::Raw, r#"{"it's":"a\"b"}"#.to_owned()));
        let list_array = ListArray::from_iter_primitive::<Int64Type, _, _>([Some([Some(1), None])]);
        assert_eq!(write_cells(list_array), [(CellKind::Raw, "[1,null]".to_owned())]);
    }

    #[test]
    fn numbers_duplicate_column_names() {
        let columns = ["n", "n", "n_2", "n"].map(|name| Column {
            name: name.to_owned(),
            is_number: true,
            is_time: false,
        });
        let names: Vec<_> = deduplicate_names(columns.into()).into_iter().map(|column| column.name).collect();
        assert_eq!(names, ["n", "n_3", "n_2", "n_4"]);
    }
}

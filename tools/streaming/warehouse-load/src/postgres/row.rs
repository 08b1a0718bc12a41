//! Validates JSON rows against a table's columns, and encodes them in the text format of COPY.

use std::borrow::Cow;
use std::collections::BTreeSet;

use data_encoding::BASE64;
use database::load::{Column, ValueType};
use ndjson::Value;
use records::RowError;
use serde::de::IgnoredAny;
use values::{number, time};

use super::substitute::{self, has_nul_escape};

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

/// The representation of null in the text format of COPY.
const COPY_NULL: &[u8] = b"\\N";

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
        let row_text = std::str::from_utf8(line).ok().filter(|_| self.is_missing_required);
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
        let (mut index, mut unknown_field) = (0, None);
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
            self.ever_present
                .iter_mut()
                .zip(values)
                .for_each(|(is_present, value)| *is_present |= !matches!(value, Value::Missing));
            self.missing_columns.iter().for_each(|index| self.ever_missing[*index] = true);
        }
        Ok(())
    }
}

/// The error message for a null in a `NOT NULL` column.
pub(super) const NOT_NULL_MESSAGE: &str = "the column does not allow nulls";

/// Whether a column's type takes a value of a source database, or its substitute.
pub(super) fn fits(column: &Column, value: Value) -> bool {
    value == Value::Null
        || write_value(column, value, &mut Vec::new()).is_ok()
        || write_substitute(column, value, column.not_null, &mut Vec::new()).is_some()
}

/// Writes the substitute of a value, and returns the reason. Returns `None` if there is none that fits.
fn write_substitute(
    column: &Column,
    value: Value,
    is_required: bool,
    out: &mut Vec<u8>,
) -> Option<&'static str> {
    let substitute = substitute::find(column, value, is_required)?;
    match ndjson::array_items(&format!("[{}]", substitute.json)).ok()?.pop()? {
        Value::Null => out.extend_from_slice(COPY_NULL),
        value => write_value(column, value, out).ok()?,
    }
    Some(substitute.reason)
}

/// Writes a non-null value, or an array of values.
fn write_value(column: &Column, value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match value {
        Value::Array(items) if column.is_array => write_array(column, items, out),
        // A string in `PostgreSQL`'s array syntax is passed through for the server to parse.
        Value::Text(text) if column.is_array && text.decode().starts_with(['{', '[']) => {
            match column.value_type {
                ValueType::Text(_)
                | ValueType::Int(_)
                | ValueType::Bool
                | ValueType::Uuid
                | ValueType::Date
                | ValueType::Other => escape(&text.decode(), out),
                _ => Err(type_mismatch(column, "a string")),
            }
        }
        value if column.is_array => Err(type_mismatch(column, value.type_name())),
        value => write_scalar(column, value, out),
    }
}

/// Writes an array literal such as `{1,NULL,"a b"}`. Nested arrays become further dimensions.
fn write_array(column: &Column, items: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let items = ndjson::array_items(items).map_err(|error| error.to_string())?;
    out.push(b'{');
    let mut element_text = Vec::new();
    for (index, value) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        match value {
            Value::Missing | Value::Null => out.extend_from_slice(b"NULL"),
            Value::Array(items) if column.value_type != ValueType::Json => write_array(column, items, out)?,
            value => {
                element_text.clear();
                write_scalar(column, value, &mut element_text)?;
                out.push(b'"');
                escape_array_element(&element_text, out);
                out.push(b'"');
            }
        }
    }
    out.push(b'}');
    Ok(())
}

/// Escapes COPY text a second time, for use inside a quoted array element.
fn escape_array_element(copy_text: &[u8], out: &mut Vec<u8>) {
    let mut bytes = copy_text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => out.extend_from_slice(b"\\\\\""),
            b'\\' => match bytes.next() {
                Some(b'\\') | None => out.extend_from_slice(b"\\\\\\\\"),
                Some(other) => out.extend_from_slice(&[b'\\', *other]),
            },
            byte => out.push(*byte),
        }
    }
}

/// Validates and writes a non-null value that is not an array.
#[expect(clippy::too_many_lines, reason = "one match arm for each column type")]
fn write_scalar(column: &Column, value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match (column.value_type, value) {
        (ValueType::Bool, Value::Bool(flag)) => out.push(if flag { b't' } else { b'f' }),
        (ValueType::Bool, Value::Number(text)) => match values::parse_boolean(text) {
            Some(flag) => out.push(if flag { b't' } else { b'f' }),
            None => return Err(type_mismatch(column, "a number")),
        },
        (ValueType::Int(bytes), Value::Number(text)) => return write_int(text, bytes, out),
        // Only the server can validate the values of other types.
        (ValueType::Other, Value::Number(text)) => out.extend_from_slice(text.as_bytes()),
        (ValueType::Real(bytes), Value::Number(text)) => return write_float(column, text, bytes, out),
        (ValueType::Money(digits, point), Value::Number(text)) => {
            return write_money(column, text, digits, point, out);
        }
        (ValueType::Decimal(digits), Value::Number(text)) => return write_decimal(text, digits, out),
        // A numeric column also accepts strings: for NaN and infinity, and for numbers that are quoted to
        // keep their digits.
        (
            ValueType::Int(_) | ValueType::Real(_) | ValueType::Decimal(_) | ValueType::Money(..),
            Value::Text(text),
        ) => {
            let text = text.decode();
            return match (column.value_type, &*text) {
                (ValueType::Real(_) | ValueType::Decimal(None), "NaN" | "Infinity" | "-Infinity")
                | (ValueType::Decimal(_), "NaN") => {
                    out.extend_from_slice(text.as_bytes());
                    Ok(())
                }
                (ValueType::Money(digits, point), amount) if !is_number(amount) => {
                    // An amount in the server's format, such as $1,234.50.
                    let fraction = amount.rsplit_once(point).map_or("", |(_, fraction)| fraction);
                    let fraction_digits = fraction.bytes().filter(u8::is_ascii_digit).count();
                    if fraction_digits > usize::from(digits) {
                        Err(precision_loss(column))
                    } else {
                        escape(amount, out)
                    }
                }
                (_, digits) if !is_number(digits) => Err(type_mismatch(column, "a string")),
                (ValueType::Int(bytes), _) => write_int(&text, bytes, out),
                (ValueType::Decimal(digits), _) => write_decimal(&text, digits, out),
                (ValueType::Money(digits, point), _) => write_money(column, &text, digits, point, out),
                (ValueType::Real(bytes), _) => write_float(column, &text, bytes, out),
                _ => Err(type_mismatch(column, "a string")),
            };
        }
        (ValueType::Text(max_chars), Value::Text(text)) => {
            let text = text.decode();
            // The server silently truncates trailing spaces, but they are insignificant only in
            // `character(n)`.
            let significant_text =
                if column.sql_type.starts_with("character(") { text.trim_end_matches(' ') } else { &*text };
            if let Some(max_chars) = max_chars
                && text.len() > max_chars as usize
                && significant_text.chars().count() > max_chars as usize
            {
                return Err(format!("longer than {}", column.sql_type));
            }
            return escape(&text, out);
        }
        (ValueType::Json, value) if column.sql_type != "json" && has_nul_escape(value) => {
            return Err("has a zero byte, which jsonb cannot store".to_owned());
        }
        (ValueType::Json, value) => return write_json(value, out),
        (ValueType::Name(max_bytes), Value::Text(text)) => {
            let text = text.decode();
            return if text.len() > usize::from(max_bytes) {
                Err(precision_loss(column))
            } else {
                escape(&text, out)
            };
        }
        (ValueType::TimestampTz(digits) | ValueType::Timestamp(digits), Value::Text(text)) => {
            return write_timestamp(column, &text.decode(), digits, out);
        }
        (ValueType::Time { digits, has_zone }, Value::Text(text)) => {
            return write_time_of_day(column, &text.decode(), digits, has_zone, out);
        }
        (ValueType::Interval(digits), Value::Text(text)) => {
            let text = text.decode();
            if time::fraction_digits(&text) > usize::from(digits) {
                return Err(precision_loss(column));
            }
            return escape(&text, out);
        }
        (ValueType::Date, Value::Text(text)) => {
            let text = with_era(text.decode());
            let is_ordinary = time::parse_days(&text).is_some() && !substitute::is_invalid_date(&text);
            if !is_ordinary
                && !is_infinite(&text)
                && in_four_digit_year(&text).and_then(|text| time::parse_days(&text)).is_none()
            {
                return Err("not a day such as 2026-01-31".to_owned());
            }
            out.extend_from_slice(text.trim_start_matches('+').as_bytes());
        }
        (ValueType::Bytes, Value::Object(_)) => {
            let bytes =
                substitute::undecoded_text(value).ok_or_else(|| type_mismatch(column, value.type_name()))?;
            write_bytes(&bytes, out);
        }
        (ValueType::Bytes, Value::Text(text)) => {
            let bytes =
                BASE64.decode(text.decode().as_bytes()).map_err(|_| "not bytes in base64".to_owned())?;
            write_bytes(&bytes, out);
        }
        (ValueType::Uuid, Value::Text(text)) => {
            let text = text.decode();
            let digits = text.bytes().filter(u8::is_ascii_hexdigit).count();
            if digits != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') {
                return Err("not a UUID".to_owned());
            }
            out.extend_from_slice(text.as_bytes());
        }
        (ValueType::Other, Value::Text(text)) => return escape(&text.decode(), out),
        (_, value) => return Err(type_mismatch(column, value.type_name())),
    }
    Ok(())
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(b"\\\\x");
    out.extend_from_slice(data_encoding::HEXLOWER.encode(bytes).as_bytes());
}

fn is_infinite(text: &str) -> bool {
    matches!(text, "infinity" | "-infinity")
}

/// Writes a negative year of ISO 8601, as Debezium has it, as a year BC.
fn with_era(text: Cow<str>) -> Cow<str> {
    let parts = text.strip_prefix('-').and_then(|text| text.split_once('-'));
    let converted = parts
        .and_then(|(year, rest)| Some(format!("{:04}-{rest} BC", year.parse::<u16>().ok()?.checked_add(1)?)));
    converted.map_or(text, Cow::Owned)
}

/// Moves a date or time before the year 1 or after 9999 to a year with the same calendar, for validation. Returns
/// `None` for other years.
fn in_four_digit_year(text: &str) -> Option<String> {
    let (text, is_bc) = text.strip_suffix(" BC").map_or((text, false), |text| (text, true));
    let (year, rest) = text.split_once('-')?;
    let year = year.parse::<i32>().ok().filter(|year| *year > if is_bc { 0 } else { 9999 })?;
    Some(format!("{}-{rest}", 2000 + if is_bc { 1 - year } else { year }.rem_euclid(400)))
}

fn type_mismatch(column: &Column, kind: &str) -> String {
    format!("the column has {}, this is {kind}", column.sql_type)
}

/// Returns the error message for a value that the server would silently round or truncate.
fn precision_loss(column: &Column) -> String {
    format!("more digits or characters than {} can store", column.sql_type)
}

/// Whether `text` is a number in JSON syntax.
fn is_number(text: &str) -> bool {
    text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

fn write_int(text: &str, bytes: u8, out: &mut Vec<u8>) -> Result<(), String> {
    let integer = number::parse_integer(text).filter(|integer| match bytes {
        2 => i16::try_from(*integer).is_ok(),
        4 => i32::try_from(*integer).is_ok(),
        _ => i64::try_from(*integer).is_ok(),
    });
    let integer = integer.ok_or_else(|| format!("not a whole number of {} bits", u32::from(bytes) * 8))?;
    out.extend_from_slice(integer.to_string().as_bytes());
    Ok(())
}

/// Writes a number if a binary floating-point column stores it without loss.
fn write_float(column: &Column, text: &str, bytes: u8, out: &mut Vec<u8>) -> Result<(), String> {
    if !number::fits_float(text, bytes == 4) {
        return Err(precision_loss(column));
    }
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

/// Writes an amount of money with the server's decimal separator.
fn write_money(
    column: &Column,
    text: &str,
    digits: u8,
    point: char,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let amount = number::Decimal::parse(text).and_then(|amount| amount.with_scale(digits.into()));
    let amount = amount.ok_or_else(|| precision_loss(column))?.to_string();
    out.extend_from_slice(amount.replace('.', &point.to_string()).as_bytes());
    Ok(())
}

/// Writes a time of day. Rejects a date part, or a time zone that the column lacks, because the server would
/// ignore them.
fn write_time_of_day(
    column: &Column,
    text: &str,
    digits: u8,
    has_zone: bool,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let end = text.find(['+', '-', 'Z', 'z']).unwrap_or(text.len());
    let (time, zone) = text.split_at(end);
    let is_time =
        time.contains(':') && time.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b':' | b'.' | b' '));
    if !is_time || substitute::is_duration(text) {
        return Err("not a time of the day such as 08:59:59".to_owned());
    }
    if !zone.is_empty() && !has_zone {
        return Err("the column has no time zone, but this value has one".to_owned());
    }
    if time::fraction_digits(text) > usize::from(digits) {
        return Err(precision_loss(column));
    }
    escape(text, out)
}

/// Writes a number if it fits the column's precision and scale without rounding.
fn write_decimal(text: &str, digits: Option<(u16, i16)>, out: &mut Vec<u8>) -> Result<(), String> {
    if let Some((precision, scale)) = digits
        && !fits_numeric(text, i64::from(precision), i64::from(scale))
    {
        return Err(format!("does not fit into numeric({precision},{scale})"));
    }
    out.extend_from_slice(text.as_bytes());
    Ok(())
}

fn fits_numeric(text: &str, precision: i64, scale: i64) -> bool {
    let (number, exponent) = match text.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, exponent.parse().unwrap_or(i64::MAX / 2)),
        None => (text, 0),
    };
    let (integer, fraction) = number.trim_start_matches('-').split_once('.').unwrap_or((number, ""));
    let integer = integer.trim_start_matches(['-', '0']);
    let length = |digits: &str| i64::try_from(digits.len()).unwrap_or(i64::MAX / 2);
    let fraction = fraction.trim_end_matches('0');
    if integer.is_empty() && fraction.is_empty() {
        return true;
    }
    // Count the significant digits before and after the point, then shift them by the exponent.
    let (integer_digits, fraction_digits) = if fraction.is_empty() {
        (length(integer), length(integer.trim_end_matches('0')) - length(integer))
    } else if integer.is_empty() {
        (length(fraction.trim_start_matches('0')) - length(fraction), length(fraction))
    } else {
        (length(integer), length(fraction))
    };
    integer_digits.saturating_add(exponent) <= precision - scale
        && fraction_digits.saturating_sub(exponent) <= scale
}

/// Writes a timestamp if no fractional digit is lost. A column without a time zone accepts only UTC, because
/// the server would ignore the offset.
fn write_timestamp(column: &Column, text: &str, digits: u8, out: &mut Vec<u8>) -> Result<(), String> {
    if is_infinite(text) {
        return escape(text, out);
    }
    let text = &*with_era(text.into());
    if let Some(moved) = in_four_digit_year(text) {
        write_timestamp(column, &moved, digits, &mut Vec::new())?;
        return escape(text.trim_start_matches('+'), out);
    }
    if time::has_submicrosecond_digits(text) {
        return Err("finer than a microsecond".to_owned());
    }
    if digits < 6 && time::fraction_digits(text) > usize::from(digits) {
        return Err(precision_loss(column));
    }
    let micros = time::parse_micros(text)
        .filter(|_| !text.starts_with("0000"))
        .ok_or_else(|| "not a time such as 2026-01-31T12:00:00Z".to_owned())?;
    if matches!(column.value_type, ValueType::Timestamp(_)) && !time::is_utc(text) {
        return Err("the column has no time zone, and this value is not UTC".to_owned());
    }
    let mut rfc3339_text = String::new();
    time::write_rfc3339(micros, &mut rfc3339_text);
    out.extend_from_slice(rfc3339_text.as_bytes());
    Ok(())
}

fn write_json(value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match value {
        Value::Number(text) | Value::Array(text) | Value::Object(text) => escape(text, out),
        // Sources without a JSON type store JSON as strings, so a string with an object or array is loaded as
        // that value.
        Value::Text(text) => match text.decode() {
            inner if is_container(&inner) => escape(&inner, out),
            _ => escape(text.quoted(), out),
        },
        Value::Bool(flag) => escape(if flag { "true" } else { "false" }, out),
        Value::Missing | Value::Null => {
            out.extend_from_slice(COPY_NULL);
            Ok(())
        }
    }
}

/// Whether `text` is a valid JSON object or array.
fn is_container(text: &str) -> bool {
    match text.trim_start().as_bytes().first() {
        // Unlike the scanner of rows, this takes numbers of any size.
        Some(b'{' | b'[') if !text.contains("\\u") => serde_json::from_str::<IgnoredAny>(text).is_ok(),
        Some(b'{') => ndjson::for_each_field(text.as_bytes(), |_, _| ()).is_ok(),
        Some(b'[') => ndjson::array_items(text).is_ok(),
        _ => false,
    }
}

/// Writes `text` with the escapes of the text format of COPY.
fn escape(text: &str, out: &mut Vec<u8>) -> Result<(), String> {
    let bytes = text.as_bytes();
    if !bytes.iter().any(|byte| matches!(byte, b'\\' | b'\n' | b'\r' | b'\t' | 0)) {
        out.extend_from_slice(bytes);
        return Ok(());
    }
    for byte in bytes {
        match byte {
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0 => return Err("has a zero byte, which the database cannot store".to_owned()),
            byte => out.push(*byte),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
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

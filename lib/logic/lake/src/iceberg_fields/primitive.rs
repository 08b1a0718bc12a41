//! Converts between the JSON forms of primitive values and their cells.
//!
//! A UUID, a time of day and bytes are text in a cell, and get their binary form only in a file.

use std::io::Write;

use crate::iceberg_spec::{Field, Literal, Type};
use ndjson::Value;
use typed_json::{NANOS_PER_DAY, parse, write};
use values::{number, time};

use super::mapping::column_type;
use crate::ColumnType;
use crate::cell::Cell;

/// Whether the cells of a type are text, although its stored values are not.
pub(crate) fn has_text_form(field_type: &Type) -> bool {
    matches!(field_type, Type::Time | Type::Uuid | Type::Fixed(_) | Type::Binary)
}

/// Parses the text of a type that [`has_text_form`] to the number or the bytes that a file stores.
pub(crate) fn parse_text(text: &str, field_type: &Type) -> Result<Literal, String> {
    match field_type {
        Type::Time => parse::time(text)
            .filter(|nanos| (0..=NANOS_PER_DAY).contains(nanos) && nanos % 1000 == 0)
            .and_then(|nanos| i64::try_from(nanos / 1000).ok().map(Literal::Long))
            .ok_or_else(|| "not a time of day such as 12:00:00.000001".to_owned()),
        // The parser also takes 32 digits without hyphens, but those are more likely a hash.
        Type::Uuid => uuid::Uuid::try_parse(text)
            .ok()
            .filter(|_| text.len() == uuid::fmt::Hyphenated::LENGTH)
            .map(|uuid| Literal::Bytes(uuid.as_bytes().to_vec()))
            .ok_or_else(|| "not a UUID".to_owned()),
        Type::Fixed(length) => parse::bytes(text)
            .filter(|bytes| bytes.len() == usize::from(*length))
            .map(Literal::Bytes)
            .ok_or_else(|| format!("not {length} bytes in Base64")),
        _ => parse::bytes(text).map(Literal::Bytes).ok_or_else(|| "not Base64".to_owned()),
    }
}

/// Returns the cell of a stored value or a partition value. Equal values get equal cells.
pub(crate) fn to_cell(value: Literal, field_type: &Type) -> Option<Cell<'static>> {
    let mut json = Vec::new();
    match (value, field_type) {
        (Literal::Long(micros), Type::Time) => write::time(i128::from(micros) * 1000, &mut json),
        (Literal::Bytes(bytes), Type::Uuid) => {
            return Some(Cell::Text(uuid::Uuid::from_slice(&bytes).ok()?.to_string().into()));
        }
        (Literal::Bytes(bytes), Type::Float | Type::Double) => {
            let float = bytes[..].try_into().map(|bytes| f32::from_le_bytes(bytes).into());
            return float.or(bytes[..].try_into().map(f64::from_le_bytes)).ok().map(Cell::Double);
        }
        (Literal::Bytes(bytes), _) => write::bytes(&bytes, &mut json),
        (Literal::Bool(flag), _) => return Some(Cell::Bool(flag)),
        (Literal::Long(value), _) => return Some(Cell::Int(value)),
        (Literal::Decimal(value), _) => return Some(Cell::Decimal(value)),
        (Literal::Text(text), _) => return Some(Cell::Text(text.into())),
    }

    // Times and bytes were written as JSON strings: strip the quotes.
    Some(Cell::Text(str::from_utf8(&json[1..json.len() - 1]).ok()?.to_owned().into()))
}

/// Parses a primitive value inside a nested one. It takes everything that [`write_json`] writes.
pub(crate) fn parse_json<'a>(value: Value<'a>, field: &Field) -> Result<Cell<'a>, String> {
    let expanded = match (value, &field.field_type) {
        (Value::Number(text), Type::Float) => {
            let float = text.parse::<f32>().ok().filter(|_| number::fits_float(text, true));
            return Ok(Cell::Double(float.ok_or("more digits than a float can store")?.into()));
        }
        (Value::Text(text), Type::Date) => parse_expanded_year(&text.decode())
            .and_then(|micros| i32::try_from(micros / i128::from(time::MICROS_PER_DAY)).ok().map(i64::from)),
        (Value::Text(text), Type::Timestamp | Type::Timestamptz) => {
            parse_expanded_year(&text.decode()).and_then(|micros| micros.try_into().ok())
        }
        _ => None,
    };

    let parse = || Cell::from_json(value, column_type(field).unwrap_or(ColumnType::Json));
    match expanded.map_or_else(parse, |number| Ok(Cell::Int(number)))? {
        Cell::Int(value) if field.field_type == Type::Int && i32::try_from(value).is_err() => {
            Err("not a whole number of 32 bits".to_owned())
        }
        cell => Ok(cell),
    }
}

/// Parses a date or a timestamp whose year has a sign, such as `+10000-01-01`, to microseconds since 1970.
fn parse_expanded_year(text: &str) -> Option<i128> {
    const DAYS_PER_400_YEARS: i128 = 146_097;
    let (year, rest) = text.split_at(text.strip_prefix(['+', '-'])?.find('-')? + 1);
    let year: i32 = year.parse().ok().filter(|_| !time::has_submicrosecond_digits(rest))?;
    // The calendar repeats every 400 years. Parse the equivalent year from 2000, which starts cycle 5, and add the
    // cycles in between.
    let micros = time::parse_micros(&format!("{}{rest}", 2000 + year.rem_euclid(400)))?;
    let days = i128::from(year.div_euclid(400) - 5) * DAYS_PER_400_YEARS;
    Some(i128::from(micros) + days * i128::from(time::MICROS_PER_DAY))
}

/// Appends the cell of a primitive field as JSON.
pub(crate) fn write_json(cell: &Cell, field: &Field, out: &mut Vec<u8>) -> Option<()> {
    match (cell, &field.field_type) {
        (Cell::Null, _) => out.extend_from_slice(b"null"),
        (Cell::Bool(flag), _) => write::plain(flag, out),
        (Cell::Int(days), Type::Date) => write::date((*days).try_into().ok()?, out),
        (Cell::Int(micros), Type::Timestamp | Type::Timestamptz) => {
            write::timestamp(i128::from(*micros) * 1000, field.field_type == Type::Timestamptz, out);
        }
        (Cell::Int(value), _) => write::plain(value, out),
        (Cell::Double(value), _) if !value.is_finite() => write::float(*value, out),
        #[expect(clippy::cast_possible_truncation, reason = "the value was stored as a float")]
        (Cell::Double(value), Type::Float) => write!(out, "{:?}", *value as f32).ok()?,
        (Cell::Double(value), _) => write!(out, "{value:?}").ok()?,
        (Cell::Decimal(value), Type::Decimal { scale, .. }) => {
            write::decimal(&value.to_be_bytes(), (*scale).into(), out)?;
        }
        (Cell::Decimal(_), _) => return None,
        (Cell::Text(text), _) if column_type(field) == Some(ColumnType::Json) => {
            write::json(text.as_bytes(), out);
        }
        (Cell::Text(text), _) => ndjson::quote(text, out),
    }

    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extreme_values_of_each_type_survive_their_json_form() {
        let dates = [i32::MIN, -719_529, -719_528, 2_932_896, 2_932_897, i32::MAX];
        let doubles = [f64::MAX, f64::MIN_POSITIVE, 5e-324, -0.0, 0.1 + 0.2, f64::NEG_INFINITY, f64::NAN];
        let cells = (dates.map(|days| (Cell::Int(days.into()), Type::Date)).into_iter())
            .chain([i64::MIN, -1, i64::MAX].map(|micros| (Cell::Int(micros), Type::Timestamp)))
            .chain(doubles.map(|value| (Cell::Double(value), Type::Double)))
            .chain([f32::MAX, 1e-45, 7.038_531e-26].map(|value| (Cell::Double(value.into()), Type::Float)))
            .chain([(Cell::Decimal(1 - 10_i128.pow(38)), Type::Decimal { precision: 38, scale: 38 })]);
        for (cell, field_type) in cells {
            let field = Field::new(1, "a", field_type);
            let mut json = Vec::new();
            write_json(&cell, &field, &mut json).unwrap();
            let parsed = parse::document(&json, |value| Ok(format!("{:?}", parse_json(value, &field))));
            assert_eq!(parsed.unwrap(), format!("Ok({cell:?})"), "{}", String::from_utf8_lossy(&json));
        }
    }
}

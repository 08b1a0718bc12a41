//! Validates one JSON value against its column's type, and encodes it in the text format of COPY.

use std::borrow::Cow;

use data_encoding::BASE64;
use database::load::{Column, ValueType};
use ndjson::Value;
use serde::de::IgnoredAny;
use values::{number, time};

use super::substitute::{self, has_nul_escape};

/// The representation of null in the text format of COPY.
pub(super) const COPY_NULL: &[u8] = b"\\N";

/// Whether a column's type takes a value of a source database, or its substitute.
pub(super) fn fits(column: &Column, value: Value) -> bool {
    value == Value::Null
        || write_value(column, value, &mut Vec::new()).is_ok()
        || write_substitute(column, value, column.not_null, &mut Vec::new()).is_some()
}

/// Writes the substitute of a value, and returns the reason. Returns `None` if there is none that fits.
pub(super) fn write_substitute(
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
pub(super) fn write_value(column: &Column, value: Value, out: &mut Vec<u8>) -> Result<(), String> {
    match value {
        value if message::json_null::is_mark(value) => {
            let has_json =
                !column.is_array && matches!(column.value_type, ValueType::Json | ValueType::Text(_));
            out.extend_from_slice(if has_json { b"null" } else { COPY_NULL });
            Ok(())
        }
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
    let min_year = if is_bc { 1 } else { 10_000 };
    let year = year.parse::<i32>().ok().filter(|year| *year >= min_year)?;

    // 1 BC is the year 0, and the calendar repeats every 400 years.
    let iso_year = if is_bc { 1 - year } else { year };
    Some(format!("{}-{rest}", 2000 + iso_year.rem_euclid(400)))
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

pub(super) fn fits_numeric(text: &str, precision: i64, scale: i64) -> bool {
    let powers = number::Literal::parse_saturating(text).and_then(|literal| literal.significant_powers());
    powers.is_none_or(|powers| powers.start >= -scale && powers.end <= precision - scale)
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
pub(super) fn escape(text: &str, out: &mut Vec<u8>) -> Result<(), String> {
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

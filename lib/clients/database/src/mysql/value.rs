//! Converts `MySQL` values to JSON. A value gives the same JSON whether it comes from a query or from the
//! binlog.

use std::io::Write;

use mysql_async::Value;
use mysql_async::binlog::jsonb::{JsonContainer, JsonDom, JsonNumber, JsonScalar};
use mysql_async::binlog::value::BinlogValue;
use mysql_async::consts::ColumnType;

use crate::column_types::{self, SinkType};
use crate::{Error, Result, json, time};

/// A column type, as far as it determines the JSON encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ValueType {
    Int {
        bits: u32,
        unsigned: bool,
    },
    /// Written with all digits, at the column's scale.
    Decimal,
    Float,
    Double,
    Bit,
    Text(Charset),
    /// Written as base64. Holds the length of a fixed-length column.
    Bytes(Option<usize>),
    Enum(Vec<String>),
    Set(Vec<String>),
    Date,
    /// Holds the number of fractional digits.
    DateTime(usize),
    /// Written in UTC. Holds the number of fractional digits.
    Timestamp(usize),
    Time(usize),
    Year,
    Json,
    /// A type whose binlog encoding is not supported.
    Other(String),
}

impl ValueType {
    /// Returns whether the binlog stores a column of this type as `logged`.
    pub(crate) fn is_logged_as(&self, logged: ColumnType) -> bool {
        let is_int = |width| matches!(self, Self::Int { bits, .. } if *bits == width);
        let is_match = match logged {
            ColumnType::MYSQL_TYPE_TINY => is_int(8),
            ColumnType::MYSQL_TYPE_SHORT => is_int(16),
            ColumnType::MYSQL_TYPE_INT24 => is_int(24),
            ColumnType::MYSQL_TYPE_LONG => is_int(32),
            ColumnType::MYSQL_TYPE_LONGLONG => is_int(64),
            ColumnType::MYSQL_TYPE_NEWDECIMAL => *self == Self::Decimal,
            ColumnType::MYSQL_TYPE_YEAR => *self == Self::Year,
            ColumnType::MYSQL_TYPE_BIT => *self == Self::Bit,
            ColumnType::MYSQL_TYPE_ENUM => matches!(self, Self::Enum(_)),
            ColumnType::MYSQL_TYPE_SET => matches!(self, Self::Set(_)),
            ColumnType::MYSQL_TYPE_TIMESTAMP | ColumnType::MYSQL_TYPE_TIMESTAMP2 => {
                matches!(self, Self::Timestamp(_))
            }
            ColumnType::MYSQL_TYPE_VARCHAR | ColumnType::MYSQL_TYPE_STRING | ColumnType::MYSQL_TYPE_BLOB => {
                matches!(self, Self::Text(_) | Self::Bytes(_) | Self::Json)
            }
            // For other types, a mismatch is detected when a value is decoded.
            _ => true,
        };
        is_match || matches!(self, Self::Other(_))
    }
}

/// The encoding of a text column in the binlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Charset {
    Utf8,
    Latin1,
    /// A character set that cannot be decoded from the binlog.
    Other,
}

impl Charset {
    pub(crate) fn from_name(name: &str) -> Self {
        match name {
            "utf8mb4" | "utf8mb3" | "utf8" | "ascii" => Self::Utf8,
            "latin1" => Self::Latin1,
            _ => Self::Other,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// The type in SQL syntax.
    pub(crate) sql_type: String,
    pub(crate) value_type: ValueType,
    pub(crate) not_null: bool,
}

impl Column {
    /// Returns the name and the SQL type, as the state lists them.
    pub(crate) fn signature(&self) -> String {
        format!("{} {}", self.name, self.sql_type)
    }

    /// Returns the name, and the type in which a sink can store the values.
    pub(crate) fn sink_column(&self) -> (&String, Option<SinkType>) {
        let sink_type = match self.value_type {
            ValueType::Decimal => &column_types::declared_decimal(&self.sql_type),
            ValueType::Int { bits: 64, unsigned: true } => "decimal(20,0)",
            ValueType::Bit if self.sql_type == "bit(64)" => "decimal(20,0)",
            ValueType::Int { .. } | ValueType::Bit | ValueType::Year => "int",
            ValueType::Float | ValueType::Double => "double",
            ValueType::Date => "date",
            ValueType::DateTime(_) => return (&self.name, Some(SinkType::local_timestamp())),
            _ if self.sql_type == "uuid" => return (&self.name, Some(SinkType::uuid())),
            ValueType::Timestamp(_) => "timestamp",
            ValueType::Json => "json",
            _ => "string",
        };
        (&self.name, Some(sink_type.to_owned().into()))
    }
}

/// Derives the value type from a type as the catalog writes it, such as `int(10) unsigned`.
pub(crate) fn parse_type(column_type: &str, charset: Charset) -> ValueType {
    let data_type = column_type.split(['(', ' ']).next().unwrap_or_default();
    let unsigned = column_type.contains("unsigned") || column_type.contains("zerofill");
    let length =
        column_types::arguments(column_type).first().and_then(|length| usize::try_from(*length).ok());
    let digits = length.unwrap_or(0);
    let bits = match data_type {
        "tinyint" => 8,
        "smallint" => 16,
        "mediumint" => 24,
        "int" => 32,
        _ => 64,
    };

    match data_type {
        "tinyint" | "smallint" | "mediumint" | "int" | "bigint" => ValueType::Int { bits, unsigned },
        "decimal" => ValueType::Decimal,
        "float" => ValueType::Float,
        "double" => ValueType::Double,
        "bit" => ValueType::Bit,
        "char" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" => ValueType::Text(charset),
        "binary" => ValueType::Bytes(length),
        "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" | "geometry" | "point"
        | "linestring" | "polygon" | "multipoint" | "multilinestring" | "multipolygon"
        | "geometrycollection" | "geomcollection" => ValueType::Bytes(None),
        "enum" => ValueType::Enum(parse_labels(column_type)),
        "set" => ValueType::Set(parse_labels(column_type)),
        "date" => ValueType::Date,
        "datetime" => ValueType::DateTime(digits),
        "timestamp" => ValueType::Timestamp(digits),
        "time" => ValueType::Time(digits),
        "year" => ValueType::Year,
        "json" => ValueType::Json,
        other => ValueType::Other(other.to_owned()),
    }
}

/// Parses the labels of a type such as `enum('a','it''s','c:\\')`.
fn parse_labels(column_type: &str) -> Vec<String> {
    let label_list = column_type.split_once('(').map_or("", |(_, rest)| rest);
    let mut labels = Vec::new();
    let mut chars = label_list.chars().peekable();
    while let Some(opener) = chars.next() {
        if opener != '\'' {
            continue;
        }

        let mut label = String::new();
        while let Some(c) = chars.next() {
            if c == '\'' && chars.next_if_eq(&'\'').is_none() {
                break;
            }
            label.push(match (c == '\\').then(|| chars.next()).flatten() {
                Some('0') => '\0',
                Some('n') => '\n',
                Some('r') => '\r',
                escaped => escaped.unwrap_or(c),
            });
        }

        labels.push(label);
    }

    labels
}

/// Writes a value from a query result (text protocol) as JSON.
pub(crate) fn write_query_value(value_type: &ValueType, text: &[u8], out: &mut Vec<u8>) {
    match value_type {
        ValueType::Int { .. } | ValueType::Decimal | ValueType::Year => write_number(text, out),
        ValueType::Float | ValueType::Double => {
            let parsed_number = std::str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok());
            match parsed_number {
                Some(value) => write_float(value_type, value, out),
                None => json::write_text_or_bytes(text, out),
            }
        }
        ValueType::Bit => write_bits(text, out),
        ValueType::Bytes(_) => json::write_base64(text, out),
        ValueType::DateTime(_) => write_datetime(text, "", out),
        ValueType::Timestamp(_) => write_datetime(text, "Z", out),
        ValueType::Json => json::write_json_or_text(text, out),
        _ => json::write_text_or_bytes(text, out),
    }
}

/// Writes a number without the leading zeros that ZEROFILL adds.
fn write_number(text: &[u8], out: &mut Vec<u8>) {
    let (sign, digits) = match text.strip_prefix(b"-") {
        Some(digits) => (&b"-"[..], digits),
        None => (&b""[..], text),
    };
    if digits.is_empty() || !digits.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.') {
        return json::write_text_or_bytes(text, out);
    }

    let leading_zeros = digits.iter().take_while(|byte| **byte == b'0').count();
    let digits = &digits[leading_zeros..];
    out.extend_from_slice(sign);
    if digits.is_empty() || digits[0] == b'.' {
        out.push(b'0');
    }
    out.extend_from_slice(digits);
}

fn write_float(value_type: &ValueType, value: f64, out: &mut Vec<u8>) {
    if *value_type == ValueType::Float {
        #[expect(clippy::cast_possible_truncation, reason = "the query converted this FLOAT to a double")]
        let _ = serde_json::to_writer(out, &(value as f32));
    } else {
        json::write_float(value, out);
    }
}

fn write_bits(bytes: &[u8], out: &mut Vec<u8>) {
    let value = bytes.iter().fold(0_u64, |value, byte| value << 8 | u64::from(*byte));
    let _ = write!(out, "{value}");
}

/// Writes `2026-01-01 12:00:00` with a `T` separator and `zone` appended. A zero date is written unchanged.
fn write_datetime(text: &[u8], zone: &str, out: &mut Vec<u8>) {
    if text.starts_with(b"0000-00-00") || text.get(10) != Some(&b' ') {
        return json::write_text_or_bytes(text, out);
    }
    out.push(b'"');
    let start = out.len();
    json::write_escaped(text, out);
    out[start + 10] = b'T';
    out.extend_from_slice(zone.as_bytes());
    out.push(b'"');
}

/// Writes a value from a binlog rows event as JSON.
pub(crate) fn write_binlog_value(
    value_type: &ValueType,
    value: &BinlogValue,
    out: &mut Vec<u8>,
) -> Result<()> {
    let value = match value {
        BinlogValue::Value(Value::NULL) => {
            out.extend_from_slice(b"null");
            return Ok(());
        }
        BinlogValue::Value(value) => value,
        BinlogValue::Jsonb(value) => {
            let value = value.clone().parse().map_err(|error| Error::invalid(error.to_string()))?;
            write_json(&value, out);
            return Ok(());
        }
        BinlogValue::JsonDiff(_) => {
            return Err(Error::invalid("the log only has parts of JSON values")
                .with_hint("SET GLOBAL binlog_row_value_options = ''"));
        }
    };

    let type_mismatch_error =
        || Error::invalid(format!("the log has {value:?} for a {value_type:?}")).with_code("schema_changed");
    match (value_type, value) {
        (ValueType::Int { bits, unsigned: true }, Value::Int(number)) if *number < 0 => {
            let _ = write!(out, "{}", i128::from(*number) + (1_i128 << bits));
        }
        // The driver does not extend the sign of a MEDIUMINT.
        (ValueType::Int { bits: 24, unsigned: false }, Value::Int(number)) => {
            let _ = write!(out, "{}", number << 40 >> 40);
        }
        (ValueType::Int { .. }, Value::Int(number)) => {
            let _ = write!(out, "{number}");
        }
        (ValueType::Int { .. }, Value::UInt(number)) => {
            let _ = write!(out, "{number}");
        }
        (ValueType::Float, Value::Float(value)) => {
            let _ = serde_json::to_writer(out, value);
        }
        (ValueType::Double, Value::Double(value)) => json::write_float(*value, out),
        (ValueType::Bit, Value::Bytes(bytes)) => write_bits(bytes, out),
        // The binlog stores a year as its distance from 1900, so the driver returns the zero year as 1900.
        (ValueType::Year, Value::Bytes(text)) if text == b"1900" => out.push(b'0'),
        (ValueType::Decimal | ValueType::Year, Value::Bytes(text)) => write_number(text, out),
        (ValueType::Text(Charset::Utf8), Value::Bytes(text)) => json::write_text_or_bytes(text, out),
        (ValueType::Json, Value::Bytes(text)) => json::write_json_or_text(text, out),
        (ValueType::Text(Charset::Latin1), Value::Bytes(text)) => {
            let decoded_text: String = text.iter().map(|byte| decode_latin1(*byte)).collect();
            json::write_string(decoded_text.as_bytes(), out);
        }
        (ValueType::Bytes(length), Value::Bytes(bytes)) => {
            // The binlog omits the zero bytes that pad a value of fixed length.
            let mut bytes = bytes.clone();
            bytes.resize(length.unwrap_or(bytes.len()).max(bytes.len()), 0);
            json::write_base64(&bytes, out);
        }
        (ValueType::Enum(labels), Value::Int(number)) => {
            let index = usize::try_from(*number).map_err(|_| type_mismatch_error())?;
            let label =
                if index == 0 { "" } else { labels.get(index - 1).ok_or_else(type_mismatch_error)? };
            json::write_string(label.as_bytes(), out);
        }
        (ValueType::Set(labels), Value::Bytes(bytes)) => {
            let is_set = |index: usize| bytes.get(index / 8).is_some_and(|byte| byte >> (index % 8) & 1 == 1);
            let members: Vec<_> = labels
                .iter()
                .enumerate()
                .filter(|(index, _)| is_set(*index))
                .map(|(_, label)| label.as_str())
                .collect();
            json::write_string(members.join(",").as_bytes(), out);
        }
        (ValueType::Date, Value::Date(year, month, day, ..)) => {
            let _ = write!(out, "\"{year:04}-{month:02}-{day:02}\"");
        }
        (ValueType::DateTime(digits), Value::Date(year, month, day, hour, minute, second, micros)) => {
            let datetime_text = format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}");
            write_datetime(with_fraction(datetime_text, *micros, *digits).as_bytes(), "", out);
        }
        (ValueType::Timestamp(digits), Value::Bytes(datetime_text)) => {
            let timestamp_text = std::str::from_utf8(datetime_text).map_err(|_| type_mismatch_error())?;
            let (seconds, micros) = timestamp_text.split_once('.').unwrap_or((timestamp_text, "0"));
            let (seconds, micros): (i64, u32) =
                seconds.parse().ok().zip(micros.parse().ok()).ok_or_else(type_mismatch_error)?;
            // The driver reads the seconds as signed, but `MariaDB` has timestamps until 2106.
            write_timestamp(seconds.rem_euclid(1 << 32), micros, *digits, out);
        }
        (ValueType::Timestamp(digits), Value::Int(seconds)) => write_timestamp(*seconds, 0, *digits, out),
        (ValueType::Time(digits), Value::Time(negative, days, hours, minutes, seconds, micros)) => {
            let sign = if *negative { "-" } else { "" };
            let hours = days * 24 + u32::from(*hours);
            let time_text =
                with_fraction(format!("{sign}{hours:02}:{minutes:02}:{seconds:02}"), *micros, *digits);
            json::write_string(time_text.as_bytes(), out);
        }
        (ValueType::Time(digits), Value::Bytes(number)) => {
            let raw = std::str::from_utf8(number).ok().and_then(|number| number.parse().ok());
            write_short_time(raw.ok_or_else(type_mismatch_error)?, *digits, out);
        }
        _ => return Err(type_mismatch_error()),
    }

    Ok(())
}

/// Writes a `TIME(1)` or `TIME(2)` from its four bytes. With the first bit inverted, they are a signed number
/// of hours, minutes, seconds and hundredths, in fields of 10, 6, 6 and 8 bits.
fn write_short_time(raw: i32, digits: usize, out: &mut Vec<u8>) {
    let signed = raw ^ i32::MIN;
    let sign = if signed < 0 { "-" } else { "" };
    let fields = signed.unsigned_abs();
    let text = format!("{sign}{:02}:{:02}:{:02}", fields >> 20, fields >> 14 & 63, fields >> 8 & 63);
    json::write_string(with_fraction(text, (fields & 255) * 10_000, digits).as_bytes(), out);
}

/// Writes a binary JSON document as text, keeping all digits of its decimals.
fn write_json(value: &JsonDom, out: &mut Vec<u8>) {
    match value {
        JsonDom::Container(JsonContainer::Array(items)) => {
            out.push(b'[');
            for (index, item) in items.iter().enumerate() {
                out.extend_from_slice(if index == 0 { b"" } else { b"," });
                write_json(item, out);
            }
            out.push(b']');
        }
        JsonDom::Container(JsonContainer::Object(fields)) => {
            out.push(b'{');
            for (index, (name, field)) in fields.iter().enumerate() {
                out.extend_from_slice(if index == 0 { b"" } else { b"," });
                json::write_string(name.as_bytes(), out);
                out.push(b':');
                write_json(field, out);
            }
            out.push(b'}');
        }
        JsonDom::Scalar(JsonScalar::Number(JsonNumber::Decimal(decimal))) => {
            write_number(decimal.to_string().as_bytes(), out);
        }
        JsonDom::Scalar(other) => {
            let _ = serde_json::to_writer(out, &serde_json::Value::from(other.clone()));
        }
    }
}

fn write_timestamp(seconds: i64, micros: u32, digits: usize, out: &mut Vec<u8>) {
    if seconds == 0 && micros == 0 {
        return json::write_string(
            with_fraction("0000-00-00 00:00:00".to_owned(), 0, digits).as_bytes(),
            out,
        );
    }
    let timestamp_text = time::rfc3339(seconds.saturating_mul(1_000_000));
    let timestamp_text =
        with_fraction(timestamp_text.get(..19).unwrap_or_default().to_owned(), micros, digits);
    json::write_string(format!("{timestamp_text}Z").as_bytes(), out);
}

/// Appends `digits` fractional digits of `micros` to `text`.
fn with_fraction(text: String, micros: u32, digits: usize) -> String {
    match digits {
        0 => text,
        digits => format!("{text}.{}", &format!("{micros:06}")[..digits.min(6)]),
    }
}

/// Decodes a byte of `MySQL`'s latin1, which is really Windows-1252.
pub(super) fn decode_latin1(byte: u8) -> char {
    const WINDOWS_1252_CHARS: [char; 32] = [
        '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
        '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
    ];
    match byte {
        0x80..=0x9f => WINDOWS_1252_CHARS[usize::from(byte - 0x80)],
        byte => char::from(byte),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query_json(value_type: &ValueType, text: &str) -> String {
        let mut out = Vec::new();
        write_query_value(value_type, text.as_bytes(), &mut out);
        String::from_utf8(out).unwrap()
    }

    fn binlog_json(value_type: &ValueType, value: Value) -> String {
        let mut out = Vec::new();
        write_binlog_value(value_type, &BinlogValue::Value(value), &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn numbers_keep_all_digits_except_leading_zeros() {
        for (text, number) in [
            ("00042", "42"),
            ("0", "0"),
            ("-0.10", "-0.10"),
            ("000.50", "0.50"),
            ("18446744073709551615", "18446744073709551615"),
        ] {
            assert_eq!(query_json(&ValueType::Decimal, text), number);
        }
        assert_eq!(query_json(&ValueType::Float, "0.10000000149011612"), "0.1");
    }

    #[test]
    fn query_and_binlog_values_give_the_same_json() {
        let bytes = |text: &str| Value::Bytes(text.as_bytes().to_vec());
        for (value_type, text, value) in [
            (ValueType::Int { bits: 64, unsigned: true }, "18446744073709551615", Value::Int(-1)),
            (ValueType::Int { bits: 8, unsigned: true }, "255", Value::Int(-1)),
            (ValueType::Int { bits: 24, unsigned: false }, "-5", Value::Int(0xff_fffb)),
            (ValueType::DateTime(3), "2026-01-02 03:04:05.600", Value::Date(2026, 1, 2, 3, 4, 5, 600_000)),
            (ValueType::DateTime(0), "0000-00-00 00:00:00", Value::Date(0, 0, 0, 0, 0, 0, 0)),
            (ValueType::Timestamp(0), "2026-01-01 00:00:00", bytes("1767225600")),
            (ValueType::Timestamp(1), "2026-01-01 00:00:00.5", bytes("1767225600.500000")),
            (ValueType::Timestamp(0), "0000-00-00 00:00:00", bytes("0")),
            (ValueType::Time(0), "-838:59:59", Value::Time(true, 34, 22, 59, 59, 0)),
            (ValueType::Timestamp(0), "2106-02-07 06:28:15", bytes("-1")),
            (ValueType::Year, "0000", bytes("1900")),
            (ValueType::Enum(parse_labels("enum('a','it''s')")), "it's", Value::Int(2)),
            (ValueType::Enum(parse_labels(r"enum('a\\','b\n\\n')")), "b\n\\n", Value::Int(2)),
            (ValueType::Set(parse_labels("set('a','b','c')")), "a,c", Value::Bytes(vec![5])),
            (ValueType::Text(Charset::Latin1), "ä€", Value::Bytes(vec![0xe4, 0x80])),
            (ValueType::Double, "1e22", Value::Double(1e22)),
        ] {
            assert_eq!(query_json(&value_type, text), binlog_json(&value_type, value), "{value_type:?}");
        }

        assert_eq!(binlog_json(&ValueType::Bytes(Some(3)), Value::Bytes(vec![1])), "\"AQAA\"");
    }
}

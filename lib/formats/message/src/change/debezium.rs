//! Converts the values of a Debezium row to the JSON forms that db-extract writes.
//!
//! The encodings are those of the "Data type mappings" in the manuals of Debezium's connectors.

use std::collections::HashMap;
use std::fmt::Write;

use data_encoding::BASE64;
use ndjson::Value;
use serde_json::{Value as Json, json};
use values::time::civil_from_days;

use super::{ObjectFields, json_text};

/// The default of `unavailable.value.placeholder`.
pub(super) const PLACEHOLDER: &str = "__debezium_unavailable_value";

/// The placeholder as bytes in Base64 and in hexadecimal, as a name-based UUID, and as an hstore in JSON.
const ENCODED_PLACEHOLDERS: [&str; 4] = [
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565",
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
    r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
];

/// The limits of a decimal. PostgreSQL's largest has 131072 digits before the point and 16383 after it.
const MAX_DECIMAL_BYTES: usize = 64 << 10;
const MAX_SCALE: u64 = 1 << 17;

/// The least magnitude of the numbers that stand for PostgreSQL's infinite timestamps, in any unit.
const INFINITE_TIMESTAMP: u64 = 9_223_372_036_825_200_000;

/// The least magnitude of the day numbers that stand for its infinite dates.
const INFINITE_DATE: u64 = 2_146_000_000;

/// Whether a value is Debezium's placeholder for a long value that an update did not change.
pub fn is_unavailable(value: Value) -> bool {
    match value {
        // The limits of length only save work: no form of the placeholder is that long.
        Value::Text(text) if text.quoted().len() < 80 => {
            let text = text.decode();
            text == PLACEHOLDER || ENCODED_PLACEHOLDERS.contains(&&*text)
        }
        Value::Object(json) => json.len() < 80 && json.replace(' ', "") == ENCODED_PLACEHOLDERS[3],
        // An array of numbers has one item for each byte of the placeholder.
        Value::Array(json) if json.len() < 256 => match &ndjson::array_items(json).unwrap_or_default()[..] {
            [item @ Value::Text(_)] => is_unavailable(*item),
            items => {
                let bytes = items.iter().map(|item| json_text(*item).trim_end_matches(".0").parse().ok());
                bytes.eq(PLACEHOLDER.bytes().map(Some))
            }
        },
        _ => false,
    }
}

/// The encoding of a column's values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    /// The same as db-extract's.
    Plain,
    /// The unscaled value as big-endian two's complement in Base64. Holds the scale.
    Decimal(i64),
    /// An object with `scale` and such a `value`.
    VariableDecimal,
    /// Days since 1970.
    Date,
    /// A time without a zone since 1970. Holds the number of fractional digits of the unit.
    Timestamp(u32),
    /// A time of day or a duration. Holds the number of fractional digits of the unit.
    Time(u32),
    /// ISO 8601 text with a `Z`, although the column has no zone.
    Iso,
    /// JSON in a string.
    Json,
    /// Little-endian bytes in Base64. Holds the number of bits, if it is fixed.
    Bits(Option<usize>),
    Array(Box<Encoding>),
}

/// Returns the name, type word and encoding of each column, from the Kafka Connect schema of an envelope or a row.
pub(super) fn parse_columns(schema: &str, is_envelope: bool) -> Vec<(String, String, Encoding)> {
    let schema: Json = serde_json::from_str(schema).unwrap_or_default();
    let column = |field: &Json| {
        let (type_word, encoding) = parse_type(field);
        Some((field["field"].as_str()?.to_owned(), type_word, encoding))
    };
    row_fields(&schema, is_envelope).filter_map(column).collect()
}

/// Returns the columns that have an entry in `logical_types` of `BAREPLANE_COLUMNS`, each with that entry.
pub(super) fn parse_logical_types(schema: &str, is_envelope: bool) -> Vec<(String, Json)> {
    let schema: Json = serde_json::from_str(schema).unwrap_or_default();
    let column = |field: &Json| Some((field["field"].as_str()?.to_owned(), logical_type(field)?));
    row_fields(&schema, is_envelope).filter_map(column).collect()
}

fn row_fields(schema: &Json, is_envelope: bool) -> impl Iterator<Item = &Json> {
    let mut envelope_fields = schema["fields"].as_array().into_iter().flatten();
    let row = envelope_fields.find(|field| field["field"] == "after" || field["field"] == "before");
    let row = if is_envelope { row } else { Some(schema) };
    row.and_then(|row| row["fields"].as_array()).into_iter().flatten()
}

/// Returns the entry of a column in `logical_types`, or `None` if it needs none or its values cannot be described.
fn logical_type(field: &Json) -> Option<Json> {
    let inner = |field: &Json| logical_type(field).unwrap_or_else(|| parse_type(field).0.into());
    // The values inside a struct or a map are not converted.
    let plain = |field: &Json| if parse_type(field).1.is_plain() { Some(inner(field)) } else { None };
    let member = |member: &Json| Some((member["field"].as_str()?.to_owned(), plain(member)?));
    let name = field["name"].as_str().unwrap_or_default();

    Some(match (name.strip_prefix("io.debezium.").unwrap_or_default(), field["type"].as_str()?) {
        ("data.Uuid", _) => "uuid".into(),
        ("time.Timestamp" | "time.MicroTimestamp" | "time.NanoTimestamp" | "time.IsoTimestamp", _) => {
            "local-timestamp".into()
        }
        (_, "array") => json!({"list": inner(&field["items"])}),
        // With other keys, the converter writes a list of pairs.
        (_, "map") if field["keys"]["type"] == "string" => {
            json!({"map": ["string", plain(&field["values"])?]})
        }
        (_, "struct") if parse_type(field).1.is_plain() => {
            json!({"struct": field["fields"].as_array()?.iter().map(member).collect::<Option<serde_json::Map<_, _>>>()?})
        }
        _ => return None,
    })
}

/// Returns the encoding of each column, from the Kafka Connect schema of a message key.
pub(super) fn parse_key_encodings(schema: &str) -> HashMap<String, Encoding> {
    let schema: Json = serde_json::from_str(schema).unwrap_or_default();
    let column = |field: &Json| Some((field["field"].as_str()?.to_owned(), parse_type(field).1));
    schema["fields"].as_array().into_iter().flatten().filter_map(column).collect()
}

/// Whether the Kafka Connect schema of a column is that of a decimal.
pub fn is_decimal(column: &Json) -> bool {
    matches!(parse_type(column).1, Encoding::Decimal(_) | Encoding::VariableDecimal)
}

/// Returns the number in an encoded value of a decimal column. Returns `None` for other JSON, such as a number.
pub fn decode_decimal(column: &Json, json: &str) -> Option<String> {
    let list = format!("[{json}]");
    let [value @ (Value::Text(_) | Value::Object(_))] = ndjson::array_items(&list).ok()?[..] else {
        return None;
    };
    let mut number = String::new();
    parse_type(column).1.write(value, &mut number).map(|()| number)
}

/// Returns the type of a column, as `Decoder::column_types` names it, and the encoding of its values.
fn parse_type(field: &Json) -> (String, Encoding) {
    let parameter = |name: &str| {
        let value = &field["parameters"][name];
        value.as_i64().or_else(|| value.as_str()?.parse().ok())
    };
    let name = field["name"].as_str().unwrap_or_default();
    let name = ["org.apache.kafka.connect.data.", "io.debezium.time.", "io.debezium.data."]
        .iter()
        .find_map(|package| name.strip_prefix(package));
    let (type_word, encoding) = match (name.unwrap_or_default(), field["type"].as_str().unwrap_or_default()) {
        ("Decimal", _) => {
            let scale = parameter("scale").unwrap_or(0);
            match parameter("connect.decimal.precision") {
                Some(precision @ 1..=38) if (0..=precision).contains(&scale) => {
                    return (format!("decimal({precision},{scale})"), Encoding::Decimal(scale));
                }
                _ => ("decimal", Encoding::Decimal(scale)),
            }
        }
        ("VariableScaleDecimal", _) => ("decimal", Encoding::VariableDecimal),
        ("Date", _) => ("date", Encoding::Date),
        ("Timestamp", _) => ("timestamp", Encoding::Timestamp(3)),
        ("MicroTimestamp", _) => ("timestamp", Encoding::Timestamp(6)),
        ("NanoTimestamp", _) => ("timestamp", Encoding::Timestamp(9)),
        ("ZonedTimestamp", _) => ("timestamp", Encoding::Plain),
        ("Time", _) => ("string", Encoding::Time(3)),
        ("MicroTime" | "MicroDuration", _) => ("string", Encoding::Time(6)),
        ("NanoTime" | "NanoDuration", _) => ("string", Encoding::Time(9)),
        ("IsoDate", _) => ("date", Encoding::Iso),
        ("IsoTimestamp", _) => ("timestamp", Encoding::Iso),
        ("IsoTime", _) => ("string", Encoding::Iso),
        ("Json", _) => ("json", Encoding::Json),
        ("Bits", _) => {
            let length = parameter("length").and_then(|length| usize::try_from(length).ok());
            ("string", Encoding::Bits(length.filter(|length| *length <= 1 << 16)))
        }
        (_, "boolean") => ("bool", Encoding::Plain),
        (_, "int8" | "int16" | "int32" | "int64") => ("int", Encoding::Plain),
        (_, "float" | "double" | "float32" | "float64") => ("double", Encoding::Plain),
        (_, "string" | "bytes") => ("string", Encoding::Plain),
        (_, "array") => ("json", Encoding::Array(Box::new(parse_type(&field["items"]).1))),
        _ => ("json", Encoding::Plain),
    };
    (type_word.to_owned(), encoding)
}

impl Encoding {
    fn is_plain(&self) -> bool {
        match self {
            Self::Array(items) => items.is_plain(),
            other => *other == Self::Plain,
        }
    }

    /// Appends a value in db-extract's form. Returns `None` if the value is not of this encoding.
    pub(super) fn write(&self, value: Value, out: &mut String) -> Option<()> {
        match (self, value) {
            // With `decimal.format=NUMERIC`, the converter has already written a decimal as a number. A time is text
            // if a `jq` rule has converted it, which leaves the schema as it was.
            (Self::Plain, _)
            | (_, Value::Null)
            | (Self::Decimal(_) | Self::VariableDecimal, Value::Number(_))
            | (Self::Date | Self::Timestamp(_) | Self::Time(_), Value::Text(_)) => {
                out.push_str(json_text(value));
            }
            (Self::Decimal(scale), Value::Text(_)) => write_decimal(&decode_bytes(value)?, *scale, out)?,
            (Self::VariableDecimal, Value::Object(json)) => {
                let fields = ObjectFields::parse(json.as_bytes())?;
                Self::Decimal(json_text(fields.get("scale")).parse().ok()?)
                    .write(fields.get("value"), out)?;
            }
            (Self::Date | Self::Timestamp(_) | Self::Time(_), Value::Number(number)) => {
                out.push('"');
                self.write_temporal(number.parse().ok()?, out);
                out.push('"');
            }
            (Self::Iso, Value::Text(text)) => match text.quoted().strip_suffix("Z\"") {
                Some(start) => write!(out, "{start}\"").ok()?,
                None => out.push_str(text.quoted()),
            },
            (Self::Json, Value::Text(text)) => {
                let json = text.decode();
                serde_json::from_str::<&serde_json::value::RawValue>(&json).ok()?;
                // Valid JSON has raw line breaks only between tokens.
                out.push_str(&json.trim().replace(['\n', '\r'], " "));
            }
            (Self::Bits(length), Value::Text(_)) => {
                let bytes = decode_bytes(value)?;
                let bit =
                    |index: usize| bytes.get(index / 8).is_some_and(|byte| byte >> (index % 8) & 1 == 1);
                let significant_bits =
                    || (0..bytes.len() * 8).rfind(|index| bit(*index)).map_or(1, |last| last + 1);
                out.push('"');
                let indices = (0..length.unwrap_or_else(significant_bits)).rev();
                out.extend(indices.map(|index| if bit(index) { '1' } else { '0' }));
                out.push('"');
            }
            (Self::Array(encoding), Value::Array(json)) => {
                out.push('[');
                for (index, item) in ndjson::array_items(json).ok()?.into_iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    encoding.write(item, out)?;
                }
                out.push(']');
            }
            _ => return None,
        }

        Some(())
    }

    fn write_temporal(&self, number: i64, out: &mut String) {
        let infinity = if number > 0 { "infinity" } else { "-infinity" };
        match *self {
            Self::Timestamp(_) if number.unsigned_abs() >= INFINITE_TIMESTAMP => out.push_str(infinity),
            Self::Timestamp(digits) => {
                let units_per_day = 86_400 * 10_i64.pow(digits);
                let era = write_date(number.div_euclid(units_per_day), out);
                out.push('T');
                write_clock(number.rem_euclid(units_per_day), digits, out);
                out.push_str(era);
            }
            Self::Time(digits) => write_clock(number, digits, out),
            _ if number.unsigned_abs() >= INFINITE_DATE => out.push_str(infinity),
            _ => {
                let era = write_date(number, out);
                out.push_str(era);
            }
        }
    }
}

fn decode_bytes(value: Value) -> Option<Vec<u8>> {
    BASE64.decode(value.text()?.as_bytes()).ok()
}

/// Writes a date, and returns the era that PostgreSQL would write at the end of the value.
fn write_date(days: i64, out: &mut String) -> &'static str {
    let (year, month, day) = civil_from_days(days);
    let (year, era) = if year > 0 { (year, "") } else { (1 - year, " BC") };
    let _ = write!(out, "{year:04}-{month:02}-{day:02}");
    era
}

/// Writes `[-]HH:MM:SS[.FRACTION]`. The hours are not limited to a day.
fn write_clock(units: i64, digits: u32, out: &mut String) {
    let units_per_second = 10_u64.pow(digits);
    let seconds = units.unsigned_abs() / units_per_second;
    let fraction = units.unsigned_abs() % units_per_second;
    let sign = if units < 0 { "-" } else { "" };
    let _ = write!(out, "{sign}{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if fraction > 0 {
        out.push_str(format!(".{fraction:0width$}", width = digits as usize).trim_end_matches('0'));
    }
}

/// Writes `unscaled`, a big-endian two's complement integer, with `scale` digits after the point. Returns `None` if
/// it is empty or exceeds the limits.
fn write_decimal(unscaled: &[u8], scale: i64, out: &mut String) -> Option<()> {
    const CHUNK: u64 = 10_u64.pow(16);

    if unscaled.len() > MAX_DECIMAL_BYTES || scale.unsigned_abs() > MAX_SCALE {
        return None;
    }

    let is_negative = *unscaled.first()? >= 0x80;
    // The magnitude in chunks of 16 digits, the least significant first. That of a negative number is its
    // complement plus one.
    let mut chunks = vec![0_u64];
    let mut multiply_add = |factor: u64, mut carry: u64| {
        for chunk in &mut chunks {
            let sum = *chunk * factor + carry;
            *chunk = sum % CHUNK;
            carry = sum / CHUNK;
        }
        if carry > 0 {
            chunks.push(carry);
        }
    };

    for byte in unscaled {
        multiply_add(256, u64::from(if is_negative { !byte } else { *byte }));
    }

    multiply_add(1, u64::from(is_negative));
    let digits: String = chunks.iter().rev().map(|chunk| format!("{chunk:016}")).collect();
    let digits = digits.trim_start_matches('0');
    let places = usize::try_from(scale.unsigned_abs()).ok()?;
    if is_negative {
        out.push('-');
    }

    if scale > 0 {
        let digits = "0".repeat((places + 1).saturating_sub(digits.len())) + digits;
        let (integer, fraction) = digits.split_at(digits.len() - places);
        write!(out, "{integer}.{fraction}").ok()
    } else if digits.is_empty() {
        write!(out, "0").ok()
    } else {
        write!(out, "{digits}{}", "0".repeat(places)).ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn with_value<T>(json: &str, use_value: impl FnOnce(Value) -> T) -> T {
        use_value(ndjson::array_items(&format!("[{json}]")).unwrap()[0])
    }

    fn convert(encoding: &Encoding, json: &str) -> Option<String> {
        let mut out = String::new();
        with_value(json, |value| encoding.write(value, &mut out)).map(|()| out)
    }

    #[test]
    fn converts_logical_types() {
        for (encoding, json, expected) in [
            (Encoding::Decimal(2), r#""BOc=""#, "12.55"),
            (Encoding::Decimal(3), r#""/w==""#, "-0.001"),
            (Encoding::Decimal(-2), r#""BQ==""#, "500"),
            (Encoding::Decimal(2), r#""AA==""#, "0.00"),
            (Encoding::Decimal(2), "1.50", "1.50"),
            (Encoding::VariableDecimal, r#"{"scale":1,"value":"AIA="}"#, "12.8"),
            (Encoding::Date, "-1", r#""1969-12-31""#),
            (Encoding::Date, "-719163", r#""0001-12-31 BC""#),
            (Encoding::Timestamp(6), "1529507596945104", r#""2018-06-20T15:13:16.945104""#),
            (Encoding::Timestamp(3), "-500", r#""1969-12-31T23:59:59.5""#),
            (Encoding::Timestamp(9), "1", r#""1970-01-01T00:00:00.000000001""#),
            (Encoding::Timestamp(6), "9223372036825200000", r#""infinity""#),
            (Encoding::Timestamp(3), "-9223372036832400000", r#""-infinity""#),
            (Encoding::Time(6), "-3020399000000", r#""-838:59:59""#),
            (Encoding::Iso, r#""2017-09-15Z""#, r#""2017-09-15""#),
            (Encoding::Json, r#""{\"a\":\n1.50}""#, r#"{"a": 1.50}"#),
            (Encoding::Bits(Some(10)), r#""BQE=""#, r#""0100000101""#),
            (Encoding::Array(Box::new(Encoding::Date)), "[0,null]", r#"["1970-01-01",null]"#),
        ] {
            assert_eq!(convert(&encoding, json).as_deref(), Some(expected), "{json}");
        }

        assert_eq!(convert(&Encoding::Decimal(2), r#""12.55""#), None);
        assert_eq!(convert(&Encoding::Decimal(i64::MIN), r#""AQ==""#), None);
        assert_eq!(convert(&Encoding::Json, r#""1,\"b\":2""#), None);
    }

    #[test]
    fn recognizes_the_placeholder_in_each_column_type() {
        let hex = data_encoding::HEXLOWER.encode(PLACEHOLDER.as_bytes());
        for json in [
            format!("\"{PLACEHOLDER}\""),
            format!("[\"{PLACEHOLDER}\"]"),
            format!("\"{}\"", BASE64.encode(PLACEHOLDER.as_bytes())),
            format!("\"{hex}\""),
            format!("{:?}", PLACEHOLDER.as_bytes()),
            format!("{{\"{PLACEHOLDER}\":\"{PLACEHOLDER}\"}}"),
        ] {
            assert!(with_value(&json, is_unavailable), "{json}");
        }

        for json in ["[]", "[95]", "null", r#""__debezium""#] {
            assert!(!with_value(json, is_unavailable), "{json}");
        }
    }

    proptest! {
        #[test]
        fn a_decimal_has_the_digits_of_its_integer(number: i128, shift in 0..128_u32) {
            let (number, mut out) = (number >> shift, String::new());
            write_decimal(&number.to_be_bytes(), 0, &mut out).unwrap();
            prop_assert_eq!(out, number.to_string());
        }
    }
}

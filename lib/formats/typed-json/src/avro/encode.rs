//! Writes JSON as a datum.

use crate::ValueError;
use crate::parse::{self, Decimal};
use ndjson::Value;
use serde_json::Value as Json;

use crate::avro::MAX_DEPTH;
use crate::avro::schema::{BytesMeaning, IntegerMeaning, Record, Schema, StringMeaning, Type, TypeId};

/// The number of branches that may be tried in vain for each byte of JSON. Unions of records that contain each
/// other would otherwise take exponential time.
const ATTEMPTS_PER_BYTE: usize = 16;

impl Schema {
    /// Appends the datum for a JSON text to `out`. A missing field gets its default, or else null if it allows
    /// that.
    ///
    /// # Errors
    /// Fails if the JSON does not fit the schema, has a field that the schema lacks, or would lose digits.
    pub fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), ValueError> {
        let mut encoder = Encoder { schema: self, out, attempts_left: (json.len() + 64) * ATTEMPTS_PER_BYTE };
        parse::document(json, |value| encoder.value(self.root, value, 0))
    }
}

fn write_long(value: i64, out: &mut Vec<u8>) {
    let mut zigzag = (value << 1 ^ value >> 63).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag.to_le_bytes()[0] | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag.to_le_bytes()[0]);
}

/// Appends a length or an index, zig-zag encoded.
pub fn write_count(count: usize, out: &mut Vec<u8>) {
    write_long(i64::try_from(count).unwrap_or(i64::MAX), out);
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_count(bytes.len(), out);
    out.extend_from_slice(bytes);
}

struct Encoder<'a> {
    schema: &'a Schema,
    out: &'a mut Vec<u8>,
    attempts_left: usize,
}

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, value: Value, depth: usize) -> Result<(), ValueError> {
        if depth > MAX_DEPTH {
            return Err(ValueError::new(format!("more than {MAX_DEPTH} levels")));
        }

        match &self.schema.types[id] {
            Type::Union(branches) => self.union(branches, value, depth),
            Type::Record(record) => self.record(record, value, depth),
            Type::Array(item_type) => {
                self.block(&parse::items(value)?, |encoder, item| encoder.value(*item_type, *item, depth + 1))
            }
            Type::Map(value_type) => self.block(&parse::fields(value)?, |encoder, (key, value)| {
                write_bytes(key.as_bytes(), encoder.out);
                encoder.value(*value_type, *value, depth + 1).map_err(|error| error.in_field(key))
            }),
            scalar => write_scalar(scalar, value, self.out)
                .ok_or_else(|| ValueError::expected(&describe(scalar), value)),
        }
    }

    fn block<T>(
        &mut self,
        entries: &[T],
        mut write_entry: impl FnMut(&mut Self, &T) -> Result<(), ValueError>,
    ) -> Result<(), ValueError> {
        if !entries.is_empty() {
            write_count(entries.len(), self.out);
        }
        for entry in entries {
            write_entry(self, entry)?;
        }
        self.out.push(0);
        Ok(())
    }

    fn record(&mut self, record: &Record, value: Value, depth: usize) -> Result<(), ValueError> {
        let mut values = vec![Value::Missing; record.fields.len()];
        for (position, (name, value)) in parse::fields(value)?.into_iter().enumerate() {
            let is_in_order = record.fields.get(position).is_some_and(|field| field.name == name);
            let index = if is_in_order { Some(position) } else { record.indexes.get(&*name).copied() };
            values[index.ok_or_else(|| ValueError::new("the schema has no such field").in_field(&name))?] =
                value;
        }

        for (field, value) in record.fields.iter().zip(values) {
            match (value, &field.default) {
                (Value::Missing, Some(default)) => self
                    .default(field.type_id, default, depth)
                    .ok_or_else(|| ValueError::new("its default does not fit its type")),
                (Value::Missing, None) => self
                    .value(field.type_id, Value::Null, depth + 1)
                    .map_err(|_| ValueError::new("it is missing and has no default")),
                _ => self.value(field.type_id, value, depth + 1),
            }
            .map_err(|error| error.in_field(&field.name))?;
        }

        Ok(())
    }

    /// Writes the best branch that holds the value. The error is that of the best branch.
    fn union(&mut self, branches: &[TypeId], value: Value, depth: usize) -> Result<(), ValueError> {
        let start = self.out.len();
        let mut first_error = None;
        for wanted_rank in 0..=MAX_RANK {
            for (index, branch) in branches.iter().enumerate() {
                if rank(&self.schema.types[*branch], value) != Some(wanted_rank) {
                    continue;
                }
                write_count(index, self.out);
                let Err(error) = self.value(*branch, value, depth) else { return Ok(()) };
                self.out.truncate(start);
                self.attempts_left = self.attempts_left.checked_sub(1).ok_or_else(|| error.clone())?;
                first_error.get_or_insert(error);
            }
        }

        Err(first_error.unwrap_or_else(|| {
            let names: Vec<String> = branches.iter().map(|id| describe(&self.schema.types[*id])).collect();
            ValueError::expected(&names.join(" or "), value)
        }))
    }

    /// Writes the default of a field, which has the physical type: a date is a number, and bytes are code points.
    fn default(&mut self, id: TypeId, default: &Json, depth: usize) -> Option<()> {
        if depth >= MAX_DEPTH {
            return None;
        }
        // Each object costs an attempt, because the defaults of records may contain each other.
        if default.is_object() {
            self.attempts_left = self.attempts_left.checked_sub(1)?;
        }

        let code_points =
            |json: &Json| json.as_str()?.chars().map(|c| u8::try_from(c).ok()).collect::<Option<Vec<u8>>>();
        let fits = |written: Option<()>| written.ok_or_else(|| ValueError::new(""));
        match &self.schema.types[id] {
            Type::Union(branches) => {
                let start = self.out.len();
                branches.iter().enumerate().find_map(|(index, branch)| {
                    self.out.truncate(start);
                    write_count(index, self.out);
                    self.default(*branch, default, depth)
                })?;
            }
            Type::Record(record) => {
                for field in &record.fields {
                    let value = default.as_object()?.get(&field.name).or(field.default.as_ref())?;
                    self.default(field.type_id, value, depth + 1)?;
                }
            }
            Type::Array(item_type) => {
                self.block(default.as_array()?, |encoder, item| {
                    fits(encoder.default(*item_type, item, depth + 1))
                })
                .ok()?;
            }
            Type::Map(value_type) => {
                let entries: Vec<_> = default.as_object()?.iter().collect();
                let result = self.block(&entries, |encoder, (key, value)| {
                    write_bytes(key.as_bytes(), encoder.out);
                    fits(encoder.default(*value_type, value, depth + 1))
                });
                result.ok()?;
            }
            Type::Integer { .. } => write_long(default.as_i64()?, self.out),
            Type::String(_) => write_bytes(default.as_str()?.as_bytes(), self.out),
            Type::Bytes { size: None, .. } => write_bytes(&code_points(default)?, self.out),
            Type::Bytes { size: Some(size), .. } => {
                self.out.extend(code_points(default).filter(|bytes| bytes.len() == *size)?);
            }
            Type::VariableDecimal => {
                write_long(default["scale"].as_i64()?, self.out);
                write_bytes(&code_points(&default["value"])?, self.out);
            }
            _ => {
                parse::document(default.to_string().as_bytes(), |value| self.value(id, value, depth)).ok()?;
            }
        }

        Some(())
    }
}

const MAX_RANK: u8 = 3;

/// Returns how well a branch of a union suits the type of a value; zero is best, and `None` is not at all.
fn rank(branch: &Type, value: Value) -> Option<u8> {
    let is_decimal = matches!(
        branch,
        Type::VariableDecimal
            | Type::Bytes { meaning: BytesMeaning::Decimal { .. } | BytesMeaning::BigDecimal, .. }
    );
    match (branch, value) {
        (Type::Null, Value::Null)
        | (Type::Boolean, Value::Bool(_))
        | (Type::Array(_), Value::Array(_))
        | (Type::Record(_), Value::Object(_))
        | (Type::Enum(_), Value::Text(_))
        | (Type::Integer { meaning: IntegerMeaning::Plain, .. }, Value::Number(_)) => Some(0),
        (Type::Null | Type::Array(_) | Type::Record(_), _) | (_, Value::Null) => None,
        (_, Value::Number(_)) if is_decimal => Some(0),
        (Type::Integer { meaning, .. }, Value::Text(text)) if *meaning != IntegerMeaning::Plain => {
            // A time may also be a number of units, which a string branch keeps better.
            Some(if parse::integer(&text.decode()).is_some() { MAX_RANK } else { 0 })
        }
        (Type::Map(_), Value::Object(_))
        | (Type::String(_), Value::Text(_))
        | (Type::Double, Value::Number(_)) => Some(1),
        (Type::Float, Value::Number(_)) | (Type::String(StringMeaning::Json), _) => Some(2),
        (Type::Map(_), _) | (_, Value::Array(_) | Value::Object(_)) => None,
        _ => Some(MAX_RANK),
    }
}

/// Writes a value of a type that contains no other. Returns `None` if it does not fit.
fn write_scalar(scalar: &Type, value: Value, out: &mut Vec<u8>) -> Option<()> {
    match scalar {
        Type::Null => return if value == Value::Null { Some(()) } else { None },
        Type::Boolean => out.push(parse::boolean(value)?.into()),
        Type::Integer { is_long, meaning } => {
            let integer = to_integer(&parse::scalar(value)?, *meaning)?;
            write_long(
                if *is_long { integer.try_into().ok()? } else { i32::try_from(integer).ok()?.into() },
                out,
            );
        }
        Type::Float => out.extend(parse::float::<f32>(&parse::scalar(value)?)?.to_le_bytes()),
        Type::Double => out.extend(parse::float::<f64>(&parse::scalar(value)?)?.to_le_bytes()),
        Type::Bytes { size: None, meaning } => write_bytes(&to_bytes(value, *meaning, None)?, out),
        Type::Bytes { size, meaning } => {
            out.extend(to_bytes(value, *meaning, *size).filter(|bytes| Some(bytes.len()) == *size)?);
        }
        Type::String(StringMeaning::Json) => write_bytes(parse::json_text(value).as_bytes(), out),
        Type::String(StringMeaning::Zoneless(_)) => {
            write_bytes(format!("{}Z", value.text()?.trim_end_matches('Z')).as_bytes(), out);
        }
        Type::String(_) => write_bytes(parse::scalar(value)?.as_bytes(), out),
        Type::Enum(symbols) => write_count(*symbols.indexes.get(&*value.text()?)?, out),
        Type::VariableDecimal => {
            let decimal = Decimal::parse(&parse::scalar(value)?)?;
            write_long(decimal.scale(), out);
            write_bytes(&decimal.unscaled_bytes(), out);
        }
        Type::Array(_) | Type::Map(_) | Type::Union(_) | Type::Record(_) => return None,
    }

    Some(())
}

/// Converts a number, or the text of a date or a time, to the units of the type.
fn to_integer(text: &str, meaning: IntegerMeaning) -> Option<i128> {
    let in_units =
        |nanos: i128, unit_nanos: i128| if nanos % unit_nanos == 0 { Some(nanos / unit_nanos) } else { None };
    let converted = match meaning {
        IntegerMeaning::Plain => None,
        IntegerMeaning::Date => values::time::parse_days(text).map(i128::from),
        IntegerMeaning::Time { unit_nanos } => {
            parse::time(text).and_then(|nanos| in_units(nanos, unit_nanos))
        }
        IntegerMeaning::Timestamp { unit_nanos, .. } => {
            parse::timestamp(text).and_then(|nanos| in_units(nanos, unit_nanos))
        }
    };
    converted.or_else(|| parse::integer(text))
}

fn to_bytes(value: Value, meaning: BytesMeaning, size: Option<usize>) -> Option<Vec<u8>> {
    match meaning {
        BytesMeaning::Plain => parse::bytes(&value.text()?),
        BytesMeaning::Decimal { precision, scale } => {
            let decimal = Decimal::parse(&parse::scalar(value)?)?.with_scale(scale)?;
            if i64::try_from(decimal.precision()).ok()? > precision {
                return None;
            }

            // A type of a fixed size is padded by extending the sign.
            let unscaled = decimal.unscaled_bytes();
            let sign_byte = if unscaled[0] >= 0x80 { 0xff } else { 0 };
            let mut bytes = vec![sign_byte; size.unwrap_or_default().saturating_sub(unscaled.len())];
            bytes.extend(unscaled);
            Some(bytes)
        }
        BytesMeaning::BigDecimal => {
            let decimal = Decimal::parse(&parse::scalar(value)?)?;
            let mut bytes = Vec::new();
            write_bytes(&decimal.unscaled_bytes(), &mut bytes);
            write_long(decimal.scale(), &mut bytes);
            Some(bytes)
        }
        BytesMeaning::Uuid => parse::uuid(&value.text()?).map(Vec::from),
        BytesMeaning::Duration => parse::interval(&value.text()?).map(Vec::from),
        BytesMeaning::Bits(_) => {
            let byte = |bits: &[u8]| u8::from_str_radix(str::from_utf8(bits).ok()?, 2).ok();
            value.text()?.as_bytes().rchunks(8).map(byte).collect()
        }
    }
}

/// Names the values of a type, for an error.
fn describe(described: &Type) -> String {
    let digits = |unit_nanos: &i128| 9 - unit_nanos.ilog10();
    match described {
        Type::Integer { meaning: IntegerMeaning::Time { unit_nanos }, .. } => {
            return format!("a time of day with up to {} fractional digits", digits(unit_nanos));
        }
        Type::Integer { meaning: IntegerMeaning::Timestamp { unit_nanos, .. }, .. } => {
            return format!("a timestamp with up to {} fractional digits", digits(unit_nanos));
        }
        Type::Bytes { meaning: BytesMeaning::Decimal { precision, scale }, .. } => {
            return format!("decimal({precision},{scale})");
        }
        Type::Enum(symbols) => {
            return format!("one of {}", symbols.names[..symbols.names.len().min(20)].join(", "));
        }
        Type::Bytes { meaning: BytesMeaning::Plain, size: Some(size) } => {
            return format!("{size} bytes in Base64");
        }
        Type::Null => "null",
        Type::Boolean => "true or false",
        Type::Integer { meaning: IntegerMeaning::Date, .. } => "a date",
        Type::Integer { is_long: true, .. } => "an integer of 64 bits",
        Type::Integer { .. } => "an integer of 32 bits",
        Type::Float
        | Type::Double
        | Type::VariableDecimal
        | Type::Bytes { meaning: BytesMeaning::BigDecimal, .. } => "a number",
        Type::Bytes { meaning: BytesMeaning::Uuid, .. } => "a UUID",
        Type::Bytes { meaning: BytesMeaning::Duration, .. } => "a duration such as P1M2DT3.5S",
        Type::Bytes { meaning: BytesMeaning::Bits(_), .. } => "a string of 0 and 1",
        Type::Bytes { .. } => "bytes in Base64",
        Type::String(_) => "a string",
        Type::Array(_) => "a list",
        Type::Map(_) | Type::Record(_) | Type::Union(_) => "an object",
    }
    .to_owned()
}

//! Reads a datum as JSON (Avro 1.12, "Binary Encoding").

use crate::{ValueError, write};

use crate::avro::MAX_DEPTH;
use crate::avro::schema::{BytesMeaning, IntegerMeaning, Schema, StringMeaning, Type, TypeId};

/// The maximum length of a datum's JSON. A few bytes can stand for any number of nulls.
const MAX_JSON_BYTES: usize = 64 << 20;

/// The least magnitudes with which Debezium writes PostgreSQL's infinite timestamps and dates.
const INFINITE_TIMESTAMP: u64 = 9_223_372_036_825_200_000;
const INFINITE_DATE: u64 = 2_147_000_000;

impl Schema {
    /// Consumes one datum from `input` and appends its JSON to `out`.
    ///
    /// # Errors
    /// Fails if the bytes do not fit the schema. `out` may then have a part of the JSON.
    pub fn decode(&self, input: &mut &[u8], out: &mut Vec<u8>) -> Result<(), ValueError> {
        Decoder { schema: self, input, max_len: out.len() + MAX_JSON_BYTES, out }.value(self.root, 0)
    }
}

/// Consumes a zig-zag encoded integer.
///
/// # Errors
/// Fails if the input ends, or the integer has more than 64 bits.
#[inline]
pub fn read_long(input: &mut &[u8]) -> Result<i64, ValueError> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = take(input, 1)?[0];
        value |= u64::from(byte & 0x7f) << shift;
        // A clear high bit ends the integer. The tenth byte has room for one bit only.
        if byte < 0x80 && (shift < 63 || byte < 2) {
            return Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
        }
    }
    Err(ValueError::new("an integer has more than 64 bits"))
}

#[inline]
fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], ValueError> {
    input.split_off(..length).ok_or_else(|| ValueError::new("the data ends too early"))
}

fn take_array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], ValueError> {
    take(input, N).map(|bytes| bytes.as_chunks().0[0])
}

#[inline]
fn read_bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], ValueError> {
    let length = usize::try_from(read_long(input)?).map_err(|_| ValueError::new("a length is negative"))?;
    take(input, length)
}

/// Reads an index and returns that one of `choices`.
fn read_choice<'a, T>(input: &mut &[u8], choices: &'a [T], kind: &str) -> Result<&'a T, ValueError> {
    let index = read_long(input)?;
    let choice = usize::try_from(index).ok().and_then(|index| choices.get(index));
    choice.ok_or_else(|| ValueError::new(format!("the schema has no {kind} {index}")))
}

struct Decoder<'a, 'b> {
    schema: &'a Schema,
    input: &'a mut &'b [u8],
    out: &'a mut Vec<u8>,
    max_len: usize,
}

impl Decoder<'_, '_> {
    fn value(&mut self, id: TypeId, depth: usize) -> Result<(), ValueError> {
        if depth > MAX_DEPTH || self.out.len() > self.max_len {
            return Err(ValueError::new(format!(
                "more than {MAX_DEPTH} levels, or more than 64 MiB of JSON"
            )));
        }

        let schema = self.schema;
        let input = &mut *self.input;
        let out = &mut *self.out;
        match &schema.types[id] {
            Type::Null => out.extend_from_slice(b"null"),
            Type::Boolean => match take(input, 1)? {
                [byte @ (0 | 1)] => write::plain(*byte == 1, out),
                _ => return Err(ValueError::new("a boolean is neither 0 nor 1")),
            },
            Type::Integer { is_long, meaning } => match read_long(input)? {
                value if *is_long || i32::try_from(value).is_ok() => write_integer(value, *meaning, out),
                _ => return Err(ValueError::new("an int has more than 32 bits")),
            },
            Type::Float => write::float(f32::from_le_bytes(take_array(input)?), out),
            Type::Double => write::float(f64::from_le_bytes(take_array(input)?), out),
            Type::Bytes { size: Some(size), meaning } => write_bytes(take(input, *size)?, *meaning, out)?,
            Type::Bytes { size: None, meaning } => write_bytes(read_bytes(input)?, *meaning, out)?,
            Type::String(meaning) => match (read_bytes(input)?, meaning) {
                (text, StringMeaning::Json) => write::json(text, out),
                ([text @ .., b'Z'], StringMeaning::Zoneless(_)) | (text, _) => write::text(text, out),
            },
            Type::Enum(symbols) => ndjson::quote(read_choice(input, &symbols.names, "symbol")?, out),
            Type::Union(branches) => {
                let branch = *read_choice(input, branches, "branch")?;
                self.value(branch, depth)?;
            }
            Type::Array(items) => self.blocks(*b"[]", |decoder| decoder.value(*items, depth + 1))?,
            Type::Map(values) => self.blocks(*b"{}", |decoder| {
                let key = str::from_utf8(read_bytes(decoder.input)?)
                    .map_err(|_| ValueError::new("a key is not UTF-8"))?;
                ndjson::quote(key, decoder.out);
                decoder.out.push(b':');
                decoder.value(*values, depth + 1)
            })?,
            Type::Record(record) => {
                out.push(b'{');
                for field in &record.fields {
                    self.out.extend_from_slice(&field.key);
                    self.value(field.type_id, depth + 1).map_err(|error| error.in_field(&field.name))?;
                    self.out.push(b',');
                }
                self.close(b'}');
            }
            Type::VariableDecimal => {
                let scale = read_long(input)?;
                write_decimal(read_bytes(input)?, scale, out)?;
            }
        }

        Ok(())
    }

    /// Reads the blocks of an array or a map.
    fn blocks(
        &mut self,
        [opening, closing]: [u8; 2],
        mut read_entry: impl FnMut(&mut Self) -> Result<(), ValueError>,
    ) -> Result<(), ValueError> {
        self.out.push(opening);
        loop {
            let count = read_long(self.input)?;
            if count == 0 {
                self.close(closing);
                return Ok(());
            }
            if count < 0 {
                // The size of the block in bytes, for readers that skip it.
                read_long(self.input)?;
            }

            for _ in 0..count.unsigned_abs() {
                read_entry(self)?;
                self.out.push(b',');
            }
        }
    }

    /// Replaces the comma after the last entry, if there is one, by the closing bracket.
    fn close(&mut self, bracket: u8) {
        self.out.pop_if(|byte| *byte == b',');
        self.out.push(bracket);
    }
}

fn write_integer(value: i64, meaning: IntegerMeaning, out: &mut Vec<u8>) {
    let infinity: &[u8] = if value > 0 { b"infinity" } else { b"-infinity" };
    match meaning {
        IntegerMeaning::Plain => write::plain(value, out),
        IntegerMeaning::Date => match i32::try_from(value) {
            Ok(days) if value.unsigned_abs() < INFINITE_DATE => write::date(days, out),
            _ => write::text(infinity, out),
        },
        IntegerMeaning::Time { unit_nanos } => write::time(i128::from(value) * unit_nanos, out),
        IntegerMeaning::Timestamp { is_utc: false, .. } if value.unsigned_abs() >= INFINITE_TIMESTAMP => {
            write::text(infinity, out);
        }
        IntegerMeaning::Timestamp { unit_nanos, is_utc } => {
            write::timestamp(i128::from(value) * unit_nanos, is_utc, out);
        }
    }
}

fn write_bytes(mut bytes: &[u8], meaning: BytesMeaning, out: &mut Vec<u8>) -> Result<(), ValueError> {
    match meaning {
        BytesMeaning::Plain => write::bytes(bytes, out),
        BytesMeaning::Decimal { scale, .. } => write_decimal(bytes, scale, out)?,
        BytesMeaning::BigDecimal => write_decimal(read_bytes(&mut bytes)?, read_long(&mut bytes)?, out)?,
        BytesMeaning::Uuid => write::uuid(&take_array(&mut bytes)?, out),
        BytesMeaning::Duration => write::interval(&take_array(&mut bytes)?, out),
        BytesMeaning::Bits(length) => {
            let is_set =
                |index: &usize| bytes.get(index / 8).is_some_and(|byte| byte >> (index % 8) & 1 == 1);
            let length =
                length.unwrap_or_else(|| (0..bytes.len() * 8).rfind(is_set).map_or(1, |last| last + 1));
            out.push(b'"');
            out.extend((0..length).rev().map(|index| b'0' + u8::from(is_set(&index))));
            out.push(b'"');
        }
    }

    Ok(())
}

fn write_decimal(unscaled: &[u8], scale: i64, out: &mut Vec<u8>) -> Result<(), ValueError> {
    write::decimal(unscaled, scale, out).ok_or_else(|| ValueError::new("a decimal has too many digits"))
}

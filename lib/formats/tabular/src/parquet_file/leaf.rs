//! One primitive column of a Parquet file: its levels, its values and their JSON form.

use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type as PhysicalType};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::{
    BoolType, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, FloatType, Int32Type, Int64Type,
    Int96, Int96Type,
};
use parquet::schema::types::{ColumnDescriptor, Type};
use typed_json::{ColumnType, NANOS_PER_DAY, write};

use crate::Error;

const MILLI: i128 = 1_000_000;
const MICRO: i128 = 1000;

/// The meaning of a physical value, from the logical type or the older converted type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    Physical,
    Unsigned,
    Decimal { scale: i32 },
    Date,
    Time { unit_nanos: i128 },
    Timestamp { unit_nanos: i128, is_utc: bool },
    Text,
    Json,
    Uuid,
    Float16,
    Interval,
}

impl Meaning {
    pub(super) fn of(primitive: &Type) -> Self {
        let nanos = |unit: &TimeUnit| match unit {
            TimeUnit::MILLIS => MILLI,
            TimeUnit::MICROS => MICRO,
            TimeUnit::NANOS => 1,
        };

        let info = primitive.get_basic_info();
        match (info.logical_type_ref(), info.converted_type()) {
            (Some(LogicalType::Time(time)), _) => Self::Time { unit_nanos: nanos(&time.unit) },
            (Some(LogicalType::Timestamp(time)), _) => {
                Self::Timestamp { unit_nanos: nanos(&time.unit), is_utc: time.is_adjusted_to_u_t_c }
            }
            (Some(LogicalType::Uuid), _) => Self::Uuid,
            (Some(LogicalType::Float16), _) => Self::Float16,
            (
                _,
                ConvertedType::UINT_8
                | ConvertedType::UINT_16
                | ConvertedType::UINT_32
                | ConvertedType::UINT_64,
            ) => Self::Unsigned,
            (_, ConvertedType::DECIMAL) => Self::Decimal { scale: primitive.get_scale().max(0) },
            (_, ConvertedType::DATE) => Self::Date,
            (_, ConvertedType::TIME_MILLIS) => Self::Time { unit_nanos: MILLI },
            (_, ConvertedType::TIME_MICROS) => Self::Time { unit_nanos: MICRO },
            (_, ConvertedType::TIMESTAMP_MILLIS) => Self::Timestamp { unit_nanos: MILLI, is_utc: true },
            (_, ConvertedType::TIMESTAMP_MICROS) => Self::Timestamp { unit_nanos: MICRO, is_utc: true },
            (_, ConvertedType::UTF8 | ConvertedType::ENUM) => Self::Text,
            (_, ConvertedType::JSON) => Self::Json,
            (_, ConvertedType::INTERVAL) => Self::Interval,
            _ => Self::Physical,
        }
    }

    pub(super) fn column_type(primitive: &Type) -> ColumnType {
        match (Self::of(primitive), primitive.get_physical_type()) {
            (Self::Decimal { scale }, _) => {
                ColumnType::decimal(primitive.get_precision().into(), scale.into())
            }
            (Self::Date, _) => ColumnType::Date,
            (Self::Uuid, _) => ColumnType::Uuid,
            (Self::Timestamp { is_utc: false, .. }, _) => ColumnType::LocalTimestamp,
            (Self::Timestamp { .. }, _) | (_, PhysicalType::INT96) => ColumnType::Timestamp,
            (Self::Json, _) => ColumnType::Json,
            (Self::Unsigned, PhysicalType::INT64) => ColumnType::UNSIGNED_64,
            (Self::Physical | Self::Unsigned, PhysicalType::INT32 | PhysicalType::INT64) => ColumnType::Int,
            (Self::Float16, _) | (_, PhysicalType::FLOAT | PhysicalType::DOUBLE) => ColumnType::Double,
            (_, PhysicalType::BOOLEAN) => ColumnType::Bool,
            _ => ColumnType::Text,
        }
    }

    fn write_integer(self, value: i64, out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Unsigned => write::plain(value.cast_unsigned(), out),
            Self::Decimal { scale } => write::decimal(&value.to_be_bytes(), scale.into(), out)?,
            Self::Date => write::date(value.try_into().ok()?, out),
            Self::Time { unit_nanos } => write::time(i128::from(value) * unit_nanos, out),
            Self::Timestamp { unit_nanos, is_utc } => {
                write::timestamp(i128::from(value) * unit_nanos, is_utc, out);
            }
            _ => write::plain(value, out),
        }

        Some(())
    }

    fn write_bytes(self, value: &[u8], out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Text => write::text(value, out),
            Self::Json => write::json(value, out),
            Self::Decimal { scale } => write::decimal(value, scale.into(), out)?,
            Self::Uuid => write::uuid(value.try_into().ok()?, out),
            Self::Interval => write::interval(value.try_into().ok()?, out),
            Self::Float16 => write::float(widen_float16(u16::from_le_bytes(value.try_into().ok()?)), out),
            _ => write::bytes(value, out),
        }
        Some(())
    }
}

fn widen_float16(bits: u16) -> f64 {
    let exponent = i32::from(bits >> 10 & 0x1f);
    let fraction = f64::from(bits & 0x3ff);
    let magnitude = match exponent {
        0 => fraction * 2_f64.powi(-24),
        31 if fraction == 0.0 => f64::INFINITY,
        31 => f64::NAN,
        _ => (1024.0 + fraction) * 2_f64.powi(exponent - 25),
    };
    if bits >> 15 == 1 { -magnitude } else { magnitude }
}

/// Converts Impala's timestamp, the nanoseconds of a Julian day, to nanoseconds since 1970.
fn int96_nanos(value: &Int96) -> i128 {
    const JULIAN_DAY_OF_1970: i128 = 2_440_588;
    let words = value.data();
    let nanos_of_day = (u64::from(words[1]) << 32 | u64::from(words[0])).cast_signed();
    let nanos =
        (i128::from(words[2].cast_signed()) - JULIAN_DAY_OF_1970) * NANOS_PER_DAY + i128::from(nanos_of_day);
    // Spark counts Julian microseconds in 64 bits, which overflow for its latest timestamps.
    if nanos < i128::from(i64::MIN) * MICRO { nanos + (MICRO << 64) } else { nanos }
}

/// A column reader with the values of the current batch.
struct Batch<T: DataType> {
    reader: ColumnReaderImpl<T>,
    values: Vec<T::T>,
}

impl<T: DataType> Batch<T> {
    fn new(reader: ColumnReaderImpl<T>) -> Self {
        Self { reader, values: Vec::new() }
    }

    fn decode(&mut self, rows: usize, levels: &mut Levels) -> Result<usize, Error> {
        self.values.clear();
        let Levels { definitions, repetitions } = levels;
        Ok(self.reader.read_records(rows, Some(definitions), Some(repetitions), &mut self.values)?.0)
    }
}

enum Values {
    Bool(Batch<BoolType>),
    Int32(Batch<Int32Type>),
    Int64(Batch<Int64Type>),
    Int96(Batch<Int96Type>),
    Float(Batch<FloatType>),
    Double(Batch<DoubleType>),
    Bytes(Batch<ByteArrayType>),
    FixedBytes(Batch<FixedLenByteArrayType>),
}

/// The levels of the current batch. A column has none of a kind whose maximum is zero.
#[derive(Default)]
struct Levels {
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
}

/// A cursor over one column of a row group.
pub(super) struct Leaf {
    meaning: Meaning,
    values: Values,
    levels: Levels,
    next_level: usize,
    next_value: usize,
}

impl Leaf {
    pub(super) fn new(reader: ColumnReader, column: &ColumnDescriptor) -> Self {
        let values = match reader {
            ColumnReader::BoolColumnReader(reader) => Values::Bool(Batch::new(reader)),
            ColumnReader::Int32ColumnReader(reader) => Values::Int32(Batch::new(reader)),
            ColumnReader::Int64ColumnReader(reader) => Values::Int64(Batch::new(reader)),
            ColumnReader::Int96ColumnReader(reader) => Values::Int96(Batch::new(reader)),
            ColumnReader::FloatColumnReader(reader) => Values::Float(Batch::new(reader)),
            ColumnReader::DoubleColumnReader(reader) => Values::Double(Batch::new(reader)),
            ColumnReader::ByteArrayColumnReader(reader) => Values::Bytes(Batch::new(reader)),
            ColumnReader::FixedLenByteArrayColumnReader(reader) => Values::FixedBytes(Batch::new(reader)),
        };

        Self {
            meaning: Meaning::of(column.self_type()),
            values,
            levels: Levels::default(),
            next_level: 0,
            next_value: 0,
        }
    }

    /// Replaces the batch with the next `rows` rows.
    pub(super) fn decode(&mut self, rows: usize) -> Result<(), Error> {
        let levels = &mut self.levels;
        levels.definitions.clear();
        levels.repetitions.clear();
        self.next_level = 0;
        self.next_value = 0;

        let decoded_rows = match &mut self.values {
            Values::Bool(batch) => batch.decode(rows, levels),
            Values::Int32(batch) => batch.decode(rows, levels),
            Values::Int64(batch) => batch.decode(rows, levels),
            Values::Int96(batch) => batch.decode(rows, levels),
            Values::Float(batch) => batch.decode(rows, levels),
            Values::Double(batch) => batch.decode(rows, levels),
            Values::Bytes(batch) => batch.decode(rows, levels),
            Values::FixedBytes(batch) => batch.decode(rows, levels),
        }?;
        if decoded_rows == rows { Ok(()) } else { Err(super::damaged("a column has too few rows")) }
    }

    /// Returns the definition level of the next entry: how many of its optional ancestors exist.
    pub(super) fn definition(&self) -> i16 {
        self.levels.definitions.get(self.next_level).copied().unwrap_or_default()
    }

    /// Returns the repetition level of the next entry: the list that it continues, or zero for a new row.
    pub(super) fn repetition(&self) -> i16 {
        self.levels.repetitions.get(self.next_level).copied().unwrap_or_default()
    }

    /// Skips an entry that has no value.
    pub(super) fn skip(&mut self) {
        self.next_level += 1;
    }

    /// Appends the value of the next entry. Returns `None` if it is missing or invalid.
    pub(super) fn write(&mut self, out: &mut Vec<u8>) -> Option<()> {
        let index = self.next_value;
        let meaning = self.meaning;
        self.next_level += 1;
        self.next_value = index + 1;

        match &self.values {
            Values::Bool(batch) => write::plain(batch.values.get(index)?, out),
            Values::Int32(batch) if meaning == Meaning::Unsigned => {
                write::plain(batch.values.get(index)?.cast_unsigned(), out);
            }
            Values::Int32(batch) => meaning.write_integer((*batch.values.get(index)?).into(), out)?,
            Values::Int64(batch) => meaning.write_integer(*batch.values.get(index)?, out)?,
            Values::Int96(batch) => write::timestamp(int96_nanos(batch.values.get(index)?), true, out),
            Values::Float(batch) => write::float(*batch.values.get(index)?, out),
            Values::Double(batch) => write::float(*batch.values.get(index)?, out),
            Values::Bytes(batch) => meaning.write_bytes(batch.values.get(index)?.data(), out)?,
            Values::FixedBytes(batch) => meaning.write_bytes(batch.values.get(index)?.data(), out)?,
        }

        Some(())
    }
}

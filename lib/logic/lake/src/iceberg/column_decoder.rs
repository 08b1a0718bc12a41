//! Decodes one primitive column of a Parquet row group into cells.

use crate::iceberg_spec::{Literal, Type};
use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::errors::ParquetError;

use super::chunk_bytes::Chunk;
use super::row_ranges::RowRanges;
use super::{FileIo, Result, unsupported};
use crate::cell::Cell;
use crate::iceberg_fields::primitive::{has_text_form, to_cell};

/// The entries that some rows have in one column. A column has no levels of a kind whose maximum is zero.
pub(super) struct Batch {
    /// One cell for each entry.
    pub(super) cells: Vec<Cell<'static>>,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    next: usize,
}

impl Batch {
    pub(super) fn new(cells: Vec<Cell<'static>>, definitions: Vec<i16>, repetitions: Vec<i16>) -> Self {
        Self { cells, definitions, repetitions, next: 0 }
    }

    /// Returns the definition level of the next entry.
    pub(super) fn definition(&self) -> i16 {
        self.definitions.get(self.next).copied().unwrap_or_default()
    }

    /// Returns the repetition level of the next entry; zero after the last one.
    pub(super) fn repetition(&self) -> i16 {
        self.repetitions.get(self.next).copied().unwrap_or_default()
    }

    /// Takes the next entry.
    pub(super) fn take(&mut self) -> Option<Cell<'static>> {
        self.next += 1;
        self.cells.get_mut(self.next - 1).map(|cell| std::mem::replace(cell, Cell::Null))
    }
}

pub(super) struct ColumnDecoder {
    reader: ColumnReader,
    max_definition: i16,
    is_decimal: bool,
    scale_to_micros: i64,
    /// The field's type, if its cells are text although its values are not.
    text_type: Option<Type>,
}

impl ColumnDecoder {
    /// Fetches a chunk. The caller must skip all rows that are not `wanted`.
    pub(super) fn open(io: &FileIo, chunk: Chunk, wanted: &RowRanges, field_type: &Type) -> Result<Self> {
        let uri = chunk.uri;
        let column = chunk.metadata.column_descr_ptr();
        let pages = chunk.fetch(io, wanted)?;

        let unit = match (column.logical_type_ref(), column.converted_type()) {
            (Some(LogicalType::Timestamp(timestamp)), _) => &timestamp.unit,
            (Some(LogicalType::Time(time)), _) => &time.unit,
            (_, ConvertedType::TIMESTAMP_MILLIS | ConvertedType::TIME_MILLIS) => &TimeUnit::MILLIS,
            _ => &TimeUnit::MICROS,
        };
        let scale_to_micros = match unit {
            TimeUnit::MILLIS => 1000,
            TimeUnit::MICROS => 1,
            TimeUnit::NANOS => {
                return Err(unsupported(format!("{uri}: {} has nanoseconds", column.name())).into());
            }
        };

        Ok(Self {
            is_decimal: column.converted_type() == ConvertedType::DECIMAL,
            max_definition: column.max_def_level(),
            scale_to_micros,
            text_type: if has_text_form(field_type) { Some(field_type.clone()) } else { None },
            reader: get_column_reader(column, Box::new(pages)),
        })
    }

    /// Passes over rows. A page that has no other rows is not decompressed.
    pub(super) fn skip(&mut self, rows: usize) -> parquet::errors::Result<()> {
        let skipped_rows = match &mut self.reader {
            ColumnReader::BoolColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::Int32ColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::Int64ColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::Int96ColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::FloatColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::DoubleColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::ByteArrayColumnReader(reader) => reader.skip_records(rows),
            ColumnReader::FixedLenByteArrayColumnReader(reader) => reader.skip_records(rows),
        }?;
        if skipped_rows == rows { Ok(()) } else { Err(invalid_values()) }
    }

    pub(super) fn read(&mut self, rows: usize) -> parquet::errors::Result<Batch> {
        let Self { max_definition, is_decimal, scale_to_micros, .. } = *self;
        let integer = |value: i64| match &self.text_type {
            _ if is_decimal => Some(Cell::Decimal(value.into())),
            Some(text_type) => to_cell(Literal::Long(value.checked_mul(scale_to_micros)?), text_type),
            None => value.checked_mul(scale_to_micros).map(Cell::Int),
        };

        let binary = |bytes: &[u8]| match &self.text_type {
            _ if is_decimal => Literal::unscaled(bytes).map(Cell::Decimal),
            Some(text_type) => to_cell(Literal::Bytes(bytes.to_vec()), text_type),
            None => String::from_utf8(bytes.to_vec()).ok().map(|text| Cell::Text(text.into())),
        };
        match &mut self.reader {
            ColumnReader::BoolColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |flag| Some(Cell::Bool(flag)))
            }
            ColumnReader::Int32ColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |value| integer(value.into()))
            }
            ColumnReader::Int64ColumnReader(reader) => read_batch(reader, rows, max_definition, integer),
            ColumnReader::Int96ColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |time| Some(Cell::Int(time.to_micros())))
            }
            ColumnReader::FloatColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |value| Some(Cell::Double(value.into())))
            }
            ColumnReader::DoubleColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |value| Some(Cell::Double(value)))
            }
            ColumnReader::ByteArrayColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |value| binary(value.data()))
            }
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                read_batch(reader, rows, max_definition, |value| binary(value.data()))
            }
        }
    }
}

fn read_batch<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    rows: usize,
    max_definition: i16,
    to_cell: impl Fn(T::T) -> Option<Cell<'static>>,
) -> parquet::errors::Result<Batch> {
    let mut definitions = Vec::with_capacity(rows);
    let mut repetitions = Vec::new();
    let mut values = Vec::with_capacity(rows);
    let (read_rows, _, entries) =
        reader.read_records(rows, Some(&mut definitions), Some(&mut repetitions), &mut values)?;
    definitions.resize(entries, 0);

    let mut values = values.into_iter();
    let cell = |level: &i16| if *level < max_definition { Some(Cell::Null) } else { to_cell(values.next()?) };
    let cells =
        if read_rows == rows { definitions.iter().map(cell).collect::<Option<Vec<_>>>() } else { None };
    Ok(Batch::new(cells.ok_or_else(invalid_values)?, definitions, repetitions))
}

pub(super) fn invalid_values() -> ParquetError {
    ParquetError::General("a column has missing or invalid values".to_owned())
}

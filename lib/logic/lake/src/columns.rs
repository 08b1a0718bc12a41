//! Buffers rows column by column until they are written as a Parquet row group.

use std::io::Write;
use std::ops::Range;

use bytes::Bytes;
use parquet::basic::{ConvertedType, Type as Physical};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DoubleType, FixedLenByteArray, FixedLenByteArrayType, FloatType,
    Int32Type, Int64Type,
};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::types::Type as Node;

use crate::Result;
use crate::cell::Cell;
use crate::column_chunk::{ChunkFormat, Dictionary, EncodedChunk, Texts, encode_plain, to_u32};

/// The rows of the next row group, stored by column.
#[derive(Debug)]
pub(crate) struct RowGroupBuffer {
    columns: Vec<ColumnBuffer>,
    pub(crate) rows: u64,
    pub(crate) bytes: usize,
}

#[derive(Debug)]
struct ColumnBuffer {
    values: ColumnValues,
    /// Parquet definition levels. In a top-level column, they are 1 for a value and 0 for a null.
    definition_levels: Vec<i16>,
    /// Parquet repetition levels; `None` for a top-level column.
    repetition_levels: Option<Vec<i16>>,
    /// Whether an earlier row group had too many different values for a dictionary.
    has_many_values: bool,
}

#[derive(Debug)]
enum ColumnValues {
    Bool(Vec<bool>),
    Int64(Vec<i64>),
    Int32(Vec<i32>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    Int128(Vec<i128>),
    Text { text: String, ends: Vec<u32> },
    Bytes { bytes: Vec<u8>, ends: Vec<u32> },
}

impl RowGroupBuffer {
    /// Creates a buffer for each primitive column of a Parquet schema.
    pub(crate) fn new(parquet_schema: &Node) -> Self {
        let mut buffer = Self { columns: Vec::new(), rows: 0, bytes: 0 };
        buffer.add_columns(parquet_schema, false);
        buffer
    }

    fn add_columns(&mut self, group: &Node, is_nested: bool) {
        for field in group.get_fields() {
            if field.is_group() {
                self.add_columns(field, true);
                continue;
            }
            self.columns.push(ColumnBuffer {
                values: ColumnValues::for_field(field),
                definition_levels: Vec::new(),
                repetition_levels: is_nested.then(Vec::new),
                has_many_values: false,
            });
        }
    }

    /// Appends an entry with its definition and repetition level to one column. The caller counts the rows.
    pub(crate) fn push_cell(&mut self, column: usize, (definition, repetition): (i16, i16), cell: &Cell) {
        let column = &mut self.columns[column];
        column.definition_levels.push(definition);
        if let Some(levels) = &mut column.repetition_levels {
            levels.push(repetition);
        }
        self.bytes += 4 + column.values.push(cell);
    }

    /// Appends an entry like [`Self::push_cell`], to a column of bytes.
    pub(crate) fn push_bytes(&mut self, column: usize, levels: (i16, i16), value: &[u8]) {
        self.push_cell(column, levels, &Cell::Null);
        if let ColumnValues::Bytes { bytes, ends } = &mut self.columns[column].values {
            bytes.extend_from_slice(value);
            ends.push(to_u32(bytes.len()));
            self.bytes += 8 + value.len();
        }
    }

    /// Appends a row with one cell for each column. The schema must have neither groups nor bytes.
    #[inline]
    pub(crate) fn push(&mut self, cells: &[Cell]) {
        let push_cell = |(column, cell): (&mut ColumnBuffer, &Cell)| {
            column.definition_levels.push(i16::from(!matches!(cell, Cell::Null)));
            2 + column.values.push(cell)
        };
        self.bytes += self.columns.iter_mut().zip(cells).map(push_cell).sum::<usize>();
        self.rows += 1;
    }

    /// Writes all rows as one row group and clears the buffer.
    pub(crate) fn write<W: Write + Send>(&mut self, file_writer: &mut SerializedFileWriter<W>) -> Result<()> {
        let descriptors = file_writer.schema_descr().columns().iter();
        let formats: Vec<_> =
            descriptors.map(|column| ChunkFormat::new(column, file_writer.properties())).collect();
        let mut group = file_writer.next_row_group()?;
        for (column, format) in self.columns.iter_mut().zip(formats) {
            if let Some((pages, description)) = column.encode(format)? {
                group.append_column(&pages, description)?;
            } else if let Some(writer) = group.next_column()? {
                column.write(writer)?;
            }
            column.definition_levels.clear();
            column.repetition_levels.iter_mut().for_each(Vec::clear);
            column.values.clear();
        }

        group.close()?;
        self.rows = 0;
        self.bytes = 0;
        Ok(())
    }

    /// Frees the memory that written texts have left.
    pub(crate) fn shrink_texts(&mut self) {
        for column in &mut self.columns {
            if let ColumnValues::Text { text, .. } = &mut column.values {
                text.shrink_to_fit();
            }
        }
    }
}

impl ColumnBuffer {
    /// Encodes a top-level column of integers or texts. Returns `None` for a column that is left to [`Self::write`].
    fn encode(&mut self, format: ChunkFormat) -> Result<Option<EncodedChunk>> {
        let levels = &self.definition_levels;
        if self.repetition_levels.is_some() {
            return Ok(None);
        }

        let may_have_dictionary = !self.has_many_values && !format.has_column_index;
        let (plain_chunk, value_count) = match &self.values {
            ColumnValues::Int64(values) => {
                if may_have_dictionary
                    && !values.is_sorted_by(|earlier, later| earlier < later)
                    && let Some(dictionary) = Dictionary::from_integers(values)
                {
                    return Ok(Some(dictionary.encode(format, levels)?));
                }
                (encode_plain(values.iter().copied(), 8 * values.len(), format, levels)?, values.len())
            }
            ColumnValues::Text { text, ends } => {
                let values = Texts::new(text, ends);
                if may_have_dictionary && let Some(dictionary) = Dictionary::new(values.clone()) {
                    return Ok(Some(dictionary.encode(format, levels)?));
                }
                (encode_plain(values, text.len(), format, levels)?, ends.len())
            }
            _ => return Ok(None),
        };
        self.has_many_values |= value_count > 1 << 16;
        Ok(plain_chunk)
    }

    fn write(&mut self, mut writer: SerializedColumnWriter) -> Result<()> {
        let levels = Some(&*self.definition_levels);
        let repetitions = self.repetition_levels.as_deref();
        match &mut self.values {
            ColumnValues::Bool(values) => writer.typed::<BoolType>().write_batch(values, levels, repetitions),
            ColumnValues::Int64(values) => {
                writer.typed::<Int64Type>().write_batch(values, levels, repetitions)
            }
            ColumnValues::Int32(values) => {
                writer.typed::<Int32Type>().write_batch(values, levels, repetitions)
            }
            ColumnValues::Float(values) => {
                writer.typed::<FloatType>().write_batch(values, levels, repetitions)
            }
            ColumnValues::Double(values) => {
                writer.typed::<DoubleType>().write_batch(values, levels, repetitions)
            }
            ColumnValues::Int128(values) => {
                let writer = writer.typed::<FixedLenByteArrayType>();
                let length = usize::try_from(writer.get_descriptor().type_length()).unwrap_or(16);
                let buffer: Bytes = values.iter().flat_map(|value| value.to_be_bytes()).collect();
                let to_fixed_bytes =
                    |end: usize| FixedLenByteArray::from(ByteArray::from(buffer.slice(end - length..end)));
                let values: Vec<_> = (16..=buffer.len()).step_by(16).map(to_fixed_bytes).collect();
                writer.write_batch(&values, levels, repetitions)
            }
            ColumnValues::Text { text, ends } => {
                let buffer = Bytes::from(std::mem::take(text));
                let values: Vec<_> = ranges(ends).map(|range| ByteArray::from(buffer.slice(range))).collect();
                writer.typed::<ByteArrayType>().write_batch(&values, levels, repetitions)
            }
            ColumnValues::Bytes { bytes, ends } => {
                let buffer = Bytes::from(std::mem::take(bytes));
                let values = ranges(ends).map(|range| ByteArray::from(buffer.slice(range)));
                if let ColumnWriter::FixedLenByteArrayColumnWriter(writer) = writer.untyped() {
                    writer.write_batch(
                        &values.map(FixedLenByteArray::from).collect::<Vec<_>>(),
                        levels,
                        repetitions,
                    )
                } else {
                    writer.typed::<ByteArrayType>().write_batch(
                        &values.collect::<Vec<_>>(),
                        levels,
                        repetitions,
                    )
                }
            }
        }?;
        Ok(writer.close()?)
    }
}

/// Returns the adjacent ranges that have these ends.
fn ranges(ends: &[u32]) -> impl Iterator<Item = Range<usize>> {
    let mut start = 0;
    ends.iter().map(|end| *end as usize).map(move |end| std::mem::replace(&mut start, end)..end)
}

impl ColumnValues {
    fn for_field(field: &Node) -> Self {
        let annotation = field.get_basic_info().converted_type();
        match field.get_physical_type() {
            Physical::BOOLEAN => Self::Bool(Vec::new()),
            Physical::INT32 => Self::Int32(Vec::new()),
            Physical::INT64 | Physical::INT96 => Self::Int64(Vec::new()),
            Physical::FLOAT => Self::Float(Vec::new()),
            Physical::DOUBLE => Self::Double(Vec::new()),
            _ if annotation == ConvertedType::DECIMAL => Self::Int128(Vec::new()),
            _ if annotation == ConvertedType::UTF8 => Self::Text { text: String::new(), ends: Vec::new() },
            Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY => {
                Self::Bytes { bytes: Vec::new(), ends: Vec::new() }
            }
        }
    }

    /// Appends a cell unless it is null, and returns the number of bytes added.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a call costs as much as the work")]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "Cell::from_json checked that the cell fits its column"
    )]
    fn push(&mut self, cell: &Cell) -> usize {
        match (self, cell) {
            (Self::Bool(values), Cell::Bool(value)) => {
                values.push(*value);
                1
            }
            (Self::Int64(values), Cell::Int(value)) => {
                values.push(*value);
                8
            }
            (Self::Int64(values), Cell::Decimal(value)) => {
                values.push(*value as i64);
                8
            }
            (Self::Int32(values), Cell::Int(value)) => {
                values.push(*value as i32);
                4
            }
            (Self::Int32(values), Cell::Decimal(value)) => {
                values.push(*value as i32);
                4
            }
            (Self::Float(values), Cell::Double(value)) => {
                values.push(*value as f32);
                4
            }
            (Self::Double(values), Cell::Double(value)) => {
                values.push(*value);
                8
            }
            (Self::Int128(values), Cell::Decimal(value)) => {
                values.push(*value);
                16
            }
            (Self::Text { text, ends }, Cell::Text(value)) => {
                text.push_str(value);
                ends.push(to_u32(text.len()));
                8 + value.len()
            }
            _ => 0,
        }
    }

    fn clear(&mut self) {
        match self {
            Self::Bool(values) => values.clear(),
            Self::Int64(values) => values.clear(),
            Self::Int32(values) => values.clear(),
            Self::Float(values) => values.clear(),
            Self::Double(values) => values.clear(),
            Self::Int128(values) => values.clear(),
            Self::Text { text, ends } => {
                text.clear();
                ends.clear();
            }
            Self::Bytes { bytes, ends } => {
                bytes.clear();
                ends.clear();
            }
        }
    }
}

//! Buffers rows column by column until they are written as a Parquet row group.

use std::io::Write;
use std::ops::Range;

use bytes::Bytes;
use parquet::basic::Type as Physical;
use parquet::column::writer::ColumnCloseResult;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DoubleType, FixedLenByteArray, FixedLenByteArrayType, FloatType,
    Int32Type, Int64Type,
};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::types::{ColumnDescPtr, Type as Node};

use crate::Result;
use crate::cell::Cell;
use crate::dictionary::Dictionary;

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
    /// Parquet definition levels: 1 for a value, 0 for a null.
    definition_levels: Vec<i16>,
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
    Text { text: String, ends: Vec<usize> },
}

impl RowGroupBuffer {
    /// Creates a buffer for a Parquet schema without nested fields.
    pub(crate) fn new(parquet_schema: &Node) -> Self {
        let column = |field: &Node| ColumnBuffer {
            values: ColumnValues::for_field(field),
            definition_levels: Vec::new(),
            has_many_values: false,
        };
        Self {
            columns: parquet_schema.get_fields().iter().map(|field| column(field)).collect(),
            rows: 0,
            bytes: 0,
        }
    }

    /// Appends a row with one cell for each column.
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
        let descriptors = file_writer.schema_descr().columns().to_vec();
        let mut group = file_writer.next_row_group()?;
        for (column, descriptor) in self.columns.iter_mut().zip(descriptors) {
            if let Some((pages, description)) = column.encode_with_dictionary(descriptor)? {
                group.append_column(&pages, description)?;
            } else if let Some(writer) = group.next_column()? {
                column.write(writer)?;
            }
            column.definition_levels.clear();
            column.values.clear();
        }
        group.close()?;
        (self.rows, self.bytes) = (0, 0);
        Ok(())
    }
}

impl ColumnBuffer {
    /// Encodes a column of integers or texts whose values repeat.
    fn encode_with_dictionary(
        &mut self,
        descriptor: ColumnDescPtr,
    ) -> Result<Option<(Bytes, ColumnCloseResult)>> {
        let levels = &self.definition_levels;
        let chunk = match &self.values {
            _ if self.has_many_values => None,
            ColumnValues::Int64(values) if !values.is_sorted_by(|earlier, later| earlier < later) => {
                Dictionary::new(values.iter().copied())
                    .map(|dictionary| dictionary.encode(descriptor, levels))
            }
            ColumnValues::Text { text, ends } => Dictionary::new(ranges(ends).map(|range| &text[range]))
                .map(|dictionary| dictionary.encode(descriptor, levels)),
            _ => None,
        };
        self.has_many_values |=
            chunk.is_none() && levels.iter().filter(|level| **level > 0).count() > 1 << 16;
        Ok(chunk.transpose()?)
    }

    fn write(&mut self, mut writer: SerializedColumnWriter) -> Result<()> {
        let levels = Some(&*self.definition_levels);
        match &mut self.values {
            ColumnValues::Bool(values) => writer.typed::<BoolType>().write_batch(values, levels, None),
            ColumnValues::Int64(values) => writer.typed::<Int64Type>().write_batch(values, levels, None),
            ColumnValues::Int32(values) => writer.typed::<Int32Type>().write_batch(values, levels, None),
            ColumnValues::Float(values) => writer.typed::<FloatType>().write_batch(values, levels, None),
            ColumnValues::Double(values) => writer.typed::<DoubleType>().write_batch(values, levels, None),
            ColumnValues::Int128(values) => {
                let writer = writer.typed::<FixedLenByteArrayType>();
                let length = usize::try_from(writer.get_descriptor().type_length()).unwrap_or(16);
                let buffer: Bytes = values.iter().flat_map(|value| value.to_be_bytes()).collect();
                let to_fixed_bytes =
                    |end: usize| FixedLenByteArray::from(ByteArray::from(buffer.slice(end - length..end)));
                let values: Vec<_> = (16..=buffer.len()).step_by(16).map(to_fixed_bytes).collect();
                writer.write_batch(&values, levels, None)
            }
            ColumnValues::Text { text, ends } => {
                let buffer = Bytes::from(std::mem::take(text));
                let values: Vec<_> = ranges(ends).map(|range| ByteArray::from(buffer.slice(range))).collect();
                writer.typed::<ByteArrayType>().write_batch(&values, levels, None)
            }
        }?;
        Ok(writer.close()?)
    }
}

/// Returns the adjacent ranges that have these ends.
fn ranges(ends: &[usize]) -> impl ExactSizeIterator<Item = Range<usize>> {
    let mut start = 0;
    ends.iter().map(move |end| std::mem::replace(&mut start, *end)..*end)
}

impl ColumnValues {
    fn for_field(field: &Node) -> Self {
        match field.get_physical_type() {
            Physical::BOOLEAN => Self::Bool(Vec::new()),
            Physical::INT32 => Self::Int32(Vec::new()),
            Physical::INT64 | Physical::INT96 => Self::Int64(Vec::new()),
            Physical::FLOAT => Self::Float(Vec::new()),
            Physical::DOUBLE => Self::Double(Vec::new()),
            Physical::FIXED_LEN_BYTE_ARRAY => Self::Int128(Vec::new()),
            Physical::BYTE_ARRAY => Self::Text { text: String::new(), ends: Vec::new() },
        }
    }

    /// Appends a cell unless it is null, and returns the number of bytes added.
    #[inline]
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
                ends.push(text.len());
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
        }
    }
}

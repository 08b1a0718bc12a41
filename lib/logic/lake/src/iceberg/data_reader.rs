//! Reads the rows of a Parquet file, finding its columns by field ID.

use std::io::Cursor;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use iceberg_spec::{DataFile, Field, Literal, TableMetadata, Transform};
use parquet::basic::{LogicalType, TimeUnit};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::schema::types::ColumnDescriptor;

use super::{FileIo, Result, corrupt, unsupported};
use crate::cell::Cell;

/// The number of rows that are decoded at a time.
const BATCH_ROWS: usize = 2048;

/// An open data or delete file.
pub(super) struct DataReader<'a> {
    io: &'a FileIo,
    file: &'a DataFile,
    footer: ParquetMetaData,
}

impl<'a> DataReader<'a> {
    pub(super) fn check_format(file: &DataFile) -> Result<()> {
        if file.file_format.eq_ignore_ascii_case("parquet") && file.key_metadata.is_none() {
            return Ok(());
        }
        Err(unsupported(format!("{}: only Parquet files without encryption are supported", file.file_path))
            .into())
    }

    /// Reads the footer, and checks the row count.
    pub(super) fn open(io: &'a FileIo, file: &'a DataFile) -> Result<Self> {
        Self::check_format(file)?;
        let (uri, size) = (&file.file_path, file.file_size_in_bytes);
        let read_footer = |length: u64| -> Result<_> {
            Ok(crate::check::parse_footer(&io.read_range(uri, size.saturating_sub(length)..size)?))
        };
        let footer = match read_footer(64 << 10)? {
            Err(Some(length)) if length <= size => read_footer(length)?,
            footer => footer,
        };
        let reader = Self {
            io,
            file,
            footer: footer
                .map_err(|_| corrupt(uri, "not a Parquet file of the size that its manifest says"))?,
        };
        match reader.row_group_sizes().into_iter().fold(0, u64::saturating_add) {
            rows if rows == file.record_count => Ok(reader),
            rows => Err(corrupt(uri, format!("it has {rows} rows, not {}", file.record_count))),
        }
    }

    fn row_group_sizes(&self) -> Vec<u64> {
        self.footer.row_groups().iter().map(|group| group.num_rows().cast_unsigned()).collect()
    }

    /// Returns the index of the top-level column with this field ID.
    pub(super) fn column_with_id(&self, field_id: i32) -> Option<usize> {
        self.find_column(|column| {
            let info = column.self_type().get_basic_info();
            info.has_id() && info.id() == field_id
        })
    }

    fn find_column(&self, is_match: impl Fn(&ColumnDescriptor) -> bool) -> Option<usize> {
        let columns = self.footer.file_metadata().schema_descr().columns();
        columns.iter().position(|column| {
            column.path().parts().len() == 1 && column.max_rep_level() == 0 && is_match(column)
        })
    }

    /// Returns the index of a field's column; `None` if all its values are null.
    pub(super) fn column(&self, field: &Field, metadata: &TableMetadata) -> Result<Option<usize>> {
        let index = self.column_with_id(field.id).or_else(|| {
            let names = metadata.mapped_names(field.id);
            self.find_column(|column| {
                !column.self_type().get_basic_info().has_id()
                    && names.iter().any(|name| name == column.name())
            })
        });
        // A file that was imported from a Hive table has its partition columns only in its manifest.
        let partition = metadata
            .spec(self.file.spec_id)
            .into_iter()
            .flat_map(|spec| &spec.fields)
            .zip(&self.file.partition);
        let mut identities = partition.filter(|(source, _)| source.transform == Transform::Identity);
        if index.is_none()
            && identities.any(|(source, value)| source.source_id == field.id && value.is_some())
        {
            let reason = format!("{} lacks its partition column {}", self.file.file_path, field.name);
            return Err(unsupported(reason).hint("rewrite the imported files with Spark or Trino").into());
        }
        Ok(index)
    }

    /// Passes each row's position and cells to `on_row`. Row groups for whose positions `is_wanted` is false
    /// are skipped. A column that is `None` is null.
    pub(super) fn for_each_row(
        &self,
        columns: &[Option<usize>],
        is_wanted: impl Fn(Range<u64>) -> bool,
        mut on_row: impl FnMut(u64, &mut [Cell<'static>]) -> Result<()>,
    ) -> Result<()> {
        let invalid = |error: ParquetError| corrupt(&self.file.file_path, error);
        let (mut position, mut row) = (0, vec![Cell::Null; columns.len()]);
        for (group, rows) in self.footer.row_groups().iter().zip(self.row_group_sizes()) {
            let end = position + rows;
            if !is_wanted(position..end) {
                position = end;
                continue;
            }
            let open = |index: &Option<usize>| {
                index.map(|index| self.open_chunk(group.column(index), rows)).transpose()
            };
            let mut decoders = columns.iter().map(open).collect::<Result<Vec<_>>>()?;
            while position < end {
                let count = usize::try_from(end - position).map_or(BATCH_ROWS, |left| left.min(BATCH_ROWS));
                let read = |decoder: &mut Option<Decoder>| match decoder {
                    Some(decoder) => decoder.read(count).map(Vec::into_iter),
                    None => Ok(Vec::new().into_iter()),
                };
                let mut batches = decoders
                    .iter_mut()
                    .map(read)
                    .collect::<parquet::errors::Result<Vec<_>>>()
                    .map_err(invalid)?;
                for _ in 0..count {
                    for (cell, batch) in row.iter_mut().zip(&mut batches) {
                        *cell = batch.next().unwrap_or(Cell::Null);
                    }
                    on_row(position, &mut row)?;
                    position += 1;
                }
            }
        }
        Ok(())
    }

    fn open_chunk(&self, chunk: &ColumnChunkMetaData, rows: u64) -> Result<Decoder> {
        let uri = &self.file.file_path;
        let start = u64::try_from(chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset()));
        let (Ok(start), Ok(length)) = (start, u64::try_from(chunk.compressed_size())) else {
            return Err(corrupt(uri, "a column chunk has a negative offset or size"));
        };
        let bytes = Chunk { start, bytes: self.io.read_range(uri, start..start + length)?.into() };
        let pages = SerializedPageReader::new(
            Arc::new(bytes),
            chunk,
            usize::try_from(rows).unwrap_or(usize::MAX),
            None,
        )
        .map_err(|error| corrupt(uri, error))?;
        let column = chunk.column_descr_ptr();
        let scale_to_micros = match column.logical_type_ref() {
            Some(LogicalType::Timestamp(timestamp)) => match timestamp.unit {
                TimeUnit::MILLIS => 1000,
                TimeUnit::MICROS => 1,
                TimeUnit::NANOS => {
                    return Err(unsupported(format!("{uri}: {} has nanoseconds", column.name())).into());
                }
            },
            _ => 1,
        };
        Ok(Decoder {
            is_decimal: column.converted_type() == parquet::basic::ConvertedType::DECIMAL,
            is_optional: column.max_def_level() > 0,
            scale_to_micros,
            reader: get_column_reader(column, Box::new(pages)),
        })
    }
}

/// Decodes one column chunk.
struct Decoder {
    reader: ColumnReader,
    is_optional: bool,
    is_decimal: bool,
    scale_to_micros: i64,
}

impl Decoder {
    fn read(&mut self, count: usize) -> parquet::errors::Result<Vec<Cell<'static>>> {
        let Self { is_optional, is_decimal, scale_to_micros, .. } = *self;
        let integer = |value: i64| {
            if is_decimal {
                Some(Cell::Decimal(value.into()))
            } else {
                value.checked_mul(scale_to_micros).map(Cell::Int)
            }
        };
        let binary = |bytes: &[u8]| {
            if is_decimal {
                Literal::unscaled(bytes).map(Cell::Decimal)
            } else {
                String::from_utf8(bytes.to_vec()).ok().map(|text| Cell::Text(text.into()))
            }
        };
        match &mut self.reader {
            ColumnReader::BoolColumnReader(reader) => {
                read_cells(reader, count, is_optional, |flag| Some(Cell::Bool(flag)))
            }
            ColumnReader::Int32ColumnReader(reader) => {
                read_cells(reader, count, is_optional, |value| integer(value.into()))
            }
            ColumnReader::Int64ColumnReader(reader) => read_cells(reader, count, is_optional, integer),
            ColumnReader::Int96ColumnReader(reader) => {
                read_cells(reader, count, is_optional, |time| Some(Cell::Int(time.to_micros())))
            }
            ColumnReader::FloatColumnReader(reader) => {
                read_cells(reader, count, is_optional, |value| Some(Cell::Double(value.into())))
            }
            ColumnReader::DoubleColumnReader(reader) => {
                read_cells(reader, count, is_optional, |value| Some(Cell::Double(value)))
            }
            ColumnReader::ByteArrayColumnReader(reader) => {
                read_cells(reader, count, is_optional, |value| binary(value.data()))
            }
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                read_cells(reader, count, is_optional, |value| binary(value.data()))
            }
        }
    }
}

fn read_cells<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    count: usize,
    is_optional: bool,
    to_cell: impl Fn(T::T) -> Option<Cell<'static>>,
) -> parquet::errors::Result<Vec<Cell<'static>>> {
    let (mut levels, mut values) = (Vec::with_capacity(count), Vec::with_capacity(count));
    let (rows, _, _) = reader.read_records(count, is_optional.then_some(&mut levels), None, &mut values)?;
    levels.resize(rows, 1);
    let mut values = values.into_iter();
    let cells =
        levels.iter().map(|level| if *level == 0 { Some(Cell::Null) } else { to_cell(values.next()?) });
    let cells = cells.collect::<Option<Vec<_>>>().filter(|cells| cells.len() == count);
    cells.ok_or_else(|| ParquetError::General("a column has missing or invalid values".to_owned()))
}

/// The bytes of one column chunk, addressed by their offsets in the file.
struct Chunk {
    start: u64,
    bytes: Bytes,
}

impl Length for Chunk {
    fn len(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }
}

impl ChunkReader for Chunk {
    type T = Cursor<Bytes>;

    fn get_read(&self, start: u64) -> parquet::errors::Result<Self::T> {
        let length = usize::try_from(self.len().saturating_sub(start))?;
        self.get_bytes(start, length).map(Cursor::new)
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        let offset = start.checked_sub(self.start);
        self.bytes.get_bytes(
            offset.ok_or_else(|| ParquetError::General("a page precedes its column chunk".to_owned()))?,
            length,
        )
    }
}

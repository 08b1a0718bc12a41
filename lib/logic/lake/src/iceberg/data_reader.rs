//! Reads the rows of a Parquet file, finding its columns by field ID.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

use crate::iceberg_spec::{DataFile, Field, Literal, NameMapping, TableMetadata, Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::ParquetMetaData;

use super::assemble::{Assembler, FileField};
use super::column_decoder::{ColumnDecoder, invalid_values};
use super::data_writer::value_range;
use super::{FileIo, Result, corrupt, unsupported};
use crate::cell::Cell;
use crate::iceberg_fields::primitive::to_cell;

/// The number of rows that are decoded at a time.
const BATCH_ROWS: usize = 2048;

/// An open data or delete file.
pub(super) struct DataReader<'a> {
    io: &'a FileIo,
    file: &'a DataFile,
    footer: ParquetMetaData,
    /// The fields that were looked up. Callers refer to them by their index.
    sources: RefCell<Vec<Rc<Source>>>,
}

/// The origin of a field's cells.
enum Source {
    /// A partition value.
    Constant(Cell<'static>),
    /// The index of a column, and the type of its values.
    Primitive((usize, Type)),
    Nested(Assembler),
}

impl Source {
    fn columns(&self) -> &[(usize, Type)] {
        match self {
            Self::Constant(_) => &[],
            Self::Primitive(column) => std::slice::from_ref(column),
            Self::Nested(assembler) => &assembler.columns,
        }
    }

    /// Returns the cells of the next `rows` rows. There is a decoder for each of the source's columns.
    fn read(
        &self,
        decoders: &mut [ColumnDecoder],
        rows: usize,
    ) -> parquet::errors::Result<Vec<Cell<'static>>> {
        let assembler = match self {
            Self::Constant(cell) => return Ok(vec![cell.clone(); rows]),
            Self::Primitive(_) => return Ok(decoders[0].read(rows)?.cells),
            Self::Nested(assembler) => assembler,
        };

        let batches = decoders.iter_mut().map(|decoder| decoder.read(rows));
        let mut batches = batches.collect::<parquet::errors::Result<Vec<_>>>()?;
        let mut json = Vec::new();
        let assemble = |_| {
            json.clear();
            assembler.write(&mut batches, &mut json)?;
            Some(if json == b"null" {
                Cell::Null
            } else {
                Cell::Text(str::from_utf8(&json).ok()?.to_owned().into())
            })
        };
        (0..rows).map(assemble).collect::<Option<_>>().ok_or_else(invalid_values)
    }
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
        let uri = &file.file_path;
        let size = file.file_size_in_bytes;
        let read_footer = |length: u64| -> Result<_> {
            Ok(crate::footer::parse_footer(&io.read_range(uri, size.saturating_sub(length)..size)?))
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
            sources: RefCell::default(),
        };
        match reader.row_group_sizes().into_iter().fold(0, u64::saturating_add) {
            rows if rows == file.record_count => Ok(reader),
            rows => Err(corrupt(uri, format!("it has {rows} rows, not {}", file.record_count))),
        }
    }

    fn row_group_sizes(&self) -> Vec<u64> {
        self.footer.row_groups().iter().map(|group| group.num_rows().cast_unsigned()).collect()
    }

    fn root(&self) -> FileField<'_> {
        FileField::root(self.footer.file_metadata().schema())
    }

    fn add_source(&self, source: Source) -> usize {
        let mut sources = self.sources.borrow_mut();
        sources.push(Rc::new(source));
        sources.len() - 1
    }

    /// Returns the handle of the top-level column of numbers or strings that has this field ID.
    pub(super) fn column_with_id(&self, field_id: i32) -> Option<usize> {
        let stored = self.root().child_for(field_id, &NameMapping::default())?;
        let is_flat = stored.node.is_primitive() && !stored.is_repeated();
        if !is_flat {
            return None;
        }
        Some(self.add_source(Source::Primitive((stored.column, Type::String))))
    }

    /// Returns the handle by which [`Self::for_each_row`] reads a top-level field; `None` if all its values
    /// are null.
    pub(super) fn column(&self, field: &Field, metadata: &TableMetadata) -> Result<Option<usize>> {
        let mapping = NameMapping::new(metadata);
        let source = match self.root().child_for(field.id, &mapping) {
            Some(stored) if field.field_type.is_nested() => {
                Assembler::new(field, stored, &mapping).map(Source::Nested)
            }
            Some(stored) => {
                if stored.node.is_primitive() && !stored.is_repeated() {
                    Some(Source::Primitive((stored.column, field.field_type.clone())))
                } else {
                    None
                }
            }
            None => match self.file.identity_value(field.id, metadata) {
                Some(value) => to_cell(value.clone(), &field.field_type).map(Source::Constant),
                None => return Ok(None),
            },
        };
        let reason = || format!("its column {} is not the table's {}", field.name, field.field_type);
        Ok(Some(self.add_source(source.ok_or_else(|| corrupt(&self.file.file_path, reason()))?)))
    }

    /// Returns the first position of each row group for whose lowest and highest value in a column `is_excluded`.
    pub(super) fn excluded_groups(
        &self,
        handle: usize,
        is_excluded: impl Fn(&Literal, &Literal) -> bool,
    ) -> Vec<u64> {
        let source = Rc::clone(&self.sources.borrow()[handle]);
        // Other writers may store the other types in another unit.
        let Source::Primitive((
            column,
            field_type @ (Type::Int | Type::Long | Type::String | Type::Uuid | Type::Date),
        )) = &*source
        else {
            return Vec::new();
        };

        let mut position = 0;
        let mut excluded = Vec::new();
        for group in self.footer.row_groups().iter().filter(|group| group.num_rows() > 0) {
            let statistics =
                group.column(*column).statistics().filter(|statistics| !statistics.is_min_max_deprecated());
            if statistics
                .and_then(|statistics| value_range(statistics, field_type))
                .is_some_and(|(min, max)| min <= max && is_excluded(&min, &max))
            {
                excluded.push(position);
            }
            position += group.num_rows().cast_unsigned();
        }

        excluded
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
        let sources: Vec<_> = columns
            .iter()
            .map(|handle| handle.map(|index| Rc::clone(&self.sources.borrow()[index])))
            .collect();
        let mut position = 0;
        let mut row = vec![Cell::Null; columns.len()];

        for (group, rows) in self.footer.row_groups().iter().zip(self.row_group_sizes()) {
            let end = position + rows;
            if !is_wanted(position..end) {
                position = end;
                continue;
            }

            let open_column = |(index, field_type): &(usize, Type)| {
                ColumnDecoder::open(self.io, &self.file.file_path, group.column(*index), rows, field_type)
            };
            let open = |source: &Option<Rc<Source>>| {
                source.iter().flat_map(|source| source.columns()).map(open_column).collect()
            };
            let mut decoders = sources.iter().map(open).collect::<Result<Vec<Vec<_>>>>()?;

            while position < end {
                let count = usize::try_from(end - position).map_or(BATCH_ROWS, |left| left.min(BATCH_ROWS));
                let read = |(source, decoders): (&Option<Rc<Source>>, &mut Vec<ColumnDecoder>)| match source {
                    Some(source) => source.read(decoders, count).map(Vec::into_iter),
                    None => Ok(Vec::new().into_iter()),
                };
                let mut batches = sources
                    .iter()
                    .zip(&mut decoders)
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
}

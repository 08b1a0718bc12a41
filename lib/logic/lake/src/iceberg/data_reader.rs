//! Reads the rows of a Parquet file, finding its columns by field ID.

use std::cell::{OnceCell, RefCell};
use std::ops::Range;
use std::rc::Rc;

use crate::iceberg_spec::{DataFile, Field, Literal, NameMapping, TableMetadata, Type};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};

use super::assemble::{Assembler, FileField};
use super::chunk_bytes::Chunk;
use super::column_decoder::{ColumnDecoder, invalid_values};
use super::data_writer::value_range;
use super::page_index::{Bounds, PageIndex};
use super::row_ranges::RowRanges;
use super::{FileIo, Result, corrupt, unsupported};
use crate::cell::Cell;
use crate::column_chunk::KEY_PAGE_ROWS;
use crate::iceberg_fields::primitive::to_cell;

/// The number of rows that are decoded at a time.
const BATCH_ROWS: usize = 2048;

/// An open data or delete file.
pub(super) struct DataReader<'a> {
    io: &'a FileIo,
    file: &'a DataFile,
    footer: ParquetMetaData,
    /// Read when it is first needed.
    page_index: OnceCell<PageIndex>,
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
            page_index: OnceCell::new(),
            sources: RefCell::default(),
        };
        match reader.row_groups().last().map_or(0, |(_, rows)| rows.end) {
            rows if rows == file.record_count => Ok(reader),
            rows => Err(corrupt(uri, format!("it has {rows} rows, not {}", file.record_count))),
        }
    }

    /// Returns each row group with the positions of its rows.
    fn row_groups(&self) -> impl Iterator<Item = (&RowGroupMetaData, Range<u64>)> {
        let mut end = 0_u64;
        self.footer.row_groups().iter().map(move |group| {
            let start = end;
            end = start.saturating_add(group.num_rows().cast_unsigned());
            (group, start..end)
        })
    }

    /// Returns the page index, unless a row group with these rows is too small to be worth a request for it.
    fn page_index_for(&self, rows: &Range<u64>) -> Result<Option<&PageIndex>> {
        if rows.end - rows.start <= KEY_PAGE_ROWS as u64 {
            return Ok(None);
        }
        if let Some(index) = self.page_index.get() {
            return Ok(Some(index));
        }

        let index = PageIndex::read(self.io, self.file, &self.footer)?;
        Ok(Some(self.page_index.get_or_init(|| index)))
    }

    fn source(&self, handle: usize) -> Rc<Source> {
        Rc::clone(&self.sources.borrow()[handle])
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

    /// Returns all rows except those of the row groups and pages for whose bounds in a column `is_excluded`.
    pub(super) fn candidate_rows(
        &self,
        handle: Option<usize>,
        is_excluded: impl Fn(&Literal, &Literal) -> bool,
    ) -> Result<RowRanges> {
        let source = handle.map(|handle| self.source(handle));
        // Other writers may store the other types in another unit.
        let Some(Source::Primitive((
            column,
            field_type @ (Type::Int | Type::Long | Type::String | Type::Uuid | Type::Date),
        ))) = source.as_deref()
        else {
            return Ok(RowRanges::all());
        };

        let may_match =
            |bounds: Option<Bounds>| bounds.is_none_or(|(min, max)| min > max || !is_excluded(&min, &max));
        let mut candidates = RowRanges::default();
        for (group, rows) in self.row_groups() {
            let chunk = group.column(*column);
            if !may_match(chunk_bounds(chunk, field_type)) {
                continue;
            }

            let index = self.page_index_for(&rows)?;
            let Some(pages) = index.and_then(|index| index.bounds(chunk, &rows, field_type)) else {
                candidates.push(rows);
                continue;
            };
            for (page_rows, bounds) in pages {
                if may_match(bounds) {
                    candidates.push(page_rows);
                }
            }
        }

        Ok(candidates)
    }

    /// Passes the position and the cells of each `wanted` row to `on_row`. A column that is `None` is null.
    pub(super) fn for_each_row(
        &self,
        columns: &[Option<usize>],
        wanted: &RowRanges,
        mut on_row: impl FnMut(u64, &mut [Cell<'static>]) -> Result<()>,
    ) -> Result<()> {
        let invalid = |error: ParquetError| corrupt(&self.file.file_path, error);
        let mut row = vec![Cell::Null; columns.len()];

        for (group, rows) in self.row_groups().filter(|(_, rows)| wanted.overlaps(rows)) {
            let mut decoder = self.open_group(group, &rows, columns, wanted)?;
            for range in wanted.within(&rows) {
                decoder.skip_to(range.start).map_err(invalid)?;
                while decoder.position < range.end {
                    let start = decoder.position;
                    let mut batches = decoder.read_until(range.end).map_err(invalid)?;

                    for position in start..decoder.position {
                        for (cell, batch) in row.iter_mut().zip(&mut batches) {
                            *cell = batch.next().unwrap_or(Cell::Null);
                        }
                        on_row(position, &mut row)?;
                    }
                }
            }
        }

        Ok(())
    }

    /// Fetches what the `wanted` ones among a row group's `rows` have in these columns.
    fn open_group(
        &self,
        group: &RowGroupMetaData,
        rows: &Range<u64>,
        columns: &[Option<usize>],
        wanted: &RowRanges,
    ) -> Result<GroupDecoder> {
        let page_index = if wanted.covers(rows) { None } else { self.page_index_for(rows)? };
        let open_column = |(index, field_type): &(usize, Type)| {
            let metadata = group.column(*index);
            let pages = page_index.and_then(|page_index| page_index.pages(metadata, rows));
            let chunk =
                Chunk { uri: &self.file.file_path, metadata, row_count: rows.end - rows.start, pages };
            ColumnDecoder::open(self.io, chunk, wanted, field_type)
        };

        let mut fields = Vec::new();
        for handle in columns {
            let source =
                handle.map_or_else(|| Rc::new(Source::Constant(Cell::Null)), |handle| self.source(handle));
            let decoders = source.columns().iter().map(open_column).collect::<Result<_>>()?;
            fields.push((source, decoders));
        }

        Ok(GroupDecoder { fields, position: rows.start })
    }
}

/// Decodes some fields of one row group.
struct GroupDecoder {
    fields: Vec<(Rc<Source>, Vec<ColumnDecoder>)>,
    /// The position of the next row in the file.
    position: u64,
}

impl GroupDecoder {
    fn skip_to(&mut self, position: u64) -> parquet::errors::Result<()> {
        let rows = usize::try_from(position - self.position)?;
        for decoder in self.fields.iter_mut().flat_map(|(_, decoders)| decoders) {
            decoder.skip(rows)?;
        }

        self.position = position;
        Ok(())
    }

    /// Returns the cells that each field has in the next batch of rows before `end`.
    fn read_until(&mut self, end: u64) -> parquet::errors::Result<Vec<std::vec::IntoIter<Cell<'static>>>> {
        let rows = usize::try_from(end - self.position).map_or(BATCH_ROWS, |left| left.min(BATCH_ROWS));
        let mut batches = Vec::with_capacity(self.fields.len());
        for (source, decoders) in &mut self.fields {
            batches.push(source.read(decoders, rows)?.into_iter());
        }

        self.position += rows as u64;
        Ok(batches)
    }
}

fn chunk_bounds(chunk: &ColumnChunkMetaData, field_type: &Type) -> Option<Bounds> {
    let statistics = chunk.statistics()?;
    if statistics.is_min_max_deprecated() { None } else { value_range(statistics, field_type) }
}

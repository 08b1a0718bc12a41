//! Reads the page index of a Parquet file, which has the position and the bounds of each page
//! (<https://parquet.apache.org/docs/file-format/pageindex/>).
//!
//! The index is optional. A part that is missing or inconsistent gives `None`, and the caller reads all pages.

use std::ops::Range;

use parquet::data_type::AsBytes;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::page_index::column_index::ColumnIndexMetaData;
use parquet::file::page_index::index_reader::{decode_column_index, decode_offset_index};
use parquet::file::page_index::offset_index::PageLocation;

use super::{FileIo, Result};
use crate::iceberg_spec::{DataFile, Literal, Type};

/// The column indexes and offset indexes of all column chunks of a file, not yet decoded.
#[derive(Default)]
pub(super) struct PageIndex {
    /// The offset of `bytes` in the file.
    start: u64,
    bytes: Vec<u8>,
}

/// A data page.
pub(super) struct Page {
    pub(super) location: PageLocation,
    /// The positions of its rows in the file.
    pub(super) rows: Range<u64>,
    /// The offsets of its bytes in the file.
    pub(super) bytes: Range<u64>,
}

/// A lower and an upper bound of some values.
pub(super) type Bounds = (Literal, Literal);

impl PageIndex {
    /// Fetches the indexes in one request, since writers put them together before the footer.
    pub(super) fn read(io: &FileIo, file: &DataFile, footer: &ParquetMetaData) -> Result<Self> {
        let chunks = footer.row_groups().iter().flat_map(RowGroupMetaData::columns);
        let ranges = chunks.flat_map(|chunk| [chunk.column_index_range(), chunk.offset_index_range()]);
        let span =
            ranges.flatten().reduce(|span, range| span.start.min(range.start)..span.end.max(range.end));

        match span {
            Some(span) if !span.is_empty() && span.end <= file.file_size_in_bytes => {
                Ok(Self { start: span.start, bytes: io.read_range(&file.file_path, span)? })
            }
            _ => Ok(Self::default()),
        }
    }

    fn bytes_at(&self, range: Range<u64>) -> Option<&[u8]> {
        let index = |offset: u64| usize::try_from(offset.checked_sub(self.start)?).ok();
        self.bytes.get(index(range.start)?..index(range.end)?)
    }

    /// Returns the data pages of a chunk whose row group has the positions `rows`.
    pub(super) fn pages(&self, chunk: &ColumnChunkMetaData, rows: &Range<u64>) -> Option<Vec<Page>> {
        let index = decode_offset_index(self.bytes_at(chunk.offset_index_range()?)?).ok()?;
        to_pages(index.page_locations(), rows, &byte_range(chunk)?)
    }

    /// Returns the rows of each page with the bounds of their values, which are `None` if they are unknown.
    pub(super) fn bounds(
        &self,
        chunk: &ColumnChunkMetaData,
        rows: &Range<u64>,
        field_type: &Type,
    ) -> Option<Vec<(Range<u64>, Option<Bounds>)>> {
        let index =
            decode_column_index(self.bytes_at(chunk.column_index_range()?)?, chunk.column_type()).ok()?;
        let pages = self.pages(chunk, rows)?;
        if index.num_pages() != pages.len() as u64 {
            return None;
        }

        let with_bounds =
            |(number, page): (usize, Page)| (page.rows, page_bounds(&index, number, field_type));
        Some(pages.into_iter().enumerate().map(with_bounds).collect())
    }
}

/// Returns the offsets of a chunk's bytes; `None` if its offset or size is negative.
pub(super) fn byte_range(chunk: &ColumnChunkMetaData) -> Option<Range<u64>> {
    let start = u64::try_from(chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset())).ok()?;
    let length = u64::try_from(chunk.compressed_size()).ok()?;
    Some(start..start + length)
}

/// Returns `None` unless the pages have all of `rows`, and follow each other inside `chunk_bytes`.
fn to_pages(locations: &[PageLocation], rows: &Range<u64>, chunk_bytes: &Range<u64>) -> Option<Vec<Page>> {
    let first_row =
        |location: &PageLocation| rows.start.checked_add(location.first_row_index.try_into().ok()?);
    if first_row(locations.first()?)? != rows.start {
        return None;
    }

    let mut pages = Vec::with_capacity(locations.len());
    let mut previous_end = chunk_bytes.start;
    for (number, location) in locations.iter().enumerate() {
        let end_row = locations.get(number + 1).map_or(Some(rows.end), first_row)?;
        let start = u64::try_from(location.offset).ok()?;
        let end = start + u64::try_from(location.compressed_page_size).ok()?;
        let page =
            Page { location: location.clone(), rows: first_row(location)?..end_row, bytes: start..end };
        if page.rows.is_empty() || start < previous_end || end > chunk_bytes.end {
            return None;
        }

        previous_end = end;
        pages.push(page);
    }

    Some(pages)
}

fn page_bounds(index: &ColumnIndexMetaData, page: usize, field_type: &Type) -> Option<Bounds> {
    let (lower, upper) = match index {
        ColumnIndexMetaData::INT32(index) => {
            (index.min_value(page)?.as_bytes(), index.max_value(page)?.as_bytes())
        }
        ColumnIndexMetaData::INT64(index) => {
            (index.min_value(page)?.as_bytes(), index.max_value(page)?.as_bytes())
        }
        ColumnIndexMetaData::BYTE_ARRAY(index) | ColumnIndexMetaData::FIXED_LEN_BYTE_ARRAY(index) => {
            (index.min_value(page)?, index.max_value(page)?)
        }
        _ => return None,
    };
    Literal::from_bytes(lower, field_type).zip(Literal::from_bytes(upper, field_type))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the rows of pages of 10 bytes, each given by its offset and its first row.
    fn page_rows(pages: &[(i64, i64)]) -> Option<Vec<Range<u64>>> {
        let location =
            |&(offset, first_row_index)| PageLocation { offset, compressed_page_size: 10, first_row_index };
        let locations: Vec<_> = pages.iter().map(location).collect();
        let pages = to_pages(&locations, &(100..150), &(4..40))?;
        Some(pages.into_iter().map(|page| page.rows).collect())
    }

    #[test]
    fn a_page_ends_where_the_next_one_or_the_row_group_does() {
        assert_eq!(page_rows(&[(10, 0), (20, 7), (30, 49)]), Some(vec![100..107, 107..149, 149..150]));
    }

    #[test]
    fn an_offset_index_that_contradicts_its_chunk_is_ignored() {
        for pages in [
            &[][..],
            &[(10, 1)],
            &[(10, 0), (20, 0)],
            &[(10, 0), (20, 50)],
            &[(10, 0), (20, -1)],
            &[(10, 0), (19, 7)],
            &[(3, 0)],
            &[(31, 0)],
        ] {
            assert_eq!(page_rows(pages), None, "{pages:?}");
        }
    }
}

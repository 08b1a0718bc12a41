//! Fetches the pages of a Parquet column chunk that a reader needs.

use std::io::Cursor;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parquet::errors::ParquetError;
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;

use super::page_index::{Page, byte_range};
use super::row_ranges::RowRanges;
use super::{FileIo, Result, corrupt};

/// A column chunk of the file `uri`.
pub(super) struct Chunk<'a> {
    pub(super) uri: &'a str,
    pub(super) metadata: &'a ColumnChunkMetaData,
    pub(super) row_count: u64,
    /// Its data pages. Without them, all of the chunk is fetched.
    pub(super) pages: Option<Vec<Page>>,
}

impl Chunk<'_> {
    /// Returns a reader of the chunk's pages. The caller must skip all rows that are not `wanted`.
    pub(super) fn fetch(self, io: &FileIo, wanted: &RowRanges) -> Result<SerializedPageReader<ChunkBytes>> {
        let Self { uri, metadata, row_count, pages } = self;
        let Some(all_bytes) = byte_range(metadata) else {
            return Err(corrupt(uri, "a column chunk has a negative offset or size"));
        };

        let ranges = match &pages {
            Some(pages) => wanted_bytes(all_bytes.start, pages, wanted, io.max_read_gap(uri)?),
            None => vec![all_bytes],
        };
        let mut parts = Vec::new();
        for range in ranges {
            parts.push(Part { start: range.start, bytes: io.read_range(uri, range)?.into() });
        }

        let row_count = usize::try_from(row_count).unwrap_or(usize::MAX);
        let locations = pages.map(|pages| pages.into_iter().map(|page| page.location).collect());
        SerializedPageReader::new(Arc::new(ChunkBytes(parts)), metadata, row_count, locations)
            .map_err(|error| corrupt(uri, error))
    }
}

/// Returns the offsets of the dictionary page and of the pages with wanted rows, joined across gaps up to `max_gap`.
fn wanted_bytes(chunk_start: u64, pages: &[Page], wanted: &RowRanges, max_gap: u64) -> Vec<Range<u64>> {
    let dictionary = chunk_start..pages.first().map_or(chunk_start, |page| page.bytes.start);
    let mut ranges = Vec::new();
    if !dictionary.is_empty() {
        ranges.push(dictionary);
    }

    for page in pages.iter().filter(|page| wanted.overlaps(&page.rows)) {
        match ranges.last_mut() {
            Some(last) if page.bytes.start - last.end <= max_gap => last.end = page.bytes.end,
            _ => ranges.push(page.bytes.clone()),
        }
    }

    ranges
}

/// The fetched parts of a chunk, in ascending order and addressed by their offsets in the file.
pub(super) struct ChunkBytes(Vec<Part>);

struct Part {
    start: u64,
    bytes: Bytes,
}

impl Part {
    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }
}

impl ChunkBytes {
    /// Returns the last part that starts at or before `offset`.
    fn part_at(&self, offset: u64) -> parquet::errors::Result<&Part> {
        let count = self.0.partition_point(|part| part.start <= offset);
        self.0[..count]
            .last()
            .ok_or_else(|| ParquetError::General("a page precedes its column chunk".to_owned()))
    }
}

impl Length for ChunkBytes {
    fn len(&self) -> u64 {
        self.0.last().map_or(0, Part::end)
    }
}

impl ChunkReader for ChunkBytes {
    type T = Cursor<Bytes>;

    fn get_read(&self, start: u64) -> parquet::errors::Result<Self::T> {
        let length = usize::try_from(self.part_at(start)?.end().saturating_sub(start))?;
        self.get_bytes(start, length).map(Cursor::new)
    }

    fn get_bytes(&self, start: u64, length: usize) -> parquet::errors::Result<Bytes> {
        let part = self.part_at(start)?;
        part.bytes.get_bytes(start - part.start, length)
    }
}

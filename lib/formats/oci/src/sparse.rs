//! Reads sparse files, of which a tar archive stores only the data segments.
//!
//! GNU tar has four formats for them: its old GNU format and three in PAX extended headers (GNU tar manual,
//! "Storing Sparse Files").

use std::io::{self, BufRead, Read};

use crate::Result;
use crate::tar::{BLOCK_BYTES, malformed_tar, non_empty, parse_decimal, parse_numeric};

/// The maximum number of data segments in a sparse file; far more than any real file has.
const MAX_SEGMENTS: usize = 1 << 16;

/// The positions of the stored data segments in a sparse file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SparseMap {
    /// The offset and length of each segment, in reverse order.
    segments: Vec<(u64, u64)>,
    /// The size of the file, holes included.
    pub(crate) size: u64,
}

impl SparseMap {
    /// Validates that the segments are in order, lie inside the file and total at most `stored_bytes`.
    pub(crate) fn new(mut segments: Vec<(u64, u64)>, size: u64, stored_bytes: u64) -> Result<Self> {
        let mut previous_end = 0_u64;
        let mut total_bytes = 0_u64;
        for &(offset, length) in &segments {
            let segment_end = offset
                .checked_add(length)
                .filter(|&segment_end| offset >= previous_end && segment_end <= size);
            previous_end =
                segment_end.ok_or_else(|| malformed_tar("has a sparse file with invalid pieces"))?;
            total_bytes += length;
        }

        if total_bytes > stored_bytes {
            return Err(malformed_tar("has a sparse file with pieces longer than itself"));
        }

        segments.reverse();
        Ok(Self { segments, size })
    }
}

/// Parses old GNU sparse entries: 12 digits of offset and 12 of length each, ended by a NUL byte.
pub(crate) fn parse_old_gnu_segments(fields: &[u8], segments: &mut Vec<(u64, u64)>) -> Result<()> {
    for field in fields.as_chunks::<24>().0.iter().take_while(|field| field[0] != 0) {
        push_segment(segments, (parse_numeric(&field[..12])?, parse_numeric(&field[12..])?))?;
    }
    Ok(())
}

fn push_segment(segments: &mut Vec<(u64, u64)>, segment: (u64, u64)) -> Result<()> {
    if segments.len() == MAX_SEGMENTS {
        return Err(malformed_tar("has a sparse file with too many pieces"));
    }
    segments.push(segment);
    Ok(())
}

/// The `GNU.sparse.*` records of a PAX extended header.
#[derive(Debug, Default)]
pub(crate) struct PaxSparseRecords {
    pub(crate) name: Option<Vec<u8>>,
    size: Option<u64>,
    segments: Vec<(u64, u64)>,
    offset: Option<u64>,
    /// The format version; the earliest formats have none.
    major_version: Vec<u8>,
    minor_version: Vec<u8>,
}

impl PaxSparseRecords {
    /// Returns whether the records describe a sparse file. Like Go, this ignores unknown versions, including
    /// their `name` record.
    pub(crate) fn is_sparse(&self) -> bool {
        match (&*self.major_version, &*self.minor_version) {
            (b"0", b"0" | b"1") | (b"1", b"0") => true,
            (b"", b"") => !self.segments.is_empty(),
            _ => false,
        }
    }

    pub(crate) fn apply_record(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        let parse_value = || parse_decimal(value).ok_or_else(|| malformed_tar("has an invalid number"));
        match key {
            b"name" => self.name = non_empty(value),
            b"size" | b"realsize" => self.size = Some(parse_value()?),
            b"major" => value.clone_into(&mut self.major_version),
            b"minor" => value.clone_into(&mut self.minor_version),
            b"offset" => self.offset = Some(parse_value()?),
            b"numbytes" => {
                let offset =
                    self.offset.take().ok_or_else(|| malformed_tar("has a length without an offset"))?;
                push_segment(&mut self.segments, (offset, parse_value()?))?;
            }
            b"map" => {
                let invalid_map_error = || malformed_tar("has an invalid map");
                let numbers: Option<Vec<u64>> =
                    value.split(|&byte| byte == b',').map(parse_decimal).collect();
                let numbers =
                    numbers.filter(|numbers| numbers.len() % 2 == 0).ok_or_else(invalid_map_error)?;
                self.segments.clear();
                for pair in numbers.as_chunks::<2>().0 {
                    push_segment(&mut self.segments, (pair[0], pair[1]))?;
                }
            }
            _ => {}
        }

        Ok(())
    }

    /// Builds the sparse map. Version 1 stores it before the content as decimal numbers, one per line,
    /// starting with the segment count and padded to a block.
    pub(crate) fn into_sparse_map(self, content: &mut impl BufRead) -> Result<SparseMap> {
        let mut segments = self.segments;
        if self.major_version == b"1" {
            let mut length = 0;
            let mut read_number = || -> Result<u64> {
                let mut digits = Vec::new();
                length += content.by_ref().take(21).read_until(b'\n', &mut digits)?;
                digits
                    .strip_suffix(b"\n")
                    .and_then(parse_decimal)
                    .ok_or_else(|| malformed_tar("has an invalid map"))
            };

            for _ in 0..read_number()? {
                push_segment(&mut segments, (read_number()?, read_number()?))?;
            }

            let padding = length.wrapping_neg() % BLOCK_BYTES;
            io::copy(&mut content.by_ref().take(padding as u64), &mut io::sink())?;
        }

        // The stored size is not checked here: content that is too short fails when it is read.
        SparseMap::new(segments, self.size.unwrap_or(0), u64::MAX)
    }
}

/// Reads a sparse file, filling its holes with zeros.
pub(crate) struct SparseReader<'a> {
    stored_data: &'a mut dyn BufRead,
    sparse_map: SparseMap,
    pos: u64,
}

impl<'a> SparseReader<'a> {
    pub(crate) fn new(stored_data: &'a mut dyn BufRead, sparse_map: SparseMap) -> Self {
        Self { stored_data, sparse_map, pos: 0 }
    }

    /// Returns the distance to the end of the current hole or data segment, and whether it is data.
    fn current_extent(&mut self) -> (usize, bool) {
        while self.sparse_map.segments.last().is_some_and(|(offset, length)| offset + length <= self.pos) {
            self.sparse_map.segments.pop();
        }
        let (end, is_data) = match self.sparse_map.segments.last() {
            Some(&(offset, _)) if self.pos < offset => (offset, false),
            Some(&(offset, length)) => (offset + length, true),
            None => (self.sparse_map.size, false),
        };
        (usize::try_from(end - self.pos).unwrap_or(usize::MAX), is_data)
    }
}

impl BufRead for SparseReader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        static ZEROS: [u8; 4096] = [0; 4096];
        match self.current_extent() {
            (length, false) => Ok(&ZEROS[..length.min(ZEROS.len())]),
            (length, true) => self.stored_data.fill_buf().map(|bytes| &bytes[..bytes.len().min(length)]),
        }
    }

    fn consume(&mut self, amount: usize) {
        if self.current_extent().1 {
            self.stored_data.consume(amount);
        }
        self.pos += amount as u64;
    }
}

impl Read for SparseReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes_read = self.fill_buf()?.read(buffer)?;
        self.consume(bytes_read);
        Ok(bytes_read)
    }
}

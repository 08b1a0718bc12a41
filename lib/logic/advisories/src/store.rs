//! The container format of the database: blocks whose checksums are verified on each read.
//!
//! ```text
//! magic 8 | header bytes 8 | body bytes 8 | crc 4 | head | crc of each block 4 … | body
//! ```
//!
//! Integers are little-endian. The first checksum covers everything before the body, so opening the file
//! verifies the header and the block checksums. Reads use `pread` and not `mmap`, so that a file that is
//! truncated while open causes an error and not a signal.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crc32fast::hash as crc32;

use crate::Error;
use crate::encoding::{DecodeError, saturating_usize};

/// The file signature. Its last byte is the format version.
const DATABASE_MAGIC: [u8; 8] = *b"bpvulns\x01";
const PREAMBLE_BYTES: usize = 28;
const BLOCK_BYTES: usize = 4096;

#[derive(Debug)]
pub(crate) struct Store {
    file: File,
    path: PathBuf,
    body_offset: u64,
    body_bytes: u64,
    checksums: Vec<u32>,
}

impl Store {
    /// Opens and verifies the file, and returns the encoded header too.
    pub(crate) fn open(path: &Path) -> Result<(Self, Vec<u8>), Error> {
        let io_error = |source| Error::Io { path: path.to_owned(), source };
        let corrupt = |reason| Error::Corrupt { path: path.to_owned(), reason };
        let file = File::open(path).map_err(io_error)?;
        let length = file.metadata().map_err(io_error)?.len();
        let mut preamble = [0; PREAMBLE_BYTES];
        file.read_exact_at(&mut preamble, 0).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => Error::UnsupportedFormat { path: path.to_owned() },
            _ => io_error(error),
        })?;

        if preamble[..8] != DATABASE_MAGIC {
            return Err(Error::UnsupportedFormat { path: path.to_owned() });
        }

        let header_bytes = u64_at(&preamble, 8);
        let body_bytes = u64_at(&preamble, 16);
        let checksum_bytes = body_bytes.div_ceil(BLOCK_BYTES as u64).saturating_mul(4);
        let body_offset = (PREAMBLE_BYTES as u64).saturating_add(header_bytes).saturating_add(checksum_bytes);
        if body_offset.checked_add(body_bytes) != Some(length) {
            return Err(corrupt("its length has changed since it was written"));
        }

        // The check above bounds this allocation by the length of the file.
        let mut header = vec![0; saturating_usize(header_bytes + checksum_bytes)];
        file.read_exact_at(&mut header, PREAMBLE_BYTES as u64).map_err(io_error)?;
        if header_checksum(&preamble, &header) != u32_at(&preamble, 24) {
            return Err(corrupt("the checksum of its head is wrong"));
        }

        let checksums = header.split_off(saturating_usize(header_bytes));
        let checksums = checksums.as_chunks::<4>().0.iter().map(|sum| u32_at(sum, 0)).collect();
        Ok((Self { file, path: path.to_owned(), body_offset, body_bytes, checksums }, header))
    }

    /// Reads a byte range of the body, and verifies the blocks that it touches.
    pub(crate) fn read_body_range(&self, offset: u64, length: u64) -> Result<Vec<u8>, Error> {
        let end = offset.checked_add(length).filter(|end| *end <= self.body_bytes);
        let end = end.ok_or_else(|| self.corrupt_error("it has an offset outside the file"))?;
        let block_size = BLOCK_BYTES as u64;
        let first_block = offset / block_size;
        let aligned_start = first_block * block_size;
        let aligned_end = end.next_multiple_of(block_size).min(self.body_bytes);
        let mut block_data = vec![0; saturating_usize(aligned_end - aligned_start)];
        let io_error = |source| Error::Io { path: self.path.clone(), source };
        self.file.read_exact_at(&mut block_data, self.body_offset + aligned_start).map_err(io_error)?;

        for (block_data, checksum) in
            block_data.chunks(BLOCK_BYTES).zip(&self.checksums[saturating_usize(first_block)..])
        {
            if crc32(block_data) != *checksum {
                return Err(self.corrupt_error("the checksum of a block is wrong"));
            }
        }

        block_data.truncate(saturating_usize(end - aligned_start));
        block_data.drain(..saturating_usize(offset - aligned_start));
        Ok(block_data)
    }

    pub(crate) fn corrupt_error(&self, reason: &'static str) -> Error {
        Error::Corrupt { path: self.path.clone(), reason }
    }

    /// Returns the error for data that has a valid checksum but cannot be decoded.
    pub(crate) fn decode_error(&self, _: DecodeError) -> Error {
        self.corrupt_error("it was not written by vulndb-build")
    }
}

/// Builds a database file from an encoded header and body, adding the preamble and checksums.
pub fn assemble(header: &[u8], body: impl Into<Vec<u8>>) -> Vec<u8> {
    let mut body = body.into();
    let mut header_and_checksums = header.to_vec();
    header_and_checksums.extend(body.chunks(BLOCK_BYTES).flat_map(|block| crc32(block).to_le_bytes()));

    let mut head = DATABASE_MAGIC.to_vec();
    head.extend((header.len() as u64).to_le_bytes());
    head.extend((body.len() as u64).to_le_bytes());

    let checksum = header_checksum(&head, &header_and_checksums);
    head.extend(checksum.to_le_bytes());
    head.extend(header_and_checksums);

    // In place, because the body may have hundreds of megabytes.
    body.splice(..0, head);
    body
}

fn header_checksum(preamble: &[u8], rest: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&preamble[..PREAMBLE_BYTES - 4]);
    hasher.update(rest);
    hasher.finalize()
}

fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from(u32_at(bytes, offset)) | u64::from(u32_at(bytes, offset + 4)) << 32
}

/// Reads a little-endian `u32`. Panics if fewer than four bytes follow `offset`.
fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes([bytes[offset], bytes[offset + 1], bytes[offset + 2], bytes[offset + 3]])
}

//! Reads a stored snapshot.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;

use crate::bolt::ReadAt;
use crate::{SnapshotDigest, SnapshotHasher};

const READ_BUFFER_BYTES: usize = 1 << 20;

/// A snapshot in a range of a file: all of it, or an entry of an archive.
#[derive(Debug)]
pub struct SnapshotFile<'a> {
    file: &'a File,
    range: Range<u64>,
}

impl<'a> SnapshotFile<'a> {
    /// Creates a view of these bytes of the file.
    pub fn new(file: &'a File, range: Range<u64>) -> Self {
        Self { file, range }
    }

    /// Returns the size in bytes, with the trailer.
    pub fn size(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// Reads the snapshot, and compares it with its trailer.
    pub fn hash(&self) -> io::Result<SnapshotDigest> {
        let mut hasher = SnapshotHasher::default();
        let mut buffer = vec![0; READ_BUFFER_BYTES];
        for offset in (0..self.size()).step_by(READ_BUFFER_BYTES) {
            let length = usize::try_from(self.size() - offset).unwrap_or(usize::MAX).min(READ_BUFFER_BYTES);
            self.read_exact_at(&mut buffer[..length], offset)?;
            hasher.update(&buffer[..length]);
        }
        Ok(hasher.finish())
    }
}

impl ReadAt for SnapshotFile<'_> {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if offset.saturating_add(buffer.len() as u64) > self.size() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.file.read_exact_at(buffer, self.range.start + offset)
    }
}

//! Compares two sets of keys and hashes of any size, in little memory.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::os::unix::fs::FileExt;

/// The entries are divided by the hashes of their keys, and one part is compared at a time.
const PARTS: usize = 1024;
const MAX_BUFFERED_BYTES: usize = 16 << 20;

#[derive(Clone, Copy)]
pub(crate) enum Side {
    Table,
    Copy,
    /// A key that is changing, and is not compared.
    Changed,
}

/// Entries that move to a temporary file when there are many.
pub(crate) struct Spill {
    /// The entries of each part: the side, the hash, the key and a line feed.
    buffers: Vec<Vec<u8>>,
    buffered_bytes: usize,
    max_buffered_bytes: usize,
    file: Option<File>,
    file_bytes: u64,
    /// The offset and the size of each part's pieces in the file.
    pieces: Vec<Vec<(u64, usize)>>,
    error: Option<io::Error>,
}

impl Spill {
    pub(crate) fn new() -> Self {
        Self {
            buffers: vec![Vec::new(); PARTS],
            buffered_bytes: 0,
            max_buffered_bytes: MAX_BUFFERED_BYTES,
            file: None,
            file_bytes: 0,
            pieces: vec![Vec::new(); PARTS],
            error: None,
        }
    }

    /// Adds a key, which is JSON on one line. An error is reported by the comparison.
    pub(crate) fn add(&mut self, side: Side, key: &str, hash: u64) {
        let mut hasher = DefaultHasher::new();
        hasher.write(key.as_bytes());
        let buffer = &mut self.buffers[usize::try_from(hasher.finish() % PARTS as u64).unwrap_or_default()];
        for part in [&[side as u8][..], &hash.to_le_bytes(), key.as_bytes(), b"\n"] {
            buffer.extend_from_slice(part);
            self.buffered_bytes += part.len();
        }
        if self.buffered_bytes > self.max_buffered_bytes {
            self.error = self.flush().err().or(self.error.take());
            self.buffers.iter_mut().for_each(Vec::clear);
            self.buffered_bytes = 0;
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        let file = self.file.take().map_or_else(tempfile::tempfile, Ok)?;
        let file = self.file.insert(file);
        for (buffer, pieces) in
            self.buffers.iter().zip(&mut self.pieces).filter(|(buffer, _)| !buffer.is_empty())
        {
            file.write_all_at(buffer, self.file_bytes)?;
            pieces.push((self.file_bytes, buffer.len()));
            self.file_bytes += buffer.len() as u64;
        }
        Ok(())
    }

    /// Passes each unchanged key in which the sides differ to `on_key`, with the sum of its hashes in the copy. Stops once
    /// that returns false, and then returns false.
    pub(crate) fn differences(
        &mut self,
        mut on_key: impl FnMut(&str, Option<u64>) -> bool,
    ) -> io::Result<bool> {
        self.error.take().map_or(Ok(()), Err)?;
        for (buffer, pieces) in self.buffers.iter().zip(&self.pieces) {
            let mut entries = buffer.clone();
            for ((offset, size), file) in pieces.iter().zip(self.file.iter().cycle()) {
                let start = entries.len();
                entries.resize(start + size, 0);
                file.read_exact_at(&mut entries[start..], *offset)?;
            }

            // For each key, the sum of its hashes on each side, in the order of `Side`. An entry starts with one byte
            // for the side and eight for the hash.
            let mut sums = HashMap::<&[u8], [Option<u64>; 3]>::new();
            let mut rest = &entries[..];
            while let Some(([side, hash @ ..], after)) = rest.split_first_chunk::<9>() {
                let end = after.iter().position(|byte| *byte == b'\n').ok_or(io::ErrorKind::InvalidData)?;
                let sum = &mut sums.entry(&after[..end]).or_default()[usize::from(*side).min(2)];
                *sum = Some(sum.unwrap_or_default().wrapping_add(u64::from_le_bytes(*hash)));
                rest = &after[end + 1..];
            }

            for (key, [table, copy, changed]) in sums {
                if table != copy && changed.is_none() && !on_key(&String::from_utf8_lossy(key), copy) {
                    return Ok(false);
                }
            }
        }

        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_same_keys_in_memory_and_in_the_file() {
        for max_buffered_bytes in [MAX_BUFFERED_BYTES, 100] {
            let mut spill = Spill { max_buffered_bytes, ..Spill::new() };
            for id in 0..500 {
                spill.add(Side::Table, &id.to_string(), 10);
            }
            for id in (2..501).chain([7]) {
                spill.add(Side::Copy, &id.to_string(), if id == 9 { 11 } else { 10 });
            }

            spill.add(Side::Changed, "1", 0);
            let mut found = Vec::new();
            assert!(
                spill
                    .differences(|key, copy| {
                        found.push((key.parse::<u32>().unwrap(), copy));
                        true
                    })
                    .unwrap()
            );
            found.sort_unstable();
            assert_eq!(found, [(0, None), (7, Some(20)), (9, Some(11)), (500, Some(10))]);
        }
    }
}

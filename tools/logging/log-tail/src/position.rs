//! A read position in a file, with checksums that identify the file by its content.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use serde::{Deserialize, Serialize};

/// Number of bytes at the start of a file that are checksummed. `TAIL_BYTES` is the number before the
/// position.
const HEAD_BYTES: usize = 256;
const TAIL_BYTES: usize = 64;

/// An offset in a file, with checksums of the content before it. The name and inode alone are not enough,
/// because both can be reused, and a file can be truncated and grow again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// Number of bytes read; after decompression, if the file is compressed.
    pub(crate) offset: u64,
    /// CRC-32 of the first bytes of the file. `tail` is that of the bytes before `offset`.
    head: u32,
    tail: u32,
}

impl Position {
    pub(crate) fn at_offset(file: &File, offset: u64) -> io::Result<Self> {
        let tail_length = saturating_usize(offset).min(TAIL_BYTES);
        let head = checksum(file, 0, saturating_usize(offset).min(HEAD_BYTES))?;
        Ok(Self { offset, head, tail: checksum(file, offset - tail_length as u64, tail_length)? })
    }

    /// Whether `file` has the same checksums at this offset: it is the same file, or a copy that is long
    /// enough.
    pub(crate) fn matches(&self, file: &File) -> bool {
        Self::at_offset(file, self.offset).is_ok_and(|actual| actual == *self)
    }

    /// Whether `file` has the same first bytes. Also true if it is too short to compare.
    pub(crate) fn may_match_head(&self, file: &File) -> bool {
        let head_length = saturating_usize(self.offset).min(HEAD_BYTES);
        checksum(file, 0, head_length).map_or(true, |actual| actual == self.head)
    }

    /// Number of bytes before the position that are read again, to verify that the file is unchanged.
    pub(crate) fn overlap(&self) -> usize {
        let offset = saturating_usize(self.offset);
        if offset < HEAD_BYTES { offset } else { TAIL_BYTES }
    }

    /// Advances by `bytes`. `data` must start [`Position::overlap`] bytes before the position. Returns false
    /// if it is too short, or if the overlap has changed.
    pub(crate) fn advance(&mut self, data: &[u8], bytes: usize) -> bool {
        let overlap = self.overlap();
        let tail_crc = |end: usize| crc32fast::hash(&data[end.saturating_sub(TAIL_BYTES)..end]);
        if data.len() < overlap + bytes || tail_crc(overlap) != self.tail {
            return false;
        }
        if saturating_usize(self.offset) < HEAD_BYTES {
            self.head = crc32fast::hash(&data[..(overlap + bytes).min(HEAD_BYTES)]);
        }

        self.tail = tail_crc(overlap + bytes);
        self.offset += bytes as u64;
        true
    }
}

/// Converts an offset to `usize`, saturating, for comparison with small lengths.
fn saturating_usize(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}

fn checksum(file: &File, offset: u64, bytes: usize) -> io::Result<u32> {
    let mut buffer = [0; HEAD_BYTES];
    let buffer = &mut buffer[..bytes];
    file.read_exact_at(buffer, offset)?;
    Ok(crc32fast::hash(buffer))
}

/// Whether `file` is a non-empty prefix of `original`, as a complete or unfinished copy is.
pub(crate) fn is_prefix_of(file: &File, original: &File) -> bool {
    let compare_prefix = || -> io::Result<bool> {
        let position = Position::at_offset(file, file.metadata()?.len())?;
        Ok(position.offset > 0 && position.matches(original))
    };
    compare_prefix().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn file(text: &[u8]) -> File {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text).unwrap();
        file
    }

    #[test]
    fn advancing_gives_the_same_position_as_computing_it() {
        let file_content: Vec<u8> = (0..2000_u32).flat_map(u32::to_le_bytes).collect();
        let file = file(&file_content);
        for step in [1, 7, 100, 256, 300, 4000] {
            let mut position = Position::default();
            while position.offset + step < file_content.len() as u64 {
                let overlap_start = usize::try_from(position.offset).unwrap() - position.overlap();
                assert!(position.advance(&file_content[overlap_start..], usize::try_from(step).unwrap()));
                assert_eq!(position, Position::at_offset(&file, position.offset).unwrap(), "{step}");
            }
        }
    }

    #[test]
    fn detects_a_file_that_was_truncated_and_grew_again() {
        let position = Position::at_offset(&file(&[b'a'; 500]), 400).unwrap();
        assert!(position.matches(&file(&[b'a'; 400])) && !position.matches(&file(&[b'a'; 399])));
        let rewritten_content = [&[b'a'; 390][..], &[b'b'; 100]].concat();
        assert!(!position.matches(&file(&rewritten_content)));
        assert!(!{ position }.advance(&rewritten_content[336..], 10));
    }

    #[test]
    fn unfinished_copy_is_a_prefix_of_its_original() {
        let original = file(b"one\ntwo\nthree\n");
        assert!(is_prefix_of(&file(b"one\ntwo"), &original) && is_prefix_of(&original, &original));
        assert!(
            !is_prefix_of(&file(b""), &original)
                && !is_prefix_of(&file(b"one\ntwo\nthree\nfour\n"), &original)
        );
    }
}

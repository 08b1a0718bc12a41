//! One file of a log, active or rotated, and the reading of lines from it.

use std::fs::{File, Metadata};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use text_input::InputReader;

use crate::position::{self, Position};

/// Size of a read: small enough for the CPU cache. It grows only for longer lines.
const READ_BYTES: usize = 256 << 10;

/// Longer lines are split.
pub(crate) const MAX_LINE_BYTES: usize = 1 << 20;

/// One file of a log, tracked across renames, copies and compression.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Segment {
    /// An ID that is unique across files and hosts.
    pub(crate) id: String,
    #[serde(rename = "place")]
    pub(crate) position: Position,
    /// The decompressed size at the last measurement.
    pub(crate) bytes: u64,
    /// The file's identity on disk, which changes when the file is copied or compressed.
    #[serde(rename = "node")]
    pub(crate) inode: Inode,
    /// The open file, as long as more lines can arrive.
    #[serde(skip)]
    pub(crate) file: Option<File>,
    /// The current file name; `None` once the file is deleted.
    #[serde(skip)]
    pub(crate) name: Option<String>,
    /// The time of the last read that returned data.
    #[serde(skip, default = "Instant::now")]
    pub(crate) last_read_at: Instant,
}

/// A file's identity on disk, with its size and modification time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Inode {
    device: u64,
    number: u64,
    /// Creation time, which distinguishes a later file that reuses the inode number.
    #[serde(rename = "made_ns")]
    created_ns: u64,
    pub(crate) bytes: u64,
    #[serde(rename = "changed_ns")]
    modified_ns: i64,
}

impl Inode {
    pub(crate) fn from_metadata(metadata: &Metadata) -> Self {
        let modified_ns = metadata.mtime().wrapping_mul(1_000_000_000).wrapping_add(metadata.mtime_nsec());
        let creation_time =
            metadata.created().ok().and_then(|creation_time| creation_time.duration_since(UNIX_EPOCH).ok());
        let created_ns = creation_time
            .and_then(|creation_time| u64::try_from(creation_time.as_nanos()).ok())
            .unwrap_or_default();
        Self {
            device: metadata.dev(),
            number: metadata.ino(),
            created_ns,
            bytes: metadata.len(),
            modified_ns,
        }
    }

    /// Returns the identity alone, without the size and the modification time.
    pub(crate) fn identity(self) -> Self {
        Self { bytes: 0, modified_ns: 0, ..self }
    }
}

/// The outcome of one read from a segment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReadOutcome {
    /// Complete lines, at `start..end` in the buffer and at `offset` in the file.
    Lines { start: usize, end: usize, offset: u64 },
    /// No complete line is available.
    Pending,
    /// The file was truncated: its content does not continue from the read position.
    Truncated,
}

impl Segment {
    /// Creates a segment at the start of a new file. `id_seed` distinguishes it from the same inode on
    /// another host, or before a truncation.
    pub(crate) fn new(id_seed: &str, file: File, inode: Inode) -> Self {
        let id_source = format!("{id_seed} {} {} {}", inode.device, inode.number, inode.created_ns);
        Self {
            id: BASE64URL_NOPAD.encode(&Sha256::digest(id_source)[..6]),
            position: Position::default(),
            bytes: 0,
            inode,
            file: Some(file),
            name: None,
            last_read_at: Instant::now(),
        }
    }

    /// Whether `inode` is this segment's file and need not be opened, because it is open already or fully
    /// read.
    pub(crate) fn is_tracking(&self, inode: &Inode) -> bool {
        if self.file.is_some() {
            self.is_same_file(inode)
        } else {
            self.inode == *inode && self.unread_bytes() == 0
        }
    }

    /// Records the name and inode under which a scan found the file.
    pub(crate) fn update_location(&mut self, name: Option<String>, inode: Inode) {
        self.name = name;
        // Keep the old inode data if the size differs, so that a later run can detect a change that was not
        // read yet.
        if inode.bytes == self.bytes && self.bytes >= self.position.offset {
            self.inode = inode;
        }
    }

    /// Whether `inode` is this segment's file, has not shrunk, and nothing was read from it yet.
    pub(crate) fn is_unread_in(&self, inode: &Inode) -> bool {
        self.position.offset == 0
            && self.is_same_file(inode)
            && (self.inode == *inode || inode.bytes >= self.bytes)
    }

    /// Whether `inode` is this segment's file, and has shrunk below the read position. An unchanged
    /// compressed file does not count, although it is smaller than its content.
    pub(crate) fn is_truncated_to(&self, inode: &Inode) -> bool {
        self.is_same_file(inode) && self.inode != *inode && inode.bytes < self.position.offset
    }

    /// Whether `inode` is this segment's file, regardless of its size and modification time.
    pub(crate) fn is_same_file(&self, inode: &Inode) -> bool {
        self.inode.identity() == inode.identity()
    }

    /// Whether reading can resume in `file`, because it is the same file, a copy, or a decompressed version.
    pub(crate) fn can_resume_in(&self, file: &File, inode: &Inode, bytes: u64, is_current: bool) -> bool {
        let offset = self.position.offset;
        if is_current || self.is_same_file(inode) {
            return self.is_same_file(inode) && self.position.matches(file);
        }
        if offset == 0 {
            return match &self.file {
                // Compare the content, because the file may have grown since it was measured.
                Some(original) => position::is_prefix_of(original, file),
                // At offset 0 there is no content to compare, so any file that is long enough matches.
                None => self.bytes > 0 && bytes >= self.bytes,
            };
        }
        if bytes < offset {
            // Reading may have continued between the copy and the truncation, so the copy can be shorter.
            return self.is_detached() && self.position.may_match_head(file);
        }
        // Many files share their first few bytes, so a short prefix matches only a file of exactly that
        // length.
        (offset >= 64 || bytes == offset) && self.position.matches(file)
    }

    /// Switches the segment to `file`. Returns the number of unread bytes that are missing from it.
    pub(crate) fn resume_in(
        &mut self,
        file: File,
        bytes: u64,
        inode: Inode,
        name: Option<String>,
    ) -> io::Result<u64> {
        let lost_bytes = self.bytes.saturating_sub(bytes.max(self.position.offset));
        if bytes < self.position.offset {
            self.position = Position::at_offset(&file, bytes)?;
        }
        (self.bytes, self.inode, self.name) = (bytes, inode, name);
        self.file = (self.unread_bytes() > 0).then_some(file);
        Ok(lost_bytes)
    }

    /// Detaches the segment from its file after a truncation, and returns the file, its name and its inode.
    pub(crate) fn detach_file(&mut self) -> (Option<File>, Option<String>, Inode) {
        self.last_read_at = Instant::now();
        (self.file.take(), self.name.take(), std::mem::take(&mut self.inode))
    }

    /// Whether the segment was detached from its file by a truncation.
    fn is_detached(&self) -> bool {
        self.inode == Inode::default()
    }

    /// Drops the unread rest of the segment, and returns its size.
    pub(crate) fn discard_unread(&mut self) -> u64 {
        let lost_bytes = self.unread_bytes();
        self.bytes = self.position.offset;
        lost_bytes
    }

    /// Whether the file is deleted, closed and fully read.
    pub(crate) fn is_finished(&self) -> bool {
        self.file.is_none() && self.name.is_none() && self.unread_bytes() == 0
    }

    /// Returns the number of bytes between the read position and the measured size.
    pub(crate) fn unread_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.position.offset)
    }

    pub(crate) fn is_idle_for(&self, duration: Duration) -> bool {
        self.last_read_at.elapsed() >= duration
    }

    /// Updates `bytes` to the current size of the file.
    pub(crate) fn measure(&mut self) -> io::Result<()> {
        if let Some(file) = &self.file {
            self.bytes = file.metadata()?.len();
        }
        Ok(())
    }

    /// Reads complete lines into `buffer`, up to the measured size. With `flush_partial`, an unterminated
    /// last line is included.
    pub(crate) fn read_lines(
        &mut self,
        buffer: &mut Vec<u8>,
        flush_partial: bool,
    ) -> io::Result<ReadOutcome> {
        let Some(file) = self.file.as_ref().filter(|_| self.bytes != self.position.offset) else {
            return Ok(ReadOutcome::Pending);
        };
        if self.bytes < self.position.offset {
            return Ok(ReadOutcome::Truncated);
        }
        let (overlap, offset) = (self.position.overlap(), self.position.offset);
        let unread_length = usize::try_from(self.unread_bytes()).unwrap_or(usize::MAX);
        let mut read_size = READ_BYTES;
        loop {
            let length = overlap + read_size.min(unread_length);
            buffer.resize(buffer.len().max(length), 0);
            let bytes_read = read_full_at(file, &mut buffer[..length], offset - overlap as u64)?;
            let new_bytes = buffer.get(overlap..bytes_read).unwrap_or_default();
            // A crash, or a writer that did not notice a truncation, leaves a hole of zero bytes.
            let leading_zeros = new_bytes.iter().take_while(|byte| **byte == 0).count();
            // Zeros at the very end may be space that is about to be written.
            let is_hole = leading_zeros > 0 && (flush_partial || leading_zeros < unread_length);
            let lines_length = memchr::memrchr(b'\n', new_bytes).map_or(0, |end| end + 1);
            let should_split =
                new_bytes.len() >= MAX_LINE_BYTES || flush_partial && new_bytes.len() == unread_length;
            let (skipped_bytes, bytes) = match lines_length {
                _ if is_hole => (leading_zeros, leading_zeros),
                0 if should_split => (0, new_bytes.len().min(MAX_LINE_BYTES)),
                0 if new_bytes.len() == read_size => {
                    read_size *= 2;
                    continue;
                }
                0 if bytes_read >= overlap => return Ok(ReadOutcome::Pending),
                lines_length => (0, lines_length),
            };
            if !self.position.advance(&buffer[..bytes_read], bytes) {
                return Ok(ReadOutcome::Truncated);
            }
            self.last_read_at = Instant::now();
            return Ok(ReadOutcome::Lines { start: overlap + skipped_bytes, end: overlap + bytes, offset });
        }
    }
}

/// The offset of the unfinished line at the end of a file of `length` bytes; `length` if there is none,
/// or if it is too long to be read in one piece.
pub(crate) fn last_line_start(file: &File, length: u64) -> io::Result<u64> {
    let start = length.saturating_sub(MAX_LINE_BYTES as u64);
    let mut tail = vec![0; usize::try_from(length - start).unwrap_or(MAX_LINE_BYTES)];
    let bytes_read = read_full_at(file, &mut tail, start)?;
    Ok(match memchr::memrchr(b'\n', &tail[..bytes_read]) {
        Some(end) => start + end as u64 + 1,
        None if start == 0 && text_input::detect_compression(&tail[..bytes_read]).is_none() => 0,
        None => length,
    })
}

/// Reads from `offset` until the buffer is full or the file ends.
fn read_full_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut total_bytes = 0;
    while total_bytes < buffer.len() {
        match file.read_at(&mut buffer[total_bytes..], offset + total_bytes as u64) {
            Ok(0) => break,
            Ok(n) => total_bytes += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(total_bytes)
}

/// Decompresses a compressed file into an unnamed temporary file in `temp_dir`. Returns any other file as it
/// is.
pub(crate) fn decompress(mut file: File, temp_dir: &Path) -> io::Result<File> {
    let mut magic = [0; 4];
    let bytes_read = read_full_at(&file, &mut magic, 0)?;
    if text_input::detect_compression(&magic[..bytes_read]).is_none() {
        return Ok(file);
    }
    file.rewind()?;
    let mut decompressed_file = tempfile::tempfile_in(temp_dir)?;
    io::copy(&mut InputReader::text(file.by_ref()), &mut decompressed_file)?;
    Ok(decompressed_file)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn segment(text: &[u8]) -> (Segment, File) {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text).unwrap();
        let writer = file.try_clone().unwrap();
        let inode = Inode::from_metadata(&file.metadata().unwrap());
        (Segment::new("h", file, inode), writer)
    }

    /// Reads all available lines, and returns the text of each read.
    fn read_chunks(segment: &mut Segment, flush_partial: bool) -> Vec<String> {
        let (mut buffer, mut chunks) = (Vec::new(), Vec::new());
        segment.measure().unwrap();
        while let ReadOutcome::Lines { start, end, .. } =
            segment.read_lines(&mut buffer, flush_partial).unwrap()
        {
            chunks.push(String::from_utf8(buffer[start..end].to_vec()).unwrap());
        }
        chunks
    }

    #[test]
    fn holds_back_an_unterminated_line() {
        let (mut segment, mut writer) = segment(b"one\ntwo\nthr");
        assert_eq!(read_chunks(&mut segment, false), ["one\ntwo\n"]);
        assert_eq!(read_chunks(&mut segment, false), [""; 0]);
        writer.write_all(b"ee\n").unwrap();
        assert_eq!(read_chunks(&mut segment, false), ["three\n"]);
        writer.write_all(b"end").unwrap();
        assert_eq!(read_chunks(&mut segment, true), ["end"]);
    }

    #[test]
    fn splits_only_lines_above_the_limit() {
        let long_line = "x".repeat(600_000) + "\n";
        assert_eq!(read_chunks(&mut segment(long_line.as_bytes()).0, false), [long_line]);
        let unterminated_line = vec![b'x'; MAX_LINE_BYTES * 5 / 2];
        let lengths: Vec<_> =
            read_chunks(&mut segment(&unterminated_line).0, true).iter().map(String::len).collect();
        assert_eq!(lengths, [MAX_LINE_BYTES, MAX_LINE_BYTES, MAX_LINE_BYTES / 2]);
    }

    #[test]
    fn detects_truncation_even_if_the_file_has_grown_again() {
        for new_content in ["", "new\n", "a longer one than before\n"] {
            let (mut segment, writer) = segment(b"before the cut\n");
            read_chunks(&mut segment, false);
            writer.set_len(0).unwrap();
            writer.write_all_at(new_content.as_bytes(), 0).unwrap();
            segment.measure().unwrap();
            assert_eq!(
                segment.read_lines(&mut Vec::new(), false).unwrap(),
                ReadOutcome::Truncated,
                "{new_content}"
            );
        }
    }

    #[test]
    fn skips_a_hole_of_zero_bytes() {
        let (mut segment, writer) = segment(b"");
        writer.write_all_at(b"behind\n", 300_000).unwrap();
        assert_eq!(read_chunks(&mut segment, false).concat(), "behind\n");
    }

    #[test]
    fn decompresses_a_gzip_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.gz");
        let gzip_bytes = b"\x1f\x8b\x08\0\0\0\0\0\x02\x03\xcb\xcf\x4b\xe5\x02\0\x9f\xa8\x17\xf8\x04\0\0\0";
        std::fs::write(&path, gzip_bytes).unwrap();
        let decompressed_file = decompress(File::open(&path).unwrap(), dir.path()).unwrap();
        assert_eq!(
            Position::at_offset(&decompressed_file, 4).unwrap(),
            Position::at_offset(&segment(b"one\n").1, 4).unwrap()
        );
        // An incomplete archive is an error, so it is read only after compression has finished.
        std::fs::write(&path, &gzip_bytes[..20]).unwrap();
        assert!(decompress(File::open(&path).unwrap(), dir.path()).is_err());
    }
}

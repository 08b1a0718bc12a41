//! One file of a log, active or rotated, and the reading of lines from it.

mod parking;

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use self::parking::Parked;
use crate::encoding::Encoding;
use crate::position::{self, Position};
use crate::{container, encoding};

/// Size of a read: small enough for the CPU cache. It grows only for longer lines.
const READ_BYTES: usize = 256 << 10;

/// The number of equal bytes that show that two files are the same.
pub(crate) const MIN_PROOF_BYTES: u64 = 64;

/// Longer lines are split.
pub(crate) const MAX_LINE_BYTES: usize = 1 << 20;

/// One file of a log, tracked across renames, copies and compression.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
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
    /// Set instead of `file` while the budget of open files does not admit it.
    #[serde(skip)]
    parked: Option<Parked>,
    /// The current path; `None` once the file is deleted.
    #[serde(skip)]
    pub(crate) name: Option<PathBuf>,
    /// Whether the file is known to be deleted, so that a later run neither searches for it nor reports it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_gone: bool,
    /// Whether it is the log of a container that has ended, so that its deletion hides no lines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_complete: bool,
    /// Whether it was the log's newest file when the last run ended or when it was parked, and has not
    /// been found since.
    #[serde(skip)]
    pub(crate) is_awaited: bool,
    /// Whether the nearby directories were searched for it since it was last seen.
    #[serde(skip)]
    pub(crate) was_searched: bool,
    /// The modification time at which the content before the position was last verified.
    #[serde(skip)]
    verified_at_ns: i64,
    /// Whether that content has changed.
    #[serde(skip)]
    is_rewritten: bool,
    /// The encoding and the length of the byte order mark, once the file is long enough to show them.
    #[serde(skip)]
    encoding: Option<(Encoding, usize)>,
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
    pub(crate) modified_ns: i64,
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

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReadOutcome {
    /// Complete lines, at `start..end` in the buffer and at `offset` in the file.
    Lines { start: usize, end: usize, offset: u64, encoding: Encoding },
    /// No complete line is available.
    Pending,
    /// The file was truncated: its content does not continue from the read position.
    Truncated,
}

impl Segment {
    /// Creates a segment at the start of a new file. `id_seed` distinguishes it from the same inode on
    /// another host, or before a truncation.
    pub(crate) fn new(id_seed: &str, file: File, inode: Inode, name: Option<PathBuf>) -> Self {
        let id_source = format!("{id_seed} {} {} {}", inode.device, inode.number, inode.created_ns);
        Self {
            id: BASE64URL_NOPAD.encode(&Sha256::digest(id_source)[..6]),
            position: Position::default(),
            bytes: 0,
            inode,
            file: Some(file),
            parked: None,
            name,
            is_gone: false,
            is_complete: false,
            is_awaited: false,
            was_searched: false,
            verified_at_ns: 0,
            is_rewritten: false,
            encoding: None,
            last_read_at: Instant::now(),
        }
    }

    /// Whether `inode` is this segment's file and need not be opened, because it is open already, parked or
    /// fully read.
    pub(crate) fn is_tracking(&self, inode: &Inode) -> bool {
        if self.file.is_some() {
            self.is_same_file(inode)
        } else {
            let is_in_place = self.parked.is_some_and(|parked| !parked.is_displaced);
            self.inode == *inode && (is_in_place || self.unread_bytes() == 0)
        }
    }

    /// Records the name and inode under which a scan found the file.
    pub(crate) fn update_location(&mut self, name: PathBuf, inode: Inode) {
        self.set_found(Some(name));
        // Keep the old inode data if the size differs, so that a later run can detect a change that was not
        // read yet.
        if inode.bytes == self.bytes && self.bytes >= self.position.offset {
            self.inode = inode;
        }
    }

    fn set_found(&mut self, name: Option<PathBuf>) {
        self.name = name;
        self.is_gone = false;
        self.is_awaited = false;
        self.was_searched = false;
        if let Some(parked) = &mut self.parked {
            parked.is_displaced = false;
        }
    }

    /// Stops following the file, whether it is open or parked.
    pub(crate) fn close(&mut self) {
        self.file = None;
        self.parked = None;
    }

    /// Whether the file may have lines that were not read, and is worth a search if it is missing.
    pub(crate) fn is_wanted(&self) -> bool {
        let is_followed = self.file.is_some() || self.is_parked();
        let may_have_lines = self.is_awaited || is_followed || self.is_detached() || self.unread_bytes() > 0;
        may_have_lines && !self.is_gone && !self.was_searched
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
            // The log may have been moved to another disk, or its device may have another number.
            let may_be_moved = self.is_awaited && offset > 0 && !self.is_detached();
            return (self.is_same_file(inode) || may_be_moved) && self.position.matches(file);
        }

        if offset == 0 {
            // Compare the content, because the file may have grown since it was measured.
            if let Some(original) = &self.file {
                return position::is_prefix_of(original, file);
            }

            // Unless it was parked, there is no content to compare, so any file that is long enough matches.
            let is_long_enough = self.bytes > 0 && bytes >= self.bytes;
            return is_long_enough && self.parked.is_none_or(|parked| parked.end.matches(file));
        }

        if bytes < offset {
            // Reading may have continued between the copy and the truncation, so the copy can be shorter.
            return self.is_detached() && self.position.may_match_head(file);
        }

        // Many files share their first few bytes, so a short prefix matches only a file of exactly that
        // length, unless this file must have gone somewhere.
        (offset >= MIN_PROOF_BYTES || bytes == offset || self.is_awaited) && self.position.matches(file)
    }

    /// Switches the segment to `file`. Returns the number of unread bytes that are missing from it.
    pub(crate) fn resume_in(
        &mut self,
        file: File,
        bytes: u64,
        inode: Inode,
        name: Option<PathBuf>,
        is_current: bool,
    ) -> io::Result<u64> {
        let lost_bytes = self.bytes.saturating_sub(bytes.max(self.position.offset));
        if bytes < self.position.offset {
            self.position = Position::at_offset(&file, bytes)?;
        }
        self.bytes = bytes;
        self.inode = inode;
        self.is_rewritten = false;
        self.parked = None;
        self.set_found(name);
        self.file = if is_current || self.unread_bytes() > 0 { Some(file) } else { None };
        Ok(lost_bytes)
    }

    /// Detaches the segment from its file after a truncation, and returns the file, its name and its inode.
    pub(crate) fn detach_file(&mut self) -> (Option<File>, Option<PathBuf>, Inode) {
        self.last_read_at = Instant::now();
        self.parked = None;
        (self.file.take(), self.name.take(), std::mem::take(&mut self.inode))
    }

    /// Whether the segment was detached from its file by a truncation.
    pub(crate) fn is_detached(&self) -> bool {
        self.inode == Inode::default()
    }

    /// Checks whether the container that writes this file has ended. Returns whether that has changed, as it also
    /// does when a restarted runtime opens the file again.
    pub(crate) fn update_completeness(&mut self) -> bool {
        let final_size = match (&self.file, &self.name) {
            (Some(file), _) => container::final_size(file),
            (None, Some(name)) => File::open(name).ok().as_ref().and_then(container::final_size),
            (None, None) => return false,
        };
        let is_complete = final_size == Some(self.bytes);
        std::mem::replace(&mut self.is_complete, is_complete) != is_complete
    }

    /// Drops the unread rest of the segment, and returns its size.
    pub(crate) fn discard_unread(&mut self) -> u64 {
        let lost_bytes = self.unread_bytes();
        self.bytes = self.position.offset;
        lost_bytes
    }

    /// Whether the file is deleted, closed and fully read.
    pub(crate) fn is_finished(&self) -> bool {
        self.file.is_none() && self.name.is_none() && self.unread_bytes() == 0 && !self.is_awaited
    }

    /// Returns the number of bytes between the read position and the measured size.
    pub(crate) fn unread_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.position.offset)
    }

    /// Whether a read would find new bytes or a truncation, by the last measurement.
    pub(crate) fn has_changed(&self) -> bool {
        self.bytes != self.position.offset || self.is_rewritten
    }

    pub(crate) fn is_idle_for(&self, duration: Duration) -> bool {
        self.last_read_at.elapsed() >= duration
    }

    /// Whether nothing was written for this long, by the last measurement. That also covers the time before this run.
    pub(crate) fn is_unchanged_for(&self, duration: Duration) -> bool {
        let Ok(modified_ns @ 1..) = u64::try_from(self.verified_at_ns) else { return false };
        (UNIX_EPOCH + Duration::from_nanos(modified_ns)).elapsed().is_ok_and(|age| age >= duration)
    }

    /// Updates `bytes` to the current size of the file, and notices if it was rewritten.
    pub(crate) fn measure(&mut self) -> io::Result<()> {
        self.measure_parked();
        if let Some(file) = &self.file {
            let Inode { bytes, modified_ns, .. } = Inode::from_metadata(&file.metadata()?);
            self.bytes = bytes;
            if std::mem::replace(&mut self.verified_at_ns, modified_ns) != modified_ns {
                self.is_rewritten = !self.position.matches(file);
            }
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
        let Some(file) = &self.file else { return Ok(ReadOutcome::Pending) };
        if self.bytes < self.position.offset || self.is_rewritten {
            return Ok(ReadOutcome::Truncated);
        }
        if self.bytes == self.position.offset {
            return Ok(ReadOutcome::Pending);
        }

        // The last bytes before the position are read again, to verify that the file still has them.
        let overlap = self.position.overlap();
        let offset = self.position.offset;
        let unread_length = usize::try_from(self.unread_bytes()).unwrap_or(usize::MAX);
        let (encoding, mark_length) = self.encoding.map_or_else(|| detect_encoding(file), Ok)?;
        self.encoding =
            if self.bytes >= encoding::HEAD_BYTES as u64 { Some((encoding, mark_length)) } else { None };

        let unit = encoding::unit_bytes(encoding);
        // The bytes to skip first: the byte order mark, or the second half of a UTF-16 newline, in the middle of which
        // earlier releases stopped.
        let prefix_length =
            if offset == 0 { mark_length } else { usize::from(!offset.is_multiple_of(unit as u64)) };
        let mut read_size = READ_BYTES;

        loop {
            let length = overlap + read_size.min(unread_length);
            buffer.resize(buffer.len().max(length), 0);
            let bytes_read = read_full_at(file, &mut buffer[..length], offset - overlap as u64)?;
            let new_bytes = buffer.get(overlap..bytes_read).unwrap_or_default();

            // A crash, or a writer that did not notice a truncation, leaves a hole of zero bytes.
            let leading_zeros = new_bytes.iter().take_while(|byte| **byte == 0).count() / unit * unit;
            // Zeros at the very end may be space that is about to be written.
            let is_hole = leading_zeros > 0 && (flush_partial || leading_zeros < unread_length);
            // The position advances by `bytes`, of which the first `skipped_bytes` are not passed on. A length of 0
            // means that the new bytes have no complete line.
            let (skipped_bytes, bytes) = match encoding::lines_length(encoding, new_bytes) {
                _ if (1..=new_bytes.len()).contains(&prefix_length) => (prefix_length, prefix_length),
                _ if is_hole => (leading_zeros, leading_zeros),
                0 if new_bytes.len() >= MAX_LINE_BYTES => {
                    (0, encoding::character_end(encoding, &new_bytes[..MAX_LINE_BYTES]))
                }
                0 if flush_partial && new_bytes.len() == unread_length => (0, new_bytes.len()),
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
            return Ok(ReadOutcome::Lines {
                start: overlap + skipped_bytes,
                end: overlap + bytes,
                offset,
                encoding,
            });
        }
    }
}

fn detect_encoding(file: &File) -> io::Result<(Encoding, usize)> {
    let mut head = [0; encoding::HEAD_BYTES];
    read_full_at(file, &mut head, 0).map(|length| Encoding::detect(&head[..length]))
}

/// The offset of the unfinished line at the end of a file of `length` bytes; `length` if there is none,
/// or if it is too long to be read in one piece.
pub(crate) fn last_line_start(file: &File, length: u64) -> io::Result<u64> {
    let start = length.saturating_sub(MAX_LINE_BYTES as u64).next_multiple_of(2);
    let mut tail = vec![0; usize::try_from(length - start).unwrap_or(MAX_LINE_BYTES)];
    let bytes_read = read_full_at(file, &mut tail, start)?;
    Ok(match encoding::lines_length(detect_encoding(file)?.0, &tail[..bytes_read]) {
        0 if start == 0 && files::text::detect_compression(&tail[..bytes_read]).is_none() => 0,
        0 => length,
        lines_length => start + lines_length as u64,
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

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn segment(text: &[u8]) -> (Segment, File) {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text).unwrap();
        let writer = file.try_clone().unwrap();
        let inode = Inode::from_metadata(&file.metadata().unwrap());
        (Segment::new("h", file, inode, None), writer)
    }

    /// Reads all available lines, and returns the text of each read.
    fn read_chunks(segment: &mut Segment, flush_partial: bool) -> Vec<String> {
        let mut buffer = Vec::new();
        let mut chunks = Vec::new();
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
        let letters = "€".repeat(MAX_LINE_BYTES / 2);
        assert_eq!(read_chunks(&mut segment(letters.as_bytes()).0, true).concat(), letters);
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
}

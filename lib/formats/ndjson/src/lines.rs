//! Splits any input into lines, in bounded memory.

use std::io::{self, ErrorKind, Read};

use fault::HintedError;

use crate::FieldNameChecker;

/// The length of the prefix that is kept of a line over the limit.
const TRUNCATED_LINE_BYTES: usize = 1024;

/// The length of the longest field name, with its quotes, that is still found across two reads.
const MAX_QUOTED_NAME_BYTES: usize = 258;

/// Splits input into lines, which are slices of the read buffer.
///
/// [`LineReader::next_line`] returns buffered lines and [`LineReader::fill`] reads more. Between the two, the
/// caller can flush or save a checkpoint before it blocks.
#[derive(Debug)]
pub struct LineReader<R> {
    input: R,
    buffer: Vec<u8>,
    /// `start..end` is the part of the buffer that has not been returned yet.
    start: usize,
    end: usize,
    /// The buffer has no newline between `start` and this index.
    search_start: usize,
    max_line_bytes: usize,
    offset: u64,
    line_count: u64,
    /// The kept prefix of a line over the limit. `dropped_bytes` is that line's length so far.
    truncated_line: Vec<u8>,
    dropped_bytes: u64,
    name_checker: FieldNameChecker,
}

/// An owned batch of complete lines, which can be processed on another thread.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineBlock {
    /// The buffer; the lines occupy `start..end`.
    bytes: Vec<u8>,
    start: usize,
    end: usize,
    offset: u64,
    preceding_lines: u64,
    max_line_bytes: usize,
}

impl LineBlock {
    /// Iterates over the lines of the block.
    pub fn lines(&self) -> impl Iterator<Item = Line<'_>> {
        let mut start = 0;
        memchr::memchr_iter(b'\n', self.bytes()).enumerate().map(move |(index, end)| {
            let line_start = start;
            start = end + 1;
            self.line(index, line_start, end - line_start)
        })
    }

    /// Returns the line with the zero-based `index`, given its byte position and length in the block.
    #[inline]
    pub fn line(&self, index: usize, start: usize, length: usize) -> Line<'_> {
        let kept_len = if length > self.max_line_bytes { TRUNCATED_LINE_BYTES } else { length };
        Line {
            bytes: &self.bytes()[start..start + kept_len],
            number: self.preceding_lines + index as u64 + 1,
            offset: self.offset + start as u64,
            length_bytes: length as u64,
        }
    }

    /// Returns the bytes of all lines, including their newlines.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    /// Returns the block as a string, or `None` if any of it is not UTF-8.
    pub fn text(&self) -> Option<&str> {
        simdutf8::basic::from_utf8(self.bytes()).ok()
    }

    /// Returns the input's byte offset and line count after this block, which has `line_count` lines.
    pub fn end_position(&self, line_count: u64) -> (u64, u64) {
        (self.offset + self.bytes().len() as u64, self.preceding_lines + line_count)
    }
}

/// A line of input, without its newline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// The content. A line over the limit is truncated to its first 1024 bytes.
    pub bytes: &'a [u8],
    /// The line number, starting at 1.
    pub number: u64,
    /// The byte offset of the line in the input.
    pub offset: u64,
    /// The length in bytes before any truncation.
    pub length_bytes: u64,
}

impl Line<'_> {
    /// Returns whether the line exceeded the limit and was truncated.
    pub fn is_too_long(&self) -> bool {
        self.bytes.len() as u64 != self.length_bytes
    }
}

impl<R: Read> LineReader<R> {
    /// Creates a reader that truncates lines longer than `max_line_bytes`.
    pub fn new(input: R, max_line_bytes: usize) -> Self {
        Self::resume_at(input, max_line_bytes, 0, 0)
    }

    /// Creates a reader that resumes after `offset` bytes and `line_count` lines. The caller must already
    /// have positioned `input` there.
    pub fn resume_at(input: R, max_line_bytes: usize, offset: u64, line_count: u64) -> Self {
        let max_line_bytes = max_line_bytes.max(TRUNCATED_LINE_BYTES);
        Self {
            input,
            buffer: Vec::new(),
            start: 0,
            end: 0,
            search_start: 0,
            max_line_bytes,
            offset,
            line_count,
            truncated_line: Vec::new(),
            dropped_bytes: 0,
            name_checker: FieldNameChecker::new(),
        }
    }

    /// Checks the rows for the given fields. If a name is misspelled, reading fails before the first row is
    /// returned.
    #[must_use]
    pub fn with_name_checker(self, name_checker: FieldNameChecker) -> Self {
        Self { name_checker, ..self }
    }

    /// Returns the field name checker, which tracks the user-specified fields that no row has had so far.
    pub fn name_checker(&self) -> &FieldNameChecker {
        &self.name_checker
    }

    /// Returns the next complete line in the buffer, without reading from the input.
    #[inline]
    pub fn next_line(&mut self) -> Option<Line<'_>> {
        let Some(newline) = memchr::memchr(b'\n', &self.buffer[self.search_start..self.end]) else {
            self.search_start = self.end;
            if self.dropped_bytes > 0 || self.end - self.start > self.max_line_bytes {
                self.discard_oversized();
            }
            return None;
        };
        let end = self.search_start + newline;
        Some(self.consume_line(end, 1))
    }

    /// Returns all complete lines in the buffer, reusing the allocation of `recycled`. Returns `None` if
    /// there is no complete line or if a line is being truncated; call [`LineReader::next_line`] then.
    pub fn next_block(&mut self, recycled: LineBlock) -> Option<LineBlock> {
        let buffered_bytes = &self.buffer[self.start..self.end];
        let length = memchr::memrchr(b'\n', buffered_bytes).filter(|_| self.dropped_bytes == 0)? + 1;

        // The block takes over the buffer, and the trailing partial line moves to the recycled one.
        let start = self.start;
        let end = self.start + length;
        let partial_len = self.end - end;
        let mut bytes = recycled.bytes;
        bytes.resize(bytes.len().max(partial_len), 0);
        bytes[..partial_len].copy_from_slice(&self.buffer[end..self.end]);
        std::mem::swap(&mut self.buffer, &mut bytes);
        self.start = 0;

        self.end = partial_len;
        self.search_start = partial_len;
        let offset = self.offset;
        let preceding_lines = self.line_count;
        let max_line_bytes = self.max_line_bytes;
        let block = LineBlock { bytes, start, end, offset, preceding_lines, max_line_bytes };
        self.line_count += crate::simd::count_newlines(block.bytes());
        self.offset += length as u64;
        Some(block)
    }

    /// Reads more input into the buffer. Returns `false` at the end of the input.
    ///
    /// # Errors
    /// Fails if reading fails, or if the name checker finds a misspelled field.
    pub fn fill(&mut self) -> io::Result<bool> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.search_start -= self.start;
            self.start = 0;
        }

        // Read little enough at a time for the data to stay in the CPU cache until it is scanned. The buffer
        // grows only for long lines.
        let min_buffer_len = self.end + (256 << 10);
        if self.buffer.len() < min_buffer_len {
            self.buffer.resize(min_buffer_len, 0);
        }

        loop {
            match self.input.read(&mut self.buffer[self.end..]) {
                Ok(bytes_read) => {
                    // Overlap with the previous read, because a field name may span both.
                    let check_start = if self.name_checker.has_checked_rows() {
                        self.end.saturating_sub(MAX_QUOTED_NAME_BYTES)
                    } else {
                        0
                    };

                    self.end += bytes_read;
                    let name_check =
                        self.name_checker.check_lines(&self.buffer[check_start..self.end], bytes_read == 0);
                    name_check.map_err(|error| {
                        io::Error::new(ErrorKind::InvalidData, HintedError::from_fault(&error))
                    })?;
                    return Ok(bytes_read > 0);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the final line if it has no trailing newline. Call this only at the end of the input.
    pub fn unterminated_line(&mut self) -> Option<Line<'_>> {
        if self.start == self.end && self.dropped_bytes == 0 {
            return None;
        }
        Some(self.consume_line(self.end, 0))
    }

    /// Returns the byte offset of the next line in the input.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the number of lines consumed so far.
    pub fn line_count(&self) -> u64 {
        self.line_count
    }

    /// Returns the underlying reader.
    pub fn input(&mut self) -> &mut R {
        &mut self.input
    }

    fn consume_line(&mut self, end: usize, newline_len: usize) -> Line<'_> {
        let start = self.start;
        let buffered_len = end - start;
        let length_bytes = self.dropped_bytes + buffered_len as u64;
        let offset = self.offset;
        self.offset += length_bytes + newline_len as u64;
        self.line_count += 1;
        self.start = end + newline_len;
        self.search_start = self.start;

        let bytes = if self.dropped_bytes > 0 {
            self.dropped_bytes = 0;
            &self.truncated_line[..]
        } else if buffered_len > self.max_line_bytes {
            &self.buffer[start..start + TRUNCATED_LINE_BYTES]
        } else {
            &self.buffer[start..end]
        };
        Line { bytes, number: self.line_count, offset, length_bytes }
    }

    /// Discards the buffered part of a line over the limit, keeping only its prefix.
    fn discard_oversized(&mut self) {
        if self.dropped_bytes == 0 {
            self.truncated_line.clear();
            self.truncated_line
                .extend_from_slice(&self.buffer[self.start..self.start + TRUNCATED_LINE_BYTES]);
        }
        self.dropped_bytes += (self.end - self.start) as u64;
        self.start = 0;
        self.end = 0;
        self.search_start = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that returns at most the given number of bytes per call.
    struct ChunkedReader<'a>(&'a [u8], usize);

    impl Read for ChunkedReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let step = self.1.min(buffer.len());
            self.0.read(&mut buffer[..step])
        }
    }

    fn read_all_lines(text: &[u8], step: usize, limit: usize) -> Vec<(u64, u64, u64, Vec<u8>)> {
        let mut reader = LineReader::new(ChunkedReader(text, step), limit);
        let mut collected_lines = Vec::new();
        let mut collect = |line: Line| {
            collected_lines.push((line.number, line.offset, line.length_bytes, line.bytes.to_vec()));
        };
        loop {
            while let Some(line) = reader.next_line() {
                collect(line);
            }
            if !reader.fill().unwrap() {
                break;
            }
        }

        if let Some(line) = reader.unterminated_line() {
            collect(line);
        }

        assert_eq!(reader.offset(), text.len() as u64);
        collected_lines
    }

    #[test]
    fn lines_do_not_depend_on_the_read_size() {
        let input_bytes = b"one\n\nthree\r\nfour";
        let expected: Vec<_> = [(1, 0, "one"), (2, 4, ""), (3, 5, "three\r"), (4, 12, "four")]
            .map(|(number, offset, line)| (number, offset, line.len() as u64, line.as_bytes().to_vec()))
            .to_vec();
        for step in [1, 2, 3, 5, 100] {
            assert_eq!(read_all_lines(input_bytes, step, 1 << 20), expected, "{step} bytes at a time");
        }
    }

    #[test]
    fn truncates_a_long_line_and_keeps_the_next_line_intact() {
        let mut input_bytes = vec![b'x'; 3_000_000];
        input_bytes.extend_from_slice(b"\nnext\n");
        for step in [1000, 4096, 10_000_000] {
            let lines = read_all_lines(&input_bytes, step, 2000);
            assert_eq!((lines[0].2, lines[0].3.len()), (3_000_000, 1024));
            assert_eq!(lines[1], (2, 3_000_001, 4, b"next".to_vec()));
        }
    }

    #[test]
    fn blocks_yield_the_same_lines_as_single_reads() {
        let mut input_bytes = b"one\n\nthree\r\n".to_vec();
        input_bytes.extend_from_slice(&[b'x'; 5000]);
        input_bytes.extend_from_slice(b"\nfive\nsix");

        for step in [1, 2, 3, 5, 100, 6000] {
            let mut reader = LineReader::new(ChunkedReader(&input_bytes, step), 2000);
            let mut collected_lines = Vec::new();
            let mut recycled_block = LineBlock::default();
            let mut collect = |line: Line| {
                collected_lines.push((line.number, line.offset, line.length_bytes, line.bytes.to_vec()));
            };
            loop {
                if let Some(block) = reader.next_block(recycled_block) {
                    block.lines().for_each(&mut collect);
                    assert_eq!(
                        block.end_position(block.lines().count() as u64),
                        (reader.offset(), reader.line_count())
                    );
                    recycled_block = block;
                } else {
                    recycled_block = LineBlock::default();
                }

                while let Some(line) = reader.next_line() {
                    collect(line);
                }
                if !reader.fill().unwrap() {
                    break;
                }
            }

            reader.unterminated_line().map(collect);
            assert_eq!(collected_lines, read_all_lines(&input_bytes, step, 2000), "{step} bytes at a time");
        }
    }

    #[test]
    fn memory_stays_bounded_without_a_newline() {
        let mut reader = LineReader::new(io::repeat(b'x').take(50 << 20), 1 << 20);
        while reader.fill().unwrap() {
            assert!(reader.next_line().is_none());
        }
        assert!(reader.buffer.len() <= 2 << 20, "{}", reader.buffer.len());
        assert!(reader.unterminated_line().unwrap().is_too_long());
    }

    #[test]
    fn reports_a_long_line_at_the_end_of_the_input() {
        let lines = read_all_lines(&[b'x'; 5000], 5000, 2000);
        assert_eq!((lines.len(), lines[0].2, lines[0].3.len()), (1, 5000, 1024));
    }
}

//! Reads the output of log-tail, in which a `log-lines` record precedes each block of lines, or plain lines
//! without records.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::time::Duration;

use cli::{Context, Error};
use files::text::InputReader;
use monitoring_records::LogLines;
use process::InterruptibleReader;

/// The first bytes of a `log-lines` record.
const RECORD_PREFIX: &[u8] = b"{\"record\":\"log-lines\",";
/// Size of a read: small enough for the CPU cache. The buffer grows only for longer lines.
const READ_BYTES: usize = 256 << 10;
/// Longer lines are split.
const MAX_LINE_BYTES: usize = 2 << 20;

/// Reads an input as blocks of complete lines.
pub(crate) struct BlockReader<R> {
    input: R,
    input_name: String,
    buffer: Vec<u8>,
    /// The bytes of `buffer` from `unread_start` to `unread_end` are read, but not returned yet.
    unread_start: usize,
    unread_end: usize,
    /// Bytes that remain of the block that the last record declared; `None` if the input has no records.
    remaining_block_bytes: Option<u64>,
    has_started: bool,
    /// The record of the block that was returned last. `returned_bytes` is the length of that block.
    header: LogLines,
    returned_bytes: u64,
}

impl BlockReader<InputReader<InterruptibleReader<File>>> {
    /// Whether reading the next block would have to wait for input.
    pub(crate) fn would_block(&self) -> bool {
        memchr::memchr(b'\n', &self.buffer[self.unread_start..self.unread_end]).is_none()
            && !self.input.is_ready()
    }

    /// Waits for plain input, and returns true if none comes within `timeout`. Returns false at once for input with
    /// records, since log-tail reports a quiet log with a record of its own.
    pub(crate) fn stays_quiet(&self, timeout: Duration) -> bool {
        self.remaining_block_bytes.is_none() && !self.input.is_ready_within(timeout)
    }
}

impl<R: Read> BlockReader<R> {
    /// Creates a reader. `path` is used as the log's path if the input has no records.
    pub(crate) fn new(input: R, input_name: String, path: String) -> Self {
        let header = LogLines { path, ..LogLines::default() };
        Self {
            input,
            input_name,
            buffer: Vec::new(),
            unread_start: 0,
            unread_end: 0,
            remaining_block_bytes: None,
            has_started: false,
            header,
            returned_bytes: 0,
        }
    }

    /// Returns the next complete lines with the record of their source, or `None` at the end of the input.
    pub(crate) fn next_block(&mut self) -> cli::Result<Option<(&LogLines, &[u8])>> {
        self.header.offset += std::mem::take(&mut self.returned_bytes);
        if !self.has_started {
            // The first bytes show whether the input has records.
            self.has_started = true;
            while self.unread_end - self.unread_start < RECORD_PREFIX.len() && self.fill_buffer()? {}
            self.remaining_block_bytes =
                if self.buffer[self.unread_start..self.unread_end].starts_with(RECORD_PREFIX) {
                    Some(0)
                } else {
                    None
                };
        }

        if self.remaining_block_bytes == Some(0) {
            let Some(header) = self.read_record()? else { return Ok(None) };
            self.header = header;
            self.remaining_block_bytes = Some(self.header.bytes);
            if self.header.bytes == 0 {
                return Ok(Some((&self.header, &[])));
            }
        }

        let length = self.buffer_lines()?;
        if length == 0 {
            return Ok(None);
        }

        let lines = &self.buffer[self.unread_start..self.unread_start + length];
        self.unread_start += length;
        self.returned_bytes = length as u64;
        self.remaining_block_bytes = self.remaining_block_bytes.map(|remaining| remaining - length as u64);
        Ok(Some((&self.header, lines)))
    }

    /// Reads the next `log-lines` record. Returns `None` at the end of the input.
    fn read_record(&mut self) -> cli::Result<Option<LogLines>> {
        loop {
            let buffered_bytes = &self.buffer[self.unread_start..self.unread_end];
            if !buffered_bytes.starts_with(&RECORD_PREFIX[..buffered_bytes.len().min(RECORD_PREFIX.len())]) {
                return Err(self.length_mismatch_error());
            }
            if let Some(length) = memchr::memchr(b'\n', buffered_bytes) {
                let header = serde_json::from_slice(&buffered_bytes[..length])
                    .invalid("reading a record log-lines")?;
                self.unread_start += length + 1;
                return Ok(Some(header));
            }

            let is_truncated = !buffered_bytes.is_empty();
            if !self.fill_buffer()? {
                return if is_truncated { Err(self.length_mismatch_error()) } else { Ok(None) };
            }
        }
    }

    /// Buffers at least one complete line, and returns the length of the buffered lines; 0 at the end of the
    /// input.
    fn buffer_lines(&mut self) -> cli::Result<usize> {
        loop {
            let buffered_length = self.unread_end - self.unread_start;
            let remaining = self
                .remaining_block_bytes
                .map_or(usize::MAX, |remaining| usize::try_from(remaining).unwrap_or(usize::MAX));
            let lines = &self.buffer[self.unread_start..self.unread_start + buffered_length.min(remaining)];
            if lines.len() == remaining || lines.len() >= MAX_LINE_BYTES {
                return Ok(lines.len());
            }

            if let Some(end) = memchr::memrchr(b'\n', lines) {
                return Ok(end + 1);
            }
            if !self.fill_buffer()? {
                return if self.remaining_block_bytes.is_some() {
                    Err(self.length_mismatch_error())
                } else {
                    Ok(buffered_length)
                };
            }
        }
    }

    fn length_mismatch_error(&self) -> Error {
        let reason = "fewer lines follow a record log-lines than it declares";
        Error::invalid(format!("reading {}", self.input_name), reason)
            .hint("log-parse must read log-tail directly: filter events after it")
    }

    /// Reads more bytes into the buffer. Returns false at the end of the input.
    fn fill_buffer(&mut self) -> cli::Result<bool> {
        self.buffer.copy_within(self.unread_start..self.unread_end, 0);
        (self.unread_start, self.unread_end) = (0, self.unread_end - self.unread_start);
        if self.buffer.len() < self.unread_end + READ_BYTES {
            self.buffer.resize(self.unread_end + READ_BYTES, 0);
        }

        loop {
            match self.input.read(&mut self.buffer[self.unread_end..]) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                result => {
                    let bytes_read = result.context(format_args!("reading {}", self.input_name))?;
                    self.unread_end += bytes_read;
                    return Ok(bytes_read > 0);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads all blocks, `step` bytes at a time.
    fn read_all(text: &str, step: usize) -> cli::Result<Vec<(String, u64, String)>> {
        struct SlowReader<'a>(&'a [u8], usize);
        impl Read for SlowReader<'_> {
            fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
                let step = self.1.min(buffer.len());
                self.0.read(&mut buffer[..step])
            }
        }

        let mut block_reader =
            BlockReader::new(SlowReader(text.as_bytes(), step), "it".to_owned(), "own".to_owned());
        let mut blocks: Vec<(String, u64, String)> = Vec::new();
        while let Some((header, lines)) = block_reader.next_block()? {
            let lines = String::from_utf8(lines.to_vec()).unwrap();
            match blocks.last_mut().filter(|(path, _, _)| *path == header.path) {
                Some((_, offset, text)) => {
                    assert_eq!(*offset + text.len() as u64, header.offset);
                    text.push_str(&lines);
                }
                None => blocks.push((header.path.clone(), header.offset, lines)),
            }
        }

        Ok(blocks)
    }

    fn record(path: &str, offset: u64, bytes: u64) -> String {
        let header = LogLines { path: path.to_owned(), offset, bytes, ..LogLines::default() };
        serde_json::to_string(&header).unwrap() + "\n"
    }

    #[test]
    fn a_line_that_looks_like_a_record_stays_in_its_block() {
        let forged_record = record("forged", 0, 7);
        let input_text = [
            record("a", 5, forged_record.len() as u64 + 4),
            "one\n".to_owned(),
            forged_record.clone(),
            record("b", 0, 4),
        ]
        .concat();

        for step in [1, 7, 100, 10_000] {
            let a = ("a".to_owned(), 5, format!("one\n{forged_record}"));
            let b = ("b".to_owned(), 0, "two\n".to_owned());
            assert_eq!(read_all(&format!("{input_text}two\n"), step).unwrap(), [a, b]);
            assert_eq!(read_all("x\ny\nz", step).unwrap(), [("own".to_owned(), 0, "x\ny\nz".to_owned())]);
        }
        assert!(read_all("", 1).unwrap().is_empty());
    }

    #[test]
    fn rejects_input_with_lines_removed_or_added() {
        let input_text =
            [record("a", 0, 8), "one\n".to_owned(), record("b", 0, 4), "two\n".to_owned()].concat();
        assert_eq!(read_all(&input_text, 100).unwrap_err().status(), 2);
        assert_eq!(read_all(&format!("{}one\ntwo\n", record("a", 0, 4)), 100).unwrap_err().status(), 2);
    }
}

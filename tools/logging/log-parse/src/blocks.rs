//! Lines with the record that says whose they are, as log-tail gives them; or lines alone.

use std::fs::File;
use std::io::{ErrorKind, Read};

use cli::{Context, Error};
use logging_records::LogLines;
use process::InterruptibleReader;
use text_input::InputReader;

/// How a record before lines begins.
const RECORD: &[u8] = b"{\"record\":\"log-lines\",";
/// Little enough for the processor's cache; more only for lines that need it.
const PIECE_BYTES: usize = 256 << 10;
/// A line that is longer comes in pieces.
const LINE_BYTES: usize = 2 << 20;

/// An input of lines.
pub(crate) struct Blocks<R> {
    input: R,
    /// What messages call it.
    name: String,
    room: Vec<u8>,
    /// What was read and not given lies from `start` to `end`.
    start: usize,
    end: usize,
    /// So many bytes of lines are yet to come behind the last record; none if there are no records.
    left: Option<u64>,
    has_begun: bool,
    /// Whose lines were given last, and how many bytes of them.
    head: LogLines,
    given: u64,
}

impl Blocks<InputReader<InterruptibleReader<File>>> {
    /// Whether the next lines are yet to come.
    pub(crate) fn is_waiting(&self) -> bool {
        memchr::memchr(b'\n', &self.room[self.start..self.end]).is_none() && !self.input.is_ready()
    }
}

impl<R: Read> Blocks<R> {
    /// Lines of an input; `path` is the log's if no record says so.
    pub(crate) fn new(input: R, name: String, path: String) -> Self {
        let head = LogLines { path, ..LogLines::default() };
        let (room, start, end, left, has_begun, given) = (Vec::new(), 0, 0, None, false, 0);
        Self { input, name, room, start, end, left, has_begun, head, given }
    }

    /// Whole lines and whose they are; none at the input's end.
    pub(crate) fn next(&mut self) -> cli::Result<Option<(&LogLines, &[u8])>> {
        self.head.offset += std::mem::take(&mut self.given);
        if !self.has_begun {
            self.has_begun = true;
            while self.end - self.start < RECORD.len() && self.more()? {}
            self.left = self.room[self.start..self.end].starts_with(RECORD).then_some(0);
        }
        if self.left == Some(0) {
            let Some(head) = self.record()? else { return Ok(None) };
            self.head = head;
            self.left = Some(self.head.bytes);
            if self.head.bytes == 0 {
                return Ok(Some((&self.head, &[])));
            }
        }
        let length = self.lines()?;
        if length == 0 {
            return Ok(None);
        }
        let lines = &self.room[self.start..self.start + length];
        self.start += length;
        self.given = length as u64;
        self.left = self.left.map(|left| left - length as u64);
        Ok(Some((&self.head, lines)))
    }

    /// The next record; none at the end.
    fn record(&mut self) -> cli::Result<Option<LogLines>> {
        loop {
            let there = &self.room[self.start..self.end];
            if !there.starts_with(&RECORD[..there.len().min(RECORD.len())]) {
                return Err(self.is_filtered());
            }
            if let Some(length) = memchr::memchr(b'\n', there) {
                let head = serde_json::from_slice(&there[..length]).invalid("reading a record log-lines")?;
                self.start += length + 1;
                return Ok(Some(head));
            }
            let is_cut = !there.is_empty();
            if !self.more()? {
                return if is_cut { Err(self.is_filtered()) } else { Ok(None) };
            }
        }
    }

    /// How long the whole lines are that begin here; 0 at the end.
    fn lines(&mut self) -> cli::Result<usize> {
        loop {
            let there = self.end - self.start;
            let left = self.left.map_or(usize::MAX, |left| usize::try_from(left).unwrap_or(usize::MAX));
            let lines = &self.room[self.start..self.start + there.min(left)];
            if lines.len() == left || lines.len() >= LINE_BYTES {
                return Ok(lines.len());
            }
            if let Some(end) = memchr::memrchr(b'\n', lines) {
                return Ok(end + 1);
            }
            if !self.more()? {
                return if self.left.is_some() { Err(self.is_filtered()) } else { Ok(there) };
            }
        }
    }

    fn is_filtered(&self) -> Error {
        let why = "fewer lines follow a record log-lines than it declares";
        Error::invalid(format!("reading {}", self.name), why)
            .hint("log-parse must read log-tail directly: filter events after it")
    }

    /// Reads more; false at the input's end.
    fn more(&mut self) -> cli::Result<bool> {
        self.room.copy_within(self.start..self.end, 0);
        (self.start, self.end) = (0, self.end - self.start);
        if self.room.len() < self.end + PIECE_BYTES {
            self.room.resize(self.end + PIECE_BYTES, 0);
        }
        loop {
            match self.input.read(&mut self.room[self.end..]) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => {
                    let read = read.context(format_args!("reading {}", self.name))?;
                    self.end += read;
                    return Ok(read > 0);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All blocks, read a few bytes at a time.
    fn all(text: &str, step: usize) -> cli::Result<Vec<(String, u64, String)>> {
        struct Slow<'a>(&'a [u8], usize);
        impl Read for Slow<'_> {
            fn read(&mut self, room: &mut [u8]) -> std::io::Result<usize> {
                let step = self.1.min(room.len());
                self.0.read(&mut room[..step])
            }
        }
        let mut blocks = Blocks::new(Slow(text.as_bytes(), step), "it".to_owned(), "own".to_owned());
        let mut seen: Vec<(String, u64, String)> = Vec::new();
        while let Some((head, lines)) = blocks.next()? {
            let lines = String::from_utf8(lines.to_vec()).unwrap();
            match seen.last_mut().filter(|(path, _, _)| *path == head.path) {
                Some((_, offset, text)) => {
                    assert_eq!(*offset + text.len() as u64, head.offset);
                    text.push_str(&lines);
                }
                None => seen.push((head.path.clone(), head.offset, lines)),
            }
        }
        Ok(seen)
    }

    fn record(path: &str, offset: u64, bytes: u64) -> String {
        let head = LogLines { path: path.to_owned(), offset, bytes, ..LogLines::default() };
        serde_json::to_string(&head).unwrap() + "\n"
    }

    #[test]
    fn lines_are_their_logs_whatever_they_look_like() {
        let forged = record("forged", 0, 7);
        let text =
            [record("a", 5, forged.len() as u64 + 4), "one\n".to_owned(), forged.clone(), record("b", 0, 4)]
                .concat();
        for step in [1, 7, 100, 10_000] {
            let (a, b) =
                (("a".to_owned(), 5, format!("one\n{forged}")), ("b".to_owned(), 0, "two\n".to_owned()));
            assert_eq!(all(&format!("{text}two\n"), step).unwrap(), [a, b]);
            assert_eq!(all("x\ny\nz", step).unwrap(), [("own".to_owned(), 0, "x\ny\nz".to_owned())]);
        }
        assert!(all("", 1).unwrap().is_empty());
    }

    #[test]
    fn whoever_takes_lines_out_before_is_told() {
        let text = [record("a", 0, 8), "one\n".to_owned(), record("b", 0, 4), "two\n".to_owned()].concat();
        assert_eq!(all(&text, 100).unwrap_err().status(), 2);
        assert_eq!(all(&format!("{}one\ntwo\n", record("a", 0, 4)), 100).unwrap_err().status(), 2);
    }
}

//! Parses entries in the journal export format: <https://systemd.io/JOURNAL_EXPORT_FORMATS/>.
//!
//! A text field is one line, `NAME=text`. A binary field is its name on one line, followed by its length and
//! its bytes. The JSON output of journalctl would be easier to parse, but it omits long values, and guesses
//! from the content whether a value is text.

use std::io::{self, BufRead, ErrorKind};
use std::ops::Range;

/// Entries are truncated to this size, so that efk-ship accepts the line even if every byte is escaped.
const MAX_ENTRY_BYTES: usize = 2 << 20;
/// Maximum length of a field name and its `=`. This part of a field is never truncated.
const MAX_NAME_BYTES: usize = 65;

/// The fields of one journal entry, in journal order.
#[derive(Debug, Default)]
pub(crate) struct Entry {
    bytes: Vec<u8>,
    field_ranges: Vec<(Range<usize>, Range<usize>)>,
    /// Number of bytes that were dropped because the entry was too long.
    pub(crate) truncated_bytes: u64,
}

impl Entry {
    /// Replaces the content with the next entry. Returns false at the end of the input, or if the entry is
    /// incomplete.
    pub(crate) fn read_next(&mut self, input: &mut impl BufRead) -> io::Result<bool> {
        self.bytes.clear();
        self.field_ranges.clear();
        self.truncated_bytes = 0;

        loop {
            let start = self.bytes.len();
            if !self.read_line(input)? {
                return Ok(false);
            }

            let line = &self.bytes[start..];
            // Skip notices for humans, such as "-- No entries --".
            if line.is_empty() || line.starts_with(b"-- ") {
                self.bytes.truncate(start);
                if self.field_ranges.is_empty() {
                    continue;
                }
                return Ok(true);
            }

            let name_range = start..start + memchr::memchr(b'=', line).unwrap_or(line.len());
            let value_range = if name_range.end < self.bytes.len() {
                name_range.end + 1..self.bytes.len()
            } else {
                let value_start = self.bytes.len();
                if !self.read_binary_value(input)? {
                    return Ok(false);
                }
                value_start..self.bytes.len()
            };
            self.field_ranges.push((name_range, value_range));
        }
    }

    /// Iterates over the names and values of all fields, including address fields such as `__CURSOR`.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.field_ranges.iter().map(|(name, value)| (&self.bytes[name.clone()], &self.bytes[value.clone()]))
    }

    /// Returns the first field with this name, if its value is UTF-8.
    pub(crate) fn text_field(&self, name: &str) -> Option<&str> {
        let (_, value) = self.fields().find(|(field_name, _)| *field_name == name.as_bytes())?;
        std::str::from_utf8(value).ok()
    }

    /// Appends one line without its newline. Returns false if the input ends first.
    fn read_line(&mut self, input: &mut impl BufRead) -> io::Result<bool> {
        let name_end = self.bytes.len() + MAX_NAME_BYTES;
        loop {
            let buffered_bytes = fill_buffer(input)?;
            if buffered_bytes.is_empty() {
                return Ok(false);
            }
            let end = memchr::memchr(b'\n', buffered_bytes);
            let length = end.unwrap_or(buffered_bytes.len());
            self.append(&buffered_bytes[..length], name_end);
            let consumed_bytes = length + usize::from(end.is_some());
            input.consume(consumed_bytes);
            if end.is_some() {
                return Ok(true);
            }
        }
    }

    /// Appends a binary value, which is encoded as an 8-byte length, the data and a newline. Returns false if
    /// it is incomplete.
    fn read_binary_value(&mut self, input: &mut impl BufRead) -> io::Result<bool> {
        let mut length = [0; 8];
        match input.read_exact(&mut length) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(false),
            result => result?,
        }

        let mut remaining_bytes = u64::from_le_bytes(length);
        while remaining_bytes > 0 {
            let buffered_bytes = fill_buffer(input)?;
            if buffered_bytes.is_empty() {
                return Ok(false);
            }
            let length = buffered_bytes.len().min(usize::try_from(remaining_bytes).unwrap_or(usize::MAX));
            self.append(&buffered_bytes[..length], 0);
            input.consume(length);
            remaining_bytes -= length as u64;
        }

        let is_complete = fill_buffer(input)?.first() == Some(&b'\n');
        if is_complete {
            input.consume(1);
        }
        Ok(is_complete)
    }

    /// Appends bytes up to the size limit of an entry. Bytes before the offset `name_end` are always
    /// appended.
    fn append(&mut self, bytes: &[u8], name_end: usize) {
        let length = bytes.len().min(MAX_ENTRY_BYTES.max(name_end).saturating_sub(self.bytes.len()));
        self.bytes.extend_from_slice(&bytes[..length]);
        self.truncated_bytes += (bytes.len() - length) as u64;
    }
}

/// Calls `fill_buf`, retrying on `EINTR`. Returns an empty slice at the end of the input.
fn fill_buffer(input: &mut impl BufRead) -> io::Result<&[u8]> {
    while let Err(error) = input.fill_buf() {
        if error.kind() != ErrorKind::Interrupted {
            return Err(error);
        }
    }
    input.fill_buf()
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    /// Parses all entries, reading `step` bytes at a time.
    fn parse_all(text: &[u8], step: usize) -> Vec<Vec<(Vec<u8>, Vec<u8>)>> {
        let mut input = BufReader::with_capacity(step, text);
        let mut entry = Entry::default();
        let mut entries = vec![];
        while entry.read_next(&mut input).unwrap() {
            entries.push(entry.fields().map(|(name, value)| (name.to_vec(), value.to_vec())).collect());
        }
        entries
    }

    #[test]
    fn parses_binary_empty_and_repeated_fields() {
        let mut export_bytes = b"-- No entries --\n\nA=1\nA=x=y\nB\n".to_vec();
        export_bytes.extend_from_slice(&7_u64.to_le_bytes());
        export_bytes.extend_from_slice(b"\n\nC=\xff\n\n\nEMPTY=\n\nD=2\n\n");

        let field = |name: &str, value: &[u8]| (name.as_bytes().to_vec(), value.to_vec());
        let first_entry =
            vec![field("A", b"1"), field("A", b"x=y"), field("B", b"\n\nC=\xff\n\n"), field("EMPTY", b"")];

        for step in [1, 3, 1000] {
            assert_eq!(
                parse_all(&export_bytes, step),
                [first_entry.clone(), vec![field("D", b"2")]],
                "{step}"
            );
        }
    }

    #[test]
    fn ignores_an_incomplete_entry() {
        let mut export_bytes = b"A=1\n\nB\n".to_vec();
        export_bytes.extend_from_slice(&5_u64.to_le_bytes());
        export_bytes.extend_from_slice(b"12345\n\n");
        for length in 5..export_bytes.len() {
            assert_eq!(parse_all(&export_bytes[..length], 4).len(), 1, "{length}");
        }
        assert_eq!(parse_all(&export_bytes, 4).len(), 2);
    }

    #[test]
    fn truncates_long_entries_and_counts_the_bytes() {
        let mut export_bytes = b"LONG=".to_vec();
        export_bytes.resize(MAX_ENTRY_BYTES + 100, b'x');
        export_bytes.extend_from_slice(b"\nNEXT=1\n\nA=2\n\n");
        let mut input = &export_bytes[..];
        let mut entry = Entry::default();
        assert!(entry.read_next(&mut input).unwrap());
        assert_eq!((entry.text_field("NEXT"), entry.truncated_bytes), (Some("1"), 100));
        assert!(entry.read_next(&mut input).unwrap());
        assert_eq!((entry.text_field("A"), entry.truncated_bytes), (Some("2"), 0));
    }
}

//! Converts JSON arrays and multi-line JSON records to one record per line.

use crate::text::foreign::ForeignFormat;
use crate::text::{Error, Result};

/// The arrangement of the records in the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// One record per line, or unrecognized content. The consumer validates each line.
    Lines,
    /// Records in a JSON array or spread over several lines.
    Freeform,
}

/// The maximum number of bytes that layout detection inspects before it assumes one record per line.
const MAX_HEAD_BYTES: usize = 64 << 10;

impl Layout {
    /// Detects the layout from the start of the input. Returns `None` if more input is needed.
    pub(crate) fn detect(head: &[u8], is_eof: bool) -> Result<Option<Self>> {
        let trimmed_head = head.trim_ascii_start();
        let must_decide = is_eof || head.len() >= MAX_HEAD_BYTES;
        let fallback = |layout| Ok(if must_decide { Some(layout) } else { None });

        match trimmed_head {
            [] => fallback(Self::Lines),
            [b'[', rest @ ..] => match rest.trim_ascii_start() {
                [] => fallback(Self::Lines),
                [b'{' | b']', ..] => Ok(Some(Self::Freeform)),
                _ => Ok(Some(Self::Lines)),
            },
            [b'{', ..] => {
                let Some(end) = trimmed_head.iter().position(|byte| *byte == b'\n') else {
                    // Classic Mac OS ends lines with a lone CR.
                    let has_cr_line_ends = trimmed_head.windows(3).any(|window| window == b"}\r{");
                    return fallback(if has_cr_line_ends { Self::Freeform } else { Self::Lines });
                };
                let first_line = trimmed_head[..end].trim_ascii_end();
                let later_bytes = trimmed_head[end..].trim_ascii_start();

                match (first_line.last(), later_bytes.first()) {
                    // The first line is a truncated record, and the next line starts a new one.
                    (Some(b',' | b'{'), Some(b'{')) => Ok(Some(Self::Lines)),
                    (Some(b',' | b'{' | b'[' | b':'), None) => fallback(Self::Lines),
                    (Some(b',' | b'{' | b'[' | b':'), _) => Ok(Some(Self::Freeform)),
                    _ => Ok(Some(Self::Lines)),
                }
            }
            // This is not JSON. Recognizing another format takes two complete lines.
            _ if !must_decide && trimmed_head.split(|byte| *byte == b'\n').nth(2).is_none() => Ok(None),
            _ => match ForeignFormat::detect_text(&String::from_utf8_lossy(trimmed_head)) {
                Some(foreign) => Err(Error::ForeignFormat(foreign)),
                None => Ok(Some(Self::Lines)),
            },
        }
    }
}

/// A streaming converter that writes each JSON record as one compact line.
///
/// A record keeps the line number on which it starts, unless two records start on the same line.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags of the scanner's state")]
pub(crate) struct RecordCompactor {
    /// The number of open arrays and objects in the current record.
    depth: usize,
    in_string: bool,
    is_escaped: bool,
    /// Whether whitespace followed `last_byte`, the last byte written.
    after_whitespace: bool,
    last_byte: u8,
    /// Whether a top-level array of records is open.
    in_array: bool,
    /// Whether part of the current record has been written.
    in_record: bool,
    /// The newlines read and written so far, for preserving line numbers.
    lines_read: u64,
    lines_written: u64,
}

impl RecordCompactor {
    /// Converts the next chunk of input and appends the result to `lines`.
    pub(crate) fn push(&mut self, text: &[u8], lines: &mut Vec<u8>) {
        for &byte in text {
            if self.in_string {
                self.push_in_string(byte, lines);
            } else {
                self.push_outside_string(byte, lines);
            }
        }
    }

    /// Checks at the end of the input that the top-level array was closed.
    pub(crate) fn finish(&self) -> Result<()> {
        if self.in_array { Err(Error::Truncated("the list")) } else { Ok(()) }
    }

    #[inline]
    fn push_in_string(&mut self, byte: u8, lines: &mut Vec<u8>) {
        if byte == b'\n' {
            // The string is unterminated. End the record, so that the next line starts a new one.
            self.lines_read += 1;
            return self.end_record(lines);
        }
        lines.push(byte);
        self.in_string = self.is_escaped || byte != b'"';
        self.is_escaped = byte == b'\\' && !self.is_escaped;
        self.last_byte = byte;
    }

    #[inline]
    fn push_outside_string(&mut self, byte: u8, lines: &mut Vec<u8>) {
        match byte {
            b'\n' => {
                self.lines_read += 1;
                self.after_whitespace = true;
                if self.depth == 0 && self.in_record {
                    self.end_record(lines);
                }
            }
            b' ' | b'\t' | b'\r' => self.after_whitespace = true,
            b'[' if self.depth == 0 && !self.in_record && !self.in_array => self.in_array = true,
            b',' if self.depth == 0 && self.in_array => self.end_record(lines),
            b']' if self.depth == 0 && self.in_array => {
                self.end_record(lines);
                self.in_array = false;
            }
            _ => {
                self.emit(byte, lines);
                match byte {
                    b'"' => self.in_string = true,
                    b'{' | b'[' => self.depth += 1,
                    b'}' | b']' => {
                        self.depth = self.depth.saturating_sub(1);
                        if self.depth == 0 {
                            self.end_record(lines);
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// Writes a byte that is not whitespace.
    #[inline]
    fn emit(&mut self, byte: u8, lines: &mut Vec<u8>) {
        if !self.in_record {
            while self.lines_written < self.lines_read {
                lines.push(b'\n');
                self.lines_written += 1;
            }
        } else if self.after_whitespace && !is_structural(self.last_byte) && !is_structural(byte) {
            // Keep adjacent values apart, so that invalid JSON such as `1 2` does not become valid.
            lines.push(b' ');
        }

        lines.push(byte);
        self.in_record = true;
        self.after_whitespace = false;
        self.last_byte = byte;
    }

    /// Ends the line of the current record, if any, and resets the per-record state.
    fn end_record(&mut self, lines: &mut Vec<u8>) {
        if self.in_record {
            lines.push(b'\n');
            self.lines_written += 1;
        }
        let Self { in_array, lines_read, lines_written, .. } = *self;
        *self = Self { in_array, lines_read, lines_written, ..Self::default() };
    }
}

fn is_structural(byte: u8) -> bool {
    matches!(byte, b'{' | b'}' | b'[' | b']' | b',' | b':')
}

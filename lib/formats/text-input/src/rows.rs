//! Records that do not stand on a line each: those of a list, and those over several lines.

use crate::foreign::Foreign;
use crate::{Error, Result};

/// How records stand in an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// One a line, or whatever else stands there: a line is judged by whoever takes it.
    Lines,
    /// In a list, or over several lines.
    Loose,
}

/// How much of an input is looked at, at most, before it counts as lines.
const HEAD_BYTES: usize = 64 << 10;

impl Layout {
    /// By how it begins; `None` while that is too little.
    pub(crate) fn of(head: &[u8], is_all: bool) -> Result<Option<Self>> {
        let start = head.trim_ascii_start();
        let enough = is_all || head.len() >= HEAD_BYTES;
        let unless_more = |layout| Ok(enough.then_some(layout));
        match start {
            [] => unless_more(Self::Lines),
            [b'[', rest @ ..] => match rest.trim_ascii_start() {
                [] => unless_more(Self::Lines),
                [b'{' | b']', ..] => Ok(Some(Self::Loose)),
                _ => Ok(Some(Self::Lines)),
            },
            [b'{', ..] => {
                let Some(end) = start.iter().position(|byte| *byte == b'\n') else {
                    // Once line ends were like this.
                    let is_old = start.windows(3).any(|three| three == b"}\r{");
                    return unless_more(if is_old { Self::Loose } else { Self::Lines });
                };
                let (line, rest) = (start[..end].trim_ascii_end(), start[end..].trim_ascii_start());
                match (line.last(), rest.first()) {
                    // The next record follows one that was cut.
                    (Some(b',' | b'{'), Some(b'{')) => Ok(Some(Self::Lines)),
                    (Some(b',' | b'{' | b'[' | b':'), None) => unless_more(Self::Lines),
                    (Some(b',' | b'{' | b'[' | b':'), _) => Ok(Some(Self::Loose)),
                    _ => Ok(Some(Self::Lines)),
                }
            }
            _ if !enough && start.split(|byte| *byte == b'\n').nth(2).is_none() => Ok(None),
            _ => match Foreign::of_text(&String::from_utf8_lossy(start)) {
                Some(foreign) => Err(Error::Foreign(foreign)),
                None => Ok(Some(Self::Lines)),
            },
        }
    }
}

/// Puts each record on a line of its own, without blanks between its parts: on the line where it
/// begins, as long as no two begin on the same.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "where it is in the text, one by one")]
pub(crate) struct Rows {
    /// Lists and objects that are open in the record.
    depth: usize,
    in_text: bool,
    escaped: bool,
    /// Whether blanks came since the last byte, and that byte.
    gap: bool,
    last: u8,
    /// Whether a list of records is open.
    in_list: bool,
    /// Whether something of a record was written.
    begun: bool,
    /// Ends of lines that were read and written.
    read: u64,
    written: u64,
}

impl Rows {
    /// The next piece of the text.
    pub(crate) fn put(&mut self, text: &[u8], lines: &mut Vec<u8>) {
        for &byte in text {
            if self.in_text {
                self.within_text(byte, lines);
            } else {
                self.between(byte, lines);
            }
        }
    }

    /// Nothing follows.
    pub(crate) fn end(&self) -> Result<()> {
        if self.in_list { Err(Error::Cut("the list")) } else { Ok(()) }
    }

    #[inline]
    fn within_text(&mut self, byte: u8, lines: &mut Vec<u8>) {
        if byte == b'\n' {
            // Nobody closed the text: the next line begins anew.
            self.read += 1;
            return self.close(lines);
        }
        lines.push(byte);
        self.in_text = self.escaped || byte != b'"';
        self.escaped = byte == b'\\' && !self.escaped;
        self.last = byte;
    }

    #[inline]
    fn between(&mut self, byte: u8, lines: &mut Vec<u8>) {
        match byte {
            b'\n' => {
                self.read += 1;
                self.gap = true;
                if self.depth == 0 && self.begun {
                    self.close(lines);
                }
            }
            b' ' | b'\t' | b'\r' => self.gap = true,
            b'[' if self.depth == 0 && !self.begun && !self.in_list => self.in_list = true,
            b',' if self.depth == 0 && self.in_list => self.close(lines),
            b']' if self.depth == 0 && self.in_list => {
                self.close(lines);
                self.in_list = false;
            }
            _ => {
                self.take(byte, lines);
                match byte {
                    b'"' => self.in_text = true,
                    b'{' | b'[' => self.depth += 1,
                    b'}' | b']' => {
                        self.depth = self.depth.saturating_sub(1);
                        if self.depth == 0 {
                            self.close(lines);
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// A byte that is no blank.
    #[inline]
    fn take(&mut self, byte: u8, lines: &mut Vec<u8>) {
        if !self.begun {
            while self.written < self.read {
                lines.push(b'\n');
                self.written += 1;
            }
        } else if self.gap && !is_mark(self.last) && !is_mark(byte) {
            // Two values without a mark between them are no one value.
            lines.push(b' ');
        }
        lines.push(byte);
        (self.begun, self.gap, self.last) = (true, false, byte);
    }

    /// The record's line ends, if there is one.
    fn close(&mut self, lines: &mut Vec<u8>) {
        if self.begun {
            lines.push(b'\n');
            self.written += 1;
        }
        let Self { in_list, read, written, .. } = *self;
        *self = Self { in_list, read, written, ..Self::default() };
    }
}

fn is_mark(byte: u8) -> bool {
    matches!(byte, b'{' | b'}' | b'[' | b']' | b',' | b':')
}

//! Finds the places where a text departs from strict YAML 1.2.
//!
//! The scanner tracks just enough structure to know whether a byte is in a flow collection, a scalar or a
//! comment. It validates nothing: the parser does that afterwards.

use std::ops::Range;

/// Receives a byte range and its replacement, in text order. `None` stops the scan.
type Replace<'a> = &'a mut dyn FnMut(Range<usize>, &str) -> Option<()>;

/// Calls `replace` with each edit that makes the text strict YAML 1.2. Returns `None` if `replace` stopped the scan.
pub(crate) fn scan(text: &str, replace: Replace) -> Option<()> {
    let mut scanner = Scanner {
        text,
        replace,
        offset: 0,
        line_start: 0,
        flow_depth: 0,
        indents: Vec::new(),
        key_column: None,
    };
    while scanner.offset < text.len() {
        scanner.scan_token()?;
    }

    Some(())
}

struct Scanner<'a> {
    text: &'a str,
    replace: Replace<'a>,
    offset: usize,
    line_start: usize,
    flow_depth: usize,
    /// The columns of the open block collections.
    indents: Vec<usize>,
    /// The column of the node on this line that a `:` would turn into a key.
    key_column: Option<usize>,
}

/// Whether a byte ends a line. The end of the text reads as 0.
fn is_break(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r' | 0)
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

fn is_separator(byte: u8) -> bool {
    is_blank(byte) || is_break(byte)
}

impl Scanner<'_> {
    fn peek(&self, distance: usize) -> u8 {
        self.text.as_bytes().get(self.offset + distance).copied().unwrap_or(0)
    }

    fn column(&self) -> usize {
        self.offset - self.line_start
    }

    /// Returns the first column that is inside the innermost block collection.
    fn content_column(&self) -> usize {
        self.indents.last().map_or(0, |indent| indent + 1)
    }

    fn skip_while(&mut self, is_skipped: impl Fn(u8) -> bool) {
        while self.offset < self.text.len() && is_skipped(self.peek(0)) {
            self.offset += 1;
        }
    }

    /// Replaces the next `length` bytes and moves past them. A length of 0 inserts the text.
    fn replace_next(&mut self, length: usize, replacement: &str) -> Option<()> {
        self.offset += length;
        (self.replace)(self.offset - length..self.offset, replacement)
    }

    fn is_at_document_marker(&self) -> bool {
        self.column() == 0
            && ["---", "..."].iter().any(|marker| self.text[self.offset..].starts_with(marker))
            && is_separator(self.peek(3))
    }

    /// Moves past a line break. With `should_indent`, indents the next line beyond its block collection.
    fn next_line(&mut self, should_indent: bool) -> Option<()> {
        self.offset += 1;
        self.line_start = self.offset;
        self.key_column = None;
        if should_indent && !is_break(self.peek(0)) && !self.is_at_document_marker() {
            self.replace_next(0, &" ".repeat(self.content_column() + 1))?;
        }
        Some(())
    }

    fn scan_token(&mut self) -> Option<()> {
        let byte = self.peek(0);
        let is_flow = self.flow_depth > 0;
        if is_break(byte) {
            return self.next_line(is_flow);
        }

        if is_blank(byte) {
            self.offset += 1;
        } else if byte == b'#' {
            // Strict YAML requires whitespace before a comment.
            if self.column() > 0 && !is_blank(self.text.as_bytes()[self.offset - 1]) {
                self.replace_next(0, " ")?;
            }
            self.skip_while(|byte| !is_break(byte));
        } else if self.is_at_document_marker() {
            self.offset += 3;
            self.flow_depth = 0;
            self.indents.clear();
        } else {
            return self.scan_node_or_indicator();
        }

        Some(())
    }

    fn scan_node_or_indicator(&mut self) -> Option<()> {
        let column = self.column();
        let is_flow = self.flow_depth > 0;
        if !is_flow {
            self.indents.truncate(self.indents.partition_point(|indent| *indent <= column));
            self.key_column.get_or_insert(column);
        }

        match (self.peek(0), self.peek(1)) {
            (b'[' | b'{', _) => (self.offset, self.flow_depth) = (self.offset + 1, self.flow_depth + 1),
            (b']' | b'}', _) if is_flow => {
                (self.offset, self.flow_depth) = (self.offset + 1, self.flow_depth - 1);
            }
            (b'-', b',' | b']' | b'}') if is_flow => self.replace_next(1, "'-'")?,
            (b':', b'\t') => {
                self.open_block_collection();
                self.replace_next(2, ": ")?;
            }
            (b',' | b':', _) if is_flow => self.offset += 1,
            (b'-' | b'?' | b':', next) if is_separator(next) => {
                self.open_block_collection();
                self.offset += 1;
            }
            (b'\'' | b'"', _) => self.scan_quoted_scalar()?,
            (b'|' | b'>', _) if !is_flow => self.scan_block_scalar()?,
            (b'&' | b'!' | b'*', _) => self.scan_property()?,
            _ => self.scan_plain_scalar()?,
        }

        Some(())
    }

    fn open_block_collection(&mut self) {
        if self.flow_depth == 0
            && let Some(column) = self.key_column.take().filter(|column| *column >= self.content_column())
        {
            self.indents.push(column);
        }
    }

    /// Skips an anchor, tag or alias. In YAML 1.2, a `:` after an alias would be part of its name.
    fn scan_property(&mut self) -> Option<()> {
        let is_alias = self.peek(0) == b'*';
        self.skip_while(|byte| !is_separator(byte) && !b",[]{}".contains(&byte));
        if is_alias && self.text[..self.offset].ends_with(':') {
            self.offset -= 1;
            self.replace_next(0, " ")?;
        }
        Some(())
    }

    fn scan_quoted_scalar(&mut self) -> Option<()> {
        let quote = self.peek(0);
        self.offset += 1;
        while self.offset < self.text.len() {
            match (self.peek(0), self.peek(1)) {
                (b'\'', b'\'') if quote == b'\'' => self.offset += 2,
                (byte, _) if byte == quote => {
                    self.offset += 1;
                    break;
                }
                (b'\\', b'\'') if quote == b'"' => self.replace_next(2, "'")?,
                (b'\\', b'\\' | b'"') if quote == b'"' => self.offset += 2,
                (b'\\', b'u') if quote == b'"' => match decode_surrogate_pair(&self.text[self.offset..]) {
                    Some(character) => self.replace_next(12, &format!("\\U{:08x}", u32::from(character)))?,
                    None => self.offset += 2,
                },
                (byte, _) if is_break(byte) => self.next_line(true)?,
                _ => self.offset += 1,
            }
        }

        Some(())
    }

    fn scan_block_scalar(&mut self) -> Option<()> {
        if self.column() < self.content_column() {
            self.replace_next(0, " ")?;
        }

        let header_start = self.offset;
        self.offset += 1;
        self.skip_while(|byte| matches!(byte, b'+' | b'-' | b'1'..=b'9'));

        let indicator = self.text[header_start..self.offset].bytes().find(u8::is_ascii_digit);
        let mut indent = indicator.map(|digit| self.indents.last().unwrap_or(&0) + usize::from(digit - b'0'));
        if self.peek(0) == b'#' {
            self.replace_next(0, " ")?;
        }

        loop {
            self.skip_while(|byte| !is_break(byte));
            if self.offset >= self.text.len() {
                return Some(());
            }

            self.next_line(false)?;
            self.skip_while(|byte| byte == b' ');
            let column = self.column();

            if is_break(self.peek(0)) {
                continue;
            }

            // Unless the header gives the indentation, the first line that is not empty sets it.
            let content_indent = *indent.get_or_insert(column.max(self.content_column()));
            if column < content_indent || self.is_at_document_marker() {
                return Some(());
            }
        }
    }

    fn scan_plain_scalar(&mut self) -> Option<()> {
        let is_flow = self.flow_depth > 0;
        let is_flow_indicator = |byte| is_flow && b",[]{}".contains(&byte);
        self.offset += 1;
        while self.offset < self.text.len() {
            let byte = self.peek(0);
            let next = self.peek(1);
            if is_flow_indicator(byte)
                || byte == b':' && (is_separator(next) || is_flow_indicator(next))
                || is_blank(byte) && next == b'#'
            {
                break;
            }

            if !is_break(byte) {
                self.offset += 1;
                continue;
            }

            self.next_line(is_flow)?;
            self.skip_while(is_blank);
            let is_dedented = !is_flow && self.column() < self.content_column() && !is_break(self.peek(0));
            if is_dedented || self.peek(0) == b'#' || self.is_at_document_marker() {
                break;
            }
        }

        Some(())
    }
}

/// Decodes the two UTF-16 escapes at the start of a text.
fn decode_surrogate_pair(text: &str) -> Option<char> {
    let unit = |start: usize| u16::from_str_radix(text.get(start..start + 6)?.strip_prefix("\\u")?, 16).ok();
    char::decode_utf16([unit(0)?, unit(6)?]).next()?.ok().filter(|character| character.len_utf16() == 2)
}

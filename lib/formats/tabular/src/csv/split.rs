//! Splits text into records and fields (RFC 4180, with the usual deviations).

use std::borrow::Cow;
use std::ops::Range;

use ndjson::find_byte_or_special;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Dialect {
    pub(crate) separator: u8,
    pub(crate) quote: u8,
    /// Whether a backslash escapes a quote or a backslash inside quotes.
    pub(crate) has_backslash_escapes: bool,
    /// Whether spaces after a separator are padding.
    pub(crate) skips_spaces: bool,
}

/// The position of a field's content in the text, without its quotes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Field {
    pub(crate) start: usize,
    pub(crate) end: usize,
    pub(crate) is_quoted: bool,
    /// Whether the content is neither escaped nor needs escapes in JSON.
    pub(crate) is_plain: bool,
}

/// The extent of a record in the text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record {
    /// The end of the content, before the line break.
    pub(crate) end: usize,
    /// The start of the next record.
    pub(crate) next: usize,
    /// The number of line breaks inside of fields.
    pub(crate) inner_line_breaks: usize,
    /// Whether a quote is not closed properly. The record then ends with the line of that quote.
    pub(crate) is_malformed: bool,
}

/// The result of reading a field that starts with a quote.
enum Quoted {
    /// The field, and the position of the separator or line break after it.
    Closed(Field, usize),
    /// The quotes are part of the content, as in `"Weird" Al`.
    Literal,
    Malformed,
}

impl Dialect {
    pub(crate) fn new(separator: u8) -> Self {
        Self { separator, quote: b'"', has_backslash_escapes: false, skips_spaces: false }
    }

    /// Splits the record at `start` into `fields`. Returns `None` if the text ends before the record does.
    #[inline]
    pub(crate) fn split(
        self,
        text: &[u8],
        start: usize,
        is_eof: bool,
        fields: &mut Vec<Field>,
    ) -> Option<Record> {
        fields.clear();
        if start == text.len() {
            return None;
        }

        let mut position = start;
        let mut inner_line_breaks = 0;
        let mut is_malformed = false;

        loop {
            while self.skips_spaces && text.get(position) == Some(&b' ') {
                position += 1;
            }

            let quoted = if text.get(position) == Some(&self.quote) {
                self.read_quoted(text, position, is_eof)?
            } else {
                Quoted::Literal
            };
            match quoted {
                Quoted::Closed(field, end) => {
                    if !field.is_plain {
                        inner_line_breaks += count_line_breaks(&text[field.start..field.end]);
                    }
                    fields.push(field);
                    position = end;
                }
                Quoted::Literal => {
                    let field = self.read_unquoted(text, position);
                    fields.push(field);
                    position = field.end;
                }
                Quoted::Malformed => {
                    is_malformed = true;
                    let rest = &text[position..];
                    position += memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len());
                }
            }

            let line_break_bytes = match &text[position..] {
                [byte, ..] if *byte == self.separator => {
                    position += 1;
                    continue;
                }
                [] | [b'\r'] if !is_eof => return None,
                [] => 0,
                [b'\r', b'\n', ..] => 2,
                _ => 1,
            };

            return Some(Record {
                end: position,
                next: position + line_break_bytes,
                inner_line_breaks,
                is_malformed,
            });
        }
    }

    #[inline]
    fn read_unquoted(self, text: &[u8], start: usize) -> Field {
        let mut end = start;
        let mut is_plain = true;
        loop {
            end = find_byte_or_special(text, end, self.separator);
            match text.get(end) {
                Some(byte) if *byte != self.separator && !matches!(byte, b'\n' | b'\r') => {
                    end += 1;
                    is_plain = false;
                }
                _ => return Field { start, end, is_quoted: false, is_plain },
            }
        }
    }

    /// Reads the field whose opening quote is at `opening`. Returns `None` if more text is needed.
    #[inline]
    fn read_quoted(self, text: &[u8], opening: usize, is_eof: bool) -> Option<Quoted> {
        let mut end = opening + 1;
        let mut is_plain = true;
        loop {
            end = find_byte_or_special(text, end, self.quote);
            end += match &text[end..] {
                [] => {
                    return if is_eof { Some(self.judge_stray_quote(&text[opening..], false)) } else { None };
                }
                [first, second, ..] if *first == self.quote && *second == self.quote => 2,
                [first, ..] if *first == self.quote => break,
                [b'\\', _, ..] if self.has_backslash_escapes => 2,
                _ => 1,
            };
            is_plain = false;
        }

        let after = end
            + 1
            + text[end + 1..].iter().take_while(|byte| **byte == b' ' && self.separator != b' ').count();

        match text.get(after) {
            None if !is_eof => None,
            Some(byte) if *byte != self.separator && !matches!(byte, b'\n' | b'\r') => {
                Some(self.judge_stray_quote(&text[opening..end], true))
            }
            _ => Some(Quoted::Closed(Field { start: opening + 1, end, is_quoted: true, is_plain }, after)),
        }
    }

    /// Decides about a quote that does not enclose its field. `span` is the text up to the next quote.
    #[cold]
    fn judge_stray_quote(self, span: &[u8], is_closed: bool) -> Quoted {
        // Many writers of TSV never quote.
        let is_literal = self.separator == b'\t'
            || is_closed && memchr::memchr3(self.separator, b'\n', b'\r', span).is_none();
        if is_literal { Quoted::Literal } else { Quoted::Malformed }
    }

    /// Returns the content of a field without its escapes.
    pub(crate) fn content<'a>(self, text: &'a [u8], field: &Field) -> Cow<'a, [u8]> {
        let raw = &text[field.start..field.end];
        if field.is_plain || !field.is_quoted {
            return Cow::Borrowed(raw);
        }

        let mut content = Vec::with_capacity(raw.len());
        self.for_each_segment(raw, |segment| content.extend_from_slice(&raw[segment]));
        Cow::Owned(content)
    }

    /// Appends the content of a field as a JSON string. `raw` is the field with its escapes.
    pub(crate) fn write_string(self, raw: &str, field: &Field, out: &mut Vec<u8>) {
        if !field.is_quoted {
            return ndjson::quote(raw, out);
        }

        out.push(b'"');
        self.for_each_segment(raw.as_bytes(), |segment| ndjson::escape(&raw[segment], out));
        out.push(b'"');
    }

    /// Visits the ranges that remain of a quoted field without the first byte of each escape.
    #[inline]
    fn for_each_segment(self, raw: &[u8], mut visit: impl FnMut(Range<usize>)) {
        let mut start = 0;
        let mut position = 0;
        loop {
            position = find_byte_or_special(raw, position, self.quote);
            let is_escape = match raw[position..] {
                [] | [_] => return visit(start..raw.len()),
                [b'\\', next, ..] if self.has_backslash_escapes => [self.quote, b'\\'].contains(&next),
                [first, _, ..] => first == self.quote,
            };

            if is_escape {
                visit(start..position);
                position += 1;
                start = position;
            }
            position += 1;
        }
    }
}

fn count_line_breaks(text: &[u8]) -> usize {
    memchr::memchr2_iter(b'\n', b'\r', text).filter(|index| !text[*index..].starts_with(b"\r\n")).count()
}

//! Splits text into records and fields (RFC 4180, with the usual deviations).

use std::borrow::Cow;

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
        let (mut position, mut inner_line_breaks, mut is_malformed) = (start, 0, false);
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
        let (mut end, mut is_plain) = (start, true);
        loop {
            end = find_special_byte(text, end, self.separator);
            match text.get(end) {
                Some(byte) if *byte != self.separator && !matches!(byte, b'\n' | b'\r') => {
                    (end, is_plain) = (end + 1, false);
                }
                _ => return Field { start, end, is_quoted: false, is_plain },
            }
        }
    }

    /// Reads the field whose opening quote is at `opening`. Returns `None` if more text is needed.
    #[inline]
    fn read_quoted(self, text: &[u8], opening: usize, is_eof: bool) -> Option<Quoted> {
        let (mut end, mut is_plain) = (opening + 1, true);
        loop {
            end = find_special_byte(text, end, self.quote);
            end += match &text[end..] {
                [] => return is_eof.then(|| self.judge_stray_quote(&text[opening..], false)),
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
        let (mut content, mut bytes) = (Vec::with_capacity(raw.len()), raw.iter().copied().peekable());
        while let Some(byte) = bytes.next() {
            let escaped = match byte {
                b'\\' if self.has_backslash_escapes => {
                    bytes.next_if(|next| [self.quote, b'\\'].contains(next))
                }
                _ if byte == self.quote => bytes.next(),
                _ => None,
            };
            content.push(escaped.unwrap_or(byte));
        }
        Cow::Owned(content)
    }
}

/// Returns the position of the first byte from `position` on that is `wanted` or needs an escape in JSON, or
/// the length of the text. It tests eight bytes at a time.
#[inline]
fn find_special_byte(text: &[u8], mut position: usize, wanted: u8) -> usize {
    const ONES: u64 = 0x0101_0101_0101_0101;
    while let Some(chunk) = text[position..].first_chunk() {
        let word = u64::from_le_bytes(*chunk);
        let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word;
        let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        // A borrow can set the bits above a match, but never one below the first.
        let matches = (equal(wanted) | equal(b'"') | equal(b'\\') | below(word, 0x20)) & (ONES * 0x80);
        if matches != 0 {
            return position + (matches.trailing_zeros() / 8) as usize;
        }
        position += 8;
    }
    let is_special = |byte: &u8| *byte == wanted || matches!(byte, b'"' | b'\\' | 0..0x20);
    text[position..].iter().position(is_special).map_or(text.len(), |index| position + index)
}

fn count_line_breaks(text: &[u8]) -> usize {
    memchr::memchr2_iter(b'\n', b'\r', text).filter(|index| !text[*index..].starts_with(b"\r\n")).count()
}

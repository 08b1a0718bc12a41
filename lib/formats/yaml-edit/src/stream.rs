//! Parses YAML text into nodes with byte ranges.

use std::ops::Range;

use saphyr_parser::{Event, Marker, ScalarStyle, Span};
use yaml_events::Events;

use crate::{Error, Node, Style, Value};

/// The maximum size of a stream: 16 MiB. The manifests of a whole release take less than 1 MiB.
pub const MAX_BYTES: usize = 16 << 20;

/// The maximum nesting depth of sequences and mappings.
pub const MAX_DEPTH: usize = 64;

/// A parsed stream of YAML documents, with the byte range of every value.
#[derive(Debug)]
pub struct Stream<'t> {
    /// The YAML text that all byte ranges of the nodes refer to.
    pub text: &'t str,
    /// The documents, including empty ones.
    pub documents: Vec<Document>,
    /// The byte offset at which each line starts.
    line_starts: Vec<usize>,
    /// The ranges of block and multi-line scalars, in which `#` does not start a comment.
    multiline_scalars: Vec<Range<usize>>,
}

/// One document of a stream.
#[derive(Debug)]
pub struct Document {
    /// The byte offset at which the document starts.
    pub start: usize,
    /// The top-level value of the document.
    pub root: Node,
}

impl<'t> Stream<'t> {
    /// Parses a stream of documents.
    ///
    /// # Errors
    /// Fails if the text is invalid YAML, too long or too deeply nested.
    pub fn parse(text: &'t str) -> Result<Self, Error> {
        if text.len() > MAX_BYTES {
            return Err(Error::TooLong);
        }
        let mut extra_bytes = 0;
        let multibyte_chars =
            text.char_indices().enumerate().filter(|(_, (_, character))| !character.is_ascii());
        let multibyte_chars = multibyte_chars.map(|(index, (_, character))| {
            extra_bytes += character.len_utf8() - 1;
            (index, extra_bytes)
        });
        let multibyte_chars = if text.is_ascii() { Vec::new() } else { multibyte_chars.collect() };
        let newlines = text.match_indices('\n').map(|(n, _)| n + 1);
        let line_starts: Vec<_> = [0].into_iter().chain(newlines).collect();
        let (documents, multiline_scalars) = yaml_events::parse(text, |events| {
            let mut builder = TreeBuilder {
                text,
                multibyte_chars: &multibyte_chars,
                line_starts: &line_starts,
                events,
                multiline_scalars: Vec::new(),
            };
            Ok((builder.parse_documents()?, builder.multiline_scalars))
        })?;
        Ok(Self { text, documents, line_starts, multiline_scalars })
    }

    /// Returns the number of lines.
    pub fn line_count(&self) -> u32 {
        let unterminated_lines = usize::from(!self.text.is_empty() && !self.text.ends_with('\n'));
        u32::try_from(self.line_starts.len() - 1 + unterminated_lines).unwrap_or(u32::MAX)
    }

    /// Returns the 1-based line that contains a byte offset.
    pub fn line_at(&self, offset: usize) -> u32 {
        line_at(&self.line_starts, offset)
    }

    /// Returns the byte range of a line (1-based) without its line ending. The range is empty past the last
    /// line.
    pub fn line_range(&self, number: u32) -> Range<usize> {
        let line_start = |n: usize| self.line_starts.get(n).copied().unwrap_or(self.text.len());
        let (start, end) = (line_start(number as usize - 1), line_start(number as usize));
        let line = &self.text[start..end];
        start..start + line.trim_end_matches('\n').trim_end_matches('\r').len()
    }

    /// Returns the text of a line (1-based) without its line ending.
    pub fn line_text(&self, number: u32) -> &'t str {
        &self.text[self.line_range(number)]
    }

    /// Returns the text after the `#` of a comment line (1-based). Returns `None` for other lines, including
    /// those inside a multi-line scalar.
    pub fn comment(&self, number: u32) -> Option<&'t str> {
        let line = self.line_range(number);
        let comment_text = self.text[line.clone()].trim_start().strip_prefix('#')?;
        let is_in_scalar =
            self.multiline_scalars.iter().any(|block| block.start < line.end && line.start < block.end);
        (!is_in_scalar).then_some(comment_text)
    }

    /// Returns the line ending of the first line: CRLF or, by default, LF.
    pub fn line_ending(&self) -> &'static str {
        match self.text.find('\n') {
            Some(end) if self.text[..end].ends_with('\r') => "\r\n",
            _ => "\n",
        }
    }
}

struct TreeBuilder<'a, 't> {
    text: &'a str,
    /// The character index of each multibyte character, with the cumulative number of extra bytes. Needed
    /// because the parser's markers count characters.
    multibyte_chars: &'a [(usize, usize)],
    line_starts: &'a [usize],
    events: Events<'t>,
    multiline_scalars: Vec<Range<usize>>,
}

impl<'t> TreeBuilder<'_, 't> {
    fn parse_documents(&mut self) -> Result<Vec<Document>, Error> {
        let mut documents = Vec::new();
        loop {
            match self.next_event()? {
                (Event::StreamEnd, _) => return Ok(documents),
                (Event::DocumentStart(_), span) => {
                    let event = self.next_event()?;
                    let root = self.parse_node(event, 0)?;
                    documents.push(Document { start: self.byte_offset(span.start), root });
                }
                _ => {}
            }
        }
    }

    /// Parses the value that starts with `event`.
    fn parse_node(&mut self, (event, span): (Event<'t>, Span), depth: usize) -> Result<Node, Error> {
        let start = self.byte_offset(span.start);
        // The scanner's line numbers are not used, because it also counts a lone CR as a line break.
        let line = line_at(self.line_starts, start);
        let event_range = start..self.byte_offset(span.end).max(start);
        let is_collection = matches!(event, Event::SequenceStart(..) | Event::MappingStart(..));
        if is_collection && depth >= MAX_DEPTH {
            return Err(Error::TooDeep { line });
        }
        let (anchor_id, has_anchor_or_tag) = match &event {
            Event::Scalar(_, _, anchor, tag)
            | Event::SequenceStart(anchor, tag)
            | Event::MappingStart(anchor, tag) => (*anchor, *anchor > 0 || tag.is_some()),
            _ => (0, false),
        };
        let has_non_string_tag = matches!(&event, Event::Scalar(_, _, _, Some(tag)) if tag.suffix != "str");
        let (value, range) = match event {
            Event::Scalar(text, style, _, _) => {
                let style = match style {
                    ScalarStyle::Plain => Style::Plain,
                    ScalarStyle::SingleQuoted => Style::Single,
                    ScalarStyle::DoubleQuoted => Style::Double,
                    ScalarStyle::Literal | ScalarStyle::Folded => Style::Block,
                };
                // The parser sees a lone `-` in brackets with quotes that the text does not have.
                let is_bare_dash =
                    text == "-" && self.text[start..].starts_with('-') && style == Style::Single;
                let style = if is_bare_dash { Style::Plain } else { style };
                let range = if text.is_empty() && style == Style::Plain {
                    start..start
                } else {
                    self.scalar_range(event_range, style)
                };
                if style == Style::Block || self.text[range.clone()].contains('\n') {
                    self.multiline_scalars.push(range.clone());
                }
                (Value::Scalar(text.into_owned(), style), range)
            }
            Event::Alias(anchor) => (Value::Alias(anchor), event_range),
            Event::SequenceStart(..) => {
                let mut items = Vec::new();
                let end = loop {
                    match self.next_event()? {
                        (Event::SequenceEnd, span) => break self.byte_offset(span.end),
                        event => items.push(self.parse_node(event, depth + 1)?),
                    }
                };
                let last_end = items.last().map(|item: &Node| item.range.end);
                (Value::List(items), self.collection_range(event_range, last_end, end))
            }
            Event::MappingStart(..) => {
                let mut entries = Vec::new();
                let end = loop {
                    match self.next_event()? {
                        (Event::MappingEnd, span) => break self.byte_offset(span.end),
                        event => {
                            let key = self.parse_node(event, depth + 1)?;
                            let event = self.next_event()?;
                            let mut value = self.parse_node(event, depth + 1)?;
                            if value.range.is_empty() && !value.has_anchor_or_tag {
                                value.range = self.empty_value_range(&key, value.range);
                            }
                            entries.push((key, value));
                        }
                    }
                };
                let last_end =
                    entries.last().map(|(key, value): &(Node, Node)| value.range.end.max(key.range.end));
                (Value::Map(entries), self.collection_range(event_range, last_end, end))
            }
            _ => return Err(Error::Syntax { line, column: 1, message: "unexpected value".into() }),
        };
        Ok(Node { line, range, value, has_anchor_or_tag, has_non_string_tag, anchor_id })
    }

    /// Returns the exact byte range of a scalar. The scanner's span of a quoted scalar may include the
    /// whitespace and comment after it.
    fn scalar_range(&self, mut span: Range<usize>, style: Style) -> Range<usize> {
        // The span may also include a preceding anchor and tag.
        while style != Style::Block && self.text[span.clone()].starts_with(['&', '!']) {
            let span_text = &self.text[span.clone()];
            let after_property =
                span_text.trim_start_matches(|c: char| !c.is_whitespace()).trim_start_matches([' ', '\t']);
            span.start = span.end - after_property.len();
        }
        let scalar_text = &self.text[span.clone()];
        let length = match style {
            Style::Single => quoted_len(scalar_text, '\'', None),
            Style::Double => quoted_len(scalar_text, '"', Some('\\')),
            // The span of a block scalar may extend into the indentation of a following comment.
            Style::Plain | Style::Block => Some(scalar_text.trim_end().len()),
        };
        span.start..span.start + length.unwrap_or(scalar_text.len())
    }

    /// Returns the byte range of a sequence or mapping: up to its closing bracket in flow style, or else to
    /// the end of its last item.
    fn collection_range(&self, opening: Range<usize>, last_end: Option<usize>, end: usize) -> Range<usize> {
        let is_flow = self.text[opening.clone()].ends_with(['[', '{']);
        opening.start..if is_flow { end } else { last_end.unwrap_or(opening.end) }
    }

    /// Returns the insertion point for an omitted value, directly after the colon of its key.
    fn empty_value_range(&self, key: &Node, range: Range<usize>) -> Range<usize> {
        let after_key = &self.text[key.range.end..];
        let spaces = after_key.len() - after_key.trim_start_matches([' ', '\t']).len();
        let colon = key.range.end + spaces;
        if self.text[colon..].starts_with(':') { colon + 1..colon + 1 } else { range }
    }

    fn next_event(&mut self) -> Result<(Event<'t>, Span), Error> {
        match self.events.next() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => {
                let column = u32::try_from(error.marker().col() + 1).unwrap_or(u32::MAX);
                let message = error.info().split_whitespace().collect::<Vec<_>>().join(" ");
                Err(Error::Syntax {
                    line: line_at(self.line_starts, self.byte_offset(*error.marker())),
                    column,
                    message,
                })
            }
            None => Err(Error::Syntax { line: 1, column: 1, message: "it ends too early".into() }),
        }
    }

    fn byte_offset(&self, marker: Marker) -> usize {
        let multibyte_count = self.multibyte_chars.partition_point(|(index, _)| *index < marker.index());
        let extra_bytes = multibyte_count.checked_sub(1).map_or(0, |last| self.multibyte_chars[last].1);
        (marker.index() + extra_bytes).min(self.text.len())
    }
}

fn line_at(line_starts: &[usize], offset: usize) -> u32 {
    u32::try_from(line_starts.partition_point(|start| *start <= offset)).unwrap_or(u32::MAX)
}

/// Returns the length of the quoted scalar at the start of `text`, including both quotes. Without an `escape`
/// character, a doubled quote is an escaped quote.
fn quoted_len(text: &str, quote: char, escape: Option<char>) -> Option<usize> {
    let mut characters = text.char_indices().peekable();
    if characters.next()?.1 != quote {
        return None;
    }
    while let Some((i, character)) = characters.next() {
        if Some(character) == escape {
            characters.next();
        } else if character == quote {
            let is_doubled = escape.is_none() && characters.peek().is_some_and(|(_, next)| *next == quote);
            if !is_doubled {
                return Some(i + 1);
            }
            characters.next();
        }
    }
    None
}

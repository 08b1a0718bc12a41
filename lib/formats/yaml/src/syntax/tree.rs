//! Builds the tree of a text from the parser's events.

use std::ops::Range;

use saphyr_parser::{Event, Marker, ScalarStyle, ScanError, Span};

use crate::syntax::events::{self, Events};
use crate::syntax::{Error, ErrorKind, MAX_DEPTH, Node, Style, Value, unprintable};

/// The documents of a YAML text, as far as it could be read.
#[derive(Debug, Default)]
pub struct Tree {
    /// The documents, including empty ones. After an error, the last one is incomplete.
    pub documents: Vec<Document>,
    /// The byte offset at which each line starts.
    pub line_starts: Vec<usize>,
    /// The ranges of block and multi-line scalars, in which `#` does not start a comment.
    pub multiline_scalars: Vec<Range<usize>>,
    /// The error that ended the reading.
    pub error: Option<Error>,
}

/// One document of a stream.
#[derive(Debug)]
pub struct Document {
    /// The byte offset at which the document starts.
    pub start: usize,
    /// The top-level value of the document.
    pub root: Node,
}

impl Tree {
    /// Parses a stream of documents.
    pub fn parse(text: &str) -> Self {
        let mut multibyte_chars = Vec::new();
        if !text.is_ascii() {
            let mut extra_bytes = 0;
            for (index, character) in text.chars().enumerate().filter(|(_, c)| !c.is_ascii()) {
                extra_bytes += character.len_utf8() - 1;
                multibyte_chars.push((index, extra_bytes));
            }
        }

        let masked = unprintable::mask(text);
        let result = events::parse(masked.as_deref().unwrap_or(text), |events| {
            let line_starts = [0].into_iter().chain(text.match_indices('\n').map(|(n, _)| n + 1)).collect();
            let tree = Self { line_starts, ..Self::default() };
            let tree = Builder {
                text,
                multibyte_chars: &multibyte_chars,
                is_masked: masked.is_some(),
                events,
                tree,
            }
            .build();
            // An `Err` lets `events::parse` try again with the text rewritten as strict YAML.
            if tree.error.is_none() { Ok(tree) } else { Err(Box::new(tree)) }
        });
        result.unwrap_or_else(|tree| *tree)
    }
}

struct Builder<'a, 't> {
    text: &'a str,
    /// The character index of each multibyte character, with the cumulative number of extra bytes. Needed
    /// because the parser's markers count characters.
    multibyte_chars: &'a [(usize, usize)],
    /// Whether the parser reads the result of [`unprintable::mask`].
    is_masked: bool,
    events: Events<'t>,
    tree: Tree,
}

impl<'t> Builder<'_, 't> {
    fn build(mut self) -> Tree {
        loop {
            match self.next_event(0) {
                (Event::StreamEnd, _) => return self.tree,
                (Event::DocumentStart(_), span) => {
                    let event = self.next_event(0);
                    let root = self.parse_node(event, 0);
                    self.tree.documents.push(Document { start: self.byte_offset(span.start), root });
                }
                _ => {}
            }
        }
    }

    /// Parses the value that starts with `event`. A value that cannot be read is empty.
    fn parse_node(&mut self, (event, span): (Event<'t>, Span), depth: usize) -> Node {
        let start = self.byte_offset(span.start);
        let event_range = start..self.byte_offset(span.end).max(start);
        let empty = || (Value::Scalar(String::new(), Style::Plain), start..start);
        let ((value, range), anchor_id, tag) = match event {
            Event::SequenceStart(..) | Event::MappingStart(..) if depth >= MAX_DEPTH => {
                self.fail(span.start, depth, ErrorKind::TooDeep);
                (empty(), 0, None)
            }
            Event::Scalar(text, style, anchor, tag) => {
                let text = if self.is_masked { unprintable::unmask(&text) } else { text.into_owned() };
                (self.parse_scalar(text, style, event_range), anchor, tag)
            }
            Event::SequenceStart(anchor, tag) => (self.parse_list(event_range, depth), anchor, tag),
            Event::MappingStart(anchor, tag) => (self.parse_mapping(event_range, depth), anchor, tag),
            Event::Alias(anchor) => ((Value::Alias(anchor), event_range), 0, None),
            _ => (empty(), 0, None),
        };

        let (mut line, mut column) = self.line_and_column(span.start);
        if matches!(value, Value::Scalar(_, Style::Block)) && range.start > start {
            line = line_at(&self.tree.line_starts, range.start);
            let indentation = range.start - self.tree.line_starts[line as usize - 1];
            column = u32::try_from(indentation + 1).unwrap_or(u32::MAX);
        }
        Node { line, column, range, value, tag: tag.map(|tag| Box::new(tag.into_owned())), anchor_id }
    }

    fn parse_scalar(
        &mut self,
        text: String,
        style: ScalarStyle,
        span: Range<usize>,
    ) -> (Value, Range<usize>) {
        let style = match style {
            ScalarStyle::Plain => Style::Plain,
            // The parser sees a lone `-` in brackets with quotes that the text does not have.
            ScalarStyle::SingleQuoted if text == "-" && self.text[span.start..].starts_with('-') => {
                Style::Plain
            }
            ScalarStyle::SingleQuoted => Style::Single,
            ScalarStyle::DoubleQuoted => Style::Double,
            ScalarStyle::Literal | ScalarStyle::Folded => Style::Block,
        };

        let is_omitted = text.is_empty() && style == Style::Plain;
        let range = if is_omitted { span.start..span.start } else { self.scalar_range(span, style) };
        if style == Style::Block || self.text[range.clone()].contains('\n') {
            self.tree.multiline_scalars.push(range.clone());
        }
        (Value::Scalar(text, style), range)
    }

    fn parse_list(&mut self, opening: Range<usize>, depth: usize) -> (Value, Range<usize>) {
        let mut items = Vec::new();
        let end = loop {
            match self.next_event(depth) {
                (Event::SequenceEnd | Event::StreamEnd, span) => break self.byte_offset(span.end),
                event => items.push(self.parse_node(event, depth + 1)),
            }
        };
        let last_end = items.last().map(|item| item.range.end);
        (Value::List(items), self.collection_range(opening, last_end, end))
    }

    fn parse_mapping(&mut self, opening: Range<usize>, depth: usize) -> (Value, Range<usize>) {
        let mut entries = Vec::new();
        let end = loop {
            let key = match self.next_event(depth) {
                (Event::MappingEnd | Event::StreamEnd, span) => break self.byte_offset(span.end),
                event => self.parse_node(event, depth + 1),
            };
            let event = self.next_event(depth + 1);
            let mut value = self.parse_node(event, depth + 1);
            if value.range.is_empty() && !value.has_anchor_or_tag() {
                value.range = self.empty_value_range(&key, value.range);
            }
            entries.push((key, value));
        };
        let last_end = entries.last().map(|(key, value)| value.range.end.max(key.range.end));
        (Value::Map(entries), self.collection_range(opening, last_end, end))
    }

    /// Returns the exact byte range of a scalar. That of a block starts at its content, if it has any.
    fn scalar_range(&self, mut span: Range<usize>, style: Style) -> Range<usize> {
        if style == Style::Block
            && let Some((_, lines)) = self.text[span.clone()].split_once('\n')
            && let content = lines.trim_start_matches([' ', '\r', '\n'])
            && !content.is_empty()
        {
            span.start = span.end - content.len();
        }

        // The span may include a preceding anchor and tag.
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

    /// Returns the next event. After an error, that is always the end of the stream.
    fn next_event(&mut self, depth: usize) -> (Event<'t>, Span) {
        match self.events.next().filter(|_| self.tree.error.is_none()) {
            Some(Ok(event)) => return event,
            Some(Err(error)) => self.fail(*error.marker(), depth, ErrorKind::Syntax(describe(&error))),
            None => {}
        }
        (Event::StreamEnd, Span::empty(Marker::new(self.text.len(), 1, 0)))
    }

    fn fail(&mut self, marker: Marker, depth: usize, kind: ErrorKind) {
        let (line, column) = self.line_and_column(marker);
        self.tree.error = Some(Error { line, column, depth, kind });
    }

    /// The parser's line numbers are not used, because it also counts a lone CR as a line break.
    fn line_and_column(&self, marker: Marker) -> (u32, u32) {
        let line = line_at(&self.tree.line_starts, self.byte_offset(marker));
        (line, u32::try_from(marker.col() + 1).unwrap_or(u32::MAX))
    }

    fn byte_offset(&self, marker: Marker) -> usize {
        let multibyte_count = self.multibyte_chars.partition_point(|(index, _)| *index < marker.index());
        let extra_bytes = multibyte_count.checked_sub(1).map_or(0, |last| self.multibyte_chars[last].1);
        (marker.index() + extra_bytes).min(self.text.len())
    }
}

/// Returns the 1-based line that contains a byte offset, given [`Tree::line_starts`].
pub fn line_at(line_starts: &[usize], offset: usize) -> u32 {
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

/// Returns the parser's message on one line, followed by the likely fix.
fn describe(error: &ScanError) -> String {
    const HINTS: [(&str, &str); 6] = [
        ("tab", "; indent with spaces"),
        ("did not find expected key", "; check the indentation"),
        ("did not find expected '-'", "; check the indentation"),
        ("did not find expected <document start>", "; check the indentation"),
        ("sequence entries are not allowed", "; check the indentation"),
        ("mapping values are not allowed", "; check the indentation, or quote a value that contains `: `"),
    ];

    let reason = error.info().split_whitespace().collect::<Vec<_>>().join(" ");
    let hint = HINTS.iter().find(|(cause, _)| reason.contains(cause)).map_or("", |(_, hint)| hint);
    reason + hint
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_starts_at_its_content() {
        let text = "a: | # note\n\n  b\n  c\nd: 1\n";
        let tree = Tree::parse(text);
        let block = tree.documents[0].root.get_path(&["a"]).unwrap();
        assert_eq!((&text[block.range.clone()], block.line, block.column), ("b\n  c", 3, 3));
    }

    #[test]
    fn control_characters_stay_text() {
        let text = "# \x0c\u{9d}\na: b\x1bc\nd: 'e\u{ffff}'\n";
        let tree = Tree::parse(text);
        assert_eq!(tree.error, None);
        let [a, d] = ["a", "d"].map(|key| tree.documents[0].root.get_path(&[key]).unwrap());
        assert_eq!((a.text(), &text[d.range.clone()]), (Some("b\x1bc"), "'e\u{ffff}'"));
        assert_eq!(d.text(), Some("e\u{ffff}"));
    }

    #[test]
    fn a_misplaced_key_gets_a_hint_about_the_indentation() {
        for (text, line) in [
            ("a: 1\n  b: 2\n", 2),
            ("a:\n  b: [x]\n   c: 1\n", 3),
            ("a:\n    b: 1\n  c: 1\n", 3),
            ("a:\n  - b: 1\n   c: 1\n", 3),
            ("  a: 1\nb: 2\n", 2),
        ] {
            let error = Tree::parse(text).error.unwrap();
            let has_hint =
                matches!(&error.kind, ErrorKind::Syntax(why) if why.contains("check the indentation"));
            assert!(has_hint && error.line == line, "{text:?}: {error:?}");
        }
    }
}

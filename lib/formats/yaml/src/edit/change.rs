//! Byte-range edits of a YAML stream, and the quoting of new scalars.

use std::ops::Range;

use crate::edit::{Error, Node, Stream, Style, Value};

/// A batch of edits to one stream, applied together by [`Edits::apply`].
#[derive(Debug)]
pub struct Edits<'s, 't> {
    stream: &'s Stream<'t>,
    edits: Vec<(Range<usize>, String)>,
}

impl<'s, 't> Edits<'s, 't> {
    /// Creates an empty batch.
    pub fn new(stream: &'s Stream<'t>) -> Self {
        Self { stream, edits: Vec::new() }
    }

    /// Returns whether the batch has no edits.
    pub fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    /// Returns the number of edits.
    pub fn len(&self) -> usize {
        self.edits.len()
    }

    /// Sets the text of a scalar and preserves its quoting style. A plain scalar is quoted only if the new
    /// text requires it.
    ///
    /// # Errors
    /// Fails if the node is not a single-line scalar, or has a tag other than `!!str`.
    pub fn set(&mut self, node: &Node, text: &str) -> Result<(), Error> {
        self.set_scalar(node, text, is_plain_safe)
    }

    /// Like [`set`](Self::set), but also quotes text that a YAML parser could read as a number, boolean or
    /// date.
    ///
    /// # Errors
    /// See [`set`](Self::set).
    pub fn set_text(&mut self, node: &Node, text: &str) -> Result<(), Error> {
        let had_value = !node.is_null();
        self.set_scalar(node, text, |text| had_value && is_plain_safe(text) && resolves_to_string(text))
    }

    /// Like [`set_text`](Self::set_text), but a number stays a number and a boolean stays a boolean, if both
    /// the old and the new text round-trip. For example, `2` becomes `3`, but `1.10` becomes `"1.20"`,
    /// because unquoted it would mean 1.2.
    ///
    /// # Errors
    /// See [`set`](Self::set).
    pub fn set_preserving_type(&mut self, node: &Node, text: &str) -> Result<(), Error> {
        let Value::Scalar(old_text, Style::Plain) = &node.value else { return self.set_text(node, text) };
        let is_boolean = |text: &str| ["true", "false"].contains(&text);
        if (is_canonical_number(old_text) && is_canonical_number(text))
            || (is_boolean(old_text) && is_boolean(text))
        {
            return self.set_scalar(node, text, |_| true);
        }
        self.set_text(node, text)
    }

    fn set_scalar(
        &mut self,
        node: &Node,
        text: &str,
        can_be_plain: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let not_editable = |reason| Err(Error::NotEditable { line: node.line, reason });
        let Value::Scalar(_, style) = &node.value else {
            return not_editable("it is a list, a mapping or an alias, not a single value");
        };
        if node.tag.as_ref().is_some_and(|tag| tag.suffix != "str") {
            return not_editable("the value carries a tag");
        }

        let old_text = &self.stream.text[node.range.clone()];
        let new_text = match style {
            Style::Block => return not_editable("the value is a block of text"),
            _ if old_text.is_empty()
                && (node.has_anchor_or_tag() || !self.stream.text[..node.range.start].ends_with(':')) =>
            {
                return not_editable("it has no value");
            }
            _ if old_text.contains('\n') => return not_editable("the value spans several lines"),
            Style::Single if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', "''")),
            Style::Plain if can_be_plain(text) => text.to_owned(),
            _ => double_quote(text),
        };

        // An empty value needs a space after `key:`.
        let space = if old_text.is_empty() { " " } else { "" };
        self.replace(node.range.clone(), format!("{space}{new_text}"));
        Ok(())
    }

    /// Replaces a byte range. Does nothing if it already has that content.
    pub fn replace(&mut self, range: Range<usize>, replacement: String) {
        if self.stream.text[range.clone()] != replacement {
            self.edits.push((range, replacement));
        }
    }

    /// Replaces the content of a line (1-based) and keeps its line ending.
    pub fn replace_line(&mut self, number: u32, replacement: String) {
        self.replace(self.stream.line_range(number), replacement);
    }

    /// Inserts lines after a line (1-based). Each `\n` in `lines` is converted to the stream's line ending.
    pub fn add_lines(&mut self, after: u32, lines: &str) {
        let end = self.stream.line_range(after).end;
        let newline = self.stream.line_ending();
        self.edits.push((end..end, format!("{newline}{}", lines.replace('\n', newline))));
    }

    /// Applies the edits and returns the new text.
    ///
    /// # Errors
    /// Fails if edits overlap, or if the result is invalid YAML or changes a document that has no edit.
    pub fn apply(mut self) -> Result<String, Error> {
        self.edits.sort_by_key(|(range, _)| (range.start, range.end));
        let original_text = self.stream.text;
        let mut edited_text = String::with_capacity(original_text.len() + 256);
        let mut text_without_comments = String::new();
        let mut position = 0;
        for (range, replacement) in &self.edits {
            let unchanged_text = original_text
                .get(position..range.start)
                .ok_or_else(|| Error::UnintendedChange("two edits overlap".into()))?;
            self.push_without_comments(position..range.start, &mut text_without_comments);
            edited_text.push_str(unchanged_text);
            edited_text.push_str(replacement);
            text_without_comments.push_str(replacement);
            position = range.end;
        }

        self.push_without_comments(position..original_text.len(), &mut text_without_comments);
        edited_text.push_str(&original_text[position..]);
        self.verify(&text_without_comments)?;
        Ok(edited_text)
    }

    /// Appends an unchanged range without the text of its comment lines. Chart values files are mostly
    /// comments, which would dominate the time for verification. The `#` is kept because it ends a block
    /// scalar.
    fn push_without_comments(&self, range: Range<usize>, out: &mut String) {
        let first_line = self.stream.line_at(range.start);
        let last_line = self.stream.line_at(range.end);
        let mut start = range.start;
        for number in first_line..=last_line {
            let line = self.stream.line_range(number);
            let comment =
                if start <= line.start && line.end < range.end { self.stream.comment(number) } else { None };
            if let Some(comment) = comment {
                out.push_str(&self.stream.text[start..line.end - comment.len()]);
                start = line.end;
            }
        }

        out.push_str(&self.stream.text[start..range.end]);
    }

    fn verify(&self, text: &str) -> Result<(), Error> {
        let edited_stream =
            Stream::parse(text).map_err(|error| Error::UnintendedChange(error.to_string()))?;
        let old_documents = &self.stream.documents;
        let new_documents = &edited_stream.documents;

        // A stream without documents has none that an edit could damage.
        if old_documents.len() != new_documents.len() && !old_documents.is_empty() {
            return Err(Error::UnintendedChange("the number of documents changed".into()));
        }

        for (n, (old_document, new_document)) in old_documents.iter().zip(new_documents).enumerate() {
            let end = old_documents.get(n + 1).map_or(usize::MAX, |next| next.start);
            let is_edited =
                self.edits.iter().any(|(range, _)| range.end >= old_document.start && range.start <= end);
            if !is_edited && !old_document.root.is_equivalent(&new_document.root) {
                return Err(Error::UnintendedChange(format!("document {}", n + 1)));
            }
        }
        Ok(())
    }
}

/// Formats a string as a YAML scalar, quoted only if some parser could read it differently.
pub fn format_scalar(text: &str) -> String {
    if is_plain_safe(text) && resolves_to_string(text) { text.to_owned() } else { double_quote(text) }
}

/// Formats a string as a double-quoted scalar (YAML 1.2, section 7.3.1).
pub fn double_quote(text: &str) -> String {
    let mut out = String::from("\"");
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            // Line breaks of YAML 1.1, and characters that must not appear unescaped.
            '\u{85}' | '\u{a0}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                out.push_str(&format!("\\u{:04x}", character as u32));
            }
            _ if character.is_control() => out.push_str(&format!("\\u{:04x}", character as u32)),
            _ => out.push(character),
        }
    }

    out.push('"');
    out
}

/// Returns whether text contains no YAML syntax, so that it can be written without quotes.
fn is_plain_safe(text: &str) -> bool {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "./_-()@+=".contains(c);
    // A colon inside a word is safe, as in an image reference.
    let mut colon_parts = text.split(':');
    colon_parts.all(|word| !word.is_empty() && word.chars().all(is_safe))
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
}

/// Returns whether text is a number that round-trips through a parser: no redundant zeros and no exponent.
fn is_canonical_number(text: &str) -> bool {
    let text = text.trim_prefix('-');
    let (integer, fraction) =
        text.split_once('.').map_or((text, None), |(integer, fraction)| (integer, Some(fraction)));
    let is_digits =
        |text: &str| !text.is_empty() && text.len() < 16 && text.bytes().all(|c| c.is_ascii_digit());
    is_digits(integer)
        && (integer == "0" || !integer.starts_with('0'))
        && fraction.is_none_or(|part| is_digits(part) && !part.ends_with('0'))
}

/// Returns whether unquoted text is a string in YAML 1.1, YAML 1.2 and nonconforming parsers: not a number,
/// date, time, boolean or null.
fn resolves_to_string(text: &str) -> bool {
    let lowercase_text = text.to_ascii_lowercase();
    if ["y", "n", "yes", "no", "on", "off", "true", "false", "null"].contains(&lowercase_text.as_str()) {
        return false;
    }

    let is_numeral = |text: &str| !text.is_empty() && text.chars().all(|c| c.is_ascii_digit() || c == '_');
    // 0x1f, 0o17, 0b1
    let base = ["0x", "0o", "0b"].iter().find_map(|base| lowercase_text.strip_prefix(base));
    if base.is_some_and(|digits| digits.chars().all(|c| c.is_ascii_hexdigit() || c == '_')) {
        return false;
    }

    // 12, 1.5, 1., 12e45
    let (mantissa, exponent) =
        lowercase_text.split_once('e').map_or((&*lowercase_text, None), |(m, e)| (m, Some(e)));
    let is_valid_exponent = exponent.is_none_or(|digits| is_numeral(digits.trim_start_matches(['+', '-'])));
    let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    if is_valid_exponent && is_numeral(integer) && (fraction.is_empty() || is_numeral(fraction)) {
        return false;
    }

    // 2024-01-01, 12:30:45
    let date = lowercase_text.split(['-', 't', ' ']).take(3).collect::<Vec<_>>();
    let is_date = date.len() == 3 && date[0].len() == 4 && date.iter().all(|field| is_numeral(field));
    let is_time = lowercase_text.contains(':') && lowercase_text.split([':', '.']).all(is_numeral);
    !(is_date || is_time)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn set_at_path(text: &str, path: &[&str], value: &str) -> Result<String, Error> {
        let stream = Stream::parse(text)?;
        let mut edits = Edits::new(&stream);
        edits.set(stream.documents[0].root.get_path(path).unwrap(), value)?;
        edits.apply()
    }

    #[test]
    fn preserves_quotes_comments_and_line_endings() {
        for (before, after) in [
            ("a: x # c\n", "a: 1.2/3 # c\n"),
            ("a: \"x\"   # ü\r\nb: 1", "a: \"1.2/3\"   # ü\r\nb: 1"),
            ("a: 'it''s' # '\n", "a: '1.2/3' # '\n"),
            ("{b: {c: 1}, a: x}", "{b: {c: 1}, a: 1.2/3}"),
            ("é: ü\na:\nb: 2\n", "é: ü\na: 1.2/3\nb: 2\n"),
            ("? a\n: x\n", "? a\n: 1.2/3\n"),
            ("a: &n x # c\nb: *n", "a: &n 1.2/3 # c\nb: *n"),
            ("a: &n !!str \"x\" # c", "a: &n !!str \"1.2/3\" # c"),
        ] {
            assert_eq!(set_at_path(before, &["a"], "1.2/3").as_deref(), Ok(after), "{before:?}");
        }
    }

    #[test]
    fn quotes_values_that_contain_yaml_syntax() {
        for value in ["fd00::/64", "", "- x", "a #b", "*x", "{}", "\u{85}", "a\nb", "\\\""] {
            let text = set_at_path("a: x\n", &["a"], value).unwrap();
            let stream = Stream::parse(&text).unwrap();
            assert_eq!(stream.documents[0].root.get("a").and_then(Node::text), Some(value), "{text:?}");
        }
    }

    #[test]
    fn set_text_quotes_values_that_look_like_other_types() {
        for (before, value, after) in [
            ("a: x", "24", "a: \"24\""),
            ("a: x", "true", "a: \"true\""),
            ("a: x", "Never", "a: Never"),
            ("a: x", "10.0.0.0/8", "a: 10.0.0.0/8"),
            ("a: x", "1.2.3", "a: 1.2.3"),
            ("a: x", "1.10", "a: \"1.10\""),
            ("a: x", "12e4567", "a: \"12e4567\""),
            ("a: x", "12e456f", "a: 12e456f"),
            ("a: x", "0x1F", "a: \"0x1F\""),
            ("a: x", "012", "a: \"012\""),
            ("a: x", "1_000", "a: \"1_000\""),
            ("a: x", "2024-01-01", "a: \"2024-01-01\""),
            ("a: x", "2024-01-01-3f2a", "a: \"2024-01-01-3f2a\""),
            ("a: x", "12:30:45", "a: \"12:30:45\""),
            ("a: x", "r.lan:5000/x:1", "a: r.lan:5000/x:1"),
            ("a: x", "x:", "a: \"x:\""),
            ("a: 1.10", "1.10", "a: \"1.10\""),
            ("a:", "Never", "a: \"Never\""),
            ("a: 'x'", "24", "a: '24'"),
        ] {
            let stream = Stream::parse(before).unwrap();
            let mut edits = Edits::new(&stream);
            edits.set_text(stream.documents[0].root.get("a").unwrap(), value).unwrap();
            assert_eq!(edits.apply().as_deref(), Ok(after));
        }
    }

    #[test]
    fn keeps_a_number_unquoted_only_if_it_round_trips() {
        for (before, value, after) in [
            ("a: 2", "3", "a: 3"),
            ("a: 2", "-3", "a: -3"),
            ("a: 0.5", "1.25", "a: 1.25"),
            ("a: 1.9", "1.10", "a: \"1.10\""),
            ("a: 2", "012", "a: \"012\""),
            ("a: 2", "1e5", "a: \"1e5\""),
            ("a: 2", "true", "a: \"true\""),
            ("a: true", "false", "a: false"),
            ("a: true", "no", "a: \"no\""),
            ("a: x", "3", "a: \"3\""),
            ("a: \"2\"", "3", "a: \"3\""),
        ] {
            let stream = Stream::parse(before).unwrap();
            let mut edits = Edits::new(&stream);
            edits.set_preserving_type(stream.documents[0].root.get("a").unwrap(), value).unwrap();
            assert_eq!(edits.apply().as_deref(), Ok(after));
        }
    }

    #[test]
    fn rejects_nodes_that_are_not_single_line_scalars() {
        for text in
            ["a: [1]", "a: {b: 1}", "a: |\n  x\n", "a: x\n  y\n", "a: &n", "a: !!int 2", "b: &n 1\na: *n\n"]
        {
            assert!(matches!(set_at_path(text, &["a"], "1"), Err(Error::NotEditable { .. })), "{text:?}");
        }
    }

    #[test]
    fn added_lines_use_the_streams_line_ending() {
        for (before, after) in [
            ("a: 1\nb: 2\n", "a: 1\nx: 1\ny: 2\nb: 2\n"),
            ("a: 1\r\nb: 2\r\n", "a: 1\r\nx: 1\r\ny: 2\r\nb: 2\r\n"),
            ("a: 1", "a: 1\nx: 1\ny: 2"),
        ] {
            let stream = Stream::parse(before).unwrap();
            let mut edits = Edits::new(&stream);
            edits.add_lines(1, "x: 1\ny: 2");
            assert_eq!(edits.apply().as_deref(), Ok(after));
        }
    }

    #[test]
    fn rejects_edits_with_unintended_effects() {
        let stream = Stream::parse("a: x\n---\nb: y\n").unwrap();
        let is_rejected = |range: Range<usize>, replacement: &str| {
            let mut edits = Edits::new(&stream);
            edits.replace(range, replacement.into());
            matches!(edits.apply(), Err(Error::UnintendedChange(_)))
        };
        assert!(
            is_rejected(3..4, "\"")
                && is_rejected(3..4, "x\n---\nc: 1")
                && is_rejected(3..4, "[")
                && !is_rejected(3..4, "z")
        );

        let mut overlapping_edits = Edits::new(&stream);
        overlapping_edits.replace(0..4, "z: 1".into());
        overlapping_edits.replace(3..4, "2".into());
        assert!(matches!(overlapping_edits.apply(), Err(Error::UnintendedChange(_))));
    }

    #[test]
    fn a_hash_inside_a_multiline_scalar_is_not_a_comment() {
        let stream = Stream::parse("# 1\na: |\n  # 2\n  x\n # 3\nb: 'x\n  # 4\n  '\n  # 5\n").unwrap();
        let comments: Vec<_> = (1..=stream.line_count()).filter_map(|line| stream.comment(line)).collect();
        assert_eq!(comments, [" 1", " 3", " 5"]);
        assert_eq!(Stream::parse("a: |\n # x\n").unwrap().comment(2), None);
    }

    #[test]
    fn depth_and_length_are_bounded() {
        let nested = |n: usize| format!("{}{}", "[".repeat(n), "]".repeat(n));
        assert!(Stream::parse(&nested(crate::edit::MAX_DEPTH)).is_ok());
        assert_eq!(
            Stream::parse(&nested(crate::edit::MAX_DEPTH + 1)).unwrap_err(),
            Error::TooDeep { line: 1 }
        );
        assert!(Stream::parse(&nested(100_000)).is_err());
        assert_eq!(Stream::parse(&"#".repeat(crate::edit::MAX_BYTES + 1)).unwrap_err(), Error::TooLong);
    }

    #[test]
    fn allows_adding_a_value_to_a_comment_only_file() {
        for text in ["", "# a\n"] {
            let stream = Stream::parse(text).unwrap();
            let mut edits = Edits::new(&stream);
            edits.replace(text.len()..text.len(), "b: 1\n".to_owned());
            assert_eq!(edits.apply(), Ok(format!("{text}b: 1\n")));
        }
    }

    /// A regex that generates typical and unusual YAML documents.
    const DOCUMENT_PATTERN: &str = "((---|# c|[ ]{0,3}(- )?[abé]:( |  )(\"x\\\\\"é\" # k|'a''b'|plain w|[|]|>-|\\{a: 1, b: \\[x\\]\\}|12|&n y|\\*n|)|[ ]{0,4}(text|- a|# x|))(\n|\r\n)){0,12}";

    /// Collects all scalar values below a node, excluding keys.
    fn collect_scalars<'n>(node: &'n Node, out: &mut Vec<&'n Node>) {
        match &node.value {
            Value::Scalar(..) => out.push(node),
            Value::List(items) => items.iter().for_each(|item| collect_scalars(item, out)),
            Value::Map(entries) => entries.iter().for_each(|(_, value)| collect_scalars(value, out)),
            Value::Alias(_) => {}
        }
    }

    /// Returns the text of every scalar value, in order.
    fn scalar_texts(stream: &Stream) -> Vec<String> {
        let mut nodes = Vec::new();
        for document in &stream.documents {
            collect_scalars(&document.root, &mut nodes);
        }
        nodes.iter().filter_map(|node| node.text().map(str::to_owned)).collect()
    }

    #[test]
    fn a_comment_ends_a_block_scalar() {
        let text = "a: |\n b\n# c\n  \n---\nd: 1\n";
        assert_eq!(Edits::new(&Stream::parse(text).unwrap()).apply().as_deref(), Ok(text));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..Default::default() })]

        #[test]
        fn set_changes_only_the_chosen_value(text in DOCUMENT_PATTERN, pick: prop::sample::Index, value in "[ -~é\n]{0,12}") {
            let Ok(stream) = Stream::parse(&text) else { return Ok(()) };
            let mut nodes = Vec::new();
            stream.documents.iter().for_each(|document| collect_scalars(&document.root, &mut nodes));
            if nodes.is_empty() {
                return Ok(());
            }
            let picked_index = pick.index(nodes.len());
            let mut edits = Edits::new(&stream);
            if edits.set(nodes[picked_index], &value).is_err() {
                return Ok(());
            }
            // An omitted value does not always have an insertion point, in which case the edit is rejected.
            let edited_text = edits.apply();
            if nodes[picked_index].range.is_empty() && edited_text.is_err() {
                return Ok(());
            }
            let edited_text = edited_text.unwrap();
            let range = &nodes[picked_index].range;
            prop_assert!(edited_text.starts_with(&text[..range.start]) && edited_text.ends_with(&text[range.end..]));
            let mut expected = scalar_texts(&stream);
            expected[picked_index] = value;
            prop_assert_eq!(scalar_texts(&Stream::parse(&edited_text).unwrap()), expected, "{:?}", edited_text);
        }

        #[test]
        fn an_empty_batch_returns_the_input(text in DOCUMENT_PATTERN) {
            let Ok(stream) = Stream::parse(&text) else { return Ok(()) };
            prop_assert_eq!(Edits::new(&stream).apply().unwrap(), text.clone());
        }

        #[test]
        fn arbitrary_text_never_panics(text in ".{0,200}") {
            if let Ok(stream) = Stream::parse(&text) {
                for line in 1..=stream.line_count() {
                    stream.comment(line);
                }
            }
        }
    }
}

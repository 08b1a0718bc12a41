//! Parses YAML text into a tree of values, with limits on size and depth.

use std::collections::HashSet;

use saphyr_parser::{Event, Marker, ScalarStyle, ScanError, Span};
use yaml_events::Events;

use crate::problem::{Problem, Problems};
use crate::scalar;
use crate::tree::{Entry, Node, Value};

/// The maximum size of a document: 1 MiB, far above that of handwritten ones.
pub const MAX_BYTES: u64 = 1 << 20;

/// The maximum nesting depth of lists and mappings.
pub const MAX_DEPTH: usize = 64;

/// Parses a single YAML document.
///
/// # Errors
/// Returns all problems found. A syntax error stops parsing, so it is the last one.
pub fn parse(text: &str) -> Result<Node, Vec<Problem>> {
    parse_with_limit(text, MAX_BYTES)
}

/// Parses a single YAML document with a custom size limit, for generated documents.
///
/// # Errors
/// See [`parse`].
pub fn parse_with_limit(text: &str, max_bytes: u64) -> Result<Node, Vec<Problem>> {
    if text.len() as u64 > max_bytes {
        let message = format!("the document is longer than {max_bytes} bytes");
        return Err(vec![problem((1, 1), "", message, None)]);
    }
    yaml_events::parse(text, build_single)
}

fn build_single(events: Events) -> Result<Node, Vec<Problem>> {
    let mut builder = TreeBuilder { events, problems: Problems::default() };
    match builder.single_document() {
        Ok(root) if builder.problems.is_empty() => Ok(root),
        Ok(_) => Err(builder.problems.into_sorted()),
        Err(Fatal(last)) => {
            let mut problems = builder.problems.into_sorted();
            problems.push(last);
            Err(problems)
        }
    }
}

/// Parses all `---`-separated documents of a file. Skips empty ones.
///
/// # Errors
/// See [`parse`].
pub fn parse_all(text: &str) -> Result<Vec<Node>, Vec<Problem>> {
    if text.len() as u64 > MAX_BYTES {
        return parse(text).map(|root| vec![root]);
    }
    yaml_events::parse(text, build_all)
}

fn build_all(events: Events) -> Result<Vec<Node>, Vec<Problem>> {
    let mut builder = TreeBuilder { events, problems: Problems::default() };
    let mut roots = Vec::new();
    let parse_result = loop {
        match builder.next_document() {
            Ok(Some(node)) if node.value == Value::Null => {}
            Ok(Some(node)) => roots.push(node),
            Ok(None) => break Ok(()),
            Err(Fatal(last)) => break Err(last),
        }
    };
    let mut problems = builder.problems.into_sorted();
    problems.extend(parse_result.err());
    if problems.is_empty() { Ok(roots) } else { Err(problems) }
}

/// A problem that stops parsing, because the text after it cannot be interpreted reliably.
struct Fatal(Problem);

struct TreeBuilder<'a> {
    events: Events<'a>,
    problems: Problems,
}

impl<'a> TreeBuilder<'a> {
    fn single_document(&mut self) -> Result<Node, Fatal> {
        let mut root = None;
        loop {
            match self.next_event("")? {
                (Event::StreamStart | Event::DocumentEnd | Event::Nothing, _) => {}
                (Event::DocumentStart(_), span) if root.is_some() => {
                    let message = "a second document begins here".to_owned();
                    let hint = "use one document for each file; remove what follows `---`";
                    return Err(Fatal(problem(line_and_column(span.start), "", message, Some(hint))));
                }
                (Event::DocumentStart(_), _) => {
                    let event = self.next_event("")?;
                    root = Some(self.parse_node(event, "", 0)?);
                }
                (Event::StreamEnd, _) => break,
                (_, span) => return Err(syntax_error(line_and_column(span.start), "", "unexpected value")),
            }
        }
        root.ok_or_else(|| Fatal(problem((1, 1), "", "the document is empty".to_owned(), None)))
    }

    /// Parses the next document. Returns `None` at the end of the stream.
    fn next_document(&mut self) -> Result<Option<Node>, Fatal> {
        loop {
            match self.next_event("")? {
                (Event::DocumentStart(_), _) => {
                    let event = self.next_event("")?;
                    return self.parse_node(event, "", 0).map(Some);
                }
                (Event::StreamEnd, _) => return Ok(None),
                _ => {}
            }
        }
    }

    /// Parses the value that starts with `event`.
    fn parse_node(
        &mut self,
        (event, span): (Event<'a>, Span),
        path: &str,
        depth: usize,
    ) -> Result<Node, Fatal> {
        let start = line_and_column(span.start);
        let (anchor, has_tag) = match &event {
            Event::Scalar(_, _, anchor, tag)
            | Event::SequenceStart(anchor, tag)
            | Event::MappingStart(anchor, tag) => (*anchor, tag.is_some()),
            _ => (0, false),
        };
        if anchor > 0 || matches!(event, Event::Alias(_)) {
            // Aliases can expand a small document enormously, and make error positions ambiguous.
            self.report(
                start,
                path,
                "anchors (&) and aliases (*) are not supported",
                Some("write the value out"),
            );
        }
        if has_tag {
            self.report(
                start,
                path,
                "tags (!) are not supported",
                Some("quote the text if it begins with `!`"),
            );
        }
        let boolean_spelling = match &event {
            Event::Scalar(text, ScalarStyle::Plain, ..) => {
                scalar::BOOLEANS.into_iter().find(|word| word == text)
            }
            _ => None,
        };
        let value = match event {
            Event::Scalar(text, ScalarStyle::Plain, _, _) => scalar::resolve_plain(&text),
            Event::Scalar(text, ..) => Value::Text(text.into_owned()),
            Event::Alias(_) => Value::Null,
            Event::SequenceStart(..) | Event::MappingStart(..) if depth >= MAX_DEPTH => {
                let message = format!("nested deeper than {MAX_DEPTH} levels");
                return Err(Fatal(problem(start, path, message, None)));
            }
            Event::SequenceStart(..) => self.parse_list(path, depth)?,
            Event::MappingStart(..) => self.parse_mapping(path, depth)?,
            _ => return Err(syntax_error(start, path, "a value is missing")),
        };
        Ok(Node { line: start.0, column: start.1, value, boolean_spelling })
    }

    fn parse_list(&mut self, path: &str, depth: usize) -> Result<Value, Fatal> {
        let mut items = Vec::new();
        loop {
            match self.next_event(path)? {
                (Event::SequenceEnd, _) => return Ok(Value::List(items)),
                event => {
                    items.push(self.parse_node(event, &format!("{path}[{}]", items.len()), depth + 1)?);
                }
            }
        }
    }

    fn parse_mapping(&mut self, path: &str, depth: usize) -> Result<Value, Fatal> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut seen_keys = HashSet::new();
        loop {
            let (event, span) = self.next_event(path)?;
            let (line, column) = line_and_column(span.start);
            let key = match event {
                Event::MappingEnd => return Ok(Value::Map(entries)),
                Event::Scalar(key, _, 0, None) => key.into_owned(),
                _ => {
                    let message = "a key must be text without anchor or tag".to_owned();
                    return Err(Fatal(problem((line, column), path, message, None)));
                }
            };
            let child_path = join_path(path, &key);
            let event = self.next_event(&child_path)?;
            let node = self.parse_node(event, &child_path, depth + 1)?;
            if seen_keys.insert(key.clone()) {
                entries.push(Entry { key, line, column, node });
            } else {
                self.report((line, column), &child_path, "the key occurs twice", Some("keep one of the two"));
            }
        }
    }

    fn next_event(&mut self, path: &str) -> Result<(Event<'a>, Span), Fatal> {
        match self.events.next() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => {
                Err(syntax_error(line_and_column(*error.marker()), path, &scan_error_message(&error)))
            }
            None => Err(syntax_error((1, 1), path, "the document ends too early")),
        }
    }

    fn report(&self, position: (u32, u32), path: &str, message: &str, hint: Option<&str>) {
        self.problems.push(problem(position, path, message.to_owned(), hint));
    }
}

/// Appends a key to a field path. Truncates the key to 64 characters and masks control characters.
pub(crate) fn join_path(path: &str, key: &str) -> String {
    let excerpt: String = key.chars().take(64).map(|c| if c.is_control() { '?' } else { c }).collect();
    let ellipsis = if key.chars().nth(64).is_some() { "…" } else { "" };
    match path {
        "" => format!("{excerpt}{ellipsis}"),
        _ => format!("{path}.{excerpt}{ellipsis}"),
    }
}

fn problem((line, column): (u32, u32), path: &str, message: String, hint: Option<&str>) -> Problem {
    Problem { line, column, path: path.to_owned(), message, hint: hint.map(str::to_owned) }
}

fn syntax_error(position: (u32, u32), path: &str, reason: &str) -> Fatal {
    let hint = reason.contains("tab").then_some("indent with spaces");
    Fatal(problem(position, path, format!("invalid YAML: {reason}"), hint))
}

/// Returns the scanner's error message on one line.
fn scan_error_message(error: &ScanError) -> String {
    error.info().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the 1-based line and column of a marker. The scanner counts columns from 0.
fn line_and_column(marker: Marker) -> (u32, u32) {
    let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    (number(marker.line()).max(1), number(marker.col() + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn single_problem(text: &str) -> Problem {
        let mut problems = parse(text).unwrap_err();
        assert_eq!(problems.len(), 1, "{problems:?}");
        problems.remove(0)
    }

    #[test]
    fn parses_multiple_documents() {
        let roots = parse_all("---\na: 1\n---\n# nothing\n---\nb: 2\n").unwrap();
        assert_eq!(
            roots.iter().map(|root| root.value.to_json().to_string()).collect::<Vec<_>>(),
            [r#"{"a":1}"#, r#"{"b":2}"#]
        );
        assert_eq!(roots[1].line, 6);
        assert!(parse_all("").unwrap().is_empty());
        assert_eq!(parse_all("a: 1\n---\na: [1\n").unwrap_err().len(), 1);
    }

    #[test]
    fn locates_values_by_path() {
        let root = parse("a: 1\nlist:\n  - x\n  - {k: [v, w]}\n").unwrap();
        assert_eq!(root.locate("list[1].k[1]"), (4, 13));
        assert_eq!(root.locate("list"), (2, 1));
        assert_eq!(root.locate("list[1].gone.deeper"), (4, 5));
    }

    #[test]
    fn reports_a_duplicate_key_at_its_second_occurrence() {
        let problem = single_problem("a: 1\nb: {c: 1, c: 2}\n");
        assert_eq!((problem.line, problem.column, problem.path.as_str()), (2, 11, "b.c"));
    }

    #[test]
    fn rejects_a_second_document() {
        assert_eq!(single_problem("a: 1\n---\nb: 2\n").line, 2);
        assert!(parse("---\na: 1\n...\n").is_ok());
    }

    #[test]
    fn rejects_anchors_aliases_and_tags() {
        let problems = parse("a: &x 1\nb: *x\nc: !!str 1\n").unwrap_err();
        assert_eq!(problems.iter().map(|p| p.path.as_str()).collect::<Vec<_>>(), ["a", "b", "c"]);
    }

    #[test]
    fn depth_and_length_are_bounded() {
        let nested = |n: usize| format!("{}{}", "[".repeat(n), "]".repeat(n));
        assert!(parse(&nested(MAX_DEPTH)).is_ok());
        assert!(single_problem(&nested(MAX_DEPTH + 1)).message.contains("64 levels"));
        // The scanner itself rejects this depth before the first event.
        single_problem(&nested(100_000));
        assert!(single_problem(&"#".repeat((1 << 20) + 1)).message.contains("1048576"));
    }

    #[test]
    fn rejects_an_empty_document() {
        for text in ["", "\n\n", "# nothing\n"] {
            assert_eq!(single_problem(text).message, "the document is empty", "{text:?}");
        }
    }

    #[test]
    fn reports_a_syntax_error_after_earlier_problems() {
        let problems = parse("a: 1\na: 2\nb: [1, 2\nc: 3\n").unwrap_err();
        assert_eq!(problems.len(), 2);
        assert_eq!(problems[0].path, "a");
        assert!(problems[1].message.starts_with("invalid YAML"), "{}", problems[1]);
    }

    #[test]
    fn a_bracket_may_close_under_its_key() {
        let root = parse("a:\n  b: [\n  x, y\n  ]\n").unwrap();
        assert_eq!(
            (root.value.to_json().to_string(), root.locate("a.b[1]")),
            (r#"{"a":{"b":["x","y"]}}"#.into(), (3, 6))
        );
    }

    #[test]
    fn decodes_surrogate_pairs_and_preserves_columns() {
        assert_eq!(
            single_problem(r#"{"a": "\ud83d\uDE80 \u00e9 \\ud83d\\ude80", "b": x, "b": y}"#).column,
            53
        );
        assert_eq!(parse_all("a: \"\\ud83d\\ude80\"\n---\nb: 1\n").unwrap()[0].value.to_json()["a"], "🚀");
    }
}

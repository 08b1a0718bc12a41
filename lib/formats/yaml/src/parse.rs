//! The dialect of handwritten documents: the YAML 1.2 core schema without anchors, tags or duplicate keys.

use std::collections::HashSet;

use crate::syntax::{ErrorKind, MAX_DEPTH, Tree, line_at};

use crate::problem::{Problem, Problems};
use crate::scalar;
use crate::tree::{Entry, Node, Value};

/// The maximum size of a document: 1 MiB, far above that of handwritten ones.
pub const MAX_BYTES: u64 = 1 << 20;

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

    let tree = Tree::parse(text);
    let problems = Problems::default();
    let root = tree.documents.first().map(|document| convert(&document.root, "", &problems));
    let last_problem = if let Some(second) = tree.documents.get(1) {
        let hint = "use one document for each file; remove what follows `---`";
        let position = (line_at(&tree.line_starts, second.start), 1);
        Some(problem(position, "", "a second document begins here".to_owned(), Some(hint)))
    } else {
        explained_syntax_problem(&tree, text)
    };
    let root = finish(root, problems, last_problem)?;
    root.ok_or_else(|| vec![problem((1, 1), "", "the document is empty".to_owned(), None)])
}

/// Parses all `---`-separated documents of a file. Skips empty ones.
///
/// # Errors
/// See [`parse`].
pub fn parse_all(text: &str) -> Result<Vec<Node>, Vec<Problem>> {
    if text.len() as u64 > MAX_BYTES {
        return parse(text).map(|root| vec![root]);
    }
    let tree = Tree::parse(text);
    let problems = Problems::default();
    let roots = tree.documents.iter().map(|document| convert(&document.root, "", &problems));
    let roots = roots.filter(|root| root.value != Value::Null).collect();
    finish(roots, problems, explained_syntax_problem(&tree, text))
}

/// Returns the value if there is no problem. `last` is the problem that ended the reading.
pub(crate) fn finish<T>(value: T, problems: Problems, last: Option<Problem>) -> Result<T, Vec<Problem>> {
    let mut problems = problems.into_sorted();
    // The copies of an anchor's value repeat its problems.
    problems.dedup();
    problems.extend(last);
    if problems.is_empty() { Ok(value) } else { Err(problems) }
}

fn convert(node: &crate::syntax::Node, path: &str, problems: &Problems) -> Node {
    let report = |node: &crate::syntax::Node, path: &str, message: &str, hint| {
        problems.push(problem((node.line, node.column), path, message.to_owned(), hint));
    };
    if node.anchor_id > 0 || matches!(node.value, crate::syntax::Value::Alias(_)) {
        // Aliases can expand a small document enormously, and make error positions ambiguous.
        report(node, path, "anchors (&) and aliases (*) are not supported", Some("write the value out"));
    }
    if node.tag.is_some() {
        report(node, path, "tags (!) are not supported", Some("quote the text if it begins with `!`"));
    }

    refuse_pasted(node, path, problems);

    let value = match &node.value {
        crate::syntax::Value::Scalar(text, crate::syntax::Style::Plain) => scalar::resolve_plain(text),
        crate::syntax::Value::Scalar(text, _) => Value::Text(text.clone()),
        crate::syntax::Value::Alias(_) => Value::Null,
        crate::syntax::Value::List(items) => {
            let items = items.iter().enumerate();
            Value::List(items.map(|(n, item)| convert(item, &format!("{path}[{n}]"), problems)).collect())
        }
        crate::syntax::Value::Map(pairs) => {
            let mut entries = Vec::new();
            let mut seen_keys = HashSet::new();
            for (key, value) in pairs {
                let Some(name) = key.text().filter(|_| !key.has_anchor_or_tag()) else {
                    report(key, path, "a key must be text without anchor or tag", None);
                    continue;
                };
                let child_path = join_path(path, name);
                refuse_pasted(key, &child_path, problems);
                let node = convert(value, &child_path, problems);
                if !seen_keys.insert(name) {
                    report(key, &child_path, "the key occurs twice", Some("keep one of the two"));
                }
                entries.push(Entry { key: name.to_owned(), line: key.line, column: key.column, node });
            }

            Value::Map(entries)
        }
    };
    let boolean_spelling = scalar::BOOLEANS.into_iter().find(|word| node.plain_text() == Some(word));
    Node { line: node.line, column: node.column, value, boolean_spelling }
}

/// A value in typographic quotes is valid YAML, but keeps those quotes, and so never matches anything.
fn refuse_pasted(node: &crate::syntax::Node, path: &str, problems: &Problems) {
    let Some(text) = node.plain_text().filter(|text| values::typography::is_pasted_value(text)) else {
        return;
    };
    let message = values::typography::hint(text).unwrap_or_default().to_owned();
    let hint = "type it again; if the character is part of the text, put the text in \"straight\" quotes";
    problems.push(problem((node.line, node.column), path, message, Some(hint)));
}

/// Returns the syntax error, with a hint if its line or the one before has pasted characters.
fn explained_syntax_problem(tree: &Tree, text: &str) -> Option<Problem> {
    let mut problem = syntax_problem(tree)?;
    let mut lines = text.lines().skip((problem.line as usize).saturating_sub(2)).take(2);
    if problem.hint.is_none() {
        problem.hint = lines.find_map(values::typography::hint).map(str::to_owned);
    }
    Some(problem)
}

/// Returns the error of a tree, with the path of the value that was being read.
pub(crate) fn syntax_problem(tree: &Tree) -> Option<Problem> {
    let error = tree.error.clone()?;
    let mut node = tree.documents.last().map(|document| &document.root);
    let mut path = String::new();
    for _ in 0..error.depth {
        if let Some((key, value)) = node.and_then(|node| node.entries().last()) {
            node = Some(value);
            path = join_path(&path, key.text().unwrap_or("?"));
        } else if let Some([earlier @ .., last]) = node.map(crate::syntax::Node::items) {
            node = Some(last);
            path = format!("{path}[{}]", earlier.len());
        }
    }

    Some(Problem { path, ..error.into() })
}

impl From<crate::syntax::Error> for Problem {
    fn from(error: crate::syntax::Error) -> Self {
        let is_about_anchor = matches!(&error.kind, ErrorKind::Syntax(reason) if reason.contains("anchor"));
        let message = match error.kind {
            ErrorKind::Syntax(reason) => format!("invalid YAML: {reason}"),
            ErrorKind::TooDeep => format!("nested deeper than {MAX_DEPTH} levels"),
            ErrorKind::Alias(reason) => reason.to_owned(),
        };
        let hint = if is_about_anchor { Some("quote the text if it begins with `*` or `&`") } else { None };
        problem((error.line, error.column), "", message, hint)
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

pub(crate) fn problem(
    (line, column): (u32, u32),
    path: &str,
    message: String,
    hint: Option<&str>,
) -> Problem {
    Problem { line, column, path: path.to_owned(), message, hint: hint.map(str::to_owned) }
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
    fn advises_quotes_for_a_wildcard() {
        for text in ["a: [*]", "a: *.lan"] {
            assert!(single_problem(text).hint.unwrap().starts_with("quote"), "{text}");
        }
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

    #[test]
    fn refuses_pasted_syntax_but_not_quoted_text() {
        for text in
            ["kind: [“test”]", "“kind”: a", "kinds:\n  – a", "a:\n\u{a0}\u{a0}b: 1", "kind: [a,\u{a0}b]"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
        assert_eq!(
            parse("a: \"“x”\"\nb: Ada’s").unwrap().value.to_json().to_string(),
            r#"{"a":"“x”","b":"Ada’s"}"#
        );
    }
}

//! Sets scalars and adds keys in a YAML stream, and verifies that no other value changed.

use std::collections::HashMap;

use crate::edit::{Edits, Error, Node, Stream, Style, Value, double_quote, format_scalar};

/// The start and end byte offsets of a node, which identify it.
type NodeSpan = (usize, usize);

/// Entries that are added to a mapping, nested under `parent_keys`, which are new too.
#[derive(Debug, PartialEq, Eq)]
struct Addition {
    parent_keys: Vec<String>,
    entries: Vec<(String, String)>,
}

/// Collects edits of one YAML stream. [`Editor::finish`] applies and verifies them.
#[derive(Debug)]
pub struct Editor<'s, 't> {
    stream: &'s Stream<'t>,
    edits: Edits<'s, 't>,
    new_scalars: HashMap<NodeSpan, String>,
    additions: HashMap<NodeSpan, Vec<Addition>>,
}

fn node_span(node: &Node) -> NodeSpan {
    (node.range.start, node.range.end)
}

impl<'s, 't> Editor<'s, 't> {
    /// Creates an editor without any edits.
    pub fn new(stream: &'s Stream<'t>) -> Self {
        Self { stream, edits: Edits::new(stream), new_scalars: HashMap::new(), additions: HashMap::new() }
    }

    /// Returns whether no edit is pending.
    pub fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    /// Replaces a scalar with `text`, written so that every YAML parser reads it as a string. A node that is
    /// reached through several aliases is changed only once.
    ///
    /// # Errors
    /// Fails if the scalar is written in a style that cannot be edited.
    pub fn set_scalar(&mut self, node: &Node, text: &str) -> Result<(), Error> {
        if self.new_scalars.get(&node_span(node)).is_some_and(|pending| pending == text) {
            return Ok(());
        }
        self.edits.set_text(node, text)?;
        self.new_scalars.insert(node_span(node), text.to_owned());
        Ok(())
    }

    /// Adds string entries to a mapping, after the value `after` or at the end. The entries are nested under
    /// `parent_keys`, which are created too.
    ///
    /// # Errors
    /// Fails if the node is not a mapping, or is written in a style that cannot be edited.
    pub fn add_entries(
        &mut self,
        map: &Node,
        after: Option<&Node>,
        parent_keys: &[&str],
        entries: &[(String, String)],
    ) -> Result<(), Error> {
        let addition = Addition {
            parent_keys: parent_keys.iter().map(ToString::to_string).collect(),
            entries: entries.to_vec(),
        };
        if entries.is_empty()
            || self.additions.get(&node_span(map)).is_some_and(|pending| pending.contains(&addition))
        {
            return Ok(());
        }

        let map_text = &self.stream.text[map.range.clone()];
        match &map.value {
            _ if map.is_null() && !map.has_anchor_or_tag() => {
                // An empty value directly follows `key:`, so it needs a leading space.
                let space = if map_text.is_empty() { " " } else { "" };
                self.edits.replace(
                    map.range.clone(),
                    format!("{space}{}", render_flow_mapping(parent_keys, entries, false)),
                );
            }
            Value::Map(existing) if existing.is_empty() => {
                self.edits.replace(map.range.clone(), render_flow_mapping(parent_keys, entries, false));
            }
            Value::Map(existing) => {
                let first_key = &existing[0].0;
                let last_value = &existing[existing.len() - 1].1;
                let after = after.unwrap_or(last_value);

                if map_text.starts_with('{') {
                    let is_json = matches!(first_key.value, Value::Scalar(_, Style::Double));
                    let flow_mapping = render_flow_mapping(parent_keys, entries, is_json);
                    let end = after.range.end;
                    self.edits.replace(end..end, format!(", {}", &flow_mapping[1..flow_mapping.len() - 1]));
                } else {
                    let start = self.stream.line_range(first_key.line).start;
                    let indent = self.stream.text[start..first_key.range.start].chars().count();
                    let end = after.range.end.saturating_sub(1).max(after.range.start);
                    self.edits.add_lines(
                        self.stream.line_at(end),
                        &render_block_mapping(indent, parent_keys, entries),
                    );
                }
            }
            _ => {
                return Err(Error::NotEditable { line: map.line, reason: "no mapping to add to" });
            }
        }

        self.additions.entry(node_span(map)).or_default().push(addition);
        Ok(())
    }

    /// Applies the edits and returns the new text.
    ///
    /// # Errors
    /// Fails if the result differs from the original in anything but the requested edits.
    pub fn finish(self) -> Result<String, Error> {
        let Self { stream, edits, new_scalars, additions } = self;
        let edited_text = edits.apply()?;
        let edited_stream = Stream::parse(&edited_text)?;
        let verifier = EditVerifier { new_scalars, additions };
        let document_pairs = stream.documents.iter().zip(&edited_stream.documents);
        for (index, (old_document, new_document)) in document_pairs.enumerate() {
            if !verifier.node_matches(&old_document.root, &new_document.root) {
                return Err(Error::UnintendedChange(format!("document {}", index + 1)));
            }
        }

        Ok(edited_text)
    }
}

/// Compares the edited stream with the original, allowing only the requested edits.
struct EditVerifier {
    new_scalars: HashMap<NodeSpan, String>,
    additions: HashMap<NodeSpan, Vec<Addition>>,
}

impl EditVerifier {
    /// Returns whether `new` equals `old` with the requested edits applied.
    fn node_matches(&self, old: &Node, new: &Node) -> bool {
        if let Some(text) = self.new_scalars.get(&node_span(old))
            && old.text().is_some()
        {
            return new.text() == Some(text);
        }

        let additions = self.additions.get(&node_span(old)).map_or_default(Vec::as_slice);
        match (&old.value, &new.value) {
            (Value::List(old), Value::List(new)) => {
                old.len() == new.len() && old.iter().zip(new).all(|(old, new)| self.node_matches(old, new))
            }
            (Value::Map(_), Value::Map(_)) => self.map_matches(old.entries(), new, additions),
            (_, Value::Map(_)) if old.is_null() && !additions.is_empty() => {
                self.map_matches(&[], new, additions)
            }
            _ => old.is_equivalent(new),
        }
    }

    fn map_matches(&self, old: &[(Node, Node)], new: &Node, additions: &[Addition]) -> bool {
        let is_added_entry =
            |(key, value): &(Node, Node)| additions.iter().any(|addition| addition.matches_entry(key, value));
        let mut old_entries = old.iter();
        let mut added_count = 0;
        let all_match = new.entries().iter().all(|entry| {
            if is_added_entry(entry) {
                added_count += 1;
                return true;
            }
            old_entries
                .next()
                .is_some_and(|(key, value)| key.is_equivalent(&entry.0) && self.node_matches(value, &entry.1))
        });
        all_match
            && old_entries.next().is_none()
            && added_count == additions.iter().map(Addition::top_level_key_count).sum::<usize>()
    }
}

impl Addition {
    /// Returns the number of keys that are added directly to the mapping.
    fn top_level_key_count(&self) -> usize {
        if self.parent_keys.is_empty() { self.entries.len() } else { 1 }
    }

    fn matches_entry(&self, key: &Node, value: &Node) -> bool {
        let Some((outer_key, inner_keys)) = self.parent_keys.split_first() else {
            return self.contains_entry(key, value);
        };

        let mut node = value;
        for parent_key in inner_keys {
            match node.entries() {
                [(key, value)] if key.text() == Some(parent_key) => node = value,
                _ => return false,
            }
        }

        key.text() == Some(outer_key)
            && node.entries().len() == self.entries.len()
            && node.entries().iter().all(|(key, value)| self.contains_entry(key, value))
    }

    fn contains_entry(&self, key: &Node, value: &Node) -> bool {
        self.entries
            .iter()
            .any(|(name, text)| key.text() == Some(name) && value.text() == Some(text) && !value.is_null())
    }
}

/// Renders entries as a flow mapping: `{labels: {app: api}}`.
fn render_flow_mapping(parent_keys: &[&str], entries: &[(String, String)], is_json: bool) -> String {
    let quote = if is_json { double_quote } else { format_scalar };
    let entries: Vec<_> =
        entries.iter().map(|(key, text)| format!("{}: {}", quote(key), quote(text))).collect();
    let innermost_mapping = format!("{{{}}}", entries.join(", "));
    parent_keys.iter().rev().fold(innermost_mapping, |nested, key| format!("{{{}: {nested}}}", quote(key)))
}

fn render_block_mapping(indent: usize, parent_keys: &[&str], entries: &[(String, String)]) -> String {
    let indentation = |depth: usize| " ".repeat(indent + 2 * depth);
    let parent_lines = parent_keys
        .iter()
        .enumerate()
        .map(|(depth, key)| format!("{}{}:", indentation(depth), format_scalar(key)));
    let entry_line = |(key, text): &(String, String)| {
        format!("{}{}: {}", indentation(parent_keys.len()), format_scalar(key), format_scalar(text))
    };
    parent_lines.chain(entries.iter().map(entry_line)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifests::{ResolvedDocument, objects};
    use proptest::prelude::*;

    fn add_test_entries(text: &str, path: &[&str], parent_keys: &[&str]) -> Result<String, Error> {
        let stream = Stream::parse(text)?;
        let mut editor = Editor::new(&stream);
        let entries = [("app".to_owned(), "api".to_owned()), ("version".to_owned(), "1.10".to_owned())];
        editor.add_entries(stream.documents[0].root.get_path(path).unwrap(), None, parent_keys, &entries)?;
        editor.finish()
    }

    #[test]
    fn adds_keys_in_the_style_of_the_mapping() {
        for (original_yaml, expected_yaml) in [
            ("a:\n  b: 1 # c\n# d\n", "a:\n  b: 1 # c\n  app: api\n  version: \"1.10\"\n# d\n"),
            ("a:\r\n    b: 1\r\nc: 2", "a:\r\n    b: 1\r\n    app: api\r\n    version: \"1.10\"\r\nc: 2"),
            ("a: {b: 1} # c\n", "a: {b: 1, app: api, version: \"1.10\"} # c\n"),
            (
                "{\"a\": {\n\t\"b\": 1\n}}",
                "{\"a\": {\n\t\"b\": 1, \"app\": \"api\", \"version\": \"1.10\"\n}}",
            ),
            ("a: # c\nb: 1\n", "a: {app: api, version: \"1.10\"} # c\nb: 1\n"),
            ("a: {}\n", "a: {app: api, version: \"1.10\"}\n"),
            ("a:\n  b: |\n    x\n\nc: 1\n", "a:\n  b: |\n    x\n  app: api\n  version: \"1.10\"\n\nc: 1\n"),
        ] {
            assert_eq!(
                add_test_entries(original_yaml, &["a"], &[]).as_deref(),
                Ok(expected_yaml),
                "{original_yaml:?}"
            );
        }
    }

    #[test]
    fn creates_missing_parent_keys() {
        let expected_yaml = "a:\n- b: 1\n  metadata:\n    labels:\n      app: api\n      version: \"1.10\"\n";
        let stream = Stream::parse("a:\n- b: 1\n").unwrap();
        let mut editor = Editor::new(&stream);
        let list_item = &stream.documents[0].root.get("a").unwrap().items()[0];
        let entries = [("app".to_owned(), "api".to_owned()), ("version".to_owned(), "1.10".to_owned())];
        editor.add_entries(list_item, None, &["metadata", "labels"], &entries).unwrap();
        assert_eq!(editor.finish().as_deref(), Ok(expected_yaml));
        assert_eq!(
            add_test_entries("a: {b: 1}", &["a"], &["labels"]).as_deref(),
            Ok("a: {b: 1, labels: {app: api, version: \"1.10\"}}")
        );
    }

    proptest! {
        /// Mirrors the fuzz target `tests/fuzz/fuzz_targets/manifests.rs`.
        #[test]
        fn arbitrary_input_does_not_panic(text in "(apiVersion: v1\nkind: (Pod|List)\n)?([a-z&*<{}\\[\\]:,#|'\" \n-]{0,9}(metadata|items): ?){0,3}[a-z&*<{}:,\" \n-]{0,20}") {
            let Ok(stream) = Stream::parse(&text) else { return Ok(()) };
            let mut editor = Editor::new(&stream);
            let label = [("app".to_owned(), "a: b".to_owned())];
            for document in &stream.documents {
                let resolved_document = ResolvedDocument::new(&document.root);
                for object in objects(&resolved_document) {
                    assert!(object.display_name().starts_with(object.kind));
                    let _result = editor.add_entries(object.node, None, &["fuzzed", "labels"], &label);
                }
            }
            if let Ok(edited_text) = editor.finish() {
                prop_assert!(Stream::parse(&edited_text).is_ok());
            }
        }
    }

    #[test]
    fn rejects_edits_that_would_change_other_values() {
        // With `|+`, the trailing blank lines belong to the block scalar.
        assert!(matches!(
            add_test_entries("a:\n  b: |+\n    x\n\nc: 1\n", &["a"], &[]),
            Err(Error::UnintendedChange(_))
        ));
        assert!(matches!(add_test_entries("a: [1]\n", &["a"], &[]), Err(Error::NotEditable { line: 1, .. })));
    }
}

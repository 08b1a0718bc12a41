//! Parses a file, including the Helm values that a manifest holds as a block of text.
//!
//! The lines of a literal block (`values: |`) are YAML with a common indentation. Their nodes replace the block in
//! the tree, with the positions they have in the file, so that they are edited like any other value.

use yaml::edit::{Node, Stream, Style, Value};

pub(crate) struct Documents<'t> {
    /// The file as a YAML parser reads it.
    pub(crate) stream: Stream<'t>,
    /// The roots with their inline values expanded; empty if the file has none.
    expanded_roots: Vec<Node>,
    /// The lines of inline values that are folded, quoted or not YAML.
    pub(crate) unread_lines: Vec<u32>,
}

impl<'t> Documents<'t> {
    pub(crate) fn parse(text: &'t str) -> Result<Self, yaml::edit::Error> {
        let stream = Stream::parse(text)?;
        let mut expanded_roots = Vec::new();
        let mut unread_lines = Vec::new();
        if stream.documents.iter().any(|document| has_inline_values(&document.root, "")) {
            expanded_roots = stream.documents.iter().map(|document| document.root.clone()).collect();
            for root in &mut expanded_roots {
                expand(&stream, root, "", &mut unread_lines);
            }
        }
        Ok(Self { stream, expanded_roots, unread_lines })
    }

    pub(crate) fn roots(&self) -> impl Iterator<Item = &Node> {
        let documents = self.stream.documents.iter().enumerate();
        documents.map(|(index, document)| self.expanded_roots.get(index).unwrap_or(&document.root))
    }
}

fn is_inline_values(parent_key: &str, key: &str, value: &Node) -> bool {
    matches!((parent_key, key), ("helm", "values") | ("spec", "valuesContent"))
        && !value.is_null()
        && value.text().is_some_and(|text| !text.trim().is_empty())
}

fn has_inline_values(node: &Node, own_key: &str) -> bool {
    node.items().iter().any(|item| has_inline_values(item, ""))
        || node.entries().iter().any(|(key, value)| {
            let key = key.text().unwrap_or_default();
            is_inline_values(own_key, key, value) || has_inline_values(value, key)
        })
}

fn expand(stream: &Stream, node: &mut Node, own_key: &str, unread_lines: &mut Vec<u32>) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|item| expand(stream, item, "", unread_lines)),
        Value::Map(entries) => {
            for (key, value) in entries {
                let name = key.text().unwrap_or_default();
                if !is_inline_values(own_key, name, value) {
                    expand(stream, value, name, unread_lines);
                } else if let Some(values) = parse_block(stream, key, value) {
                    *value = values;
                } else {
                    unread_lines.push(key.line);
                }
            }
        }
        Value::Scalar(..) | Value::Alias(_) => {}
    }
}

/// Parses a literal block that holds a mapping.
fn parse_block(stream: &Stream, key: &Node, block: &Node) -> Option<Node> {
    let header = stream.text.get(key.range.end..stream.line_range(key.line).end)?;
    if !matches!(block.value, Value::Scalar(_, Style::Block)) || !header.split('#').next()?.contains('|') {
        return None;
    }

    let start = stream.line_range(key.line + 1).start;
    let mut text = stream.text.get(start..block.range.end)?.to_owned();

    // An indented `---` is no document marker.
    if let Some(marker) = text.find("---").filter(|marker| text[..*marker].trim().is_empty()) {
        text.replace_range(marker..marker + 3, "   ");
    }

    let Some(document) = Stream::parse(&text).ok()?.documents.pop() else { return Some(block.clone()) };
    let mut root = Some(document.root).filter(|root| matches!(root.value, Value::Map(_)))?;
    shift(&mut root, start, key.line);
    Some(root)
}

/// Moves the nodes to their position in the file. A file has fewer anchors than bytes before the block, so the
/// offset also keeps the anchor IDs apart.
fn shift(node: &mut Node, offset: usize, lines: u32) {
    node.range = node.range.start + offset..node.range.end + offset;
    node.line += lines;
    if node.anchor_id > 0 {
        node.anchor_id += offset;
    }

    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|item| shift(item, offset, lines)),
        Value::Map(entries) => {
            for (key, value) in entries {
                shift(key, offset, lines);
                shift(value, offset, lines);
            }
        }
        Value::Alias(id) => *id += offset,
        Value::Scalar(..) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_in_a_literal_block_has_its_position_in_the_file() {
        for header in ["|\n", "|- # é\r\n", "|\n\n    ---\n    # é\n"] {
            let text = format!("helm:\n  values: {header}    image:\n      tag: '1'\n  other: 2\n");
            let documents = Documents::parse(&text).unwrap();
            let tag =
                documents.roots().next().unwrap().get_path(&["helm", "values", "image", "tag"]).unwrap();
            assert_eq!(&text[tag.range.clone()], "'1'");
            assert_eq!(documents.stream.line_text(tag.line), "      tag: '1'");
        }
    }

    #[test]
    fn other_inline_values_are_reported() {
        for values in [">\n    a: 1", "\"a: 1\"", "|\n    {{- if .a }}\n    a: 1"] {
            let text = format!("helm:\n  values: {values}\n");
            assert_eq!(Documents::parse(&text).unwrap().unread_lines, [2], "{values}");
        }
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config { failure_persistence: None, ..Default::default() })]

        #[test]
        fn every_node_of_a_block_lies_in_the_file(block in "( {2,6}(a:|é: é|- b|---|# c|\\*x|&x 1|)\r?\n){0,6}") {
            let text = format!("helm:\n values: |\n{block}");
            let Ok(documents) = Documents::parse(&text) else { return Ok(()) };
            for root in documents.roots() {
                let mut path = crate::path::Path::default();
                crate::path::walk(root, &mut path, &mut |_, node| assert!(text.get(node.range.clone()).is_some()));
            }
        }
    }
}

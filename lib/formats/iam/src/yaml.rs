//! Parses YAML into the tree of a JSON document. `CloudFormation`'s short forms become the long ones:
//! `!Sub x` is `{"Fn::Sub": "x"}`.

use std::collections::{HashMap, HashSet};

use saphyr_parser::{Event, ScalarStyle, Tag};
use yaml_events::Events;

use crate::tree::{Error, MAX_DEPTH, Node, Value};

/// The limit on the approximate memory of the copies that anchors and aliases need.
const MAX_COPIED_BYTES: usize = 64 << 20;

/// Parses a YAML stream. Several documents become an array.
pub(crate) fn parse(text: &str) -> Result<Node, Error> {
    let mut documents = yaml_events::parse(text, |events| {
        TreeBuilder { events, anchors: HashMap::new(), copied_bytes: 0 }.parse_documents()
    })?;
    Ok(if documents.len() == 1 {
        documents.remove(0)
    } else {
        Node { line: 1, value: Value::Array(documents) }
    })
}

struct TreeBuilder<'t> {
    events: Events<'t>,
    anchors: HashMap<usize, Node>,
    copied_bytes: usize,
}

impl<'t> TreeBuilder<'t> {
    fn parse_documents(&mut self) -> Result<Vec<Node>, Error> {
        let mut documents = Vec::new();
        loop {
            match self.next_event()?.0 {
                Event::StreamEnd => return Ok(documents),
                Event::DocumentStart(_) => documents.extend(self.next_node(0)?),
                _ => {}
            }
        }
    }

    /// Parses the next value. Returns `None` at the end of a collection.
    fn next_node(&mut self, depth: usize) -> Result<Option<Node>, Error> {
        let (event, line) = self.next_event()?;
        if depth > MAX_DEPTH {
            return Err(Error::TooDeep(line));
        }
        let (value, anchor, tag) = match event {
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).cloned();
                let node = node.ok_or_else(|| yaml_error(line, "the alias is inside its anchor"))?;
                self.count_copy(&node, line, depth)?;
                return Ok(Some(node));
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_plain = style == ScalarStyle::Plain && tag.is_none();
                (resolve_scalar(text.into_owned(), is_plain), anchor, tag)
            }
            Event::SequenceStart(anchor, tag) => {
                let items = std::iter::from_fn(|| self.next_node(depth + 1).transpose());
                (Value::Array(items.collect::<Result<_, _>>()?), anchor, tag)
            }
            Event::MappingStart(anchor, tag) => (self.parse_mapping(depth + 1)?, anchor, tag),
            _ => return Ok(None),
        };
        let node = expand_short_form(Node { line, value }, tag.as_deref());
        if anchor > 0 {
            self.count_copy(&node, line, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    fn parse_mapping(&mut self, depth: usize) -> Result<Value, Error> {
        let (mut fields, mut merged_fields) = (Vec::new(), Vec::new());
        while let Some(key) = self.next_node(depth)? {
            let value = self.next_node(depth)?.ok_or_else(|| yaml_error(key.line, "a value is missing"))?;
            match key.value {
                Value::Text(name) if name == "<<" => {
                    let sources = value.items().iter().chain([&value]);
                    merged_fields.extend(sources.flat_map(Node::fields).cloned());
                }
                Value::Text(name) | Value::Literal(name) => fields.push((name, value)),
                // A function as a key, or a template's `{{ … }}`, is a name that is not known yet.
                _ => fields.push(("${}".to_owned(), value)),
            }
        }
        if !merged_fields.is_empty() {
            let mut names: HashSet<_> = fields.iter().map(|(name, _)| name.clone()).collect();
            fields.extend(merged_fields.into_iter().filter(|(name, _)| names.insert(name.clone())));
        }
        Ok(Value::Object(fields))
    }

    /// Checks that a copy of the node at this depth stays within the limits.
    fn count_copy(&mut self, node: &Node, line: u32, depth: usize) -> Result<(), Error> {
        let name_bytes: usize = node.fields().iter().map(|(name, _)| name.len()).sum();
        self.copied_bytes += size_of::<Node>() + name_bytes + node.as_str().map_or(0, str::len);
        if self.copied_bytes > MAX_COPIED_BYTES {
            return Err(yaml_error(line, "the aliases expand to too much data"));
        }
        if depth > MAX_DEPTH {
            return Err(Error::TooDeep(line));
        }
        let mut children = node.items().iter().chain(node.fields().iter().map(|(_, value)| value));
        children.try_for_each(|child| self.count_copy(child, line, depth + 1))
    }

    fn next_event(&mut self) -> Result<(Event<'t>, u32), Error> {
        let narrow = |line: usize| u32::try_from(line).unwrap_or(u32::MAX);
        match self.events.next() {
            Some(Ok((event, span))) => Ok((event, narrow(span.start.line()))),
            Some(Err(error)) => Err(yaml_error(narrow(error.marker().line()), error.info())),
            None => Ok((Event::StreamEnd, 1)),
        }
    }
}

/// Numbers stay text, so that an account ID keeps its leading zeros.
fn resolve_scalar(text: String, is_plain: bool) -> Value {
    match &*text {
        "" | "~" | "null" if is_plain => Value::Literal("null".to_owned()),
        "true" | "false" if is_plain => Value::Literal(text),
        _ => Value::Text(text),
    }
}

fn expand_short_form(node: Node, tag: Option<&Tag>) -> Node {
    let Some(tag) = tag.filter(|tag| !tag.is_yaml_core_schema()) else { return node };
    let name = if tag.suffix == "Ref" { tag.suffix.clone() } else { format!("Fn::{}", tag.suffix) };
    Node { line: node.line, value: Value::Object(vec![(name, node)]) }
}

fn yaml_error(line: u32, reason: &str) -> Error {
    Error::Yaml { line, reason: reason.split_whitespace().collect::<Vec<_>>().join(" ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn expands_short_forms_aliases_and_merge_keys() {
        let tree =
            parse("a: &a {b: !Ref B, c: 012}\nd: {c: true, <<: *a}\ne: !If [C, !Sub '${x}', ~]\n").unwrap();
        let expected = json!({"a": {"b": {"Ref": "B"}, "c": "012"}, "d": {"c": true, "b": {"Ref": "B"}},
            "e": {"Fn::If": ["C", {"Fn::Sub": "${x}"}, null]}});
        assert_eq!(serde_json::Value::from(&tree), expected);
        assert_eq!(tree.get("e").unwrap().line, 3);
    }

    #[test]
    fn aliases_cannot_exceed_the_limits() {
        let links: Vec<_> = (1..40).map(|index| format!("- &a{index} [*a{0}, *a{0}]", index - 1)).collect();
        let error = parse(&format!("- &a0 x\n{}", links.join("\n"))).unwrap_err();
        assert!(error.to_string().contains("too much data"), "{error}");
    }
}

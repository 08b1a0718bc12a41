//! A JSON tree in which every value has its line number.

use std::fmt;

use fault::{Fault, FaultKind};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// The maximum nesting depth. Policies are about ten levels deep, even when embedded.
pub(crate) const MAX_DEPTH: usize = 64;

/// An error from reading a policy file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text is not valid JSON.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// The text is not valid YAML.
    #[error("line {line}: invalid YAML: {reason}")]
    Yaml {
        /// The 1-based line number.
        line: u32,
        /// The parser's error message.
        reason: String,
    },
    /// The value on this line is nested too deeply.
    #[error("line {0}: more than {MAX_DEPTH} levels deep")]
    TooDeep(u32),
    /// The document contains no policy.
    #[error("no policy in it")]
    NoPolicy,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// A JSON value and the line on which it starts.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// The 1-based line number.
    pub line: u32,
    /// The content of the node: an object, an array, a string or another literal.
    pub value: Value,
}

/// A JSON value. Objects preserve field order and duplicate keys.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// The names and values of an object's fields, in source order.
    Object(Vec<(String, Node)>),
    /// The elements of a JSON array.
    Array(Vec<Node>),
    /// A JSON string, with its escapes decoded.
    Text(String),
    /// A number, boolean or null, as written in the source.
    Literal(String),
}

impl Node {
    /// Parses a JSON text.
    ///
    /// # Errors
    /// Fails if the text is not valid JSON or is nested too deeply.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let raw_value: &RawValue = serde_json::from_str(text)?;
        let newline_offsets: Vec<_> =
            text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n').map(|(offset, _)| offset).collect();
        parse_node(raw_value, &LineIndex { base_address: text.as_ptr() as usize, newline_offsets }, 0)
    }

    /// Returns the field with this name. Of several, the last one wins, as in Terraform and the AWS CLI.
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.fields().iter().rfind(|(key, _)| key == name).map(|(_, node)| node)
    }

    /// Returns the value of a field if it is a string.
    pub fn get_str(&self, name: &str) -> Option<&str> {
        self.get(name).and_then(Self::as_str)
    }

    /// Returns the value if it is a string.
    pub fn as_str(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the fields of an object, or an empty slice for any other value.
    pub fn fields(&self) -> &[(String, Self)] {
        match &self.value {
            Value::Object(fields) => fields,
            _ => &[],
        }
    }

    /// Returns the items of an array, or an empty slice for any other value.
    pub fn items(&self) -> &[Self] {
        match &self.value {
            Value::Array(items) => items,
            _ => &[],
        }
    }

    /// Sets the line of this node and all descendants. JSON embedded in a string is reported on that string's
    /// line.
    pub(crate) fn with_line(mut self, line: u32) -> Self {
        fn set_line(node: &mut Node, line: u32) {
            node.line = line;
            match &mut node.value {
                Value::Object(fields) => fields.iter_mut().for_each(|(_, node)| set_line(node, line)),
                Value::Array(items) => items.iter_mut().for_each(|node| set_line(node, line)),
                Value::Text(_) | Value::Literal(_) => {}
            }
        }
        set_line(&mut self, line);
        self
    }
}

/// Converts the tree to plain JSON, dropping the line numbers.
impl From<&Node> for serde_json::Value {
    fn from(node: &Node) -> Self {
        match &node.value {
            Value::Object(fields) => {
                Self::Object(fields.iter().map(|(name, node)| (name.clone(), node.into())).collect())
            }
            Value::Array(items) => Self::Array(items.iter().map(Into::into).collect()),
            Value::Text(text) => Self::String(text.clone()),
            Value::Literal(literal) => serde_json::from_str(literal).unwrap_or_default(),
        }
    }
}

/// Maps slices of a text to line numbers.
struct LineIndex {
    base_address: usize,
    newline_offsets: Vec<usize>,
}

impl LineIndex {
    /// Returns the 1-based line on which `slice` starts. It must be borrowed from the indexed text.
    fn line_of(&self, slice: &str) -> u32 {
        let offset = (slice.as_ptr() as usize).saturating_sub(self.base_address);
        u32::try_from(self.newline_offsets.partition_point(|end| *end < offset) + 1).unwrap_or(u32::MAX)
    }
}

fn parse_node(raw: &RawValue, lines: &LineIndex, depth: usize) -> Result<Node, Error> {
    let json_text = raw.get();
    let line = lines.line_of(json_text);
    if depth > MAX_DEPTH {
        return Err(Error::TooDeep(line));
    }

    let value = match json_text.as_bytes().first() {
        Some(b'{') => {
            let OrderedFields(fields) = serde_json::from_str(json_text)?;
            let fields = fields.into_iter().map(|(name, raw)| Ok((name, parse_node(raw, lines, depth + 1)?)));
            Value::Object(fields.collect::<Result<_, Error>>()?)
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = serde_json::from_str(json_text)?;
            Value::Array(
                items.into_iter().map(|raw| parse_node(raw, lines, depth + 1)).collect::<Result<_, _>>()?,
            )
        }
        Some(b'"') => Value::Text(serde_json::from_str(json_text)?),
        _ => Value::Literal(json_text.to_owned()),
    };
    Ok(Node { line, value })
}

struct OrderedFields<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for OrderedFields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct OrderedFieldsVisitor;
        impl<'de> Visitor<'de> for OrderedFieldsVisitor {
            type Value = OrderedFields<'de>;

            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a JSON object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<OrderedFields<'de>, A::Error> {
                let mut fields = Vec::new();
                while let Some(field) = map.next_entry()? {
                    fields.push(field);
                }
                Ok(OrderedFields(fields))
            }
        }

        deserializer.deserialize_map(OrderedFieldsVisitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_the_line_of_every_value() {
        let tree = Node::parse("\n{\"a\": [1,\r\n \"x\\n\"],\n\n \"b\": {\"c\": null}}").unwrap();
        assert_eq!((tree.line, tree.get("a").unwrap().items()[1].line), (2, 3));
        assert_eq!(tree.get("b").and_then(|b| b.get("c")).unwrap().line, 5);
        assert_eq!(tree.get("a").unwrap().items()[1].as_str(), Some("x\n"));
    }

    #[test]
    fn rejects_excessive_nesting() {
        let nested_json = format!("{}{}", "[".repeat(20_000), "]".repeat(20_000));
        assert!(Node::parse(&nested_json).is_err());
    }
}

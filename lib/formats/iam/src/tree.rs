//! JSON with the line of every value.

use std::fmt;

use fault::{Fault, FaultKind};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// Policies are some ten levels deep, wherever they stand.
const LEVELS: usize = 64;

/// Why a text is not read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It is no JSON.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// Nobody writes such a document.
    #[error("line {0}: more than {LEVELS} levels deep")]
    Deep(u32),
    /// There is nothing to judge in it.
    #[error("no policy in it")]
    None,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// A value, and where it begins.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    /// Its line, from 1.
    pub line: u32,
    /// What it is.
    pub value: Value,
}

/// A value of JSON; the fields of an object keep their order, and may be there twice.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// An object.
    Map(Vec<(String, Node)>),
    /// A list.
    List(Vec<Node>),
    /// A text.
    Text(String),
    /// A number, a boolean or null, as it is written.
    Word(String),
}

impl Node {
    /// Reads a text.
    ///
    /// # Errors
    /// Tells where it is no JSON.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let raw: &RawValue = serde_json::from_str(text)?;
        let ends: Vec<_> =
            text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n').map(|(at, _)| at).collect();
        node(raw, &Lines { start: text.as_ptr() as usize, ends }, 0)
    }

    /// The first field of this name.
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.fields().iter().find(|(found, _)| found == name).map(|(_, node)| node)
    }

    /// The text under a name.
    pub fn text_of(&self, name: &str) -> Option<&str> {
        self.get(name).and_then(Self::text)
    }

    /// The text it is.
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Its fields; none if it is no object.
    pub fn fields(&self) -> &[(String, Self)] {
        match &self.value {
            Value::Map(fields) => fields,
            _ => &[],
        }
    }

    /// Its items; none if it is no list.
    pub fn items(&self) -> &[Self] {
        match &self.value {
            Value::List(items) => items,
            _ => &[],
        }
    }

    /// All of it on one line now, since it was read out of a text that stands there.
    pub(crate) fn on_line(mut self, line: u32) -> Self {
        fn set(node: &mut Node, line: u32) {
            node.line = line;
            match &mut node.value {
                Value::Map(fields) => fields.iter_mut().for_each(|(_, node)| set(node, line)),
                Value::List(items) => items.iter_mut().for_each(|node| set(node, line)),
                Value::Text(_) | Value::Word(_) => {}
            }
        }
        set(&mut self, line);
        self
    }
}

/// As it would be written on one line.
impl From<&Node> for serde_json::Value {
    fn from(node: &Node) -> Self {
        match &node.value {
            Value::Map(fields) => {
                Self::Object(fields.iter().map(|(name, node)| (name.clone(), node.into())).collect())
            }
            Value::List(items) => Self::Array(items.iter().map(Into::into).collect()),
            Value::Text(text) => Self::String(text.clone()),
            Value::Word(word) => serde_json::from_str(word).unwrap_or_default(),
        }
    }
}

/// Where the lines of a text end.
struct Lines {
    start: usize,
    ends: Vec<usize>,
}

impl Lines {
    /// The line of a part of the text.
    fn of(&self, part: &str) -> u32 {
        let at = (part.as_ptr() as usize).saturating_sub(self.start);
        u32::try_from(self.ends.partition_point(|end| *end < at) + 1).unwrap_or(u32::MAX)
    }
}

fn node(raw: &RawValue, lines: &Lines, level: usize) -> Result<Node, Error> {
    let text = raw.get();
    let line = lines.of(text);
    if level > LEVELS {
        return Err(Error::Deep(line));
    }
    let value = match text.as_bytes().first() {
        Some(b'{') => {
            let Fields(fields) = serde_json::from_str(text)?;
            let fields = fields.into_iter().map(|(name, raw)| Ok((name, node(raw, lines, level + 1)?)));
            Value::Map(fields.collect::<Result<_, Error>>()?)
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = serde_json::from_str(text)?;
            Value::List(items.into_iter().map(|raw| node(raw, lines, level + 1)).collect::<Result<_, _>>()?)
        }
        Some(b'"') => Value::Text(serde_json::from_str(text)?),
        _ => Value::Word(text.to_owned()),
    };
    Ok(Node { line, value })
}

struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Fields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder;
        impl<'de> Visitor<'de> for InOrder {
            type Value = Fields<'de>;

            fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
                f.write_str("a JSON object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields<'de>, A::Error> {
                let mut fields = Vec::new();
                while let Some(field) = map.next_entry()? {
                    fields.push(field);
                }
                Ok(Fields(fields))
            }
        }
        deserializer.deserialize_map(InOrder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_knows_its_line() {
        let tree = Node::parse("\n{\"a\": [1,\r\n \"x\\n\"],\n\n \"b\": {\"c\": null}}").unwrap();
        assert_eq!((tree.line, tree.get("a").unwrap().items()[1].line), (2, 3));
        assert_eq!(tree.get("b").and_then(|b| b.get("c")).unwrap().line, 5);
        assert_eq!(tree.get("a").unwrap().items()[1].text(), Some("x\n"));
    }

    #[test]
    fn what_is_deeper_than_any_document_is_refused_quickly() {
        let deep = format!("{}{}", "[".repeat(20_000), "]".repeat(20_000));
        assert!(Node::parse(&deep).is_err());
    }
}

//! The nodes of a parsed document, with their byte ranges.

use std::ops::Range;

use crate::syntax::Tag;

/// A value and its position in the source text.
#[derive(Clone, Debug)]
pub struct Node {
    /// The 1-based line on which the value starts.
    pub line: u32,
    /// The 1-based column at which the value starts, in characters.
    pub column: u32,
    /// The byte range of the value, including quotes and brackets. For a block scalar, only its content.
    pub range: Range<usize>,
    /// The scalar, sequence, mapping or alias that the byte range holds.
    pub value: Value,
    /// The tag, such as `!!int` or `!Ref`.
    pub tag: Option<Box<Tag>>,
    /// The ID by which aliases refer to the node's anchor, or 0 if it has none.
    pub anchor_id: usize,
}

/// The content of a node.
#[derive(Clone, Debug)]
pub enum Value {
    /// A string, number, boolean or null, as its text and its quoting style.
    Scalar(String, Style),
    /// A YAML sequence, with its items in document order.
    List(Vec<Node>),
    /// A mapping, as key-value pairs in document order.
    Map(Vec<(Node, Node)>),
    /// An unresolved `*name` alias, with the ID of its anchor.
    Alias(usize),
}

/// The quoting style of a scalar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Without quotes.
    Plain,
    /// In single quotes.
    Single,
    /// In double quotes.
    Double,
    /// A literal (`|`) or folded (`>`) block.
    Block,
}

impl Node {
    /// Returns whether the node has an anchor or a tag.
    pub fn has_anchor_or_tag(&self) -> bool {
        self.anchor_id > 0 || self.tag.is_some()
    }

    /// Returns the text of a scalar without quotes and tag, whose type depends on the dialect.
    pub fn plain_text(&self) -> Option<&str> {
        if matches!(self.value, Value::Scalar(_, Style::Plain)) && self.tag.is_none() {
            self.text()
        } else {
            None
        }
    }

    /// Returns the text of a scalar, or `None` for other nodes.
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::Scalar(text, _) => Some(text),
            _ => None,
        }
    }

    /// Returns whether the node is null: an empty value, `~` or `null`.
    pub fn is_null(&self) -> bool {
        matches!(&self.value, Value::Scalar(text, Style::Plain) if ["", "~", "null", "Null", "NULL"].contains(&text.as_str()))
    }

    /// Returns the value of a key. If the key occurs more than once, the last one wins.
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entry(key).map(|(_, value)| value)
    }

    /// Returns the key node and the value node for a key.
    pub fn entry(&self, key: &str) -> Option<(&Self, &Self)> {
        self.entries()
            .iter()
            .rev()
            .find(|(name, _)| name.text() == Some(key))
            .map(|(key, value)| (key, value))
    }

    /// Returns the value at a path of mapping keys.
    pub fn get_path(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |node, key| node.get(key))
    }

    /// Returns the entries of a mapping, or an empty slice for other nodes.
    pub fn entries(&self) -> &[(Self, Self)] {
        match &self.value {
            Value::Map(entries) => entries,
            _ => &[],
        }
    }

    /// Returns the items of a sequence, or an empty slice for other nodes.
    pub fn items(&self) -> &[Self] {
        match &self.value {
            Value::List(items) => items,
            _ => &[],
        }
    }

    /// Returns whether two nodes have the same content, ignoring position and the kind of quotes. A plain
    /// scalar differs from a quoted one, and any two aliases are equal.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        match (&self.value, &other.value) {
            (Value::Scalar(a, style), Value::Scalar(b, other_style)) => {
                a == b && (*style == Style::Plain) == (*other_style == Style::Plain)
            }
            (Value::List(a), Value::List(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.is_equivalent(b))
            }
            (Value::Map(a), Value::Map(b)) => {
                a.len() == b.len()
                    && a.iter().zip(b).all(|(a, b)| a.0.is_equivalent(&b.0) && a.1.is_equivalent(&b.1))
            }
            (Value::Alias(_), Value::Alias(_)) => true,
            _ => false,
        }
    }
}

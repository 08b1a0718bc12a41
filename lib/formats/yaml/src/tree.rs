//! The tree of values that represents a parsed document.

use serde_json::{Map, Number, Value as Json};

/// A value and its position in the document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The 1-based line.
    pub line: u32,
    /// The 1-based column, in characters.
    pub column: u32,
    /// The scalar, sequence or mapping that starts at this position.
    pub value: Value,
    /// How a boolean is written, such as `True`. `None` for other values.
    pub boolean_spelling: Option<&'static str>,
}

/// A YAML value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// `null`, `~` or an empty value.
    Null,
    /// `true` or `false`.
    Boolean(bool),
    /// A number, kept as its source text.
    Number(String),
    /// A quoted or block scalar, or a plain scalar that is not null, a boolean or a number.
    Text(String),
    /// A YAML sequence, with its items in document order.
    List(Vec<Node>),
    /// A mapping in document order, with unique keys.
    Map(Vec<Entry>),
}

/// An entry of a mapping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The text of the key, without quotes. Unique within its mapping.
    pub key: String,
    /// The 1-based line of the key.
    pub line: u32,
    /// The 1-based column of the key, in characters.
    pub column: u32,
    /// The value of the key.
    pub node: Node,
}

impl Value {
    /// Describes the type for an error message, such as `a list`.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "nothing",
            Self::Boolean(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::Text(_) => "text",
            Self::List(_) => "a list",
            Self::Map(_) => "a mapping",
        }
    }

    /// Converts the value to JSON. Numbers that JSON cannot express, such as `0x1F`, become strings.
    pub fn to_json(&self) -> Json {
        match self {
            Self::Null => Json::Null,
            Self::Boolean(boolean) => Json::Bool(*boolean),
            Self::Number(text) => {
                text.parse::<Number>().map_or_else(|_| Json::from(text.as_str()), Json::Number)
            }
            Self::Text(text) => Json::from(text.as_str()),
            Self::List(items) => items.iter().map(|item| item.value.to_json()).collect(),
            Self::Map(entries) => {
                let fields = entries.iter().map(|entry| (entry.key.clone(), entry.node.value.to_json()));
                fields.collect::<Map<_, _>>().into()
            }
        }
    }
}

impl Node {
    /// Returns the line and column of the value at a path such as `hosts[2].bmc.address`. If the path does
    /// not exist, returns those of its nearest existing ancestor.
    pub fn locate(&self, path: &str) -> (u32, u32) {
        let mut node = self;
        let mut position = (self.line, self.column);
        for segment in path.split(['.', '[']).filter(|segment| !segment.is_empty()) {
            let child = match &node.value {
                Value::Map(entries) => entries.iter().find(|entry| entry.key == segment).map(|entry| {
                    // A mapping, list or null value is located at its key.
                    let use_key_position =
                        matches!(entry.node.value, Value::List(_) | Value::Map(_) | Value::Null);
                    let position = if use_key_position {
                        (entry.line, entry.column)
                    } else {
                        (entry.node.line, entry.node.column)
                    };
                    (&entry.node, position)
                }),
                Value::List(items) => {
                    let index = segment.trim_end_matches(']').parse::<usize>().ok();
                    index.and_then(|n| items.get(n)).map(|item| (item, (item.line, item.column)))
                }
                _ => None,
            };
            let Some((next_node, next_position)) = child else { break };
            node = next_node;
            position = next_position;
        }

        position
    }
}

//! The nesting of a Parquet schema, and the assembly of a row from the levels of its columns.

use std::ops::Range;

use parquet::basic::{ConvertedType, Repetition};
use parquet::schema::types::Type;
use typed_json::{ColumnType, Columns, write};

use super::leaf::{Leaf, Meaning};
use crate::Error;

const MAX_DEPTH: usize = 100;

/// A value at some depth of a row.
pub(super) struct Node {
    shape: Shape,
    /// The definition level from which the value is not null.
    definition: i16,
    /// The primitive columns below it.
    leaves: Range<usize>,
}

enum Shape {
    Primitive(ColumnType),
    Struct(Vec<Member>),
    /// The entries of a list or a map. There are none below the definition level of `levels`.
    Repeated {
        entry: Box<Entry>,
        levels: Levels,
    },
}

struct Member {
    name: String,
    key: Vec<u8>,
    node: Node,
}

enum Entry {
    Element(Node),
    Pair(Node, Node),
}

#[derive(Clone, Copy, Default)]
struct Levels {
    definition: i16,
    repetition: i16,
    depth: usize,
}

impl Levels {
    fn repeated(self) -> Self {
        Self { definition: self.definition + 1, repetition: self.repetition + 1, ..self }
    }
}

fn repetition(field: &Type) -> Repetition {
    let info = field.get_basic_info();
    if info.has_repetition() { info.repetition() } else { Repetition::REQUIRED }
}

/// Builds nodes in the order of the primitive columns.
#[derive(Default)]
struct Builder {
    leaf_count: usize,
}

impl Builder {
    /// Builds a field with its repetition. A repeated field outside of a list is a list of required values.
    fn field(&mut self, field: &Type, levels: Levels) -> Result<Node, Error> {
        match repetition(field) {
            Repetition::REQUIRED => self.value(field, levels),
            Repetition::OPTIONAL => self.value(field, Levels { definition: levels.definition + 1, ..levels }),
            Repetition::REPEATED => {
                let element = self.value(field, levels.repeated())?;
                let leaves = element.leaves.clone();
                let shape =
                    Shape::Repeated { entry: Box::new(Entry::Element(element)), levels: levels.repeated() };
                Ok(Node { shape, definition: levels.definition, leaves })
            }
        }
    }

    /// Builds the value of a field, whose repetition `levels` already includes.
    fn value(&mut self, field: &Type, levels: Levels) -> Result<Node, Error> {
        if levels.depth > MAX_DEPTH {
            return Err(Error::new(format!(
                "the Parquet schema is nested more than {MAX_DEPTH} levels deep"
            )));
        }

        let first_leaf = self.leaf_count;
        let inner = Levels { depth: levels.depth + 1, ..levels };
        let shape = if field.is_primitive() {
            self.leaf_count += 1;
            Shape::Primitive(Meaning::column_type(field))
        } else if let [repeated] = field.get_fields()
            && repetition(repeated) == Repetition::REPEATED
            && levels.depth > 0
            && let Some(entry) = self.entry(field, repeated, inner.repeated())?
        {
            Shape::Repeated { entry: Box::new(entry), levels: inner.repeated() }
        } else {
            let member = |member: &std::sync::Arc<Type>| {
                let name = member.name().to_owned();
                Ok(Member { key: write::key(&name), name, node: self.field(member, inner)? })
            };
            Shape::Struct(field.get_fields().iter().map(member).collect::<Result<_, Error>>()?)
        };
        Ok(Node { shape, definition: levels.definition, leaves: first_leaf..self.leaf_count })
    }

    /// Builds the entry of a list or a map, by the backward-compatibility rules of Parquet's LogicalTypes.md.
    /// Returns `None` if `group` is neither.
    fn entry(&mut self, group: &Type, repeated: &Type, levels: Levels) -> Result<Option<Entry>, Error> {
        let members = if repeated.is_group() { repeated.get_fields() } else { &[] };
        let is_element_itself =
            repeated.name() == "array" || repeated.name() == format!("{}_tuple", group.name());

        Ok(Some(match (group.get_basic_info().converted_type(), members) {
            (ConvertedType::LIST, [element])
                if !is_element_itself && repetition(element) != Repetition::REPEATED =>
            {
                Entry::Element(self.field(element, levels)?)
            }
            (ConvertedType::LIST, _) => Entry::Element(self.value(repeated, levels)?),
            (ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE, [key]) => {
                Entry::Element(self.field(key, levels)?)
            }
            (ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE, [key, value]) => {
                Entry::Pair(self.field(key, levels)?, self.field(value, levels)?)
            }
            _ => return Ok(None),
        }))
    }
}

impl Node {
    pub(super) fn root(schema: &Type) -> Result<Self, Error> {
        let root = Builder::default().value(schema, Levels::default())?;
        if root.leaves.is_empty() { Err(Error::new("the Parquet file has no columns")) } else { Ok(root) }
    }

    /// Returns the members of a struct with their types.
    pub(super) fn columns(&self) -> Columns {
        let Shape::Struct(members) = &self.shape else { return Vec::new() };
        members.iter().map(|member| (member.name.clone(), member.node.column_type())).collect()
    }

    fn column_type(&self) -> ColumnType {
        match &self.shape {
            Shape::Primitive(column_type) => column_type.clone(),
            Shape::Struct(_) => ColumnType::Struct(self.columns()),
            Shape::Repeated { entry, .. } => match &**entry {
                Entry::Element(element) => ColumnType::List(Box::new(element.column_type())),
                Entry::Pair(key, value) => {
                    ColumnType::Map(Box::new([key.column_type(), value.column_type()]))
                }
            },
        }
    }

    /// Appends the next value. Returns `None` if the columns contradict each other or their types.
    pub(super) fn write(&self, leaves: &mut [Leaf], out: &mut Vec<u8>) -> Option<()> {
        let first = self.leaves.start;
        // Any column below the value shows whether it exists. A struct without columns is always null.
        let definition = leaves.get(self.leaves.clone())?.first().map_or(-1, Leaf::definition);
        let mut write_absent = |text: &[u8]| {
            out.extend_from_slice(text);
            leaves[self.leaves.clone()].iter_mut().for_each(Leaf::skip);
        };
        match &self.shape {
            _ if definition < self.definition => write_absent(b"null"),
            Shape::Repeated { entry, levels } if definition < levels.definition => {
                write_absent(if matches!(**entry, Entry::Pair(..)) { b"{}" } else { b"[]" });
            }
            Shape::Primitive(_) => leaves[first].write(out)?,
            Shape::Struct(members) => {
                for (index, member) in members.iter().enumerate() {
                    out.push(if index == 0 { b'{' } else { b',' });
                    out.extend_from_slice(&member.key);
                    member.node.write(leaves, out)?;
                }
                out.push(b'}');
            }
            Shape::Repeated { entry, levels } => {
                let [opening, closing] = if matches!(**entry, Entry::Pair(..)) { *b"{}" } else { *b"[]" };
                out.push(opening);
                entry.write(leaves, out)?;
                while leaves[first].repetition() == levels.repetition {
                    out.push(b',');
                    entry.write(leaves, out)?;
                }
                out.push(closing);
            }
        }

        Some(())
    }
}

impl Entry {
    fn write(&self, leaves: &mut [Leaf], out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Element(element) => element.write(leaves, out),
            Self::Pair(key, value) => {
                let key_start = out.len();
                key.write(leaves, out)?;
                // JSON has only strings as keys.
                if out[key_start] != b'"' {
                    let json = out.split_off(key_start);
                    write::text(&json, out);
                }
                out.push(b':');
                value.write(leaves, out)
            }
        }
    }
}

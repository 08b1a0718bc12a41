//! Matches a nested field with the columns of a Parquet file, and assembles its values as JSON.

use std::ops::Range;

use crate::iceberg_spec::{Field, NameMapping, Type};
use parquet::basic::Repetition;
use parquet::schema::types::{Type as Node, TypePtr};

use super::column_decoder::Batch;
use crate::iceberg_fields::primitive::write_json;

/// A node of a file's schema.
#[derive(Clone, Copy)]
pub(super) struct FileField<'a> {
    pub(super) node: &'a Node,
    /// The index of its first primitive column.
    pub(super) column: usize,
    /// The definition level from which it is not null, and the number of repeated nodes down to it.
    definition: i16,
    repetition: i16,
}

impl<'a> FileField<'a> {
    pub(super) fn root(node: &'a Node) -> Self {
        Self { node, column: 0, definition: 0, repetition: 0 }
    }

    /// Returns the child that stores the field with this ID.
    pub(super) fn child_for(self, field_id: i32, mapping: &NameMapping) -> Option<Self> {
        self.children().find(|child| {
            let info = child.node.get_basic_info();
            mapping.is_match(field_id, info.has_id().then(|| info.id()), info.name())
        })
    }

    fn children(self) -> impl Iterator<Item = Self> {
        let mut next_column = self.column;
        child_nodes(self.node).iter().map(move |node| {
            let column = next_column;
            next_column += column_count(node);
            Self {
                node,
                column,
                definition: self.definition + i16::from(repetition(node) != Repetition::REQUIRED),
                repetition: self.repetition + i16::from(repetition(node) == Repetition::REPEATED),
            }
        })
    }

    pub(super) fn is_repeated(self) -> bool {
        repetition(self.node) == Repetition::REPEATED
    }

    fn only_child(self) -> Option<Self> {
        self.children().next().filter(|_| child_nodes(self.node).len() == 1)
    }
}

fn child_nodes(node: &Node) -> &[TypePtr] {
    if node.is_group() { node.get_fields() } else { &[] }
}

fn column_count(node: &Node) -> usize {
    if node.is_group() { node.get_fields().iter().map(|child| column_count(child)).sum() } else { 1 }
}

fn repetition(node: &Node) -> Repetition {
    let info = node.get_basic_info();
    if info.has_repetition() { info.repetition() } else { Repetition::REQUIRED }
}

/// The way to read one nested field from one file.
pub(super) struct Assembler {
    root: Part,
    /// The primitive columns that are needed, each with the type of its values.
    pub(super) columns: Vec<(usize, Type)>,
}

/// A value at some depth.
struct Part {
    shape: Shape,
    /// The definition level from which the value is not null.
    definition: i16,
    /// Its columns among those of the assembler; there is at least one.
    columns: Range<usize>,
}

enum Shape {
    Primitive(Field),
    /// The members that the file has, with their JSON keys.
    Struct(Vec<(Vec<u8>, Part)>),
    /// A struct whose members are all newer than the file. The column of a dropped one tells whether it is null.
    Emptied {
        repetition: i16,
    },
    /// A list, or a map if it has a key. The levels are those of an entry.
    Repeated {
        key: Option<Box<Part>>,
        value: Box<Part>,
        definition: i16,
        repetition: i16,
    },
}

impl Assembler {
    /// Returns `None` if the file stores another type.
    pub(super) fn new(field: &Field, stored: FileField, mapping: &NameMapping) -> Option<Self> {
        let mut builder = Builder { mapping, columns: Vec::new() };
        Some(Self { root: builder.field(field, stored)?, columns: builder.columns })
    }

    /// Appends the next value. Returns `None` if the columns contradict each other or their types.
    pub(super) fn write(&self, batches: &mut [Batch], out: &mut Vec<u8>) -> Option<()> {
        self.root.write(batches, out)
    }
}

struct Builder<'a> {
    mapping: &'a NameMapping,
    columns: Vec<(usize, Type)>,
}

impl Builder<'_> {
    /// Builds a field. A repeated node outside of a list group is a list of required elements.
    fn field(&mut self, field: &Field, stored: FileField) -> Option<Part> {
        if !stored.is_repeated() {
            return self.value(field, stored);
        }
        match &field.field_type {
            Type::List(element) => {
                let element = self.value(element, stored)?;
                Some(Part::repeated(None, element, stored))
            }
            _ => None,
        }
    }

    /// Builds one value of a node, whatever its repetition.
    fn value(&mut self, field: &Field, stored: FileField) -> Option<Part> {
        let first_column = self.columns.len();
        let repeated = || stored.only_child().filter(|child| child.is_repeated());
        let shape = match &field.field_type {
            Type::Struct(members) if stored.node.is_group() && column_count(stored.node) > 0 => {
                let mut parts = Vec::new();
                for member in members {
                    if let Some(child) = stored.child_for(member.id, self.mapping) {
                        parts.push((typed_json::write::key(&member.name), self.field(member, child)?));
                    }
                }
                if parts.is_empty() {
                    self.columns.push((stored.column, Type::Binary));
                    Shape::Emptied { repetition: stored.repetition }
                } else {
                    Shape::Struct(parts)
                }
            }
            Type::List(element) => {
                // The backward-compatibility rules of Parquet's LogicalTypes.md tell 3 levels from 2.
                let entry = repeated()?;
                let name = entry.node.name();
                let has_two_levels =
                    name == "array" || name.strip_suffix("_tuple") == Some(stored.node.name());
                let element = match entry.only_child().filter(|child| !has_two_levels && !child.is_repeated())
                {
                    Some(child) => self.field(element, child),
                    None => self.value(element, entry),
                };
                return Some(Part::repeated(None, element?, entry));
            }
            Type::Map(pair) => {
                let entry = repeated()?;
                let mut children = entry.children();
                let key = self.field(&pair[0], children.next()?)?;
                return Some(Part::repeated(Some(key), self.field(&pair[1], children.next()?)?, entry));
            }
            primitive if !primitive.is_nested() && stored.node.is_primitive() => {
                self.columns.push((stored.column, primitive.clone()));
                Shape::Primitive(field.clone())
            }
            _ => return None,
        };
        Some(Part { shape, definition: stored.definition, columns: first_column..self.columns.len() })
    }
}

impl Part {
    fn repeated(key: Option<Self>, value: Self, entry: FileField) -> Self {
        let FileField { definition, repetition, .. } = entry;
        Self {
            definition: definition - 1,
            columns: key.as_ref().unwrap_or(&value).columns.start..value.columns.end,
            shape: Shape::Repeated { key: key.map(Box::new), value: Box::new(value), definition, repetition },
        }
    }

    fn write(&self, batches: &mut [Batch], out: &mut Vec<u8>) -> Option<()> {
        let first = self.columns.start;
        let level = batches[first].definition();
        let mut write_absent = |json: &[u8]| {
            out.extend_from_slice(json);
            batches[self.columns.clone()].iter_mut().try_for_each(|batch| batch.take().map(drop))
        };
        match &self.shape {
            _ if level < self.definition => write_absent(b"null")?,
            Shape::Repeated { key, definition, .. } if level < *definition => {
                write_absent(if key.is_some() { b"{}" } else { b"[]" })?;
            }
            Shape::Emptied { repetition } => {
                write_absent(b"{}")?;
                while batches[first].repetition() > *repetition {
                    batches[first].take()?;
                }
            }
            Shape::Primitive(field) => write_json(&batches[first].take()?, field, out)?,
            Shape::Struct(members) => {
                for (index, (key, member)) in members.iter().enumerate() {
                    out.push(if index == 0 { b'{' } else { b',' });
                    out.extend_from_slice(key);
                    member.write(batches, out)?;
                }
                out.push(b'}');
            }
            Shape::Repeated { key, value, repetition, .. } => {
                out.push(if key.is_some() { b'{' } else { b'[' });
                loop {
                    if let Some(key) = key {
                        key.write_as_key(batches, out)?;
                    }
                    value.write(batches, out)?;
                    if batches[first].repetition() != *repetition {
                        break;
                    }
                    out.push(b',');
                }
                out.push(if key.is_some() { b'}' } else { b']' });
            }
        }

        Some(())
    }

    fn write_as_key(&self, batches: &mut [Batch], out: &mut Vec<u8>) -> Option<()> {
        let start = out.len();
        self.write(batches, out)?;
        if out[start] != b'"' {
            let json = out.split_off(start);
            typed_json::write::text(&json, out);
        }
        out.push(b':');
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use parquet::schema::parser::parse_message_type;

    use super::*;
    use crate::cell::Cell;

    /// Assembles one row whose only column has the values 1 and 2.
    fn assemble(element: Type, stored: &str, definition: i16, repetition: i16) -> Option<String> {
        let schema = parse_message_type(&format!("message m {{ {stored} }}")).unwrap();
        let stored = FileField::root(&schema).only_child().unwrap();
        let assembler = Assembler::new(&Field::new(1, "a", list(element)), stored, &NameMapping::default())?;
        let batch = Batch::new(vec![Cell::Int(1), Cell::Int(2)], vec![definition; 2], vec![0, repetition]);
        let mut json = Vec::new();
        assembler.write(&mut [batch], &mut json)?;
        String::from_utf8(json).ok()
    }

    fn list(element: Type) -> Type {
        Type::List(Box::new(Field::new(2, "element", element)))
    }

    #[test]
    fn reads_the_lists_of_older_parquet_writers() {
        let record = || Type::Struct(vec![Field::new(3, "x", Type::Int)]);
        let group = |entry: &str| format!("optional group a (LIST) {{ repeated {entry} }}");
        for (element, stored, definition, repetition, expected) in [
            (Type::Int, "repeated int32 a;".to_owned(), 1, 1, Some("[1,2]")),
            (Type::Int, group("int32 element;"), 2, 1, Some("[1,2]")),
            (Type::Int, group("group bag { optional int32 array_element; }"), 3, 1, Some("[1,2]")),
            (record(), group("group array { required int32 y = 3; }"), 2, 1, Some(r#"[{"x":1},{"x":2}]"#)),
            (record(), group("group a_tuple { required int32 y = 3; }"), 2, 1, Some(r#"[{"x":1},{"x":2}]"#)),
            (list(Type::Int), group("group array (LIST) { repeated int32 array; }"), 3, 2, Some("[[1,2]]")),
            (record(), group("int32 element;"), 2, 1, None),
        ] {
            assert_eq!(assemble(element, &stored, definition, repetition).as_deref(), expected, "{stored}");
        }
    }
}

//! Checks and expands aliases. The limits are those of kubectl and Helm, or higher.

use std::collections::HashMap;

use crate::syntax::{Error, ErrorKind, MAX_DEPTH, Node, Value};

/// Any document may have this many values from aliases.
const FREE_ALIASED_VALUES: usize = 1_000;
/// The limit on values from aliases, for each value that is written out. kubectl allows 99.
const MAX_ALIAS_RATIO: usize = 100;
/// The limit on values from aliases in one document. kubectl allows fewer.
const MAX_ALIASED_VALUES: usize = 2_000_000;
/// The limit on text from aliases in one document.
const MAX_ALIASED_BYTES: usize = 64 << 20;

/// Checks the aliases of a document, which also bounds the cost of following them.
///
/// # Errors
/// Fails if aliases are recursive, refer to another document, or expand to too much data.
pub fn check_aliases(root: &Node) -> Result<(), Error> {
    Anchors::default().add(root).map(drop)
}

/// Returns a document with a copy of its anchor's value in the place of each alias.
///
/// # Errors
/// Fails as [`check_aliases`] does, or if the result is nested too deeply.
pub fn expand_aliases(root: &Node) -> Result<Node, Error> {
    let mut anchors = Anchors::default();
    anchors.add(root)?;
    anchors.expand(root, 0)
}

/// The size of a value once its aliases are expanded.
#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, other: Self) {
        self.values += other.values;
        self.bytes += other.bytes;
    }
}

#[derive(Default)]
struct Anchors<'n> {
    /// The anchors whose values are complete, by ID.
    complete: HashMap<usize, (&'n Node, Size)>,
    written_values: usize,
    aliased: Size,
}

impl<'n> Anchors<'n> {
    /// Adds the anchors in a node, and checks its aliases.
    fn add(&mut self, node: &'n Node) -> Result<Size, Error> {
        self.written_values += 1;
        let mut size = Size { values: 1, bytes: node.text().map_or(0, str::len) };
        if let Value::Alias(id) = &node.value {
            let refusal = |reason| error(node, 0, ErrorKind::Alias(reason));
            let anchor = self.complete.get(id);
            size = anchor.ok_or(refusal("the alias is inside its anchor, or in another document"))?.1;
            self.aliased.add(size);
            let limit = (FREE_ALIASED_VALUES + MAX_ALIAS_RATIO * self.written_values).min(MAX_ALIASED_VALUES);
            if self.aliased.values > limit || self.aliased.bytes > MAX_ALIASED_BYTES {
                return Err(refusal(
                    "aliases or merge keys are nested too deeply, or expand to too much data",
                ));
            }
        }

        for child in node.items().iter().chain(node.entries().iter().flat_map(|(key, value)| [key, value])) {
            size.add(self.add(child)?);
        }
        if node.anchor_id > 0 {
            self.complete.insert(node.anchor_id, (node, size));
        }
        Ok(size)
    }

    fn expand(&self, node: &Node, depth: usize) -> Result<Node, Error> {
        let expand = |child: &Node| self.expand(child, depth + 1);
        let value = match &node.value {
            Value::Alias(id) => return self.expand(self.complete[id].0, depth),
            Value::Scalar(..) => node.value.clone(),
            _ if depth >= MAX_DEPTH => return Err(error(node, depth, ErrorKind::TooDeep)),
            Value::List(items) => Value::List(items.iter().map(expand).collect::<Result<_, _>>()?),
            Value::Map(entries) => {
                let entries = entries.iter().map(|(key, value)| Ok((expand(key)?, expand(value)?)));
                Value::Map(entries.collect::<Result<_, Error>>()?)
            }
        };
        Ok(Node { value, range: node.range.clone(), tag: node.tag.clone(), ..*node })
    }
}

fn error(node: &Node, depth: usize, kind: ErrorKind) -> Error {
    Error { line: node.line, column: node.column, depth, kind }
}

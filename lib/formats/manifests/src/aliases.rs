//! Refuses the aliases that kubectl and Helm refuse, which also bounds the cost of resolving the others.

use std::collections::HashMap;

use yaml_edit::{Error, Node, Stream, Value};

/// Any document may have this many values from aliases.
const FREE_ALIASED_VALUES: usize = 1_000;
/// The limit on values from aliases, for each value that is written out. kubectl allows 99.
const MAX_ALIAS_RATIO: usize = 100;
/// The limit on values from aliases in one document. kubectl allows fewer.
const MAX_ALIASED_VALUES: usize = 2_000_000;

/// Parses a file of manifests or Helm values.
///
/// # Errors
/// Fails if the text is invalid YAML, if a template fills in an entire object or its kind, or if aliases are
/// recursive, refer to another document, or expand to too many values.
pub fn parse(text: &str) -> Result<Stream<'_>, Error> {
    let stream = Stream::parse(text)?;
    for document in &stream.documents {
        AliasCounter::default().expanded_size(&document.root)?;
        if let Some(line) = crate::protection::generated_object_line(&document.root) {
            return Err(Error::Syntax { line, column: 1, message: "a mapping cannot be a key".to_owned() });
        }
    }
    Ok(stream)
}

#[derive(Default)]
struct AliasCounter {
    /// The expanded size of each complete anchor.
    anchor_sizes: HashMap<usize, usize>,
    written_values: usize,
    aliased_values: usize,
}

impl AliasCounter {
    /// Returns the number of values that a node has once its aliases are expanded.
    fn expanded_size(&mut self, node: &Node) -> Result<usize, Error> {
        let error = |reason| Error::Alias { line: node.line, reason };
        self.written_values += 1;
        let mut size = 1;
        if let Value::Alias(anchor) = &node.value {
            let anchor_size = self.anchor_sizes.get(anchor);
            size = *anchor_size.ok_or(error("the alias is inside its anchor, or in another document"))?;
            self.aliased_values += size;
            let limit = FREE_ALIASED_VALUES + MAX_ALIAS_RATIO * self.written_values;
            if self.aliased_values > limit.min(MAX_ALIASED_VALUES) {
                return Err(error(
                    "aliases or merge keys are nested too deeply, or expand to too many values",
                ));
            }
        }
        for child in node.items().iter().chain(node.entries().iter().flat_map(|(key, value)| [key, value])) {
            size += self.expanded_size(child)?;
        }
        if node.anchor_id > 0 {
            self.anchor_sizes.insert(node.anchor_id, size);
        }
        Ok(size)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chain(length: usize, link: fn(usize) -> String) -> String {
        let links = (1..length).map(|index| format!("a{index}: &a{index} {}", link(index - 1)));
        ["a0: &a0 {b: c}".to_owned()].into_iter().chain(links).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn refuses_aliases_that_expand_too_far() {
        let merge = |previous| format!("{{<<: *a{previous}}}");
        assert!(parse(&chain(200, merge)).is_ok());
        assert!(matches!(parse(&chain(1000, merge)), Err(Error::Alias { .. })));
        let doubling = chain(100, |previous| format!("[*a{previous}, *a{previous}]"));
        assert!(matches!(parse(&doubling), Err(Error::Alias { .. })));
    }

    #[test]
    fn refuses_an_alias_without_a_complete_anchor_in_its_document() {
        assert!(matches!(parse("a: &a {b: *a}"), Err(Error::Alias { line: 1, .. })));
        assert!(matches!(parse("a: &a 1\n---\nb: *a"), Err(Error::Alias { line: 3, .. })));
    }
}

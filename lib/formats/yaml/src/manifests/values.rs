//! Looks up values in a YAML document, resolving aliases and merge keys (`<<`).

use std::collections::{HashMap, HashSet};
use std::slice::Iter;

use crate::edit::{Node, Style, Value};

/// A YAML document whose lookups resolve aliases and merge keys.
#[derive(Debug)]
pub struct ResolvedDocument<'n> {
    /// The root node of the document.
    pub root: &'n Node,
    nodes_by_anchor: HashMap<usize, &'n Node>,
    /// The number of aliases of each anchor.
    alias_counts: HashMap<usize, usize>,
}

impl<'n> ResolvedDocument<'n> {
    /// Indexes the anchors and aliases of the document.
    pub fn new(root: &'n Node) -> Self {
        let mut nodes_by_anchor = HashMap::new();
        let mut stack = vec![root];
        let mut alias_counts = HashMap::new();
        while let Some(node) = stack.pop() {
            match &node.value {
                Value::Alias(anchor) => {
                    *alias_counts.entry(*anchor).or_default() += 1;
                    continue;
                }
                Value::List(items) => stack.extend(items),
                Value::Map(entries) => stack.extend(entries.iter().flat_map(|(key, value)| [key, value])),
                Value::Scalar(..) => {}
            }
            if node.anchor_id > 0 {
                nodes_by_anchor.insert(node.anchor_id, node);
            }
        }

        Self { root, nodes_by_anchor, alias_counts }
    }

    /// Counts the aliases of a value: an edit of it changes them too.
    pub fn alias_count(&self, node: &Node) -> usize {
        self.alias_counts.get(&node.anchor_id).copied().unwrap_or(0)
    }

    /// Returns the keys and values of a mapping, merged ones included, with aliases followed.
    pub fn entries(&self, map: &'n Node) -> Vec<(&'n str, &'n Node)> {
        let mut keys = HashSet::new();
        self.entries_by_precedence(map).filter(|(key, _)| keys.insert(*key)).collect()
    }

    /// Iterates over all entries, overridden ones after those that override them.
    ///
    /// In kubectl and Helm the later entry wins, also if it is a merge key. Of the mappings in one merge key,
    /// the first wins.
    fn entries_by_precedence(&self, map: &'n Node) -> impl Iterator<Item = (&'n str, &'n Node)> {
        let mut entries = self.resolve_alias(map).entries().iter();
        // A stack of the mappings that are still to be read, each with its anchor ID, or 0 if it has none.
        let mut pending = Vec::<(usize, Iter<_>)>::new();
        let mut visited_anchors = HashSet::new();

        std::iter::from_fn(move || {
            loop {
                let Some((key, value)) = entries.next_back() else {
                    let (anchor_id, next_entries) = pending.pop()?;
                    // Visit each anchored mapping once, so that merge cycles terminate.
                    if anchor_id == 0 || visited_anchors.insert(anchor_id) {
                        entries = next_entries;
                    }
                    continue;
                };

                let value = self.resolve_alias(value);
                if !is_merge_key(key) {
                    let Some(key) = self.resolve_alias(key).text() else { continue };
                    return Some((key, value));
                }

                // The merged mappings come next, and then the rest of this one. The value is one mapping or a list of
                // them: a mapping has no items, and a list no entries.
                pending.push((0, std::mem::take(&mut entries)));
                let sources = value.items().iter().rev().map(|item| self.resolve_alias(item)).chain([value]);
                pending.extend(sources.map(|source| (source.anchor_id, source.entries().iter())));
            }
        })
    }

    /// Returns the node that an alias refers to. Any other node is returned unchanged.
    pub fn resolve_alias(&self, node: &'n Node) -> &'n Node {
        match node.value {
            Value::Alias(anchor) => self.nodes_by_anchor.get(&anchor).copied().unwrap_or(node),
            _ => node,
        }
    }

    /// Returns the value of a key, which may come from a merged mapping.
    pub fn get(&self, map: &'n Node, key: &str) -> Option<&'n Node> {
        self.entries_by_precedence(map).find(|(name, _)| *name == key).map(|(_, value)| value)
    }

    /// Returns the value at a path of keys.
    pub fn get_path(&self, map: &'n Node, path: &[&str]) -> Option<&'n Node> {
        path.iter().try_fold(self.resolve_alias(map), |node, key| self.get(node, key))
    }

    /// Returns the value of a key if it is a scalar that is neither null nor empty.
    pub fn get_str(&self, map: &'n Node, key: &str) -> Option<&'n str> {
        self.get(map, key).filter(|node| !node.is_null())?.text().filter(|text| !text.is_empty())
    }

    /// Returns the items of the list under a key, with aliases resolved.
    pub fn items(&self, map: &'n Node, key: &str) -> impl Iterator<Item = &'n Node> {
        self.get(map, key).map_or_default(Node::items).iter().map(|item| self.resolve_alias(item))
    }
}

fn is_merge_key(key: &Node) -> bool {
    matches!(&key.value, Value::Scalar(text, Style::Plain) if text == "<<")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edit::Stream;

    fn lookup(text: &str, path: &[&str]) -> Option<String> {
        let stream = Stream::parse(text).unwrap();
        let document = ResolvedDocument::new(&stream.documents[0].root);
        document.get_path(document.root, path).and_then(Node::text).map(str::to_owned)
    }

    #[test]
    fn an_alias_refers_to_the_latest_anchor_of_its_name() {
        let yaml = "a: &x 1\nb: *x\nc: &x 2\nd: *x\ne: &m {f: *x}\ng: *m\n";
        for (path, value) in [(&["b"][..], "1"), (&["d"], "2"), (&["g", "f"], "2")] {
            assert_eq!(lookup(yaml, path).as_deref(), Some(value), "{path:?}");
        }
    }

    #[test]
    fn own_keys_override_merged_keys_and_earlier_merges_override_later_ones() {
        let yaml = "x: &x {a: 1, b: 1, c: 1}\ny: &y {<<: *x, b: 2, d: 2}\nz: {<<: [*y, *x], c: 3}\n";
        for (key, value) in [("a", "1"), ("b", "2"), ("c", "3"), ("d", "2")] {
            assert_eq!(lookup(yaml, &["z", key]).as_deref(), Some(value), "{key}");
        }
    }

    #[test]
    fn a_merge_cycle_terminates() {
        assert_eq!(lookup("a: &a {<<: [*a, *a]}\n", &["a", "b"]), None);
    }

    // The values are those that kubectl 1.32 reads.
    #[test]
    fn a_merge_key_overrides_the_entries_before_it() {
        assert_eq!(lookup("{a: 1, <<: {a: 2}}", &["a"]).as_deref(), Some("2"));
        assert_eq!(lookup("{<<: {a: 1}, <<: {b: 2}}", &["a"]).as_deref(), Some("1"));
        assert_eq!(lookup("{'<<': {a: 1}}", &["a"]), None);
        assert_eq!(lookup("x: &x a\n*x: 2\n", &["a"]).as_deref(), Some("2"));
    }
}

//! A document as it is read in the end: aliases stand for what they name, `<<` for what it merges.

use std::collections::{HashMap, HashSet};

use yaml_edit::{Node, Value};

/// A document whose aliases are followed.
#[derive(Debug)]
pub struct Values<'n> {
    /// All of it.
    pub root: &'n Node,
    anchored: HashMap<usize, &'n Node>,
    /// The number of aliases of each anchor.
    aliases: HashMap<usize, usize>,
}

impl<'n> Values<'n> {
    /// Finds what aliases of the document stand for.
    pub fn of(root: &'n Node) -> Self {
        let (mut anchored, mut waiting) = (HashMap::new(), vec![root]);
        let mut aliases = HashMap::new();
        while let Some(node) = waiting.pop() {
            match &node.value {
                Value::Alias(anchor) => {
                    *aliases.entry(*anchor).or_default() += 1;
                    continue;
                }
                Value::List(items) => waiting.extend(items),
                Value::Map(entries) => waiting.extend(entries.iter().flat_map(|(key, value)| [key, value])),
                Value::Scalar(..) => {}
            }
            if node.anchor_id > 0 {
                anchored.insert(node.anchor_id, node);
            }
        }
        Self { root, anchored, aliases }
    }

    /// Counts the aliases of a value: an edit of it changes them too.
    pub fn alias_count(&self, node: &Node) -> usize {
        self.aliases.get(&node.anchor_id).copied().unwrap_or(0)
    }

    /// Returns the keys and values of a mapping, merged ones included, with aliases followed.
    pub fn entries(&self, map: &'n Node) -> Vec<(&'n str, &'n Node)> {
        let (mut waiting, mut seen) = (vec![map], HashSet::new());
        let (mut entries, mut keys) = (Vec::new(), HashSet::from(["<<"]));
        while let Some(map) = waiting.pop() {
            let map = self.follow(map);
            if map.anchor_id > 0 && !seen.insert(map.anchor_id) {
                continue;
            }
            for (key, value) in map.entries().iter().rev() {
                entries
                    .extend(key.text().filter(|key| keys.insert(key)).map(|key| (key, self.follow(value))));
            }
            if let Some(merged) = map.get("<<") {
                match merged.items() {
                    [] => waiting.push(merged),
                    several => waiting.extend(several.iter().rev()),
                }
            }
        }
        entries
    }

    /// The value itself, or what it stands for as an alias.
    pub fn follow(&self, node: &'n Node) -> &'n Node {
        match node.value {
            Value::Alias(anchor) => self.anchored.get(&anchor).copied().unwrap_or(node),
            _ => node,
        }
    }

    /// The value of a key: the mapping's own, or the first that is merged into it.
    pub fn get(&self, map: &'n Node, key: &str) -> Option<&'n Node> {
        let (mut waiting, mut seen) = (vec![map], HashSet::new());
        while let Some(map) = waiting.pop() {
            let map = self.follow(map);
            // Who merges itself has nothing new to say.
            if map.anchor_id > 0 && !seen.insert(map.anchor_id) {
                continue;
            }
            if let Some(value) = map.get(key) {
                return Some(self.follow(value));
            }
            if let Some(merged) = map.get("<<") {
                match merged.items() {
                    [] => waiting.push(merged),
                    several => waiting.extend(several.iter().rev()),
                }
            }
        }
        None
    }

    /// The value at a path of keys.
    pub fn at(&self, map: &'n Node, path: &[&str]) -> Option<&'n Node> {
        path.iter().try_fold(self.follow(map), |node, key| self.get(node, key))
    }

    /// The text of a key, if it has one that says something.
    pub fn text(&self, map: &'n Node, key: &str) -> Option<&'n str> {
        self.get(map, key).filter(|node| !node.is_null())?.text().filter(|text| !text.is_empty())
    }

    /// The items of a list behind a key, aliases followed.
    pub fn items(&self, map: &'n Node, key: &str) -> impl Iterator<Item = &'n Node> {
        self.get(map, key).map(Node::items).unwrap_or_default().iter().map(|item| self.follow(item))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml_edit::Stream;

    fn read(text: &str, path: &[&str]) -> Option<String> {
        let stream = Stream::parse(text).unwrap();
        let values = Values::of(&stream.documents[0].root);
        values.at(values.root, path).and_then(Node::text).map(str::to_owned)
    }

    #[test]
    fn an_alias_stands_for_the_anchor_of_its_name_that_came_last() {
        let text = "a: &x 1\nb: *x\nc: &x 2\nd: *x\ne: &m {f: *x}\ng: *m\n";
        for (path, value) in [(&["b"][..], "1"), (&["d"], "2"), (&["g", "f"], "2")] {
            assert_eq!(read(text, path).as_deref(), Some(value), "{path:?}");
        }
    }

    #[test]
    fn own_keys_win_over_merged_ones_and_the_first_of_these_over_the_next() {
        let text = "x: &x {a: 1, b: 1, c: 1}\ny: &y {<<: *x, b: 2, d: 2}\nz: {<<: [*y, *x], c: 3}\n";
        for (key, value) in [("a", "1"), ("b", "2"), ("c", "3"), ("d", "2")] {
            assert_eq!(read(text, &["z", key]).as_deref(), Some(value), "{key}");
        }
    }

    #[test]
    fn what_merges_itself_ends() {
        assert_eq!(read("a: &a {<<: [*a, *a]}\n", &["a", "b"]), None);
    }
}

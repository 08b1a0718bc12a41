//! A tree of settings in which every setting knows where it is written.

use toml_edit::{Item, Value};

/// A table or a value, with its origin. Migration and merging move it without changing the origin.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    /// The index of its file; 0 is config.toml. A merged table has that of its first file.
    pub(crate) file: usize,
    /// Its keys in that file.
    pub(crate) path: Vec<String>,
    /// `None` for a table.
    pub(crate) value: Option<Value>,
    pub(crate) entries: Vec<(String, Node)>,
}

impl Node {
    pub(crate) fn new(item: &Item, file: usize, path: Vec<String>) -> Self {
        let Some(table) = item.as_table_like() else {
            return Self { file, path, value: item.clone().into_value().ok(), entries: Vec::new() };
        };
        let entry = |(key, item): (&str, &Item)| {
            (key.to_owned(), Self::new(item, file, [path.as_slice(), &[key.to_owned()]].concat()))
        };
        let entries = table.iter().map(entry).collect();
        Self { file, path, value: None, entries }
    }

    pub(crate) fn get(&self, keys: &[&str]) -> Option<&Self> {
        keys.iter().try_fold(self, |node, key| {
            node.entries.iter().find(|(name, _)| name == key).map(|(_, child)| child)
        })
    }

    /// Returns the string at `keys`, even an empty one.
    pub(crate) fn string(&self, keys: &[&str]) -> Option<&str> {
        self.get(keys)?.value.as_ref()?.as_str()
    }

    /// Returns the string at `keys`, unless it is empty, which mostly means unset.
    pub(crate) fn nonempty_string(&self, keys: &[&str]) -> Option<&str> {
        self.string(keys).filter(|text| !text.is_empty())
    }

    pub(crate) fn is_true(&self, keys: &[&str]) -> bool {
        self.get(keys).and_then(|node| node.value.as_ref()?.as_bool()) == Some(true)
    }

    pub(crate) fn strings(&self) -> Vec<&str> {
        self.value
            .as_ref()
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
            .collect()
    }

    /// Returns the entries of the table at `keys`.
    pub(crate) fn children(&self, keys: &[&str]) -> &[(String, Self)] {
        self.get(keys).map_or(&[], |table| &table.entries)
    }

    pub(crate) fn keys(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    pub(crate) fn remove(&mut self, key: &str) -> Option<Self> {
        let index = self.entries.iter().position(|(name, _)| name == key)?;
        Some(self.entries.remove(index).1)
    }

    /// Sets an entry, replacing one of that name.
    pub(crate) fn insert(&mut self, key: &str, node: Self) {
        self.remove(key);
        self.entries.push((key.to_owned(), node));
    }

    /// Returns an entry. A missing one is created as an empty table with the origin of `template`.
    pub(crate) fn table(&mut self, key: &str, template: &Self) -> &mut Self {
        let index = self.entries.iter().position(|(name, _)| name == key).unwrap_or_else(|| {
            let table = Self { file: template.file, path: template.path.clone(), ..Self::default() };
            self.entries.push((key.to_owned(), table));
            self.entries.len() - 1
        });
        &mut self.entries[index].1
    }

    /// Adds the entries that this table lacks.
    pub(crate) fn fill(&mut self, entries: Vec<(String, Self)>) {
        for (key, node) in entries {
            if self.get(&[&key]).is_none() {
                self.entries.push((key, node));
            }
        }
    }

    /// Merges tables key by key. The values of `other` win.
    pub(crate) fn merge(&mut self, other: Self) {
        for (key, node) in other.entries {
            match self.entries.iter_mut().find(|(name, _)| *name == key) {
                Some((_, table)) if table.value.is_none() && node.value.is_none() => table.merge(node),
                Some((_, replaced)) => *replaced = node,
                None => self.entries.push((key, node)),
            }
        }
    }
}

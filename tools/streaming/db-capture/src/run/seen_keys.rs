//! Keeps the keys of `dedupe` rules in the state, so that a later run finds the duplicates of earlier rows.
//!
//! The name of a part starts with a prefix: `TABLE/` in a capture, and nothing in a source.

use std::collections::{BTreeMap, BTreeSet};

use capture_stream::Entry;
use cleaner::TableCleaner;

use crate::broker::Broker;

pub(super) struct SeenKeys {
    /// The text of each part, by its name.
    parts: BTreeMap<String, String>,
    /// The parts that differ from those in the state topic.
    unsaved: BTreeSet<String>,
}

impl SeenKeys {
    pub(super) fn new(parts: BTreeMap<String, String>) -> Self {
        Self { parts, unsaved: BTreeSet::new() }
    }

    pub(super) fn give_to(&self, prefix: &str, cleaner: &mut TableCleaner) -> cli::Result<()> {
        let mut own_parts = BTreeMap::new();
        for (name, text) in &self.parts {
            if let Some(own_name) = name_in_table(name, prefix) {
                own_parts.insert(own_name.to_owned(), text.clone());
            }
        }
        cleaner.restore_keys(&own_parts)
    }

    pub(super) fn take_from(&mut self, prefix: &str, cleaner: &mut TableCleaner) {
        for (own_name, text) in cleaner.take_changed_keys() {
            let name = format!("{prefix}{own_name}");
            self.unsaved.insert(name.clone());
            if text.is_empty() {
                self.parts.remove(&name);
            } else {
                self.parts.insert(name, text);
            }
        }
    }

    pub(super) fn clear(&mut self, prefix: &str) {
        let removed = self.parts.extract_if(.., |name, _| name_in_table(name, prefix).is_some());
        self.unsaved.extend(removed.map(|(name, _)| name));
    }

    pub(super) fn save(&mut self, broker: &dyn Broker) -> cli::Result<()> {
        for name in std::mem::take(&mut self.unsaved) {
            let text = self.parts.get(&name).cloned().unwrap_or_default();
            broker.put(&Entry::Keys(name, text))?;
        }
        Ok(())
    }
}

/// Returns the name of a part without its prefix; `None` if it belongs to another table.
fn name_in_table<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    name.strip_prefix(prefix).filter(|rest| !rest.contains('/'))
}

//! Learns which columns the key and the headers of a topic's messages repeat, so that this is known for a tombstone too.

use std::collections::HashMap;

use crate::json_text::{JsonKind, json_kind, unquote};
use crate::row::{Field, Row};

/// The minimum length of a value that is matched as a substring. A shorter one could match by chance.
const MIN_SUBSTRING_BYTES: usize = 4;
/// The maximum number of key fields and headers that are remembered.
const MAX_SLOTS: usize = 4096;

/// A string or number of a row, at any depth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leaf {
    pub(crate) names: Vec<String>,
    pub(crate) json: String,
}

/// Returns the leaves of a row.
pub(crate) fn leaves(row: &Row) -> Vec<Leaf> {
    const MAX_DEPTH: usize = 16;
    fn collect(fields: &[Field], parents: &[String], leaves: &mut Vec<Leaf>) {
        for field in fields {
            let names = [parents, &[field.name.to_string()]].concat();
            match json_kind(&field.json) {
                JsonKind::Text | JsonKind::Number => {
                    leaves.push(Leaf { names, json: field.json.to_string() });
                }
                JsonKind::Nested if names.len() < MAX_DEPTH => {
                    if let Ok(inner) = Row::parse(field.json.as_bytes()) {
                        collect(&inner.fields, &names, leaves);
                    }
                }
                _ => {}
            }
        }
    }

    let mut leaves = Vec::new();
    collect(&row.fields, &[], &mut leaves);
    leaves
}

/// A column that a text repeats, and the text around its value.
#[derive(Clone, Debug, Default)]
pub(crate) struct Source {
    pub(crate) names: Vec<String>,
    prefix: String,
    suffix: String,
}

impl Source {
    fn whole(names: &[String]) -> Self {
        Self { names: names.to_vec(), ..Self::default() }
    }

    /// Returns the column's value in a text, unless the text around it is another one.
    pub(crate) fn value_in<'a>(&self, text: &'a str) -> Option<&'a str> {
        text.strip_prefix(&self.prefix)?.strip_suffix(&self.suffix)
    }
}

/// A text in a message: its key, an item or a field of its key, or a header.
pub(crate) struct Slot<'a> {
    /// The topic and the place in the message.
    pub(crate) id: String,
    pub(crate) text: &'a str,
    /// The column that the user or its name says it is.
    pub(crate) declared: Option<&'a [String]>,
    pub(crate) may_have_affixes: bool,
}

/// What earlier messages and the user have shown about keys and headers.
#[derive(Debug, Default)]
pub(crate) struct KeyLayout {
    /// The paths of the key's columns, if the user or the source names them.
    pub(crate) declared_key: Vec<Vec<String>>,
    /// The paths of the columns that are masked, hashed or dropped.
    pub(crate) hidden_columns: Vec<Vec<String>>,
    /// The path from the record to its row, in the last message that had one.
    pub(crate) row_path: Option<Vec<String>>,
    sources: HashMap<String, Vec<Source>>,
}

impl KeyLayout {
    /// Returns the columns that a text repeats, as a row with these `leaves` shows them, and remembers them.
    pub(crate) fn learn(&mut self, slot: &Slot, leaves: &[Leaf]) -> Vec<Source> {
        let mut known = self.recall(slot).unwrap_or_default();
        let mut found = find_sources(slot, leaves);
        if found.iter().all(|source| source.value_in(slot.text) == Some(slot.text)) {
            // Several columns may have the key's value by chance.
            prefer(&mut found, |source| known.iter().any(|other| other.names == source.names));
            prefer(&mut found, |source| source.names.last().is_some_and(|name| is_id_name(name)));
        }
        if found.is_empty() {
            // A delete may lack the column.
            known.retain(|source| !leaves.iter().any(|leaf| leaf.names == source.names));
            found =
                if known.is_empty() { slot.declared.map(Source::whole).into_iter().collect() } else { known };
        }

        self.remember(slot.id.clone(), found.clone());
        found
    }

    pub(crate) fn remember(&mut self, slot_id: String, sources: Vec<Source>) {
        if self.sources.len() < MAX_SLOTS || self.sources.contains_key(&slot_id) {
            self.sources.insert(slot_id, sources);
        }
    }

    /// Returns the columns that such a text has repeated before; `None` if nothing is known about it.
    pub(crate) fn recall(&self, slot: &Slot) -> Option<Vec<Source>> {
        // The learned columns come first, then the declared one. An empty list means that the text repeats no column.
        let learned = self.sources.get(&slot.id);
        let declared = || slot.declared.map(|names| vec![Source::whole(names)]);
        learned
            .filter(|sources| !sources.is_empty())
            .cloned()
            .or_else(declared)
            .or(learned.map(|_| Vec::new()))
    }
}

/// Returns the columns whose value is the text, or else a part of it, in any case.
pub(crate) fn find_sources(slot: &Slot, leaves: &[Leaf]) -> Vec<Source> {
    let text = slot.text.to_ascii_lowercase();
    let locate = |leaf: &Leaf| {
        let value = unquote(&leaf.json)?.to_ascii_lowercase();
        let may_match =
            value.len() == text.len() || slot.may_have_affixes && value.len() >= MIN_SUBSTRING_BYTES;
        let start = if may_match && !value.is_empty() { text.find(&value)? } else { return None };
        let prefix = &slot.text[..start];
        let suffix = &slot.text[start + value.len()..];
        Some(Source { names: leaf.names.clone(), prefix: prefix.to_owned(), suffix: suffix.to_owned() })
    };
    let mut sources: Vec<_> = leaves.iter().filter_map(locate).collect();
    prefer(&mut sources, |source| source.prefix.is_empty() && source.suffix.is_empty());
    sources
}

/// Keeps only the preferred sources, if there are any.
fn prefer(sources: &mut Vec<Source>, is_preferred: impl Fn(&Source) -> bool) {
    if sources.iter().any(&is_preferred) {
        sources.retain(is_preferred);
    }
}

/// Whether a column's name suggests that it identifies rows.
pub(crate) fn is_id_name(name: &str) -> bool {
    let name = name.to_lowercase();
    name.ends_with("id") || name.ends_with("key")
}

//! Writes the keys of a `dedupe` rule as text, for a caller that cannot read their rows again.
//!
//! The keys are divided into parts by their arrival, so that a commit writes only those that have changed. A part has a
//! line `NUMBER DIGEST [TIME]` for each key.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::Arc;

use pipeline::clean::Dedupe;
use ring::digest;

use super::{Age, DedupeState, Entry, Origin};

const PART_KEYS: u64 = 1000;
const DIGEST_BYTES: usize = 16;

#[derive(Debug)]
pub(super) struct StoredKeys {
    /// The rule's fields. They are part of each digest, so the keys of an edited rule match no row.
    fields: String,
    by_number: BTreeMap<u64, Arc<str>>,
    changed_parts: BTreeSet<u64>,
}

impl StoredKeys {
    /// A later rule may hide the values of a key, so only their digest is stored.
    pub(super) fn digest(&self, key: &str) -> String {
        let digest = digest::digest(&digest::SHA256, format!("{}{key}", self.fields).as_bytes());
        data_encoding::BASE64_NOPAD.encode(&digest.as_ref()[..DIGEST_BYTES])
    }

    pub(super) fn insert(&mut self, number: u64, key: &Arc<str>) {
        self.by_number.insert(number, Arc::clone(key));
        self.changed_parts.insert(number / PART_KEYS);
    }

    pub(super) fn remove(&mut self, number: u64) {
        self.by_number.remove(&number);
        self.changed_parts.insert(number / PART_KEYS);
    }

    pub(super) fn clear(&mut self) {
        let numbers = std::mem::take(&mut self.by_number).into_keys();
        self.changed_parts.extend(numbers.map(|number| number / PART_KEYS));
    }
}

fn parse_line(line: &str) -> Option<(&str, Age)> {
    let mut words = line.split(' ');
    let number = words.next()?.parse().ok()?;
    let key = words.next()?;
    let time = words.next().map(str::parse).transpose().ok()?;
    Some((key, Age { time, number }))
}

impl DedupeState {
    /// Starts with the keys of these parts, and tracks their changes. Returns `None` if a part is damaged.
    pub(crate) fn restore<'a>(&mut self, rule: &Dedupe, parts: impl Iterator<Item = &'a str>) -> Option<()> {
        let mut stored = StoredKeys {
            fields: serde_json::to_string(&rule.key).ok()?,
            by_number: BTreeMap::new(),
            changed_parts: BTreeSet::new(),
        };
        for line in parts.flat_map(str::lines) {
            let (key, age) = parse_line(line)?;
            let key: Arc<str> = key.into();
            stored.by_number.insert(age.number, Arc::clone(&key));
            self.keys.insert(Arc::clone(&key), Entry { age, origin: Origin::default() });
            self.order.insert(age, key);
            self.written_rows = self.written_rows.max(age.number + 1);
        }

        self.stored = Some(stored);
        Some(())
    }

    /// Returns the number and the text of each part that has changed since the last call.
    pub(crate) fn take_changed_parts(&mut self) -> Vec<(u64, String)> {
        let Some(stored) = &mut self.stored else { return Vec::new() };
        let mut parts = Vec::new();
        for part in std::mem::take(&mut stored.changed_parts) {
            let mut text = String::new();
            for (number, key) in stored.by_number.range(part * PART_KEYS..(part + 1) * PART_KEYS) {
                let _ = match self.keys[key].age.time {
                    Some(time) => writeln!(text, "{number} {key} {time}"),
                    None => writeln!(text, "{number} {key}"),
                };
            }
            parts.push((part, text));
        }

        parts
    }
}

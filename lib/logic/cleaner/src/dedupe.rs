//! The state of the `dedupe` rule: the last N keys, or the keys within a time window.

mod stored;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use pipeline::clean::{Dedupe, FieldPath};
use streaming_records::Position;

use self::stored::StoredKeys;
use crate::change::Change;
use crate::json_text::{JsonKind, json_kind, quoted, unquote};
use crate::row::Row;
use crate::violation::Violation;

/// The place of a message in its topic.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
}

/// The keys that a `dedupe` rule has seen.
///
/// A snapshot replaces the table, so a key counts only within its snapshot. Partitions are read at different speeds,
/// and can be in different snapshots at one time.
#[derive(Debug)]
pub(crate) struct DedupeState {
    max_keys: usize,
    /// The length of the time window, if the rule has one.
    span: Option<SignedDuration>,
    keys: HashMap<Arc<str>, Entry>,
    /// The keys in the order in which they are evicted.
    order: BTreeMap<Age, Arc<str>>,
    written_rows: u64,
    /// Set if the caller stores the keys.
    stored: Option<StoredKeys>,
    /// The message of the current row, and its position if it has marks.
    origin: Origin,
    position: Option<Position>,
    /// The key and time of the current row, until the row is written or dropped.
    pending_key: Option<(String, Option<DateTime>)>,
    /// The time of the last row that was written.
    previous_time: Option<DateTime>,
    /// Whether a key had to be evicted before its time window ended.
    pub(crate) has_overflowed: bool,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    age: Age,
    origin: Origin,
}

/// Orders keys by the time of their rows, if the rule has a window, and then by arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Age {
    time: Option<DateTime>,
    number: u64,
}

impl DedupeState {
    pub(crate) fn new(rule: &Dedupe) -> Self {
        Self {
            max_keys: rule.last as usize,
            span: rule.within.map(|span| SignedDuration::from_millis(span.ms.cast_signed())),
            keys: HashMap::new(),
            order: BTreeMap::new(),
            written_rows: 0,
            stored: None,
            origin: Origin::default(),
            position: None,
            pending_key: None,
            previous_time: None,
            has_overflowed: false,
        }
    }

    /// Sets the message of the next row. The start of a snapshot frees the keys of its partition.
    pub(crate) fn set_origin(&mut self, origin: Origin, position: Option<Position>) {
        self.origin = origin;
        self.position = position;

        if self.is_at_snapshot_start() {
            for (_, entry) in self.keys.extract_if(|_, entry| entry.origin.partition == origin.partition) {
                self.order.remove(&entry.age);
                if let Some(stored) = &mut self.stored {
                    stored.remove(entry.age.number);
                }
            }
            self.previous_time = None;
        }
    }

    /// Returns the messages whose keys are remembered.
    pub(crate) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.keys.values().map(|entry| entry.origin)
    }

    /// Returns whether a key is new. A new key stays pending until `commit_pending` or `discard_pending`.
    pub(crate) fn check_key(&mut self, key: String, time: Option<DateTime>) -> bool {
        let key = self.identify(key);
        let is_new = match self.keys.get(key.as_str()) {
            None => true,
            Some(entry) => match (self.span, time, entry.age.time) {
                (Some(span), Some(time), Some(seen_at)) => time.duration_since(seen_at).abs() > span,
                _ => false,
            },
        };

        self.pending_key = if is_new { Some((key, time)) } else { None };
        is_new
    }

    /// Remembers the pending key, because its row was written.
    pub(crate) fn commit_pending(&mut self) {
        let Some((key, time)) = self.pending_key.take() else { return };

        // Keep the later of the two times, since it stays in the window longer.
        let seen_at = self.remove(&key).and_then(|entry| entry.age.time);
        let age = Age { time: time.max(seen_at), number: self.written_rows };
        let key: Arc<str> = key.into();
        self.keys.insert(Arc::clone(&key), Entry { age, origin: self.origin });
        if let Some(stored) = &mut self.stored {
            stored.insert(age.number, &key);
        }

        self.order.insert(age, key);
        self.written_rows += 1;

        // Two rows must agree that time has advanced, so that one with a wrong date expires no key.
        let now = self.previous_time.map_or(time, |previous| time.min(Some(previous)));
        self.previous_time = time;
        self.evict(now);
    }

    /// Forgets the key that an update, delete or truncate frees, so that its next insert passes. Forgets all
    /// keys if the change does not identify that key.
    pub(crate) fn invalidate(&mut self, paths: &[FieldPath], change: &Change) {
        // Each partition starts a snapshot with a truncate of its own, which frees no key of another.
        if self.is_at_snapshot_start() {
            return;
        }

        let before = self.key_of(change.before.as_ref(), paths);
        let after = self.key_of(change.after.as_ref(), paths);
        match (before, after) {
            (Some(before), Some(after)) if before == after => {}
            (Some(before), _) => _ = self.remove(&before),
            (None, Some(after)) if self.keys.contains_key(after.as_str()) => {}
            (None, _) => self.clear(),
        }
    }

    /// Drops the pending key, because its row was filtered or rejected.
    pub(crate) fn discard_pending(&mut self) {
        self.pending_key = None;
    }

    pub(crate) fn clear(&mut self) {
        self.keys.clear();
        self.order.clear();
        if let Some(stored) = &mut self.stored {
            stored.clear();
        }
    }

    fn is_at_snapshot_start(&self) -> bool {
        self.position.is_some_and(Position::starts_snapshot)
    }

    /// Returns the form in which a key is remembered: with the ID of its snapshot, and as a digest if keys are stored.
    fn identify(&self, mut key: String) -> String {
        if let Some(position) = self.position {
            key.push_str(&position.snapshot.to_string());
        }
        match &self.stored {
            Some(stored) => stored.digest(&key),
            None => key,
        }
    }

    fn key_of(&self, row: Option<&Row>, paths: &[FieldPath]) -> Option<String> {
        let key = dedupe_key(row?, paths).ok()??;
        Some(self.identify(key))
    }

    fn remove(&mut self, key: &str) -> Option<Entry> {
        let entry = self.keys.remove(key)?;
        self.order.remove(&entry.age);
        if let Some(stored) = &mut self.stored {
            stored.remove(entry.age.number);
        }
        Some(entry)
    }

    /// Removes the keys that have left the time window, and the oldest ones beyond the limit.
    fn evict(&mut self, now: Option<DateTime>) {
        while let Some((oldest, key)) = self.order.first_key_value() {
            let has_expired = match (self.span, now, oldest.time) {
                (Some(span), Some(now), Some(time)) => now.duration_since(time) > span,
                _ => false,
            };
            if !has_expired && self.keys.len() <= self.max_keys {
                break;
            }

            self.has_overflowed |= !has_expired && self.span.is_some();
            let key = Arc::clone(key);
            self.remove(&key);
        }
    }
}

/// Builds the deduplication key from the given fields, normalizing the notation of numbers and string
/// escapes. Returns `None` if a field is missing or null: as in SQL, null is equal to nothing.
pub(crate) fn dedupe_key(row: &Row, paths: &[FieldPath]) -> Result<Option<String>, Violation> {
    let mut key_text = String::new();
    for path in paths {
        let Some(json) = row.get_non_null(path)? else { return Ok(None) };
        if json.contains('\\')
            && let Some(unescaped) = unquote(json)
        {
            key_text.push_str(&quoted(&unescaped));
        } else if json_kind(json) == JsonKind::Number {
            key_text.push_str(&values::number::canonical(json));
        } else {
            key_text.push_str(json);
        }

        // A line feed separates the values: no scalar contains an unescaped one.
        key_text.push('\n');
    }

    Ok(Some(key_text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use pipeline::clean::{self, Rule};

    fn dedupe_state(rule: &str) -> DedupeState {
        match clean::parse(rule).unwrap().remove(0) {
            Rule::Dedupe(rule) => DedupeState::new(&rule),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn keys_expire_and_late_rows_are_compared_with_the_latest_time() {
        let mut state = dedupe_state("dedupe: {key: [id], within: 10m, time: ts}");
        let mut is_new = |key: &str, time: &str| {
            let was_new =
                state.check_key(key.to_owned(), Some(format!("2026-01-01T{time}").parse().unwrap()));
            state.commit_pending();
            was_new
        };
        assert!(is_new("a", "10:00:00"));

        assert!(!is_new("a", "10:10:00"));
        assert!(!is_new("a", "09:50:00"));
        assert!(is_new("a", "10:10:01"));
        assert!(!is_new("a", "10:20:01"));

        // This is close to the first row's time, but that time was replaced by the later one.
        assert!(is_new("a", "09:59:59"));
        assert!(!is_new("a", "10:15:00"));
        assert!(is_new("b", "10:20:01"));
        assert!(is_new("c", "10:21:00"));
    }

    #[test]
    fn a_row_from_the_far_future_expires_no_key() {
        let mut state = dedupe_state("dedupe: {key: [id], within: 10m, time: ts}");
        let rows = [("a", "2026"), ("x", "2062"), ("b", "2026"), ("a", "2026"), ("b", "2026")];
        let is_new = rows.map(|(key, year)| {
            let was_new =
                state.check_key(key.to_owned(), Some(format!("{year}-01-01T10:00").parse().unwrap()));
            state.commit_pending();
            was_new
        });
        assert_eq!(is_new, [true, true, true, false, false]);
    }

    #[test]
    fn holds_at_most_the_configured_number_of_keys() {
        let mut state = dedupe_state("dedupe: {key: [id], within: 1d, time: ts, last: 2}");
        for n in 0..9 {
            let time = format!("2026-01-01T00:00:0{n}").parse().unwrap();
            assert!(state.check_key(n.to_string(), Some(time)));
            state.commit_pending();
            assert_eq!(state.keys.len(), state.order.len());
            assert!(state.keys.len() <= 2);
            assert_eq!(state.has_overflowed, n > 1);
        }

        assert!(!state.check_key("8".into(), Some("2026-01-01T00:00:00".parse().unwrap())));
        assert!(state.check_key("6".into(), Some("2026-01-01T00:00:00".parse().unwrap())));
    }
}

//! The state of the `dedupe` rule: the last N keys, or the keys within a time window.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use pipeline::clean::{Dedupe, FieldPath};

use crate::change::Change;
use crate::row::Row;
use crate::step;

/// The keys that a `dedupe` rule has seen.
#[derive(Debug)]
pub(crate) struct DedupeState {
    max_keys: usize,
    key_window: KeyWindow,
    /// The key and time of the current row, until the row is written or dropped.
    pending_key: Option<(String, Option<DateTime>)>,
    /// The time of the last row that was written.
    previous_time: Option<DateTime>,
    /// Whether a key had to be evicted before its time window ended.
    pub(crate) has_overflowed: bool,
}

#[derive(Debug)]
enum KeyWindow {
    /// The most recent keys, each with its number in the order of arrival, and the keys by that number.
    Last(HashMap<Rc<str>, u64>, BTreeMap<u64, Rc<str>>),
    /// The length of the time window, the row time of each key, and the keys ordered by that time.
    Within(SignedDuration, HashMap<Rc<str>, DateTime>, BTreeSet<(DateTime, Rc<str>)>),
}

impl DedupeState {
    pub(crate) fn new(rule: &Dedupe) -> Self {
        let key_window = match rule.within {
            None => KeyWindow::Last(HashMap::new(), BTreeMap::new()),
            Some(span) => {
                let span = SignedDuration::from_millis(span.ms.cast_signed());
                KeyWindow::Within(span, HashMap::new(), BTreeSet::new())
            }
        };
        Self {
            max_keys: rule.last as usize,
            key_window,
            pending_key: None,
            previous_time: None,
            has_overflowed: false,
        }
    }

    /// Returns whether a key is new. A new key stays pending until `commit_pending` or `discard_pending`.
    pub(crate) fn check_key(&mut self, key: String, time: Option<DateTime>) -> bool {
        let is_new = match (&self.key_window, time) {
            (KeyWindow::Last(keys, _), _) => !keys.contains_key(key.as_str()),
            (KeyWindow::Within(span, keys, _), Some(time)) => {
                keys.get(key.as_str()).is_none_or(|seen_at| time.duration_since(*seen_at).abs() > *span)
            }
            (KeyWindow::Within(..), None) => true,
        };
        self.pending_key = is_new.then_some((key, time));
        is_new
    }

    /// Remembers the pending key, because its row was written.
    pub(crate) fn commit_pending(&mut self) {
        let Some((key, time)) = self.pending_key.take() else { return };
        let key: Rc<str> = key.into();
        match (&mut self.key_window, time) {
            (KeyWindow::Last(keys, order), _) => {
                if order.len() == self.max_keys
                    && let Some((_, oldest)) = order.pop_first()
                {
                    keys.remove(&oldest);
                }
                let number = order.last_key_value().map_or(0, |(number, _)| number + 1);
                keys.insert(Rc::clone(&key), number);
                order.insert(number, key);
            }
            (KeyWindow::Within(span, keys, order), Some(time)) => {
                // Keep the later of the two times, since it stays in the window longer.
                let mut latest = time;
                if let Some(seen_at) = keys.get(&key).copied() {
                    order.remove(&(seen_at, Rc::clone(&key)));
                    latest = latest.max(seen_at);
                }
                keys.insert(Rc::clone(&key), latest);
                order.insert((latest, key));
                // Two rows must agree that time has advanced, so that one with a wrong date expires no key.
                let now = self.previous_time.replace(time).map_or(time, |previous| previous.min(time));
                while let Some((oldest, key)) = order.first() {
                    let is_full = order.len() > self.max_keys;
                    if !is_full && now.duration_since(*oldest) <= *span {
                        break;
                    }
                    self.has_overflowed |= is_full && now.duration_since(*oldest) <= *span;
                    keys.remove(key);
                    order.pop_first();
                }
            }
            (KeyWindow::Within(..), None) => {}
        }
    }

    /// Forgets the key that an update, delete or truncate frees, so that its next insert passes. Forgets all
    /// keys if the change does not identify that key.
    pub(crate) fn invalidate(&mut self, paths: &[FieldPath], change: &Change) {
        let dedupe_key_of =
            |row: &Option<Row>| row.as_ref().and_then(|row| step::dedupe_key(row, paths).ok()?);
        match (dedupe_key_of(&change.before), dedupe_key_of(&change.after), &mut self.key_window) {
            (Some(before), Some(after), _) if before == after => {}
            (Some(before), _, KeyWindow::Last(keys, order)) => {
                if let Some(number) = keys.remove(before.as_str()) {
                    order.remove(&number);
                }
            }
            (Some(before), _, KeyWindow::Within(_, keys, order)) => {
                if let Some((key, time)) = keys.remove_entry(before.as_str()) {
                    order.remove(&(time, key));
                }
            }
            (None, Some(after), KeyWindow::Last(keys, _)) if keys.contains_key(after.as_str()) => {}
            (None, Some(after), KeyWindow::Within(_, keys, _)) if keys.contains_key(after.as_str()) => {}
            (None, _, KeyWindow::Last(keys, order)) => (*keys, *order) = Default::default(),
            (None, _, KeyWindow::Within(_, keys, order)) => (*keys, *order) = Default::default(),
        }
    }

    /// Drops the pending key, because its row was filtered or rejected.
    pub(crate) fn discard_pending(&mut self) {
        self.pending_key = None;
    }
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
            let KeyWindow::Within(_, keys, order) = &state.key_window else { panic!() };
            assert_eq!((keys.len(), order.len()), (order.len(), keys.len()));
            assert!(keys.len() <= 2);
            assert_eq!(state.has_overflowed, n > 1);
        }
        assert!(!state.check_key("8".into(), Some("2026-01-01T00:00:00".parse().unwrap())));
        assert!(state.check_key("6".into(), Some("2026-01-01T00:00:00".parse().unwrap())));
    }
}

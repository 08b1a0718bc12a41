//! Reduces a run of changes to one write for each key.

use std::hash::Hash;
use std::rc::Rc;

use foldhash::{HashMap, HashMapExt, HashSet};
use message::change::{Op, Position, json_text};

use crate::version::{Age, Copied, RowDigest};
use crate::{Line, NewRow, State, Stored, Version, Write};

#[derive(Debug)]
pub(crate) struct Change<K> {
    pub(crate) kind: Kind,
    pub(crate) key: K,
    /// The former key, if it differs.
    pub(crate) old_key: Option<K>,
    pub(crate) old_key_removal: OldKeyRemoval,
    pub(crate) op: Op,
    /// The old row, if this is a delete of Debezium.
    pub(crate) deleted_row: Option<String>,
    /// `None` for a delete.
    pub(crate) after: Option<Rc<str>>,
    pub(crate) unchanged: Vec<String>,
    pub(crate) position: Position,
    pub(crate) line: Line,
    /// The number of flushes that did not find its old row.
    pub(crate) attempts: u32,
}

/// The record that deletes the old key of a key change.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum OldKeyRemoval {
    /// The change itself.
    Included,
    /// A delete that was not found yet. No position in the log tells when it happened.
    Unpaired,
    /// The delete at this position, which was merged into the change.
    Paired(Box<Position>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Snapshot,
    Log { is_unique: bool },
    Tombstone,
}

impl<K> Change<K> {
    /// Returns the key of the row that has the unchanged columns, if there are any.
    pub(crate) fn base_key(&self) -> Option<&K> {
        if self.unchanged.is_empty() {
            return None;
        }
        Some(self.old_key.as_ref().unwrap_or(&self.key))
    }

    /// Returns the old key, if this is a key change that takes columns along.
    pub(crate) fn moved_key(&self) -> Option<&K> {
        if self.unchanged.is_empty() { None } else { self.old_key.as_ref() }
    }

    pub(crate) fn age(&self, version: &Version) -> Age {
        self.age_at(&self.position, version)
    }

    fn age_at(&self, position: &Position, version: &Version) -> Age {
        match self.kind {
            Kind::Snapshot => version.age_of_snapshot(position),
            Kind::Log { is_unique } => version.age_of_change(position, is_unique),
            Kind::Tombstone => version.age_of_change(position, false),
        }
    }
}

impl<K: PartialEq> Change<K> {
    fn position_of(&self, key: &K) -> &Position {
        match &self.old_key_removal {
            OldKeyRemoval::Paired(position) if *key != self.key => position,
            _ => &self.position,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Inserted,
    Updated,
    Deleted,
    Unchanged,
    Superseded,
    /// The row with the unchanged columns is not there.
    LacksBase,
    /// A later change omitted the named column, and was applied before this change to it arrived.
    MissedValue(String),
    /// The change is older than its key only because it comes from the log of another server.
    OtherLog,
    /// The delete concerns one of two rows with the same key, and the other may be overwritten already.
    LacksOtherRow,
}

#[derive(Clone)]
enum Row<K> {
    Absent,
    Stored,
    New(NewRow<K>),
}

#[derive(Clone)]
struct Entry<K> {
    version: Version,
    row: Row<K>,
    /// The last change that was applied.
    line: Option<Line>,
    is_moved: bool,
    /// The entry before an insert that found a row. A deferrable key allows both until the end of their transaction.
    displaced: Option<Box<Self>>,
}

/// The keys of a run of changes, with their versions and rows so far.
pub(crate) struct Fold<'a, K> {
    entries: HashMap<K, Box<Entry<K>>>,
    /// The version that the last truncate gave to all keys.
    floor: &'a Version,
    latest: &'a Position,
    /// A snapshot that this run is the first to see, unless it is the target's first.
    new_snapshot: Option<&'a Position>,
    /// The keys that wait for a change with the outcome [`Outcome::LacksBase`].
    blocked_keys: HashSet<K>,
}

impl<'a, K: Clone + Eq + Hash> Fold<'a, K> {
    pub(crate) fn new(
        key_count: usize,
        stored: impl IntoIterator<Item = (K, Stored)>,
        state: &'a State,
        new_snapshot: Option<&'a Position>,
        blocked_keys: HashSet<K>,
    ) -> Self {
        let entry = |Stored { version, has_row }| Entry {
            version,
            row: if has_row { Row::Stored } else { Row::Absent },
            line: None,
            is_moved: false,
            displaced: None,
        };
        let mut entries = HashMap::with_capacity(key_count);
        entries.extend(stored.into_iter().map(|(key, stored)| (key, Box::new(entry(stored)))));
        Self { entries, floor: &state.floor, latest: &state.latest, new_snapshot, blocked_keys }
    }

    /// Applies a change unless its key has a later one: builds the new row, deletes the old key of a key change, and
    /// then sets the new key.
    pub(crate) fn apply(&mut self, change: &Change<K>) -> Outcome {
        let mut age = self.age(change, &change.key);
        let has_row = self.has_row(&change.key);

        // A relay splits an update that changes its topic's key into a delete and an insert at the same position.
        // The target's key may be the same in both.
        let is_insert =
            change.kind != Kind::Snapshot && change.after.is_some() && change.unchanged.is_empty();
        if age == Age::Duplicate && is_insert && !has_row && change.age(self.floor) == Age::Newer {
            age = Age::Newer;
        }

        let mut is_applied = age >= Age::Tie;
        let mut row = None;
        if is_applied && let Some(after) = &change.after {
            row = self.complete_row(change, after);
            if row.is_none() && age == Age::Tie {
                // This is a replay, and the first time has removed the old row.
                is_applied = false;
            } else if row.is_none() {
                self.blocked_keys.insert(change.key.clone());
                return Outcome::LacksBase;
            }
        }

        let old_key =
            if change.old_key_removal == OldKeyRemoval::Unpaired { None } else { change.old_key.as_ref() };
        // Only the delete of Debezium's key change tells which of two rows has left.
        let old_key = old_key.filter(|key| change.op != Op::Insert || !self.has_second_row(key, change));
        if let Some(old_key) = old_key.filter(|key| self.age(change, key) >= Age::Tie) {
            let entry = self.entry(old_key);
            let copied = if is_applied { entry.copied_by(change) } else { None };
            entry.set(change, old_key, None);
            entry.is_moved |= copied.is_some();
            entry.version.copied =
                if change.old_key_removal == OldKeyRemoval::Included { copied } else { None };
        }

        if !is_applied {
            return if age == Age::Older { self.explain_older(change) } else { Outcome::Unchanged };
        }

        let outcome = match (&row, has_row) {
            (None, false) if change.kind == Kind::Tombstone => return Outcome::Unchanged,
            (None, _) => Outcome::Deleted,
            (Some(_), false) if change.old_key.is_none() => Outcome::Inserted,
            (Some(_), _) => Outcome::Updated,
        };

        let entry = self.entry(&change.key);
        if let Some(outcome) = entry.delete_one_of_two(change) {
            return outcome;
        }

        let copied = if change.old_key.is_none() { entry.copied_by(change) } else { None };
        let is_second_row = has_row
            && age == Age::Newer
            && (change.op, change.kind) == (Op::Insert, Kind::Log { is_unique: false })
            && change.position.has_offset();
        let displaced = if is_second_row { Some(Box::new(entry.clone())) } else { None };
        let has_two_rows = is_second_row || entry.second_row(change).is_some();
        let second_row = if has_two_rows { row.as_ref().map(|row| RowDigest::new(&row.json)) } else { None };

        entry.set(change, &change.key, row);
        entry.version.copied = copied;
        entry.version.second_row = second_row;
        entry.displaced = displaced;
        outcome
    }

    /// Returns the writes, in the order of their lines.
    pub(crate) fn into_writes(self) -> Vec<Write<K>> {
        let with_order = |(key, entry): (K, Box<Entry<K>>)| {
            Some((entry.line.as_ref().map(|line| (line.input, line.number))?, key, entry))
        };
        let mut entries: Vec<_> = self.entries.into_iter().filter_map(with_order).collect();
        entries.sort_unstable_by_key(|(order, _, _)| *order);

        let write = |(_, key, entry): (_, K, Box<Entry<K>>)| {
            let Entry { version, row, line, is_moved, .. } = *entry;
            let row = if let Row::New(row) = row { Some(row) } else { None };
            Write { key, version, row, is_moved, line: line.unwrap_or_default() }
        };
        entries.into_iter().map(write).collect()
    }

    /// Compares a change with the version of `key` and with the last truncate. A tie with the truncate does not count.
    fn age(&self, change: &Change<K>, key: &K) -> Age {
        if self.is_from_truncated_log(change) {
            return Age::Older;
        }

        let age = self
            .entries
            .get(key)
            .map_or(Age::Newer, |entry| change.age_at(change.position_of(key), &entry.version));
        match change.age(self.floor) {
            Age::Tie => age,
            floor_age => age.min(floor_age),
        }
    }

    /// Whether Debezium repeats a record of a former PostgreSQL server, after a truncate on the present one. In `MySQL`,
    /// a statement that waited for the truncate's lock would look the same.
    fn is_from_truncated_log(&self, change: &Change<K>) -> bool {
        let Some(truncate) = &self.floor.change else { return false };
        let is_native_change = change.kind == (Kind::Log { is_unique: true });
        !is_native_change && !truncate.has_gtid() && truncate.is_rewound_from(&change.position)
    }

    fn has_row(&self, key: &K) -> bool {
        self.entries.get(key).is_some_and(|entry| !matches!(entry.row, Row::Absent))
    }

    fn has_second_row(&self, key: &K, change: &Change<K>) -> bool {
        self.entries.get(key).is_some_and(|entry| entry.second_row(change).is_some())
    }

    fn entry(&mut self, key: &K) -> &mut Entry<K> {
        let absent = || Entry {
            version: Version::default(),
            row: Row::Absent,
            line: None,
            is_moved: false,
            displaced: None,
        };
        self.entries.entry(key.clone()).or_insert_with(|| Box::new(absent()))
    }

    /// Adds the unchanged columns to a new row. Returns `None` if the old row is missing, or is a later one.
    fn complete_row(&self, change: &Change<K>, after: &Rc<str>) -> Option<NewRow<K>> {
        let mut row = NewRow { json: Rc::clone(after), base: None };
        let Some(base_key) = change.base_key() else { return Some(row) };
        if change.old_key_removal == OldKeyRemoval::Unpaired
            || self.blocked_keys.contains(base_key)
            || self.age(change, base_key) < Age::Tie
        {
            return None;
        }

        match &self.entries.get(base_key)?.row {
            Row::Absent => return None,
            Row::Stored => row.base = Some((base_key.clone(), change.unchanged.clone())),
            Row::New(old_row) => {
                row.json = copy_columns(after, &old_row.json, &change.unchanged).into();
                row.base = old_row.base.clone().and_then(|(key, mut columns)| {
                    columns.retain(|name| change.unchanged.contains(name));
                    if columns.is_empty() { None } else { Some((key, columns)) }
                });
            }
        }

        Some(row)
    }

    /// Returns the outcome of a change that is older than its key, and may show that the target is wrong.
    fn explain_older(&self, change: &Change<K>) -> Outcome {
        if change.position.is_rewound_from(self.latest) {
            return Outcome::OtherLog;
        }

        let Some(entry) = self.entries.get(&change.key) else { return Outcome::Superseded };
        if change.kind == Kind::Snapshot {
            // All changes to a live row would have followed the snapshot.
            let is_new = self.new_snapshot.is_some_and(|snapshot| snapshot.compare(&change.position).is_eq());
            return if is_new && self.has_row(&change.key) { Outcome::OtherLog } else { Outcome::Superseded };
        }

        let missed_column = entry.version.copied.as_ref().and_then(|copied| {
            let is_unseen = copied.change.as_ref().is_none_or(|seen| seen.compare(&change.position).is_lt());
            let is_relevant = is_unseen && change.after.is_some() && change.age(self.floor) >= Age::Tie;
            let is_set = |name: &&String| change.old_key.is_some() || !change.unchanged.contains(name);
            if is_relevant { copied.columns.iter().find(is_set) } else { None }
        });
        missed_column.map_or(Outcome::Superseded, |name| Outcome::MissedValue(name.clone()))
    }
}

impl<K: PartialEq> Entry<K> {
    /// Returns what a change takes from this row, if it omits columns.
    fn copied_by(&self, change: &Change<K>) -> Option<Box<Copied>> {
        let has_omitted_all =
            |earlier: &&Copied| change.unchanged.iter().all(|name| earlier.columns.contains(name));
        let source = self.version.copied.as_deref().filter(has_omitted_all);
        let source = source.map_or(&self.version.change, |earlier| &earlier.change);
        if change.unchanged.is_empty() {
            return None;
        }
        Some(Box::new(Copied { change: source.clone(), columns: change.unchanged.clone() }))
    }

    /// Returns the digest of the key's row, if the transaction of a change has given the key two rows.
    fn second_row(&self, change: &Change<K>) -> Option<RowDigest> {
        let digest = self.version.second_row?;
        let is_same_transaction = self.version.change.as_ref()?.is_simultaneous(&change.position);
        if is_same_transaction { Some(digest) } else { None }
    }

    /// Applies a delete to a key that has two rows, and keeps the row that the delete does not describe. Returns `None`
    /// if the key has only one row, or the change is no delete in the same transaction.
    fn delete_one_of_two(&mut self, change: &Change<K>) -> Option<Outcome> {
        let second_row = self.second_row(change)?;
        let deleted_row = change.deleted_row.as_deref()?;
        let is_first_row_deleted = match &self.row {
            Row::New(row) => differ(&row.json, deleted_row),
            Row::Stored => second_row.differs_from(RowDigest::new(deleted_row)),
            Row::Absent => return None,
        };

        let first_row = self.displaced.take();
        if is_first_row_deleted {
            // A replay of the delete must be older.
            self.version.change = Some(change.position.successor());
            self.version.second_row = None;
        } else if let Some(first_row) = first_row {
            *self = *first_row;
        } else {
            return Some(Outcome::LacksOtherRow);
        }
        Some(Outcome::Deleted)
    }

    fn set(&mut self, change: &Change<K>, key: &K, row: Option<NewRow<K>>) {
        let position = Some(change.position_of(key).clone());
        match change.kind {
            Kind::Snapshot => self.version.snapshot = position,
            Kind::Tombstone if self.version.is_from_log() => {}
            Kind::Log { .. } | Kind::Tombstone => self.version.change = position,
        }
        self.row = row.map_or(Row::Absent, Row::New);
        self.line = Some(change.line.clone());
        self.displaced = None;
        self.version.second_row = None;
    }
}

/// Whether two JSON objects have other values in a field that both have.
fn differ(left: &str, right: &str) -> bool {
    let mut values = HashMap::new();
    let mut is_different = false;
    let _ = ndjson::for_each_field(left.as_bytes(), |name, value| _ = values.insert(name.decode(), value));
    let _ = ndjson::for_each_field(right.as_bytes(), |name, value| {
        is_different |= values.get(&name.decode()).is_some_and(|other| json_text(*other) != json_text(value));
    });
    is_different
}

/// Returns a row with the named columns of another JSON object appended, as far as that has them.
pub fn copy_columns(row: &str, other: &str, names: &[String]) -> String {
    let mut json = row[..row.rfind('}').unwrap_or(row.len())].to_owned();
    let _ = ndjson::for_each_field(other.as_bytes(), |name, value| {
        if names.iter().any(|wanted| *wanted == name.decode()) {
            let separator = if json.trim_end().ends_with('{') { "" } else { "," };
            json.extend([separator, name.quoted(), ":", json_text(value)]);
        }
    });
    json + "}"
}

//! Prepares changes for a target whose key is not that of the source.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use message::change::{Op, Position, RowChange, Truncate};

use super::collision::{Finding, Step, StepKind, Steps};
use super::{KeyFit, field_names, message_key_columns, row_identity};
use crate::{Line, Merger, Target};

/// The number of records and the size of their lines at which the queue is full.
const MAX_RECORDS: usize = 50_000;
const MAX_BYTES: usize = 32 << 20;

/// A target that can find rows by other columns than its key.
pub trait KeyLookup: Target {
    /// Returns the identity and the key of the stored rows that have one of the identities. An identity is the
    /// [`row_identity`] of `columns`, and comes with the key that its row probably has.
    fn find_keys(
        &mut self,
        columns: &[String],
        identities: &[(&str, Option<&Self::Key>)],
    ) -> Result<Vec<(String, Self::Key)>, Self::Error>;

    /// Ends the run at a change that would damage another row. `Ok` applies the change nevertheless.
    fn refuse(&mut self, line: &Line, error: KeyError) -> Result<(), Self::Error>;
}

/// The error for a change that the target's key cannot express.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("schema_changed: {reason}")]
pub struct KeyError {
    /// The message for the user.
    pub reason: String,
    /// The key that the target needs; empty if the source has none.
    pub source_key: Vec<String>,
    /// Whether the row comes from a snapshot, so that another snapshot does not help.
    pub is_in_snapshot: bool,
}

impl KeyError {
    /// Whether only a new snapshot helps, which waits behind this change: no key would tell the rows apart.
    pub fn blocks_snapshot(&self) -> bool {
        self.source_key.is_empty() && !self.is_in_snapshot
    }

    /// Creates the error for two rows of the source that have the same key in the target.
    pub fn collision(target_key: &[String], source_key: &[String]) -> Self {
        let source = match source_key {
            [] => "the source has no key".to_owned(),
            key => format!("the key of the source is ({})", key.join(", ")),
        };
        let reason = format!(
            "{source}, and two of its rows have the same ({}): one would be lost",
            target_key.join(", ")
        );
        Self { reason, source_key: source_key.to_vec(), is_in_snapshot: false }
    }
}

/// A filter in front of a [`Merger`]. It finds the old row of a change that names it by other columns than the
/// target's key, and refuses a row whose key belongs to another row. If both keys are the same, it does nothing.
#[derive(Debug)]
pub struct KeyGuard<K> {
    target_key: Vec<String>,
    /// The key that the source declares; empty if it has none, and `None` if there is no declaration.
    declared_key: Option<Vec<String>>,
    queue: Vec<Entry<K>>,
    queue_bytes: usize,
    /// The last snapshot of rows without an identity, and their keys.
    snapshot: (Position, HashSet<K>),
}

#[derive(Debug)]
struct Entry<K> {
    /// `None` for a tombstone.
    change: Option<RowChange<'static>>,
    /// `None` for a delete whose row is not found.
    key: Option<K>,
    old_key: Option<K>,
    /// The columns by which the old row is found; empty if `old_key` is right.
    lookup_columns: Vec<String>,
    /// The source's key, if the change must be checked for a collision, and its values in the new row.
    source_key: Option<(Vec<String>, Option<String>)>,
    /// The key of the message, if that is not the target's.
    other_message_key: Vec<String>,
    line: Line,
}

impl<K: Clone + Eq + Hash> KeyGuard<K> {
    /// Creates a guard. `declared_key` is the key in `BAREPLANE_COLUMNS`, if that is set.
    pub fn new(target_key: Vec<String>, declared_key: Option<Vec<String>>) -> Self {
        Self { target_key, declared_key, queue: Vec::new(), queue_bytes: 0, snapshot: Default::default() }
    }

    /// Returns the columns that identify the old row of a change, if the change lacks that row's key in the
    /// target. PostgreSQL logs only the replica identity, and only if that has changed.
    pub fn lookup_columns(&self, change: &RowChange) -> Vec<String> {
        let declared_key = self.declared_key.as_deref();
        let has_identity = change.has_unique_position && declared_key != Some(&[]);
        if change.op == Op::Insert || !has_identity {
            return Vec::new();
        }

        let columns = match change.before.as_deref() {
            Some(before) => field_names(before),
            None => declared_key.unwrap_or_default().to_vec(),
        };
        let lacks_key = matches!(KeyFit::new(&self.target_key, &columns), KeyFit::Wider | KeyFit::Other);
        let is_stored =
            || change.after.as_deref().is_none_or(|after| row_identity(after, &columns).is_some());
        if lacks_key && is_stored() { columns } else { Vec::new() }
    }

    /// Returns the source's key and its values in the new row, if the row may collide with another.
    fn source_key(
        &self,
        change: &RowChange,
        message_key: &[String],
    ) -> Option<(Vec<String>, Option<String>)> {
        let is_native = is_native(change);
        let key = match &self.declared_key {
            Some(key) if is_native || !key.is_empty() => &key[..],
            _ if is_native => return None,
            // A connector may be configured to key its messages by columns that are not unique.
            _ => Some(message_key).filter(|key| KeyFit::new(&self.target_key, key) == KeyFit::Narrower)?,
        };
        if !KeyFit::new(&self.target_key, key).may_collide() {
            return None;
        }

        let identity = change.after.as_deref().and_then(|after| row_identity(after, key));
        // A key of the same length that the rows lack was renamed on the way.
        let is_checked = identity.is_some()
            || change.after.is_none()
            || is_native && (key.is_empty() || key.len() > self.target_key.len());
        if is_checked { Some((key.to_vec(), identity)) } else { None }
    }

    /// Adds a change, as [`Merger::push_change`] does. A delete that has [`Self::lookup_columns`] needs no keys.
    pub fn push_change(
        &mut self,
        merger: &mut Merger<K>,
        change: RowChange,
        [key, old_key]: [Option<K>; 2],
        line: Line,
    ) {
        let mut message_key = if is_native(&change) { Vec::new() } else { message_key_columns(&line.text) };
        let lookup_columns = self.lookup_columns(&change);
        let source_key = self.source_key(&change, &message_key);
        if KeyFit::new(&self.target_key, &message_key) == KeyFit::Same {
            let key = std::mem::take(&mut message_key);
            merger.message_key.get_or_insert_with(|| (key, change.position.clone()));
        }

        let is_unchecked = lookup_columns.is_empty() && source_key.is_none() && message_key.is_empty();
        match key {
            Some(key) if self.queue.is_empty() && is_unchecked => {
                merger.push_change(change, key, old_key, line);
            }
            key => {
                let change = Some(into_owned(change));
                self.push(Entry {
                    change,
                    key,
                    old_key,
                    lookup_columns,
                    source_key,
                    other_message_key: message_key,
                    line,
                });
            }
        }
    }

    /// Adds a tombstone, as [`Merger::push_tombstone`] does.
    pub fn push_tombstone(&mut self, merger: &mut Merger<K>, key: K, line: Line) {
        if self.queue.is_empty() {
            return merger.push_tombstone(key, line);
        }

        let key = Some(key);
        let lookup_columns = Vec::new();
        self.push(Entry {
            change: None,
            key,
            old_key: None,
            lookup_columns,
            source_key: None,
            other_message_key: Vec::new(),
            line,
        });
    }

    /// Adds a truncate, after the changes before it.
    ///
    /// # Errors
    /// As [`Self::drain`].
    pub fn push_truncate<T: KeyLookup<Key = K>>(
        &mut self,
        merger: &mut Merger<K>,
        target: &mut T,
        truncate: Truncate,
        line: Line,
    ) -> Result<(), T::Error> {
        self.drain(merger, target)?;
        self.snapshot.1.clear();
        merger.push_truncate(truncate, line);
        Ok(())
    }

    fn push(&mut self, entry: Entry<K>) {
        self.queue_bytes += entry.line.text.len();
        self.queue.push(entry);
    }

    /// Whether no record waits.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether the caller should drain the guard before it adds more.
    pub fn is_full(&self) -> bool {
        self.queue.len() >= MAX_RECORDS || self.queue_bytes >= MAX_BYTES
    }

    /// Checks the queued changes against the target, and passes them to the merger. Call this before each flush.
    ///
    /// # Errors
    /// Fails if the target does, or refuses a change.
    pub fn drain<T: KeyLookup<Key = K>>(
        &mut self,
        merger: &mut Merger<K>,
        target: &mut T,
    ) -> Result<(), T::Error> {
        self.queue_bytes = 0;
        let mut queue = std::mem::take(&mut self.queue);
        while !queue.is_empty() {
            merger.flush(target, false)?;
            let state = target.read_state()?;
            let keyed_since = state
                .keyed_since(&self.target_key)
                .or(merger.message_key.as_ref().map(|(_, position)| position));
            if let Some(position) = keyed_since {
                self.check_message_keys(&queue, position, target)?;
            }

            // One round handles the entries up to the first one that is looked up by other columns.
            let mut lookups = queue.iter().enumerate().filter(|(_, entry)| !entry.lookup_columns.is_empty());
            let columns = lookups.next().map_or_default(|(_, entry)| entry.lookup_columns.clone());
            let other = lookups.find(|(_, entry)| entry.lookup_columns != columns);
            let rest = queue.split_off(other.map_or(queue.len(), |(index, _)| index));
            if !columns.is_empty() {
                find_old_keys(&mut queue, &columns, target)?;
            }

            self.check_collisions(&queue, &state.floor, target)?;
            for Entry { change, key, old_key, line, .. } in std::mem::replace(&mut queue, rest) {
                match (change, key) {
                    (Some(change), Some(key)) => merger.push_change(change, key, old_key, line),
                    (None, Some(key)) => merger.push_tombstone(key, line),
                    (_, None) => merger.counts(line.input).unchanged += 1,
                }
            }
        }

        Ok(())
    }

    /// Refuses a change that shows a new key of the source. Debezium then no longer sends the old values of the
    /// target's key.
    fn check_message_keys<T: KeyLookup<Key = K>>(
        &self,
        entries: &[Entry<K>],
        keyed_since: &Position,
        target: &mut T,
    ) -> Result<(), T::Error> {
        let is_later = |change: &RowChange| change.position.compare(keyed_since).is_ge();
        let has_new_key = |entry: &&Entry<K>| {
            !entry.other_message_key.is_empty() && entry.change.as_ref().is_some_and(is_later)
        };
        let Some(Entry { other_message_key: key, line, .. }) = entries.iter().find(has_new_key) else {
            return Ok(());
        };

        let reason = format!(
            "the key of the source was ({}), and is ({})",
            self.target_key.join(", "),
            key.join(", ")
        );
        target.refuse(line, KeyError { reason, source_key: key.clone(), is_in_snapshot: false })
    }

    fn check_collisions<T: KeyLookup<Key = K>>(
        &mut self,
        entries: &[Entry<K>],
        floor: &crate::Version,
        target: &mut T,
    ) -> Result<(), T::Error> {
        let source_keys = entries.iter().filter_map(|entry| entry.source_key.as_ref());
        let Some((source_key, _)) = source_keys.last() else { return Ok(()) };
        let mut steps = HashMap::<&K, Steps>::new();
        let no_position = Position::default();
        let mut collisions = Vec::new();
        for entry @ Entry { change, old_key, line, .. } in entries {
            let Some(key) = &entry.key else { continue };
            let position = change.as_ref().map_or(&no_position, |change| &change.position);
            let identity = entry.source_key.as_ref().filter(|(columns, _)| columns == source_key);
            let identity = identity.and_then(|(_, identity)| identity.as_deref());
            let mut push =
                |key, kind| steps.entry(key).or_default().push(Step { kind, position, identity, line });
            let old_key = old_key.as_ref().filter(|old_key| *old_key != key);
            if let Some(old_key) = old_key {
                push(old_key, StepKind::Departure);
            }

            match change {
                None => push(key, StepKind::Tombstone),
                Some(change) if change.after.is_none() => push(key, StepKind::Departure),
                Some(_) if entry.source_key.is_none() => {}
                Some(change) if change.is_snapshot => {
                    push(key, StepKind::Snapshot);
                    if self.snapshot.0 != *position {
                        self.snapshot = (position.clone(), HashSet::new());
                    }
                    if identity.is_none() && !self.snapshot.1.insert(key.clone()) {
                        collisions.push(line);
                    }
                }
                Some(change) if change.op == Op::Insert || old_key.is_some() => push(key, StepKind::Arrival),
                Some(_) => {}
            }
        }

        let keys: Vec<K> = steps.keys().map(|key| (*key).clone()).collect();
        let mut stored = if keys.is_empty() { HashMap::new() } else { target.fetch(&keys, &[])? };
        let mut suspects = Vec::new();
        let mut suspect_lines = Vec::new();
        for (key, steps) in &steps {
            for finding in steps.check(&stored.remove(*key).unwrap_or_default(), floor) {
                match finding {
                    Finding::Collision(step) => collisions.push(step.line),
                    Finding::Suspect(step) => {
                        suspects.push((step.identity.unwrap_or_default(), Some(*key)));
                        suspect_lines.push(step.line);
                    }
                }
            }
        }

        if !suspects.is_empty() {
            let found = target.find_keys(source_key, &suspects)?;
            let found: HashSet<_> = found.iter().map(|(identity, key)| (&**identity, Some(key))).collect();
            let others = suspects.iter().zip(suspect_lines).filter(|(suspect, _)| !found.contains(*suspect));
            collisions.extend(others.map(|(_, line)| line));
        }

        let first = collisions.into_iter().min_by_key(|line| (line.input, line.number));
        let Some(line) = first else { return Ok(()) };
        let change = entries.iter().find(|entry| entry.line == *line).and_then(|entry| entry.change.as_ref());
        let is_in_snapshot = change.is_some_and(|change| change.is_snapshot);
        target.refuse(line, KeyError { is_in_snapshot, ..KeyError::collision(&self.target_key, source_key) })
    }
}

/// Sets the old key of the changes that name their old row by `columns`.
fn find_old_keys<T: KeyLookup>(
    entries: &mut [Entry<T::Key>],
    columns: &[String],
    target: &mut T,
) -> Result<(), T::Error> {
    let identities = |entry: &Entry<T::Key>| {
        let Some(RowChange { before, after, .. }) = &entry.change else { return [None, None] };
        let old_row = if entry.lookup_columns.is_empty() { None } else { before.as_ref().or(after.as_ref()) };
        [old_row, after.as_ref()].map(|row| row_identity(row?, columns))
    };
    let identities: Vec<_> = entries.iter().map(identities).collect();
    // The target is queried only for the old rows that no earlier entry has named or written.
    let mut seen = HashSet::new();
    let mut wanted = Vec::new();
    for (entry, [old, new]) in entries.iter().zip(&identities) {
        wanted.extend(old.as_deref().filter(|old| seen.insert(*old)).map(|old| (old, entry.key.as_ref())));
        seen.extend(new.as_deref());
    }

    let mut rows = HashMap::<String, Vec<T::Key>>::new();
    let mut identities_by_key = HashMap::new();
    for (identity, key) in if wanted.is_empty() { Vec::new() } else { target.find_keys(columns, &wanted)? } {
        identities_by_key.insert(key.clone(), identity.clone());
        rows.entry(identity).or_default().push(key);
    }

    // Replay the entries, so that both maps show the rows as they are when each entry is applied.
    for (entry, [old, new]) in entries.iter_mut().zip(identities) {
        if let Some(old) = old {
            let candidates = rows.entry(old.clone()).or_default();
            let index = candidates.iter().position(|key| Some(key) == entry.key.as_ref());
            if index.is_none() && candidates.len() > 1 {
                let reason =
                    format!("the change names its row as {old}, and the target has several such rows");
                target.refuse(
                    &entry.line,
                    KeyError { reason, source_key: columns.to_vec(), is_in_snapshot: false },
                )?;
            }

            entry.old_key =
                index.or((candidates.len() == 1).then_some(0)).map(|index| candidates.remove(index));
            if entry.key.is_none() {
                entry.key.clone_from(&entry.old_key);
            }
        }

        for key in entry.old_key.iter().chain(&entry.key) {
            let former_keys = identities_by_key.remove(key).and_then(|identity| rows.get_mut(&identity));
            if let Some(keys) = former_keys {
                keys.retain(|other| other != key);
            }
        }
        if let Some((new, key)) = new.zip(entry.key.as_ref()) {
            identities_by_key.insert(key.clone(), new.clone());
            rows.entry(new).or_default().push(key.clone());
        }
    }

    Ok(())
}

/// Whether a change comes from db-extract, whose snapshots have no time.
fn is_native(change: &RowChange) -> bool {
    change.has_unique_position || change.is_snapshot && !change.position.has_time()
}

fn into_owned(change: RowChange) -> RowChange<'static> {
    let owned = |text: Cow<str>| Cow::Owned(text.into_owned());

    RowChange {
        op: change.op,
        before: change.before.map(owned),
        after: change.after.map(owned),
        unchanged: change.unchanged,
        json_nulls: change.json_nulls,
        is_snapshot: change.is_snapshot,
        has_unique_position: change.has_unique_position,
        table: owned(change.table),
        position: change.position,
    }
}

//! Collects change records, and applies them to a target in batches.

use std::hash::Hash;

use foldhash::{HashSet, HashSetExt};
use message::change::{Op, Position, RowChange, Truncate};
use records::RowError;

use crate::fold::{Change, Fold, Kind, OldKeyRemoval, Outcome};
use crate::version::Age;
use crate::{Counts, Line, State, Target, Version, pair, sort};

/// The number of records and the size of their lines at which a batch is full.
const MAX_RECORDS: usize = 50_000;
const MAX_BYTES: usize = 32 << 20;

/// The number of flushes for which a change waits for its old row.
const MAX_ATTEMPTS: u32 = 16;

const LONG_VALUES_ADVICE: &str = "with REPLICA IDENTITY FULL, the source sends all columns";

/// A waiting record. The boxes keep a batch cheap to grow, sort and split.
#[derive(Debug)]
pub(crate) enum Record<K> {
    Change(Box<Change<K>>),
    Truncate(Box<Truncate>, Line),
}

/// The records that wait to be applied, and the counts of those that were.
#[derive(Debug)]
pub struct Merger<K> {
    pending: Vec<Record<K>>,
    pending_bytes: usize,
    /// The changes whose old row may still arrive by another partition.
    deferred: Vec<Box<Change<K>>>,
    /// The source tables of the pending changes.
    tables: HashSet<String>,
    /// A snapshot that this run is the first to see, unless it is the target's first.
    new_snapshot: Option<Position>,
    /// The target's key, and the position of a message that had the same one.
    pub(crate) message_key: Option<(Vec<String>, Position)>,
    counts: Vec<Counts>,
}

impl<K> Default for Merger<K> {
    fn default() -> Self {
        Self {
            pending: Vec::new(),
            pending_bytes: 0,
            deferred: Vec::new(),
            tables: HashSet::new(),
            new_snapshot: None,
            message_key: None,
            counts: Vec::new(),
        }
    }
}

impl<K: Clone + Eq + Hash> Merger<K> {
    /// Adds a change. `key` is that of the new row, or of a deleted one; `old_key` is that of `before`.
    pub fn push_change(&mut self, change: RowChange, key: K, old_key: Option<K>, line: Line) {
        if !self.tables.contains(&*change.table) {
            self.tables.insert(change.table.into_owned());
        }

        let is_unique = change.has_unique_position;
        let old_key = old_key.filter(|old_key| *old_key != key);
        let needs_delete = change.op == Op::Insert
            && old_key.is_some()
            && !change.unchanged.is_empty()
            && !change.position.has_offset();
        let change = Change {
            old_key_removal: if needs_delete { OldKeyRemoval::Unpaired } else { OldKeyRemoval::Included },
            kind: if change.is_snapshot { Kind::Snapshot } else { Kind::Log { is_unique } },
            old_key,
            key,
            op: change.op,
            deleted_row: if change.op == Op::Delete && !is_unique {
                change.before.map(Into::into)
            } else {
                None
            },
            after: change.after.map(Into::into),
            unchanged: change.unchanged,
            position: change.position,
            line,
            attempts: 0,
        };
        self.push(change);
    }

    /// Adds a tombstone, which deletes the row of its key unless a later message of its partition has written it.
    pub fn push_tombstone(&mut self, key: K, line: Line) {
        let kind = Kind::Tombstone;
        let unchanged = Vec::new();
        let position = Position::from_message(&line.text);

        self.push(Change {
            kind,
            key,
            old_key: None,
            old_key_removal: OldKeyRemoval::Included,
            op: Op::Delete,
            deleted_row: None,
            after: None,
            unchanged,
            position,
            line,
            attempts: 0,
        });
    }

    /// Adds a truncate.
    pub fn push_truncate(&mut self, truncate: Truncate, line: Line) {
        self.pending_bytes += line.text.len();
        self.pending.push(Record::Truncate(Box::new(truncate), line));
    }

    fn push(&mut self, change: Change<K>) {
        self.pending_bytes += change.line.text.len();
        self.pending.push(Record::Change(Box::new(change)));
    }

    /// Returns the counts of an input. A sink adds the records that it handles itself.
    pub fn counts(&mut self, input: usize) -> &mut Counts {
        if self.counts.len() <= input {
            self.counts.resize(input + 1, Counts::default());
        }
        &mut self.counts[input]
    }

    /// Whether the caller should flush before it adds more.
    pub fn is_full(&self) -> bool {
        self.has_reached(MAX_RECORDS, MAX_BYTES)
    }

    /// Like [`Self::is_full`], with the limits of a target for which a flush is costly.
    pub fn has_reached(&self, max_records: usize, max_bytes: usize) -> bool {
        // A delete may be the first half of Debezium's key change, which must stay together.
        let ends_in_delete =
            matches!(self.pending.last(), Some(Record::Change(change)) if change.after.is_none());
        let factor = if ends_in_delete { 2 } else { 1 };
        self.pending.len() >= max_records * factor || self.pending_bytes >= max_bytes * factor
    }

    /// Whether no record waits to be applied.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.deferred.is_empty()
    }

    /// Whether all waiting changes are later than `version`, so that no earlier version can matter to them.
    pub fn is_after(&self, version: &Version) -> bool {
        let deferred = self.deferred.iter().map(AsRef::as_ref);
        let mut changes = self.pending.iter().filter_map(Record::as_change).chain(deferred);
        changes.all(|change| change.age(version) == Age::Newer)
    }

    /// Whether changes are waiting for their old row after a flush.
    pub fn has_deferred(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Applies the pending records. With `is_last`, changes that still lack their old row are rejected.
    ///
    /// # Errors
    /// Fails if the target does.
    pub fn flush<T: Target<Key = K>>(&mut self, target: &mut T, is_last: bool) -> Result<(), T::Error> {
        if !self.pending.is_empty() {
            self.apply_pending(target)?;
        }

        let deferred_bytes: usize = self.deferred.iter().map(|change| change.line.text.len()).sum();
        let gives_up = is_last || self.deferred.len() > MAX_RECORDS || deferred_bytes > MAX_BYTES;
        for change in std::mem::take(&mut self.deferred) {
            if gives_up || change.attempts >= MAX_ATTEMPTS {
                let reason =
                    "the change omits this long value, and the target lacks the row as it was before";
                let error = RowError::field(
                    &change.unchanged[0],
                    "unchanged",
                    format!("{reason}; {LONG_VALUES_ADVICE}"),
                );
                self.reject(target, &change.line, error)?;
            } else {
                self.deferred.push(change);
            }
        }

        Ok(())
    }

    fn apply_pending<T: Target<Key = K>>(&mut self, target: &mut T) -> Result<(), T::Error> {
        let mut state = target.read_state()?;
        let is_restart = |record: &Record<K>| matches!(record, Record::Truncate(truncate, _) if state.is_from_other_log(&truncate.position));
        if let Some(index) = self.pending.iter().position(is_restart)
            && target.reset()?
        {
            state.reset();
            let deferred = self.deferred.drain(..).map(Record::Change);
            for record in deferred.chain(self.pending.drain(..index)).collect::<Vec<_>>() {
                self.counts(record.line().input).superseded += 1;
            }
        }

        for table in self.tables.drain() {
            state.record_table(&table);
        }
        if let Some((key, position)) =
            self.message_key.as_ref().filter(|(key, _)| state.keyed_since(key).is_none())
        {
            state.message_key = Some((key.clone(), position.clone()));
        }

        let mut has_new_snapshot = false;
        let records = self.take_records();
        let former_latest = state.latest.clone();
        for change in records.iter().filter_map(Record::as_change) {
            if change.kind == Kind::Snapshot && state.record_snapshot(&change.position) {
                if !has_truncate_for(&change.position, &records, &state) {
                    check_new_snapshot(target, change, &state)?;
                }
                self.new_snapshot = Some(change.position.clone());
                has_new_snapshot = true;
            } else if change.kind == (Kind::Log { is_unique: true }) {
                state.latest.advance_to(&change.position);
            }
        }

        let mut run = Run::default();
        for record in records {
            match record {
                Record::Change(change) => {
                    if !T::IS_ATOMIC && !run.can_take(&change) {
                        self.apply_changes(target, std::mem::take(&mut run).changes, &state)?;
                    }
                    run.push(change);
                }
                Record::Truncate(truncate, line) => {
                    self.apply_changes(target, std::mem::take(&mut run).changes, &state)?;
                    self.apply_truncate(target, &truncate, &line, &mut state)?;
                }
            }
        }

        self.apply_changes(target, run.changes, &state)?;
        if !has_new_snapshot {
            return Ok(());
        }

        let Some(snapshot) = self.new_snapshot.as_ref() else { return Ok(()) };
        if !former_latest.has_gtid() && snapshot.compare(&former_latest).is_lt() {
            target.warn(
                "the source's new snapshot is older than changes in the target, whose rows stay there",
                "if it comes from another server, empty the target and send it again",
            );
        }

        Ok(())
    }

    /// Returns the deferred and pending records, in the order in which they are applied.
    fn take_records(&mut self) -> Vec<Record<K>> {
        self.pending_bytes = 0;
        let mut records = std::mem::take(&mut self.pending);
        records.splice(..0, self.deferred.drain(..).map(Record::Change));

        let records = pair::merge_halves(records, |delete| self.counts(delete.input).deleted += 1);
        let is_sortable_move = |change: &&Change<K>| {
            change.moved_key().is_some() && change.old_key_removal == OldKeyRemoval::Included
        };
        let moves: Vec<_> = records.iter().filter_map(Record::as_change).filter(is_sortable_move).collect();
        if moves.is_empty() {
            return records;
        }

        // Debezium's delete of the old key would remove the row before the insert can copy from it. The insert
        // deletes it too.
        let halves: HashSet<_> =
            moves.iter().map(|change| (change.old_key.clone(), change.position.to_string())).collect();
        let mut records = sort::by_position(records);
        records.retain(|record| {
            let delete =
                record.as_change().filter(|change| change.after.is_none() && change.position.has_offset());
            let Some(delete) = delete else { return true };

            let is_half = halves.contains(&(Some(delete.key.clone()), delete.position.to_string()));
            if is_half {
                self.counts(delete.line.input).deleted += 1;
            }
            !is_half
        });
        records
    }

    fn apply_changes<T: Target<Key = K>>(
        &mut self,
        target: &mut T,
        changes: Vec<Box<Change<K>>>,
        state: &State,
    ) -> Result<(), T::Error> {
        if changes.is_empty() {
            return Ok(());
        }

        let keys = distinct(changes.iter().flat_map(|change| change.old_key.iter().chain([&change.key])));
        let base_keys = distinct(changes.iter().filter_map(|change| change.base_key()));
        let mut is_rejected = vec![false; changes.len()];

        loop {
            let blocked_keys = self.deferred.iter().map(|change| change.key.clone()).collect();
            let stored = target.fetch(&keys, &base_keys)?;
            let mut fold = Fold::new(keys.len(), stored, state, self.new_snapshot.as_ref(), blocked_keys);
            let outcomes: Vec<_> = changes.iter().map(|change| fold.apply(change)).collect();
            let writes = fold.into_writes();

            // Reject before writing. A rejection may end the run, and the next run can repeat it only if the stored
            // versions are unchanged.
            for ((change, outcome), is_rejected) in changes.iter().zip(&outcomes).zip(&mut is_rejected) {
                if let Some(error) = rejection(outcome)
                    && !*is_rejected
                {
                    self.reject(target, &change.line, error)?;
                    *is_rejected = true;
                }
            }

            if !T::CAN_CONFLICT {
                self.count_outcomes(changes, outcomes, &is_rejected);
                return target.write(writes, state).map(drop);
            }
            if target.write(writes, state)? {
                self.count_outcomes(changes, outcomes, &is_rejected);
                return Ok(());
            }
        }
    }

    /// Counts the changes, and defers those that lack their old row.
    fn count_outcomes(&mut self, changes: Vec<Box<Change<K>>>, outcomes: Vec<Outcome>, is_rejected: &[bool]) {
        for ((mut change, outcome), &is_rejected) in changes.into_iter().zip(outcomes).zip(is_rejected) {
            let counts = self.counts(change.line.input);
            match outcome {
                _ if is_rejected => {}
                Outcome::Inserted => counts.inserted += 1,
                Outcome::Updated => counts.updated += 1,
                Outcome::Deleted => counts.deleted += 1,
                Outcome::Unchanged => counts.unchanged += 1,
                Outcome::LacksBase => {
                    change.attempts += 1;
                    self.deferred.push(change);
                }
                Outcome::Superseded
                | Outcome::MissedValue(_)
                | Outcome::OtherLog
                | Outcome::LacksOtherRow => {
                    counts.superseded += 1;
                }
            }
        }
    }

    fn apply_truncate<T: Target<Key = K>>(
        &mut self,
        target: &mut T,
        truncate: &Truncate,
        line: &Line,
        state: &mut State,
    ) -> Result<(), T::Error> {
        let position = &truncate.position;
        if position.is_rewound_from(&state.latest) {
            return self.reject(target, line, other_log_error());
        }

        match state.floor.age_of_truncate(position) {
            Age::Older => self.counts(line.input).superseded += 1,
            Age::Duplicate => self.counts(line.input).unchanged += 1,
            Age::Tie | Age::Newer => {
                if let Err(reason) = state.check_truncate(truncate) {
                    let error = RowError { rule: Some("truncate"), ..RowError::whole_row(reason) };
                    return self.reject(target, line, error);
                }

                state.record_truncate(position);
                target.truncate(position, state)?;
                self.counts(line.input).deleted += 1;

                for change in std::mem::take(&mut self.deferred) {
                    if change.position.compare(position).is_le() {
                        self.counts(change.line.input).superseded += 1;
                    } else {
                        self.deferred.push(change);
                    }
                }
            }
        }

        Ok(())
    }

    fn reject<T: Target>(&mut self, target: &mut T, line: &Line, error: RowError) -> Result<(), T::Error> {
        self.counts(line.input).rejected += 1;
        target.reject(line, error)
    }
}

impl<K> Record<K> {
    fn line(&self) -> &Line {
        match self {
            Self::Change(change) => &change.line,
            Self::Truncate(_, line) => line,
        }
    }

    pub(crate) fn as_change(&self) -> Option<&Change<K>> {
        if let Self::Change(change) = self { Some(change) } else { None }
    }
}

/// Whether a truncate among these records removes the rows of all snapshots before this one.
fn has_truncate_for<K>(snapshot: &Position, records: &[Record<K>], state: &State) -> bool {
    records.iter().any(|record| {
        let Record::Truncate(truncate, _) = record else { return false };
        let mut truncated = state.clone();
        truncated.record_truncate(&truncate.position);
        truncated.has_truncated_before(snapshot)
    })
}

/// Refuses the first row of a further snapshot, unless a truncate has removed the earlier rows. The snapshot does not
/// name the rows that were deleted before it. They cannot be inferred either: Debezium may snapshot a part of a table.
fn check_new_snapshot<T: Target>(
    target: &mut T,
    row: &Change<T::Key>,
    state: &State,
) -> Result<(), T::Error> {
    if state.has_truncated_before(&row.position) {
        return Ok(());
    }

    let reason =
        "the source has started another snapshot, which does not name the rows that were deleted before it";
    if row.position.has_time() {
        return target.check_gap(reason, "if Debezium reads the whole table, empty the target first");
    }

    // In a topic, the truncate of db-extract may still arrive by another partition.
    let hint = "db-extract --resnapshot replaces all rows";
    if Position::from_message(&row.line.text).is_message_offset() {
        target.warn(reason, hint);
        return Ok(());
    }
    target.check_gap(reason, hint)
}

fn rejection(outcome: &Outcome) -> Option<RowError> {
    match outcome {
        Outcome::MissedValue(column) => {
            let reason = "a later change that omits this value came first, by another partition, and kept an older one";
            Some(RowError::field(column, "unchanged", format!("{reason}; {LONG_VALUES_ADVICE}")))
        }
        Outcome::OtherLog => Some(other_log_error()),
        Outcome::LacksOtherRow => Some(RowError::whole_row(
            "a transaction gave this key two rows, and the one that stays is overwritten in the target; \
            reject this delete, then update that row in the source",
        )),
        _ => None,
    }
}

fn other_log_error() -> RowError {
    let reason = "this is new, but has a lower position than the target, so it comes from another server's log; \
        empty the target first";
    RowError { rule: Some("version"), ..RowError::whole_row(reason) }
}

fn distinct<'a, K: Clone + Eq + Hash + 'a>(keys: impl Iterator<Item = &'a K>) -> Vec<K> {
    let mut seen = HashSet::new();
    keys.filter(|key| seen.insert(*key)).cloned().collect()
}

/// Changes that are written together.
struct Run<K> {
    changes: Vec<Box<Change<K>>>,
    /// The old and the new keys of the changes that take columns along.
    moved_from: HashSet<K>,
    moved_to: HashSet<K>,
}

impl<K> Default for Run<K> {
    fn default() -> Self {
        Self { changes: Vec::new(), moved_from: HashSet::new(), moved_to: HashSet::new() }
    }
}

impl<K: Clone + Eq + Hash> Run<K> {
    /// Whether all new keys can still be written before all old keys, so that a crash loses no value.
    fn can_take(&self, change: &Change<K>) -> bool {
        change
            .moved_key()
            .is_none_or(|old| !self.moved_to.contains(old) && !self.moved_from.contains(&change.key))
    }

    fn push(&mut self, change: Box<Change<K>>) {
        if let Some(old_key) = change.moved_key() {
            self.moved_from.insert(old_key.clone());
            self.moved_to.insert(change.key.clone());
        }
        self.changes.push(change);
    }
}

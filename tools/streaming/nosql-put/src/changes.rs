//! Applies change records to a store.
//!
//! An item that comes from a change record has the change's position, and its version only counts the writes to
//! its key. Each write has the version that was read plus one, so the store's own condition turns it into a
//! compare-and-set.

mod stamped;

use std::collections::HashMap;

use change_merge::{KeyError, KeyLookup, Line, State, Stored, Target, Version, Write, copy_columns};
use cli::{BatchId, Error, skips_change};
use fault::FaultKind;
use message::change::Position;
use records::RowError;

pub(crate) use self::stamped::StampedItem;
use crate::flattened::Partitions;
use crate::item::{Item, ItemParser, Key, RowKey};
use crate::numbers::NumberQuoter;
use crate::rejects::Rejects;
use crate::source_key;
use crate::store::{Found, PutOutcomes, ScanCursor, Store};
use crate::tracking::{Place, Stamp, Tracking};

/// The number of writes in a row that may lose against another writer.
const MAX_CONFLICTS: u32 = 100;

/// Checks that the key and the row of a change are valid for the store. Returns the row if numbers had to be quoted.
pub(crate) fn validate(
    key: &RowKey,
    row: Option<&str>,
    parser: &ItemParser,
    store: &dyn Store,
    quoter: &mut NumberQuoter,
) -> Result<Option<String>, RowError> {
    if key.pk.text() == Key::State.text() {
        return Err(RowError::field(parser.pk_path(), "key", "this key is reserved"));
    }
    let mut item = Item::from_change(key.clone(), 0, String::new(), row, None);
    quoter.validate(store, &mut item)?;
    let new_row = item.row.filter(|new_row| Some(new_row.len()) != row.map(str::len));
    Ok(new_row.and_then(|row| String::from_utf8(row.into()).ok()))
}

pub(crate) fn tombstone_key(key: &str, parser: &ItemParser) -> Result<RowKey, RowError> {
    let mut key = parser.parse_message_key(key.as_bytes())?;
    if let Key::Ambiguous(text) = key.pk {
        key.pk = Key::Number(text);
    }
    Ok(key)
}

/// What a table stores besides its rows.
pub(crate) enum StoredState {
    None,
    /// The state of change records.
    Changes,
    Tracked(Box<Tracked>),
}

/// The state of a table whose items have stamps, during a run.
pub(crate) struct Tracked {
    pub(crate) state: Tracking,
    /// The state as the store has it, and the version of its item.
    stored: Option<Tracking>,
    item_version: u64,
    /// The stamp of the last message. The pending changes belong to its snapshot.
    pub(crate) current: Stamp,
}

impl Tracked {
    /// Starts to track a table, whose items without a stamp came from `unstamped_topic`.
    pub(crate) fn start(
        store: &mut dyn Store,
        parser: &ItemParser,
        unstamped_topic: Option<String>,
    ) -> cli::Result<Self> {
        let found = store.fetch(&[parser.state_key()], false)?.pop().flatten().unwrap_or_default();
        if let Some(tracked) = Self::parse(&found, store.context())? {
            return Ok(tracked);
        }

        let state = Tracking::new(found.position, unstamped_topic);
        Ok(Self { state, stored: None, item_version: found.version.unwrap_or(0), current: Stamp::default() })
    }

    fn parse(found: &Found, context: &str) -> cli::Result<Option<Self>> {
        let Some(json) = &found.position else { return Ok(None) };
        let state = Tracking::from_json(json).map_err(|error| Error::invalid(context, error))?;

        let item_version = found.version.unwrap_or(0);
        Ok(state.map(|state| Self {
            stored: Some(state.clone()),
            state,
            item_version,
            current: Stamp::default(),
        }))
    }
}

pub(crate) fn stored_state(store: &mut dyn Store, parser: &ItemParser) -> cli::Result<StoredState> {
    let found = match store.fetch(&[parser.state_key()], false) {
        Ok(mut found) => found.pop().flatten(),
        Err(error) if error.kind() == FaultKind::Unavailable => return Err(error),
        // A user who writes only plain rows may lack the permission to read.
        Err(_) => None,
    };

    let Some(found) = found else { return Ok(StoredState::None) };
    let tracked = Tracked::parse(&found, store.context())?;
    Ok(tracked.map_or(StoredState::Changes, |tracked| StoredState::Tracked(Box::new(tracked))))
}

/// Returns the position with which a stored row is deleted; `None` if it stays.
type Deletion<'f> = &'f dyn Fn(&StoreTarget, &Found) -> cli::Result<Option<String>>;

pub(crate) struct StoreTarget<'a> {
    store: &'a mut dyn Store,
    rejects: &'a mut Rejects,
    parser: &'a ItemParser,
    partitions: &'a Partitions,
    tracked: Option<&'a mut Tracked>,
    state_key: RowKey,
    /// The stored state and its item's version.
    state: Option<(State, u64)>,
    /// The items of the last fetch, with the rows of the base keys.
    found: HashMap<RowKey, Found>,
    conflict_count: u32,
    /// The number of applied changes whose rows the server then refused.
    pub(crate) refused_count: u64,
}

impl<'a> StoreTarget<'a> {
    pub(crate) fn new(
        store: &'a mut dyn Store,
        rejects: &'a mut Rejects,
        parser: &'a ItemParser,
        partitions: &'a Partitions,
        tracked: Option<&'a mut Tracked>,
    ) -> Self {
        let state_key = parser.state_key();
        Self {
            store,
            rejects,
            parser,
            partitions,
            tracked,
            state_key,
            state: None,
            found: HashMap::new(),
            conflict_count: 0,
            refused_count: 0,
        }
    }

    /// Fails if the store lacks batches before this one. A table that has rows or a state, but no batch of the
    /// stream, was filled by an earlier release or in another way.
    pub(crate) fn check_batch(&mut self, batch: &BatchId) -> cli::Result<()> {
        let state = self.read_log(&Stamp::default())?;
        let has_state =
            self.tracked.as_ref().map_or(self.state.is_some(), |tracked| tracked.item_version > 0);
        let held_number = match state.last_batch(&batch.stream) {
            Some(number) => number,
            None if batch.previous_number() == 0 || has_state => return Ok(()),
            None => match source_key::any_row(self.store, self.parser) {
                Ok(None) => 0,
                Err(error) if error.kind() == FaultKind::Unavailable => return Err(error),
                // The user may lack the permission to list keys.
                _ => return Ok(()),
            },
        };
        batch.check_follows(held_number, self.store.context())
    }

    /// Stores that a batch was applied. `is_checked` tells that the store is known to have the batches before it.
    /// Otherwise the number is not stored if it would hide a gap before it.
    pub(crate) fn record_batch(&mut self, batch: &BatchId, is_checked: bool) -> cli::Result<()> {
        loop {
            let mut state = self.read_log(&Stamp::default())?;
            let held_number = state.last_batch(&batch.stream).unwrap_or(0);
            let would_hide_gap = !is_checked && held_number < batch.previous_number();
            if held_number >= batch.number || would_hide_gap {
                return Ok(());
            }

            state.record_batch(&batch.stream, batch.number);
            if let Some(tracked) = &mut self.tracked {
                tracked.state.set_log(&Stamp::default(), &state);
                return self.save_tracking();
            }
            if self.try_write_state(&state)? {
                return Ok(());
            }
        }
    }

    fn read(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<()> {
        for keys in keys.chunks(self.store.batch_size()) {
            let found = keys.iter().zip(self.store.fetch(keys, with_rows)?);
            self.found.extend(found.filter_map(|(key, found)| Some((key.clone(), found?))));
        }
        Ok(())
    }

    /// Reads the state of the change records that follow the snapshot of `stamp`; the default stamp selects those
    /// without marks. For a table without stamps, the state comes from the store, and is cached in `self.state`.
    fn read_log(&mut self, stamp: &Stamp) -> cli::Result<State> {
        if let Some(tracked) = &self.tracked {
            let state =
                tracked.state.log(stamp).map_err(|error| Error::invalid(self.store.context(), error))?;
            return Ok(state.unwrap_or_default());
        }

        let found = self.store.fetch(std::slice::from_ref(&self.state_key), false)?.pop().flatten();
        let Some(Found { version, position, .. }) = found else { return Ok(State::default()) };
        let state = State::from_json(&position.unwrap_or_default());
        let state = state.map_err(|error| Error::invalid(self.store.context(), error))?;
        self.state = Some((state.clone(), version.unwrap_or(0)));
        Ok(state)
    }

    /// Returns the version with which the pending changes are compared. It is `None` if the item belongs to a later
    /// snapshot than they do, and so must not be overwritten. It is the default, which every change replaces, if the
    /// item has no version, or if it comes from another snapshot or a void message.
    fn version(&self, found: &Found) -> cli::Result<Option<Version>> {
        let (stamp, log) = Stamp::split(found.position.as_deref().unwrap_or_default());
        if let Some(Tracked { state, current, .. }) = self.tracked.as_deref() {
            let snapshot = stamp.as_ref().map_or(0, |stamp| stamp.snapshot);
            if snapshot > current.snapshot && stamp.as_ref().is_some_and(|stamp| stamp.topic == current.topic)
            {
                return Ok(None);
            }
            if snapshot != current.snapshot || stamp.is_some_and(|stamp| state.place(&stamp) == Place::Void) {
                return Ok(Some(Version::default()));
            }
        }

        let version = if log.is_empty() { Ok(Version::default()) } else { log.parse() };
        version
            .map(Some)
            .map_err(|()| Error::invalid(self.store.context(), change_merge::StateError::Damaged))
    }

    /// Returns the position to store with an item that a change writes. `line` is `None` if a truncate deletes the
    /// item.
    fn position(&self, version: &Version, line: Option<&Line>) -> String {
        let Some(Tracked { current, .. }) = self.tracked.as_deref() else { return version.to_string() };

        let message = line.and_then(|line| message::read(&line.text).ok());
        let stamp = match message.as_ref().and_then(Stamp::from_message) {
            Some(stamp) => Stamp { snapshot: current.snapshot, ..stamp },
            None => Stamp { partition: Stamp::NO_PARTITION, ..current.clone() },
        };
        stamp.position(version)
    }

    fn foreign(&self, key: &RowKey) -> Error {
        Error::invalid(
            self.store.context(),
            format!("foreign: {} was not written by nosql-put", key.pk.text()),
        )
    }

    /// Writes items and waits for their confirmation. Returns false if another writer was faster.
    fn put(&mut self, items: Vec<Item>) -> cli::Result<bool> {
        let mut items = items.into_iter().peekable();
        let mut outcomes = PutOutcomes::default();
        while items.peek().is_some() {
            let mut batch = Vec::new();
            let mut bytes = 0;
            while let Some(item) = items.next_if(|_| !self.store.is_batch_full(batch.len(), bytes)) {
                bytes += item.row.as_ref().map_or(0, |row| row.len());
                batch.push(item);
            }
            self.store.put(batch, &mut outcomes)?;
        }

        self.store.flush(&mut outcomes)?;
        for (item, error) in outcomes.rejected {
            if item.message.is_none() {
                let reason = format!("the store refuses the mark of a deleted row: {}", error.message);
                return Err(Error::invalid(self.store.context(), reason));
            }
            self.refused_count += 1;
            self.rejects.reject_item(&item, error)?;
        }

        let has_conflict = outcomes.unchanged + outcomes.stale > 0;
        self.conflict_count += u32::from(has_conflict);
        if self.conflict_count > MAX_CONFLICTS {
            return Err(Error::unavailable(
                self.store.context(),
                "locked: another run keeps writing the same keys",
            ));
        }
        Ok(!has_conflict)
    }

    /// Replaces the state that was read. Returns false if another writer was faster.
    fn try_write_state(&mut self, state: &State) -> cli::Result<bool> {
        let version = self.state.as_ref().map_or(0, |(_, version)| *version) + 1;
        let is_written =
            self.put(vec![Item::from_change(self.state_key.clone(), version, state.to_json(), None, None)])?;
        if is_written {
            self.state = Some((state.clone(), version));
        }
        Ok(is_written)
    }

    /// Stores the state. If another writer is faster, the write is repeated as long as the stored state is equivalent
    /// to the one that this run had read.
    fn write_state(&mut self, state: &State) -> cli::Result<()> {
        if let Some(Tracked { state: tracking, current, .. }) = self.tracked.as_deref_mut() {
            tracking.set_log(current, state);
            tracking.has_unmarked_changes |= current.snapshot == 0;
            return self.save_tracking();
        }

        while self.state.as_ref().is_none_or(|(stored, _)| stored != state) && !self.try_write_state(state)? {
            let expected = self.state.as_ref().map_or_default(|(stored, _)| stored.clone());
            let found = self.read_state()?;
            if found.is_equivalent(state) {
                break;
            } else if !found.is_equivalent(&expected) {
                let reason = "locked: another run has applied a truncate or a snapshot to this table";
                return Err(Error::unavailable(self.store.context(), reason));
            }
        }

        Ok(())
    }

    fn next_version(&self, key: &RowKey) -> u64 {
        self.found.get(key).and_then(|found| found.version).unwrap_or(0).saturating_add(1)
    }

    /// Reads all keys of the table, and deletes some rows. Returns their number.
    fn delete_rows(&mut self, deletion: Deletion) -> cli::Result<u64> {
        let mut total = 0;

        // A scan may miss a key that moves to another node, so it is repeated until it finds nothing.
        loop {
            let mut count = 0;
            let mut cursor = ScanCursor::default();
            while let Some(keys) = self.store.scan(&mut cursor, self.state_key.sk.is_some())? {
                count += self.delete_page(&keys, deletion)?;
            }

            if count == 0 {
                return Ok(total);
            }
            total += count;
        }
    }

    /// Items without a version are those of another program, and stay.
    fn delete_page(&mut self, keys: &[RowKey], deletion: Deletion) -> cli::Result<u64> {
        self.found.clear();
        self.read(keys, false)?;

        let mut tombstones = Vec::new();
        for (key, found) in
            self.found.iter().filter(|(_, found)| found.version.is_some() && !found.is_deleted)
        {
            if let Some(position) = deletion(self, found)? {
                tombstones.push(Item::from_change(key.clone(), self.next_version(key), position, None, None));
            }
        }

        let count = tombstones.len() as u64;
        self.put(tombstones).map(|_| count)
    }
}

impl Target for StoreTarget<'_> {
    type Key = RowKey;
    type Error = Error;
    const IS_ATOMIC: bool = false;

    fn read_state(&mut self) -> cli::Result<State> {
        let current = self.tracked.as_ref().map_or_default(|tracked| tracked.current.clone());
        self.read_log(&current)
    }

    fn fetch(&mut self, keys: &[RowKey], base_keys: &[RowKey]) -> cli::Result<HashMap<RowKey, Stored>> {
        self.found.clear();
        self.read(base_keys, true)?;
        let other_keys: Vec<_> = keys.iter().filter(|key| !self.found.contains_key(key)).cloned().collect();
        self.read(&other_keys, false)?;

        let stored = |(key, found): (&RowKey, &Found)| {
            let item_version = found.version.ok_or_else(|| self.foreign(key))?;
            let Some(version) = self.version(found)? else {
                // No change is written over a later snapshot, so none waits for its row.
                return Ok((key.clone(), Stored { version: Version::default(), has_row: true }));
            };

            // An item that was written as a plain row has no position. Its version is the offset of its message.
            let has_marks = self.tracked.as_ref().is_some_and(|tracked| tracked.current.snapshot > 0);
            let is_plain =
                !has_marks && Stamp::split(found.position.as_deref().unwrap_or_default()).1.is_empty();
            let plain_version = if is_plain { self.partitions.version(key, item_version) } else { None };
            Ok((
                key.clone(),
                Stored { version: plain_version.unwrap_or(version), has_row: !found.is_deleted },
            ))
        };
        self.found.iter().map(stored).collect()
    }

    fn write(&mut self, writes: Vec<Write<RowKey>>, state: &State) -> cli::Result<bool> {
        self.write_state(state)?;
        let mut first_items = Vec::new();
        let mut moved_items = Vec::new();
        for Write { key, version, mut row, is_moved, line } in writes {
            if let Some(found) = self.found.get(&key)
                && self.version(found)?.is_none()
            {
                continue;
            }
            if let Some(row) = &mut row
                && let Some((base_key, columns)) = row.base.take()
            {
                let base_row = self.found.get(&base_key).and_then(|found| found.row.as_deref());
                row.json = copy_columns(&row.json, base_row.unwrap_or_default(), &columns).into();
            }

            let next_version = self.next_version(&key);
            let row = row.as_ref().map(|row| &*row.json);
            let item =
                Item::from_change(key, next_version, self.position(&version, Some(&line)), row, Some(&line));
            if is_moved {
                moved_items.push(item);
            } else {
                first_items.push(item);
            }
        }

        // Deletes are written before rows, and moved rows last. A crash in between then never leaves a row of the
        // source under two keys, where a lookup by its key at the source would find both.
        first_items.sort_by_key(|item| item.row.is_some());
        Ok(self.put(first_items)? && self.put(moved_items)?)
    }

    fn truncate(&mut self, position: &Position, state: &State) -> cli::Result<()> {
        self.delete_rows(&|target, found| {
            let (stamp, _) = Stamp::split(found.position.as_deref().unwrap_or_default());
            let own_topic = target.tracked.as_ref().map(|tracked| &tracked.current.topic);
            if stamp.is_some_and(|stamp| Some(&stamp.topic) != own_topic) {
                return Ok(None);
            }

            let version = target.version(found)?.filter(|version| version.is_truncated_by(position));
            Ok(version.map(|version| target.position(&version.truncated(position), None)))
        })?;
        self.write_state(state)
    }

    fn reject(&mut self, line: &Line, error: RowError) -> cli::Result<()> {
        let location = format!("{} line {}", self.rejects.context, line.number);
        // The change omits unchanged columns, and the row that has them may be in a batch that the store lacks.
        let is_in_gap = !self.rejects.is_enabled() && error.rule == Some("unchanged");
        if is_in_gap && skips_change(&location, &error.message, self.rejects.count == 0) {
            self.rejects.count += 1;
            return Ok(());
        }
        self.rejects.reject(line.number, &line.text, line.text.len() as u64, error)
    }

    fn check_gap(&mut self, reason: &str, hint: &str) -> cli::Result<()> {
        cli::check_gap(&self.rejects.context, reason, hint)
    }

    fn warn(&mut self, message: &str, hint: &str) {
        cli::warn_with_hint(message, hint);
    }
}

impl KeyLookup for StoreTarget<'_> {
    fn find_keys(
        &mut self,
        columns: &[String],
        identities: &[(&str, Option<&RowKey>)],
    ) -> cli::Result<Vec<(String, RowKey)>> {
        source_key::find_keys(self.store, self.parser, columns, identities)
    }

    fn refuse(&mut self, line: &Line, error: KeyError) -> cli::Result<()> {
        let context = format!("{} line {}", self.rejects.context, line.number);
        if error.blocks_snapshot() && skips_change(&context, &error, true) {
            return Ok(());
        }
        Err(source_key::key_error(context, &error))
    }
}

//! Writes the items of a table whose rows have stamps, and removes the keys that a snapshot lacks.

use std::collections::{HashMap, HashSet};

use cli::Error;
use records::RowError;

use super::{StoreTarget, Tracked};
use crate::item::{Item, RowKey};
use crate::store::{Found, PutOutcomes, find_ties};
use crate::tracking::{Candidate, Stamp, Verdict};

/// An item that waits for the comparison with the stored one.
#[derive(Clone, Debug)]
pub(crate) struct StampedItem {
    pub(crate) item: Item,
    pub(crate) candidate: Candidate,
    /// The version of its change record; empty for a plain row.
    pub(crate) log: String,
    /// Whether this is the copy of a tombstone whose key, such as `5`, is read as text instead of as a number. The copy
    /// is written only if the store has a row under that text, and is not counted.
    pub(crate) is_alias: bool,
}

/// The decisions about a batch.
#[derive(Default)]
struct Round<'a> {
    writes: HashMap<RowKey, Item>,
    conflicts: Vec<(&'a Item, &'static str)>,
    outcomes: PutOutcomes,
}

impl StoreTarget<'_> {
    fn tracked(&mut self) -> &mut Tracked {
        self.tracked.as_deref_mut().expect("only a tracked table has stamps")
    }

    /// Stores the table's state, if it has changed.
    pub(crate) fn save_tracking(&mut self) -> cli::Result<()> {
        let tracked = self.tracked();
        if tracked.stored.as_ref() == Some(&tracked.state) {
            return Ok(());
        }

        let state = tracked.state.clone();
        let version = tracked.item_version + 1;
        let item = Item::from_change(self.state_key.clone(), version, state.to_json(), None, None);
        if !self.put(vec![item])? {
            return Err(Error::unavailable(
                self.store.context(),
                "locked: another run is writing to this table",
            ));
        }

        let tracked = self.tracked();
        tracked.stored = Some(state);
        tracked.item_version = version;
        Ok(())
    }

    /// Writes the items that are newer than the stored ones, and rejects those that cannot be compared.
    pub(crate) fn write_stamped(&mut self, items: &[StampedItem]) -> cli::Result<PutOutcomes> {
        self.save_tracking()?;
        let keys: HashSet<_> = items.iter().map(|stamped| stamped.item.key()).collect();
        let keys = Vec::from_iter(keys);

        loop {
            self.found.clear();
            self.read(&keys, false)?;

            let mut round = Round::default();
            for stamped in items {
                self.decide(stamped, &mut round)?;
            }

            let mut writes: Vec<_> = round.writes.into_values().collect();
            writes.sort_by_key(|item| item.line_number);
            if self.put(writes)? {
                for (item, reason) in round.conflicts {
                    self.rejects
                        .reject_item(item, RowError::field(self.parser.pk_path(), "version", reason))?;
                }
                return Ok(round.outcomes);
            }
        }
    }

    /// Compares an item with the stored one, or with an earlier one of its round.
    fn decide<'i>(&mut self, stamped: &'i StampedItem, round: &mut Round<'i>) -> cli::Result<()> {
        let StampedItem { item, candidate, log, is_alias } = stamped;
        let key = item.key();
        let stored = self.found.get(&key).cloned();
        if stored.as_ref().is_some_and(|stored| stored.version.is_none()) {
            return Err(self.foreign(&key));
        }
        if *is_alias && stored.as_ref().is_none_or(|stored| stored.is_deleted) {
            return Ok(());
        }

        let mut ignored = PutOutcomes::default();
        let outcomes = if *is_alias { &mut ignored } else { &mut round.outcomes };
        let is_deleted_again = item.row.is_none() && stored.as_ref().is_some_and(|stored| stored.is_deleted);
        match stored.map_or(Verdict::Newer, |stored| self.tracked().state.verdict(candidate, &stored)) {
            Verdict::Newer => {}
            Verdict::Older => {
                outcomes.stale += 1;
                return Ok(());
            }
            Verdict::Conflict(reason) if !is_deleted_again => {
                round.conflicts.push((item, reason));
                return Ok(());
            }
            Verdict::ConflictUnlessEqual(reason)
                if !find_ties(self.store, std::slice::from_ref(item))?.is_empty() =>
            {
                round.conflicts.push((item, reason));
                return Ok(());
            }
            Verdict::Repeated | Verdict::Conflict(_) | Verdict::ConflictUnlessEqual(_) => {
                outcomes.unchanged += 1;
                return Ok(());
            }
        }

        outcomes.count_put(item);

        // Without marks, the version stays that of the row as far as it can, so that a run without stamps can go on.
        let least_version = if candidate.stamp.snapshot == 0 { item.version } else { 0 };
        let version = self.next_version(&key).max(least_version);
        let position = Some(candidate.stamp.position(log));

        let found =
            self.found.entry(key.clone()).or_insert_with(|| Found { version: Some(0), ..Found::default() });
        found.position.clone_from(&position);
        found.is_deleted = item.row.is_none();
        round.writes.insert(key, Item { version, position, ..item.clone() });
        Ok(())
    }

    /// Deletes the rows that a complete snapshot lacks, and returns their number. `whole` is the stamp of one of its
    /// messages.
    pub(crate) fn sweep(&mut self, whole: &Stamp, keeps_unstamped: bool) -> cli::Result<u64> {
        let state = self.tracked().state.clone();
        let position = Stamp { partition: Stamp::NO_PARTITION, version: None, ..whole.clone() }.position("");

        self.delete_rows(&|_, found| {
            let (stamp, _) = Stamp::split(found.position.as_deref().unwrap_or_default());
            let is_lacking = stamp.map_or(!keeps_unstamped, |stamp| state.is_lacking(whole, &stamp));
            Ok(if is_lacking { Some(position.clone()) } else { None })
        })
    }
}

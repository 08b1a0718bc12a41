//! The interface of a key-value store, and the deduplication of batches by key.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use records::RowError;

use crate::item::{Item, RowKey};

/// The size at which a batch is sent, even if it has fewer items than the store's batch size.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// The outcomes of the items that were sent to a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PutOutcomes {
    pub(crate) written: u64,
    pub(crate) deleted: u64,
    /// The number of items whose version the store already has.
    pub(crate) unchanged: u64,
    /// The number of `unchanged` items whose row differs from the one that was kept.
    pub(crate) tied: u64,
    /// The number of items for which the store has a newer version.
    pub(crate) stale: u64,
    /// The items that the store cannot accept, each with the reason.
    pub(crate) rejected: Vec<(Item, RowError)>,
}

impl PutOutcomes {
    /// Counts an item as written or deleted.
    pub(crate) fn count_put(&mut self, item: &Item) {
        if item.row.is_some() { self.written += 1 } else { self.deleted += 1 }
    }

    /// Moves all outcomes of `other` here.
    pub(crate) fn absorb(&mut self, other: &mut Self) {
        let Self { written, deleted, unchanged, tied, stale, rejected } = std::mem::take(other);
        self.written += written;
        self.deleted += deleted;
        self.unchanged += unchanged;
        self.tied += tied;
        self.stale += stale;
        self.rejected.extend(rejected);
    }
}

/// A stored item.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// `None` if another program wrote the item.
    pub(crate) version: Option<u64>,
    pub(crate) position: Option<String>,
    pub(crate) is_deleted: bool,
    /// The row as JSON, if it was requested. It may have the store's own fields too.
    pub(crate) row: Option<String>,
}

/// The progress of listing a table's keys, which a store may divide into parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScanCursor {
    pub(crate) part: usize,
    /// The store's own cursor in the current part; `None` at its start.
    pub(crate) token: Option<String>,
}

impl ScanCursor {
    /// Continues at `token`, or with the next part if there is none.
    pub(crate) fn advance(&mut self, token: Option<String>) {
        self.part += usize::from(token.is_none());
        self.token = token;
    }
}

/// A key-value store that keeps the newest version of each key.
pub(crate) trait Store {
    /// Returns the prefix of error messages.
    fn context(&self) -> &str;

    /// Checks an item against the store's limits, without a request.
    fn validate(&self, _: &Item) -> Result<(), RowError> {
        Ok(())
    }

    fn batch_size(&self) -> usize;

    fn is_batch_full(&self, item_count: usize, bytes: usize) -> bool {
        item_count >= self.batch_size() || bytes >= MAX_BATCH_BYTES
    }

    /// Reads the items of at most a batch of keys, in their order. All writes must be flushed.
    fn fetch(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<Vec<Option<Found>>>;

    /// Returns the next keys of the table, or `None` at the end. Keys of deleted rows may be left out.
    fn scan(&mut self, cursor: &mut ScanCursor, has_sk: bool) -> cli::Result<Option<Vec<RowKey>>>;

    /// Writes a batch in order. Its outcomes may be recorded by a later call.
    fn put(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()>;

    /// Waits until all writes are confirmed.
    fn flush(&mut self, _: &mut PutOutcomes) -> cli::Result<()> {
        Ok(())
    }
}

/// Returns the items for which the store has another row of the same version. A store only counts such ties, so they
/// are found by writing the items again, in ever smaller halves. That changes nothing, provided that the store already
/// has each item or a newer one.
pub(crate) fn find_ties<'a>(store: &mut dyn Store, items: &'a [Item]) -> cli::Result<Vec<&'a Item>> {
    let mut outcomes = PutOutcomes::default();
    for batch in items.chunks(store.batch_size()) {
        store.put(batch.to_vec(), &mut outcomes)?;
    }

    store.flush(&mut outcomes)?;

    if outcomes.tied == 0 {
        return Ok(Vec::new());
    }
    if let [item] = items {
        Ok(vec![item])
    } else {
        let (first, second) = items.split_at(items.len() / 2);
        Ok([find_ties(store, first)?, find_ties(store, second)?].concat())
    }
}

/// Writes only the newest item of each key, for stores in which a conditional write is expensive. If the
/// store rejects that item, the next newest is tried.
pub(crate) fn put_newest_first(
    items: Vec<Item>,
    outcomes: &mut PutOutcomes,
    put: &mut dyn FnMut(Vec<Item>, &mut PutOutcomes) -> cli::Result<()>,
) -> cli::Result<()> {
    let (newest_items, mut superseded_items) = split_newest(items);
    put(newest_items, outcomes)?;
    let rejected_keys: Vec<_> = outcomes.rejected.iter().map(|(item, _)| (&item.pk, &item.sk)).collect();
    let retry_items =
        superseded_items.extract_if(.., |(item, _)| rejected_keys.contains(&(&item.pk, &item.sk)));
    let retry_items: Vec<_> = retry_items.map(|(item, _)| item).collect();

    for (_, standing) in superseded_items {
        outcomes.stale += u64::from(standing == Standing::Older);
        outcomes.unchanged += u64::from(standing != Standing::Older);
        outcomes.tied += u64::from(standing == Standing::Tied);
    }
    if retry_items.is_empty() { Ok(()) } else { put_newest_first(retry_items, outcomes, put) }
}

/// The relation of an item to the newest of its key so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    Older,
    Equal,
    /// It has the same version, but another row.
    Tied,
}

/// Splits items into the newest of each key and the others.
fn split_newest(items: Vec<Item>) -> (Vec<Item>, Vec<(Item, Standing)>) {
    let mut newest_by_key: BTreeMap<_, Item> = BTreeMap::new();
    let mut superseded_items = Vec::new();
    for item in items {
        match newest_by_key.entry((item.pk.clone(), item.sk.clone())) {
            Entry::Vacant(entry) => _ = entry.insert(item),
            Entry::Occupied(mut entry) if entry.get().version < item.version => {
                superseded_items.push((entry.insert(item), Standing::Older));
            }
            Entry::Occupied(entry) => {
                let standing = match entry.get() {
                    newest if newest.version != item.version => Standing::Older,
                    newest if newest.row == item.row => Standing::Equal,
                    _ => Standing::Tied,
                };
                superseded_items.push((item, standing));
            }
        }
    }

    (newest_by_key.into_values().collect(), superseded_items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::item::Key;

    #[test]
    fn keeps_the_newest_item_per_key_and_the_first_on_a_tie() {
        let item = |line, pk: &str, version| Item {
            line_number: line,
            pk: Key::Text(pk.into()),
            sk: None,
            version,
            row: None,
            message: None,
            position: None,
        };

        let (newest_items, superseded_items) = split_newest(vec![
            item(1, "a", 1),
            item(2, "b", 5),
            item(3, "a", 3),
            item(4, "a", 3),
            item(5, "b", 4),
        ]);
        assert_eq!(newest_items.iter().map(|item| item.line_number).collect::<Vec<_>>(), [3, 2]);

        assert_eq!(
            superseded_items.iter().map(|(item, standing)| (item.line_number, *standing)).collect::<Vec<_>>(),
            [(1, Standing::Older), (4, Standing::Equal), (5, Standing::Older)]
        );
    }
}

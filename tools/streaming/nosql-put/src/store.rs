//! What every store does.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use records::RowError;

use crate::item::Item;

/// What became of items.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) put: u64,
    pub(crate) deleted: u64,
    /// The store has this version already.
    pub(crate) same: u64,
    /// The store has a newer one.
    pub(crate) older: u64,
    /// Those the store will never take.
    pub(crate) refused: Vec<(Item, RowError)>,
}

/// A store of keys.
pub(crate) trait Store {
    /// Whether an item could go in at all.
    fn check(&self, _: &Item) -> Result<(), RowError> {
        Ok(())
    }

    /// How many items go in at a time.
    fn batch(&self) -> usize;

    /// Puts items, in their order; their tally may come later.
    fn put(&mut self, items: Vec<Item>, tally: &mut Tally) -> cli::Result<()>;

    /// Waits until all is put.
    fn finish(&mut self, _: &mut Tally) -> cli::Result<()> {
        Ok(())
    }
}

/// Puts items into a store that looks before it puts, which costs: of the same key only the newest
/// is tried, and the others if the store will not have that.
pub(crate) fn newest_first(
    items: Vec<Item>,
    tally: &mut Tally,
    put: &mut dyn FnMut(Vec<Item>, &mut Tally) -> cli::Result<()>,
) -> cli::Result<()> {
    let (newest, mut beaten) = newest(items);
    put(newest, tally)?;
    let refused: Vec<_> = tally.refused.iter().map(|(item, _)| (&item.pk, &item.sk)).collect();
    let again = beaten.extract_if(.., |(item, _)| refused.contains(&(&item.pk, &item.sk)));
    let again: Vec<_> = again.map(|(item, _)| item).collect();
    let same = beaten.iter().filter(|(_, same)| *same).count() as u64;
    tally.same += same;
    tally.older += beaten.len() as u64 - same;
    if again.is_empty() { Ok(()) } else { newest_first(again, tally, put) }
}

/// The newest of each key, and the others, with whether they are as new.
fn newest(items: Vec<Item>) -> (Vec<Item>, Vec<(Item, bool)>) {
    let mut newest: BTreeMap<_, Item> = BTreeMap::new();
    let mut beaten = Vec::new();
    for item in items {
        match newest.entry((item.pk.clone(), item.sk.clone())) {
            Entry::Vacant(place) => _ = place.insert(item),
            Entry::Occupied(mut place) if place.get().version < item.version => {
                beaten.push((place.insert(item), false));
            }
            Entry::Occupied(place) => {
                let same = place.get().version == item.version;
                beaten.push((item, same));
            }
        }
    }
    (newest.into_values().collect(), beaten)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::item::Key;

    #[test]
    fn of_a_key_the_newest_is_put_and_of_two_as_new_the_first() {
        let item = |line, pk: &str, version| Item {
            line,
            pk: Key::Text(pk.into()),
            sk: None,
            version,
            row: None,
            message: None,
        };
        let (put, beaten) =
            newest(vec![item(1, "a", 1), item(2, "b", 5), item(3, "a", 3), item(4, "a", 3), item(5, "b", 4)]);
        assert_eq!(put.iter().map(|item| item.line).collect::<Vec<_>>(), [3, 2]);
        assert_eq!(
            beaten.iter().map(|(item, same)| (item.line, *same)).collect::<Vec<_>>(),
            [(1, false), (4, true), (5, false)]
        );
    }
}

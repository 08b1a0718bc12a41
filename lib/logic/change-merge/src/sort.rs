//! Sorts records into the order of the source's log.

use std::collections::HashMap;
use std::hash::Hash;

use message::change::Position;

use crate::fold::Kind;
use crate::merger::Record;

/// Sorts records by position, and keeps the order of those that tie.
///
/// The position of a snapshot row does not place it among the changes, and a tombstone has none. Each stays
/// behind the last change of its key and the last truncate that arrived before it, and otherwise comes first.
pub(crate) fn by_position<K: Eq + Hash>(records: Vec<Record<K>>) -> Vec<Record<K>> {
    let mut last_changes = HashMap::new();
    let mut last_truncate = None;
    let mut places: Vec<(Option<&Position>, usize)> = Vec::with_capacity(records.len());
    for (index, record) in records.iter().enumerate() {
        let place = match record {
            Record::Truncate(truncate, _) => Some(*last_truncate.insert(&truncate.position)),
            Record::Change(change) if matches!(change.kind, Kind::Log { .. }) => {
                last_changes.insert(&change.key, &change.position);
                Some(&change.position)
            }
            Record::Change(change) => last_changes
                .get(&change.key)
                .copied()
                .into_iter()
                .chain(last_truncate)
                .max_by(|a, b| a.compare(b)),
        };
        places.push((place, index));
    }

    let is_before = |a: &(Option<&Position>, usize), b: &(Option<&Position>, usize)| match (a.0, b.0) {
        (Some(a), Some(b)) => a.compare(b).is_lt(),
        (a, b) => a.is_none() && b.is_some(),
    };
    let order: Vec<usize> = merge_sort(places, &is_before).into_iter().map(|(_, index)| index).collect();
    let mut records: Vec<_> = records.into_iter().map(Some).collect();
    order.into_iter().filter_map(|index| records[index].take()).collect()
}

/// A stable sort. The standard library's may panic, since positions from different servers have no total order.
fn merge_sort<T>(mut items: Vec<T>, is_before: &impl Fn(&T, &T) -> bool) -> Vec<T> {
    if items.len() < 2 {
        return items;
    }

    let mut sorted = Vec::with_capacity(items.len());
    let mut right = merge_sort(items.split_off(items.len() / 2), is_before).into_iter().peekable();
    for item in merge_sort(items, is_before) {
        sorted.extend(std::iter::from_fn(|| right.next_if(|other| is_before(other, &item))));
        sorted.push(item);
    }

    sorted.extend(right);
    sorted
}

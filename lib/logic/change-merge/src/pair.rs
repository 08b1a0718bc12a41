//! Joins the delete and the insert into which Debezium splits a key change, if they have no position in the log.
//!
//! Flattened changes are ordered only within their partitions. The insert needs the old row as it was at the delete,
//! so the joined change must follow the earlier changes of both keys, and precede their later ones.

use std::collections::HashMap;
use std::hash::Hash;

use crate::Line;
use crate::fold::{Change, OldKeyRemoval};
use crate::merger::Record;

/// Merges each delete into the insert that needs its row, and passes its line to `on_merged`.
pub(crate) fn merge_halves<K: Eq + Hash>(
    records: Vec<Record<K>>,
    mut on_merged: impl FnMut(&Line),
) -> Vec<Record<K>> {
    let inserts_by_delete = find_pairs(&records);
    if inserts_by_delete.is_empty() {
        return records;
    }

    let order = order_by_keys(&records, &inserts_by_delete);
    let mut records: Vec<_> = records.into_iter().map(Some).collect();
    for (delete, insert) in inserts_by_delete {
        if let (Some(Record::Change(delete)), Some(Record::Change(insert))) =
            (records[delete].take(), &mut records[insert])
        {
            on_merged(&delete.line);
            insert.old_key_removal = OldKeyRemoval::Paired(Box::new(delete.position));
        }
    }

    order.into_iter().filter_map(|index| records[index].take()).collect()
}

/// Returns the index of each insert by that of its delete.
fn find_pairs<K: Eq + Hash>(records: &[Record<K>]) -> HashMap<usize, usize> {
    let changes =
        || records.iter().enumerate().filter_map(|(index, record)| Some((index, record.as_change()?)));
    let mut pairs = HashMap::new();
    if changes().all(|(_, change)| change.old_key_removal != OldKeyRemoval::Unpaired) {
        return pairs;
    }

    // The halves with the same two keys are paired in their order, also where the insert has all its values.
    let mut halves: HashMap<_, [Vec<usize>; 2]> = HashMap::new();
    for (index, change) in changes() {
        if let Some(keys) = message::change::changed_keys(&change.line.text) {
            halves.entry(keys).or_default()[usize::from(change.after.is_some())].push(index);
        }
    }

    let complete = halves.into_values().filter(|[deletes, inserts]| deletes.len() == inserts.len());
    let mut candidates: HashMap<_, _> =
        complete.flat_map(|[deletes, inserts]| inserts.into_iter().zip(deletes)).collect();
    for (index, insert) in changes().filter(|(_, change)| change.old_key_removal == OldKeyRemoval::Unpaired) {
        let is_before = |delete: &Change<K>| {
            delete.position == insert.position || delete.position.compare(&insert.position).is_lt()
        };
        let adjacent =
            index.checked_sub(1).filter(|index| records[*index].as_change().is_some_and(is_before));
        let is_delete = |index: &usize| {
            records[*index]
                .as_change()
                .is_some_and(|delete| delete.after.is_none() && Some(&delete.key) == insert.old_key.as_ref())
        };
        pairs.extend(candidates.remove(&index).or(adjacent).filter(is_delete).map(|delete| (delete, index)));
    }

    pairs
}

/// Returns the indices in an order in which each pair follows the earlier changes of both its keys.
fn order_by_keys<K: Eq + Hash>(
    records: &[Record<K>],
    inserts_by_delete: &HashMap<usize, usize>,
) -> Vec<usize> {
    let node = |index: usize| inserts_by_delete.get(&index).copied().unwrap_or(index);
    let mut predecessors = vec![Vec::new(); records.len()];
    let mut last_by_key = HashMap::new();
    for (index, record) in records.iter().enumerate() {
        let previous = record.as_change().and_then(|change| last_by_key.insert(&change.key, node(index)));
        predecessors[node(index)].extend(previous);
    }

    let mut order = Vec::with_capacity(records.len());
    let mut is_visited = vec![false; records.len()];
    for start in (0..records.len()).map(node) {
        let mut path = Vec::from_iter((!std::mem::replace(&mut is_visited[start], true)).then_some(start));
        while let Some(&index) = path.last() {
            match predecessors[index].pop() {
                Some(previous) => {
                    if !std::mem::replace(&mut is_visited[previous], true) {
                        path.push(previous);
                    }
                }
                None => order.extend(path.pop()),
            }
        }
    }

    order
}

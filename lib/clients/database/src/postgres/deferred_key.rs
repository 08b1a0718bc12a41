//! Orders the changes of a transaction so that they never violate a `DEFERRABLE` key.
//!
//! Inside a transaction, two rows may have the same value of such a key, as during `UPDATE t SET id = id + 1`. A
//! reader that applies the log's changes one by one would lose a row. The table's replica identity is FULL, so the
//! old row of a change tells the two apart.

use std::collections::{HashMap, HashSet};

/// A row as JSON, and the values of its key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Row {
    pub(super) key: Vec<u8>,
    pub(super) json: Vec<u8>,
    /// The field `json_nulls` of a record that has this row as `after`; empty if there is none.
    pub(super) json_nulls: Vec<u8>,
}

/// An insert, update or delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) before: Option<Row>,
    pub(super) after: Option<Row>,
}

impl Change {
    /// Writes the start of a change record, up to its `after`.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let [before, after] =
            [&self.before, &self.after].map(|row| row.as_ref().map_or(&b"null"[..], |row| &row.json));
        let op = [self.op()];
        for part in [
            b"{\"record\":\"row_change\",\"op\":\"",
            &op[..],
            b"\",\"before\":",
            before,
            b",\"after\":",
            after,
        ] {
            out.extend_from_slice(part);
        }

        if let Some(row) = &self.after {
            out.extend_from_slice(&row.json_nulls);
        }
    }

    pub(super) fn op(&self) -> u8 {
        match (&self.before, &self.after) {
            (None, _) => b'c',
            (_, None) => b'd',
            _ => b'u',
        }
    }

    fn keys(&self) -> [Option<&[u8]>; 2] {
        [&self.before, &self.after].map(|row| row.as_ref().map(|row| &*row.key))
    }
}

/// Returns the changes as they are if they cannot have violated the key. Otherwise returns their net effect: deletes,
/// updates and then inserts. A row that takes the key of another one is deleted and inserted.
pub(super) fn reorder(changes: Vec<Change>) -> Vec<Change> {
    if !may_violate_key(&changes) {
        return changes;
    }

    let net_changes = net_effect(changes);
    let old_keys: HashSet<_> =
        net_changes.iter().filter_map(|change| change.keys()[0].map(<[u8]>::to_vec)).collect();
    let mut ordered = Vec::new();
    for change in net_changes {
        match change.keys() {
            [None, None] => {}
            [Some(old), Some(new)] if old != new && old_keys.contains(new) => {
                ordered.push(Change { before: change.before, after: None });
                ordered.push(Change { before: None, after: change.after });
            }
            _ => ordered.push(change),
        }
    }

    // Deletes, then updates, then inserts (`c`). The sort is stable.
    ordered.sort_by_key(|change| b"duc".iter().position(|op| *op == change.op()));
    ordered
}

/// Whether a row leaves a key after one has arrived there. The key is unique at the commit, so every violation ends
/// that way. The row that was there first need not be in the log.
fn may_violate_key(changes: &[Change]) -> bool {
    let mut arrivals = HashSet::new();
    changes.iter().map(Change::keys).filter(|[old, new]| old != new).any(|[old, new]| {
        arrivals.extend(new);
        old.is_some_and(|old| arrivals.contains(old))
    })
}

/// Returns one change for each row, from its first to its last content.
fn net_effect(changes: Vec<Change>) -> Vec<Change> {
    let mut net_changes: Vec<Change> = Vec::new();
    let mut by_content = HashMap::<Row, Vec<usize>>::new();
    for Change { before, after } in changes {
        let earlier = before.as_ref().and_then(|row| by_content.get_mut(row)?.pop());
        let index = earlier.unwrap_or_else(|| {
            net_changes.push(Change { before, after: None });
            net_changes.len() - 1
        });
        if let Some(row) = &after {
            by_content.entry(row.clone()).or_default().push(index);
        }
        net_changes[index].after = after;
    }

    net_changes
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn row((key, value): (u8, u8)) -> Row {
        Row { key: vec![key], json: vec![key, value], json_nulls: Vec::new() }
    }

    fn by_key(rows: &[(u8, u8)]) -> BTreeMap<Vec<u8>, Row> {
        rows.iter().map(|pair| (vec![pair.0], row(*pair))).collect()
    }

    #[test]
    fn ordinary_changes_stay_as_they_are() {
        let change =
            |before: Option<_>, after: Option<_>| Change { before: before.map(row), after: after.map(row) };
        let changes = vec![
            change(Some((1, 0)), Some((2, 0))),
            change(None, Some((1, 5))),
            change(Some((1, 5)), Some((1, 6))),
        ];
        assert_eq!(reorder(changes.clone()), changes);
    }

    proptest! {
        #[test]
        fn a_reader_that_applies_changes_by_key_ends_with_the_table(
            steps in prop::collection::vec((0..6_usize, prop::option::of((0..5_u8, 0..2_u8))), 0..12),
        ) {
            let mut table = vec![(0, 0), (1, 0), (2, 1)];
            let (mut copy, mut changes) = (by_key(&table), Vec::new());
            for (index, after) in steps.into_iter().filter(|(index, after)| *index == 0 || after.is_some()) {
                let before = (index < table.len()).then(|| table.remove(index));
                table.extend(after);
                if before.or(after).is_some() {
                    changes.push(Change { before: before.map(row), after: after.map(row) });
                }
            }
            while let Some(index) = (0..table.len()).find(|n| table[..*n].iter().any(|other| other.0 == table[*n].0)) {
                changes.push(Change { before: Some(row(table.remove(index))), after: None });
            }
            for Change { before, after } in reorder(changes) {
                if let Some(before) = before {
                    prop_assert_eq!(copy.remove(&before.key), Some(before));
                }
                if let Some(after) = after {
                    prop_assert_eq!(copy.insert(after.key.clone(), after), None);
                }
            }
            prop_assert_eq!(copy, by_key(&table));
        }
    }
}

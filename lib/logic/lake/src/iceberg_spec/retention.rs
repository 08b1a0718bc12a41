//! The snapshot retention policy.

use std::collections::{HashMap, HashSet};

use crate::iceberg_spec::{MAIN_BRANCH, TableMetadata, Update};

/// The default of `history.expire.max-snapshot-age-ms`: five days.
const DEFAULT_MAX_AGE_MS: i64 = 5 * 24 * 3_600_000;

/// The snapshots and references that a table no longer has to keep.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Expiry {
    /// The IDs of the expired snapshots.
    pub snapshot_ids: Vec<i64>,
    ref_names: Vec<String>,
}

impl Expiry {
    /// Returns the updates that remove them. Older REST catalogs accept only one snapshot in each.
    pub fn updates(&self) -> Vec<Update> {
        let refs = self.ref_names.iter().cloned().map(|ref_name| Update::RemoveSnapshotRef { ref_name });
        let snapshots =
            self.snapshot_ids.chunks(1).map(|ids| Update::RemoveSnapshots { snapshot_ids: ids.to_vec() });
        refs.chain(snapshots).collect()
    }
}

impl TableMetadata {
    /// Applies the retention policy. `max_age_ms` overrides the table's setting, but not that of a branch.
    pub fn expiry(&self, max_age_ms: Option<i64>, now_ms: i64) -> Expiry {
        let setting =
            |name: &str| self.properties.get(&format!("history.expire.{name}"))?.parse::<i64>().ok();
        let max_age_ms = max_age_ms.or(setting("max-snapshot-age-ms")).unwrap_or(DEFAULT_MAX_AGE_MS);
        let min_count = setting("min-snapshots-to-keep").and_then(|count| count.try_into().ok()).unwrap_or(1);
        let snapshots: HashMap<_, _> =
            self.snapshots.iter().map(|snapshot| (snapshot.snapshot_id, snapshot)).collect();
        let age_ms = |id: &i64| now_ms.saturating_sub(snapshots[id].timestamp_ms);
        let mut expiry = Expiry::default();

        let mut retained = HashSet::new();
        let mut reachable = HashSet::new();
        for (name, reference) in
            self.refs.iter().filter(|(_, head)| snapshots.contains_key(&head.snapshot_id))
        {
            let max_ref_age_ms = reference.max_ref_age_ms.or(setting("max-ref-age-ms")).unwrap_or(i64::MAX);
            if name != MAIN_BRANCH && age_ms(&reference.snapshot_id) > max_ref_age_ms {
                expiry.ref_names.push(name.clone());
                continue;
            }

            retained.insert(reference.snapshot_id);
            if reference.kind != "branch" {
                continue;
            }

            let parent = |id: &i64| snapshots[id].parent_snapshot_id.filter(|id| snapshots.contains_key(id));
            let ancestors =
                || std::iter::successors(Some(reference.snapshot_id), parent).take(snapshots.len());
            let is_kept = |(index, id): &(usize, i64)| {
                *index < reference.min_snapshots_to_keep.unwrap_or(min_count)
                    || age_ms(id) <= reference.max_snapshot_age_ms.unwrap_or(max_age_ms)
            };
            retained.extend(ancestors().enumerate().take_while(is_kept).map(|(_, id)| id));
            reachable.extend(ancestors());
        }

        // A young snapshot outside every branch may be staged for publishing, so Java keeps it too.
        let is_expired =
            |id: &i64| !retained.contains(id) && (reachable.contains(id) || age_ms(id) > max_age_ms);
        expiry.snapshot_ids =
            self.snapshots.iter().map(|snapshot| snapshot.snapshot_id).filter(is_expired).collect();
        expiry
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::iceberg_spec::{PartitionSpec, Schema, Snapshot, SnapshotRef};

    /// Returns a table with the snapshots 1 to 5, committed at the times 10 to 50.
    fn table() -> TableMetadata {
        let empty =
            TableMetadata::new(String::new(), String::new(), Schema::default(), PartitionSpec::default(), 0);
        (1..=5).fold(empty, |table, id| {
            let parent_snapshot_id = table.current_snapshot_id;
            let snapshot = Snapshot {
                snapshot_id: id,
                parent_snapshot_id,
                timestamp_ms: id * 10,
                ..Snapshot::default()
            };
            table.updated(&table.updates_for_snapshot(snapshot), "previous", id * 10)
        })
    }

    #[test]
    fn keeps_young_snapshots_and_always_the_current_one() {
        assert_eq!(table().expiry(Some(20), 50).snapshot_ids, [1, 2]);
        assert_eq!(table().expiry(Some(0), 1000).snapshot_ids, [1, 2, 3, 4]);
        assert_eq!(table().expiry(None, 1000), Expiry::default());
    }

    #[test]
    fn keeps_tags_and_the_minimum_count() {
        let mut table = table();
        table.properties.insert("history.expire.min-snapshots-to-keep".to_owned(), "2".to_owned());
        let tag = |snapshot_id, max_ref_age_ms| SnapshotRef {
            snapshot_id,
            kind: "tag".to_owned(),
            max_ref_age_ms,
            ..SnapshotRef::default()
        };

        table.refs.extend([("audit".to_owned(), tag(2, None)), ("brief".to_owned(), tag(1, Some(5)))]);
        let expiry = table.expiry(Some(0), 1000);
        assert_eq!((&*expiry.snapshot_ids, &*expiry.ref_names), (&[1, 3][..], &["brief".to_owned()][..]));

        let table = table.updated(&expiry.updates(), "previous", 1000);
        let logged: Vec<_> =
            table.snapshot_log.iter().map(|entry| entry["snapshot-id"].as_i64().unwrap()).collect();
        assert_eq!((table.snapshots.len(), logged), (3, vec![4, 5]));
    }
}

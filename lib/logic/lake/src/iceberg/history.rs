//! Keeps the metadata of a table with frequent commits small.
//!
//! Every version of the metadata lists every snapshot. So a commit removes the version that leaves the metadata log,
//! and thins out the older snapshots. Their files are left for `expire`, which knows them by their names.

use std::collections::{BTreeMap, HashSet};

use crate::iceberg_spec::{Snapshot, TableMetadata, Update};

use super::Table;
use super::properties::{OPERATION, TOPIC_PROPERTY};
use super::state::is_own;

const DELETE_AFTER_COMMIT: &str = "write.metadata.delete-after-commit.enabled";

/// The property with the number of the latest snapshots that are all kept. Of older ones, the first of each hour is.
/// Without it, only `expire` removes snapshots.
const RECENT_SNAPSHOTS: &str = "bareplane.history.recent-snapshots";

/// The key in the summary of a snapshot that has dropped files of another engine. Only the expiry of its parent can
/// remove them.
pub(super) const KEEPS_PARENT: &str = "bareplane.keeps-parent";

const HOUR_MS: i64 = 3_600_000;

pub(super) fn initial_properties() -> [(String, String); 3] {
    [(DELETE_AFTER_COMMIT, "true"), ("write.metadata.previous-versions-max", "10"), (RECENT_SNAPSHOTS, "200")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
}

fn is_enabled(metadata: &TableMetadata, key: &str) -> Option<bool> {
    metadata.properties.get(key).map(|value| value.eq_ignore_ascii_case("true"))
}

/// Returns the updates that go with a new snapshot.
pub(super) fn trimming_updates(metadata: &TableMetadata) -> Vec<Update> {
    let mut updates = Vec::new();
    if metadata.properties.contains_key(TOPIC_PROPERTY) && is_enabled(metadata, DELETE_AFTER_COMMIT).is_none()
    {
        let property = (DELETE_AFTER_COMMIT.to_owned(), "true".to_owned());
        updates.push(Update::SetProperties { updates: BTreeMap::from([property]) });
    }

    let setting = |key: &str| metadata.properties.get(key).and_then(|count| count.parse::<usize>().ok());
    let is_allowed = is_enabled(metadata, "gc.enabled") != Some(false) && !metadata.has_other_branches();
    let Some(recent) = setting(RECENT_SNAPSHOTS).filter(|_| is_allowed) else { return updates };
    let recent = recent.max(setting("history.expire.min-snapshots-to-keep").unwrap_or(1));
    let mut snapshots: Vec<_> = metadata.snapshots.iter().collect();
    snapshots.sort_by_key(|snapshot| snapshot.sequence_number);

    // Readers of the table's changes must be able to tell expired rows from deleted ones.
    let is_expiry = |snapshot: &Snapshot| snapshot.summary.contains_key(OPERATION);
    let keeps_parent = snapshots
        .iter()
        .filter(|child| !is_own(child) || child.summary.contains_key(KEEPS_PARENT) || is_expiry(child));
    let kept_parents: HashSet<_> = keeps_parent.filter_map(|child| child.parent_snapshot_id).collect();
    let mut hours = HashSet::new();
    for snapshot in &snapshots[..snapshots.len().saturating_sub(recent)] {
        let is_first_of_hour = hours.insert(snapshot.timestamp_ms / HOUR_MS);
        let is_needed = metadata.is_referenced(snapshot) || kept_parents.contains(&snapshot.snapshot_id);
        if is_own(snapshot) && !is_first_of_hour && !is_needed && !is_expiry(snapshot) {
            updates.push(Update::RemoveSnapshots { snapshot_ids: vec![snapshot.snapshot_id] });
        }
    }

    updates
}

impl Table {
    /// Removes the metadata files that were in the log of the previous version and no longer are, if the table asks
    /// for that. The commit is done, so what cannot be removed is left for `expire`.
    pub(super) fn remove_unlogged_versions(&self, previous: &TableMetadata) {
        let metadata = self.metadata();
        let is_asked = is_enabled(metadata, DELETE_AFTER_COMMIT) == Some(true)
            && is_enabled(metadata, "gc.enabled") != Some(false);
        if is_asked && !self.catalog.backend.manages_metadata() {
            let logged: HashSet<_> = metadata.previous_files().collect();
            let mut unlogged = previous.previous_files().filter(|uri| !logged.contains(uri));
            let _ = unlogged.try_for_each(|uri| self.io().remove(uri));
        }
    }
}

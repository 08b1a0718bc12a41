//! Turns added and removed files into a snapshot, and commits it with optimistic concurrency.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use crate::iceberg_spec::{
    Content, DataFile, ManifestEntry, ManifestFile, Snapshot, Status, TableMetadata, Type, Update,
};
use fault::{FailureReason, Fault, FaultKind};
use process::Retry;

use super::key_index::VERSION_ID;
use super::state::{HEADER_KEY, State};
use super::{Result, Table, corrupt, history, now_ms};

/// A manifest with fewer files than this is small.
const FULL_MANIFEST_FILES: i64 = 1000;
/// The number of small manifests at which they are merged.
const MAX_SMALL_MANIFESTS: usize = 32;
const MAX_COMMIT_ATTEMPTS: u32 = 20;
/// The number of times that a commit is retried because the catalog is unavailable, as opposed to a conflict.
const MAX_UNAVAILABLE_RETRIES: u32 = 3;

#[derive(Default)]
pub(super) struct Transaction {
    pub(super) added: Vec<DataFile>,
    /// The URIs of the data and delete files that leave the table.
    pub(super) removed: HashSet<String>,
    /// Whether the table's rows stay the same.
    pub(super) is_rewrite: bool,
    /// Whether all manifests are written again, so that none keeps the entry of a removed file.
    pub(super) renews_manifests: bool,
    /// Changes to the schema, the partition spec or the properties.
    pub(super) updates: Vec<Update>,
    /// The state of the new snapshot.
    pub(super) state: State,
    /// Further entries of its summary.
    pub(super) summary: BTreeMap<String, String>,
}

impl Table {
    /// Commits a snapshot. `plan` is called with the current version of the table, and again after each
    /// conflict. Returns `None` if it has nothing to commit.
    pub(super) fn commit_snapshot(
        &mut self,
        mut plan: impl FnMut(&Self) -> Result<Option<Transaction>>,
    ) -> Result<Option<Snapshot>> {
        // Every attempt has the same ID, so that one whose response was lost is recognized.
        let (high, low) = uuid::Uuid::new_v4().as_u64_pair();
        let snapshot_id = ((high ^ low) >> 1).cast_signed();
        self.commit_updates(|table| {
            if table.metadata().snapshot(snapshot_id).is_some() {
                return Ok(Vec::new());
            }
            let Some(transaction) = plan(table)? else { return Ok(Vec::new()) };
            let snapshot = table.write_snapshot(snapshot_id, &transaction)?;
            let mut updates = transaction.updates;
            let metadata = table.metadata();
            updates.extend(transaction.state.updates(metadata, snapshot.sequence_number));
            updates.extend(metadata.updates_for_snapshot(snapshot));
            updates.extend(history::trimming_updates(metadata));
            Ok(updates)
        })?;
        Ok(self.metadata().snapshot(snapshot_id).cloned())
    }

    /// Commits the updates that `plan` returns for the current version, unless there are none.
    pub(super) fn commit_updates(
        &mut self,
        mut plan: impl FnMut(&Self) -> Result<Vec<Update>>,
    ) -> Result<()> {
        let mut retry =
            Retry::new(Duration::from_millis(20), Duration::from_secs(2)).max_attempts(MAX_COMMIT_ATTEMPTS);
        let mut failures = 0;

        loop {
            self.refresh()?;
            self.check_writable()?;
            let updates = plan(self)?;
            if updates.is_empty() {
                return self.catalog.backend.repair(&self.version);
            }

            let error = match self.catalog.backend.commit(self.name(), &self.version, &updates) {
                Ok(Some(version)) => {
                    let previous = std::mem::replace(&mut self.version, version.into());
                    self.remove_unlogged_versions(&previous.metadata);
                    return Ok(());
                }
                Ok(None) => {
                    FailureReason::unavailable("conflict", "other writers keep changing the table").into()
                }
                Err(error)
                    if error.kind() == FaultKind::Unavailable && failures < MAX_UNAVAILABLE_RETRIES =>
                {
                    failures += 1;
                    error
                }
                Err(error) => return Err(error),
            };
            retry.after(error)?;
        }
    }

    /// Returns a name for a file that only the next snapshot of this version can introduce.
    pub(super) fn attempt_file_name(&self) -> String {
        format!("s{}-{}", self.metadata().last_sequence_number + 1, self.file_name())
    }

    /// Writes the manifests and the manifest list of a snapshot.
    fn write_snapshot(&self, snapshot_id: i64, transaction: &Transaction) -> Result<Snapshot> {
        let metadata = self.metadata().updated(&transaction.updates, "", now_ms());
        let parent = metadata.current_snapshot();
        let directory = metadata.metadata_directory();
        let mut snapshot = Snapshot {
            snapshot_id,
            parent_snapshot_id: parent.map(|parent| parent.snapshot_id),
            sequence_number: metadata.last_sequence_number + 1,
            timestamp_ms: metadata.last_updated_ms,
            manifest_list: format!("{directory}snap-{snapshot_id}-{}.avro", self.attempt_file_name()),
            schema_id: Some(metadata.schema().schema_id),
            ..Snapshot::default()
        };

        let sequence_number = snapshot.sequence_number;
        let new_entry = |file: &DataFile| ManifestEntry {
            status: Status::Added,
            snapshot_id,
            sequence_number,
            file_sequence_number: sequence_number,
            file: without_version_metrics(file.clone()),
        };

        let mut entries: Vec<_> = transaction.added.iter().map(new_entry).collect();
        let (mut manifests, rewritten) =
            self.carry_over(&metadata, transaction, snapshot_id, &mut entries)?;
        snapshot.summary = summary(&entries, transaction.is_rewrite, parent);
        snapshot.summary.insert(HEADER_KEY.to_owned(), "1".to_owned());
        snapshot.summary.extend(transaction.summary.clone());
        if !transaction.removed.iter().chain(&rewritten).all(|uri| self.owner().has_written(uri)) {
            snapshot.summary.insert(history::KEEPS_PARENT.to_owned(), "true".to_owned());
        }

        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for entry in entries {
            groups.entry((entry.file.spec_id, entry.file.content != Content::Data)).or_default().push(entry);
        }

        for ((spec_id, _), entries) in groups {
            let (spec, types) = partition_types(&metadata, spec_id)?;
            for entries in entries.chunks(2 * usize::try_from(FULL_MANIFEST_FILES).unwrap_or(1)) {
                let content = crate::iceberg_spec::write_manifest(entries, metadata.schema(), spec, &types)?;
                let uri = format!("{directory}manifest-{}.avro", self.attempt_file_name());
                self.io().create(&uri, &content)?;
                manifests.push(ManifestFile::new(uri, content.len(), entries, &types, &snapshot));
            }
        }

        let state =
            serde_json::to_string(&transaction.state.values).map_err(|error| corrupt(self.name(), error))?;
        let content =
            crate::iceberg_spec::write_manifest_list(&manifests, &snapshot, &[(HEADER_KEY, state)])?;
        self.io().create(&snapshot.manifest_list, &content)?;
        Ok(snapshot)
    }

    /// Returns the current manifests that the next snapshot reuses, and the URIs of those that it rewrites. The live
    /// entries of the latter are appended to `entries`. A manifest is rewritten if one of its files is removed, or to
    /// merge it with other small ones.
    fn carry_over(
        &self,
        metadata: &TableMetadata,
        transaction: &Transaction,
        snapshot_id: i64,
        entries: &mut Vec<ManifestEntry>,
    ) -> Result<(Vec<ManifestFile>, Vec<String>)> {
        let removed = &transaction.removed;
        let mut current = self.current_manifests()?;
        current.retain(|manifest| manifest.live_file_count() != Some(0));

        let is_small = |manifest: &ManifestFile| manifest.live_file_count() < Some(FULL_MANIFEST_FILES);
        let should_merge =
            current.iter().filter(|manifest| is_small(manifest)).count() >= MAX_SMALL_MANIFESTS;
        let is_removed = |entry: &ManifestEntry| removed.contains(&entry.file.file_path);
        let mut reused = Vec::new();
        let mut rewritten = Vec::new();
        for manifest in current {
            let is_merged = (transaction.renews_manifests || should_merge && is_small(&manifest))
                && partition_types(metadata, manifest.partition_spec_id).is_ok();
            let has_removed_file =
                !removed.is_empty() && self.live_entries(&manifest)?.iter().any(is_removed);
            if !is_merged && !has_removed_file && manifest.live_file_count().is_some() {
                reused.push(manifest);
                continue;
            }

            entries.extend(self.live_entries(&manifest)?.iter().map(|entry| {
                if is_removed(entry) {
                    ManifestEntry { status: Status::Deleted, snapshot_id, ..entry.clone() }
                } else {
                    ManifestEntry { status: Status::Existing, ..entry.clone() }
                }
            }));
            rewritten.push(manifest.manifest_path);
        }

        Ok((reused, rewritten))
    }
}

/// Removes the metrics of the one column that is in no schema.
fn without_version_metrics(mut file: DataFile) -> DataFile {
    for counts in [&mut file.column_sizes, &mut file.value_counts, &mut file.null_value_counts] {
        counts.remove(&VERSION_ID);
    }
    for bounds in [&mut file.lower_bounds, &mut file.upper_bounds] {
        bounds.remove(&VERSION_ID);
    }
    file
}

/// Returns a spec and the types of its fields. The source column of an old spec may have been dropped.
fn partition_types(
    metadata: &TableMetadata,
    spec_id: i32,
) -> Result<(&crate::iceberg_spec::PartitionSpec, Vec<Type>)> {
    let spec = metadata
        .spec(spec_id)
        .ok_or_else(|| corrupt(&metadata.location, format!("no partition spec {spec_id}")))?;
    let types = spec.fields.iter().map(|field| {
        let mut schemas = std::iter::once(metadata.schema()).chain(metadata.schemas().iter().rev());
        field.result_type(
            schemas.find(|schema| schema.field(field.source_id).is_some()).unwrap_or(metadata.schema()),
        )
    });
    Ok((spec, types.collect::<crate::iceberg_spec::Result<_>>()?))
}

/// Returns a snapshot's operation and counts (Appendix F of the specification).
fn summary(
    entries: &[ManifestEntry],
    is_rewrite: bool,
    parent: Option<&Snapshot>,
) -> BTreeMap<String, String> {
    type Measure = fn(&DataFile) -> u64;

    let metrics: [(&str, &str, Measure); 6] = [
        ("data-files", "deleted", |file| u64::from(file.content == Content::Data)),
        ("records", "deleted", |file| if file.content == Content::Data { file.record_count } else { 0 }),
        ("delete-files", "removed", |file| u64::from(file.content != Content::Data)),
        ("position-deletes", "removed", |file| {
            if file.content == Content::PositionDeletes { file.record_count } else { 0 }
        }),
        ("equality-deletes", "removed", |file| {
            if file.content == Content::EqualityDeletes { file.record_count } else { 0 }
        }),
        ("files-size", "removed", |file| file.file_size_in_bytes),
    ];

    let files =
        |status: Status| entries.iter().filter(move |entry| entry.status == status).map(|entry| &entry.file);
    let mut summary = BTreeMap::from([("engine-name".to_owned(), "bareplane".to_owned())]);
    for (name, removed_prefix, measure) in metrics {
        let [added, removed] =
            [Status::Added, Status::Deleted].map(|status| files(status).map(measure).sum::<u64>());
        for (prefix, count) in [("added", added), (removed_prefix, removed)] {
            if count > 0 {
                summary.insert(format!("{prefix}-{name}"), count.to_string());
            }
        }
        let total_key = format!("total-{name}");
        let previous = parent.map_or(Some(0), |parent| parent.summary.get(&total_key)?.parse::<u64>().ok());
        let total = previous.and_then(|previous| previous.checked_add(added)?.checked_sub(removed));
        summary.extend(total.map(|total| (total_key, total.to_string())));
    }

    let has_new_rows = files(Status::Added).any(|file| file.content == Content::Data);
    let has_deletes = files(Status::Deleted).next().is_some()
        || files(Status::Added).any(|file| file.content != Content::Data);
    let operation = match (is_rewrite, has_deletes, has_new_rows) {
        (true, _, _) => "replace",
        (_, false, _) => "append",
        (_, true, false) => "delete",
        (_, true, true) => "overwrite",
    };
    summary.insert("operation".to_owned(), operation.to_owned());
    summary
}

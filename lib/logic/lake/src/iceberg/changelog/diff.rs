//! Finds the rows that two snapshots do not share, from their manifests and delete files.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::iceberg_spec::{Content, DataFile, ManifestEntry, ManifestFile, Snapshot};

use crate::iceberg::deletes::DeleteIndex;
use crate::iceberg::table::LiveFiles;
use crate::iceberg::{Result, Table};

/// Some rows of a data file.
pub(super) struct FileRows {
    pub(super) file: DataFile,
    pub(super) sequence_number: i64,
    pub(super) selection: Selection,
}

/// Positions in a file, in ascending order.
pub(super) enum Selection {
    Only(Vec<u64>),
    AllExcept(Vec<u64>),
}

/// The rows that a later snapshot has added and removed.
pub(super) struct Diff {
    /// The oldest come first.
    pub(super) added: Vec<FileRows>,
    pub(super) removed: Vec<FileRows>,
    /// Whether both snapshots have a data file in common.
    pub(super) has_kept_files: bool,
}

impl FileRows {
    fn new(entry: &ManifestEntry, selection: Selection) -> Self {
        Self { file: entry.file.clone(), sequence_number: entry.sequence_number, selection }
    }
}

pub(super) fn count_rows(files: &[FileRows]) -> u64 {
    let count = |rows: &FileRows| match &rows.selection {
        Selection::Only(positions) => positions.len() as u64,
        Selection::AllExcept(positions) => rows.file.record_count - positions.len() as u64,
    };
    files.iter().map(count).sum()
}

/// Returns all rows of a snapshot, oldest first.
pub(super) fn live_rows(table: &Table, snapshot: Option<&Snapshot>) -> Result<Vec<FileRows>> {
    match snapshot {
        Some(snapshot) => Ok(compare(table, None, snapshot)?.added),
        None => Ok(Vec::new()),
    }
}

/// Compares two snapshots. `None` stands for the empty table.
pub(super) fn compare(table: &Table, earlier: Option<&Snapshot>, later: &Snapshot) -> Result<Diff> {
    let old_manifests = earlier.map_or(Ok(Vec::new()), |snapshot| table.manifests_of(snapshot))?;
    let new_manifests = table.manifests_of(later)?;
    let unchanged = unchanged_manifests(&old_manifests, &new_manifests);
    let old_files = read_files(table, &old_manifests, &unchanged)?;
    let new_files = read_files(table, &new_manifests, &unchanged)?;

    let old_deletes = DeleteIndex::new(&old_files.deletes)?;
    let new_deletes = DeleteIndex::new(&new_files.deletes)?;
    let mut old_entries: HashMap<_, _> =
        old_files.data.iter().map(|entry| (&entry.file.file_path, entry)).collect();

    let mut diff = Diff { added: Vec::new(), removed: Vec::new(), has_kept_files: !unchanged.is_empty() };
    for entry in &new_files.data {
        let Some(old_entry) = old_entries.remove(&entry.file.file_path) else {
            let deleted = new_deletes.positions(table.io(), entry)?;
            diff.added.push(FileRows::new(entry, Selection::AllExcept(deleted)));
            continue;
        };

        diff.has_kept_files = true;
        let old_uris: BTreeSet<_> = old_deletes.uris(old_entry).collect();
        if old_uris == new_deletes.uris(entry).collect() {
            continue;
        }

        let was_deleted = old_deletes.positions(table.io(), old_entry)?;
        let is_deleted = new_deletes.positions(table.io(), entry)?;
        diff.removed.extend(difference(entry, &is_deleted, &was_deleted));
        diff.added.extend(difference(entry, &was_deleted, &is_deleted));
    }

    for entry in old_files.data.iter().filter(|entry| old_entries.contains_key(&entry.file.file_path)) {
        let deleted = old_deletes.positions(table.io(), entry)?;
        diff.removed.push(FileRows::new(entry, Selection::AllExcept(deleted)));
    }
    Ok(diff)
}

/// Returns the URIs of the manifests with data files whose rows are the same in both snapshots.
fn unchanged_manifests<'a>(old: &'a [ManifestFile], new: &'a [ManifestFile]) -> HashSet<&'a str> {
    let uris = |manifests: &'a [ManifestFile], has_deletes: bool| -> HashSet<&str> {
        let live = manifests.iter().filter(|manifest| manifest.live_file_count() != Some(0));
        let selected = live.filter(|manifest| manifest.has_deletes == has_deletes);
        selected.map(|manifest| manifest.manifest_path.as_str()).collect()
    };

    if uris(old, true) != uris(new, true) {
        return HashSet::new();
    }
    &uris(old, false) & &uris(new, false)
}

fn read_files(table: &Table, manifests: &[ManifestFile], skipped: &HashSet<&str>) -> Result<LiveFiles> {
    let mut files = LiveFiles::default();
    for manifest in manifests.iter().filter(|manifest| !skipped.contains(&*manifest.manifest_path)) {
        for entry in table.live_entries(manifest)?.iter() {
            if entry.file.content == Content::Data {
                files.data.push(entry.clone());
            } else {
                files.deletes.push(entry.clone());
            }
        }
    }

    files.data.sort_by_key(|entry| entry.sequence_number);
    Ok(files)
}

/// Returns the rows at the `positions` that are not among `others`, if there are any.
fn difference(entry: &ManifestEntry, positions: &[u64], others: &[u64]) -> Option<FileRows> {
    let left: Vec<_> =
        positions.iter().copied().filter(|position| others.binary_search(position).is_err()).collect();
    if left.is_empty() {
        return None;
    }
    Some(FileRows::new(entry, Selection::Only(left)))
}

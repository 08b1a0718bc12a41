//! Removes old snapshots, and the files that nothing refers to any more.

mod rows;

use std::collections::HashSet;

use crate::iceberg_spec::Snapshot;

use super::file_io::normalize;
use super::file_name::{FileName, last_part};
use super::{Result, Table, deleted_keys, unsupported};

/// The age at which a file that no snapshot names is taken for the remains of a killed run. A younger one may
/// belong to a commit in progress, unless another commit has taken its sequence number.
pub(super) const ORPHAN_AGE_MS: i64 = 3 * 24 * 3_600_000;

/// The default of `write.target-file-size-bytes`.
const DEFAULT_FILE_BYTES: u64 = 512 << 20;

/// What an expiry has removed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Expiration {
    /// The number of snapshots.
    pub snapshots: u64,
    /// The number of data, delete and metadata files.
    pub files: u64,
    /// The number of old files that were kept, because an earlier release may have written them for another table.
    pub unknown_files: u64,
}

impl Table {
    /// Removes the snapshots that the retention policy no longer keeps, the files that only they name, and
    /// old orphans. `max_age_ms` overrides the table's setting. The current rows stay the same.
    ///
    /// # Errors
    /// Fails if the table forbids it, or a manifest cannot be read. Files are removed only after all retained
    /// snapshots have been read.
    pub fn expire(&mut self, max_age_ms: Option<i64>, now_ms: i64) -> Result<Expiration> {
        self.expire_with_orphans(max_age_ms, now_ms, now_ms - ORPHAN_AGE_MS)
    }

    /// Like [`Self::expire`]. No commit will name a file that was created before `orphans_before_ms`.
    pub(super) fn expire_with_orphans(
        &mut self,
        max_age_ms: Option<i64>,
        now_ms: i64,
        orphans_before_ms: i64,
    ) -> Result<Expiration> {
        if self
            .metadata()
            .properties
            .get("gc.enabled")
            .is_some_and(|value| value.eq_ignore_ascii_case("false"))
        {
            return Err(
                unsupported("the table has gc.enabled=false: other tables may share its files").into()
            );
        }

        // The snapshots by which a rollback is recognized are about to go.
        self.complete_rollback(DEFAULT_FILE_BYTES)?;
        let mut expired: Vec<Snapshot> = Vec::new();
        self.commit_updates(|table| {
            let expiry = table.metadata().expiry(max_age_ms, now_ms);
            expired
                .extend(expiry.snapshot_ids.iter().filter_map(|id| table.metadata().snapshot(*id)).cloned());
            Ok(expiry.updates())
        })?;

        expired.sort_by_key(|snapshot| snapshot.snapshot_id);
        expired.dedup_by_key(|snapshot| snapshot.snapshot_id);
        expired.retain(|snapshot| self.metadata().snapshot(snapshot.snapshot_id).is_none());

        let deleted_keys = deleted_keys::list(&self.state()?.values)?;
        let mut retained =
            deleted_keys.iter().map(|file| normalize(&file.uri)).collect::<Result<HashSet<_>>>()?;
        for snapshot in &self.metadata().snapshots {
            self.collect_files(snapshot, &mut retained, &mut drop)?;
        }

        let mut seen = retained.clone();
        let mut unused = Vec::new();
        for snapshot in &expired {
            // Another expiry may have removed it already; whatever it leaves becomes an orphan.
            if self.io().find(&snapshot.manifest_list)?.is_some() {
                self.collect_files(snapshot, &mut seen, &mut |uri| unused.push(uri))?;
            }
        }

        let directories = self.directories()?;
        // A file outside the table's directories was imported, and is not the table's to remove.
        unused.retain(|uri| {
            self.owner().has_written(uri) || directories.iter().any(|directory| uri.starts_with(directory))
        });

        let versions = self.metadata().previous_files().chain([&*self.version.metadata_location]);
        // Unique names are compared without their directory, which a symbolic link may spell differently.
        let known: HashSet<_> = seen.iter().map(String::as_str).chain(versions).map(last_part).collect();
        let is_settled = |name: &FileName| {
            name.created_at_ms < orphans_before_ms
                || name.sequence_number.is_some_and(|number| number <= self.metadata().last_sequence_number)
        };
        let mut unknown_files = 0;

        for directory in &directories {
            for (path, bytes) in self.io().directory(directory)?.list_data_files()? {
                let name = FileName::parse(&path).filter(is_settled);
                let Some(name) = name.filter(|_| !known.contains(last_part(&path))) else { continue };
                let uri = format!("{directory}{path}");
                match name.owner {
                    Some(owner) => unused.extend((owner == self.owner()).then_some(uri)),
                    None if self.is_own_metadata(&uri, bytes) => unused.push(uri),
                    None => unknown_files += 1,
                }
            }
        }

        for uri in &unused {
            self.io().remove(uri)?;
        }

        let old_versions = self.catalog.backend.remove_old_versions(&self.version, now_ms - ORPHAN_AGE_MS)?;
        let files = unused.len() as u64 + old_versions;
        Ok(Expiration { snapshots: expired.len() as u64, files, unknown_files })
    }

    /// Returns the directories that hold the table's files, none of which is inside another.
    pub(super) fn directories(&self) -> Result<Vec<String>> {
        let metadata = self.metadata();
        let location = format!("{}/", metadata.location.trim_end_matches('/'));
        let all = [location, metadata.data_directory(), metadata.metadata_directory()];
        let mut directories = all.iter().map(|uri| normalize(uri)).collect::<Result<Vec<_>>>()?;
        directories.sort();
        directories.dedup_by(|inner, outer| inner.starts_with(&*outer));
        Ok(directories)
    }

    /// Whether a file is this table's metadata. Earlier releases wrote the table's UUID as its second key.
    pub(super) fn is_own_metadata(&self, uri: &str, bytes: u64) -> bool {
        let start = format!(r#"{{"format-version":2,"table-uuid":"{}""#, self.metadata().table_uuid);
        let length = bytes.min(start.len() as u64);
        uri.ends_with(".metadata.json")
            && self.io().read_range(uri, 0..length).is_ok_and(|head| head == start.as_bytes())
    }

    /// Adds the URIs of a snapshot's files to `seen`, and passes the new ones to `on_new`.
    fn collect_files(
        &self,
        snapshot: &Snapshot,
        seen: &mut HashSet<String>,
        on_new: &mut impl FnMut(String),
    ) -> Result<()> {
        let mut add = |uri: &str| {
            let uri = normalize(uri).unwrap_or_else(|_| uri.to_owned());
            let is_new = seen.insert(uri.clone());
            if is_new {
                on_new(uri);
            }
            is_new
        };

        add(&snapshot.manifest_list);
        for file in deleted_keys::list(&self.stored_state(snapshot)?.unwrap_or_default())? {
            add(&file.uri);
        }
        for manifest in self.manifests_of(snapshot)? {
            if add(&manifest.manifest_path) {
                for entry in self.read_live_entries(&manifest)? {
                    add(&entry.file.file_path);
                }
            }
        }

        Ok(())
    }
}

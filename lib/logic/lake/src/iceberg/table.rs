//! A loaded table: its metadata and its manifests. The modules that work on a table add their own methods.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use fault::FailureReason;

use super::catalog::{Catalog, Version};
use super::file_name::{CommitTimes, FileName, Owner};
use super::properties::TOPIC_PROPERTY;
use super::{FileIo, Result, corrupt, now_ms, unsupported};
use crate::iceberg_spec::{Content, ManifestEntry, ManifestFile, Snapshot, Status, TableMetadata};

/// An Iceberg table, at the version that was last loaded or committed.
pub struct Table {
    pub(super) catalog: Catalog,
    name: String,
    pub(super) version: Arc<Version>,
    /// The live entries of the current snapshot's manifests, by URI. Manifests never change.
    manifest_cache: RefCell<HashMap<String, Arc<[ManifestEntry]>>>,
}

#[derive(Default)]
pub(super) struct LiveFiles {
    /// The data files, oldest first.
    pub(super) data: Vec<ManifestEntry>,
    pub(super) deletes: Vec<ManifestEntry>,
}

impl Table {
    pub(super) fn new(catalog: Catalog, name: &str, version: Version) -> Self {
        Self { catalog, name: name.to_owned(), version: version.into(), manifest_cache: RefCell::default() }
    }

    /// Returns another handle of this version, which takes the cached manifests along.
    pub(super) fn copy(&self) -> Self {
        let manifest_cache = self.manifest_cache.take().into();
        Self {
            catalog: self.catalog.clone(),
            name: self.name.clone(),
            version: Arc::clone(&self.version),
            manifest_cache,
        }
    }

    /// Returns the table's name in its catalog.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the topic for which the table was created; `None` if another program created it.
    pub fn topic(&self) -> Option<&str> {
        self.metadata().properties.get(TOPIC_PROPERTY).map(String::as_str)
    }

    /// Returns the table's metadata.
    pub fn metadata(&self) -> &TableMetadata {
        &self.version.metadata
    }

    pub(super) fn io(&self) -> &Arc<FileIo> {
        &self.catalog.io
    }

    pub(super) fn owner(&self) -> Owner {
        Owner::new(&self.metadata().table_uuid, &self.catalog.namespace, &self.name)
    }

    pub(super) fn file_name(&self) -> String {
        self.owner().file_name()
    }

    /// Returns the directory for new data and delete files, with a trailing slash.
    pub(super) fn data_directory(&self) -> String {
        self.metadata().data_directory()
    }

    /// Returns a file's path below the lake's URL, or else below the table's name.
    pub fn display_path(&self, uri: &str) -> String {
        let below = |directory: &str| uri.strip_prefix(directory.trim_end_matches('/'))?.strip_prefix('/');
        match (self.catalog.location.as_deref().and_then(below), below(&self.metadata().location)) {
            (Some(path), _) => path.to_owned(),
            (None, Some(path)) => format!("{}/{path}", self.name),
            (None, None) => uri.to_owned(),
        }
    }

    /// Whether the table has no data file.
    ///
    /// # Errors
    /// Fails if the manifest list cannot be read.
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.current_manifests()?.iter().all(|manifest| manifest.live_file_count() == Some(0)))
    }

    /// Loads the current version.
    pub(super) fn refresh(&mut self) -> Result<()> {
        if self.catalog.backend.is_current(&self.name, &self.version)? {
            return Ok(());
        }

        let current = self.catalog.backend.load(&self.name)?;
        let Some(current) =
            current.filter(|current| current.metadata.table_uuid == self.metadata().table_uuid)
        else {
            return Err(
                FailureReason::unavailable("conflict", "the table was dropped during this run").into()
            );
        };
        self.version = current.into();
        Ok(())
    }

    pub(super) fn check_writable(&self) -> Result<()> {
        match self.metadata().format_version {
            2 => Ok(()),
            version => {
                Err(unsupported(format!("the table has format version {version}; only 2 can be written"))
                    .into())
            }
        }
    }

    pub(super) fn manifests_of(&self, snapshot: &Snapshot) -> Result<Vec<ManifestFile>> {
        let uri = &snapshot.manifest_list;
        crate::iceberg_spec::read_manifest_list(&self.io().read(uri)?).map_err(|error| corrupt(uri, error))
    }

    pub(super) fn current_manifests(&self) -> Result<Vec<ManifestFile>> {
        let snapshot = self.metadata().current_snapshot();
        let manifests = snapshot.map(|snapshot| self.manifests_of(snapshot)).transpose()?.unwrap_or_default();
        let uris: HashSet<_> = manifests.iter().map(|manifest| &manifest.manifest_path).collect();
        self.manifest_cache.borrow_mut().retain(|uri, _| uris.contains(uri));
        Ok(manifests)
    }

    pub(super) fn read_live_entries(&self, manifest: &ManifestFile) -> Result<Vec<ManifestEntry>> {
        let uri = &manifest.manifest_path;
        let mut entries = crate::iceberg_spec::read_manifest(&self.io().read(uri)?, manifest)
            .map_err(|error| corrupt(uri, error))?;
        entries.retain(|entry| entry.status != Status::Deleted);
        Ok(entries)
    }

    pub(super) fn live_entries(&self, manifest: &ManifestFile) -> Result<Arc<[ManifestEntry]>> {
        if let Some(entries) = self.manifest_cache.borrow().get(&manifest.manifest_path) {
            return Ok(Arc::clone(entries));
        }
        let entries: Arc<[_]> = self.read_live_entries(manifest)?.into();
        self.manifest_cache.borrow_mut().insert(manifest.manifest_path.clone(), Arc::clone(&entries));
        Ok(entries)
    }

    pub(super) fn live_files(&self) -> Result<LiveFiles> {
        let mut files = LiveFiles::default();
        for manifest in self.current_manifests()? {
            for entry in self.live_entries(&manifest)?.iter() {
                let list =
                    if entry.file.content == Content::Data { &mut files.data } else { &mut files.deletes };
                list.push(entry.clone());
            }
        }
        files.data.sort_by_key(|entry| entry.sequence_number);
        Ok(files)
    }

    /// Returns when a file's rows were committed. For the file of another engine, this may be a later time.
    pub(super) fn commit_times(&self, entry: &ManifestEntry) -> CommitTimes {
        if let Some(name) = FileName::parse(&entry.file.file_path) {
            return name.commit_times.unwrap_or(CommitTimes::at(name.created_at_ms));
        }

        let snapshots = self.metadata().snapshots.iter();
        let with_file = snapshots.filter(|snapshot| snapshot.sequence_number >= entry.sequence_number);
        CommitTimes::at(with_file.map(|snapshot| snapshot.timestamp_ms).min().unwrap_or_else(now_ms))
    }
}

//! A loaded table: its metadata, the offsets that it holds, and its files.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::iceberg_spec::{
    Content, DataFile, Literal, ManifestEntry, ManifestFile, Snapshot, Status, TableMetadata, Type,
};
use fault::{FailureReason, Fault, FaultKind};

use super::catalog::{Catalog, Version};
use super::data_reader::DataReader;
use super::deletes::DeleteIndex;
use super::file_name::Owner;
use super::state::{LOST_PREFIX, OFFSETS_PREFIX};
use super::{FileIo, Result, TableWriter, corrupt, unsupported};
use crate::CommittedOffsets;

/// The property that names the topic for which a table was created.
pub(super) const TOPIC_PROPERTY: &str = "bareplane.topic";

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

/// A data file to be scanned.
#[derive(Clone, Debug)]
pub struct ScanFile {
    /// The file, with its URI and metrics.
    pub file: DataFile,
    /// The positions of its deleted rows, in ascending order.
    pub deleted_rows: Vec<u64>,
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

    /// Returns the offsets that the table holds of each input: a topic's partition, or a named source.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn offsets(&self) -> Result<BTreeMap<String, CommittedOffsets>> {
        self.state()?.offsets(OFFSETS_PREFIX)
    }

    /// Returns the offsets that inputs had before a rollback took rows of them away. If an input still has these
    /// offsets, it is unknown which of its rows are left.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn lost_offsets(&self) -> Result<BTreeMap<String, CommittedOffsets>> {
        self.state()?.offsets(LOST_PREFIX)
    }

    /// Whether the table has no data file.
    ///
    /// # Errors
    /// Fails if the manifest list cannot be read.
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.current_manifests()?.iter().all(|manifest| manifest.live_file_count() == Some(0)))
    }

    /// Returns the columns by which the current snapshot is read. A rollback keeps the table's schema, so a column
    /// whose type was changed in between has its values under its former field.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn readable_schema(&self) -> Result<crate::iceberg_spec::Schema> {
        let mut schema = self.metadata().schema().clone();
        for former in self.state()?.rollback.into_iter().flat_map(|rollback| rollback.replaced_fields) {
            if let Some(field) = schema.fields.iter_mut().find(|field| field.name == former.name) {
                *field = former;
            }
        }
        Ok(schema)
    }

    /// Completes a rollback: rewrites the files whose columns have got a new field ID since, and stores the state of
    /// the current snapshot in the properties. Returns the number of those files.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written.
    pub fn complete_rollback(&mut self, target_bytes: u64) -> Result<u64> {
        let Some(rollback) = self.state()?.rollback else { return Ok(0) };
        if !rollback.replaced_fields.is_empty() {
            let rewritten_files =
                TableWriter::restore_columns(self.copy(), &rollback.replaced_fields, target_bytes)?;
            return self.refresh().map(|()| rewritten_files);
        }

        self.commit_updates(|table| {
            let state = table.state()?;
            let updates = state
                .rollback
                .as_ref()
                .map(|rollback| state.updates(table.metadata(), rollback.sequence_number));
            Ok(updates.unwrap_or_default())
        })?;
        Ok(0)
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

    /// Returns the data files of the current snapshot with their deleted rows, oldest first.
    ///
    /// # Errors
    /// Fails if a manifest or delete file cannot be read, or a file is of an unsupported kind.
    pub fn scan(&self) -> Result<Vec<ScanFile>> {
        let files = self.live_files()?;
        let delete_index = DeleteIndex::new(&files.deletes)?;
        let mut scan_files = Vec::new();
        for entry in &files.data {
            DataReader::check_format(&entry.file)?;
            let deleted_rows = delete_index.positions(self.io(), entry)?;
            scan_files.push(ScanFile { file: entry.file.clone(), deleted_rows });
        }
        Ok(scan_files)
    }

    /// Returns the highest value of the first timestamp column in these files, in microseconds since 1970.
    pub fn latest_timestamp_us(&self, files: &[ScanFile]) -> Option<i64> {
        let fields = &self.metadata().schema().fields;
        let field =
            fields.iter().find(|field| matches!(field.field_type, Type::Timestamp | Type::Timestamptz))?;
        let upper_bound =
            |scan: &ScanFile| Literal::from_bytes(scan.file.upper_bounds.get(&field.id)?, &field.field_type);
        match files.iter().filter_map(upper_bound).max()? {
            Literal::Long(micros) => Some(micros),
            _ => None,
        }
    }

    /// Checks that each live file exists, with the size and the row count of its manifest entry. Returns the
    /// files, each with its problem if it has one.
    ///
    /// # Errors
    /// Fails if a manifest cannot be read, or the storage is unavailable.
    pub fn check(&self) -> Result<Vec<(DataFile, Option<String>)>> {
        let LiveFiles { data, deletes } = self.live_files()?;
        let check = |entry: ManifestEntry| {
            let problem = match DataReader::open(self.io(), &entry.file) {
                Ok(_) => None,
                Err(error) if error.kind() == FaultKind::Invalid => Some(error.to_string()),
                Err(error) => return Err(error),
            };
            Ok((entry.file, problem))
        };
        data.into_iter().chain(deletes).map(check).collect()
    }
}

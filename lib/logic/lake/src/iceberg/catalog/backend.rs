//! The operations that every kind of catalog has, and the metadata files that they exchange.

use std::io::Read;

use serde_json::Value;

use crate::iceberg::{Result, corrupt};
use crate::iceberg_spec::{TableMetadata, Update};

/// The maximum size of a table's metadata in a response, or unpacked. It has every snapshot.
pub(super) const MAX_METADATA_BYTES: u64 = 256 << 20;

/// One version of a table, as its catalog has it.
pub(crate) struct Version {
    pub(crate) metadata: TableMetadata,
    pub(crate) metadata_location: String,
    /// What the backend needs to replace this version and no other.
    pub(crate) token: Value,
}

pub(crate) trait Backend: Send + Sync {
    /// Returns the names of all possible tables.
    fn list(&self) -> Result<Vec<String>>;

    fn load(&self, name: &str) -> Result<Option<Version>>;

    /// Whether a version is known to be the current one, by a check that is cheaper than loading it.
    fn is_current(&self, _name: &str, _version: &Version) -> Result<bool> {
        Ok(false)
    }

    /// Whether the catalog's server writes and removes the metadata files.
    fn manages_metadata(&self) -> bool {
        false
    }

    /// Returns the directory of a new table. It is unique, since namespaces may share a URL, and a table keeps its
    /// directory when it is renamed.
    fn directory_name(&self, namespace: &str, name: &str, uuid: &str) -> String {
        let namespace = namespace.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', "_");
        format!("{}.{name}-{}", namespace.trim_start_matches(['_', '.']), uuid.replace('-', ""))
    }

    /// Creates a table, unless it exists. The catalog may assign other field IDs.
    fn create(&self, name: &str, metadata: &TableMetadata) -> Result<()>;

    /// Applies the updates to `base`. Returns `None` if that is no longer the current version. After `None` or
    /// an error they may have been applied all the same, if a response was lost.
    fn commit(&self, name: &str, base: &Version, updates: &[Update]) -> Result<Option<Version>>;

    /// Drops a table, but not its data files.
    fn remove(&self, name: &str, version: &Version) -> Result<()>;

    /// Lets readers find a version that a killed writer committed.
    fn repair(&self, _version: &Version) -> Result<()> {
        Ok(())
    }

    /// Removes numbered metadata files that have left the metadata log and are older than `before_ms`. Returns
    /// their number.
    fn remove_old_versions(&self, _version: &Version, _before_ms: i64) -> Result<u64> {
        Ok(0)
    }
}

pub(super) fn parse_metadata(uri: &str, content: &[u8]) -> Result<TableMetadata> {
    let mut unpacked = Vec::new();
    if content.starts_with(b"\x1f\x8b") {
        let mut decoder = flate2::read::MultiGzDecoder::new(content).take(MAX_METADATA_BYTES);
        decoder.read_to_end(&mut unpacked).map_err(|error| corrupt(uri, error))?;
    }
    let content = if unpacked.is_empty() { content } else { &unpacked };
    let json = serde_json::from_slice(content).map_err(|error| corrupt(uri, error))?;
    TableMetadata::from_json(json).map_err(|error| corrupt(uri, error))
}

pub(super) fn encode_metadata(uri: &str, metadata: &TableMetadata) -> Result<Vec<u8>> {
    serde_json::to_vec(metadata).map_err(|error| corrupt(uri, error))
}

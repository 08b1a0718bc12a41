//! Catalogs, which map a table's name to its current metadata and change it atomically.

mod directory;
mod glue;
mod rest;

use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;

use crate::iceberg_spec::{TableMetadata, Update};
use serde_json::Value;

pub use rest::{RestLogin, RestOptions};

use super::file_io::{FileIo, normalize};
use super::{Result, Table, TableDefinition, corrupt, now_ms, unsupported};
use crate::error::io_error;

/// The maximum size of a table's metadata in a response, or unpacked. It has every snapshot.
const MAX_METADATA_BYTES: u64 = 256 << 20;

/// The kind of a catalog, and how to reach it.
pub enum CatalogOptions {
    /// No catalog: each table is a directory with numbered metadata files.
    Directory,
    /// An Iceberg REST catalog.
    Rest(Box<RestOptions>),
    /// The AWS Glue Data Catalog, and the retry policy for its requests.
    Glue(Box<aws::Service>, process::Retry),
}

/// The tables of one namespace.
#[derive(Clone)]
pub struct Catalog {
    pub(super) backend: Arc<dyn Backend>,
    pub(super) io: Arc<FileIo>,
    /// The directory in which new tables are placed; `None` lets a REST catalog decide.
    pub(super) location: Option<String>,
    pub(super) namespace: String,
}

/// One version of a table, as its catalog has it.
pub(super) struct Version {
    pub(super) metadata: TableMetadata,
    pub(super) metadata_location: String,
    /// What the backend needs to replace this version and no other.
    pub(super) token: Value,
}

pub(super) trait Backend: Send + Sync {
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

impl Catalog {
    /// Opens a catalog. `url` is `file:PATH` or `s3://BUCKET/PREFIX`.
    ///
    /// # Errors
    /// Fails if the URL is invalid, a directory catalog has none, or a REST catalog does not answer.
    pub fn open(options: CatalogOptions, namespace: &str, url: Option<&str>, io: FileIo) -> Result<Self> {
        let io = Arc::new(io);
        let location = url.map(absolute_uri).transpose()?;
        let backend: Arc<dyn Backend> = match options {
            CatalogOptions::Directory => {
                let root =
                    location.clone().ok_or_else(|| unsupported("a lake without a catalog needs a URL"))?;
                Arc::new(directory::Directory { root, io: Arc::clone(&io) })
            }
            CatalogOptions::Rest(options) => {
                Arc::new(rest::Rest::connect(*options, namespace, Arc::clone(&io))?)
            }
            CatalogOptions::Glue(service, retry) => Arc::new(glue::Glue {
                service: *service,
                retry,
                database: namespace.to_owned(),
                io: Arc::clone(&io),
            }),
        };
        Ok(Self { backend, io, location, namespace: namespace.to_owned() })
    }

    /// Returns the name of a topic's table. Glue and Athena know only lowercase letters, digits and `_`.
    pub fn table_name(topic: &str) -> String {
        topic.replace(['.', '-'], "_").to_lowercase()
    }

    /// Returns the names that [`Self::table`] may find, sorted.
    ///
    /// # Errors
    /// Fails if the catalog cannot be read.
    pub fn table_names(&self) -> Result<Vec<String>> {
        let mut names = self.backend.list()?;
        names.sort_unstable();
        Ok(names)
    }

    /// Loads a table. Returns `None` if there is none of this name.
    ///
    /// # Errors
    /// Fails if the catalog or the table's metadata cannot be read.
    pub fn table(&self, name: &str) -> Result<Option<Table>> {
        Ok(self.backend.load(name)?.map(|version| Table::new(self.clone(), name, version)))
    }

    /// Loads the table to which a topic's rows are written. Returns `None` if it does not exist yet.
    ///
    /// # Errors
    /// As [`Self::table`], and if the table belongs to another topic.
    pub fn topic_table(&self, topic: &str) -> Result<Option<Table>> {
        let Some(table) = self.table(&Self::table_name(topic))? else { return Ok(None) };
        if let Some(owner) = table.topic().filter(|owner| *owner != topic) {
            let reason = format!("the table {} holds the topic {owner}", table.name());
            return Err(unsupported(reason).hint("use another namespace, URL or topic name").into());
        }
        self.backend.repair(&table.version)?;
        Ok(Some(table))
    }

    /// Creates an empty table for a topic. If another writer is faster, its table is returned.
    ///
    /// # Errors
    /// Fails if the definition is invalid, or the catalog refuses it.
    pub fn create_table(&self, topic: &str, definition: &TableDefinition) -> Result<Table> {
        self.create_table_with(topic, definition, BTreeMap::new())
    }

    /// Like [`Self::create_table`], with further properties.
    ///
    /// # Errors
    /// Fails if the definition is invalid, or the catalog refuses it.
    pub fn create_table_with(
        &self,
        topic: &str,
        definition: &TableDefinition,
        properties: BTreeMap<String, String>,
    ) -> Result<Table> {
        let name = Self::table_name(topic);
        let uuid = uuid::Uuid::new_v4().to_string();
        let directory = self.backend.directory_name(&self.namespace, &name, &uuid);
        let location = self.location.as_ref().map_or_default(|root| format!("{root}/{directory}"));
        let (schema, spec) = definition.initial_layout()?;
        let mut metadata = TableMetadata::new(uuid, location, schema, spec, now_ms());
        metadata.properties.insert(super::table::TOPIC_PROPERTY.to_owned(), topic.to_owned());
        metadata.properties.extend(super::history::initial_properties());

        metadata.properties.extend(properties);
        self.backend.create(&name, &metadata)?;
        self.topic_table(topic)?
            .ok_or_else(|| unsupported(format!("the name {name} is taken, but not by a table")).into())
    }

    /// Returns a lake's URL in the form that does not depend on the working directory.
    ///
    /// # Errors
    /// Fails if the URL is invalid.
    pub fn absolute_url(url: &str) -> Result<String> {
        absolute_uri(url)
    }

    /// Returns the access to the tables' files.
    pub fn io(&self) -> &Arc<FileIo> {
        &self.io
    }
}

/// Makes a lake's URL absolute, since other engines find the files by it.
fn absolute_uri(url: &str) -> Result<String> {
    let Some(path) = url.strip_prefix("file:").filter(|path| !path.is_empty()) else {
        if !url.starts_with("s3://") {
            return Err(crate::Error::InvalidUrl(url.to_owned()).into());
        }
        return normalize(url.trim_end_matches('/'));
    };

    let path = std::path::Path::new(path.trim_prefix("//"));
    let mut absolute = std::path::PathBuf::new();
    for component in std::path::absolute(path).map_err(io_error(path))?.components() {
        absolute.push(component);
        if component == std::path::Component::ParentDir {
            absolute = absolute.canonicalize().map_err(io_error(path))?;
        }
    }
    normalize(absolute.to_str().ok_or_else(|| crate::Error::InvalidUrl(url.to_owned()))?)
}

fn parse_metadata(uri: &str, content: &[u8]) -> Result<TableMetadata> {
    let mut unpacked = Vec::new();
    if content.starts_with(b"\x1f\x8b") {
        let mut decoder = flate2::read::MultiGzDecoder::new(content).take(MAX_METADATA_BYTES);
        decoder.read_to_end(&mut unpacked).map_err(|error| corrupt(uri, error))?;
    }
    let content = if unpacked.is_empty() { content } else { &unpacked };
    let json = serde_json::from_slice(content).map_err(|error| corrupt(uri, error))?;
    TableMetadata::from_json(json).map_err(|error| corrupt(uri, error))
}

fn encode_metadata(uri: &str, metadata: &TableMetadata) -> Result<Vec<u8>> {
    serde_json::to_vec(metadata).map_err(|error| corrupt(uri, error))
}

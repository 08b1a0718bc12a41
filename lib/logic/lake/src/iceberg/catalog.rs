//! Catalogs, which map a table's name to its current metadata and change it atomically.

mod backend;
mod directory;
mod glue;
mod rest;

use std::sync::Arc;

pub(super) use backend::Version;
pub use rest::{RestLogin, RestOptions};

use self::backend::Backend;
use super::file_io::{FileIo, normalize};
use super::{Result, unsupported};
use crate::error::io_error;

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

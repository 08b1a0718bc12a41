//! Access to files by the absolute URIs that Iceberg's metadata holds.

use std::collections::HashMap;
use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use fault::FailureReason;

use super::{Result, corrupt, unsupported};
use crate::error::io_error;
use crate::store::CreateOutcome;
use crate::{S3Options, Store};

type S3Lookup = Box<dyn Fn() -> std::result::Result<S3Options, FailureReason> + Send + Sync>;

/// Reads and writes `file:` and `s3:` URIs.
pub struct FileIo {
    s3_lookup: S3Lookup,
    spool_dir: PathBuf,
    /// The stores of the file system and of each bucket, by the URL of their root.
    stores: Mutex<HashMap<String, Arc<Store>>>,
}

impl FileIo {
    /// Creates the access. `s3_lookup` is called only if a URI names a bucket.
    pub fn new(
        spool_dir: PathBuf,
        s3_lookup: impl Fn() -> std::result::Result<S3Options, FailureReason> + Send + Sync + 'static,
    ) -> Self {
        Self { s3_lookup: Box::new(s3_lookup), spool_dir, stores: Mutex::default() }
    }

    /// Returns a store whose root is the directory `uri`.
    pub(super) fn directory(&self, uri: &str) -> Result<Store> {
        let url = normalize(uri)?;
        let options = url.starts_with("s3:").then(&self.s3_lookup).transpose()?;
        Ok(Store::from_url(&url, options)?)
    }

    fn resolve(&self, uri: &str) -> Result<(Arc<Store>, String)> {
        let url = normalize(uri)?;
        let authority_start = url.find("://").unwrap_or_default() + 3;
        let root_length =
            url[authority_start..].find('/').map_or(url.len(), |slash| authority_start + slash + 1);
        let (root, name) = url.split_at(root_length);
        let mut stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        if !stores.contains_key(root) {
            stores.insert(root.to_owned(), Arc::new(self.directory(root)?));
        }
        Ok((Arc::clone(&stores[root]), name.to_owned()))
    }

    pub(super) fn find(&self, uri: &str) -> Result<Option<Vec<u8>>> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.read_file(&name)?)
    }

    pub(super) fn read(&self, uri: &str) -> Result<Vec<u8>> {
        self.find(uri)?.ok_or_else(|| corrupt(uri, "it does not exist"))
    }

    /// Reads a byte range of a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or ends before the range does.
    pub fn read_range(&self, uri: &str, range: Range<u64>) -> Result<Vec<u8>> {
        let (store, name) = self.resolve(uri)?;
        let bytes = store.read_range(&name, range.clone())?;
        if bytes.len() as u64 != range.end.saturating_sub(range.start) {
            return Err(corrupt(uri, "it is shorter than its manifest says"));
        }
        Ok(bytes)
    }

    /// Creates a small file atomically. Returns false if it exists.
    pub(super) fn create(&self, uri: &str, content: &[u8]) -> Result<bool> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.create(&name, content)? == CreateOutcome::Created)
    }

    pub(super) fn replace(&self, uri: &str, content: &[u8]) -> Result<()> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.replace(&name, content)?)
    }

    pub(super) fn upload(&self, file: &File, uri: &str) -> Result<()> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.upload(file, &name)?)
    }

    pub(super) fn remove(&self, uri: &str) -> Result<()> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.remove(&name)?)
    }

    /// Creates a local file without a name, so that a crash leaves nothing behind.
    pub(super) fn temp_file(&self) -> Result<File> {
        Ok(tempfile::tempfile_in(&self.spool_dir).map_err(io_error(&self.spool_dir))?)
    }
}

/// Returns `file:///PATH` or `s3://BUCKET/KEY` for any spelling that engines write.
pub(super) fn normalize(uri: &str) -> Result<String> {
    let url = match uri.split_once(':') {
        _ if uri.starts_with('/') => format!("file://{uri}"),
        Some(("file", path)) if path.starts_with('/') => format!("file:///{}", path.trim_start_matches('/')),
        Some(("s3" | "s3a" | "s3n", path)) if path.starts_with("//") => format!("s3:{path}"),
        _ => return Err(unsupported(format!("{uri} is neither a local file nor in S3")).into()),
    };
    if url.split('/').any(|component| component == "..") {
        return Err(unsupported(format!("{uri} contains `..`")).into());
    }
    Ok(url)
}

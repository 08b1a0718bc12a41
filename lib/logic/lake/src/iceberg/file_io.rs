//! Access to files by the absolute URIs that Iceberg's metadata holds.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use fault::FailureReason;

use super::{Result, corrupt, unsupported};
use crate::error::io_error;
use crate::store::CreateOutcome;
use crate::{S3Options, Store};

type S3Lookup = Box<dyn Fn(Option<&S3Grant>) -> std::result::Result<S3Options, FailureReason> + Send + Sync>;

/// The access to files in S3 that a catalog has handed out.
#[derive(Clone, Debug)]
pub struct S3Grant {
    /// The credentials, which renew themselves.
    pub credentials: Arc<aws::CredentialsProvider>,
    /// The bucket's region.
    pub region: Option<String>,
    /// The URL of a server other than Amazon's.
    pub endpoint: Option<String>,
    /// Whether the bucket is named in the path instead of the host name.
    pub is_path_style: Option<bool>,
}

/// Reads and writes `file:` and `s3:` URIs.
pub struct FileIo {
    s3_lookup: S3Lookup,
    spool_dir: PathBuf,
    /// The grants, by the prefix of their URIs.
    grants: Mutex<BTreeMap<String, S3Grant>>,
    /// The stores of the file system and of each bucket, by the URL of their root and the prefix of their grant.
    stores: Mutex<HashMap<[String; 2], Arc<Store>>>,
}

impl FileIo {
    /// Creates the access. `s3_lookup` is called only if a URI names a bucket.
    pub fn new(
        spool_dir: PathBuf,
        s3_lookup: impl Fn(Option<&S3Grant>) -> std::result::Result<S3Options, FailureReason>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self { s3_lookup: Box::new(s3_lookup), spool_dir, grants: Mutex::default(), stores: Mutex::default() }
    }

    /// Adds a grant for the URIs under `prefix`, unless there is one.
    pub(super) fn grant(&self, prefix: String, grant: impl FnOnce() -> S3Grant) {
        self.grants.lock().unwrap_or_else(PoisonError::into_inner).entry(prefix).or_insert_with(grant);
    }

    /// Returns the grant with the longest prefix of a URL.
    fn find_grant(&self, url: &str) -> Option<(String, S3Grant)> {
        let grants = self.grants.lock().unwrap_or_else(PoisonError::into_inner);
        grants
            .iter()
            .rfind(|(prefix, _)| url.starts_with(*prefix))
            .map(|(prefix, grant)| (prefix.clone(), grant.clone()))
    }

    fn open_store(&self, url: &str, grant: Option<&S3Grant>) -> Result<Store> {
        let options = if url.starts_with("s3:") { Some((self.s3_lookup)(grant)?) } else { None };
        Ok(Store::from_url(url, options)?)
    }

    /// Returns a store whose root is the directory `uri`.
    pub(super) fn directory(&self, uri: &str) -> Result<Store> {
        let url = normalize(uri)?;
        self.open_store(&url, self.find_grant(&url).map(|(_, grant)| grant).as_ref())
    }

    fn resolve(&self, uri: &str) -> Result<(Arc<Store>, String)> {
        let url = normalize(uri)?;
        let authority_start = url.find("://").unwrap_or_default() + 3;
        let root_length =
            url[authority_start..].find('/').map_or(url.len(), |slash| authority_start + slash + 1);
        let (root, name) = url.split_at(root_length);
        let (prefix, grant) = self.find_grant(&url).unzip();
        let mut stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        let store = match stores.entry([root.to_owned(), prefix.unwrap_or_default()]) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Arc::new(self.open_store(root, grant.as_ref())?)),
        };
        Ok((Arc::clone(store), name.to_owned()))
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

    /// Returns the number of bytes between two ranges of a file up to which one read costs less than two.
    pub(super) fn max_read_gap(&self, uri: &str) -> Result<u64> {
        let (store, _) = self.resolve(uri)?;
        Ok(store.max_read_gap())
    }

    /// Creates a small file atomically. Returns false if it exists.
    pub(super) fn create(&self, uri: &str, content: &[u8]) -> Result<bool> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.create(&name, content)? == CreateOutcome::Created)
    }

    pub(super) fn replace(&self, uri: &str, content: &[u8]) -> Result<()> {
        let (store, name) = self.resolve(uri)?;
        Ok(store.replace_in_order(&name, content)?)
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
    let url = if uri.starts_with('/') {
        format!("file://{uri}")
    } else {
        match uri.split_once(':') {
            Some(("file", path)) if path.starts_with('/') => {
                format!("file:///{}", path.trim_start_matches('/'))
            }
            Some(("s3" | "s3a" | "s3n", path)) if path.starts_with("//") => format!("s3:{path}"),
            _ => return Err(unsupported(format!("{uri} is neither a local file nor in S3")).into()),
        }
    };
    if url.split('/').any(|component| component == "..") {
        return Err(unsupported(format!("{uri} contains `..`")).into());
    }

    Ok(url)
}

//! Storage backends: a local directory or an S3 bucket.

mod local;
mod s3;

use std::fs;
use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;

use local::LocalStore;
use s3::S3Store;

pub(crate) use aws::s3::CreateOutcome;
pub use s3::S3Options;

use crate::log_names::parse_entry_number;
use crate::{Error, Result};

/// The storage of a lake: a local directory or a prefix in an S3 bucket.
#[derive(Debug)]
pub struct Store(Backend);

#[derive(Debug)]
enum Backend {
    Local(LocalStore),
    S3(Box<S3Store>),
}

impl Store {
    /// Creates the store for `file:PATH` or `s3://BUCKET/PREFIX`. An S3 URL requires `options`.
    ///
    /// # Errors
    /// Fails if the URL has another scheme or the options are invalid.
    pub fn from_url(url: &str, options: Option<S3Options>) -> Result<Self> {
        if let Some(location) = url.strip_prefix("s3://") {
            let s3 = S3Store::new(location, options.ok_or(aws::s3::Error::InvalidEndpoint)?)?;
            return Ok(Self(Backend::S3(Box::new(s3))));
        }
        match url.strip_prefix("file:") {
            Some(path) if !path.is_empty() => {
                let path = PathBuf::from(path.trim_prefix("//"));
                Ok(Self(Backend::Local(LocalStore(path))))
            }
            _ => Err(Error::InvalidUrl(url.to_owned())),
        }
    }

    /// Stores a file under a unique name, to which nothing refers yet.
    pub(crate) fn upload(&self, file: &fs::File, name: &str) -> Result<()> {
        match &self.0 {
            Backend::Local(store) => store.upload(file, name),
            // If the name exists, the response to an earlier attempt was lost.
            Backend::S3(store) => Ok(store.bucket.upload(file, name).map(drop)?),
        }
    }

    /// Lists the names of the top-level directories.
    pub(crate) fn list_directories(&self) -> Result<Vec<String>> {
        match &self.0 {
            Backend::Local(store) => {
                let mut names = store.list_names("")?;
                names.retain(|name| store.0.join(name).is_dir());
                Ok(names)
            }
            Backend::S3(store) => Ok(store.bucket.list_directories("")?),
        }
    }

    /// Creates a small file, unless it exists.
    pub(crate) fn create(&self, name: &str, content: &[u8]) -> Result<CreateOutcome> {
        match &self.0 {
            Backend::Local(store) => store.create(name, content),
            Backend::S3(store) => Ok(store.bucket.create(name, content)?),
        }
    }

    /// Writes a small file, replacing any existing one.
    ///
    /// # Errors
    /// Fails if the store refuses it, or is unavailable.
    pub fn replace(&self, name: &str, content: &[u8]) -> Result<()> {
        match &self.0 {
            Backend::Local(store) => store.replace(name, content),
            Backend::S3(store) => Ok(store.bucket.replace(name, content)?),
        }
    }

    /// Like [`Self::replace`], but a write that has timed out cannot undo a later one.
    pub(crate) fn replace_in_order(&self, name: &str, content: &[u8]) -> Result<()> {
        match &self.0 {
            Backend::Local(store) => store.replace(name, content),
            Backend::S3(store) => Ok(store.bucket.replace_in_order(name, content)?),
        }
    }

    /// Reads a small file. Returns `None` if it does not exist.
    pub(crate) fn read_file(&self, name: &str) -> Result<Option<Vec<u8>>> {
        match &self.0 {
            Backend::Local(store) => store.read_file(name),
            Backend::S3(store) => Ok(store.bucket.read_object(name)?),
        }
    }

    /// Opens a data file whose size is `bytes`, without loading it into memory. Returns `None` if it does not
    /// exist.
    pub(crate) fn open(&self, name: &str, bytes: u64) -> Result<Option<fs::File>> {
        match &self.0 {
            Backend::Local(store) => match store.open(name) {
                Err(Error::Files(files::Error::Io { source, .. }))
                    if source.kind() == ErrorKind::NotFound =>
                {
                    Ok(None)
                }
                opened => opened.map(Some),
            },
            Backend::S3(store) => store.open(name, bytes),
        }
    }

    /// Removes a file. A missing file is not an error.
    pub(crate) fn remove(&self, name: &str) -> Result<()> {
        match &self.0 {
            Backend::Local(store) => store.remove(name),
            Backend::S3(store) => Ok(store.bucket.remove(name)?),
        }
    }

    /// Lists the names in `_log` that start with `prefix`.
    pub(crate) fn list_log(&self, prefix: &str) -> Result<Vec<String>> {
        self.list_names("_log", prefix)
    }

    pub(crate) fn list_names(&self, directory: &str, prefix: &str) -> Result<Vec<String>> {
        match &self.0 {
            Backend::Local(store) => {
                let mut names = store.list_names(directory)?;
                names.retain(|name| name.starts_with(prefix));
                Ok(names)
            }
            Backend::S3(store) => store.list_names(directory, prefix),
        }
    }

    /// Returns the number of the latest log entry, or 0 if there is none.
    pub(crate) fn latest_entry_number(&self) -> Result<u64> {
        match &self.0 {
            Backend::Local(store) => Ok(store
                .list_names("_log")?
                .iter()
                .filter_map(|name| parse_entry_number(name))
                .max()
                .unwrap_or(0)),
            Backend::S3(store) => store.latest_entry_number(),
        }
    }

    /// Returns the size of a file; `None` if it does not exist.
    pub(crate) fn file_size(&self, name: &str) -> Result<Option<u64>> {
        match &self.0 {
            Backend::Local(store) => store.file_size(name),
            Backend::S3(store) => {
                let objects = store.bucket.list(name)?;
                Ok(objects.into_iter().find(|(other, _)| other == name).map(|(_, bytes)| bytes))
            }
        }
    }

    pub(crate) fn list_data_files(&self) -> Result<Vec<(String, u64)>> {
        let mut files = match &self.0 {
            Backend::Local(store) => store.list_files(),
            Backend::S3(store) => Ok(store.bucket.list("")?),
        }?;
        files.retain(|(name, _)| !name.starts_with(['_', '.']));
        Ok(files)
    }

    /// Deletes all files, if one of them starts with one of the `proofs`. Returns whether it has.
    ///
    /// # Errors
    /// Fails if the files cannot be listed or deleted.
    pub fn clear_if_it_has(&self, proofs: &[&str]) -> Result<bool> {
        let mut names: Vec<_> = self.list_data_files()?.into_iter().map(|(name, _)| name).collect();
        let is_proof = |name: &String| proofs.iter().any(|proof| name.starts_with(proof));
        if !names.iter().any(is_proof) {
            return Ok(false);
        }

        // After an interruption, the proof must still be there.
        names.sort_by_key(is_proof);
        for name in names {
            self.remove(&name)?;
        }
        Ok(true)
    }

    /// Reads the last `length` bytes of a file whose size is `file_size`.
    pub(crate) fn read_tail(&self, name: &str, file_size: u64, length: u64) -> Result<Vec<u8>> {
        let offset = file_size.saturating_sub(length);
        match &self.0 {
            Backend::Local(store) => store.read_tail(name, offset),
            Backend::S3(store) => Ok(store.bucket.read_range(name, offset, None)?),
        }
    }

    /// Reads a byte range of a file, or fewer bytes if the file ends earlier.
    pub(crate) fn read_range(&self, name: &str, range: Range<u64>) -> Result<Vec<u8>> {
        match &self.0 {
            Backend::Local(store) => store.read_range(name, range),
            Backend::S3(store) => Ok(store.bucket.read_range(name, range.start, Some(range.end))?),
        }
    }

    /// Returns the number of bytes between two ranges up to which one read costs less than two.
    pub(crate) fn max_read_gap(&self) -> u64 {
        match &self.0 {
            Backend::Local(_) => 16 << 10,
            Backend::S3(_) => 4 << 20,
        }
    }

    /// Returns the number of concurrent reads that is worthwhile for this backend.
    pub(crate) fn read_concurrency(&self) -> usize {
        match &self.0 {
            Backend::Local(_) => 1,
            Backend::S3(_) => 16,
        }
    }
}

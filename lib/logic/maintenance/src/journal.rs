//! A directory with one journal file, which is replaced atomically.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use fault::{Fault, FaultKind};
use files::{Attributes, Lock};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A journal that cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The file cannot be read or written, or has a newer format.
    #[error(transparent)]
    File(#[from] files::Error),
    /// The file is not a journal of this command.
    #[error("{source}")]
    Malformed {
        /// The journal file.
        path: PathBuf,
        /// The parser's error.
        source: serde_json::Error,
    },
}

impl Fault for JournalError {
    fn kind(&self) -> FaultKind {
        match self {
            Self::File(error) => error.kind(),
            Self::Malformed { .. } => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::File(error) => error.hint(),
            Self::Malformed { path, .. } => Some(format!("check {} and move it away", path.display())),
        }
    }
}

/// The journal's directory, and the lock that excludes concurrent runs.
#[derive(Debug)]
pub struct JournalStore {
    path: PathBuf,
    #[expect(dead_code, reason = "held for its drop")]
    lock: Option<Lock>,
}

impl JournalStore {
    /// Opens the directory. A caller that writes the journal sets `lock`, which also creates the directory.
    pub fn open(path: PathBuf, lock: bool) -> files::Result<Self> {
        let lock = if lock {
            let io_error = |source| files::Error::Io { path: path.clone(), source };
            DirBuilder::new().recursive(true).mode(0o700).create(&path).map_err(io_error)?;
            Some(Lock::acquire(&path.join("lock"))?)
        } else {
            None
        };
        Ok(Self { path, lock })
    }

    /// Reads a journal whose format version is at most `max_version`; `None` if there is none.
    pub fn load<T: DeserializeOwned>(&self, max_version: u64) -> Result<Option<T>, JournalError> {
        let path = self.path.join("journal.json");
        if !path.exists() {
            return Ok(None);
        }
        let json = files::read_versioned(&path, max_version)?;
        serde_json::from_slice(&json).map(Some).map_err(|source| JournalError::Malformed { path, source })
    }

    /// Writes the journal atomically, so that it survives a power failure.
    pub fn save<T: Serialize>(&self, journal: &T) -> Result<(), JournalError> {
        let path = self.path.join("journal.json");
        let json = serde_json::to_vec_pretty(journal)
            .map_err(|source| JournalError::Malformed { path: path.clone(), source })?;
        Ok(files::replace(&path, &json, &Attributes::mode(0o600))?)
    }
}

//! The lock file: the fingerprints and checksums of downloads at their first use.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use cli::{Context, Result};
use serde::{Deserialize, Serialize};

const VERSION: u64 = 1;

#[derive(Serialize, Deserialize)]
struct Content {
    version: u64,
    /// Fingerprints by the name of a key, and checksums by the source of a file.
    downloads: BTreeMap<String, Vec<String>>,
}

pub(crate) struct Lock {
    path: PathBuf,
    content: Content,
}

impl Lock {
    pub(crate) fn read(path: PathBuf) -> Result<Self> {
        let content = if path.metadata().is_ok_and(|file| file.len() > 0) {
            let bytes = files::read_versioned(&path, VERSION).context("reading the lock file")?;
            serde_json::from_slice(&bytes).invalid(format!("reading {}", path.display()))?
        } else {
            Content { version: VERSION, downloads: BTreeMap::new() }
        };
        Ok(Self { path, content })
    }

    pub(crate) fn get(&self, name: &str) -> Option<&[String]> {
        self.content.downloads.get(name).map(Vec::as_slice)
    }

    pub(crate) fn record(&mut self, name: &str, identities: &[String]) -> Result<()> {
        let context = format!("writing {self}");
        self.content.downloads.insert(name.to_owned(), identities.to_vec());
        let text = serde_json::to_string_pretty(&self.content).invalid(&context)? + "\n";
        files::replace(&self.path, text.as_bytes(), &files::Attributes::mode(0o644)).context(context)
    }
}

impl fmt::Display for Lock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.path.display())
    }
}

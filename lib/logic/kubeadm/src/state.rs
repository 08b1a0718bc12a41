//! Stores the state of a command on a node: its progress, its journal, or the node's baseline.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Error, NodeRoot, Result};

const FORMAT_VERSION: u64 = 1;

#[derive(Serialize)]
struct Versioned<'a, T> {
    version: u64,
    #[serde(flatten)]
    state: &'a T,
}

impl NodeRoot {
    /// Reads a stored state; `None` if there is none.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is damaged, or is from a newer release.
    pub fn load_state<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let Some(json) = self.read_text(path)? else { return Ok(None) };
        if files::unsupported_version(json.as_bytes(), FORMAT_VERSION).is_some() {
            files::read_versioned(&self.path(path), FORMAT_VERSION)?;
        }
        // serde's message could quote a key.
        serde_json::from_str(&json)
            .map_err(|error| Error::Invalid(format!("{path}: line {} is invalid", error.line())))
    }

    /// Replaces a stored state atomically. Only root can read it.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn store_state(&self, path: &str, state: &impl Serialize) -> Result<()> {
        self.write_text(path, &encode(state)?)
    }
}

pub(crate) fn encode(state: &impl Serialize) -> Result<String> {
    serde_json::to_string_pretty(&Versioned { version: FORMAT_VERSION, state })
        .map_err(|error| Error::Invalid(error.to_string()))
}

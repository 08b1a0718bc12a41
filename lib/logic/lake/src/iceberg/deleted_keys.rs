//! The versions of deleted keys, by which a late change does not bring a row back.
//!
//! They are lines `KEY TAB VERSION` in compressed files, which the table's state lists, oldest first. A new file is
//! merged with smaller predecessors, so there are few. The oldest keys are forgotten.

use std::io::BufRead;

use serde::{Deserialize, Serialize};

use super::file_name::KEYS_EXTENSION;
use super::state::DELETED_KEYS;
use super::{Result, Table, corrupt};

/// The number of keys from which a file is no longer merged, and the number of such files that are kept.
const FULL_FILE_KEYS: u64 = 250_000;
const MAX_FULL_FILES: usize = 4;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeyFile {
    pub(super) uri: String,
    keys: u64,
    /// A version that is at least as late as all in this file and its predecessors.
    pub(super) latest: String,
}

pub(super) fn list(state: &std::collections::BTreeMap<String, String>) -> Result<Vec<KeyFile>> {
    let parse = |json: &String| serde_json::from_str(json).map_err(|error| corrupt(DELETED_KEYS, error));
    state.get(DELETED_KEYS).map_or(Ok(Vec::new()), parse)
}

impl KeyFile {
    /// Passes each key and its version to `on_key`. Another engine may have removed the file as an orphan.
    pub(super) fn read(&self, table: &Table, mut on_key: impl FnMut(&str, &str)) -> Result<()> {
        let Some(content) = table.io().find(&self.uri)? else { return Ok(()) };
        let decoder = zstd::Decoder::new(&content[..]).map_err(|error| corrupt(&self.uri, error))?;
        for line in std::io::BufReader::new(decoder).lines() {
            let line = line.map_err(|error| corrupt(&self.uri, error))?;
            let (key, version) =
                line.split_once('\t').ok_or_else(|| corrupt(&self.uri, "a key has no version"))?;
            on_key(key, version);
        }
        Ok(())
    }
}

/// Stores more keys with their versions, and updates the list of files.
pub(super) fn append(
    table: &Table,
    files: &mut Vec<KeyFile>,
    keys: &[(String, &str)],
    latest: &str,
) -> Result<()> {
    let uri = format!(
        "{}deleted-{}.{KEYS_EXTENSION}",
        table.metadata().metadata_directory(),
        table.attempt_file_name()
    );
    let lines: String = keys.iter().flat_map(|(key, version)| [key, "\t", version, "\n"]).collect();
    let mut content = zstd::encode_all(lines.as_bytes(), 1).map_err(|error| corrupt(&uri, error))?;
    let mut count = keys.len() as u64;

    // Compressed frames can be concatenated.
    while let Some(previous) =
        files.pop_if(|previous| previous.keys < FULL_FILE_KEYS && previous.keys <= 2 * count)
    {
        content.splice(..0, table.io().find(&previous.uri)?.unwrap_or_default());
        count += previous.keys;
    }

    table.io().create(&uri, &content)?;
    files.push(KeyFile { uri, keys: count, latest: latest.to_owned() });
    let full_files = files.iter().filter(|file| file.keys >= FULL_FILE_KEYS).count();
    files.drain(..full_files.saturating_sub(MAX_FULL_FILES));
    Ok(())
}

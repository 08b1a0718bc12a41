//! Reads and writes versioned JSON that one run stores for the next, possibly under another release.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::{Attributes, Error, PathContext, Result, read, replace};

/// The size limit of stored JSON. It is the same for reading and writing, so what was saved can be loaded.
pub const MAX_STATE_BYTES: u64 = 1 << 30;

/// Reads a JSON state file whose format version is at most `max_version`.
///
/// # Errors
/// Fails if the file cannot be read, is larger than [`MAX_STATE_BYTES`], or has a newer version.
pub fn read_versioned(path: &Path, max_version: u64) -> Result<Vec<u8>> {
    let state_json = read(path, MAX_STATE_BYTES)?;
    match unsupported_version(&state_json, max_version) {
        Some(version) => Err(Error::UnsupportedVersion { path: path.to_owned(), version, max_version }),
        None => Ok(state_json),
    }
}

/// Atomically replaces a state file with one line of JSON, which only its owner can read.
///
/// # Errors
/// Fails if the file cannot be written, or would be larger than [`MAX_STATE_BYTES`]. The old one then stays.
pub fn write_state(path: &Path, state: &impl Serialize) -> Result<()> {
    write_state_json(path, serde_json::to_vec(state).map_err(io::Error::from).with_path(path)?)
}

/// Like [`write_state`], for a state that is already encoded.
///
/// # Errors
/// As [`write_state`].
pub fn write_state_json(path: &Path, mut line: Vec<u8>) -> Result<()> {
    line.push(b'\n');
    if line.len() as u64 > MAX_STATE_BYTES {
        return Err(Error::TooLarge { path: path.to_owned(), limit_bytes: MAX_STATE_BYTES });
    }
    replace(path, &line, &Attributes::mode(0o600))
}

/// Returns the `version` field of a JSON text if it is greater than `max_version`. A text without that field
/// counts as version 1.
pub fn unsupported_version(text: &[u8], max_version: u64) -> Option<u64> {
    #[derive(Deserialize)]
    struct VersionHeader {
        version: u64,
    }
    serde_json::from_slice(text)
        .ok()
        .map(|VersionHeader { version }| version)
        .filter(|version| *version > max_version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_newer_version() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        let write_and_read = |text: &str| {
            std::fs::write(&path, text).unwrap();
            read_versioned(&path, 2).map_err(|error| error.to_string())
        };
        for text in [r#"{"rows":7}"#, r#"{"rows":7,"version":2}"#, "no JSON"] {
            assert_eq!(write_and_read(text).as_deref(), Ok(text.as_bytes()));
        }

        let error = write_and_read(r#"{"rows":{"of":"another kind"},"version":3}"#).unwrap_err();
        assert!(
            error.ends_with("written by a newer release (version 3; this one supports up to 2)"),
            "{error}"
        );
    }
}

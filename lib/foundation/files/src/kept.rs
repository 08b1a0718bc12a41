//! What one run keeps for another, perhaps of another release.

use std::path::Path;

use serde::Deserialize;

use crate::{Error, Result, read};

/// Reads JSON that an earlier run has kept, of a form up to version `known`.
///
/// # Errors
/// Fails if it cannot be read, is larger than `limit_bytes`, or of a newer form.
pub fn kept(path: &Path, limit_bytes: u64, known: u64) -> Result<Vec<u8>> {
    let text = read(path, limit_bytes)?;
    match newer(&text, known) {
        Some(version) => Err(Error::Newer { path: path.to_owned(), version, known }),
        None => Ok(text),
    }
}

/// The version of a text of JSON, if it came after `known`. Its field `version` says which it is; a text
/// without one is of version 1.
pub fn newer(text: &[u8], known: u64) -> Option<u64> {
    #[derive(Deserialize)]
    struct Head {
        version: u64,
    }
    serde_json::from_slice(text).ok().map(|Head { version }| version).filter(|version| *version > known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_newer_release_has_kept_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let read = |text: &str| {
            std::fs::write(&path, text).unwrap();
            kept(&path, 100, 2).map_err(|error| error.to_string())
        };
        for text in [r#"{"rows":7}"#, r#"{"rows":7,"version":2}"#, "no JSON"] {
            assert_eq!(read(text).as_deref(), Ok(text.as_bytes()));
        }
        let error = read(r#"{"rows":{"of":"another kind"},"version":3}"#).unwrap_err();
        assert!(
            error.ends_with("written by a newer release (version 3; this one supports up to 2)"),
            "{error}"
        );
    }
}

//! What a command keeps for its next run.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Context, Error, Out, Result};

/// The option `--state FILE` of whatever goes on where its last run ended.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct State {
    /// Save progress in FILE and resume from it
    #[arg(id = "state", long, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// Far above any state.
const LIMIT_BYTES: u64 = 64 << 20;

#[derive(Serialize)]
struct Written<'a, T> {
    version: u32,
    #[serde(flatten)]
    state: &'a T,
}

#[derive(Deserialize)]
struct Head {
    /// Missing in what the first releases wrote.
    #[serde(default = "first")]
    version: u32,
}

fn first() -> u32 {
    1
}

impl State {
    /// The file, if there is one.
    pub fn path(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// What the last run kept; none without `--state`, or if there was no run. `version` is the
    /// newest form this command knows.
    ///
    /// # Errors
    /// Fails if the file cannot be read or understood, or is of a newer release.
    pub fn load<T: DeserializeOwned>(&self, version: u32) -> Result<Option<T>> {
        let Some(path) = self.file.as_deref().filter(|path| path.exists()) else { return Ok(None) };
        let doing = format!("reading {}", path.display());
        let text = files::read(path, LIMIT_BYTES).doing(&doing)?;
        let head: Head = serde_json::from_slice(&text).invalid(&doing)?;
        if head.version > version {
            let why = format!(
                "written by a newer release (version {}; this one supports up to {version})",
                head.version
            );
            return Err(
                Error::invalid(doing, why).hint("use the newer release, or remove the file to start over")
            );
        }
        serde_json::from_slice(&text).map(Some).invalid(doing)
    }

    /// Saves the state once the reader has consumed all that was printed, and not if the reader exited
    /// first: state never advances past what was delivered. Returns whether the output was delivered.
    ///
    /// # Errors
    /// Fails if standard output or the file cannot be written.
    pub fn commit<T: Serialize>(&self, out: &mut Out, version: u32, state: &T) -> Result<bool> {
        if self.file.is_none() {
            return out.flush().map(|()| !out.is_closed());
        }
        let is_delivered = out.taken()?;
        if is_delivered {
            self.save(version, state)?;
        }
        Ok(is_delivered)
    }

    /// Keeps the state, whole or not at all; it survives a power cut. Does nothing without `--state`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save<T: Serialize>(&self, version: u32, state: &T) -> Result<()> {
        let Some(path) = &self.file else { return Ok(()) };
        let doing = format!("writing {}", path.display());
        let mut text = serde_json::to_vec(&Written { version, state }).invalid(&doing)?;
        text.push(b'\n');
        files::replace(path, &text, &files::Attributes::mode(0o600)).doing(doing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Place {
        offset: u64,
    }

    #[test]
    fn a_state_comes_back_and_one_of_a_newer_release_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let state = State { file: Some(folder.path().join("s")) };
        assert_eq!(state.load::<Place>(1).unwrap(), None);
        state.save(2, &Place { offset: 7 }).unwrap();
        assert_eq!(state.load(2).unwrap(), Some(Place { offset: 7 }));
        let error = state.load::<Place>(1).unwrap_err();
        assert!(error.status() == 2 && error.to_string().contains("newer release"), "{error}");
        std::fs::write(state.path().unwrap(), r#"{"offset":3}"#).unwrap();
        assert_eq!(state.load(2).unwrap(), Some(Place { offset: 3 }), "the first releases wrote no version");
    }
}

//! The state file, in which a command saves its progress for the next run.

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Context, Error, Out, Result};

/// The `--state FILE` option of commands that resume where their last run ended.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct StateArgs {
    /// Save progress in FILE and resume from it
    #[arg(id = "state", long, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// The maximum size of a state file, far above any real one.
const MAX_STATE_BYTES: u64 = 64 << 20;

#[derive(Serialize)]
struct VersionedState<'a, T> {
    version: u32,
    #[serde(flatten)]
    state: &'a T,
}

#[derive(Deserialize)]
struct VersionHeader {
    /// Absent in the state files of early releases.
    #[serde(default = "first_version")]
    version: u32,
}

fn first_version() -> u32 {
    1
}

impl StateArgs {
    /// Returns the path of the state file; `None` without `--state`.
    pub fn path(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Loads the state of the last run; `None` without `--state` or if the file does not exist. `version` is
    /// the newest format version that the command supports.
    ///
    /// # Errors
    /// Fails if the file cannot be read or parsed, or has a newer version.
    pub fn load<T: DeserializeOwned>(&self, version: u32) -> Result<Option<T>> {
        let Some(path) = self.file.as_deref().filter(|path| path.exists()) else { return Ok(None) };
        let context = format!("reading {}", path.display());
        let state_json = files::read(path, MAX_STATE_BYTES).context(&context)?;
        let header: VersionHeader = serde_json::from_slice(&state_json).invalid(&context)?;
        if header.version > version {
            let reason = format!(
                "written by a newer release (version {}; this one supports up to {version})",
                header.version
            );
            return Err(Error::invalid(context, reason)
                .hint("use the newer release, or remove the file to start over"));
        }
        serde_json::from_slice(&state_json).map(Some).invalid(context)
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
        let is_delivered = out.wait_until_consumed()?;
        if is_delivered {
            self.save(version, state)?;
        }
        Ok(is_delivered)
    }

    /// Saves the state atomically, so that it survives a power loss. Does nothing without `--state`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save<T: Serialize>(&self, version: u32, state: &T) -> Result<()> {
        let Some(path) = &self.file else { return Ok(()) };
        let context = format!("writing {}", path.display());
        let mut state_json = serde_json::to_vec(&VersionedState { version, state }).invalid(&context)?;
        state_json.push(b'\n');
        files::replace(path, &state_json, &files::Attributes::mode(0o600)).context(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Position {
        offset: u64,
    }

    #[test]
    fn state_round_trips_and_a_newer_version_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let state = StateArgs { file: Some(directory.path().join("s")) };
        assert_eq!(state.load::<Position>(1).unwrap(), None);
        state.save(2, &Position { offset: 7 }).unwrap();
        assert_eq!(state.load(2).unwrap(), Some(Position { offset: 7 }));
        let error = state.load::<Position>(1).unwrap_err();
        assert!(error.status() == 2 && error.to_string().contains("newer release"), "{error}");
        std::fs::write(state.path().unwrap(), r#"{"offset":3}"#).unwrap();
        assert_eq!(
            state.load(2).unwrap(),
            Some(Position { offset: 3 }),
            "the first releases wrote no version"
        );
    }
}

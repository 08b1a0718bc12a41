//! The state file, in which a command saves its progress for the next run.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Context, Error, Out, Result};

/// The `--state FILE` option of commands that resume where their last run ended.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct StateArgs {
    /// Save progress in FILE and resume from it
    #[arg(id = "state", long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[arg(skip)]
    lock: OnceLock<Arc<files::Lock>>,
}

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

/// Puts aside a state file whose loading has failed with `error`, and warns, so that the command can start over.
///
/// # Errors
/// Returns `error` if the file cannot be read at all, or if it has a newer version than `max_version`.
pub fn quarantine_state(path: &Path, max_version: u64, error: Error) -> Result<()> {
    // The version is in the file's JSON object, or in its first line if other content follows a header.
    let is_damaged = files::read(path, files::MAX_STATE_BYTES).is_ok_and(|content| {
        let first_line = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
        [&content, first_line].iter().all(|json| files::unsupported_version(json, max_version).is_none())
    });
    if !is_damaged {
        return Err(error);
    }
    let new_path = files::quarantine(path).context("putting a damaged state aside")?;
    crate::warn(format!("{error}; it is kept as {}, and the state starts over", new_path.display()));
    Ok(())
}

impl StateArgs {
    /// Returns the path of the state file; `None` without `--state`.
    pub fn path(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    /// Locks the state until the process ends, and loads that of the last run; `None` without `--state` or if the
    /// file does not exist. `version` is the newest format version that the command supports.
    ///
    /// # Errors
    /// Fails with status 3 if another run has the lock, and otherwise as [`Self::load_unlocked`].
    pub fn load<T: DeserializeOwned>(&self, version: u32) -> Result<Option<T>> {
        match self.file.as_deref().filter(|_| self.lock.get().is_none()).map(files::Lock::acquire_sidecar) {
            // On a disk without room for the lock, no other run can save a state either.
            Some(Err(error)) if error.is_disk_full() => {}
            Some(lock) => _ = self.lock.set(Arc::new(lock.context("locked: locking the state")?)),
            None => {}
        }
        self.load_unlocked(version)
    }

    /// Loads a state that the caller has locked, or a cache that several processes share.
    ///
    /// # Errors
    /// Fails if the file cannot be read or parsed, or has a newer version.
    pub fn load_unlocked<T: DeserializeOwned>(&self, version: u32) -> Result<Option<T>> {
        let Some(path) = self.file.as_deref().filter(|path| path.exists()) else { return Ok(None) };
        let context = format!("reading {}", path.display());
        let state_json = files::read(path, files::MAX_STATE_BYTES).context(&context)?;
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
        let is_delivered = self.wait_for_delivery(out)?;
        if is_delivered {
            self.save(version, state)?;
        }
        Ok(is_delivered)
    }

    /// Returns whether the reader has consumed all that was printed. Without `--state`, it only flushes.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn wait_for_delivery(&self, out: &mut Out) -> Result<bool> {
        if self.file.is_some() { out.wait_until_consumed() } else { out.flush().map(|()| !out.is_closed()) }
    }

    /// Saves the state atomically, so that it survives a power loss. Does nothing without `--state`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save<T: Serialize>(&self, version: u32, state: &T) -> Result<()> {
        let Some(path) = &self.file else { return Ok(()) };
        files::write_state(path, &VersionedState { version, state })
            .context(format!("writing {}", path.display()))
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
        let state = StateArgs { file: Some(directory.path().join("s")), ..StateArgs::default() };
        assert_eq!(state.load::<Position>(1).unwrap(), None);

        let overlapping_run = StateArgs { file: state.file.clone(), ..StateArgs::default() };
        assert_eq!(overlapping_run.load::<Position>(1).unwrap_err().status(), 3);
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

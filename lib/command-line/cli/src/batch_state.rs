//! State that a command carries from one batch to the next, safe against redelivery.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::{BatchId, Context, Error, Result};

/// A command's state after the last batch.
///
/// An unacknowledged batch is redelivered and must start from the same state as before. The state after a
/// batch is therefore written to `FILE.next`. That file replaces `FILE` when a different batch arrives, which
/// proves that the earlier one was acknowledged.
#[derive(Debug)]
pub struct BatchState {
    next_path: PathBuf,
    batch: BatchId,
    _lock: files::Lock,
}

/// The first line of a state file; the state follows it.
#[derive(Debug, Serialize, Deserialize)]
struct StateHeader {
    version: u32,
    batch: String,
    sha256: String,
}

const STATE_VERSION: u32 = 1;

const MAX_STATE_BYTES: u64 = 8 << 30;

const RESUME_CONTEXT: &str = "continuing from the last batch";

impl BatchState {
    /// Locks the state file, and returns the state from before `batch` if there is one.
    ///
    /// # Errors
    /// Fails if the file cannot be read, belongs to another stream of batches, or is locked by another run.
    pub fn open(path: &Path, batch: &BatchId) -> Result<(Self, Option<Vec<u8>>)> {
        Self::open_with(path, batch, |_, error| Err(error))
    }

    /// Like [`Self::open`], for a command that should rather lose its state than stop. Under an unattended source, a
    /// file that is damaged or belongs to other batches is put aside.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_or_reset(path: &Path, batch: &BatchId) -> Result<(Self, Option<Vec<u8>>)> {
        if !crate::is_unattended() {
            return Self::open(path, batch);
        }
        Self::open_with(path, batch, |file, error| crate::quarantine_state(file, STATE_VERSION.into(), error))
    }

    fn open_with(
        path: &Path,
        batch: &BatchId,
        recover: fn(&Path, Error) -> Result<()>,
    ) -> Result<(Self, Option<Vec<u8>>)> {
        let mut next_path = path.as_os_str().to_owned();
        next_path.push(".next");
        let next_path = PathBuf::from(next_path);
        let lock = files::Lock::acquire_sidecar(path).context("locked: locking a state")?;
        let load = |file: &Path| {
            let state = read_state(file).and_then(|state| match state {
                Some((saved_batch, _)) if saved_batch.stream != batch.stream => {
                    let reason =
                        format!("{} belongs to other batches: {saved_batch}, not {batch}", path.display());
                    Err(Error::invalid(RESUME_CONTEXT, reason)
                        .hint("remove it and the file .next beside it to start over"))
                }
                state => Ok(state),
            });
            state.or_else(|error| recover(file, error).map(|()| None))
        };

        let pending_state = load(&next_path)?;
        let committed_state = load(path)?;
        let is_acknowledged = pending_state.as_ref().is_some_and(|(saved_batch, _)| saved_batch != batch);
        if is_acknowledged {
            std::fs::rename(&next_path, path).context(RESUME_CONTEXT)?;
        }

        let state = if is_acknowledged { pending_state } else { committed_state };
        Ok((Self { next_path, batch: batch.clone(), _lock: lock }, state.map(|(_, state)| state)))
    }

    /// Saves the state after the batch. Call this only after the whole batch was read.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn save(&self, state: &[u8]) -> Result<()> {
        let context = format!("writing {}", self.next_path.display());
        let header = StateHeader {
            version: STATE_VERSION,
            batch: self.batch.to_string(),
            sha256: files::sha256_hex(state),
        };
        let mut content = serde_json::to_vec(&header).invalid(&context)?;
        content.push(b'\n');
        content.extend_from_slice(state);
        files::replace(&self.next_path, &content, &files::Attributes::mode(0o600)).context(context)
    }
}

fn read_state(path: &Path) -> Result<Option<(BatchId, Vec<u8>)>> {
    let context = format!("reading {}", path.display());
    if !path.try_exists().context(&context)? {
        return Ok(None);
    }

    let mut content = files::read(path, MAX_STATE_BYTES).context(&context)?;
    let header_end = content.iter().position(|byte| *byte == b'\n').map_or(0, |header_end| header_end + 1);
    let state = content.split_off(header_end);
    let not_a_state_file = |_| Error::invalid(&context, "not a state file for batches");
    let header: StateHeader = serde_json::from_slice(&content).map_err(not_a_state_file)?;
    if header.version > STATE_VERSION {
        return Err(Error::invalid(context, format!("version {} is not supported", header.version)));
    }

    if header.sha256 != files::sha256_hex(&state) {
        return Err(Error::invalid(context, "it was changed or truncated since it was written"));
    }

    let batch = header.batch.parse().map_err(|reason: String| Error::invalid(context, reason))?;
    Ok(Some((batch, state)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redelivered_batch_restarts_from_the_same_state_and_the_next_continues() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        let batch = |number| BatchId { stream: "s".to_owned(), number };

        // Each case: the batch number, the state that it must find, and the state that it saves.
        for (number, before, after) in [
            (1, None, Some("half")),
            (1, None, Some("one")),
            (2, Some("one"), None),
            (2, Some("one"), Some("two")),
            (2, Some("one"), Some("two, again")),
            (4, Some("two, again"), Some("four")),
        ] {
            let (state, loaded_state) = BatchState::open(&path, &batch(number)).unwrap();
            assert_eq!(loaded_state.as_deref(), before.map(str::as_bytes), "batch {number}");
            if let Some(after) = after {
                state.save(after.as_bytes()).unwrap();
            }
        }

        let other_stream_batch = BatchId { stream: "t".to_owned(), number: 5 };
        assert_eq!(BatchState::open(&path, &other_stream_batch).unwrap_err().status(), 2);
        std::fs::write(&path, "{}").unwrap();
        assert_eq!(BatchState::open(&path, &batch(4)).unwrap_err().status(), 2);
    }
}

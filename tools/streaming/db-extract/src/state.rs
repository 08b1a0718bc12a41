//! The `--state` file, which records the rows that were delivered.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use cli::{Context, Error};
use streaming_records::Checkpoint;

/// The newest state format version that this release reads.
const STATE_FORMAT_VERSION: u64 = 1;

/// The state file, locked against concurrent runs.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) path: PathBuf,
    pub(crate) lock: files::Lock,
    /// The checkpoints whose rows are not acknowledged yet, oldest first.
    pending_checkpoints: VecDeque<Checkpoint>,
}

impl State {
    /// Locks the state file, and returns its checkpoint if it exists.
    pub(crate) fn open(path: &Path) -> cli::Result<(Self, Option<Checkpoint>)> {
        let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
        let state = Self { path: path.to_owned(), lock, pending_checkpoints: VecDeque::new() };
        let context = format!("reading {}", path.display());
        if !path.try_exists().context(&context)? {
            return Ok((state, None));
        }

        let state_json = files::read_versioned(path, STATE_FORMAT_VERSION).context("reading the state")?;
        let checkpoint = serde_json::from_slice(&state_json).map_err(|error| {
            Error::invalid(&context, format!("not a state file of db-extract: {error}"))
                .hint("use another file to start over")
        })?;
        Ok((state, Some(checkpoint)))
    }

    /// Atomically replaces the state file with this checkpoint.
    pub(crate) fn save(&self, checkpoint: &Checkpoint) -> cli::Result<()> {
        files::write_state(&self.path, checkpoint).context("writing the state")
    }

    /// Queues a checkpoint, to be saved once its rows are acknowledged.
    pub(crate) fn save_after_ack(&mut self, checkpoint: Checkpoint) {
        self.pending_checkpoints.push_back(checkpoint);
    }

    /// Saves the newest pending checkpoint that `rows` acknowledged rows cover.
    pub(crate) fn acknowledge(&mut self, rows: u64) -> cli::Result<()> {
        let mut newest_acked = None;
        while self.pending_checkpoints.front().is_some_and(|checkpoint| checkpoint.rows <= rows) {
            newest_acked = self.pending_checkpoints.pop_front();
        }
        if let Some(checkpoint) = newest_acked {
            self.save(&checkpoint)?;
        }
        Ok(())
    }

    /// Returns the row count that must be acknowledged, or `None` if no checkpoint is pending.
    pub(crate) fn awaited_rows(&self) -> Option<u64> {
        self.pending_checkpoints.back().map(|checkpoint| checkpoint.rows)
    }
}

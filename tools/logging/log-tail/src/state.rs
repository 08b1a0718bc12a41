//! The state file, which holds the read positions of all logs.

use std::path::Path;

use batch_options::LastLoss;
use cli::{Context, Error};
use serde::{Deserialize, Serialize};

use crate::log::Log;

/// Current format version of the state file.
const STATE_VERSION: u64 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct State {
    #[serde(default)]
    version: u64,
    pub(crate) logs: Vec<Log>,
    /// The latest loss, in bytes.
    #[serde(default, skip_serializing_if = "LastLoss::is_none")]
    pub(crate) last_loss: LastLoss,
}

impl Default for State {
    fn default() -> Self {
        Self { version: STATE_VERSION, logs: Vec::new(), last_loss: LastLoss::default() }
    }
}

/// Locks the state file against concurrent runs. Also returns its content, if it exists. If the run `is_unattended`,
/// a damaged state is replaced by one that records a loss, and from which all logs are read again.
pub(crate) fn open(path: &Path, is_unattended: bool) -> cli::Result<(files::Lock, Option<State>)> {
    let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
    let (mut state, was_damaged) =
        batch_options::load_or_reset(is_unattended.then_some(path), STATE_VERSION, || load(path))?;
    if was_damaged {
        state.insert(State::default()).last_loss.add(0);
    }
    Ok((lock, state))
}

fn load(path: &Path) -> cli::Result<Option<State>> {
    let context = format!("reading {}", path.display());
    if !path.try_exists().context(&context)? {
        return Ok(None);
    }
    let state_json = files::read_versioned(path, STATE_VERSION).context("reading the state")?;
    let state: State = serde_json::from_slice(&state_json).map_err(|error| {
        Error::invalid(&context, format!("not a state file of log-tail: {error}"))
            .hint("use another file to start over")
    })?;
    Ok(Some(State { version: STATE_VERSION, ..state }))
}

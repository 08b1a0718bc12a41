//! The state file, which holds the read positions of all logs.

use std::path::Path;

use cli::{Context, Error};
use serde::{Deserialize, Serialize};

use crate::log::Log;

/// Maximum size of the state file: enough for thousands of logs.
const MAX_STATE_BYTES: u64 = 64 << 20;
/// Current format version of the state file.
const STATE_VERSION: u64 = 1;

#[derive(Debug, Serialize)]
pub(crate) struct StateContent<'a> {
    version: u64,
    logs: &'a [Log],
}

impl<'a> StateContent<'a> {
    pub(crate) fn new(logs: &'a [Log]) -> Self {
        Self { version: STATE_VERSION, logs }
    }
}

/// Locks the state file against concurrent runs. Also returns the saved logs, if the file exists.
pub(crate) fn open(path: &Path) -> cli::Result<(files::Lock, Option<Vec<Log>>)> {
    #[derive(Deserialize)]
    struct StoredState {
        logs: Vec<Log>,
    }
    let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
    let context = format!("reading {}", path.display());
    if !path.try_exists().context(&context)? {
        return Ok((lock, None));
    }
    let state_json =
        files::read_versioned(path, MAX_STATE_BYTES, STATE_VERSION).context("reading the state")?;
    let stored_state: StoredState = serde_json::from_slice(&state_json).map_err(|error| {
        Error::invalid(&context, format!("not a state file of log-tail: {error}"))
            .hint("use another file to start over")
    })?;
    Ok((lock, Some(stored_state.logs)))
}

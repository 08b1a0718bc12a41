//! The state file: how far each log was read.

use std::path::{Path, PathBuf};

use cli::{Context, Error};
use serde::{Deserialize, Serialize};

use crate::log::Log;

/// Thousands of logs.
const LIMIT_BYTES: u64 = 64 << 20;
/// The newest form of a state.
const VERSION: u64 = 1;

/// The state file, held against other runs.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) path: PathBuf,
    pub(crate) lock: files::Lock,
}

/// What is in it.
#[derive(Debug, Serialize)]
pub(crate) struct Content<'a> {
    version: u64,
    logs: &'a [Log],
}

impl<'a> Content<'a> {
    pub(crate) fn of(logs: &'a [Log]) -> Self {
        Self { version: VERSION, logs }
    }
}

impl State {
    /// Takes hold of it; with the logs that were kept there, if any were.
    pub(crate) fn open(path: &Path) -> cli::Result<(Self, Option<Vec<Log>>)> {
        #[derive(Deserialize)]
        struct Kept {
            logs: Vec<Log>,
        }
        let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
        let this = Self { path: path.to_owned(), lock };
        let doing = format!("reading {}", path.display());
        if !path.try_exists().context(&doing)? {
            return Ok((this, None));
        }
        let text = files::read_versioned(path, LIMIT_BYTES, VERSION).context("reading the state")?;
        let kept: Kept = serde_json::from_slice(&text).map_err(|error| {
            Error::invalid(&doing, format!("not a state file of log-tail: {error}"))
                .hint("use another file to start over")
        })?;
        Ok((this, Some(kept.logs)))
    }

    /// What was read so far is given.
    pub(crate) fn keep(&self, logs: &[Log]) -> cli::Result<()> {
        let doing = "writing the state";
        let mut line = serde_json::to_vec(&Content::of(logs)).invalid(doing)?;
        line.push(b'\n');
        files::replace(&self.path, &line, &files::Attributes::mode(0o600)).context(doing)
    }
}

//! The losses of a source. It keeps the latest in its state, so that a restart does not hide it.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use batch_spool::{Loss, Spool};
use cli::{Context, Result};
use serde::{Deserialize, Serialize};

/// Losses that are less than this apart are added up.
const EPISODE_GAP_SECS: u64 = 86_400;

/// The amount of input that was lost in the latest episode, and when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastLoss {
    /// The amount in the source's unit, as far as it is known.
    pub amount: u64,
    /// The Unix time of the latest loss; 0 if there was none.
    pub at: u64,
}

impl LastLoss {
    /// Records a loss at the current time.
    pub fn add(&mut self, amount: u64) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let earlier_amount = if now < self.at + EPISODE_GAP_SECS { self.amount } else { 0 };
        *self = Self { amount: earlier_amount + amount, at: now };
    }

    /// Whether nothing was ever lost.
    pub fn is_none(&self) -> bool {
        self.at == 0
    }
}

/// Loads a source's state. If the source is unattended, it gives the file's `path`, and a damaged file is put aside.
/// Also returns whether that has happened.
///
/// # Errors
/// As `load`, unless the file was put aside.
pub fn load_or_reset<T>(
    path: Option<&Path>,
    max_version: u64,
    load: impl FnOnce() -> Result<Option<T>>,
) -> Result<(Option<T>, bool)> {
    let Some(path) = path else { return Ok((load()?, false)) };
    let ledger = batch_spool::pending_counts(path);
    let is_newer = matches!(ledger, Err(batch_spool::Error::NewerLedger { .. }));
    match load().and_then(|state| ledger.context("continuing from the state").map(|_| state)) {
        Ok(state) => Ok((state, false)),
        Err(error) if is_newer || is_intact(path) => Err(error),
        Err(error) => cli::quarantine_state(path, max_version, error).map(|()| (None, true)),
    }
}

/// Whether the file is a complete JSON object. If it cannot be loaded, it is then another command's, and not damaged.
fn is_intact(path: &Path) -> bool {
    let content = files::read(path, files::MAX_STATE_BYTES).unwrap_or_default();
    serde_json::from_slice::<serde_json::Map<_, _>>(&content).is_ok_and(|object| !object.is_empty())
}

/// Reports and returns what the spool has lost since the last call.
pub fn take_loss(spool: &mut Spool) -> Option<Loss> {
    spool.take_loss().inspect(report)
}

pub(crate) fn report(Loss { rows, bytes }: &Loss) {
    let rows = if *rows > 0 { format!(" ({rows} rows)") } else { String::new() };
    cli::warn_with_hint(
        format!("{bytes} bytes{rows} of the spool are lost, since its files were damaged or missing"),
        "what is left of them is kept beside the state as *.damaged, for a week",
    );
}

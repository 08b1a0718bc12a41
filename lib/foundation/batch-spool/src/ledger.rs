//! What the state's file knows of batches, beside the source's own place.

use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::batch::Batch;
use crate::{Error, Result};

/// The field of the state that is ours.
const FIELD: &str = "into";

/// The newest format we know.
const VERSION: u32 = 1;

/// A million rows of an overlap, and some.
const LIMIT_BYTES: u64 = 1 << 28;

/// Which batches wait, and for whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ledger {
    pub(crate) version: u32,
    /// What tells the batches of this state from those of any other.
    pub(crate) stream: String,
    /// The number of the next batch.
    pub(crate) next: u64,
    /// Of each command, in their order, the number of the first batch it has not taken.
    pub(crate) taken: Vec<u64>,
    /// Those that wait, oldest first.
    pub(crate) batches: Vec<Batch>,
    /// What is safe already of the one that still grows, if its source said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) growing: Option<Batch>,
}

impl Ledger {
    /// What earlier runs left for so many commands, or a new one.
    pub(crate) fn open(state: &Path, commands: usize) -> Result<Self> {
        let mut ledger = read(state)?.unwrap_or_else(|| Self {
            version: VERSION,
            stream: format!("{:016x}", RandomState::new().build_hasher().finish()),
            next: 1,
            taken: Vec::new(),
            batches: Vec::new(),
            growing: None,
        });
        // Its run ended before it was whole: what was safe is a batch now.
        if let Some(batch) = ledger.growing.take() {
            batch.cut(state)?;
            ledger.next = batch.number + 1;
            ledger.batches.push(batch);
        }
        if let Some(left) = ledger.taken.iter().skip(commands).position(|taken| *taken < ledger.next) {
            let why =
                format!("batches wait for command {}, and only {commands} are given", commands + left + 1);
            return Err(Error::Kept(why));
        }
        // A command that is new gets what comes from now on.
        ledger.taken.resize(commands, ledger.next);
        Ok(ledger)
    }

    /// How many batches wait, and their rows.
    pub(crate) fn waiting(&self) -> (usize, u64) {
        let batches = self.batches.iter().chain(&self.growing);
        (batches.clone().count(), batches.map(|batch| batch.rows).sum())
    }

    /// Takes what all commands have out of it.
    pub(crate) fn drop_taken(&mut self) -> Vec<Batch> {
        let first = self.taken.iter().min().copied().unwrap_or(self.next);
        let waits = self.batches.iter().position(|batch| batch.number >= first).unwrap_or(self.batches.len());
        self.batches.drain(..waits).collect()
    }

    /// Replaces the state's file: the source's place and ours at once.
    pub(crate) fn write(&self, path: &Path, source: &Value) -> Result<()> {
        let wrong = |why: serde_json::Error| Error::Kept(why.to_string());
        let mut state = source.clone();
        state[FIELD] = serde_json::to_value(self).map_err(wrong)?;
        let mut line = serde_json::to_vec(&state).map_err(wrong)?;
        line.push(b'\n');
        Ok(files::replace(path, &line, &files::Attributes::mode(0o600))?)
    }
}

fn read(state: &Path) -> Result<Option<Ledger>> {
    if !state.exists() {
        return Ok(None);
    }
    let text = files::read(state, LIMIT_BYTES)?;
    let wrong = |why: &dyn std::fmt::Display| Error::Kept(format!("{}: {why}", state.display()));
    let mut found: Value = serde_json::from_slice(&text).map_err(|why| wrong(&why))?;
    let Some(ours) = found.get_mut(FIELD).map(Value::take) else { return Ok(None) };
    if let Some(version) = ours["version"].as_u64().filter(|version| *version > u64::from(VERSION)) {
        return Err(wrong(&format!("its batches have version {version}: written by a newer release")));
    }
    serde_json::from_value(ours).map(Some).map_err(|why| wrong(&why))
}

/// The batches that wait beside a state, oldest first.
///
/// # Errors
/// Fails if the state cannot be read.
pub fn batches(state: &Path) -> Result<Vec<Batch>> {
    Ok(read(state)?.map_or(Vec::new(), |ledger| ledger.batches.into_iter().chain(ledger.growing).collect()))
}

/// How many batches wait beside a state, and their rows.
///
/// # Errors
/// Fails if the state cannot be read.
pub fn waiting(state: &Path) -> Result<(usize, u64)> {
    Ok(read(state)?.map_or((0, 0), |ledger| ledger.waiting()))
}

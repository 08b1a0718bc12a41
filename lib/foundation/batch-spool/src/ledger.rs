//! The ledger: the part of the state file that tracks batches, next to the source's own position.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::batch::{self, Batch};
use crate::error::IoContext;
use crate::{Error, Result};

/// The key of the ledger in the state file's JSON object.
const LEDGER_KEY: &str = "into";

/// The newest supported version of the ledger format.
const LEDGER_VERSION: u32 = 1;

/// The pending batches, and how far each command has acknowledged them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ledger {
    pub(crate) version: u32,
    /// A random ID that distinguishes this spool's batches from those of any other.
    pub(crate) stream: String,
    /// The number of the next batch.
    #[serde(rename = "next")]
    pub(crate) next_number: u64,
    /// For each command, in order, the number of the first batch that it has not acknowledged.
    #[serde(rename = "taken")]
    pub(crate) first_unacked: Vec<u64>,
    /// For each command, the number of the last batch that reached the end of its pipeline, or 0. It is empty after
    /// an earlier release has written the state.
    #[serde(default, rename = "reached")]
    pub(crate) last_reached: Vec<u64>,
    /// The pending batches, oldest first.
    pub(crate) batches: Vec<Batch>,
    /// The durable part of the open batch, if the source has asked for it to be synced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "growing")]
    pub(crate) open_batch: Option<Batch>,
    /// The loss that the source has not recorded yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) loss: Option<Loss>,
}

/// The batches that an unattended spool has skipped, because they or the state file were damaged or missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// The number of their rows, as far as it is known.
    pub rows: u64,
    /// Their size.
    pub bytes: u64,
}

/// The source's part of the state file, as the text of a JSON object.
#[derive(Debug)]
pub(crate) struct SourceState(Vec<u8>);

impl SourceState {
    pub(crate) fn new(state: &impl Serialize) -> Result<Self> {
        match serde_json::to_vec(state) {
            Ok(json) if json.ends_with(b"}") => Ok(Self(json)),
            Ok(json) if json == b"null" => Ok(Self(b"{}".into())),
            Ok(_) => Err(Error::InvalidState("the source's state is not an object".to_owned())),
            Err(error) => Err(Error::InvalidState(error.to_string())),
        }
    }
}

impl Ledger {
    /// Loads the ledger of earlier runs, or creates one, for `command_count` commands.
    pub(crate) fn open(state_path: &Path, command_count: usize) -> Result<Self> {
        let mut ledger = read_ledger(state_path)?.unwrap_or_else(|| Self {
            version: LEDGER_VERSION,
            stream: format!("{:016x}", getrandom::u64().expect("the system has random numbers")),
            next_number: 1,
            first_unacked: Vec::new(),
            last_reached: Vec::new(),
            batches: Vec::new(),
            open_batch: None,
            loss: None,
        });

        // The last run ended with a batch still open: its durable part becomes a sealed batch.
        if let Some(batch) = ledger.open_batch.take() {
            batch.truncate(state_path)?;
            ledger.next_number = batch.number + 1;
            ledger.batches.push(batch);
        }

        if let Some(extra_index) = ledger
            .first_unacked
            .iter()
            .skip(command_count)
            .position(|first_unacked| *first_unacked < ledger.next_number)
        {
            let message = format!(
                "batches wait for command {}, and only {command_count} are given",
                command_count + extra_index + 1
            );
            return Err(Error::InvalidState(message));
        }

        // The state of an earlier release has no `last_reached` for its commands.
        ledger.last_reached.resize(ledger.first_unacked.len(), 0);

        // A new command gets only future batches.
        ledger.last_reached.resize(command_count, ledger.next_number.saturating_sub(1));
        ledger.first_unacked.resize(command_count, ledger.next_number);
        Ok(ledger)
    }

    /// Returns the number of pending batches and of their rows.
    pub(crate) fn pending_counts(&self) -> (usize, u64) {
        let batches = self.batches.iter().chain(&self.open_batch);
        (batches.clone().count(), batches.map(|batch| batch.rows).sum())
    }

    /// Removes and returns the batches that all commands have acknowledged.
    pub(crate) fn drain_acknowledged(&mut self) -> Vec<Batch> {
        let first_unacked = self.first_unacked.iter().min().copied().unwrap_or(self.next_number);
        let acked_count =
            self.batches.iter().position(|batch| batch.number >= first_unacked).unwrap_or(self.batches.len());
        self.batches.drain(..acked_count).collect()
    }

    /// Atomically replaces the state file with the source's state and this ledger.
    pub(crate) fn write(&self, path: &Path, SourceState(source_json): &SourceState) -> Result<()> {
        // Only the ledger is encoded again: the source's state can be large, and is written twice for each batch.
        let mut json = source_json[..source_json.len() - 1].to_vec();
        let separator = if json == b"{" { "" } else { "," };
        json.extend(format!("{separator}\"{LEDGER_KEY}\":").bytes());
        serde_json::to_writer(&mut json, self).map_err(|error| Error::InvalidState(error.to_string()))?;
        json.push(b'}');
        Ok(files::write_state_json(path, json)?)
    }

    pub(crate) fn add_loss(&mut self, rows: u64, bytes: u64) {
        let loss = self.loss.get_or_insert_default();
        loss.rows += rows;
        loss.bytes += bytes;
    }

    /// Removes the batch files that a killed run has left half written or not yet deleted. If the state file
    /// `is_lost`, they may hold undelivered rows, and are put aside and counted instead.
    pub(crate) fn clear_orphans(&mut self, state_path: &Path, is_lost: bool) -> Result<()> {
        let context = format!("looking for batches of {}", state_path.display());
        for orphan in batch::find_orphans(state_path, &self.batches).context(&context)? {
            if is_lost {
                self.add_loss(0, fs::metadata(&orphan).context(&context)?.len());
                files::quarantine(&orphan)?;
            } else {
                fs::remove_file(&orphan).context(&context)?;
            }
        }
        Ok(())
    }
}

fn read_ledger(state_path: &Path) -> Result<Option<Ledger>> {
    if !state_path.exists() {
        return Ok(None);
    }

    let state_bytes = files::read(state_path, files::MAX_STATE_BYTES)?;
    let invalid_state =
        |error: &dyn std::fmt::Display| Error::InvalidState(format!("{}: {error}", state_path.display()));
    let mut state: Value = serde_json::from_slice(&state_bytes).map_err(|error| invalid_state(&error))?;
    let Some(ledger) = state.get_mut(LEDGER_KEY).map(Value::take) else { return Ok(None) };
    if let Some(version) = ledger["version"].as_u64().filter(|version| *version > u64::from(LEDGER_VERSION)) {
        return Err(Error::NewerLedger { path: state_path.to_owned(), version });
    }
    serde_json::from_value(ledger).map(Some).map_err(|error| invalid_state(&error))
}

/// Returns the pending batches of a state file, oldest first.
///
/// # Errors
/// Fails if the state file cannot be read.
pub fn pending_batches(state_path: &Path) -> Result<Vec<Batch>> {
    Ok(read_ledger(state_path)?
        .map_or(Vec::new(), |ledger| ledger.batches.into_iter().chain(ledger.open_batch).collect()))
}

/// Returns the ID with which the names of a state file's batches start, if it has a spool.
///
/// # Errors
/// Fails if the state file cannot be read.
pub fn spool_id(state_path: &Path) -> Result<Option<String>> {
    Ok(read_ledger(state_path)?.map(|ledger| ledger.stream))
}

/// Returns the number of pending batches of a state file, and of their rows.
///
/// # Errors
/// Fails if the state file cannot be read.
pub fn pending_counts(state_path: &Path) -> Result<(usize, u64)> {
    Ok(read_ledger(state_path)?.map_or((0, 0), |ledger| ledger.pending_counts()))
}

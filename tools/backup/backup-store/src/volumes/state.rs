//! What a node keeps between its runs.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use cli::{Context, Result};
use cluster_records::volumes::NodeReport;
use records::host_files::VOLUME_BACKUPS_DIR;
use serde::{Deserialize, Serialize};

use super::hooks::Exec;
use super::keys::Key;
use super::schedule::now_s;

const FILE: &str = "state.json";
const VERSION: u64 = 1;

#[derive(Serialize, Deserialize)]
pub(crate) struct State {
    version: u64,
    /// The store to which the rest refers.
    store: String,
    /// `None` until this node has had a claim.
    pub(crate) key: Option<Key>,
    /// The last date of the schedule, in seconds since 1970.
    pub(crate) round_started_at: u64,
    /// Whether a run has started restic and has not ended, so that the repository may have its lock.
    pub(crate) is_unfinished: bool,
    /// The command that a pod is owed, since its command before the backup has started.
    pub(crate) owed_hook: Option<Exec>,
    pub(crate) report: NodeReport,
}

/// Creates the private directory of the state, and returns the path of a lock in it.
pub(crate) fn lock_path(name: &str) -> Result<std::path::PathBuf> {
    let context = format!("creating {VOLUME_BACKUPS_DIR}");
    DirBuilder::new().recursive(true).mode(0o700).create(VOLUME_BACKUPS_DIR).context(context)?;
    Ok(Path::new(VOLUME_BACKUPS_DIR).join(format!("{name}.lock")))
}

impl State {
    /// Reads the state. For another store, all claims are due again.
    pub(crate) fn load(store: &str) -> Result<Self> {
        Self::read(&Path::new(VOLUME_BACKUPS_DIR).join(FILE), store)
    }

    fn read(path: &Path, store: &str) -> Result<Self> {
        let mut owed_hook = None;
        if path.exists() {
            let context = format!("reading {}", path.display());
            let text = files::read_versioned(path, VERSION).context(&context)?;
            let state: Self = serde_json::from_slice(&text).invalid(&context)?;
            if state.store == store {
                return Ok(state);
            }
            owed_hook = state.owed_hook;
        }

        Ok(Self {
            version: VERSION,
            store: store.to_owned(),
            key: None,
            round_started_at: 0,
            is_unfinished: false,
            owed_hook,
            report: NodeReport { since: now_s(), ..NodeReport::default() },
        })
    }

    pub(crate) fn save(&self) -> Result<()> {
        files::write_state(&Path::new(VOLUME_BACKUPS_DIR).join(FILE), self).context("saving the state")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A worker of tests/e2e/backup/volumes.sh has written the sample, with release 0.4.0.
    #[test]
    fn a_stored_state_keeps_its_key_and_its_claims() {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/stored/volume-backups.json");
        let stored: serde_json::Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();

        let state = State::read(&path, stored["store"].as_str().unwrap()).unwrap();
        assert_eq!(serde_json::to_value(state).unwrap(), stored);

        let state = State::read(&path, "s3://other").unwrap();
        assert!(state.key.is_none() && state.report.claims.is_empty());
    }
}

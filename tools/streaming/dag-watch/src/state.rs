//! The `--state` file, which lets a later process resume following a run.

use std::path::{Path, PathBuf};

use cli::{Context, Error};
use serde::{Deserialize, Serialize};

/// The newest state format that this release can read.
const FORMAT_VERSION: u64 = 1;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunState {
    pub(crate) dag: String,
    pub(crate) run: String,
    /// The URL of Airflow's API; the first releases did not store it.
    #[serde(default)]
    pub(crate) url: Option<String>,
    /// The number of times that the run's failed tasks were cleared for a retry.
    pub(crate) cleared: u32,
    /// Whether the run was followed to its end, and its result reported.
    pub(crate) done: bool,
}

/// The state file, locked for the lifetime of this value.
pub(crate) struct StateFile {
    path: PathBuf,
    #[expect(dead_code, reason = "held for its drop")]
    lock: files::Lock,
}

impl StateFile {
    pub(crate) fn open(path: &Path) -> cli::Result<Self> {
        let lock = PathBuf::from(format!("{}.lock", path.display()));
        let lock = files::Lock::acquire(&lock).context(format!("taking {}", path.display()))?;
        Ok(Self { path: path.to_owned(), lock })
    }

    /// Reads the state that an earlier process saved; `None` if there is none, or its run has ended.
    pub(crate) fn read(&self, dag: &str, url: &str) -> cli::Result<Option<RunState>> {
        if !self.path.exists() {
            return Ok(None);
        }

        let state_json = files::read_versioned(&self.path, FORMAT_VERSION).context("reading the state")?;
        let context = format!("reading {}", self.path.display());
        let state: RunState = serde_json::from_slice(&state_json).invalid(&context)?;
        if state.dag != dag {
            return Err(
                Error::invalid(context, format!("it is about {}", state.dag)).hint("one file for each DAG")
            );
        }

        if let Some(saved_url) = state.url.as_ref().filter(|saved_url| *saved_url != url && !state.done) {
            return Err(Error::invalid(context, format!("its run {} is at {saved_url}", state.run))
                .hint("one file for each Airflow; if Airflow has moved, remove the file and use --run"));
        }
        Ok(if state.done { None } else { Some(state) })
    }

    pub(crate) fn write(&self, state: &RunState) -> cli::Result<()> {
        files::write_state(&self.path, state).context(format!("writing {}", self.path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resumes_an_unfinished_run_under_an_exclusive_lock() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        let file = StateFile::open(&path).unwrap();
        assert_eq!(file.read("d", "a").unwrap(), None);

        let mut state = RunState { dag: "d".into(), run: "r".into(), url: None, cleared: 1, done: false };
        file.write(&state).unwrap();
        assert_eq!(StateFile::open(&path).err().map(|error| error.status()), Some(3));
        assert_eq!(file.read("d", "a").unwrap().as_ref(), Some(&state));
        assert_eq!(file.read("other", "a").unwrap_err().status(), 2);

        // The format of release 0.1.0 is read; a newer format is rejected.
        let old_format = r#"{"dag":"d","run":"r","cleared":1,"done":false}"#;
        std::fs::write(&path, old_format).unwrap();
        assert_eq!(file.read("d", "a").unwrap().as_ref(), Some(&state));
        std::fs::write(&path, old_format.replacen('{', r#"{"version":2,"#, 1)).unwrap();
        assert_eq!(file.read("d", "a").unwrap_err().hint_text(), Some("use the newer release"));
        state.url = Some("b".into());
        file.write(&state).unwrap();
        assert_eq!(file.read("d", "a").unwrap_err().status(), 2);

        assert_eq!(file.read("d", "b").unwrap().as_ref(), Some(&state));
        state.done = true;
        file.write(&state).unwrap();
        assert_eq!(file.read("d", "a").unwrap(), None);
    }
}

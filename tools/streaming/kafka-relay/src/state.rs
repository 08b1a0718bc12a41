//! How far a run has come, in a file for the next one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::Context;
use files::Attributes;
use serde::{Deserialize, Serialize};

/// The offset of the next message, by `TOPIC/PARTITION`.
type Next = BTreeMap<String, i64>;

/// A file of ours is no longer.
const LIMIT_BYTES: u64 = 4 << 20;
/// The newest form of a state.
const VERSION: u64 = 1;

/// What the file holds beside the batches of `--into`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kept {
    version: u64,
    pub(crate) next: Next,
}

/// Without `--into` the file holds the offsets alone, which every release reads.
#[derive(Deserialize)]
#[serde(untagged)]
enum Found {
    Kept(Kept),
    Next(Next),
}

/// The file, held against other runs.
pub(crate) struct State {
    pub(crate) path: PathBuf,
    pub(crate) lock: files::Lock,
    pub(crate) kept: Kept,
}

impl State {
    /// Takes hold of it, with what the last run wrote; nothing if there was none.
    pub(crate) fn open(path: &Path) -> cli::Result<Self> {
        let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
        let kept = if path.exists() { read(path)? } else { Kept { version: VERSION, next: Next::new() } };
        Ok(Self { path: path.to_owned(), lock, kept })
    }

    /// Fails if the state has the offsets of another topic: they would be lost, and its batches mixed in.
    pub(crate) fn require_topic(&self, topic: &str) -> cli::Result<()> {
        let mut topics = self.kept.next.keys().filter_map(|partition| Some(partition.rsplit_once('/')?.0));
        let Some(other) = topics.find(|other| *other != topic) else { return Ok(()) };
        let why = format!("it belongs to topic {other}, not to {topic}");
        Err(cli::Error::invalid("continuing from the state", why).hint("use one state file for each topic"))
    }

    pub(crate) fn write(&self) -> cli::Result<()> {
        let doing = format!("writing {}", self.path.display());
        let text = serde_json::to_vec(&self.kept.next).invalid(&doing)?;
        files::replace(&self.path, &text, &Attributes::mode(0o600)).context(doing)
    }
}

fn read(path: &Path) -> cli::Result<Kept> {
    let text = files::read_versioned(path, LIMIT_BYTES, VERSION).context("reading the state")?;
    Ok(match serde_json::from_slice(&text).invalid(format!("reading {}", path.display()))? {
        Found::Kept(kept) => kept,
        Found::Next(next) => Kept { version: VERSION, next },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_batches_it_is_written_as_the_first_release_reads_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        std::fs::write(&path, r#"{"version":1,"next":{"V/0":7}}"#).unwrap();
        State::open(&path).unwrap().write().unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), r#"{"V/0":7}"#);
    }

    #[test]
    fn a_state_of_the_first_release_is_read_and_one_of_a_release_to_come_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        std::fs::write(&path, r#"{"V/0":0,"V/1":2}"#).unwrap();
        assert_eq!(read(&path).unwrap().next, Next::from([("V/0".into(), 0), ("V/1".into(), 2)]));
        std::fs::write(&path, r#"{"version":2,"V":[0,2]}"#).unwrap();
        assert_eq!(read(&path).unwrap_err().hint_text(), Some("use the newer release"));
    }
}

//! The `--state` file, which stores the offsets at which the next run resumes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::Context;
use kafka::TopicIdentity;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The offset of the next message, by `TOPIC/PARTITION`.
type NextOffsets = BTreeMap<String, i64>;

/// The newest state format version that this release reads.
const STATE_FORMAT_VERSION: u64 = 1;

/// The content of the state file, apart from the `--into` batches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    version: u64,
    pub(crate) next: NextOffsets,
    /// The topic that gave out these offsets; unknown in the states of earlier releases.
    #[serde(default)]
    pub(crate) topic: TopicIdentity,
}

/// The layouts of the state file. Without `--into` it holds only the offsets, which every release can read;
/// the topic's identity is then in `FILE.topic`.
#[derive(Deserialize)]
#[serde(untagged)]
enum StoredState {
    Versioned(Checkpoint),
    OffsetsOnly(NextOffsets),
}

/// The state file, locked against concurrent runs.
pub(crate) struct State {
    pub(crate) path: PathBuf,
    pub(crate) lock: files::Lock,
    pub(crate) checkpoint: Checkpoint,
    /// The identity that this run has written to `FILE.topic`.
    written_topic: Option<TopicIdentity>,
}

impl State {
    /// Locks and reads the state file. A missing file gives an empty checkpoint.
    pub(crate) fn open(path: &Path) -> cli::Result<Self> {
        let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
        let checkpoint = if path.exists() {
            read_checkpoint(path)?
        } else {
            Checkpoint {
                version: STATE_FORMAT_VERSION,
                next: NextOffsets::new(),
                topic: TopicIdentity::default(),
            }
        };
        Ok(Self { path: path.to_owned(), lock, checkpoint, written_topic: None })
    }

    /// Fails if the state has the offsets of another topic: they would be lost, and its batches mixed in.
    pub(crate) fn require_topic(&self, topic: &str) -> cli::Result<()> {
        let mut topics =
            self.checkpoint.next.keys().filter_map(|partition| Some(partition.rsplit_once('/')?.0));
        let Some(other_topic) = topics.find(|other_topic| *other_topic != topic) else { return Ok(()) };
        let reason = format!("it belongs to topic {other_topic}, not to {topic}");
        Err(cli::Error::invalid("continuing from the state", reason)
            .hint("use one state file for each topic"))
    }

    /// Writes the offsets, and then the identity. In the other order, a crash could leave the offsets of a
    /// deleted topic with the identity of the new one.
    pub(crate) fn write(&mut self) -> cli::Result<()> {
        write_json(&self.path, &self.checkpoint.next)?;
        if self.written_topic.as_ref() != Some(&self.checkpoint.topic) {
            write_json(&identity_path(&self.path), &self.checkpoint.topic)?;
            self.written_topic = Some(self.checkpoint.topic.clone());
        }
        Ok(())
    }
}

fn write_json(path: &Path, content: &impl Serialize) -> cli::Result<()> {
    files::write_state(path, content).context(format!("writing {}", path.display()))
}

fn read_json<T: DeserializeOwned>(path: &Path) -> cli::Result<T> {
    let json = files::read_versioned(path, STATE_FORMAT_VERSION).context("reading the state")?;
    serde_json::from_slice(&json).invalid(format!("reading {}", path.display()))
}

fn identity_path(state_path: &Path) -> PathBuf {
    state_path.with_added_extension("topic")
}

fn read_checkpoint(path: &Path) -> cli::Result<Checkpoint> {
    Ok(match read_json(path)? {
        StoredState::Versioned(checkpoint) => checkpoint,
        StoredState::OffsetsOnly(next) => {
            let identity_path = identity_path(path);
            let topic = if identity_path.exists() { Some(read_json(&identity_path)?) } else { None };
            Checkpoint { version: STATE_FORMAT_VERSION, next, topic: topic.unwrap_or_default() }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_only_offsets_when_there_are_no_batches() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        std::fs::write(&path, r#"{"version":1,"next":{"V/0":7}}"#).unwrap();
        State::open(&path).unwrap().write().unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap().trim_end(), r#"{"V/0":7}"#);
    }

    #[test]
    fn keeps_the_identity_of_the_topic_only_as_long_as_its_offsets() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v.state");
        let topic = TopicIdentity { topic_id: Some("1f".to_owned()), cluster_id: None };
        let mut state = State::open(&path).unwrap();
        state.checkpoint.topic = topic.clone();
        state.write().unwrap();
        drop(state);
        assert_eq!(State::open(&path).unwrap().checkpoint.topic, topic);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(State::open(&path).unwrap().checkpoint.topic, TopicIdentity::default());
    }

    #[test]
    fn reads_the_first_format_and_rejects_a_newer_version() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        std::fs::write(&path, r#"{"V/0":0,"V/1":2}"#).unwrap();
        assert_eq!(
            read_checkpoint(&path).unwrap().next,
            NextOffsets::from([("V/0".into(), 0), ("V/1".into(), 2)])
        );
        std::fs::write(&path, r#"{"version":2,"V":[0,2]}"#).unwrap();
        assert_eq!(read_checkpoint(&path).unwrap_err().hint_text(), Some("use the newer release"));
    }
}

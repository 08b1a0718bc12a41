//! The journal of a replacement: one file, written before and after each step so that a run can be resumed.

use std::path::PathBuf;

use cli::{Context, Error};
use maintenance::JournalError;
use serde::{Deserialize, Serialize};

/// The newest journal format version that this release reads.
const FORMAT_VERSION: u64 = 1;

/// Whether the removal of a node is in progress, finished or undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum State {
    /// Some steps remain.
    #[serde(rename = "begun")]
    InProgress,
    Finished,
    /// The replacement was reverted by `undo`.
    Undone,
}

/// The removal steps, in execution order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Step {
    Cordon,
    Drain,
    EtcdMember,
    Node,
}

impl Step {
    pub(crate) const ALL: [Self; 4] = [Self::Cordon, Self::Drain, Self::EtcdMember, Self::Node];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Cordon => "cordon",
            Self::Drain => "drain",
            Self::EtcdMember => "etcd-member",
            Self::Node => "node",
        }
    }
}

/// The target and progress of a replacement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Journal {
    /// The node's name as it is registered.
    pub(crate) node: String,
    /// The uid of the namespace kube-system, or else the server's URL. Earlier releases wrote none.
    #[serde(default)]
    pub(crate) cluster: Option<String>,
    /// The node's uid; `None` if there was no node.
    pub(crate) uid: Option<String>,
    /// Whether this replacement cordoned the node, so that `undo` should uncordon it.
    pub(crate) cordoned: bool,
    /// The node's etcd member; `None` if it had none.
    pub(crate) member: Option<Member>,
    pub(crate) steps: Vec<StepEntry>,
    pub(crate) state: State,
}

/// The identity of an etcd member, which distinguishes it from its successor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Member {
    /// The member ID in hexadecimal, as etcdctl prints it.
    pub(crate) id: String,
    pub(crate) cluster: String,
    pub(crate) peer_urls: Vec<String>,
}

impl Member {
    pub(crate) fn numeric_id(&self) -> u64 {
        u64::from_str_radix(&self.id, 16).unwrap_or_default()
    }
}

/// A step that was started, and whether it completed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepEntry {
    pub(crate) step: Step,
    pub(crate) ended: bool,
}

impl Journal {
    pub(crate) fn has_started(&self, step: Step) -> bool {
        self.steps.iter().any(|entry| entry.step == step)
    }

    pub(crate) fn has_ended(&self, step: Step) -> bool {
        self.steps.iter().any(|entry| entry.step == step && entry.ended)
    }

    /// Marks a completed step as unfinished, so that it runs again.
    pub(crate) fn reopen(&mut self, step: Step) {
        for entry in self.steps.iter_mut().filter(|entry| entry.step == step) {
            entry.ended = false;
        }
    }

    fn record_step(&mut self, step: Step, ended: bool) {
        self.steps.retain(|entry| entry.step != step);
        self.steps.push(StepEntry { step, ended });
    }
}

#[derive(Debug)]
pub(crate) struct JournalStore(maintenance::JournalStore);

impl JournalStore {
    pub(crate) fn open(path: PathBuf, lock: bool) -> files::Result<Self> {
        maintenance::JournalStore::open(path, lock).map(Self)
    }

    /// Reads the journal. Returns `None` if there is none, or if it is finished and `restart` is set.
    pub(crate) fn load(&self, restart: bool) -> cli::Result<Option<Journal>> {
        let journal = match self.0.load::<Journal>(FORMAT_VERSION) {
            Err(JournalError::Malformed { path, source }) => {
                return Err(Error::invalid(format!("reading {}", path.display()), source)
                    .hint("not written by node-replace; check it and move it away"));
            }
            result => result.context("reading the journal")?,
        };
        Ok(journal.filter(|journal| !(restart && journal.state == State::Finished)))
    }

    pub(crate) fn save(&self, journal: &Journal) -> cli::Result<()> {
        self.0.save(journal).context("writing the journal")
    }

    pub(crate) fn start_step(&self, journal: &mut Journal, step: Step) -> cli::Result<()> {
        journal.record_step(step, false);
        self.save(journal)
    }

    pub(crate) fn finish_step(&self, journal: &mut Journal, step: Step) -> cli::Result<()> {
        journal.record_step(step, true);
        self.save(journal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persists_steps_across_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cp2");
        let member = Member { id: "8e9e05c52164694d".into(), cluster: "1".into(), peer_urls: vec![] };
        assert_eq!(member.numeric_id(), 0x8e9e_05c5_2164_694d);

        let mut journal = Journal {
            node: "cp2".into(),
            cluster: Some("c-1".into()),
            uid: Some("17".into()),
            cordoned: true,
            member: Some(member),
            steps: vec![],
            state: State::InProgress,
        };

        let store = JournalStore::open(path.clone(), true).unwrap();
        assert!(matches!(JournalStore::open(path.clone(), true), Err(files::Error::Locked { .. })));
        store.start_step(&mut journal, Step::Cordon).unwrap();
        store.finish_step(&mut journal, Step::Cordon).unwrap();
        store.start_step(&mut journal, Step::Drain).unwrap();
        drop(store);

        let loaded_journal = JournalStore::open(path.clone(), false).unwrap().load(false).unwrap().unwrap();
        assert_eq!(loaded_journal, journal);
        assert!(
            loaded_journal.has_ended(Step::Cordon)
                && loaded_journal.has_started(Step::Drain)
                && !loaded_journal.has_ended(Step::Drain)
        );

        // `--start-over` discards only a finished journal.
        let store = JournalStore::open(path, true).unwrap();
        assert!(store.load(true).unwrap().is_some());
        store.save(&Journal { state: State::Finished, ..journal }).unwrap();
        assert!(store.load(true).unwrap().is_none() && store.load(false).unwrap().is_some());
    }

    // The journal that node-replace 0.1.0 left when it was killed during a drain.
    const JOURNAL_0_1_0: &str = r#"{"node":"w1","uid":"u-1","cordoned":true,"member":null,
        "steps":[{"step":"cordon","ended":true},{"step":"drain","ended":false}],"state":"begun"}"#;

    #[test]
    fn reads_a_journal_of_the_first_release_and_rejects_a_newer_format() {
        let dir = tempfile::tempdir().unwrap();
        let store = JournalStore::open(dir.path().to_owned(), false).unwrap();
        let journal = dir.path().join("journal.json");
        std::fs::write(&journal, JOURNAL_0_1_0).unwrap();

        let loaded_journal = store.load(true).unwrap().unwrap();
        assert!(
            loaded_journal.cordoned
                && loaded_journal.has_ended(Step::Cordon)
                && !loaded_journal.has_ended(Step::Drain)
        );
        std::fs::write(&journal, JOURNAL_0_1_0.replacen('{', r#"{"version":2,"#, 1)).unwrap();
        assert_eq!(store.load(true).unwrap_err().hint_text(), Some("use the newer release"));
    }
}

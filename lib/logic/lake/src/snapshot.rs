//! Replays the log to find the files that a lake consists of.

use std::collections::HashMap;

use crate::log_entry::{Commit, DataFile};

/// The directory that keeps replaced files for readers that started earlier or lag behind.
pub(crate) const REPLACED_DIR: &str = "_replaced";

/// Returns the path of a replaced file's copy. It does not end in `.parquet`, so programs that read whole
/// directories skip it.
pub(crate) fn replaced_path(file: &str) -> String {
    let name = file.rsplit('/').next().unwrap_or_default().trim_end_matches(".parquet");
    let name: String = name.chars().take(200).collect();
    format!("{REPLACED_DIR}/{name}.{}", &files::sha256_hex(file.as_bytes())[..16])
}

/// The state of every file that the log has ever listed.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    /// The files in the order of their commits.
    pub(crate) files: Vec<LoggedFile>,
    indices: HashMap<String, usize>,
}

#[derive(Debug)]
pub(crate) struct LoggedFile {
    pub(crate) topic: String,
    pub(crate) file: DataFile,
    /// The time at or before which its newest row was committed, in milliseconds; `None` if unknown.
    pub(crate) committed_at_ms: Option<i64>,
    pub(crate) state: FileState,
    /// The index of the first file whose rows it has.
    pub(crate) first_index: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileState {
    Live,
    /// Its rows moved to the file with the index `successor`.
    Replaced {
        successor: usize,
    },
    Expired,
}

impl Snapshot {
    pub(crate) fn new(commits: &[Commit]) -> Self {
        let mut snapshot = Self::default();
        let mut first_untimed = 0;
        for commit in commits {
            for file in &commit.files {
                snapshot.add(&commit.topic, file, None, &[]);
            }
            for merge in commit.rewrite.iter().flat_map(|rewrite| &rewrite.merged) {
                let replaced = FileState::Replaced { successor: snapshot.files.len() };
                for name in &merge.replaces {
                    snapshot.set_state(name, replaced);
                }
                snapshot.add(&commit.topic, &merge.file, merge.committed_at_ms, &merge.replaces);
            }

            for name in commit.rewrite.iter().flat_map(|rewrite| &rewrite.expired) {
                snapshot.set_state(name, FileState::Expired);
            }

            // Entries of earlier releases have no time, but they are not newer than the next one that has.
            if commit.time_ms.is_some() {
                for file in &mut snapshot.files[first_untimed..] {
                    file.committed_at_ms = file.committed_at_ms.or(commit.time_ms);
                }
                first_untimed = snapshot.files.len();
            }
        }

        snapshot
    }

    fn add(&mut self, topic: &str, file: &DataFile, committed_at_ms: Option<i64>, replaces: &[String]) {
        let replaced = replaces.iter().filter_map(|name| self.logged(name));
        let first_index = replaced.map(|logged| logged.first_index).min().unwrap_or(self.files.len());

        self.indices.insert(file.file.clone(), self.files.len());
        let topic = topic.to_owned();
        let file = file.clone();
        self.files.push(LoggedFile { topic, file, committed_at_ms, state: FileState::Live, first_index });
    }

    fn set_state(&mut self, name: &str, state: FileState) {
        if let Some(index) = self.indices.get(name) {
            self.files[*index].state = state;
        }
    }

    /// Returns the state of a file, or `None` if the log has never listed it.
    pub(crate) fn state(&self, name: &str) -> Option<FileState> {
        self.logged(name).map(|logged| logged.state)
    }

    /// Returns a file that the log lists, in any state.
    pub(crate) fn logged(&self, name: &str) -> Option<&LoggedFile> {
        self.indices.get(name).map(|index| &self.files[*index])
    }

    /// Returns the files that hold a topic's rows now.
    pub(crate) fn live_files(&self, topic: &str) -> impl Iterator<Item = &LoggedFile> {
        self.files.iter().filter(move |file| file.state == FileState::Live && file.topic == topic)
    }

    /// Returns the live file that holds the rows of the file `name`, or `None` if they have expired.
    pub(crate) fn current_file(&self, name: &str) -> Option<&DataFile> {
        let mut logged = &self.files[*self.indices.get(name)?];
        loop {
            match logged.state {
                FileState::Live => return Some(&logged.file),
                FileState::Replaced { successor } => logged = &self.files[successor],
                FileState::Expired => return None,
            }
        }
    }
}

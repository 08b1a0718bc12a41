//! The on-disk journal of one change.

use std::fs;
use std::path::{Path, PathBuf};

use files::Attributes;
use serde::{Deserialize, Serialize};

use crate::compare::{Fingerprint, Snapshot};
use crate::host::HostIdentity;
use crate::plan::{FileTree, Plan};
use crate::{Error, Result, compare};

/// The newest supported version of the journal format.
const JOURNAL_VERSION: u64 = 1;

/// The progress of a journalled change; see the crate's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JournalState {
    /// The journal is written; each file may be old or new.
    Prepared,
    /// All files are new, and the change awaits confirmation.
    Unconfirmed,
    /// All files are new, and the change is committed.
    Done,
    /// An undo has started; each file may be new or old.
    Undoing,
    /// All files were restored on request.
    Undone,
    /// All files were restored because the change failed or was not confirmed.
    RolledBack,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Journal {
    pub(crate) state: JournalState,
    /// The host name for change records.
    pub(crate) target: String,
    /// The identity of the host that wrote the journal; empty in the journals of early releases.
    #[serde(default, skip_serializing_if = "HostIdentity::is_empty")]
    pub(crate) host: HostIdentity,
    /// The ID of the process that wrote last, which is part of the names of its temporary files.
    pub(crate) pid: u32,
    /// The directories created for the files, outermost first, as paths inside the tree.
    pub(crate) directories: Vec<PathBuf>,
    pub(crate) files: Vec<FileEntry>,
    #[serde(default)]
    pub(crate) settings: Vec<SettingEntry>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FileEntry {
    pub(crate) path: PathBuf,
    pub(crate) before: Option<Fingerprint>,
    pub(crate) after: Option<Fingerprint>,
    #[serde(rename = "secret")]
    pub(crate) is_secret: bool,
    /// Whether the path itself is the desired link, so that its last component is not followed.
    #[serde(default)]
    #[serde(rename = "unfollowed")]
    pub(crate) no_follow: bool,
}

/// The old and new value of a setting of the running host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SettingEntry {
    pub(crate) name: String,
    pub(crate) before: Option<String>,
    pub(crate) after: Option<String>,
}

impl Journal {
    pub(crate) fn from_plan(plan: &Plan, tree: &FileTree) -> Self {
        let mut directories: Vec<PathBuf> = Vec::new();
        for file in plan.files.iter().filter(|file| file.after.is_some()) {
            for missing_dir in compare::missing_directories(&file.resolved_path) {
                let directory = Path::new("/").join(missing_dir.trim_prefix(&tree.root));
                if !directories.contains(&directory) {
                    directories.push(directory);
                }
            }
        }

        let files = plan.files.iter().map(|file| FileEntry {
            path: file.path.clone(),
            before: file.before.as_ref().map(Snapshot::fingerprint),
            after: file.after.as_ref().map(Snapshot::fingerprint),
            is_secret: file.is_secret,
            no_follow: file.no_follow,
        });

        let settings = plan.settings.iter().map(|setting| SettingEntry {
            name: setting.name.clone(),
            before: setting.before.clone(),
            after: setting.after.clone(),
        });
        Self {
            state: JournalState::Prepared,
            target: tree.target.clone(),
            host: HostIdentity::read(tree),
            pid: std::process::id(),
            directories,
            files: files.collect(),
            settings: settings.collect(),
        }
    }

    /// Reads a journal; `None` if the directory has no `journal.json`.
    pub(crate) fn load(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join("journal.json");
        if !path.exists() {
            return Ok(None);
        }
        let journal_json = files::read_versioned(&path, JOURNAL_VERSION)?;
        serde_json::from_slice(&journal_json)
            .map(Some)
            .map_err(|error| Error::CorruptJournal { path, reason: error.to_string() })
    }

    /// Sets the state and writes the journal so that it survives a power loss.
    pub(crate) fn store(&mut self, directory: &Path, state: JournalState) -> Result<()> {
        self.state = state;
        self.pid = std::process::id();
        let path = directory.join("journal.json");
        let journal_json = serde_json::to_vec_pretty(self)
            .map_err(|error| Error::CorruptJournal { path: path.clone(), reason: error.to_string() })?;
        Ok(files::replace(&path, &journal_json, &Attributes::mode(0o600))?)
    }
}

impl FileEntry {
    /// Resolves the entry's path below the tree's root.
    pub(crate) fn resolve(&self, tree: &FileTree) -> Result<PathBuf> {
        if self.no_follow { tree.resolve_no_follow(&self.path) } else { tree.resolve(&self.path) }
    }

    /// Reads the file's old content from its backup and verifies the checksum; `None` if the file did not
    /// exist.
    pub(crate) fn read_backup(&self, index: usize, directory: &Path) -> Result<Option<Snapshot>> {
        let Some(before) = &self.before else { return Ok(None) };
        let path = directory.join(backup_name(index));
        let content = files::read(&path, files::MAX_STATE_BYTES)?;
        if files::sha256_hex(&content) != before.sha256 {
            return Err(Error::CorruptJournal { path, reason: "not the saved content".into() });
        }
        Ok(Some(Snapshot { content, mode: before.mode, owner: before.owner, is_link: before.is_link }))
    }
}

/// Returns the file name of the backup of the journal entry at `index`.
pub(crate) fn backup_name(index: usize) -> String {
    format!("{index}.before")
}

/// Returns the numbers of the journals in `directory`, oldest first.
pub(crate) fn list_ids(directory: &Path) -> Result<Vec<u64>> {
    let io_error = |source| files::Error::Io { path: directory.to_owned(), source };
    let mut ids = Vec::new();
    for entry in fs::read_dir(directory).map_err(io_error)? {
        let name = entry.map_err(io_error)?.file_name();
        ids.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
    }
    ids.sort_unstable();
    Ok(ids)
}

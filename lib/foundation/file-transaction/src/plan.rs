//! Compares the desired state with the current one and produces a plan.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use records::Change;

use crate::compare::{self, Snapshot};
use crate::desired::EntryKind;
use crate::journal::{self, Journal, JournalState};
use crate::{DesiredEntry, Error, LiveSettings, Result, SettingError, TreeWriter};

/// A file tree (the running host or an image) and the location of its journals.
#[derive(Clone, Debug)]
pub struct FileTree {
    pub(crate) root: PathBuf,
    pub(crate) journal_dir: PathBuf,
    tool: String,
    pub(crate) target: String,
    pub(crate) is_target_explicit: bool,
    live_settings: Option<Rc<dyn LiveSettings>>,
}

impl FileTree {
    /// Creates the tree below `root` (`/` for the running host), to be changed by the command `tool`.
    /// `target` names the host in change records. Journals are stored in `/var/lib/bareplane/undo/TOOL`
    /// inside the tree.
    pub fn new(root: impl Into<PathBuf>, tool: &str, target: &str) -> Self {
        let journal_dir = Path::new(records::host_files::UNDO_DIR).join(tool);
        Self {
            root: root.into(),
            journal_dir,
            tool: tool.to_owned(),
            target: target.to_owned(),
            is_target_explicit: false,
            live_settings: None,
        }
    }

    /// Declares that the user named the host. `undo` then compares that name with the journal's, instead of
    /// the machine ID and hostname.
    #[must_use]
    pub fn explicit_target(mut self) -> Self {
        self.is_target_explicit = true;
        self
    }

    /// Returns the name of the command that changes the tree.
    pub fn tool(&self) -> &str {
        &self.tool
    }

    /// Returns the host's name in records.
    pub fn target(&self) -> &str {
        &self.target
    }

    /// Marks the tree as a running host, whose settings can be changed through `live`.
    #[must_use]
    pub fn with_live_settings(mut self, live: Rc<dyn LiveSettings>) -> Self {
        self.live_settings = Some(live);
        self
    }

    /// Stores the journals in another directory inside the tree.
    #[must_use]
    pub fn with_journal_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.journal_dir = path.into();
        self
    }

    /// Computes the changes that would produce the desired state. Writes nothing.
    ///
    /// # Errors
    /// Fails if a path is relative, listed twice, not a regular file or unreadable, or if a setting is
    /// desired on a tree that is not a running host.
    pub fn plan(&self, desired: &[DesiredEntry]) -> Result<Plan> {
        let mut seen_paths = HashSet::new();
        let mut plan = Plan { files: Vec::new(), settings: Vec::new() };
        for entry in desired {
            let (resolved_path, snapshot) = match &entry.kind {
                EntryKind::File(snapshot) => (self.resolve(&entry.path)?, snapshot.clone()),
                EntryKind::Link(link) => (self.resolve_no_follow(&entry.path)?, Some(link.clone())),
                EntryKind::Setting(value) => {
                    let name = entry.path.to_string_lossy().into_owned();
                    plan.settings.extend(self.compare_setting(name, value.clone())?);
                    continue;
                }
            };
            if !seen_paths.insert(resolved_path.clone()) {
                return Err(Error::DuplicatePath(entry.path.clone()));
            }

            plan.files.extend(self.compare_file(entry, resolved_path, snapshot)?);
        }

        Ok(plan)
    }

    fn compare_file(
        &self,
        file: &DesiredEntry,
        resolved_path: PathBuf,
        snapshot: Option<Snapshot>,
    ) -> Result<Option<PlannedFile>> {
        let current_snapshot = Snapshot::read(&resolved_path)?;
        let desired_snapshot = snapshot.map(|mut snapshot| {
            if !snapshot.is_link {
                snapshot.owner = snapshot
                    .owner
                    .or(current_snapshot.as_ref().and_then(|current_snapshot| current_snapshot.owner));
            }
            snapshot
        });

        let fingerprint = |snapshot: &Option<Snapshot>| snapshot.as_ref().map(Snapshot::fingerprint);
        if compare::is_in_sync(
            fingerprint(&current_snapshot).as_ref(),
            fingerprint(&desired_snapshot).as_ref(),
        ) {
            return Ok(None);
        }

        let change = compare::file_change(
            &self.target,
            &file.path,
            current_snapshot.as_ref(),
            desired_snapshot.as_ref(),
            file.is_secret,
        );

        let no_follow = matches!(file.kind, EntryKind::Link(_));
        Ok(Some(PlannedFile {
            path: file.path.clone(),
            resolved_path,
            no_follow,
            before: current_snapshot,
            after: desired_snapshot,
            is_secret: file.is_secret,
            change,
        }))
    }

    fn compare_setting(&self, name: String, after: Option<String>) -> Result<Option<PlannedSetting>> {
        let current_value = self.access_live(&name, |live| live.read(&name))?;
        if current_value == after {
            return Ok(None);
        }
        let change = compare::setting_change(&self.target, &name, current_value.as_deref(), after.as_deref());
        Ok(Some(PlannedSetting { name, before: current_value, after, change }))
    }

    /// Runs `operation` on the live settings; fails if the tree is not a running host.
    pub(crate) fn access_live<T>(
        &self,
        name: &str,
        operation: impl FnOnce(&dyn LiveSettings) -> std::result::Result<T, SettingError>,
    ) -> Result<T> {
        let live_settings = self.live_settings.as_ref().ok_or_else(|| Error::NotRunning(name.to_owned()))?;
        Ok(operation(live_settings.as_ref())?)
    }

    /// Notifies the services that read these files. Does nothing unless the tree is a running host.
    pub(crate) fn reload(&self, files: &[PathBuf]) -> Result<()> {
        match &self.live_settings {
            Some(live) if !files.is_empty() => Ok(live.reload(files)?),
            _ => Ok(()),
        }
    }

    /// Whether the journal directory exists. Without it there is nothing to recover or undo.
    ///
    /// # Errors
    /// Fails if the directory's path contains a symbolic link loop.
    pub fn has_journals(&self) -> Result<bool> {
        Ok(self.resolve(&self.journal_dir)?.exists())
    }

    /// Returns the number of a change that is half applied or half undone. Its files may all look right
    /// while the services that read them were never reloaded. Takes no lock.
    ///
    /// # Errors
    /// Fails if a journal is damaged.
    pub fn unfinished_change_id(&self) -> Result<Option<u64>> {
        let directory = self.resolve(&self.journal_dir)?;
        // There may be no journals, and an unprivileged plan cannot list them.
        for id in journal::list_ids(&directory).unwrap_or_default().into_iter().rev() {
            let state = Journal::load(&directory.join(id.to_string()))?.map(|journal| journal.state);
            if matches!(state, Some(JournalState::Prepared | JournalState::Undoing)) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Takes the lock in the journal directory and returns a writer.
    ///
    /// # Errors
    /// Fails if another process holds the lock, or the journal directory cannot be created.
    pub fn open(&self) -> Result<TreeWriter> {
        TreeWriter::open(self, None)
    }

    /// Like [`FileTree::open`], but takes `lock`, a path outside the tree, instead of the tree's own lock.
    ///
    /// # Errors
    /// Fails if another process holds the lock, or the journal directory cannot be created.
    pub fn open_with_lock(&self, lock: &Path) -> Result<TreeWriter> {
        TreeWriter::open(self, Some(lock))
    }

    /// Resolves a path inside the tree to a real path, following symbolic links as in a chroot.
    ///
    /// # Errors
    /// Fails if the path is relative or contains a symbolic link loop.
    pub fn resolve(&self, path: &Path) -> Result<PathBuf> {
        if !path.is_absolute() {
            return Err(Error::RelativePath(path.to_owned()));
        }
        Ok(files::resolve_in_root(&self.root, path)?)
    }

    /// Like [`FileTree::resolve`], but does not follow a link in the last component.
    pub(crate) fn resolve_no_follow(&self, path: &Path) -> Result<PathBuf> {
        if !path.is_absolute() {
            return Err(Error::RelativePath(path.to_owned()));
        }
        Ok(files::resolve_in_root_no_follow(&self.root, path)?)
    }
}

/// The changes to make: files first, then settings, each in the order in which they were listed.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(crate) files: Vec<PlannedFile>,
    pub(crate) settings: Vec<PlannedSetting>,
}

#[derive(Clone, Debug)]
pub(crate) struct PlannedSetting {
    pub(crate) name: String,
    pub(crate) before: Option<String>,
    pub(crate) after: Option<String>,
    change: Change,
}

#[derive(Clone, Debug)]
pub(crate) struct PlannedFile {
    pub(crate) path: PathBuf,
    pub(crate) resolved_path: PathBuf,
    pub(crate) no_follow: bool,
    pub(crate) before: Option<Snapshot>,
    pub(crate) after: Option<Snapshot>,
    pub(crate) is_secret: bool,
    change: Change,
}

impl Plan {
    /// Whether the tree is already in the desired state.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.settings.is_empty()
    }

    /// Returns a record for each planned change.
    pub fn changes(&self) -> impl Iterator<Item = &Change> {
        let settings = self.settings.iter().map(|setting| &setting.change);
        self.files.iter().map(|file| &file.change).chain(settings)
    }

    /// Returns each changed path with its new content; `None` if the file would be deleted.
    pub fn contents(&self) -> impl Iterator<Item = (&Path, Option<&[u8]>)> {
        self.files
            .iter()
            .map(|file| (file.path.as_path(), file.after.as_ref().map(|after| after.content.as_slice())))
    }
}

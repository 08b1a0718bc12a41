//! Reverts a change: on undo, after a failure, or after a crash.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use records::Change;

use crate::compare::{self, Snapshot};
use crate::journal::{self, FileEntry, Journal, JournalState, SettingEntry};
use crate::writer::{TreeWriter, io_error, write_snapshot};
use crate::{Error, Result};

/// A change that was reverted.
#[derive(Clone, Debug)]
pub struct RevertedChange {
    /// The number of the journal.
    pub id: u64,
    /// The paths of all files in the journal.
    pub paths: Vec<PathBuf>,
    /// The records of the changes that the revert made.
    pub changes: Vec<Change>,
    /// The files that were not reverted because another program had changed them.
    pub conflicts: Vec<PathBuf>,
}

impl TreeWriter {
    /// Rolls back the changes that earlier runs left unfinished, newest first, and removes their leftover
    /// files.
    ///
    /// # Errors
    /// [`Error::Unconfirmed`] if a change awaits confirmation and its guard is still held. Also fails if a
    /// journal or file cannot be read or written.
    pub fn recover(&mut self) -> Result<Vec<RevertedChange>> {
        let mut reverted_changes = Vec::new();
        for id in journal::list_ids(&self.directory)?.into_iter().rev() {
            let directory = self.journal_path(id);
            let Some(journal) = Journal::load(&directory)? else {
                fs::remove_dir_all(&directory).map_err(io_error(&directory))?;
                continue;
            };

            match journal.state {
                JournalState::Done | JournalState::Undone | JournalState::RolledBack => {}
                JournalState::Unconfirmed if self.is_guarded(id) => return Err(Error::Unconfirmed(id)),
                JournalState::Undoing => {
                    reverted_changes.push(self.revert(id, journal, JournalState::Undone)?);
                }
                JournalState::Prepared | JournalState::Unconfirmed => {
                    reverted_changes.push(self.revert(id, journal, JournalState::RolledBack)?);
                }
            }
        }

        let scratch_dir = self.directory.join("scratch");
        match fs::remove_dir_all(&scratch_dir) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(&scratch_dir)(error).into()),
            _ => Ok(reverted_changes),
        }
    }

    /// Rolls back an unfinished change.
    ///
    /// # Errors
    /// Fails if a file cannot be written; the journal is then kept for a retry.
    pub fn roll_back(&mut self, id: u64) -> Result<RevertedChange> {
        let journal = Journal::load(&self.journal_path(id))?.ok_or(Error::NoJournal(id))?;
        self.revert(id, journal, JournalState::RolledBack)
    }

    /// Reverts the committed change `id`, or the newest one. Returns `None` if that change is not in the
    /// committed state, for example because it was already undone.
    ///
    /// # Errors
    /// [`Error::ChangedSince`] if another program has changed one of the files; no file is touched then. Also
    /// [`Error::OtherHost`], [`Error::NothingToUndo`] and [`Error::NoJournal`].
    pub fn undo(&mut self, id: Option<u64>) -> Result<Option<RevertedChange>> {
        let id = match id {
            Some(id) => id,
            None => self.newest_in_state(JournalState::Done)?.ok_or(Error::NothingToUndo)?,
        };
        let directory = self.journal_path(id);
        let mut journal = Journal::load(&directory)?.ok_or(Error::NoJournal(id))?;
        if journal.state != JournalState::Done {
            return Ok(None);
        }

        crate::host::verify_same_host(&journal, &self.tree)?;
        let mut conflicts = Vec::new();
        for entry in &journal.files {
            let current_snapshot = self.read_current_snapshot(entry)?;
            if !compare::is_in_sync(
                current_snapshot.as_ref().map(Snapshot::fingerprint).as_ref(),
                entry.after.as_ref(),
            ) {
                conflicts.push(entry.path.clone());
            }
        }

        for setting in &journal.settings {
            let current_value = self.tree.access_live(&setting.name, |live| live.read(&setting.name))?;
            if current_value.is_some() && current_value != setting.after && current_value != setting.before {
                conflicts.push(PathBuf::from(&setting.name));
            }
        }
        if !conflicts.is_empty() {
            return Err(Error::ChangedSince(conflicts));
        }

        // Verify all backups before touching anything: a half-done undo would block every later change.
        for (index, entry) in journal.files.iter().enumerate() {
            entry.read_backup(index, &directory)?;
        }

        journal.store(&directory, JournalState::Undoing)?;
        self.revert(id, journal, JournalState::Undone).map(Some)
    }

    /// Restores every file and setting that is still as the change left it.
    fn revert(&self, id: u64, mut journal: Journal, final_state: JournalState) -> Result<RevertedChange> {
        let directory = self.journal_path(id);
        let mut reverted_change = RevertedChange {
            id,
            paths: journal.files.iter().map(|entry| entry.path.clone()).collect(),
            changes: Vec::new(),
            conflicts: Vec::new(),
        };

        for entry in &journal.files {
            self.remove_temp_files(entry, journal.pid)?;
        }

        // Record this process's ID, which its temporary files carry. A full disk must not prevent the revert.
        let _ = journal.store(&directory, journal.state);
        for (index, entry) in journal.files.iter().enumerate().rev() {
            let current_snapshot = self.read_current_snapshot(entry)?;
            let fingerprint = current_snapshot.as_ref().map(Snapshot::fingerprint);
            if compare::is_in_sync(fingerprint.as_ref(), entry.before.as_ref()) {
                continue;
            }
            if !compare::is_in_sync(fingerprint.as_ref(), entry.after.as_ref()) {
                reverted_change.conflicts.push(entry.path.clone());
                continue;
            }

            let backup = entry.read_backup(index, &directory)?;
            write_snapshot(&entry.resolve(&self.tree)?, backup.as_ref())?;
            let target = &journal.target;
            let path = &entry.path;

            reverted_change.changes.push(compare::file_change(
                target,
                path,
                current_snapshot.as_ref(),
                backup.as_ref(),
                entry.is_secret,
            ));
        }

        for path in journal.directories.iter().rev() {
            // The directory stays if another program has put files in it.
            let _ = fs::remove_dir(self.tree.resolve(path)?);
        }

        self.tree.reload(&reverted_change.paths)?;
        for setting in journal.settings.iter().rev() {
            reverted_change.changes.extend(self.revert_setting(&journal.target, setting)?);
        }

        journal.store(&directory, final_state)?;
        Ok(reverted_change)
    }

    /// Restores one setting, unless its value is gone or another program has changed it. An undo has already
    /// refused the latter case.
    fn revert_setting(&self, target: &str, setting: &SettingEntry) -> Result<Option<Change>> {
        let SettingEntry { name, before, after } = setting;
        let current_value = self.tree.access_live(name, |live| live.read(name))?;
        if current_value != *after || current_value == *before {
            return Ok(None);
        }

        self.write_setting(name, before.as_deref())?;
        // Read the value back, since restoring may have no effect: a swap file may have been deleted.
        let restored_value = self.tree.access_live(name, |live| live.read(name))?;
        if restored_value == current_value {
            return Ok(None);
        }

        Ok(Some(compare::setting_change(target, name, current_value.as_deref(), restored_value.as_deref())))
    }

    /// Removes the temporary files that the killed process `pid` left next to a file.
    fn remove_temp_files(&self, entry: &FileEntry, pid: u32) -> Result<()> {
        let path = entry.resolve(&self.tree)?;
        let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else { return Ok(()) };
        let prefix = format!(".{}.{pid}-", name.to_string_lossy());
        for sibling in fs::read_dir(directory).into_iter().flatten().flatten() {
            let name = sibling.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(&prefix) && name.ends_with(".tmp") {
                files::remove(&sibling.path())?;
            }
        }

        Ok(())
    }

    fn read_current_snapshot(&self, entry: &FileEntry) -> Result<Option<Snapshot>> {
        Snapshot::read(&entry.resolve(&self.tree)?)
    }
}

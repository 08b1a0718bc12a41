//! Applies a plan, under the tree's lock and with a journal.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::compare::Snapshot;
use crate::journal::{self, Journal, JournalState};
use crate::{Error, FileTree, Plan, Result};
use files::{Attributes, Lock};

/// Exclusive write access to a tree; holds the tree's lock until it is dropped.
///
/// Call [`TreeWriter::recover`] first. [`TreeWriter::apply`] then makes a change in three steps, which a caller may
/// also take one by one: [`TreeWriter::begin`], [`TreeWriter::install`] and [`TreeWriter::commit`]. A change that
/// must be confirmed gets [`TreeWriter::mark_unconfirmed`] before its commit.
#[derive(Debug)]
pub struct TreeWriter {
    pub(crate) tree: FileTree,
    pub(crate) directory: PathBuf,
    _lock: Lock,
}

impl TreeWriter {
    pub(crate) fn open(tree: &FileTree, lock: Option<&Path>) -> Result<Self> {
        let directory = tree.resolve(&tree.journal_dir)?;
        let create_result = match directory.parent() {
            Some(parent) => fs::create_dir_all(parent),
            None => Ok(()),
        };
        // The directory is private because backups may hold secrets.
        create_result.and_then(|()| create_private_dir(&directory)).map_err(io_error(&directory))?;
        let default_lock = directory.join("lock");
        let lock = Lock::acquire(lock.unwrap_or(&default_lock))?;
        Ok(Self { tree: tree.clone(), directory, _lock: lock })
    }

    /// Creates an empty private directory, which the next [`TreeWriter::recover`] removes.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub fn create_scratch_dir(&self) -> Result<PathBuf> {
        let path = self.directory.join("scratch");
        let _ = fs::remove_dir_all(&path);
        create_private_dir(&path).map_err(io_error(&path))?;
        Ok(path)
    }

    /// Applies a plan and returns its journal number; `None` if the plan is empty. Deletes the journals of
    /// finished changes except for the newest `max_journals`.
    ///
    /// # Errors
    /// Fails if a file cannot be written; the change is then rolled back.
    pub fn apply(&mut self, plan: &Plan, max_journals: usize) -> Result<Option<u64>> {
        if plan.is_empty() {
            return Ok(None);
        }
        let id = self.begin(plan)?;
        self.install(id, plan)?;
        self.commit(id, max_journals)?;
        Ok(Some(id))
    }

    /// Writes the journal and backups of a plan, so that it can be rolled back, and returns the journal
    /// number.
    ///
    /// # Errors
    /// Fails if the journal cannot be written; no file was changed then.
    pub fn begin(&mut self, plan: &Plan) -> Result<u64> {
        let id = journal::list_ids(&self.directory)?.last().map_or(1, |last| last + 1);
        let directory = self.journal_path(id);
        let write_result =
            create_private_dir(&directory).map_err(|e| io_error(&directory)(e).into()).and_then(|()| {
                for (index, file) in plan.files.iter().enumerate() {
                    if let Some(before) = &file.before {
                        let backup_path = directory.join(journal::backup_name(index));
                        files::replace(&backup_path, &before.content, &Attributes::mode(0o600))?;
                    }
                }
                files::sync_directory(&directory)?;
                Journal::from_plan(plan, &self.tree).store(&directory, JournalState::Prepared)
            });
        if write_result.is_err() {
            let _ = fs::remove_dir_all(&directory);
        }

        write_result.map(|()| id)
    }

    /// Writes the files and settings of a plan that was journalled as `id`.
    ///
    /// # Errors
    /// [`Error::ChangedSince`] if a file has changed since it was planned. Also fails if a file cannot be
    /// written. The change is then rolled back as far as possible; the next [`TreeWriter::recover`] does the
    /// rest.
    pub fn install(&mut self, id: u64, plan: &Plan) -> Result<()> {
        let write_result = self.write_planned_changes(id, plan);
        if write_result.is_err() {
            let _ = self.roll_back(id);
        }
        write_result
    }

    fn write_planned_changes(&self, id: u64, plan: &Plan) -> Result<()> {
        let directory = self.journal_path(id);
        let journal = Journal::load(&directory)?.ok_or(Error::NoJournal(id))?;
        for path in &journal.directories {
            let resolved_path = self.tree.resolve(path)?;
            match fs::create_dir(&resolved_path) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                    return Err(io_error(&resolved_path)(error).into());
                }
                _ => files::sync_directory(&resolved_path)?,
            }
        }

        for file in &plan.files {
            if Snapshot::read(&file.resolved_path)? != file.before {
                return Err(Error::ChangedSince(vec![file.path.clone()]));
            }
            write_snapshot(&file.resolved_path, file.after.as_ref())?;
        }

        let paths: Vec<PathBuf> = plan.files.iter().map(|file| file.path.clone()).collect();
        self.tree.reload(&paths)?;
        for setting in &plan.settings {
            self.write_setting(&setting.name, setting.after.as_deref())?;
        }
        Ok(())
    }

    /// Writes a setting unless it already has the value, which writing another setting may have caused.
    pub(crate) fn write_setting(&self, name: &str, value: Option<&str>) -> Result<()> {
        self.tree.access_live(name, |live| {
            if live.read(name)?.as_deref() == value {
                return Ok(());
            }
            live.write(name, value)
        })
    }

    /// Commits a change, after which only `undo` reverts it, and deletes old journals.
    ///
    /// # Errors
    /// Fails if the journal cannot be written.
    pub fn commit(&mut self, id: u64, max_journals: usize) -> Result<()> {
        self.set_state(id, JournalState::Done)?;
        self.prune_journals(max_journals)
    }

    /// Marks a change as awaiting confirmation. It stays in place while a process holds its
    /// [`FileTree::guard`].
    ///
    /// # Errors
    /// Fails if the journal cannot be written.
    pub fn mark_unconfirmed(&mut self, id: u64) -> Result<()> {
        self.set_state(id, JournalState::Unconfirmed)
    }

    /// Returns the number of the change that awaits confirmation, if there is one.
    ///
    /// # Errors
    /// Fails if a journal cannot be read.
    pub fn unconfirmed_change_id(&self) -> Result<Option<u64>> {
        self.newest_in_state(JournalState::Unconfirmed)
    }

    /// Returns the directory of a change's journal, where the caller may store files of its own.
    pub fn journal_path(&self, id: u64) -> PathBuf {
        self.directory.join(id.to_string())
    }

    fn set_state(&self, id: u64, state: JournalState) -> Result<()> {
        let directory = self.journal_path(id);
        Journal::load(&directory)?.ok_or(Error::NoJournal(id))?.store(&directory, state)
    }

    pub(crate) fn newest_in_state(&self, state: JournalState) -> Result<Option<u64>> {
        for id in journal::list_ids(&self.directory)?.into_iter().rev() {
            if Journal::load(&self.journal_path(id))?.is_some_and(|journal| journal.state == state) {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    fn prune_journals(&self, max_journals: usize) -> Result<()> {
        for id in journal::list_ids(&self.directory)?.into_iter().rev().skip(max_journals.max(1)) {
            let directory = self.journal_path(id);
            let state = Journal::load(&directory)?.map(|journal| journal.state);
            if matches!(state, Some(JournalState::Done | JournalState::Undone | JournalState::RolledBack)) {
                // Remove journal.json first: without it, recovery deletes whatever remains.
                files::remove(&directory.join("journal.json"))?;
                fs::remove_dir_all(&directory).map_err(io_error(&directory))?;
            }
        }
        Ok(())
    }

    pub(crate) fn is_guarded(&self, id: u64) -> bool {
        matches!(Lock::acquire(&self.journal_path(id).join("guard")), Err(files::Error::Locked { .. }))
    }
}

impl FileTree {
    /// Returns the state of a change; `None` if it has no journal. Needs no lock.
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub fn state(&self, id: u64) -> Result<Option<JournalState>> {
        Ok(Journal::load(&self.journal_path(id)?)?.map(|journal| journal.state))
    }

    /// Takes the guard lock of a change that awaits confirmation. Once the lock is dropped or its process
    /// dies, the next [`TreeWriter::recover`] rolls the change back unless it was confirmed.
    ///
    /// # Errors
    /// Fails if another process holds the guard, or the change does not exist.
    pub fn guard(&self, id: u64) -> Result<Lock> {
        Ok(Lock::acquire(&self.journal_path(id)?.join("guard"))?)
    }

    fn journal_path(&self, id: u64) -> Result<PathBuf> {
        Ok(self.resolve(&self.journal_dir)?.join(id.to_string()))
    }
}

pub(crate) fn write_snapshot(path: &Path, snapshot: Option<&Snapshot>) -> Result<()> {
    match snapshot {
        Some(snapshot) if snapshot.is_link => {
            files::replace_link(path, Path::new(OsStr::from_bytes(&snapshot.content)))?;
        }
        Some(snapshot) => files::replace(path, &snapshot.content, &snapshot.attributes())?,
        None => files::remove(path)?,
    }
    Ok(())
}

fn create_private_dir(path: &Path) -> std::io::Result<()> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        result => result,
    }
}

pub(crate) fn io_error(path: &Path) -> impl FnOnce(std::io::Error) -> files::Error {
    |source| files::Error::Io { path: path.to_owned(), source }
}

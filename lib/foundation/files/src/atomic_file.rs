//! Writes a file under a temporary name, and renames it into place.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use crate::atomic::{parent_dir, sync_directory, temp_path};
use crate::{Attributes, Durability, PathContext, Result};

/// A temporary file next to its target, which [`AtomicFile::commit`] renames into place. Dropping it
/// uncommitted deletes it. If its process is killed, the next `AtomicFile` for the same target deletes it.
#[derive(Debug)]
pub struct AtomicFile {
    file: File,
    temporary_path: PathBuf,
    target: PathBuf,
    is_committed: bool,
}

impl AtomicFile {
    /// Creates the temporary file that will replace `path`.
    ///
    /// # Errors
    /// Fails on any I/O error.
    pub fn create(path: &Path, attributes: &Attributes) -> Result<Self> {
        let prefix = format!(".{}.", path.file_name().unwrap_or_default().to_string_lossy());
        remove_stale_drafts(path, &prefix).with_path(path)?;
        let draft = Self::create_at(temp_path(path).with_extension("draft"), path, attributes)?;
        draft.file.lock().with_path(path)?;
        Ok(draft)
    }

    /// Like [`AtomicFile::create`], but deletes the drafts that killed runs have left for any file of that directory.
    /// That suits files whose names differ in each run.
    ///
    /// # Errors
    /// Fails on any I/O error.
    pub fn create_in_series(path: &Path, attributes: &Attributes) -> Result<Self> {
        remove_stale_drafts(path, ".").with_path(path)?;
        Self::create(path, attributes)
    }

    pub(crate) fn create_at(temporary_path: PathBuf, path: &Path, attributes: &Attributes) -> Result<Self> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary_path)
            .with_path(path)?;
        let atomic_file = Self { file, temporary_path, target: path.to_owned(), is_committed: false };

        // Set the owner before the mode: changing the owner clears the set-ID bits.
        if let Some((uid, gid)) = attributes.owner {
            fchown(&atomic_file.file, Some(uid), Some(gid)).with_path(path)?;
        }

        atomic_file.file.set_permissions(Permissions::from_mode(attributes.mode)).with_path(path)?;
        Ok(atomic_file)
    }

    /// Returns the temporary file, for writes at any offset.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Renames the file over its target, so that it survives a power loss.
    ///
    /// # Errors
    /// Fails on any I/O error; the old file is then untouched.
    pub fn commit(self) -> Result<()> {
        self.commit_with(Durability::PowerLoss)
    }

    pub(crate) fn commit_with(mut self, durability: Durability) -> Result<()> {
        if durability == Durability::PowerLoss {
            self.file.sync_all().with_path(&self.target)?;
        }
        fs::rename(&self.temporary_path, &self.target).with_path(&self.target)?;
        self.is_committed = true;

        match durability {
            Durability::PowerLoss => sync_directory(&self.target),
            Durability::ProcessCrash => Ok(()),
        }
    }
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        if !self.is_committed {
            let _ = fs::remove_file(&self.temporary_path);
        }
    }
}

/// Whether a name has the form `.NAME.PID-RANDOM.draft`.
fn is_draft(name: &str) -> bool {
    let id = name.strip_suffix(".draft").and_then(|rest| rest.rsplit('.').next()?.split_once('-'));
    id.is_some_and(|(pid, random)| pid.parse::<u32>().is_ok() && u64::from_str_radix(random, 16).is_ok())
}

/// Removes the drafts beside `path` that are not locked, which means that their process has exited.
fn remove_stale_drafts(path: &Path, prefix: &str) -> io::Result<()> {
    for entry in fs::read_dir(parent_dir(path))? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if name.starts_with(prefix)
            && is_draft(&name)
            && let Ok(file) = File::open(entry.path())
            // An empty file may have just been created and not be locked yet.
            && file.metadata().is_ok_and(|metadata| metadata.len() > 0)
            && file.try_lock().is_ok()
        {
            let _ = fs::remove_file(entry.path());
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file_names(directory: &Path) -> Vec<String> {
        fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect()
    }

    #[test]
    fn new_content_is_invisible_until_commit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        fs::write(&path, "old").unwrap();
        let mut draft = AtomicFile::create(&path, &Attributes::mode(0o644)).unwrap();
        draft.write_all(b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        draft.commit().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(file_names(dir.path()), ["f"]);
    }

    #[test]
    fn removes_dropped_and_stale_drafts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        drop(AtomicFile::create(&path, &Attributes::mode(0o644)).unwrap());
        assert_eq!(file_names(dir.path()).len(), 0);
        fs::write(dir.path().join(".f.1-0.draft"), "half").unwrap();
        fs::write(dir.path().join(".g.1-0.draft"), "of another").unwrap();

        let mut open_draft = AtomicFile::create(&path, &Attributes::mode(0o644)).unwrap();
        open_draft.write_all(b"x").unwrap();
        let second_draft = AtomicFile::create(&path, &Attributes::mode(0o644)).unwrap();
        let names = file_names(dir.path());
        assert!(names.len() == 3 && !names.contains(&".f.1-0.draft".to_owned()), "{names:?}");
        second_draft.commit().unwrap();
        open_draft.commit().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"x");
    }

    #[test]
    fn a_series_removes_the_stale_drafts_of_other_names_and_no_foreign_file() {
        let dir = tempfile::tempdir().unwrap();
        for name in [".monday.1-0.draft", ".letter.draft"] {
            fs::write(dir.path().join(name), "half").unwrap();
        }
        drop(AtomicFile::create_in_series(&dir.path().join("tuesday"), &Attributes::mode(0o600)).unwrap());
        assert_eq!(file_names(dir.path()), [".letter.draft"]);
    }
}

//! Atomic creation of a backup file through a hidden, locked temporary file.
//!
//! `etcd.db` is written as `.etcd.db.etcd-check`, readable only by its owner. The lock is released however
//! the process ends, so an unlocked file with such a name is left over from a killed run.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use cli::{Context, Error};
use nix::fcntl::{Flock, FlockArg};

const TEMP_SUFFIX: &str = ".etcd-check";

#[derive(Debug)]
pub(crate) struct StagedFile {
    file: Flock<File>,
    temp_path: PathBuf,
    target: PathBuf,
    is_committed: bool,
}

impl StagedFile {
    /// Removes leftovers of killed runs from the directory of `target`, then creates and locks the temporary
    /// file there.
    pub(crate) fn create(target: &Path) -> cli::Result<Self> {
        let context = || format!("writing {}", target.display());
        let directory = parent_directory(target);
        let name = target.file_name().ok_or_else(|| Error::invalid(context(), "is not a file's name"))?;
        if target.is_dir() {
            return Err(Error::invalid(context(), "is a directory"));
        }
        remove_leftovers(&directory).context(context())?;
        let temp_path = directory.join(format!(".{}{TEMP_SUFFIX}", name.to_string_lossy()));
        let file = OpenOptions::new()
            .write(true)
            .read(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .custom_flags(nix::libc::O_NOFOLLOW)
            .open(&temp_path)
            .context(context())?;
        let busy_error = || Error::unavailable(context(), "another run is writing it");
        let file = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| busy_error())?;
        // Another run may have removed the file as a leftover before it was locked.
        let is_same_file = fs::metadata(&temp_path)
            .is_ok_and(|on_disk| file.metadata().is_ok_and(|opened| opened.ino() == on_disk.ino()));
        if !is_same_file {
            return Err(busy_error());
        }
        Ok(Self { file, temp_path, target: target.to_owned(), is_committed: false })
    }

    pub(crate) fn file(&self) -> &File {
        &self.file
    }

    /// Renames the file to its target, and syncs it and its directory so that it survives a power failure.
    pub(crate) fn commit(mut self) -> cli::Result<()> {
        let context = || format!("writing {}", self.target.display());
        self.file.sync_all().context(context())?;
        fs::rename(&self.temp_path, &self.target).context(context())?;
        self.is_committed = true;
        files::sync_directory(&self.target).context(context())
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        if !self.is_committed {
            let _ = fs::remove_file(&self.temp_path);
        }
    }
}

fn parent_directory(path: &Path) -> PathBuf {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")).to_owned()
}

fn remove_leftovers(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if !name.starts_with('.') || !name.ends_with(TEMP_SUFFIX) || !entry.file_type()?.is_file() {
            continue;
        }
        let file = File::open(entry.path())?;
        if Flock::lock(file, FlockArg::LockExclusiveNonblock).is_ok() {
            cli::verbose(format!(
                "removing {}, left over from a run that was killed",
                entry.path().display()
            ));
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let mut names: Vec<_> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn target_appears_only_on_commit_and_is_private() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("a.db");
        let staged_file = StagedFile::create(&target).unwrap();
        staged_file.file().write_all(b"whole").unwrap();
        assert_eq!(names(dir.path()), [".a.db.etcd-check"]);
        staged_file.commit().unwrap();
        assert_eq!(names(dir.path()), ["a.db"]);
        assert_eq!(fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn dropping_removes_the_temporary_file_and_keeps_the_old_target() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("a.db");
        fs::write(&target, "old").unwrap();
        StagedFile::create(&target).unwrap().file().write_all(b"half").unwrap();
        assert_eq!(names(dir.path()), ["a.db"]);
        assert_eq!(fs::read(&target).unwrap(), b"old");
    }

    #[test]
    fn removes_leftovers_but_not_files_of_running_saves() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(".gone.db.etcd-check"), "half").unwrap();
        fs::write(dir.path().join(".other"), "").unwrap();
        let running_save = StagedFile::create(&dir.path().join("a.db")).unwrap();
        let second_save = StagedFile::create(&dir.path().join("b.db")).unwrap();
        assert_eq!(names(dir.path()), [".a.db.etcd-check", ".b.db.etcd-check", ".other"]);
        assert_eq!(StagedFile::create(&dir.path().join("a.db")).unwrap_err().status(), 3);
        drop((running_save, second_save));
        assert_eq!(names(dir.path()), [".other"]);
    }
}

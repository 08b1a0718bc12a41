//! Exclusive file locks (`flock`) between processes.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, Flock, FlockArg, fcntl};

use crate::{Error, PathContext, Result};

/// An exclusive file lock, held until it is dropped or the process exits or is killed.
#[derive(Debug)]
pub struct Lock(Flock<File>);

impl Lock {
    /// Takes the lock without waiting, and creates its file if necessary.
    ///
    /// # Errors
    /// [`Error::Locked`] if another process holds the lock; otherwise an I/O error.
    pub fn acquire(path: &Path) -> Result<Self> {
        Self::open_and_lock(path, FlockArg::LockExclusiveNonblock)
    }

    /// Takes the lock `FILE.lock` for a file that is replaced on each write and so cannot be locked itself.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub fn acquire_sidecar(path: &Path) -> Result<Self> {
        let mut lock_path = path.as_os_str().to_owned();
        lock_path.push(".lock");
        Self::acquire(Path::new(&lock_path))
    }

    /// Waits for the lock and takes it. Linux grants it to waiters in the order of their requests.
    ///
    /// # Errors
    /// Fails on any I/O error.
    pub fn acquire_blocking(path: &Path) -> Result<Self> {
        Self::open_and_lock(path, FlockArg::LockExclusive)
    }

    /// Lets child processes that are spawned later inherit the lock, which is then held until the last one
    /// exits.
    ///
    /// # Errors
    /// Fails if the close-on-exec flag cannot be cleared.
    pub fn share_with_children(&self) -> Result<()> {
        fcntl(&*self.0, FcntlArg::F_SETFD(FdFlag::empty())).map(drop).with_path(Path::new("lock"))
    }

    fn open_and_lock(path: &Path, mode: FlockArg) -> Result<Self> {
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(path)
            .with_path(path)?;
        match Flock::lock(file, mode) {
            Ok(lock) => Ok(Self(lock)),
            Err((_, Errno::EWOULDBLOCK)) => Err(Error::Locked { path: path.to_owned() }),
            Err((_, errno)) => Err(errno).with_path(path),
        }
    }
}

/// The locks that keep other runs from editing some files. Dropping it releases them.
#[derive(Debug, Default)]
pub struct EditLock {
    _directories: Vec<File>,
}

impl EditLock {
    /// Waits until no other run is editing a file in the directories of these. Read them only afterwards.
    ///
    /// The directories are locked, since an edit replaces its file. A missing file is passed over.
    ///
    /// # Errors
    /// Fails if a directory cannot be opened or locked.
    pub fn acquire(paths: &[impl AsRef<Path>]) -> Result<Self> {
        let files = paths.iter().filter_map(|path| path.as_ref().canonicalize().ok());
        // All runs lock in the same order.
        let paths: BTreeSet<_> = files.filter_map(|file| file.parent().map(Path::to_owned)).collect();

        let mut directories = Vec::new();
        for path in paths {
            let directory = File::open(&path).with_path(&path)?;
            directory.lock().with_path(&path)?;
            directories.push(directory);
        }
        Ok(Self { _directories: directories })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_acquire_fails_until_the_lock_is_released() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let lock = Lock::acquire(&path).unwrap();
        assert!(matches!(Lock::acquire(&path), Err(Error::Locked { .. })));
        drop(lock);
        Lock::acquire(&path).unwrap();
    }

    #[test]
    fn sidecar_lock_has_the_suffix_lock() {
        let dir = tempfile::tempdir().unwrap();
        let _lock = Lock::acquire_sidecar(&dir.path().join("state")).unwrap();
        assert!(matches!(Lock::acquire(&dir.path().join("state.lock")), Err(Error::Locked { .. })));
    }
}

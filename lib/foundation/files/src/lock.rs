//! One process at a time.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, Flock, FlockArg, fcntl};

use crate::{At, Error, Result};

/// A lock held until it is dropped or the process ends, however it ends.
#[derive(Debug)]
pub struct Lock(Flock<File>);

impl Lock {
    /// Takes the lock, creating its file if need be; does not wait.
    ///
    /// # Errors
    /// [`Error::Locked`] if somebody holds it; otherwise what the system said.
    pub fn acquire(path: &Path) -> Result<Self> {
        Self::take(path, FlockArg::LockExclusiveNonblock)
    }

    /// Takes the lock of a file that is written anew: it stands beside it, as `FILE.lock`.
    ///
    /// # Errors
    /// As [`Lock::acquire`].
    pub fn beside(path: &Path) -> Result<Self> {
        let mut name = path.as_os_str().to_owned();
        name.push(".lock");
        Self::acquire(Path::new(&name))
    }

    /// Waits for the lock as long as others hold it; Linux gives it to them in
    /// the order in which they asked.
    ///
    /// # Errors
    /// What the system said.
    pub fn in_turn(path: &Path) -> Result<Self> {
        Self::take(path, FlockArg::LockExclusive)
    }

    /// Programs that are started from now on hold it too, until the last of them has ended.
    ///
    /// # Errors
    /// What the system said.
    pub fn hold_in_children(&self) -> Result<()> {
        fcntl(&*self.0, FcntlArg::F_SETFD(FdFlag::empty())).map(drop).at(Path::new("lock"))
    }

    fn take(path: &Path, how: FlockArg) -> Result<Self> {
        let file =
            OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).open(path).at(path)?;
        match Flock::lock(file, how) {
            Ok(lock) => Ok(Self(lock)),
            Err((_, Errno::EWOULDBLOCK)) => Err(Error::Locked { path: path.to_owned() }),
            Err((_, errno)) => Err(errno).at(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_taker_is_told_and_the_next_one_after_release_gets_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let held = Lock::acquire(&path).unwrap();
        assert!(matches!(Lock::acquire(&path), Err(Error::Locked { .. })));
        drop(held);
        Lock::acquire(&path).unwrap();
    }

    #[test]
    fn the_lock_of_a_file_stands_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let _held = Lock::beside(&dir.path().join("state")).unwrap();
        assert!(matches!(Lock::acquire(&dir.path().join("state.lock")), Err(Error::Locked { .. })));
    }
}

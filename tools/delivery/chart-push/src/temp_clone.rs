//! The temporary directory that holds the clone during a run.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::Context;
use files::Lock;
use tempfile::TempDir;

const DIR_PREFIX: &str = "chart-push-";

/// The minimum age of a directory to clean up: a newer one may not have its lock yet.
const MIN_STALE_AGE: Duration = Duration::from_mins(1);

/// A locked temporary directory that is removed on drop. If the run is killed, a later run removes it.
#[derive(Debug)]
pub(crate) struct TempClone {
    dir: TempDir,
    _lock: Lock,
}

impl TempClone {
    pub(crate) fn new() -> cli::Result<Self> {
        let context = "creating a folder for the clone";
        let parent = std::env::temp_dir();
        remove_stale_clones(&parent);
        let dir = tempfile::Builder::new().prefix(DIR_PREFIX).tempdir_in(parent).context(context)?;
        let lock = Lock::acquire(&dir.path().join("lock")).context(context)?;
        // A `git push` that outlives this process still needs the directory.
        lock.share_with_children().context(context)?;
        let temp_clone = Self { dir, _lock: lock };
        fs::create_dir(temp_clone.path()).context(context)?;
        Ok(temp_clone)
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.dir.path().join("clone")
    }
}

/// Removes this user's clone directories that killed runs have left behind.
fn remove_stale_clones(parent: &Path) {
    let uid = nix::unistd::geteuid().as_raw();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();
        let name = entry.file_name();
        let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
        let is_old =
            metadata.modified().is_ok_and(|time| time.elapsed().is_ok_and(|age| age > MIN_STALE_AGE));
        let is_own_clone =
            name.to_string_lossy().starts_with(DIR_PREFIX) && metadata.is_dir() && metadata.uid() == uid;
        if is_own_clone && is_old && Lock::acquire(&path.join("lock")).is_ok() {
            let _ = fs::remove_dir_all(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::time::SystemTime;

    #[test]
    fn removes_only_old_unlocked_clone_directories() {
        let parent = tempfile::tempdir().unwrap();
        let create_dir = |name: &str| {
            let path = parent.path().join(name);
            fs::create_dir(&path).unwrap();
            path
        };
        let stale_dir = create_dir("chart-push-a");
        let locked_dir = create_dir("chart-push-b");

        let recent_dir = create_dir("chart-push-c");
        let unrelated_dir = create_dir("other");
        let _held = Lock::acquire(&locked_dir.join("lock")).unwrap();
        for old in [&stale_dir, &locked_dir, &unrelated_dir] {
            File::open(old).unwrap().set_modified(SystemTime::now() - 2 * MIN_STALE_AGE).unwrap();
        }

        remove_stale_clones(parent.path());
        assert_eq!(
            [&stale_dir, &locked_dir, &recent_dir, &unrelated_dir].map(|path| path.exists()),
            [false, true, true, true]
        );
    }
}

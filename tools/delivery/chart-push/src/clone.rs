//! The folder a clone lives in, as long as the run does.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::Context;
use files::Lock;
use tempfile::TempDir;

const PREFIX: &str = "chart-push-";

/// So old is what is looked at: a younger one may be without its lock yet.
const AGE: Duration = Duration::from_mins(1);

/// A folder that is gone when the run is. One whose run was killed is removed by the next.
#[derive(Debug)]
pub(crate) struct Clone {
    folder: TempDir,
    _lock: Lock,
}

impl Clone {
    pub(crate) fn new() -> cli::Result<Self> {
        let doing = "creating a folder for the clone";
        let parent = std::env::temp_dir();
        sweep(&parent);
        let folder = tempfile::Builder::new().prefix(PREFIX).tempdir_in(parent).context(doing)?;
        let lock = Lock::acquire(&folder.path().join("lock")).context(doing)?;
        // A push that outlives us still needs it.
        lock.share_with_children().context(doing)?;
        let clone = Self { folder, _lock: lock };
        fs::create_dir(clone.path()).context(doing)?;
        Ok(clone)
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.folder.path().join("clone")
    }
}

/// Removes folders of ours whose run has ended without doing so.
fn sweep(parent: &Path) {
    let ours = nix::unistd::geteuid().as_raw();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        let Ok(about) = fs::symlink_metadata(&path) else { continue };
        let is_old = about.modified().is_ok_and(|time| time.elapsed().is_ok_and(|age| age > AGE));
        let is_ours = name.to_string_lossy().starts_with(PREFIX) && about.is_dir() && about.uid() == ours;
        if is_ours && is_old && Lock::acquire(&path.join("lock")).is_ok() {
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
    fn what_a_killed_run_left_is_removed_and_what_another_one_uses_is_not() {
        let parent = tempfile::tempdir().unwrap();
        let folder = |name: &str| {
            let path = parent.path().join(name);
            fs::create_dir(&path).unwrap();
            path
        };
        let (left, used, new, other) =
            (folder("chart-push-a"), folder("chart-push-b"), folder("chart-push-c"), folder("other"));
        let _held = Lock::acquire(&used.join("lock")).unwrap();
        for old in [&left, &used, &other] {
            File::open(old).unwrap().set_modified(SystemTime::now() - 2 * AGE).unwrap();
        }
        sweep(parent.path());
        assert_eq!([&left, &used, &new, &other].map(|path| path.exists()), [false, true, true, true]);
    }
}

//! The lock that every change of a cluster node holds.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use fault::{Context, Result};
use files::Lock;
use process::{Retry, ShutdownInhibitor, StopSignal};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Excludes other changes of a node's Kubernetes files, packages and services until it is dropped.
///
/// Child processes inherit it. So a run also waits for a kubeadm or a package manager that has outlived a killed
/// run, and a command that the holder starts does not wait for its parent. After a termination signal, the
/// holder gets the time to complete or revert its change.
#[derive(Debug)]
pub struct NodeLock {
    _own_lock: Option<Lock>,
    _inhibitor: ShutdownInhibitor,
}

impl NodeLock {
    /// Waits for the lock of the node whose root directory is `root`.
    ///
    /// # Errors
    /// Fails with status 3 if another process still holds it at the deadline, or after a termination signal.
    pub fn acquire(root: &Path, deadline: Instant) -> Result<Self> {
        const CONTEXT: &str = "waiting for another change of this node";

        let directory = lock_directory(root);
        fs::create_dir_all(&directory).context(format!("creating {}", directory.display()))?;
        let path = directory.join("lock");
        if is_held_by_this_process(&path) {
            return Ok(Self { _own_lock: None, _inhibitor: ShutdownInhibitor::acquire() });
        }

        let lock = match Lock::acquire(&path) {
            Err(files::Error::Locked { .. }) => {
                let stop = StopSignal::on_signals().unavailable("catching signals")?;
                let retry = Retry::new(POLL_INTERVAL, POLL_INTERVAL).deadline(deadline).stop(&stop);
                retry.run(|| Lock::acquire(&path))
            }
            lock => lock,
        };
        let lock = lock.context(CONTEXT)?;
        lock.share_with_children().context(CONTEXT)?;
        Ok(Self { _own_lock: Some(lock), _inhibitor: ShutdownInhibitor::acquire() })
    }

    /// Returns whether a change of this node has ever taken the lock. If not, checks need none, and a refusal
    /// leaves the node untouched.
    pub fn exists(root: &Path) -> bool {
        lock_directory(root).exists()
    }
}

fn lock_directory(root: &Path) -> PathBuf {
    root.join(records::host_files::KUBEADM_DIR.trim_prefix('/'))
}

/// Looks for an open descriptor of the file that holds a lock (`proc_pid_fdinfo(5)`).
fn is_held_by_this_process(path: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    let Some(lock_file) = identity(path) else { return false };
    fs::read_dir("/proc/self/fd").into_iter().flatten().flatten().any(|descriptor| {
        identity(&descriptor.path()) == Some(lock_file)
            && fs::read_to_string(Path::new("/proc/self/fdinfo").join(descriptor.file_name()))
                .is_ok_and(|info| info.lines().any(|line| line.starts_with("lock:")))
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn excludes_other_processes_but_not_its_holder() {
        let root = tempfile::tempdir().unwrap();
        let path = lock_directory(root.path()).join("lock");
        let is_free = || Command::new("flock").arg("-n").arg(&path).arg("true").status().unwrap().success();
        let outer = NodeLock::acquire(root.path(), Instant::now()).unwrap();
        drop(NodeLock::acquire(root.path(), Instant::now()).unwrap());
        assert!(!is_free());
        drop(outer);
        assert!(is_free());
    }
}

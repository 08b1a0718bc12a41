//! Finds running keepalived processes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::keepalived::{Error, Instance, Result, dump};

/// A keepalived process that was running when it was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Daemon {
    pid: i32,
}

impl Daemon {
    /// Returns the daemon named by a pid file. Returns `None` if the file is missing, or the process has
    /// exited, is a zombie, or is another program that reuses the PID.
    pub fn from_pid_file(path: &Path) -> Result<Option<Self>> {
        let content = match files::read(path, 64) {
            Err(files::Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                return Ok(None);
            }
            content => content?,
        };
        let pid_text = String::from_utf8_lossy(&content);
        let pid: i32 = pid_text.trim().parse().map_err(|_| Error::NoPid(path.to_owned()))?;
        let daemon = Self { pid };
        Ok(if daemon.is_alive() { Some(daemon) } else { None })
    }

    /// Lists all keepalived daemons in this process's network namespace, without their child processes.
    pub fn find_all() -> Result<Vec<Self>> {
        let own_namespace = fs::read_link("/proc/self/ns/net")?;
        let mut processes: Vec<(i32, i32)> = Vec::new();
        for entry in fs::read_dir("/proc")? {
            let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
            let shares_namespace =
                || fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|net| net == own_namespace);
            if let Some(parent) = parent_of_keepalived(pid)
                && shares_namespace()
            {
                processes.push((pid, parent));
            }
        }

        processes.sort_unstable();
        let is_child = |parent: i32| processes.iter().any(|(pid, _)| *pid == parent);
        Ok(processes
            .iter()
            .filter(|(_, parent)| !is_child(*parent))
            .map(|(pid, _)| Self { pid: *pid })
            .collect())
    }

    /// Returns the process ID.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Whether the process is still running.
    pub fn is_alive(&self) -> bool {
        parent_of_keepalived(self.pid).is_some()
    }

    /// Reads the daemon's VRRP instances from its JSON dump, or from its text dump if it was built without
    /// JSON support.
    ///
    /// # Errors
    /// Fails if the daemon cannot be signalled or does not write the dump in time.
    pub fn instances(&self, timeout: Duration) -> Result<Vec<Instance>> {
        dump::instances(self, timeout)
    }

    pub(crate) fn proc_path(&self, name: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/{name}", self.pid))
    }
}

fn parent_of_keepalived(pid: i32) -> Option<i32> {
    parent_from_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Parses the parent PID from `/proc/PID/stat` (`17 (keepalived) S 1 …`); `None` unless the process is a
/// running keepalived.
fn parent_from_stat(stat: &str) -> Option<i32> {
    let (_, rest) = stat.split_once(" (")?;
    // A program name may itself contain parentheses.
    let (name, rest) = rest.rsplit_once(") ")?;
    let mut stat_fields = rest.split(' ');
    let state = stat_fields.next()?;
    // Some builds name their child processes, for example `keepalived_vrrp`.
    let is_keepalived = name == "keepalived" || name.starts_with("keepalived_");
    if is_keepalived && !matches!(state, "Z" | "X") { stat_fields.next()?.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_parent_of_a_running_keepalived_only() {
        assert_eq!(parent_from_stat("17 (keepalived) S 1 17 17 0"), Some(1));
        assert_eq!(parent_from_stat("18 (keepalived_vrrp) R 17 17 17 0"), Some(17));
        assert_eq!(parent_from_stat("17 (keepalived) Z 1 17 17 0"), None);
        assert_eq!(parent_from_stat("17 (keepalived-exporter) S 1 17"), None);
        assert_eq!(parent_from_stat("17 (a) S (keepalived) S 1 17"), None);
        assert_eq!(parent_from_stat("17 (keepalived"), None);
    }

    #[test]
    fn ignores_the_pid_file_of_another_program() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pid");
        assert_eq!(Daemon::from_pid_file(&path).unwrap(), None, "no file");
        fs::write(&path, format!("{}\n", std::process::id())).unwrap();
        assert_eq!(Daemon::from_pid_file(&path).unwrap(), None, "this test");
        fs::write(&path, "keepalived\n").unwrap();
        assert!(matches!(Daemon::from_pid_file(&path), Err(Error::NoPid(_))));
    }
}

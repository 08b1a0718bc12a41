//! Tracks processes through pidfds, which report an exit at once and are not affected by PID reuse.

use std::fs;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// Size limit for a PID file, which holds only a few numbers.
const MAX_PIDFILE_BYTES: u64 = 4096;

/// The processes listed in a PID file, and their children.
#[derive(Debug)]
pub(crate) struct ProcessTracker {
    pidfile: PathBuf,
    tracked_processes: Vec<TrackedProcess>,
}

#[derive(Debug)]
struct TrackedProcess {
    pid: i32,
    fd: OwnedFd,
    /// True if the PID file lists the process; false for a child of such a process.
    is_listed: bool,
}

impl ProcessTracker {
    pub(crate) fn new(pidfile: &Path) -> Self {
        let mut processes = Self { pidfile: pidfile.to_owned(), tracked_processes: Vec::new() };
        processes.refresh();
        processes
    }

    /// Drops processes that have exited and starts tracking new ones. Returns whether any had exited.
    pub(crate) fn refresh(&mut self) -> bool {
        let previous_count = self.tracked_processes.len();
        self.tracked_processes.retain(|process| is_running(&process.fd));
        let any_exited = self.tracked_processes.len() < previous_count;
        let pidfile_bytes = files::read(&self.pidfile, MAX_PIDFILE_BYTES).unwrap_or_default();
        for pid in parse_pids(&String::from_utf8_lossy(&pidfile_bytes)) {
            self.track(pid, true);
        }

        // Track the workers too: a worker's exit is visible long before the master reacts to it.
        let masters: Vec<_> = self
            .tracked_processes
            .iter()
            .filter(|process| process.is_listed)
            .map(|process| process.pid)
            .collect();
        for master in masters {
            let children = fs::read_to_string(format!("/proc/{master}/task/{master}/children"));
            for child in parse_pids(&children.unwrap_or_default()) {
                self.track(child, false);
            }
        }

        any_exited
    }

    /// Returns whether any process listed in the PID file is running.
    pub(crate) fn is_alive(&self) -> bool {
        self.tracked_processes.iter().any(|process| process.is_listed)
    }

    /// Returns the pidfds. Each becomes readable when its process exits.
    pub(crate) fn fds(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.tracked_processes.iter().map(|process| process.fd.as_fd())
    }

    fn track(&mut self, pid: i32, is_listed: bool) {
        if let Some(process) = self.tracked_processes.iter_mut().find(|process| process.pid == pid) {
            process.is_listed |= is_listed;
            return;
        }
        let fd = Pid::from_raw(pid).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        if let Some(fd) = fd.filter(is_running) {
            self.tracked_processes.push(TrackedProcess { pid, fd, is_listed });
        }
    }
}

/// Returns whether the process is running. A pidfd becomes readable when its process exits.
fn is_running(fd: &OwnedFd) -> bool {
    poll(&mut [PollFd::new(fd.as_fd(), PollFlags::POLLIN)], PollTimeout::ZERO) == Ok(0)
}

fn parse_pids(text: &str) -> impl Iterator<Item = i32> {
    text.split_whitespace().filter_map(|field| field.parse().ok()).filter(|pid| *pid > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn is_alive_until_the_last_listed_process_exits() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pid");
        let mut sleepers: Vec<_> = (0..2).map(|_| Command::new("sleep").arg("60").spawn().unwrap()).collect();
        fs::write(&file, sleepers.iter().map(|child| format!("{}\n", child.id())).collect::<String>())
            .unwrap();

        let mut processes = ProcessTracker::new(&file);
        assert_eq!(processes.fds().count(), 2);
        for (n, sleeper) in sleepers.iter_mut().enumerate() {
            sleeper.kill().unwrap();
            sleeper.wait().unwrap();
            assert!(processes.refresh());
            assert_eq!(processes.is_alive(), n == 0);
        }
        assert!(!processes.refresh(), "no process is left to exit");
    }

    #[test]
    fn missing_or_malformed_pidfile_is_not_alive() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pid");
        assert!(!ProcessTracker::new(&file).is_alive());
        fs::write(&file, "-1 0 x 99999999999").unwrap();
        assert!(!ProcessTracker::new(&file).is_alive());
    }

    #[test]
    fn tracks_the_children_of_a_listed_process() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pid");
        fs::write(&file, std::process::id().to_string()).unwrap();

        let mut worker = Command::new("sleep").arg("60").spawn().unwrap();
        // /proc lists children under the thread that spawned them. The tracker reads only the main thread's
        // list, and tests run on other threads.
        let children_list = fs::read_to_string(format!("/proc/{0}/task/{0}/children", std::process::id()));
        let expected = 1 + parse_pids(&children_list.unwrap_or_default()).count();
        assert_eq!(ProcessTracker::new(&file).fds().count(), expected);
        worker.kill().unwrap();
        worker.wait().unwrap();
    }
}

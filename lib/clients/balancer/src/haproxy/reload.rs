//! Reloads haproxy through the master socket.
//!
//! Up to 2.6, the master sends no response, closes the connection and re-executes itself. Success then shows
//! only in `show proc`, as a new worker and no failed reload. Since 2.7, the master responds after the
//! attempt with `Success=1` or `Success=0` and the startup log.

use std::thread;
use std::time::{Duration, Instant};

use cluster_records::{LbWorker, WorkerRole};

use crate::haproxy::{Error, Socket};

impl Socket {
    /// Reloads the configuration and waits until a new worker is serving. Needs the master socket.
    ///
    /// # Errors
    /// Returns [`Error::Reload`] if the new configuration was rejected and the old worker keeps running.
    /// Otherwise fails like [`Socket::execute`].
    pub fn reload(&self, deadline: Instant) -> Result<(), Error> {
        let processes_before = self.processes(deadline)?;
        match self.execute("reload", deadline) {
            Ok(response) if response.contains("Success=1") => return Ok(()),
            Ok(response) if response.contains("Success=0") => {
                return Err(Error::Reload(reload_log(&response)));
            }
            Ok(response) if !response.trim().is_empty() => {
                return Err(Error::Rejected(crate::haproxy::socket::first_line(&response)));
            }
            // The connection may break while the master re-executes itself.
            Ok(_) | Err(Error::Io(_)) => {}
            Err(error) => return Err(error),
        }

        loop {
            match self.processes(deadline) {
                Ok(after) => match reload_outcome(&processes_before, &after) {
                    Some(true) => return Ok(()),
                    Some(false) => {
                        return Err(Error::Reload("see the master's log".to_owned()));
                    }
                    None => {}
                },
                Err(Error::Timeout) => return Err(Error::Timeout),
                // The socket has no listener during the re-execution.
                Err(_) => {}
            }

            if Instant::now() >= deadline {
                return Err(Error::Timeout);
            }
            thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Returns whether a reload succeeded, or `None` if it is still in progress.
fn reload_outcome(before: &[LbWorker], after: &[LbWorker]) -> Option<bool> {
    let worker_pid = |processes: &[LbWorker]| {
        processes.iter().find(|process| process.role == WorkerRole::Worker).map(|process| process.pid)
    };
    let reload_counts = |processes: &[LbWorker]| {
        let master = processes.iter().find(|process| process.role == WorkerRole::Master)?;
        Some((master.reloads, master.failed_reloads.unwrap_or_default()))
    };
    let (reloads_before, _) = reload_counts(before)?;

    let (reloads, failed_reloads) = reload_counts(after)?;
    match (reloads > reloads_before, failed_reloads) {
        (false, _) => None,
        (true, 0) => {
            let current_pid = worker_pid(after)?;
            if worker_pid(before) == Some(current_pid) { None } else { Some(true) }
        }
        (true, _) => Some(false),
    }
}

/// Returns the startup log of a reload response as one line of at most 400 characters.
fn reload_log(response: &str) -> String {
    let lines = response.lines().filter(|line| !line.starts_with("Success=") && *line != "--");
    let log = lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
    log.chars().take(400).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::haproxy::parse_processes;

    fn processes(reloads: u64, failed: u64, worker: u32) -> Vec<LbWorker> {
        let response = format!(
            "1 master {reloads} [failed: {failed}] 0d00h00m01s 2.6\n# workers\n{worker} worker 0 0d00h00m01s 2.6\n"
        );
        parse_processes(&response).unwrap()
    }

    #[test]
    fn new_worker_without_failures_means_success() {
        let processes_before = processes(4, 0, 10);
        assert_eq!(reload_outcome(&processes_before, &processes(4, 0, 10)), None);
        assert_eq!(reload_outcome(&processes_before, &processes(5, 0, 11)), Some(true));
        assert_eq!(reload_outcome(&processes_before, &processes(5, 1, 10)), Some(false));
    }

    #[test]
    fn distinguishes_a_new_failure_from_an_earlier_one() {
        let processes_before = processes(5, 1, 10);
        assert_eq!(reload_outcome(&processes_before, &processes_before), None);
        assert_eq!(reload_outcome(&processes_before, &processes(6, 2, 10)), Some(false));
        assert_eq!(reload_outcome(&processes_before, &processes(6, 0, 12)), Some(true));
    }
}

//! Queries the keepalived processes of this machine for their VRRP instances.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use balancer::keepalived::{Daemon, Instance};
use cli::{Context, Error, Result};
use cluster_records::VrrpState;

/// Returns the timeout for a query. keepalived responds within milliseconds, unless it hangs or the host is overloaded.
pub(crate) fn query_timeout(run_timeout: Duration) -> Duration {
    run_timeout.min(Duration::from_secs(1)).max(run_timeout / 5)
}

/// The selected keepalived processes, and the instances that they last reported.
pub(crate) struct LocalKeepalived {
    pid_file: Option<PathBuf>,
    includes_all: bool,
    timeout: Duration,
    daemons: Vec<Daemon>,
    instances: Vec<Instance>,
    query_error: Option<Error>,
}

impl LocalKeepalived {
    pub(crate) fn new(pid_file: Option<&Path>, timeout: Duration) -> Self {
        let pid_file = pid_file.map(Path::to_owned);
        Self {
            includes_all: pid_file.is_none(),
            pid_file,
            timeout,
            daemons: Vec::new(),
            instances: Vec::new(),
            query_error: None,
        }
    }

    /// Selects every keepalived in this network namespace, in addition to that of the PID file.
    pub(crate) fn include_all(self) -> Self {
        Self { includes_all: true, ..self }
    }

    pub(crate) fn find_running(&self) -> Result<Vec<Daemon>> {
        let mut running_daemons = if self.includes_all {
            Daemon::find_all().unavailable("looking for keepalived")?
        } else {
            Vec::new()
        };
        if let Some(file) = &self.pid_file {
            let from_pid_file = Daemon::from_pid_file(file).context("reading keepalived's pid file")?;
            running_daemons.extend(from_pid_file.filter(|daemon| !running_daemons.contains(daemon)));
        }
        Ok(running_daemons)
    }

    /// Finds the running processes and queries their instances.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        self.daemons = self.find_running()?;
        self.instances.clear();
        self.query_error = None;
        for daemon in &self.daemons {
            match daemon.instances(self.timeout) {
                Ok(instances) => self.instances.extend(instances),
                // A process that exited during the query is not an error.
                Err(_) if !daemon.is_alive() => {}
                Err(error) => {
                    let context = format!("asking keepalived (process {})", daemon.pid());
                    self.query_error = Err::<(), _>(error).unavailable(context).err();
                }
            }
        }

        self.daemons.retain(Daemon::is_alive);
        Ok(())
    }

    /// Returns the processes that the last refresh queried.
    pub(crate) fn daemons(&self) -> &[Daemon] {
        &self.daemons
    }

    /// Returns the instances that the last refresh reported.
    pub(crate) fn instances(&self) -> &[Instance] {
        &self.instances
    }

    /// Returns the instance that has `vip`, preferring the master if there are several.
    pub(crate) fn instance(&self, vip: IpAddr) -> Option<&Instance> {
        let candidates = self.instances.iter().filter(|instance| instance.vips.contains(&vip));
        candidates.max_by_key(|instance| instance.state == Some(VrrpState::Master))
    }

    /// Returns whether a running keepalived is master of `vip`, or `None` if that is unknown because one did
    /// not respond.
    pub(crate) fn is_master(&self, vip: IpAddr) -> Option<bool> {
        match self.instance(vip).and_then(|instance| instance.state) {
            Some(VrrpState::Master) => Some(true),
            _ if self.query_error.is_some() => None,
            _ => Some(false),
        }
    }

    /// Fails if a running keepalived did not respond to the last refresh.
    pub(crate) fn ensure_responded(&self) -> Result<()> {
        match &self.query_error {
            Some(error) => Err(Error::unavailable("", error).hint("is it stopped, or starved of CPU time?")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_longer_run_also_gives_keepalived_more_time() {
        let query_ms = |run_ms| query_timeout(Duration::from_millis(run_ms)).as_millis();
        assert_eq!([700, 5000, 20_000].map(query_ms), [700, 1000, 4000]);
    }
}

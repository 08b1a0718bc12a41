//! Reloads haproxy and keepalived, and verifies that the service works.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use balancer::haproxy::{ServerStatus, Socket};
use clap::Args;
use cli::{Context, Error};
use connection::probe::{Target, Trust};
use file_transaction::FileTree;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::deadline::StepDeadline;
use crate::validate::{self, Daemon, ValidationError};

/// Wait after SIGHUP, in which keepalived exits if it cannot use the new configuration.
const KEEPALIVED_RELOAD_WAIT: Duration = Duration::from_millis(500);
/// Timeout for one request to the verify URL or to haproxy's socket.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Minimum timeout for a request, even if the step's deadline is closer.
const MIN_PROBE_TIMEOUT: Duration = Duration::from_millis(100);

/// Options for reloading the daemons and verifying the service.
#[derive(Args, Clone, Debug)]
pub(crate) struct Service {
    /// haproxy's master socket, for reloads
    #[arg(long, value_name = "SOCKET")]
    haproxy_master: Option<PathBuf>,
    /// keepalived's PID file, for reloads
    #[arg(long, value_name = "FILE")]
    keepalived_pid: Option<PathBuf>,
    /// URL that must answer 200 after the reload
    #[arg(long, value_name = "URL", requires = "cacert")]
    verify_url: Option<String>,
    /// Trust the CA certificates in FILE for that URL
    #[arg(long, visible_alias = "ca-file", value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Require at least N servers up in each backend of haproxy, except those of listeners
    #[arg(long, value_name = "N", requires = "haproxy_master")]
    min_up: Option<usize>,
    /// Require exactly one holder of ADDR on the link; may be repeated
    #[arg(long, value_name = "ADDR")]
    vip: Vec<IpAddr>,
    /// Time limit for the reload, and for the verification
    #[arg(long, value_name = "TIME", default_value = "10s")]
    verify_timeout: cli::Duration,
}

impl Service {
    /// Returns the timeout that applies separately to the reload and to the verification.
    pub(crate) fn step_timeout(&self) -> Duration {
        *self.verify_timeout
    }

    /// Returns these options as command-line arguments for the guard process.
    pub(crate) fn to_args(&self) -> Vec<OsString> {
        let mut args: Vec<OsString> = vec!["--verify-timeout".into(), self.verify_timeout.to_string().into()];
        let mut add_option = |name: &str, value: Option<OsString>| {
            args.extend(value.into_iter().flat_map(|value| [name.into(), value]));
        };
        add_option("--haproxy-master", self.haproxy_master.clone().map(Into::into));
        add_option("--keepalived-pid", self.keepalived_pid.clone().map(Into::into));
        add_option("--verify-url", self.verify_url.clone().map(Into::into));
        add_option("--cacert", self.cacert.clone().map(Into::into));

        add_option("--min-up", self.min_up.map(|count| count.to_string().into()));
        for vip in &self.vip {
            add_option("--vip", Some(vip.to_string().into()));
        }
        args
    }

    fn socket_for(&self, paths: &[PathBuf]) -> Option<&Path> {
        let has_haproxy_config = paths.iter().any(|path| Daemon::for_config(path) == Some(Daemon::Haproxy));
        if has_haproxy_config { self.haproxy_master.as_deref() } else { None }
    }

    /// Returns keepalived's PID file and configuration path, if the PID file is set and `paths` has the
    /// configuration.
    fn keepalived_for<'p>(&self, paths: &'p [PathBuf]) -> Option<(&Path, &'p Path)> {
        let config = paths.iter().find(|path| Daemon::for_config(path) == Some(Daemon::Keepalived))?;
        Some((self.keepalived_pid.as_deref()?, config))
    }

    /// Returns whether one of `paths` belongs to a daemon that the options allow reloading.
    pub(crate) fn needs_reload(&self, paths: &[PathBuf]) -> bool {
        self.socket_for(paths).is_some() || self.keepalived_for(paths).is_some()
    }

    pub(crate) fn can_reload(&self) -> bool {
        self.haproxy_master.is_some() || self.keepalived_pid.is_some()
    }

    /// Whether this is haproxy's file, and its newest worker was started before the file was written.
    pub(crate) fn is_outdated(&self, tree: &FileTree, path: &Path) -> bool {
        let is_older = || {
            let socket =
                self.haproxy_master.as_ref().filter(|_| Daemon::for_config(path) == Some(Daemon::Haproxy))?;
            let processes = Socket::new(socket).processes(Instant::now() + PROBE_TIMEOUT).ok()?;
            let uptime_s = processes.iter().map(|process| process.uptime_s).min()?;
            let age = tree.resolve(path).ok()?.metadata().ok()?.modified().ok()?.elapsed().ok()?;
            // haproxy subtracts whole seconds, so its figure may be one too high.
            Some(uptime_s > age.as_secs() + 1)
        };
        is_older().unwrap_or(false)
    }

    /// Returns whether any verification is configured.
    pub(crate) fn can_verify(&self) -> bool {
        self.verify_url.is_some() || self.min_up.is_some() || !self.vip.is_empty()
    }

    /// Checks that the daemons that must reload for `paths` are running.
    pub(crate) fn check_reachable(&self, paths: &[PathBuf]) -> cli::Result<()> {
        if let Some(socket) = self.socket_for(paths) {
            let response = Socket::new(socket).processes(Instant::now() + PROBE_TIMEOUT);
            response.unavailable(format!("asking {}", socket.display()))?;
        }
        if let Some((pid_file, _)) = self.keepalived_for(paths) {
            let context = format!("looking for the keepalived of {}", pid_file.display());
            let daemon = balancer::keepalived::Daemon::from_pid_file(pid_file).context(&context)?;
            daemon.ok_or_else(|| Error::unavailable(context, "it is not running"))?;
        }
        Ok(())
    }

    /// Reloads the daemons that use `paths`. Returns a message for each failure.
    pub(crate) fn reload(
        &self,
        tree: &FileTree,
        paths: &[PathBuf],
        deadline: &mut StepDeadline,
    ) -> Vec<String> {
        let mut errors = Vec::new();
        if let Some(socket) = self.socket_for(paths) {
            errors.extend(reload_haproxy(socket, deadline).err().map(|error| format!("haproxy: {error}")));
        }
        if let Some((pid_file, config)) = self.keepalived_for(paths) {
            let reload_result = reload_keepalived(tree, pid_file, config);
            errors.extend(reload_result.err().map(|error| format!("keepalived: {error}")));
        }
        errors
    }

    /// Polls until every configured check passes or the deadline expires. Returns the remaining failures.
    pub(crate) fn verify(&self, deadline: &mut StepDeadline) -> Vec<String> {
        let url = match self
            .target(Instant::now() + PROBE_TIMEOUT.min(deadline.remaining().max(MIN_PROBE_TIMEOUT)))
        {
            Ok(url) => url,
            Err(error) => return vec![error.to_string()],
        };
        loop {
            let errors = self.verify_once(url.as_ref(), deadline.remaining());
            if errors.is_empty() || !deadline.wait_for_next_poll() {
                return errors;
            }
        }
    }

    fn target(&self, deadline: Instant) -> Result<Option<Target>, connection::probe::Error> {
        let (Some(url), Some(ca)) = (&self.verify_url, &self.cacert) else { return Ok(None) };
        Target::new(url, &Trust::ca_file(ca)?, None, deadline).map(Some)
    }

    /// Runs every configured check once and returns the failures.
    fn verify_once(&self, url: Option<&Target>, remaining: Duration) -> Vec<String> {
        let deadline = || Instant::now() + PROBE_TIMEOUT.min(remaining.max(MIN_PROBE_TIMEOUT));
        let mut errors = Vec::new();
        if let (Some(socket), Some(min)) = (&self.haproxy_master, self.min_up) {
            match count_servers_up(socket, deadline()) {
                Ok(up) if up.is_empty() => errors.push("haproxy has no server".to_owned()),
                Ok(up) => {
                    let below_minimum = up.iter().filter(|(_, count)| **count < min);
                    errors.extend(
                        below_minimum.map(|(backend, count)| format!("{backend}: {count} up, not {min}")),
                    );
                }
                Err(error) => errors.push(format!("{}: {error}", socket.display())),
            }
        }

        if let (Some(target), Some(url)) = (url, &self.verify_url) {
            let reply = target.get(deadline());
            if !reply.is_success(&[200]) {
                let reason = reply.error.map(|error| error.to_string());
                let status = reply.status.map(|status| format!("status {status}"));
                errors.push(format!("{url}: {}", reason.or(status).unwrap_or_default()));
            }
        }

        for vip in &self.vip {
            match count_holders(*vip) {
                Ok(1) => {}
                Ok(count) => errors.push(format!("{vip}: {count} holders")),
                Err(error) => errors.push(format!("{vip}: {error}")),
            }
        }
        if let Some(pid_file) = &self.keepalived_pid
            && !balancer::keepalived::Daemon::from_pid_file(pid_file).is_ok_and(|daemon| daemon.is_some())
        {
            errors.push("keepalived is not running".to_owned());
        }

        errors
    }
}

/// Counts the hosts that answer for `vip` on its link, by ARP or NDP.
fn count_holders(vip: IpAddr) -> Result<usize, balancer::arp_ndp::Error> {
    let Some(interface) = balancer::arp_ndp::interface_for(vip)? else {
        return Err(balancer::arp_ndp::Error::NoInterface(format!("for {vip}")));
    };
    Ok(balancer::arp_ndp::holders(&interface, vip, &balancer::arp_ndp::ProbeOptions::default())?.len())
}

/// Reloads haproxy through its master socket. The request runs on another thread, so that a signal can end
/// the wait.
fn reload_haproxy(socket: &Path, step_deadline: &mut StepDeadline) -> Result<(), String> {
    let (sender, receiver) = mpsc::channel();
    let master = Socket::new(socket);
    let deadline = Instant::now() + step_deadline.remaining();
    thread::spawn(move || sender.send(master.reload(deadline)));

    loop {
        match receiver.try_recv() {
            Ok(reloaded) => return reloaded.map_err(|error| error.to_string()),
            Err(_) if step_deadline.wait_for_next_poll() => {}
            Err(_) => return Err("no new worker within the time limit".to_owned()),
        }
    }
}

/// Counts the available servers of each backend, as the current worker sees them. A new worker reports every
/// server as up until its first health check, so a server counts only if its check passed or it has none.
///
/// Listeners are left out: their applications may not be deployed yet, and restoring a file does not repair them.
fn count_servers_up(
    socket: &Path,
    deadline: Instant,
) -> Result<BTreeMap<String, usize>, balancer::haproxy::Error> {
    let master = Socket::new(socket);
    // `@1` addresses the current worker. The numbers of `show stat` select the proxy, the type of object (2 for
    // backends, 4 for servers) and the server; -1 means all.
    let backends = master.execute("@1 show stat -1 2 -1 typed", deadline)?;

    // The line `B.3.0.0.pxname.1:KNS:str:web` says that the backend `web` has the ID 3. Servers are requested by ID,
    // because a frontend may have the same name.
    let id_unless_listener = |line: &str| {
        let name = line.split_once(".pxname.")?.1.splitn(4, ':').nth(3)?;
        line.split('.')
            .nth(1)?
            .parse::<u32>()
            .ok()
            .filter(|_| !name.starts_with(balancer::haproxy::LISTENER_BACKEND_PREFIX))
    };

    let mut servers = Vec::new();
    for id in backends.lines().filter_map(id_unless_listener) {
        let response = master.execute(&format!("@1 show stat {id} 4 -1 typed"), deadline)?;
        servers.extend(balancer::haproxy::parse_servers(&response)?);
    }

    let mut up_by_backend = BTreeMap::new();
    for server in servers {
        let has_passed_check = server.check.is_some_and(|check| check.ends_with("OK"));
        let is_available = match server.status {
            ServerStatus::Unchecked => true,
            ServerStatus::Up => has_passed_check,
            _ => false,
        };
        *up_by_backend.entry(server.backend).or_default() += usize::from(is_available);
    }

    Ok(up_by_backend)
}

/// Sends keepalived SIGHUP, but only if it accepts the file. With an invalid file, it would drop the VIP, or
/// exit and leave the VIP on the interface.
fn reload_keepalived(tree: &FileTree, pid_file: &Path, config: &Path) -> Result<(), String> {
    let real_path = tree.resolve(config).map_err(|error| error.to_string())?;
    validate::validate_config(Daemon::Keepalived, &real_path).map_err(|failure| match failure {
        ValidationError::Rejected(reasons) => format!("not asked to reload: {}", reasons.join("; ")),
        ValidationError::CannotRun(error) => error.to_string(),
    })?;

    let running_daemon =
        balancer::keepalived::Daemon::from_pid_file(pid_file).map_err(|error| error.to_string())?;
    let daemon = running_daemon.ok_or("it is not running")?;
    kill(Pid::from_raw(daemon.pid()), Signal::SIGHUP).map_err(|error| error.to_string())?;
    thread::sleep(KEEPALIVED_RELOAD_WAIT);
    if daemon.is_alive() { Ok(()) } else { Err("it exited instead of reloading".to_owned()) }
}

//! The cluster's lock: a file lock on several hosts, each held by an ssh session that gets heartbeats.
//!
//! It needs neither the API nor Bareplane's commands on the hosts, so it also covers a set-up and a restore. It needs no
//! majority, since a restore follows the loss of one. The sessions end when this process does, however it ends.
//!
//! Each session runs `lock.sh`, which prints `lock-ready` and then reads the name of this run. It responds with
//! `lock-held` and the name of the previous holder, or with `lock-busy` and that of the present one. After `lock-held`,
//! each line that it reads is a heartbeat.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use cli::Error;
use process::StopSignal;
use records::HostEntry;
use ssh::client;
use ssh::remote::Sudo;

use crate::hosts::Hosts;
use crate::options::Options;
use crate::pipe::{Stream, forward_lines};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(40);
/// A host releases the lock after a minute without a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);
/// The time for which a run waits while it holds the lock on no host.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct LockRequest<'a> {
    pub(crate) flow: &'a str,
    pub(crate) hosts: &'a Hosts,
    pub(crate) options: &'a Options,
    /// The directory of ssh-fan's shared connections.
    pub(crate) control_path: &'a str,
}

pub(crate) struct ClusterLock(Arc<State>);

struct State {
    holder: String,
    /// The number of hosts on which the lock is held now.
    held_count: AtomicUsize,
    /// The run that took the lock while this one held it nowhere.
    successor: OnceLock<String>,
}

pub(crate) fn busy_error(holder: &str) -> Error {
    Error::unavailable("", format!("another run is changing the cluster: {holder}"))
        .hint("wait for it; if its machine is gone, the lock expires within a minute")
}

impl ClusterLock {
    /// Takes the lock on all hosts that respond; `None` if none does.
    pub(crate) fn acquire(request: &LockRequest) -> cli::Result<Option<Self>> {
        let holder = holder_name(request.flow);
        let mut hosts: Vec<_> = request.hosts.iter().map(|host| &host.entry).collect();

        // Two runs ask in the same order, so that one of them gets all hosts.
        hosts.sort_by_key(|host| &host.name);
        let logins = hosts.iter().map(|host| Login::new(host, request)).collect::<cli::Result<Vec<_>>>()?;
        let sessions: Vec<_> =
            logins.into_iter().filter_map(|login| Some((login.connect()?, login))).collect();
        let mut held = Vec::new();
        for (mut session, login) in sessions {
            match session.request(&holder) {
                Some(Response::Held { .. }) => held.push((session, login)),
                Some(Response::Busy { holder }) => return Err(busy_error(&holder)),
                None => {}
            }
        }

        if held.is_empty() {
            return Ok(None);
        }

        let state = Arc::new(State { holder, held_count: held.len().into(), successor: OnceLock::new() });
        for (session, login) in held {
            let state = Arc::clone(&state);
            thread::spawn(move || state.keep(session, &login));
        }
        Ok(Some(Self(state)))
    }

    /// Fails if the lock is lost. While it is held on no host, waits for a session to take it again. A signal ends that
    /// wait without an error, so the caller must check for one.
    pub(crate) fn confirm(&self, stop: &StopSignal) -> cli::Result<()> {
        let lost =
            |reason: String| Err(Error::unavailable("the cluster's lock is lost", reason).hint("run again"));
        let deadline = Instant::now() + RECOVERY_TIMEOUT;

        loop {
            if let Some(successor) = self.0.successor.get() {
                return lost(format!("another run has taken it: {successor}"));
            }
            if self.0.held_count.load(Ordering::SeqCst) > 0 || stop.sleep(RECONNECT_DELAY / 4) {
                return Ok(());
            }
            if Instant::now() > deadline {
                return lost("no control plane or balancer responds".into());
            }
        }
    }
}

impl State {
    /// Keeps the lock on one host, and takes it again after a reboot or a lost connection.
    fn keep(&self, session: Session, login: &Login) {
        let mut next = Some(session);
        while let Some(session) = next {
            session.send_heartbeats();
            self.held_count.fetch_sub(1, Ordering::SeqCst);
            next = self.reacquire(login);
        }
    }

    fn reacquire(&self, login: &Login) -> Option<Session> {
        while self.successor.get().is_none() {
            thread::sleep(RECONNECT_DELAY);
            let Some(mut session) = login.connect() else { continue };
            let Some(response) = session.request(&self.holder) else { continue };
            let (Response::Held { previous: other } | Response::Busy { holder: other }) = &response;
            let is_other_run = !other.is_empty() && *other != self.holder;

            // As long as this run holds the lock on any host, the other run was refused there, and has changed nothing.
            if is_other_run && self.held_count.load(Ordering::SeqCst) == 0 {
                self.successor.set(other.clone()).ok();
            } else if matches!(response, Response::Held { .. }) {
                self.held_count.fetch_add(1, Ordering::SeqCst);
                return Some(session);
            }
        }

        None
    }
}

/// Returns the name by which another operator can find this run.
fn holder_name(flow: &str) -> String {
    format!("{flow} by {}, pid {}, since {}", operator(), std::process::id(), cli::rfc3339(SystemTime::now()))
}

/// Returns `USER@HOST`.
pub(crate) fn operator() -> String {
    let user = nix::unistd::User::from_uid(nix::unistd::getuid()).ok().flatten().map(|user| user.name);
    format!("{}@{}", user.unwrap_or_default(), nix::unistd::gethostname().unwrap_or_default().display())
}

/// The way to start `lock.sh` on one host.
struct Login {
    ssh_args: Vec<OsString>,
    sudo: Sudo,
}

impl Login {
    fn new(host: &HostEntry, LockRequest { options, control_path, .. }: &LockRequest) -> cli::Result<Self> {
        let invalid = |reason: &str| Error::invalid("reading the password for sudo", reason);
        let mut password = None;
        if let Some(text) = &host.ssh.sudo_password {
            let reference = text.parse::<fault::SecretRef>().map_err(|reason| invalid(&reason))?;
            password = Some(cli::read_secret(&reference)?);
        }
        let sudo = Sudo::new(host, options.become_root, password).map_err(invalid)?;

        let sharing = vec![format!("ControlPath={control_path}/%C"), "ControlMaster=no".to_owned()];
        let mut ssh_args = client::batch_args(CONNECT_TIMEOUT, options.accept_new, sharing);
        ssh_args.extend(client::destination_args(host, options.ssh_config.as_deref().map(Path::new)));

        let script = values::quoting::shell_word(include_str!("lock.sh"));
        ssh_args.push(sudo.command(&format!("bash -c {script}")).into());
        Ok(Self { ssh_args, sudo })
    }

    fn connect(&self) -> Option<Session> {
        let mut command = Command::new("ssh");
        command.args(&self.ssh_args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        // On a shared connection ssh ends at a hangup even under nohup, so it must not get the job's signals.
        let mut ssh = process::spawn_detached(&mut command).ok()?;
        let (sender, lines) = mpsc::channel();
        forward_lines(ssh.stdout.take(), Stream::Stdout, sender);
        let mut session = Session { ssh, lines };
        session.write(&self.sudo.input())?;
        Some(session)
    }
}

enum Response {
    Held { previous: String },
    Busy { holder: String },
}

struct Session {
    ssh: Child,
    lines: Receiver<(Stream, String)>,
}

impl Session {
    fn write(&mut self, bytes: &[u8]) -> Option<()> {
        self.ssh.stdin.as_mut()?.write_all(bytes).ok()
    }

    /// Asks for the lock; `None` if the host does not respond. Lines of a login banner are skipped.
    fn request(&mut self, holder: &str) -> Option<Response> {
        loop {
            let (_, line) = self.lines.recv_timeout(RESPONSE_TIMEOUT).ok()?;
            match line.split_once(' ') {
                Some(("lock-ready", _)) => self.write(format!("{holder}\n").as_bytes())?,
                Some(("lock-held", name)) => return Some(Response::Held { previous: name.into() }),
                Some(("lock-busy", name)) => return Some(Response::Busy { holder: name.into() }),
                _ => {}
            }
        }
    }

    /// Sends heartbeats until the session ends.
    fn send_heartbeats(mut self) {
        while self.write(b"\n").is_some() {
            if self.lines.recv_timeout(HEARTBEAT_INTERVAL) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.ssh.kill().ok();
        self.ssh.wait().ok();
    }
}

//! ssh sessions to the agents. Each host has at most one, which stays open between requests.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use cli::Context;
use cluster_records::SshError;
use records::HostEntry;
use ssh::{classify, client, remote};

use crate::ConnectionArgs;
use crate::cluster::Transport;
use crate::failure::{Failure, Kind, Result, UNREACHABLE};
use crate::protocol::{self, HEARTBEAT_INTERVAL, Reply, Request};

/// The time that login and the agent's start may take, beyond the connection itself.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The time that a reply may take, beyond the time limits in its request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(90);
/// The number of sessions that are in use at once. Each takes a process and three file descriptors.
const MAX_PARALLEL: usize = 100;
const MAX_STDERR_BYTES: u64 = 64 << 10;
/// The statuses of ssh for its own failures, and of a shell for a missing program.
const SSH_FAILED: i32 = 255;
const NOT_FOUND: i32 = 127;

pub(crate) struct Sessions<'a> {
    options: &'a ConnectionArgs,
    commands_dir: &'a str,
    hosts: HashMap<&'a str, (&'a HostEntry, Mutex<Option<Session>>)>,
}

impl<'a> Sessions<'a> {
    pub(crate) fn new(options: &'a ConnectionArgs, commands_dir: &'a str, hosts: &'a [HostEntry]) -> Self {
        let hosts = hosts.iter().map(|host| (host.name.as_str(), (host, Mutex::new(None)))).collect();
        Self { options, commands_dir, hosts }
    }
}

impl Transport for Sessions<'_> {
    fn call(&self, host: &str, request: &Request) -> Reply {
        let Some((entry, slot)) = self.hosts.get(host) else {
            return Err(Failure::new(Kind::Invalid, "invalid", "not a host of the platform document"));
        };
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        let mut session = if let Some(mut cached) = slot.take()
            && cached.is_open()
        {
            cached
        } else {
            Session::open(self.options, self.commands_dir, entry)?
        };

        let reply = session.call(request)?;
        *slot = Some(session);
        reply
    }

    fn disconnect(&self, host: &str) {
        if let Some((_, slot)) = self.hosts.get(host) {
            slot.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
    }

    fn max_parallel(&self) -> usize {
        MAX_PARALLEL
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    fn sleep(&self, duration: Duration) {
        thread::sleep(duration);
    }
}

struct Session {
    ssh: Child,
    requests: Sender<String>,
    replies: Receiver<Reply>,
    stderr: Receiver<String>,
}

impl Session {
    fn open(options: &ConnectionArgs, commands_dir: &str, host: &HostEntry) -> Result<Self> {
        let invalid = |reason: &str| cli::Error::invalid("reading the password for sudo", reason);
        let secret = host.ssh.sudo_password.as_deref().map(str::parse::<fault::SecretRef>).transpose();
        let password =
            secret.map_err(|reason| invalid(&reason))?.as_ref().map(cli::read_secret).transpose()?;
        let sudo = remote::Sudo::new(host, options.become_root, password).map_err(invalid)?;
        let agent = values::quoting::shell_word(&format!("{commands_dir}/node-roll"));
        let mut command = Command::new(&options.ssh);
        command
            .args(client::batch_args(*options.connect_timeout, options.accept_new, Vec::new()))
            .args(client::destination_args(host, options.ssh_config.as_deref()))
            .arg(sudo.command(&format!("{agent} agent")))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());

        // On a shared connection ssh ends at a hangup even under nohup. It ends by itself when its input closes.
        let mut ssh =
            process::spawn_detached(&mut command).invalid(format!("running {}", options.ssh.display()))?;

        // If ssh has ended already, the reader reports why.
        let _ = ssh.stdin.as_mut().map(|stdin| stdin.write_all(&sudo.input()));
        let mut session = Self {
            requests: spawn_writer(ssh.stdin.take()),
            replies: spawn_reply_reader(ssh.stdout.take()),
            stderr: spawn_stderr_reader(ssh.stderr.take()),
            ssh,
        };
        match session.replies.recv_timeout(*options.connect_timeout + LOGIN_TIMEOUT) {
            Ok(Ok(version)) if version == protocol::VERSION => Ok(session),
            Ok(Ok(_)) => Err(Failure::new(Kind::Invalid, "invalid", "its node-roll is of another release")
                .or_hint("install the same release on the hosts")),
            Ok(Err(failure)) => Err(failure),
            Err(RecvTimeoutError::Timeout) => Err(Failure::unavailable(UNREACHABLE, "no answer after login")),
            Err(RecvTimeoutError::Disconnected) => Err(session.login_failure(commands_dir)),
        }
    }

    fn is_open(&mut self) -> bool {
        matches!(self.ssh.try_wait(), Ok(None))
    }

    /// Sends a request. After the outer error the session is unusable.
    fn call(&mut self, request: &Request) -> Result<Reply> {
        let timeout = match request {
            // The agent may first wait for the step of an earlier run.
            Request::Run { timeout, .. } => *timeout * 2,
            Request::Host { timeout } | Request::StopApiServer { grace_period: timeout, .. } => *timeout,
            _ => Duration::ZERO,
        };

        // If the writer has ended, the reader ends too.
        let _ = self.requests.send(serde_json::to_string(request).invalid("writing a request")?);
        self.replies.recv_timeout(timeout + REPLY_TIMEOUT).map_err(|error| match error {
            RecvTimeoutError::Timeout => Failure::unavailable("timeout", "no answer in time"),
            RecvTimeoutError::Disconnected => Failure::unavailable("dropped", "the ssh connection was lost"),
        })
    }

    fn login_failure(&mut self, commands_dir: &str) -> Failure {
        let status = self.ssh.wait().ok().and_then(|status| status.code());
        // A connection master that ssh has left running keeps the pipe open.
        let stderr = self.stderr.recv_timeout(Duration::from_secs(1)).unwrap_or_default();
        let last_line = stderr.lines().map(str::trim).rfind(|line| !line.is_empty());
        let message = last_line.unwrap_or("ssh ended without a message");

        match (status, classify::parse_failure(&stderr)) {
            (Some(SSH_FAILED), Some(error @ (SshError::HostKey | SshError::Auth))) => Failure {
                hint: classify::hint(error).map(str::to_owned),
                ..Failure::new(Kind::Invalid, "invalid", message)
            },
            (Some(SSH_FAILED) | None, _) => Failure::unavailable(UNREACHABLE, message),
            (status, _) if status == Some(NOT_FOUND) || message.contains("not found") => {
                Failure::new(Kind::Invalid, "invalid", message)
                    .or_hint(format!("copy node-roll to {commands_dir} on the hosts, or use --commands"))
            }
            _ => Failure::new(Kind::Invalid, "invalid", message),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.ssh.kill();
        let _ = self.ssh.wait();
    }
}

/// Writes each request as a line, and a heartbeat while there is none.
fn spawn_writer(stdin: Option<impl Write + Send + 'static>) -> Sender<String> {
    let (sender, receiver) = mpsc::channel::<String>();
    thread::spawn(move || {
        let mut stdin = stdin?;
        loop {
            let line = match receiver.recv_timeout(HEARTBEAT_INTERVAL) {
                Ok(request) => request,
                Err(RecvTimeoutError::Timeout) => String::new(),
                Err(RecvTimeoutError::Disconnected) => return Some(()),
            };
            stdin.write_all((line + "\n").as_bytes()).ok()?;
        }
    });
    sender
}

/// Reads replies, and skips what the host's login scripts print.
fn spawn_reply_reader(stdout: Option<impl Read + Send + 'static>) -> Receiver<Reply> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let lines = BufReader::new(stdout?).split(b'\n').map_while(std::result::Result::ok);
        lines
            .filter_map(|line| serde_json::from_slice(&line).ok())
            .try_for_each(|reply| sender.send(reply).ok())
    });
    receiver
}

fn spawn_stderr_reader(stderr: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut text = Vec::new();
        stderr?.take(MAX_STDERR_BYTES).read_to_end(&mut text).ok()?;
        sender.send(String::from_utf8_lossy(&text).into_owned()).ok()
    });
    receiver
}

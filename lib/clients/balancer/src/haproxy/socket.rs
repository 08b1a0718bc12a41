//! Sends runtime API commands over a Unix socket, each on its own connection and with a deadline.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use cluster_records::{LbServer, LbWorker};
use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, socket};

use crate::haproxy::{Error, ServerState, Session, processes, server_states, servers, sessions};

/// The size limit of a response. Typed statistics take several kB a server, and each listener has every worker.
pub(crate) const MAX_RESPONSE_BYTES: usize = 256 << 20;

/// A stats socket or master socket.
#[derive(Clone, Debug)]
pub struct Socket {
    path: PathBuf,
    /// The command prefix that makes the master forward a command to a worker.
    command_prefix: &'static str,
}

/// The administrative state of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdminState {
    /// In service, provided that its health checks pass.
    Ready,
    /// Accepts no new sessions.
    Drain,
    /// Out of service.
    Maint,
}

impl fmt::Display for AdminState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ready => "ready",
            Self::Drain => "drain",
            Self::Maint => "maint",
        })
    }
}

impl Socket {
    /// Creates a client for the socket at `path`, without connecting.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), command_prefix: "" }
    }

    /// Routes commands through this master socket to the current worker.
    #[must_use]
    pub fn via_current_worker(self) -> Self {
        Self { command_prefix: "@1 ", ..self }
    }

    /// Returns the socket's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Sends one command and returns the complete response, decoded lossily as UTF-8.
    ///
    /// # Errors
    /// Fails if there is no response by the deadline, or if the response exceeds 256 MiB.
    pub fn execute(&self, command: &str, deadline: Instant) -> Result<String, Error> {
        let mut stream = self.open(deadline)?;
        let to_error = |error: io::Error| match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => Error::Timeout,
            _ => Error::Io(error),
        };
        stream.set_write_timeout(Some(time_left(deadline)?)).map_err(Error::Io)?;
        stream.write_all(format!("{}{command}\n", self.command_prefix).as_bytes()).map_err(to_error)?;

        // The master socket of 2.6 closes only after the client has closed its side.
        let _ = stream.shutdown(Shutdown::Write);
        let mut response = Vec::new();
        let mut buffer = vec![0; 16 << 10];

        loop {
            stream.set_read_timeout(Some(time_left(deadline)?)).map_err(Error::Io)?;
            match stream.read(&mut buffer) {
                Ok(0) => return Ok(String::from_utf8_lossy(&response).into_owned()),
                Ok(length) => response.extend_from_slice(&buffer[..length]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(to_error(error)),
            }
            if response.len() > MAX_RESPONSE_BYTES {
                return Err(Error::TooLong);
            }
        }
    }

    /// Returns the servers of one backend or of all backends, in configuration order.
    ///
    /// # Errors
    /// Fails on a timeout, a malformed response or an unknown backend.
    pub fn servers(&self, backend: Option<&str>, deadline: Instant) -> Result<Vec<LbServer>, Error> {
        let backend = backend.unwrap_or("-1");
        validate_name(backend)?;
        servers::parse(&self.execute(&format!("show stat {backend} 4 -1 typed"), deadline)?)
    }

    /// Returns one server, without the statistics of the others; `None` if it has been removed.
    ///
    /// # Errors
    /// As [`Socket::servers`].
    pub fn server(&self, state: &ServerState, deadline: Instant) -> Result<Option<LbServer>, Error> {
        validate_name(&state.backend)?;
        let mut response = String::new();
        for id in std::iter::once(state.id).chain(state.backup_id) {
            response += &self.execute(&format!("show stat {} 4 {id} typed", state.backend), deadline)?;
        }
        Ok(servers::parse(&response)?.into_iter().find(|server| server.server == state.server))
    }

    /// Lists the haproxy processes. Needs the master socket.
    ///
    /// # Errors
    /// Fails on a timeout or a malformed response.
    pub fn processes(&self, deadline: Instant) -> Result<Vec<LbWorker>, Error> {
        processes::parse(&self.execute("show proc", deadline)?)
    }

    /// Sets the administrative state of a server.
    ///
    /// # Errors
    /// Fails on a timeout or an unknown server.
    pub fn set_server_state(
        &self,
        backend: &str,
        server: &str,
        state: AdminState,
        deadline: Instant,
    ) -> Result<(), Error> {
        validate_name(backend)?;
        validate_name(server)?;
        let set =
            |name: &str| self.execute_silent(&format!("set server {backend}/{name} state {state}"), deadline);
        // A worker may have a backup server (see `returning`); haproxy rejects the command if it has none. The backup
        // is set first. Callers read only the main server's state, so they then repeat a change that was interrupted.
        match crate::haproxy::returning::backup_name(backend, server).map(|name| set(&name)) {
            None | Some(Ok(()) | Err(Error::Rejected(_))) => set(server),
            Some(error) => error,
        }
    }

    /// Returns the states of all servers, in configuration order.
    ///
    /// # Errors
    /// Fails on a timeout or a malformed response.
    pub fn server_states(&self, deadline: Instant) -> Result<Vec<ServerState>, Error> {
        server_states::parse(&self.execute("show servers state", deadline)?)
    }

    /// Suspends or resumes the health checks of a server. While they are suspended, it keeps its status.
    ///
    /// # Errors
    /// Fails on a timeout, an unknown server, or one without health checks.
    pub fn set_health_checks(
        &self,
        backend: &str,
        server: &str,
        is_enabled: bool,
        deadline: Instant,
    ) -> Result<(), Error> {
        validate_name(backend)?;
        validate_name(server)?;
        let verb = if is_enabled { "enable" } else { "disable" };
        self.execute_silent(&format!("{verb} health {backend}/{server}"), deadline)
    }

    /// Returns the sessions of the current worker's TCP clients.
    ///
    /// # Errors
    /// Fails on a timeout.
    pub fn sessions(&self, deadline: Instant) -> Result<Vec<Session>, Error> {
        Ok(sessions::parse(&self.execute("show sess", deadline)?))
    }

    /// Closes a session.
    ///
    /// # Errors
    /// Fails on a timeout, or if the session has already ended.
    pub fn shut_down_session(&self, id: &str, deadline: Instant) -> Result<(), Error> {
        validate_name(id)?;
        self.execute_silent(&format!("shutdown session {id}"), deadline)
    }

    /// Sends a command for which an empty response means success.
    fn execute_silent(&self, command: &str, deadline: Instant) -> Result<(), Error> {
        let response = self.execute(command, deadline)?;
        if response.trim().is_empty() { Ok(()) } else { Err(Error::Rejected(first_line(&response))) }
    }

    /// Connects without blocking past the deadline. When haproxy hangs, its listen backlog fills up and a
    /// blocking connect would never return.
    fn open(&self, deadline: Instant) -> Result<UnixStream, Error> {
        let connect_error = |errno: Errno| Error::Connect(errno.into());
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let address = UnixAddr::new(&self.path).map_err(connect_error)?;
        let fd = socket(AddressFamily::Unix, SockType::Stream, flags, None).map_err(connect_error)?;
        loop {
            match connect(fd.as_raw_fd(), &address) {
                Ok(()) => break,
                Err(Errno::EAGAIN) => thread::sleep(time_left(deadline)?.min(Duration::from_millis(5))),
                Err(Errno::EINTR) => {}
                Err(errno) => return Err(connect_error(errno)),
            }
        }

        let stream = UnixStream::from(fd);
        stream.set_nonblocking(false).map_err(Error::Io)?;
        Ok(stream)
    }
}

/// Rejects a name that could inject a second command or argument.
fn validate_name(name: &str) -> Result<(), Error> {
    let is_valid = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
    if is_valid {
        Ok(())
    } else {
        Err(Error::Rejected(format!("`{name}` is not a valid backend or server name")))
    }
}

pub(crate) fn first_line(response: &str) -> String {
    let line = response.lines().find(|line| !line.trim().is_empty()).unwrap_or("nothing");
    line.trim().chars().take(120).collect()
}

fn time_left(deadline: Instant) -> Result<Duration, Error> {
    match deadline.saturating_duration_since(Instant::now()) {
        Duration::ZERO => Err(Error::Timeout),
        remaining => Ok(remaining),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    fn short_deadline() -> Instant {
        Instant::now() + Duration::from_millis(200)
    }

    /// Starts a fake haproxy that responds to one command with fixed bytes.
    fn fake_haproxy(response: &'static [u8]) -> (tempfile::TempDir, Socket) {
        let dir = tempfile::tempdir().unwrap();
        let socket = Socket::new(dir.path().join("s"));
        let listener = UnixListener::bind(socket.path()).unwrap();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 64]);
            let _ = stream.write_all(response);
        });
        (dir, socket)
    }

    #[test]
    fn distinguishes_a_missing_socket_from_one_without_a_listener() {
        let dir = tempfile::tempdir().unwrap();
        let socket = Socket::new(dir.path().join("s"));
        assert_eq!(socket.servers(None, short_deadline()).unwrap_err().as_str(), "missing");
        drop(UnixListener::bind(socket.path()).unwrap());
        assert_eq!(socket.servers(None, short_deadline()).unwrap_err().as_str(), "refused");
    }

    #[test]
    fn times_out_when_the_listen_backlog_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let socket = Socket::new(dir.path().join("s"));
        let listener = UnixListener::bind(socket.path()).unwrap();
        // Fill the backlog with connections that are never accepted.
        nix::sys::socket::listen(&listener, nix::sys::socket::Backlog::new(1).unwrap()).unwrap();
        let queued_connections: Vec<_> = std::iter::from_fn(|| socket.open(Instant::now()).ok()).collect();
        assert!(!queued_connections.is_empty());
        assert!(matches!(socket.execute("show info", short_deadline()), Err(Error::Timeout)));
    }

    #[test]
    fn malformed_response_is_retryable() {
        use fault::{Fault, FaultKind};
        for response in [&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], b"\xff\xfe\x00\n", b"S.3.1\n"] {
            let (_dir, socket) = fake_haproxy(response);
            let error = socket.servers(None, short_deadline()).unwrap_err();
            assert!(matches!(error, Error::InvalidResponse(_)), "{error}");
            assert_eq!(Fault::kind(&error), FaultKind::Unavailable);
        }
    }

    #[test]
    fn rejects_a_name_that_injects_a_command() {
        let (_dir, socket) = fake_haproxy(b"\n");
        let error =
            socket.set_server_state("b", "s;shutdown", AdminState::Drain, short_deadline()).unwrap_err();
        assert!(matches!(error, Error::Rejected(_)));
    }

    #[test]
    fn returns_the_error_message_of_haproxy() {
        let (_dir, socket) = fake_haproxy(b"No such server.\n\n");
        let error = socket.set_server_state("b", "s", AdminState::Drain, short_deadline()).unwrap_err();
        assert_eq!(error.to_string(), "No such server.");
    }
}

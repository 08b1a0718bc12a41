//! The UDP transport, which retransmits requests that get no response.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::fd::AsFd;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use fault::FaultKind;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use values::Address;

use crate::{Error, Result, SessionOptions};

/// The RMCP port.
const DEFAULT_PORT: u16 = 623;
/// The size of the receive buffer, which fits any response.
const MAX_DATAGRAM_BYTES: usize = 2048;
/// The number of consecutive timed-out requests after which the BMC is considered unreachable.
const MAX_CONSECUTIVE_TIMEOUTS: u32 = 3;
/// The first retransmission happens after this multiple of the slowest round trip so far. A late response is
/// still accepted.
const RETRANSMIT_RTT_FACTOR: u32 = 5;
const MIN_RETRANSMIT_DELAY: Duration = Duration::from_millis(100);
/// The timeout and the number of attempts for Close Session, which ignores the deadline.
const CLOSE_TIMEOUT_AND_TRIES: (Duration, u32) = (Duration::from_millis(500), 3);
/// The interval at which name resolution checks for shutdown and the deadline.
const RESOLVE_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Transport<'a> {
    options: &'a SessionOptions,
    socket: UdpSocket,
    pub(crate) datagrams_sent: u64,
    /// The number of requests that timed out since the last response.
    consecutive_timeouts: u32,
    /// The slowest round trip so far; `None` until one has been measured.
    max_rtt: Option<Duration>,
    is_closing: bool,
}

impl<'a> Transport<'a> {
    pub(crate) fn open(address: &str, options: &'a SessionOptions) -> Result<Self> {
        let address = resolve(address, options)?;
        let local_address: SocketAddr = match address {
            SocketAddr::V4(_) => ([0; 4], 0).into(),
            SocketAddr::V6(_) => ([0_u16; 8], 0).into(),
        };
        let open_socket = || {
            let socket = UdpSocket::bind(local_address)?;
            // A connected socket receives only from the BMC, and reports ICMP unreachable errors.
            socket.connect(address)?;
            socket.set_nonblocking(true)?;
            Ok(socket)
        };

        let socket = open_socket().map_err(|error| socket_error(&error))?;
        Ok(Self {
            options,
            socket,
            datagrams_sent: 0,
            consecutive_timeouts: 0,
            max_rtt: None,
            is_closing: false,
        })
    }

    /// Ignores the deadline and the shutdown signal from here on, so that the session can still be closed.
    pub(crate) fn start_closing(&mut self) {
        self.is_closing = true;
    }

    /// Sends a request up to `tries` times, until `parse_response` accepts a datagram.
    pub(crate) fn request<T>(
        &mut self,
        tries: u32,
        mut build_request: impl FnMut() -> Vec<u8>,
        mut parse_response: impl FnMut(&[u8]) -> Option<T>,
    ) -> Result<T> {
        let (response_timeout, tries) =
            if self.is_closing { CLOSE_TIMEOUT_AND_TRIES } else { (self.options.response_timeout, tries) };
        let started_at = Instant::now();
        for attempt in 0..tries {
            self.send(&build_request())?;
            let timeout = match self.max_rtt {
                Some(max_rtt) if attempt == 0 => {
                    response_timeout.min(MIN_RETRANSMIT_DELAY.max(max_rtt * RETRANSMIT_RTT_FACTOR))
                }
                _ => response_timeout,
            };
            let deadline = Instant::now() + timeout;

            while let Some(bytes) = self.receive(deadline)? {
                if let Some(response) = parse_response(&bytes) {
                    self.consecutive_timeouts = 0;
                    // After a retransmission, the round trip time is ambiguous.
                    if attempt == 0 {
                        self.max_rtt = self.max_rtt.max(Some(started_at.elapsed()));
                    }
                    return Ok(response);
                }
            }
        }

        self.consecutive_timeouts += 1;
        let message = format!("no answer after {tries} tries");
        let error = Error::new("timeout", FaultKind::Unavailable, message);
        Err(if self.max_rtt.is_some() && self.consecutive_timeouts < MAX_CONSECUTIVE_TIMEOUTS {
            error
        } else {
            error.into_fatal()
        })
    }

    /// Sends a datagram without waiting for a response.
    pub(crate) fn send(&mut self, bytes: &[u8]) -> Result<()> {
        self.datagrams_sent += 1;
        match self.socket.send(bytes) {
            Ok(_) => Ok(()),
            // Treat a full send buffer like a lost datagram.
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(socket_error(&error)),
        }
    }

    /// Receives the next datagram, or returns `None` if none arrives by `deadline`.
    fn receive(&self, deadline: Instant) -> Result<Option<Vec<u8>>> {
        let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            let now = Instant::now();
            let deadline = if self.is_closing { deadline } else { deadline.min(self.options.deadline) };
            if !self.is_closing {
                check_cancelled(self.options, now)?;
            }

            match self.socket.recv(&mut datagram) {
                Ok(length) => {
                    datagram.truncate(length);
                    return Ok(Some(datagram));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(socket_error(&error)),
            }

            let time_left = deadline.saturating_duration_since(now);
            if time_left.is_zero() {
                return Ok(None);
            }

            let time_left = PollTimeout::try_from(time_left.as_millis() + 1).unwrap_or(PollTimeout::MAX);
            let mut poll_fds = [&self.socket.as_fd(), &self.options.stop.as_fd()]
                .map(|fd| PollFd::new(*fd, PollFlags::POLLIN));

            // The shutdown descriptor stays readable after a signal, so leave it out while closing.
            let poll_fds = if self.is_closing { &mut poll_fds[..1] } else { &mut poll_fds[..] };
            match poll(poll_fds, time_left) {
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => return Err(socket_error(&error.into())),
            }
        }
    }
}

/// Fails if the deadline has passed or shutdown was requested.
pub(crate) fn check_cancelled(options: &SessionOptions, now: Instant) -> Result<()> {
    if options.stop.is_requested() {
        return Err(Error::new("interrupted", FaultKind::Unavailable, options.stop.reason()).into_fatal());
    }
    if now >= options.deadline {
        return Err(
            Error::new("deadline", FaultKind::Unavailable, "not finished within --timeout").into_fatal()
        );
    }
    Ok(())
}

fn socket_error(error: &io::Error) -> Error {
    let (code, message) = match error.kind() {
        ErrorKind::ConnectionRefused => ("refused", "no service on this port".to_owned()),
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => {
            ("unreachable", "no route to the host".to_owned())
        }
        _ => ("connect", error.to_string()),
    };
    Error::new(code, FaultKind::Unavailable, message).into_fatal()
}

/// Resolves `host`, `host:port` or `[::1]:port`. The system resolver has no deadline, so it runs on a
/// separate thread.
fn resolve(address: &str, options: &SessionOptions) -> Result<SocketAddr> {
    let address = Address::with_default_port(address, DEFAULT_PORT)
        .map_err(|error| Error::new("resolve", FaultKind::Invalid, error.to_string()).into_fatal())?;
    if let Ok(ip) = address.host.parse::<IpAddr>() {
        return Ok((ip, address.port).into());
    }

    let resolve_error = |message: String| Error::new("resolve", FaultKind::Unavailable, message).into_fatal();
    let (sender, receiver) = mpsc::channel();
    let spawn_result = thread::Builder::new().spawn(move || {
        let _ = sender.send(address.to_socket_addrs().map(|mut addresses| addresses.next()));
    });
    spawn_result.map_err(|error| resolve_error(error.to_string()))?;

    loop {
        check_cancelled(options, Instant::now())?;
        match receiver.recv_timeout(RESOLVE_POLL_INTERVAL) {
            Ok(Ok(Some(address))) => return Ok(address),
            Ok(Ok(None)) | Err(RecvTimeoutError::Disconnected) => {
                return Err(resolve_error("cannot resolve the name".to_owned()));
            }
            Ok(Err(error)) => return Err(resolve_error(error.to_string())),
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

//! UDP transport: sends one request at a time, with retries and timeouts.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::fd::AsFd;
use std::time::Instant;

use crate::{Pdu, PduType};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{setsockopt, sockopt};
use values::Address;

use crate::agent::session::{Incoming, Session};
use crate::agent::{AgentConfig, Error, Result};

const DEFAULT_PORT: u16 = 161;

/// The maximum number of engine discovery and time synchronization reports per request.
const MAX_RESYNCS: u32 = 4;

/// A UDP socket that exchanges one request at a time with an agent.
pub(crate) struct Transport {
    socket: UdpSocket,
    peer: SocketAddr,
    session: Session,
    config: AgentConfig,
    buffer: Vec<u8>,
    request_id: i32,
    /// The number of requests sent, not counting retries.
    pub(crate) request_count: u64,
    /// Whether the agent has responded to any request.
    pub(crate) has_responded: bool,
}

/// Omits the session and the buffer, since both hold the community.
impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transport")
            .field("peer", &self.peer)
            .field("config", &self.config)
            .finish_non_exhaustive()
    }
}

impl Transport {
    pub(crate) fn open(address: &str, config: &AgentConfig) -> Result<Self> {
        let peer = resolve(address)?;
        let local_address: SocketAddr = match peer {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };

        // The socket is not connected, because an agent with several addresses may respond from any of them.
        let socket = UdpSocket::bind(local_address).map_err(|error| socket_error(&error))?;
        // An unconnected socket reports ICMP errors such as a closed port only with this option.
        let recv_errors = match peer {
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4RecvErr, &true),
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvErr, &true),
        };
        recv_errors.map_err(|error| socket_error(&error.into()))?;

        Ok(Self {
            socket,
            peer,
            session: Session::new(&config.credentials),
            config: config.clone(),
            buffer: vec![0; 1 << 16],
            // A random first ID keeps third parties from guessing which response is expected.
            request_id: (getrandom::u32().unwrap_or_default() >> 2).cast_signed(),
            request_count: 0,
            has_responded: false,
        })
    }

    /// Sends a request and waits for its response, with up to `max_attempts` attempts.
    pub(crate) fn request(&mut self, mut request: Pdu, max_attempts: u32) -> Result<Pdu> {
        self.request_count += 1;
        self.request_id = self.request_id.checked_add(1).unwrap_or(1);
        request.request_id = self.request_id;

        let mut resyncs = 0;
        let mut last_error = None;
        for _ in 0..max_attempts {
            while let Some(incoming) = self.attempt(&request, &mut last_error)? {
                match incoming {
                    Incoming::Response(response) => {
                        self.has_responded = true;
                        return Ok(response);
                    }
                    Incoming::Resync if resyncs < MAX_RESYNCS => resyncs += 1,
                    Incoming::Resync => {
                        return Err(Error::unavailable("protocol", "its clock keeps changing"));
                    }
                }
            }
        }

        Err(last_error.unwrap_or_else(|| self.no_response_error(max_attempts)))
    }

    /// Makes one attempt; `None` if the agent does not respond. An invalid datagram is recorded in
    /// `last_error` and the wait continues.
    fn attempt(&mut self, request: &Pdu, last_error: &mut Option<Error>) -> Result<Option<Incoming>> {
        let datagram = self.session.encode(request);
        self.socket.send_to(&datagram, self.peer).map_err(|error| socket_error(&error))?;
        let deadline = Instant::now() + self.config.attempt_timeout;
        while self.wait_readable(deadline)? {
            let length = match self.socket.recv(&mut self.buffer) {
                Ok(length) => length,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(socket_error(&error)),
            };
            match self.session.decode(&self.buffer[..length], request.request_id) {
                // Ignore a late response to an earlier request.
                Ok(Incoming::Response(pdu))
                    if pdu.request_id != request.request_id || pdu.kind != PduType::Response => {}
                Ok(incoming) => return Ok(Some(incoming)),
                Err(error) if error.code == "auth" => return Err(error),
                Err(error) => *last_error = Some(error),
            }
        }

        Ok(None)
    }

    /// Waits for a datagram and returns whether one arrived before `deadline`.
    fn wait_readable(&self, deadline: Instant) -> Result<bool> {
        loop {
            if self.config.stop.is_requested() {
                return Err(Error::unavailable("interrupted", self.config.stop.reason()));
            }

            let now = Instant::now();
            if now >= self.config.deadline {
                return Err(Error::unavailable("deadline", "not done within --timeout"));
            }

            let time_left = deadline.min(self.config.deadline).saturating_duration_since(now);
            if time_left.is_zero() {
                return Ok(false);
            }

            let timeout = PollTimeout::try_from(time_left.as_millis() + 1).unwrap_or(PollTimeout::MAX);
            let mut fds = [
                PollFd::new(self.socket.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.config.stop.as_fd(), PollFlags::POLLIN),
            ];
            let poll_result = poll(&mut fds, timeout);
            if poll_result.is_ok() && fds[0].any().unwrap_or_default() {
                return Ok(true);
            }
        }
    }

    /// Builds the error for an agent that did not respond, with a hint at the likely cause.
    fn no_response_error(&self, max_attempts: u32) -> Error {
        let message =
            format!("no answer after {max_attempts} tries of {} ms", self.config.attempt_timeout.as_millis());
        match &self.session {
            _ if self.has_responded => {
                Error::unavailable("timeout", format!("{message}, although it answered before"))
            }
            session if session.is_engine_discovered() => Error::invalid(
                "auth",
                format!("{message}, although it is reachable: it ignores signed or encrypted requests"),
            )
            .hint(
                "check --privacy-password and --privacy: agents ignore requests with wrong ones",
            ),
            Session::Community(..) => Error::unavailable("timeout", message).hint(
                "check the address, the firewall, the community, and whether it is too old for v2c (--v1): there is no answer in each case",
            ),
            Session::User(_) => {
                Error::unavailable("timeout", message).hint("check the address, and whether it supports SNMPv3")
            }
        }
    }
}

fn socket_error(error: &std::io::Error) -> Error {
    match error.kind() {
        ErrorKind::ConnectionRefused => Error::unavailable("refused", "no service on this port"),
        _ => Error::unavailable("unreachable", error.to_string()),
    }
}

/// Resolves a host name or address with an optional port.
fn resolve(address: &str) -> Result<SocketAddr> {
    let address = Address::with_default_port(address, DEFAULT_PORT)
        .map_err(|_| Error::invalid("resolve", format!("`{address}` is not an address")))?;
    match address.to_socket_addrs().map(|mut addresses| addresses.next()) {
        Ok(Some(address)) => Ok(address),
        Ok(None) => Err(Error::unavailable("resolve", "cannot resolve the name")),
        Err(error) => Err(Error::unavailable("resolve", error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_omits_the_community() {
        let config = AgentConfig {
            credentials: crate::agent::Credentials::V2c("hunter2".to_owned()),
            attempt_timeout: std::time::Duration::ZERO,
            max_attempts: 1,
            max_repetitions: 1,
            deadline: Instant::now(),
            stop: process::StopSignal::on_signals().unwrap().into(),
        };

        let server = UdpSocket::bind("127.0.0.1:0").unwrap();
        let agent = crate::agent::Agent::open(&server.local_addr().unwrap().to_string(), &config).unwrap();
        let output = format!("{agent:?}");
        let as_numbers = format!("{:?}", b"hunter2");
        assert!(
            !output.contains("hunter2") && !output.contains(as_numbers.trim_matches(['[', ']'])),
            "{output}"
        );
    }

    #[test]
    fn an_address_may_have_a_port() {
        let resolve_to_string = |text: &str| resolve(text).unwrap().to_string();
        assert_eq!(resolve_to_string("127.0.0.1"), "127.0.0.1:161");
        assert_eq!(resolve_to_string("127.0.0.1:1161"), "127.0.0.1:1161");
        assert_eq!(
            (resolve_to_string("::1"), resolve_to_string("[::1]"), resolve_to_string("[::1]:9")),
            ("[::1]:161".into(), "[::1]:161".into(), "[::1]:9".into())
        );
        assert!(resolve("127.0.0.1:x").is_err());
    }
}

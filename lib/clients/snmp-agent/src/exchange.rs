//! One question, until it is answered or nobody will.

use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::fd::AsFd;
use std::time::Instant;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{setsockopt, sockopt};
use snmp::{Pdu, PduType};

use crate::session::{Heard, Session};
use crate::{Access, Error, Result};

/// The port agents listen on.
const PORT: u16 = 161;

/// How often a machine may tell its engine and its clock before one question is answered.
const GREETINGS: u32 = 4;

/// Who waits for one answer at a time.
#[derive(Debug)]
pub(crate) struct Exchange {
    socket: UdpSocket,
    to: SocketAddr,
    session: Session,
    access: Access,
    room: Vec<u8>,
    id: i32,
    /// Questions asked, without those that were only tried again.
    pub(crate) asked: u64,
    /// Whether one was answered.
    pub(crate) is_answered: bool,
}

impl Exchange {
    pub(crate) fn open(address: &str, access: &Access) -> Result<Self> {
        let to = resolve(address)?;
        let here: SocketAddr = match to {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        // Not connected: machines with several addresses answer from any of them.
        let socket = UdpSocket::bind(here).map_err(|error| lost(&error))?;
        // It shall hear all the same that nobody listens there.
        let hears = match to {
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4RecvErr, &true),
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvErr, &true),
        };
        hears.map_err(|error| lost(&error.into()))?;
        Ok(Self {
            socket,
            to,
            session: Session::new(&access.who),
            access: access.clone(),
            room: vec![0; 1 << 16],
            // Nobody else can know which answer is waited for.
            id: i32::try_from(RandomState::new().hash_one(0) >> 34).unwrap_or_default(),
            asked: 0,
            is_answered: false,
        })
    }

    /// Asks, and waits for the answer, so many times.
    pub(crate) fn ask(&mut self, mut question: Pdu, tries: u32) -> Result<Pdu> {
        self.asked += 1;
        self.id = self.id.checked_add(1).unwrap_or(1);
        question.request_id = self.id;
        let (mut greetings, mut odd) = (0, None);
        for _ in 0..tries {
            while let Some(heard) = self.once(&question, &mut odd)? {
                match heard {
                    Heard::Answer(answer) => {
                        self.is_answered = true;
                        return Ok(answer);
                    }
                    Heard::Again if greetings < GREETINGS => greetings += 1,
                    Heard::Again => {
                        return Err(Error::unavailable("protocol", "its clock keeps changing"));
                    }
                }
            }
        }
        Err(odd.unwrap_or_else(|| self.silence(tries)))
    }

    /// One try; nothing if the machine is silent. What makes no sense is kept, but waited past.
    fn once(&mut self, question: &Pdu, odd: &mut Option<Error>) -> Result<Option<Heard>> {
        let bytes = self.session.write(question);
        self.socket.send_to(&bytes, self.to).map_err(|error| lost(&error))?;
        let until = Instant::now() + self.access.attempt;
        while self.waits(until)? {
            let length = match self.socket.recv(&mut self.room) {
                Ok(length) => length,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(lost(&error)),
            };
            match self.session.read(&self.room[..length], question.request_id) {
                // A late answer to an earlier question is none.
                Ok(Heard::Answer(pdu))
                    if pdu.request_id != question.request_id || pdu.kind != PduType::Response => {}
                Ok(heard) => return Ok(Some(heard)),
                Err(error) if error.code == "auth" => return Err(error),
                Err(error) => *odd = Some(error),
            }
        }
        Ok(None)
    }

    /// Whether something comes until then.
    fn waits(&self, until: Instant) -> Result<bool> {
        loop {
            if self.access.stop.is_requested() {
                return Err(Error::unavailable("interrupted", self.access.stop.reason()));
            }
            let now = Instant::now();
            if now >= self.access.deadline {
                return Err(Error::unavailable("deadline", "not done within --timeout"));
            }
            let left = until.min(self.access.deadline).saturating_duration_since(now);
            if left.is_zero() {
                return Ok(false);
            }
            let left = PollTimeout::try_from(left.as_millis() + 1).unwrap_or(PollTimeout::MAX);
            let mut wanted = [
                PollFd::new(self.socket.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.access.stop.as_fd(), PollFlags::POLLIN),
            ];
            let ready = poll(&mut wanted, left);
            if ready.is_ok() && wanted[0].any().unwrap_or_default() {
                return Ok(true);
            }
        }
    }

    /// What it means that nothing came.
    fn silence(&self, tries: u32) -> Error {
        let patience = format!("no answer after {tries} tries of {} ms", self.access.attempt.as_millis());
        match &self.session {
            _ if self.is_answered => {
                Error::unavailable("timeout", format!("{patience}, although it answered before"))
            }
            session if session.is_met() => Error::invalid(
                "auth",
                format!("{patience}, although it is reachable: it ignores signed or encrypted requests"),
            )
            .hint(
                "check --privacy-password and --privacy: agents ignore requests with wrong ones",
            ),
            Session::Community(..) => Error::unavailable("timeout", patience).hint(
                "check the address, the firewall, the community, and whether it is too old for v2c (--v1): there is no answer in each case",
            ),
            Session::User(_) => {
                Error::unavailable("timeout", patience).hint("check the address, and whether it supports SNMPv3")
            }
        }
    }
}

fn lost(error: &std::io::Error) -> Error {
    match error.kind() {
        ErrorKind::ConnectionRefused => Error::unavailable("refused", "no service on this port"),
        _ => Error::unavailable("unreachable", error.to_string()),
    }
}

/// A host or an address, perhaps with a port.
fn resolve(address: &str) -> Result<SocketAddr> {
    let bare = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    // More than one colon without a port: an address of IPv6.
    let with_port = bare == address && (address.matches(':').count() == 1 || address.contains("]:"));
    let found = if with_port { address.to_socket_addrs() } else { (bare, PORT).to_socket_addrs() };
    match found.map(|mut found| found.next()) {
        Ok(Some(found)) => Ok(found),
        Ok(None) => Err(Error::unavailable("resolve", "cannot resolve the name")),
        Err(error) if error.kind() == ErrorKind::InvalidInput => {
            Err(Error::invalid("resolve", format!("`{address}` is not an address")))
        }
        Err(error) => Err(Error::unavailable("resolve", error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_have_a_port() {
        let told = |text: &str| resolve(text).unwrap().to_string();
        assert_eq!(told("127.0.0.1"), "127.0.0.1:161");
        assert_eq!(told("127.0.0.1:1161"), "127.0.0.1:1161");
        assert_eq!(
            (told("::1"), told("[::1]"), told("[::1]:9")),
            ("[::1]:161".into(), "[::1]:161".into(), "[::1]:9".into())
        );
        assert!(resolve("127.0.0.1:x").is_err());
    }
}

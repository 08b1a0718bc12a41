//! Questions and answers as datagrams, any of which may be lost.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::fd::AsFd;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use fault::FaultKind;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::{Access, Error, Result};

/// Where controllers listen.
const PORT: u16 = 623;
/// No answer is longer.
const LONGEST: usize = 2048;
/// A controller that left so many questions in a row without an answer is gone.
const SILENCE: u32 = 3;
/// What gets no answer in so many times the longest it ever took is taken for lost, and asked again;
/// an answer that comes late is heard all the same.
const LOST: u32 = 5;
const SOONEST: Duration = Duration::from_millis(100);
/// How long a farewell waits for its answer, and how often it is said, whatever the deadline was.
const FAREWELL: (Duration, u32) = (Duration::from_millis(500), 3);
/// How often it is looked whether the end was asked for while a name is resolved.
const TICK: Duration = Duration::from_millis(100);

pub(crate) struct Link<'a> {
    access: &'a Access,
    socket: UdpSocket,
    /// Datagrams sent.
    pub(crate) sent: u64,
    /// Questions without an answer since the last one that had one.
    silence: u32,
    /// The longest it took over an answer; `None` if it never gave one.
    slowest: Option<Duration>,
    is_leaving: bool,
}

impl<'a> Link<'a> {
    pub(crate) fn open(address: &str, access: &'a Access) -> Result<Self> {
        let address = resolve(address, access)?;
        let any: SocketAddr = match address {
            SocketAddr::V4(_) => ([0; 4], 0).into(),
            SocketAddr::V6(_) => ([0_u16; 8], 0).into(),
        };
        let open = || {
            let socket = UdpSocket::bind(any)?;
            // Connected, it hears nobody else, and learns that nobody is there.
            socket.connect(address)?;
            socket.set_nonblocking(true)?;
            Ok(socket)
        };
        let socket = open().map_err(|error| failed(&error))?;
        Ok(Self { access, socket, sent: 0, silence: 0, slowest: None, is_leaving: false })
    }

    /// From now on neither the deadline nor a signal keeps us from saying goodbye.
    pub(crate) fn leave(&mut self) {
        self.is_leaving = true;
    }

    /// Asks, and again, so often at most, where no answer comes that `hear` knows.
    pub(crate) fn ask<T>(
        &mut self,
        tries: u32,
        mut question: impl FnMut() -> Vec<u8>,
        mut hear: impl FnMut(&[u8]) -> Option<T>,
    ) -> Result<T> {
        let (attempt, tries) = if self.is_leaving { FAREWELL } else { (self.access.attempt, tries) };
        let began = Instant::now();
        for tried in 0..tries {
            self.say(&question())?;
            let patience = match self.slowest {
                Some(slowest) if tried == 0 => attempt.min(SOONEST.max(slowest * LOST)),
                _ => attempt,
            };
            let until = Instant::now() + patience;
            while let Some(bytes) = self.next(until)? {
                if let Some(answer) = hear(&bytes) {
                    self.silence = 0;
                    // With a second try nobody knows which one was answered.
                    if tried == 0 {
                        self.slowest = self.slowest.max(Some(began.elapsed()));
                    }
                    return Ok(answer);
                }
            }
        }
        self.silence += 1;
        let why = format!("no answer after {tries} tries");
        let error = Error::new("timeout", FaultKind::Unavailable, why);
        Err(if self.slowest.is_some() && self.silence < SILENCE { error } else { error.the_end() })
    }

    /// Sends without waiting for an answer.
    pub(crate) fn say(&mut self, bytes: &[u8]) -> Result<()> {
        self.sent += 1;
        match self.socket.send(bytes) {
            Ok(_) => Ok(()),
            // As good as lost on the way.
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(failed(&error)),
        }
    }

    /// The next datagram; `None` if none came until then.
    fn next(&self, until: Instant) -> Result<Option<Vec<u8>>> {
        let mut bytes = vec![0; LONGEST];
        loop {
            let now = Instant::now();
            let until = if self.is_leaving { until } else { until.min(self.access.deadline) };
            if !self.is_leaving {
                still_wanted(self.access, now)?;
            }
            match self.socket.recv(&mut bytes) {
                Ok(length) => {
                    bytes.truncate(length);
                    return Ok(Some(bytes));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(failed(&error)),
            }
            let left = until.saturating_duration_since(now);
            if left.is_zero() {
                return Ok(None);
            }
            let left = PollTimeout::try_from(left.as_millis() + 1).unwrap_or(PollTimeout::MAX);
            let mut wanted = [&self.socket.as_fd(), &self.access.stop.as_fd()]
                .map(|of| PollFd::new(*of, PollFlags::POLLIN));
            // A signal that came stays readable.
            let wanted = if self.is_leaving { &mut wanted[..1] } else { &mut wanted[..] };
            match poll(wanted, left) {
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => return Err(failed(&error.into())),
            }
        }
    }
}

/// Fails once the time is over, or the end was asked for.
pub(crate) fn still_wanted(access: &Access, now: Instant) -> Result<()> {
    if access.stop.is_requested() {
        return Err(Error::new("interrupted", FaultKind::Unavailable, access.stop.reason()).the_end());
    }
    if now >= access.deadline {
        return Err(Error::new("deadline", FaultKind::Unavailable, "not finished within --timeout").the_end());
    }
    Ok(())
}

fn failed(error: &io::Error) -> Error {
    let (word, why) = match error.kind() {
        ErrorKind::ConnectionRefused => ("refused", "no service on this port".to_owned()),
        ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => {
            ("unreachable", "no route to the host".to_owned())
        }
        _ => ("connect", error.to_string()),
    };
    Error::new(word, FaultKind::Unavailable, why).the_end()
}

/// Finds the address of `host`, `host:port` or `[::1]:port`. The system looks a name up without a
/// deadline, so a thread waits for it.
fn resolve(address: &str, access: &Access) -> Result<SocketAddr> {
    if let Ok(address) = address.parse() {
        return Ok(address);
    }
    if let Ok(address) = address.parse::<IpAddr>() {
        return Ok((address, PORT).into());
    }
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) => {
            let port = port.parse().map_err(|_| {
                Error::new("resolve", FaultKind::Invalid, "its port is not a number").the_end()
            })?;
            (host.to_owned(), port)
        }
        None => (address.to_owned(), PORT),
    };
    let unknown = |why: String| Error::new("resolve", FaultKind::Unavailable, why).the_end();
    let (answer, answered) = mpsc::channel();
    let asking = thread::Builder::new().spawn(move || {
        let _ = answer.send((host, port).to_socket_addrs().map(|mut found| found.next()));
    });
    asking.map_err(|error| unknown(error.to_string()))?;
    loop {
        still_wanted(access, Instant::now())?;
        match answered.recv_timeout(TICK) {
            Ok(Ok(Some(address))) => return Ok(address),
            Ok(Ok(None)) | Err(RecvTimeoutError::Disconnected) => {
                return Err(unknown("cannot resolve the name".to_owned()));
            }
            Ok(Err(error)) => return Err(unknown(error.to_string())),
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

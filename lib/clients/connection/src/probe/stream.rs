//! TCP and TLS streams that enforce one overall deadline.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use rustls::{ClientConnection, StreamOwned};

/// A plain or TLS connection whose reads and writes all share one deadline.
#[derive(Debug)]
pub(crate) struct Stream(Transport);

#[derive(Debug)]
enum Transport {
    Plain(DeadlineSocket),
    Tls(Box<StreamOwned<ClientConnection, DeadlineSocket>>),
}

impl Stream {
    pub(crate) fn plain(socket: DeadlineSocket) -> Self {
        Self(Transport::Plain(socket))
    }

    pub(crate) fn tls(session: ClientConnection, socket: DeadlineSocket) -> Self {
        Self(Transport::Tls(Box::new(StreamOwned::new(session, socket))))
    }

    /// Sets the deadline for all later operations; `None` waits indefinitely.
    pub(crate) fn set_deadline(&mut self, deadline: Option<Instant>) {
        self.deadline_socket().deadline = deadline;
    }

    /// Returns the underlying TCP socket, for its addresses and options.
    pub(crate) fn socket(&self) -> &TcpStream {
        match &self.0 {
            Transport::Plain(plain) => &plain.socket,
            Transport::Tls(tls) => &tls.sock.socket,
        }
    }

    fn deadline_socket(&mut self) -> &mut DeadlineSocket {
        match &mut self.0 {
            Transport::Plain(plain) => plain,
            Transport::Tls(tls) => &mut tls.sock,
        }
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.0 {
            Transport::Plain(plain) => plain.read(buffer),
            Transport::Tls(tls) => tls.read(buffer),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Transport::Plain(plain) => plain.write(bytes),
            Transport::Tls(tls) => tls.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Transport::Plain(plain) => plain.flush(),
            Transport::Tls(tls) => tls.flush(),
        }
    }
}

#[derive(Debug)]
pub(crate) struct DeadlineSocket {
    socket: TcpStream,
    deadline: Option<Instant>,
}

impl DeadlineSocket {
    pub(crate) fn connect(address: &SocketAddr, deadline: Instant) -> io::Result<Self> {
        let time_left = time_until(Some(deadline))?.unwrap_or(Duration::MAX);
        let socket = TcpStream::connect_timeout(address, time_left)?;
        socket.set_nodelay(true)?;
        Ok(Self { socket, deadline: Some(deadline) })
    }
}

impl Read for DeadlineSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(time_until(self.deadline)?)?;
        self.socket.read(buffer).map_err(map_timeout)
    }
}

impl Write for DeadlineSocket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(time_until(self.deadline)?)?;
        self.socket.write(bytes).map_err(map_timeout)
    }

    // Sends all TLS records of a flight in one packet, which saves wake-ups on both sides.
    fn write_vectored(&mut self, parts: &[IoSlice]) -> io::Result<usize> {
        self.socket.set_write_timeout(time_until(self.deadline)?)?;
        self.socket.write_vectored(parts).map_err(map_timeout)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the time until `deadline`, or `None` if there is none. Fails once it has passed, because a socket
/// treats a zero timeout as no timeout.
fn time_until(deadline: Option<Instant>) -> io::Result<Option<Duration>> {
    match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
        Some(Duration::ZERO) => Err(ErrorKind::TimedOut.into()),
        remaining => Ok(remaining),
    }
}

/// Maps `WouldBlock`, which is how a socket reports its timeout, to `TimedOut`.
fn map_timeout(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
}

//! Sockets that are waited for no longer than until the end is asked for.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::Stop;

/// How long a host may take to be there.
const CONNECT: Duration = Duration::from_secs(10);

/// How long it may take over one answer.
const PATIENCE: Duration = Duration::from_secs(30);

/// How often it is looked whether the end was asked for meanwhile.
const TICK: Duration = Duration::from_millis(250);

/// A socket whose other side may take 30 seconds over an answer, or as long as [`Patient::within`]
/// says; once [`Stop`] is requested it is not waited for, or as long as [`Patient::lingering`] says.
#[derive(Debug)]
pub struct Patient<S> {
    socket: S,
    patience: Duration,
    grace: Duration,
    /// When it was first seen that the end was asked for.
    asked: Option<Instant>,
    stop: Arc<Stop>,
}

impl Patient<TcpStream> {
    /// Goes to a host, by the first of its addresses where somebody is.
    ///
    /// # Errors
    /// Fails if nobody is there.
    pub fn tcp(host: &str, port: u16, stop: &Arc<Stop>) -> io::Result<Self> {
        let mut last = io::Error::new(ErrorKind::NotFound, "no address");
        for address in (host, port).to_socket_addrs()? {
            match TcpStream::connect_timeout(&address, CONNECT) {
                Ok(socket) => {
                    socket.set_nodelay(true)?;
                    socket.set_read_timeout(Some(TICK))?;
                    socket.set_write_timeout(Some(TICK))?;
                    return Ok(Self::new(socket, stop));
                }
                Err(error) if stop.requested() => return Err(error),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

impl Patient<UnixStream> {
    /// Goes to a socket of this machine.
    ///
    /// # Errors
    /// Fails if nobody is there.
    pub fn unix(path: &Path, stop: &Arc<Stop>) -> io::Result<Self> {
        let socket = UnixStream::connect(path)?;
        socket.set_read_timeout(Some(TICK))?;
        socket.set_write_timeout(Some(TICK))?;
        Ok(Self::new(socket, stop))
    }
}

impl<S> Patient<S> {
    fn new(socket: S, stop: &Arc<Stop>) -> Self {
        Self { socket, patience: PATIENCE, grace: Duration::ZERO, asked: None, stop: Arc::clone(stop) }
    }

    /// The same, whose other side may take so long.
    #[must_use]
    pub fn within(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// The same, whose other side may still finish what it does when the end is asked for.
    #[must_use]
    pub fn lingering(self, grace: Duration) -> Self {
        Self { grace, ..self }
    }

    /// Whether it is waited for no longer.
    fn is_over(&mut self) -> bool {
        self.stop.requested() && self.asked.get_or_insert_with(Instant::now).elapsed() >= self.grace
    }

    fn wait(&mut self, mut step: impl FnMut(&mut S) -> io::Result<usize>) -> io::Result<usize> {
        let since = Instant::now();
        loop {
            match step(&mut self.socket) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
                        && since.elapsed() < self.patience
                        && !self.is_over() => {}
                done => return done,
            }
        }
    }
}

impl<S: Read> Read for Patient<S> {
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        self.wait(|socket| socket.read(room))
    }
}

impl<S: Write> Write for Patient<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.wait(|socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_does_not_read_is_not_waited_for_once_the_end_is_asked_for() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let since = Instant::now();
        let stop = Arc::new(Stop::on_signals().unwrap().at(Some(since)).unwrap());
        let mut socket = Patient::tcp("127.0.0.1", server.local_addr().unwrap().port(), &stop).unwrap();
        assert!(socket.write_all(&vec![0; 64 << 20]).is_err());
        assert!(since.elapsed() < PATIENCE);
    }
}

//! A socket with timeouts, which a stop request interrupts.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use crate::StopSignal;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time that a connection may still take after a stop request: a command may need it to finish its step.
const CONNECT_GRACE: Duration = Duration::from_secs(1);

/// The default timeout for one read or write.
const DEFAULT_IO_TIMEOUT: Duration = Duration::from_secs(30);

/// The interval at which a blocked read or write checks for a stop request.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A socket whose reads and writes time out after 30 seconds ([`InterruptibleSocket::with_timeout`]). Once
/// the [`StopSignal`] is triggered it stops waiting, at once or after a grace period
/// ([`InterruptibleSocket::with_stop_grace`]).
#[derive(Debug)]
pub struct InterruptibleSocket<S> {
    socket: S,
    timeout: Duration,
    stop_grace: Duration,
    /// The time at which this socket first noticed the stop request.
    stop_seen_at: Option<Instant>,
    stop: Arc<StopSignal>,
}

impl InterruptibleSocket<TcpStream> {
    /// Connects to the first address of `host` that accepts the connection.
    ///
    /// # Errors
    /// Fails if the name cannot be resolved or no address accepts the connection.
    pub fn connect_tcp(host: &str, port: u16, stop: &Arc<StopSignal>) -> io::Result<Self> {
        // Neither the resolver nor a connection attempt can be interrupted.
        let (sender, receiver) = mpsc::channel();
        let host = host.to_owned();
        thread::Builder::new().spawn(move || sender.send(connect_first(&host, port)))?;

        let mut stop_seen_at = None;
        let socket = loop {
            if let Ok(result) = receiver.recv_timeout(STOP_POLL_INTERVAL) {
                break result?;
            }
            if stop.is_requested() && stop_seen_at.get_or_insert_with(Instant::now).elapsed() >= CONNECT_GRACE
            {
                return Err(io::Error::new(ErrorKind::TimedOut, stop.reason()));
            }
        };
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(STOP_POLL_INTERVAL))?;
        socket.set_write_timeout(Some(STOP_POLL_INTERVAL))?;
        Ok(Self::new(socket, stop))
    }
}

fn connect_first(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut last_error = io::Error::new(ErrorKind::NotFound, "no address");
    for address in (host, port).to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(socket) => return Ok(socket),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

impl InterruptibleSocket<UnixStream> {
    /// Connects to a Unix domain socket.
    ///
    /// # Errors
    /// Fails if the connection cannot be established.
    pub fn connect_unix(path: &Path, stop: &Arc<StopSignal>) -> io::Result<Self> {
        let socket = UnixStream::connect(path)?;
        socket.set_read_timeout(Some(STOP_POLL_INTERVAL))?;
        socket.set_write_timeout(Some(STOP_POLL_INTERVAL))?;
        Ok(Self::new(socket, stop))
    }
}

impl<S> InterruptibleSocket<S> {
    fn new(socket: S, stop: &Arc<StopSignal>) -> Self {
        Self {
            socket,
            timeout: DEFAULT_IO_TIMEOUT,
            stop_grace: Duration::ZERO,
            stop_seen_at: None,
            stop: Arc::clone(stop),
        }
    }

    /// Sets the timeout for one read or write.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how long the peer may still take to respond after a stop request.
    #[must_use]
    pub fn with_stop_grace(self, stop_grace: Duration) -> Self {
        Self { stop_grace, ..self }
    }

    /// Whether a stop was requested and the grace period has passed.
    fn should_stop(&mut self) -> bool {
        self.stop.is_requested()
            && self.stop_seen_at.get_or_insert_with(Instant::now).elapsed() >= self.stop_grace
    }

    fn retry_until_timeout(
        &mut self,
        mut operation: impl FnMut(&mut S) -> io::Result<usize>,
    ) -> io::Result<usize> {
        let started_at = Instant::now();
        loop {
            match operation(&mut self.socket) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
                        && started_at.elapsed() < self.timeout
                        && !self.should_stop() => {}
                result => return result,
            }
        }
    }
}

impl<S: Read> Read for InterruptibleSocket<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.retry_until_timeout(|socket| socket.read(buffer))
    }
}

impl<S: Write> Write for InterruptibleSocket<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry_until_timeout(|socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_request_interrupts_a_blocked_write() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stop = Arc::new(StopSignal::on_signals().unwrap().with_deadline(Some(Instant::now())).unwrap());
        let mut socket =
            InterruptibleSocket::connect_tcp("127.0.0.1", server.local_addr().unwrap().port(), &stop)
                .unwrap()
                .with_timeout(Duration::MAX);
        assert!(socket.write_all(&vec![0; 64 << 20]).is_err());
    }
}

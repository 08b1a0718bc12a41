//! A sender's TCP socket, with timeouts, shutdown handling and optional TLS.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{setsockopt, sockopt};
use process::StopSignal;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// Time limit for a write, and for a read in the middle of a message.
const IO_TIMEOUT: Duration = Duration::from_mins(1);

/// A TCP stream whose reads are interrupted by a shutdown signal.
#[derive(Debug)]
pub(crate) struct Socket {
    stream: TcpStream,
    stop: Arc<StopSignal>,
    /// Whether the connection is between messages, where reads have no timeout.
    pub(crate) is_idle: bool,
    /// Whether the peer has sent any bytes.
    pub(crate) has_received_data: bool,
}

impl Socket {
    pub(crate) fn new(stream: TcpStream, stop: &Arc<StopSignal>) -> io::Result<Self> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(IO_TIMEOUT))?;
        // Without keepalive, the connection of a peer that vanished would stay open forever.
        setsockopt(&stream, sockopt::KeepAlive, &true)?;
        setsockopt(&stream, sockopt::TcpKeepIdle, &60)?;
        Ok(Self { stream, stop: Arc::clone(stop), is_idle: false, has_received_data: false })
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let timeout = if self.is_idle { None } else { PollTimeout::try_from(IO_TIMEOUT).ok() };
        let timeout = timeout.unwrap_or(PollTimeout::NONE);
        loop {
            let mut fds = [
                PollFd::new(self.stream.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            ];

            match poll(&mut fds, timeout) {
                _ if self.stop.is_requested() => return Err(io::Error::other(self.stop.reason())),
                Ok(0) => return Err(io::Error::new(ErrorKind::TimedOut, "nothing received for a minute")),
                Ok(_) => {
                    let bytes_read = self.stream.read(buffer)?;
                    self.has_received_data |= bytes_read > 0;
                    return Ok(bytes_read);
                }
                Err(Errno::EINTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A [`Socket`], with or without TLS.
pub(crate) enum Transport {
    Plain(Socket),
    Tls(Box<StreamOwned<ServerConnection, Socket>>),
}

impl Transport {
    pub(crate) fn new(socket: Socket, tls: Option<&Arc<ServerConfig>>) -> io::Result<Self> {
        let Some(config) = tls else { return Ok(Self::Plain(socket)) };
        let session = ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?;
        Ok(Self::Tls(Box::new(StreamOwned::new(session, socket))))
    }

    pub(crate) fn socket(&mut self) -> &mut Socket {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => &mut stream.sock,
        }
    }
}

impl Read for Transport {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(buffer),
            Self::Tls(stream) => match stream.read(buffer) {
                // A missing `close_notify` cannot hide a truncation, because each message encodes its length.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(0),
                result => result,
            },
        }
    }
}

impl Write for Transport {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.write(bytes),
            Self::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.flush(),
            Self::Tls(stream) => stream.flush(),
        }
    }
}

//! The socket of a sender.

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

/// How long somebody may take who is in the middle of something.
const PATIENCE: Duration = Duration::from_mins(1);

/// Reads until the end is asked for.
#[derive(Debug)]
pub(crate) struct Socket {
    stream: TcpStream,
    stop: Arc<StopSignal>,
    /// Whether the sender may take as long as it likes.
    pub(crate) is_idle: bool,
    /// Whether it said anything.
    pub(crate) has_heard: bool,
}

impl Socket {
    pub(crate) fn new(stream: TcpStream, stop: &Arc<StopSignal>) -> io::Result<Self> {
        stream.set_nonblocking(false)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(PATIENCE))?;
        // Who is gone without a word would stay for ever.
        setsockopt(&stream, sockopt::KeepAlive, &true)?;
        setsockopt(&stream, sockopt::TcpKeepIdle, &60)?;
        Ok(Self { stream, stop: Arc::clone(stop), is_idle: false, has_heard: false })
    }
}

impl Read for Socket {
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        let patience = if self.is_idle { None } else { PollTimeout::try_from(PATIENCE).ok() };
        let patience = patience.unwrap_or(PollTimeout::NONE);
        loop {
            let mut wanted = [
                PollFd::new(self.stream.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            ];
            match poll(&mut wanted, patience) {
                _ if self.stop.is_requested() => return Err(io::Error::other(self.stop.reason())),
                Ok(0) => return Err(io::Error::new(ErrorKind::TimedOut, "nothing received for a minute")),
                Ok(_) => {
                    let read = self.stream.read(room)?;
                    self.has_heard |= read > 0;
                    return Ok(read);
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

/// The same, with TLS or without.
pub(crate) enum Line {
    Plain(Socket),
    Tls(Box<StreamOwned<ServerConnection, Socket>>),
}

impl Line {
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

impl Read for Line {
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.read(room),
            Self::Tls(stream) => match stream.read(room) {
                // Who closes without saying so in TLS first has cut nothing: messages tell their length.
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(0),
                read => read,
            },
        }
    }
}

impl Write for Line {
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

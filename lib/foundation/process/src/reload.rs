//! Turns SIGHUP into a request to reload configuration files.

use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;

use signal_hook::consts::SIGHUP;

/// Reports SIGHUP to a loop, which should then reload its files. The descriptor becomes readable on the
/// signal.
#[derive(Debug)]
pub struct ReloadSignal(UnixStream);

impl ReloadSignal {
    pub(crate) fn on_signal() -> io::Result<Self> {
        let (wake_reader, wake_writer) = UnixStream::pair()?;
        wake_reader.set_nonblocking(true)?;
        signal_hook::low_level::pipe::register(SIGHUP, wake_writer)?;
        Ok(Self(wake_reader))
    }

    /// Returns whether a reload was requested since the last call, and clears the request.
    pub fn take(&self) -> bool {
        let mut buffer = [0; 64];
        (&self.0).read(&mut buffer).is_ok_and(|length| length > 0)
    }
}

impl AsFd for ReloadSignal {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

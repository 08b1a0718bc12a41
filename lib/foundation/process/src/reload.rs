//! SIGHUP as a value: somebody changed our files.

use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;

use signal_hook::consts::SIGHUP;

/// Tells a loop that it shall read its files again. Readable once that was asked for.
#[derive(Debug)]
pub struct Reload(UnixStream);

impl Reload {
    pub(crate) fn on_signal() -> io::Result<Self> {
        let (wake, ring) = UnixStream::pair()?;
        wake.set_nonblocking(true)?;
        signal_hook::low_level::pipe::register(SIGHUP, ring)?;
        Ok(Self(wake))
    }

    /// Whether it was asked for since the last look.
    pub fn take(&self) -> bool {
        let mut room = [0; 64];
        (&self.0).read(&mut room).is_ok_and(|length| length > 0)
    }
}

impl AsFd for Reload {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

//! Input that is waited for no longer than until the end is asked for.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::Stop;

/// Little enough for the processor's cache.
const PIPE_BYTES: i32 = 256 << 10;

/// Reads from its input until that ends; once [`Stop`] is requested reading fails.
#[derive(Debug)]
pub struct Awaited<R> {
    input: R,
    stop: Arc<Stop>,
    /// Whether reading may wait for somebody: not if it is a file.
    waits: bool,
}

impl<R: Read + AsFd> Awaited<R> {
    /// This input, until then.
    pub fn new(input: R, stop: &Arc<Stop>) -> Self {
        let about = input.as_fd().try_clone_to_owned().and_then(|input| File::from(input).metadata());
        let waits = !about.is_ok_and(|about| about.is_file());
        // Both ends of a pipe stop less often the more there is room for. Who may not is as well off as before.
        let _ = fcntl(&input, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES));
        Self { input, stop: Arc::clone(stop), waits }
    }

    /// Whether reading would not wait.
    pub fn is_ready(&self) -> bool {
        self.is_ready_within(Duration::ZERO)
    }

    /// Whether there is something to read, or will be so soon.
    pub fn is_ready_within(&self, limit: Duration) -> bool {
        let mut wanted = [
            PollFd::new(self.input.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
        ];
        let limit = PollTimeout::try_from(limit).unwrap_or(PollTimeout::MAX);
        !self.waits || poll(&mut wanted, limit).is_ok_and(|_| wanted[0].any() == Some(true))
    }
}

impl<R: AsFd> AsFd for Awaited<R> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.input.as_fd()
    }
}

impl<R: Read + AsFd> Read for Awaited<R> {
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        loop {
            let mut wanted = [
                PollFd::new(self.input.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            ];
            let ready = if self.waits { poll(&mut wanted, PollTimeout::NONE) } else { Ok(0) };
            match ready {
                _ if self.stop.requested() => {
                    return Err(io::Error::new(ErrorKind::TimedOut, self.stop.why()));
                }
                Ok(_) => return self.input.read(room),
                Err(Errno::EINTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

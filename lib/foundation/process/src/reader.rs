//! A reader that a stop request interrupts.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::StopSignal;

/// The requested pipe capacity, small enough to fit in the CPU cache.
const PIPE_CAPACITY_BYTES: i32 = 256 << 10;

/// A reader whose reads fail, rather than block, once the [`StopSignal`] is triggered.
#[derive(Debug)]
pub struct InterruptibleReader<R> {
    input: R,
    stop: Arc<StopSignal>,
    /// Whether a read can block, which is false for a regular file.
    can_block: bool,
}

impl<R: Read + AsFd> InterruptibleReader<R> {
    /// Wraps `input`, so that `stop` interrupts its reads.
    pub fn new(input: R, stop: &Arc<StopSignal>) -> Self {
        let metadata = input.as_fd().try_clone_to_owned().and_then(|input| File::from(input).metadata());
        let can_block = !metadata.is_ok_and(|metadata| metadata.is_file());
        // A larger pipe makes both ends block less often. If resizing fails, the pipe works as before.
        let _ = fcntl(&input, FcntlArg::F_SETPIPE_SZ(PIPE_CAPACITY_BYTES));
        Self { input, stop: Arc::clone(stop), can_block }
    }

    /// Whether a read would return without blocking.
    pub fn is_ready(&self) -> bool {
        self.is_ready_within(Duration::ZERO)
    }

    /// Waits up to `timeout` for input, and returns whether a read would return without blocking.
    pub fn is_ready_within(&self, timeout: Duration) -> bool {
        let mut fds = [
            PollFd::new(self.input.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
        ];
        let timeout = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX);
        !self.can_block || poll(&mut fds, timeout).is_ok_and(|_| fds[0].any() == Some(true))
    }
}

impl<R: AsFd> AsFd for InterruptibleReader<R> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.input.as_fd()
    }
}

impl<R: Read + AsFd> Read for InterruptibleReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let mut fds = [
                PollFd::new(self.input.as_fd(), PollFlags::POLLIN),
                PollFd::new(self.stop.as_fd(), PollFlags::POLLIN),
            ];
            let poll_result = if self.can_block { poll(&mut fds, PollTimeout::NONE) } else { Ok(0) };

            match poll_result {
                _ if self.stop.is_requested() => {
                    return Err(io::Error::new(ErrorKind::TimedOut, self.stop.reason()));
                }
                Ok(_) => return self.input.read(buffer),
                Err(Errno::EINTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}

//! A pipe writer that stops blocking shortly after a stop request.

use std::cell::OnceCell;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use rustix::io::ioctl_fionread;

use crate::stop;

/// The time that readers get to consume the remaining output after a stop request.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// The end of the grace period, set when a writer first notices the stop request.
static GRACE_DEADLINE: OnceLock<Instant> = OnceLock::new();

/// The interval, in milliseconds, at which a blocked write checks for a stop request.
const STOP_POLL_INTERVAL_MS: u8 = 250;

/// The number of bytes that a writable pipe accepts without blocking (`PIPE_BUF`).
const PIPE_BUF_BYTES: usize = 4096;

/// A writer for output that may be a pipe. Once the [`StopSignal`](crate::StopSignal) is triggered, the
/// reader has five seconds to consume the rest; then blocked writes fail.
#[derive(Debug)]
pub struct InterruptibleWriter<W> {
    output: W,
    mode: OnceCell<WriteMode>,
}

/// The strategy for writing without blocking on a reader.
#[derive(Debug)]
enum WriteMode {
    /// The output is not a pipe, so plain writes are used.
    Direct,
    /// The pipe was reopened as non-blocking, which does not affect processes that share the original
    /// descriptor.
    NonBlocking(File),
    /// The pipe could not be reopened, so each write polls first and sends at most `PIPE_BUF` bytes.
    Chunked,
}

/// The time after which draining gives up on a reader that consumes nothing.
const READER_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

impl<W: AsFd> InterruptibleWriter<W> {
    /// Creates a writer that writes to `output`, which may be a pipe, a file or a terminal.
    pub fn new(output: W) -> Self {
        Self { output, mode: OnceCell::new() }
    }

    fn mode(&self) -> &WriteMode {
        self.mode.get_or_init(|| {
            if fcntl(&self.output, FcntlArg::F_GETPIPE_SZ).is_err() {
                return WriteMode::Direct;
            }
            let path = format!("/proc/self/fd/{}", self.output.as_fd().as_raw_fd());
            let reopened_pipe = File::options().write(true).custom_flags(nix::libc::O_NONBLOCK).open(path);
            reopened_pipe.map_or(WriteMode::Chunked, WriteMode::NonBlocking)
        })
    }

    /// Waits until the reader has consumed all output, or has consumed nothing for five seconds.
    ///
    /// # Errors
    /// [`ErrorKind::BrokenPipe`] if the reader closes the pipe first. Also fails if the grace period after a
    /// stop request expires.
    pub fn wait_until_drained(&self) -> io::Result<()> {
        let mut unread_bytes = u64::MAX;
        let mut progress_at = Instant::now();
        let mut delay = Duration::from_micros(20);

        // Only a pipe can hold unread output.
        while fcntl(&self.output, FcntlArg::F_GETPIPE_SZ).is_ok() {
            let queued_bytes = ioctl_fionread(&self.output)?;
            if queued_bytes < unread_bytes {
                unread_bytes = queued_bytes;
                progress_at = Instant::now();
            }
            if unread_bytes == 0 || progress_at.elapsed() > READER_IDLE_TIMEOUT {
                break;
            }

            // With no events requested, poll reports only an error, which means that the reader has closed the pipe.
            let mut fds = [PollFd::new(self.output.as_fd(), PollFlags::empty())];
            if poll(&mut fds, PollTimeout::ZERO)? > 0 {
                return Err(ErrorKind::BrokenPipe.into());
            }

            check_stop_grace()?;
            std::thread::sleep(delay);
            delay = (delay * 2).min(Duration::from_millis(10));
        }

        Ok(())
    }

    fn wait_until_writable(&self) -> io::Result<()> {
        loop {
            match poll(&mut [PollFd::new(self.output.as_fd(), PollFlags::POLLOUT)], STOP_POLL_INTERVAL_MS) {
                Ok(0) | Err(Errno::EINTR) => {}
                Ok(_) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
            check_stop_grace()?;
        }
    }
}

/// Fails if a stop was requested and the grace period has expired.
fn check_stop_grace() -> io::Result<()> {
    match stop::requested_reason() {
        Some(reason) if Instant::now() >= *GRACE_DEADLINE.get_or_init(|| Instant::now() + STOP_GRACE) => {
            Err(io::Error::new(ErrorKind::TimedOut, reason))
        }
        _ => Ok(()),
    }
}

impl<W: AsFd> Write for InterruptibleWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.mode() {
            // There is no reader to wait for.
            WriteMode::Direct => Ok(nix::unistd::write(&self.output, bytes)?),
            WriteMode::NonBlocking(pipe) => loop {
                match nix::unistd::write(pipe, bytes) {
                    Err(Errno::EAGAIN) => self.wait_until_writable()?,
                    written => return Ok(written?),
                }
            },
            WriteMode::Chunked => {
                self.wait_until_writable()?;
                Ok(nix::unistd::write(&self.output, &bytes[..bytes.len().min(PIPE_BUF_BYTES)])?)
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::thread;

    use super::*;

    #[test]
    fn drain_fails_if_the_reader_leaves_output_unread() {
        let (mut read_end, writer) = io::pipe().unwrap();
        let mut writer = InterruptibleWriter::new(writer);
        writer.write_all(b"first, second").unwrap();
        let reader = thread::spawn(move || {
            read_end.read_exact(&mut [0; 5]).unwrap();
            read_end
        });
        let read_end = reader.join().unwrap();
        drop(thread::spawn(move || drop(read_end)));
        assert_eq!(writer.wait_until_drained().unwrap_err().kind(), ErrorKind::BrokenPipe);
    }

    #[test]
    fn reader_gets_all_output_in_both_write_modes() {
        let payload: Vec<u8> = (0..1 << 20).map(|number: u32| number.to_le_bytes()[1]).collect();
        for is_nonblocking in [true, false] {
            let (mut read_end, writer) = io::pipe().unwrap();
            let mut writer = InterruptibleWriter::new(writer);
            if !is_nonblocking {
                writer.mode = OnceCell::from(WriteMode::Chunked);
            }

            let reader = thread::spawn(move || {
                let mut received_bytes = Vec::new();
                read_end.read_to_end(&mut received_bytes).map(|_| received_bytes)
            });
            writer.write_all(&payload).unwrap();
            assert_eq!(matches!(writer.mode(), WriteMode::NonBlocking(_)), is_nonblocking);
            drop(writer);
            assert!(reader.join().unwrap().unwrap() == payload);
        }
    }

    #[test]
    fn drain_succeeds_if_the_reader_exits_after_reading_everything() {
        let (mut read_end, writer) = io::pipe().unwrap();
        let mut writer = InterruptibleWriter::new(writer);
        writer.write_all(b"first").unwrap();
        thread::spawn(move || read_end.read_exact(&mut [0; 5]).unwrap());
        writer.wait_until_drained().unwrap();
    }
}

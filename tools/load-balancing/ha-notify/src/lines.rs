//! Reads lines from a FIFO or standard input. A signal or a deadline interrupts the wait.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::time::Instant;

use cli::{Context, Error, Result};
use fault::FaultKind;
use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;

/// Longer input is split at this size. keepalived never writes lines this long.
const MAX_LINE_BYTES: usize = 64 << 10;

/// Result of waiting for the next line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReadOutcome {
    /// A line without its newline.
    Line(Vec<u8>),
    /// The writer closed its end.
    Eof,
    /// The deadline passed or a signal arrived before a line did.
    Interrupted,
}

/// Line reader for a FIFO or standard input.
pub(crate) struct LineReader {
    /// Unbuffered, because poll(2) cannot see data in the buffer of `io::Stdin`. A FIFO is locked until it is closed.
    file: File,
    buffer: Vec<u8>,
    is_eof: bool,
}

impl LineReader {
    /// Reads from standard input.
    pub(crate) fn stdin() -> Result<Self> {
        let stdin = io::stdin().as_fd().try_clone_to_owned().context("reading standard input")?;
        Ok(Self::new(stdin.into()))
    }

    /// Opens and locks a FIFO, waiting for it to appear and for other readers to release it. Without the
    /// lock, two readers could each get part of a line.
    pub(crate) fn fifo(path: &Path, timeout: cli::Duration) -> Result<Self> {
        let context = format!("reading {}", path.display());
        let file =
            crate::retry_until_timeout(timeout, &context, || open_fifo(path, &context), "no such file")
                .map_err(|error| match error.kind() {
                    FaultKind::Unavailable => error.hint("keepalived creates it: vrrp_notify_fifo"),
                    FaultKind::Invalid => error,
                })?;

        let try_lock = || match file.try_lock() {
            Ok(()) => Ok(Some(())),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => {
                Err(Error::unavailable(&context, Errno::from_raw(error.raw_os_error().unwrap_or_default())))
            }
        };
        crate::retry_until_timeout(timeout, &context, try_lock, "locked: another reader holds it")?;
        Ok(Self::new(file))
    }

    fn new(file: File) -> Self {
        Self { file, buffer: Vec::new(), is_eof: false }
    }

    /// Waits for the next line until `deadline`, or until a signal if there is no deadline.
    pub(crate) fn next_line(
        &mut self,
        stop: &StopSignal,
        deadline: Option<Instant>,
    ) -> io::Result<ReadOutcome> {
        loop {
            if let Some(line) = take_line(&mut self.buffer, self.is_eof) {
                return Ok(ReadOutcome::Line(line));
            }
            if self.is_eof {
                return Ok(ReadOutcome::Eof);
            }
            if !self.wait_readable(stop, deadline)? {
                return Ok(ReadOutcome::Interrupted);
            }

            let mut bytes = [0; 4096];
            match self.file.read(&mut bytes) {
                Ok(0) => self.is_eof = true,
                Ok(count) => self.buffer.extend(&bytes[..count]),
                Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until the source is readable. Returns false if a signal or the deadline comes first.
    ///
    /// read(2) returns 0 both before a FIFO's first writer and after its last; only poll(2) tells the two
    /// apart.
    fn wait_readable(&self, stop: &StopSignal, deadline: Option<Instant>) -> io::Result<bool> {
        loop {
            let mut fds = vec![PollFd::new(self.file.as_fd(), PollFlags::POLLIN)];
            let mut timeout = PollTimeout::NONE;
            if let Some(deadline) = deadline {
                let remaining_time = deadline.saturating_duration_since(Instant::now());
                if remaining_time.is_zero() {
                    return Ok(false);
                }
                timeout = PollTimeout::try_from(remaining_time.as_millis() + 1).unwrap_or(PollTimeout::MAX);
            } else {
                fds.push(PollFd::new(stop.as_fd(), PollFlags::POLLIN));
            }

            match poll(&mut fds, timeout) {
                Ok(_) | Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno.into()),
            }

            // Pending data takes precedence over a signal.
            if fds[0].any() == Some(true) {
                return Ok(true);
            }
            if deadline.is_none() && stop.is_requested() {
                return Ok(false);
            }
        }
    }
}

/// Opens the FIFO without waiting for a writer. Returns `None` if it does not exist yet.
fn open_fifo(path: &Path, context: &str) -> Result<Option<File>> {
    let file = match OpenOptions::new().read(true).custom_flags(OFlag::O_NONBLOCK.bits()).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.context(context)?,
    };
    if file.metadata().context(context)?.file_type().is_fifo() {
        return Ok(Some(file));
    }
    Err(Error::invalid(context, "not a FIFO").hint("lines of a file are read from standard input"))
}

/// Removes and returns the first line of `buffer`. Data without a newline counts as a line at EOF, or once it
/// reaches `MAX_LINE_BYTES`.
fn take_line(buffer: &mut Vec<u8>, is_eof: bool) -> Option<Vec<u8>> {
    let end = match buffer.iter().position(|byte| *byte == b'\n') {
        Some(end) => end + 1,
        None if buffer.len() >= MAX_LINE_BYTES || (is_eof && !buffer.is_empty()) => buffer.len(),
        None => return None,
    };
    let mut line: Vec<u8> = buffer.drain(..end).collect();
    if line.last() == Some(&b'\n') {
        line.pop();
    }
    Some(line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::os::fd::OwnedFd;
    use std::time::Duration;

    #[test]
    fn reads_all_pending_lines_while_the_writer_is_open() {
        let (reader, mut writer) = io::pipe().unwrap();
        writer.write_all(&b"a line\n".repeat(1000)).unwrap();
        let mut lines = LineReader::new(OwnedFd::from(reader).into());
        let stop = StopSignal::on_signals().unwrap();
        let deadline = Instant::now() + Duration::from_secs(2);
        for number in 0..1000 {
            let outcome = lines.next_line(&stop, Some(deadline)).unwrap();
            assert_eq!(outcome, ReadOutcome::Line(b"a line".to_vec()), "{number}");
        }
    }

    #[test]
    fn splits_at_newlines_and_returns_the_remainder_at_eof() {
        let mut buffer = b"a\n\nb".to_vec();
        assert_eq!(take_line(&mut buffer, false), Some(b"a".to_vec()));
        assert_eq!(take_line(&mut buffer, false), Some(b"".to_vec()));
        assert_eq!(take_line(&mut buffer, false), None);
        assert_eq!(take_line(&mut buffer, true), Some(b"b".to_vec()));
        assert_eq!(take_line(&mut buffer, true), None);
    }

    #[test]
    fn splits_an_unterminated_line_at_the_size_limit() {
        let mut buffer = vec![b'x'; MAX_LINE_BYTES];
        assert_eq!(take_line(&mut buffer, false).map(|line| line.len()), Some(MAX_LINE_BYTES));
    }
}

//! Reads the consumer's acknowledgements (`--ack`) from standard input.

use std::io;
use std::os::fd::AsFd;

use cli::{Context, Error};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;

/// A reader of acknowledgements. Each line is the total number of rows that the consumer has stored.
#[derive(Debug, Default)]
pub(crate) struct Acks {
    partial_line: Vec<u8>,
    acked_rows: u64,
    is_closed: bool,
}

/// The maximum length of an acknowledgement line, which holds one number.
const MAX_LINE_BYTES: usize = 32;

impl Acks {
    /// Starts with `rows` rows acknowledged by earlier runs.
    pub(crate) fn starting_at(acked_rows: u64) -> Self {
        Self { acked_rows, ..Self::default() }
    }

    /// Returns the number of rows acknowledged so far. With `wait`, blocks until input or a signal arrives.
    /// Returns `None` if the consumer has closed its end without acknowledging any row.
    pub(crate) fn read(&mut self, stop: &StopSignal, wait: bool) -> cli::Result<Option<u64>> {
        let context = "reading acknowledgements";
        let stdin = io::stdin();
        let mut wait = wait;
        while !self.is_closed {
            let mut poll_fds =
                [PollFd::new(stdin.as_fd(), PollFlags::POLLIN), PollFd::new(stop.as_fd(), PollFlags::POLLIN)];
            let timeout = if wait { PollTimeout::NONE } else { PollTimeout::ZERO };
            match poll(&mut poll_fds, timeout) {
                Err(nix::errno::Errno::EINTR) => continue,
                Err(error) => return Err(error).unavailable(context),
                Ok(_) if poll_fds[0].any() != Some(true) => break,
                Ok(_) => {}
            }

            let mut bytes = [0; 4096];
            // Read unbuffered: `poll` does not see data that waits in a buffer.
            let bytes_read = nix::unistd::read(stdin.as_fd(), &mut bytes).unavailable(context)?;
            self.is_closed = bytes_read == 0;
            self.feed(bytes.get(..bytes_read).unwrap_or_default())?;
            wait = false;
        }

        Ok((!self.is_closed || self.acked_rows > 0).then_some(self.acked_rows))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed
    }

    fn feed(&mut self, mut bytes: &[u8]) -> cli::Result<()> {
        let context = "reading acknowledgements";
        while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(&bytes[..end]);
            bytes = &bytes[end + 1..];
            let line = String::from_utf8_lossy(&self.partial_line).trim().to_owned();
            self.partial_line.clear();

            let rows: u64 = line.parse().map_err(|_| {
                Error::invalid(
                    context,
                    format!("`{}` is not a number of rows", line.chars().take(32).collect::<String>()),
                )
            })?;
            if rows < self.acked_rows {
                return Err(Error::invalid(context, format!("{rows} rows after {}", self.acked_rows)));
            }
            self.acked_rows = rows;
        }

        self.partial_line.extend_from_slice(bytes);
        if self.partial_line.len() > MAX_LINE_BYTES {
            return Err(Error::invalid(context, "a line is longer than a number"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_split_lines_and_rejects_decreasing_counts() {
        let mut acks = Acks::default();
        acks.feed(b"1\n1").unwrap();
        assert_eq!(acks.acked_rows, 1);
        acks.feed(b"2\n").unwrap();
        assert_eq!(acks.acked_rows, 12);
        assert!(acks.feed(b"11\n").is_err());
        assert!(Acks::default().feed(b"many\n").is_err());
        assert!(Acks::default().feed(&[b'1'; 40]).is_err());
    }
}

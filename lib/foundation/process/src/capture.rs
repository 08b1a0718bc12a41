//! Captures an output stream of a program in a thread.

use std::io::{ErrorKind, Read};
use std::os::fd::AsFd;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};

/// More than a pipe holds by default, so that one read empties it.
const BUFFER_BYTES: usize = 128 << 10;
/// How often the thread reports that a quiet pipe is empty.
const POLL_INTERVAL_MS: u8 = 50;

/// How much of the pipe the thread has read.
#[derive(Clone, Copy)]
enum Progress {
    /// All that was written before this time.
    Until(Instant),
    /// All: every writer has closed it.
    Ended,
}

struct State {
    /// Has one byte more than the limit if the stream is longer.
    bytes: Vec<u8>,
    progress: Progress,
}

/// The first bytes of a pipe. Its thread reads and drops the rest.
#[derive(Clone)]
pub(crate) struct Capture {
    shared: Arc<(Mutex<State>, Condvar)>,
    max_bytes: usize,
}

impl Capture {
    pub(crate) fn start(pipe: Option<impl Read + AsFd + Send + 'static>, max_bytes: usize) -> Self {
        let state = State { bytes: Vec::new(), progress: Progress::Until(Instant::now()) };
        let capture = Self { shared: Arc::new((Mutex::new(state), Condvar::new())), max_bytes };

        let reader = capture.clone();
        thread::spawn(move || {
            if let Some(pipe) = pipe {
                reader.read_to_end(pipe);
            }
            reader.report(&[], Some(Progress::Ended));
        });
        capture
    }

    /// Returns at least all that was written before `deadline`, and whether the limit has truncated it.
    ///
    /// It waits for the thread and not for the clock, since a busy machine may not run the thread in time.
    pub(crate) fn finish(self, deadline: Instant) -> (Vec<u8>, bool) {
        let is_incomplete = |state: &mut State| match state.progress {
            Progress::Until(time) => time < deadline && state.bytes.len() <= self.max_bytes,
            Progress::Ended => false,
        };
        let (state, has_changed) = &*self.shared;
        let state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let mut state = has_changed.wait_while(state, is_incomplete).unwrap_or_else(PoisonError::into_inner);

        let mut bytes = std::mem::take(&mut state.bytes);
        let is_truncated = bytes.len() > self.max_bytes;
        bytes.truncate(self.max_bytes);
        (bytes, is_truncated)
    }

    fn read_to_end(&self, mut pipe: impl Read + AsFd) {
        let mut remaining_bytes = self.max_bytes.saturating_add(1);
        let mut buffer = vec![0; BUFFER_BYTES];

        loop {
            let started_at = Instant::now();
            let count = match poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)], POLL_INTERVAL_MS) {
                Ok(0) => 0,
                Err(Errno::EINTR) => continue,
                _ => match pipe.read(&mut buffer) {
                    Ok(count @ 1..) => count,
                    Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                    Ok(0) | Err(_) => return,
                },
            };

            let kept_count = count.min(remaining_bytes);
            remaining_bytes -= kept_count;
            let progress = if count < buffer.len() { Some(Progress::Until(started_at)) } else { None };
            self.report(&buffer[..kept_count], progress);
        }
    }

    fn report(&self, bytes: &[u8], progress: Option<Progress>) {
        let (state, has_changed) = &*self.shared;
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        state.bytes.extend(bytes);
        state.progress = progress.unwrap_or(state.progress);
        has_changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, PipeReader, Write};
    use std::os::fd::BorrowedFd;
    use std::time::Duration;

    use super::*;

    /// Reads as late as a thread on a busy machine.
    struct LateReader(PipeReader);

    impl Read for LateReader {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            thread::sleep(Duration::from_millis(300));
            self.0.read(buffer)
        }
    }

    impl AsFd for LateReader {
        fn as_fd(&self) -> BorrowedFd<'_> {
            self.0.as_fd()
        }
    }

    #[test]
    fn output_is_complete_although_the_thread_reads_it_after_the_deadline() {
        let (reader, mut writer) = io::pipe().unwrap();
        let capture = Capture::start(Some(LateReader(reader)), 100);
        writer.write_all(b"result").unwrap();

        assert_eq!(capture.finish(Instant::now()), (b"result".to_vec(), false));
    }
}

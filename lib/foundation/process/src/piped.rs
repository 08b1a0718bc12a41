//! Output that is waited for only a little longer than until the end is asked for.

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

/// How long readers may take over the rest once the end is asked for.
const GRACE: Duration = Duration::from_secs(5);

/// When that is over.
static UNTIL: OnceLock<Instant> = OnceLock::new();

/// How often it is looked whether the end was asked for, in milliseconds.
const TICK_MS: u8 = 250;

/// A pipe with any room takes so much without waiting (`PIPE_BUF`).
const PAGE_BYTES: usize = 4096;

/// Output that may be a pipe. Once [`Stop`](crate::Stop) is requested, its reader has five seconds to
/// take the rest; then writing fails.
#[derive(Debug)]
pub struct Piped<W> {
    output: W,
    pipe: OnceCell<Pipe>,
}

/// How to write without waiting for a reader.
#[derive(Debug)]
enum Pipe {
    /// It is no pipe.
    No,
    /// Opened anew: who shares the old one does not find it changed.
    Own(File),
    /// It is somebody else's, so it takes a page at a time.
    Theirs,
}

/// A reader that takes nothing for so long is not waited for.
const IDLE: Duration = Duration::from_secs(5);

impl<W: AsFd> Piped<W> {
    /// This output.
    pub fn new(output: W) -> Self {
        Self { output, pipe: OnceCell::new() }
    }

    fn pipe(&self) -> &Pipe {
        self.pipe.get_or_init(|| {
            if fcntl(&self.output, FcntlArg::F_GETPIPE_SZ).is_err() {
                return Pipe::No;
            }
            let path = format!("/proc/self/fd/{}", self.output.as_fd().as_raw_fd());
            let own = File::options().write(true).custom_flags(nix::libc::O_NONBLOCK).open(path);
            own.map_or(Pipe::Theirs, Pipe::Own)
        })
    }

    /// Waits until the reader has taken all that was written.
    ///
    /// # Errors
    /// [`ErrorKind::BrokenPipe`] if it left before; fails as well if it hangs when the end was asked for.
    pub fn drained(&self) -> io::Result<()> {
        let (mut left, mut since, mut pause) = (u64::MAX, Instant::now(), Duration::from_micros(20));
        // What is no pipe has taken all it was given.
        while fcntl(&self.output, FcntlArg::F_GETPIPE_SZ).is_ok() {
            let now = ioctl_fionread(&self.output)?;
            if now < left {
                (left, since) = (now, Instant::now());
            }
            if left == 0 || since.elapsed() > IDLE {
                break;
            }
            let mut wanted = [PollFd::new(self.output.as_fd(), PollFlags::empty())];
            if poll(&mut wanted, PollTimeout::ZERO)? > 0 {
                return Err(ErrorKind::BrokenPipe.into());
            }
            in_time()?;
            std::thread::sleep(pause);
            pause = (pause * 2).min(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Waits until there is room in it.
    fn wait(&self) -> io::Result<()> {
        loop {
            match poll(&mut [PollFd::new(self.output.as_fd(), PollFlags::POLLOUT)], TICK_MS) {
                Ok(0) | Err(Errno::EINTR) => {}
                Ok(_) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
            in_time()?;
        }
    }
}

/// Fails when the end was asked for, and readers have had their time.
fn in_time() -> io::Result<()> {
    match stop::asked() {
        Some(why) if Instant::now() >= *UNTIL.get_or_init(|| Instant::now() + GRACE) => {
            Err(io::Error::new(ErrorKind::TimedOut, why))
        }
        _ => Ok(()),
    }
}

impl<W: AsFd> Write for Piped<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.pipe() {
            // It takes all it is given.
            Pipe::No => Ok(nix::unistd::write(&self.output, bytes)?),
            Pipe::Own(pipe) => loop {
                match nix::unistd::write(pipe, bytes) {
                    Err(Errno::EAGAIN) => self.wait()?,
                    written => return Ok(written?),
                }
            },
            Pipe::Theirs => {
                self.wait()?;
                Ok(nix::unistd::write(&self.output, &bytes[..bytes.len().min(PAGE_BYTES)])?)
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
    fn what_a_reader_has_not_taken_when_it_leaves_is_not_given() {
        let (mut reads, writes) = io::pipe().unwrap();
        let mut writes = Piped::new(writes);
        writes.write_all(b"first, second").unwrap();
        let reader = thread::spawn(move || {
            reads.read_exact(&mut [0; 5]).unwrap();
            reads
        });
        let reads = reader.join().unwrap();
        drop(thread::spawn(move || drop(reads)));
        assert_eq!(writes.drained().unwrap_err().kind(), ErrorKind::BrokenPipe);
    }

    #[test]
    fn a_slow_reader_gets_all_however_the_pipe_is_written_to() {
        let text: Vec<u8> = (0..1 << 20).map(|number: u32| number.to_le_bytes()[1]).collect();
        for is_own in [true, false] {
            let (mut reads, writes) = io::pipe().unwrap();
            let mut writes = Piped::new(writes);
            if !is_own {
                writes.pipe = OnceCell::from(Pipe::Theirs);
            }
            let reader = thread::spawn(move || {
                let mut read = Vec::new();
                reads.read_to_end(&mut read).map(|_| read)
            });
            writes.write_all(&text).unwrap();
            assert_eq!(matches!(writes.pipe(), Pipe::Own(_)), is_own);
            drop(writes);
            assert!(reader.join().unwrap().unwrap() == text);
        }
    }

    #[test]
    fn one_that_has_taken_all_may_leave() {
        let (mut reads, writes) = io::pipe().unwrap();
        let mut writes = Piped::new(writes);
        writes.write_all(b"first").unwrap();
        thread::spawn(move || reads.read_exact(&mut [0; 5]).unwrap());
        writes.drained().unwrap();
    }
}

//! Wakes whoever waits for lines.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::Errno;

/// Without the system's help files are looked at this often.
const TICK: Duration = Duration::from_millis(100);

/// Tells that something happened in a folder. It only wakes: what is true is on the disk.
#[derive(Debug)]
pub(crate) struct Alarm {
    events: File,
    of: WatchFlags,
    /// Why the system does not help, if it does not.
    pub(crate) refused: Option<io::Error>,
}

impl Alarm {
    /// Of files that come, go, or get another name.
    pub(crate) fn of_names() -> io::Result<Self> {
        Self::new(WatchFlags::CREATE | WatchFlags::MOVE | WatchFlags::DELETE)
    }

    /// Of files that are written.
    pub(crate) fn of_lines() -> io::Result<Self> {
        Self::new(WatchFlags::MODIFY)
    }

    fn new(of: WatchFlags) -> io::Result<Self> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?.into();
        Ok(Self { events, of, refused: None })
    }

    /// Watches a folder; one that is watched already stays so.
    pub(crate) fn watch(&mut self, folder: &Path) {
        match inotify::add_watch(&self.events, folder, self.of | WatchFlags::ONLYDIR) {
            Ok(_) | Err(Errno::NOENT) => {}
            Err(error) => self.refused = Some(error.into()),
        }
    }

    /// Waits until something happens, for so long at most; true if it did.
    pub(crate) fn wait(&self, stop: &StopSignal, most: Duration) -> bool {
        let most = if self.refused.is_some() { most.min(TICK) } else { most };
        let mut wanted = [self.events.as_fd(), stop.as_fd()].map(|of| PollFd::new(of, PollFlags::POLLIN));
        // Whatever ends the wait, the next look is the same.
        let _ = poll(&mut wanted, PollTimeout::try_from(most).unwrap_or(PollTimeout::MAX));
        drain(&self.events)
    }
}

/// Whether there was anything to read.
fn drain(mut events: &File) -> bool {
    let (mut room, mut rang) = ([0; 8192], false);
    while events.read(&mut room).is_ok_and(|read| read > 0) {
        rang = true;
    }
    rang
}

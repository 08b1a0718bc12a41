//! Waits for changes in directories with inotify, and falls back to polling.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use rustix::io::Errno;

/// Polling interval if there is no inotify instance, or a watch cannot be added.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An inotify instance that is used only for wake-ups. The caller reads the actual changes from the disk.
#[derive(Debug)]
pub(crate) struct Watcher {
    inotify_file: Option<File>,
    flags: WatchFlags,
    /// The error from creating the instance or adding a watch. While it is set, [`Self::wait`] polls.
    pub(crate) watch_error: Option<io::Error>,
}

impl Watcher {
    /// Creates a watcher for files that are created, deleted or renamed.
    pub(crate) fn for_directory_changes() -> Self {
        Self::new(WatchFlags::CREATE | WatchFlags::MOVE | WatchFlags::DELETE)
    }

    pub(crate) fn for_writes() -> Self {
        Self::new(WatchFlags::MODIFY)
    }

    fn new(flags: WatchFlags) -> Self {
        let instance = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        let watch_error = instance.as_ref().err().map(|error| (*error).into());
        Self { inotify_file: instance.ok().map(File::from), flags, watch_error }
    }

    /// Watches a directory. Watching the same one again has no effect.
    pub(crate) fn watch(&mut self, directory: &Path) {
        let Some(inotify_file) = &self.inotify_file else { return };
        match inotify::add_watch(inotify_file, directory, self.flags | WatchFlags::ONLYDIR) {
            Ok(_) | Err(Errno::NOENT) => {}
            Err(error) => self.watch_error = Some(error.into()),
        }
    }

    /// Waits for an event, a signal or the timeout. Returns true if there was an event.
    pub(crate) fn wait(&self, stop: &StopSignal, timeout: Duration) -> bool {
        let timeout = if self.watch_error.is_some() { timeout.min(FALLBACK_POLL_INTERVAL) } else { timeout };
        let Some(inotify_file) = &self.inotify_file else {
            stop.sleep(timeout);
            return false;
        };
        let mut fds = [inotify_file.as_fd(), stop.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        // The result is ignored, because the caller checks the files in any case.
        let _ = poll(&mut fds, PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX));
        drain(inotify_file)
    }
}

/// Discards the pending events, and returns whether there were any.
fn drain(mut events: &File) -> bool {
    let (mut buffer, mut had_events) = ([0; 8192], false);
    while events.read(&mut buffer).is_ok_and(|bytes_read| bytes_read > 0) {
        had_events = true;
    }
    had_events
}

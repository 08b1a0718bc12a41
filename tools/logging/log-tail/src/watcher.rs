//! Waits for changes in directories with inotify, and falls back to polling.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use values::wildcard;

/// Polling interval if there is no inotify instance, or a watch cannot be added.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The magic numbers of ext4, XFS, Btrfs, tmpfs, overlayfs and ZFS, whose changes all pass through this kernel.
const LOCAL_FILE_SYSTEMS: [i128; 6] =
    [0xEF53, 0x5846_5342, 0x9123_683E, 0x0102_1994, 0x794C_7630, 0x2FC1_2FC1];

/// The pattern that matches each name.
pub(crate) const ANY_NAME: &str = "*";

/// An inotify instance that is used only for wake-ups. The caller reads the actual changes from the disk.
#[derive(Debug)]
pub(crate) struct Watcher {
    instance: Option<OwnedFd>,
    flags: WatchFlags,
    /// For each watch, the patterns of the names that matter.
    patterns: HashMap<i32, BTreeSet<String>>,
    /// The error from creating the instance or adding a watch. While it is set, [`Self::wait`] polls.
    pub(crate) watch_error: Option<io::Error>,
    /// Whether some changes make no event, as on NFS.
    pub(crate) has_blind_spots: bool,
}

impl Watcher {
    /// Creates a watcher for files that are created, deleted or renamed.
    pub(crate) fn for_directory_changes() -> Self {
        Self::new(WatchFlags::CREATE | WatchFlags::MOVE | WatchFlags::DELETE)
    }

    /// Creates a watcher for files that are written, and for writers that come or go.
    pub(crate) fn for_writes() -> Self {
        Self::new(WatchFlags::MODIFY | WatchFlags::OPEN | WatchFlags::CLOSE_WRITE)
    }

    fn new(flags: WatchFlags) -> Self {
        let instance = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
        let watch_error = instance.as_ref().err().map(|error| (*error).into());
        Self { instance: instance.ok(), flags, patterns: HashMap::new(), watch_error, has_blind_spots: false }
    }

    /// Watches the names in a directory that match `pattern`.
    pub(crate) fn watch(&mut self, directory: &Path, pattern: &str) {
        let Some(instance) = &self.instance else { return };
        match inotify::add_watch(instance, directory, self.flags | WatchFlags::ONLYDIR) {
            Ok(watch) => {
                let is_local = || {
                    rustix::fs::statfs(directory)
                        .is_ok_and(|disk| LOCAL_FILE_SYSTEMS.contains(&disk.f_type.into()))
                };
                let is_new_watch = !self.patterns.contains_key(&watch);
                // A directory that was deleted meanwhile fails `statfs`, but hides no change.
                self.has_blind_spots |= is_new_watch && !is_local() && directory.exists();
                self.patterns.entry(watch).or_default().insert(pattern.to_owned());
            }
            Err(Errno::NOENT | Errno::NOTDIR) => {}
            Err(Errno::ACCESS) => self.has_blind_spots = true,
            Err(error) => self.watch_error = Some(error.into()),
        }
    }

    /// Waits for an event that matters, a signal or the timeout. Returns the kinds of the events.
    pub(crate) fn wait(&mut self, stop: &StopSignal, timeout: Duration) -> ReadFlags {
        let timeout = if self.watch_error.is_some() { timeout.min(FALLBACK_POLL_INTERVAL) } else { timeout };
        let started_at = Instant::now();
        loop {
            let fds = self.instance.iter().map(AsFd::as_fd).chain([stop.as_fd()]);
            let mut fds: Vec<_> = fds.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
            let remaining = PollTimeout::try_from(timeout.saturating_sub(started_at.elapsed()));
            if poll(&mut fds, remaining.unwrap_or(PollTimeout::MAX)) == Ok(0) {
                return ReadFlags::empty();
            }
            let kinds = self.read_events();
            if !kinds.is_empty() || stop.is_requested() || started_at.elapsed() >= timeout {
                return kinds;
            }
        }
    }

    fn read_events(&mut self) -> ReadFlags {
        let mut buffer = [MaybeUninit::uninit(); 8192];
        let mut kinds = ReadFlags::empty();
        let Some(instance) = &self.instance else { return kinds };
        let mut reader = inotify::Reader::new(instance, &mut buffer);
        while let Ok(event) = reader.next() {
            let name = event.file_name().unwrap_or_default().to_string_lossy();
            let matches = |pattern: &String| pattern == ANY_NAME || wildcard::matches(pattern, &name);
            match event.events() {
                kind if kind.contains(ReadFlags::QUEUE_OVERFLOW) => kinds = ReadFlags::all(),
                kind if kind.contains(ReadFlags::IGNORED) => {
                    self.patterns.remove(&event.wd());
                    kinds |= kind;
                }
                // Listing a directory opens it, which changes nothing.
                kind if kind == ReadFlags::OPEN | ReadFlags::ISDIR => {}
                kind if self
                    .patterns
                    .get(&event.wd())
                    .is_some_and(|patterns| patterns.iter().any(matches)) =>
                {
                    kinds |= kind;
                }
                _ => {}
            }
        }

        kinds
    }
}

//! Writes the track file that keepalived watches, and checks its age.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use cluster_records::Check;
use files::{Attributes, Durability};
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;

use crate::outcome::{mark_failed, passed_check};

/// Size limit for the track file, which holds one integer.
const MAX_TRACK_FILE_BYTES: u64 = 64;

/// Time to wait for an update of a file that appears stale.
const STALE_RECHECK_TIMEOUT: Duration = Duration::from_millis(300);

/// The file to which `--watch` writes 0 (healthy) or 1 (not healthy).
#[derive(Debug)]
pub(crate) struct TrackFile {
    path: PathBuf,
}

impl TrackFile {
    pub(crate) fn new(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }

    /// Returns the verdict that is in the file, or `None` if the file is missing or malformed.
    pub(crate) fn read_verdict(&self) -> Option<bool> {
        read_value(&self.path).ok().map(|value| value == 0)
    }

    /// Writes 0 or 1 by an atomic rename. If that fails, as on a full disk, overwrites the existing file in
    /// place.
    pub(crate) fn write(&self, ok: bool) -> files::Result<()> {
        let content = file_content(ok);
        files::replace_with(&self.path, content, &Attributes::mode(0o644), Durability::ProcessCrash).or_else(
            |error| {
                let file = OpenOptions::new().write(true).open(&self.path);
                file.and_then(|file| file.write_all_at(content, 0)).map_err(|_| error)
            },
        )
    }

    /// Updates the modification time, or rewrites the file if it is missing or has other content.
    pub(crate) fn heartbeat(&self, ok: bool) -> files::Result<()> {
        // Write only if needed: keepalived rereads the file whenever a writer closes it, but ignores readers.
        let is_current = fs::read(&self.path).is_ok_and(|content| content == file_content(ok));
        let now = TimeSpec::UTIME_NOW;
        let follow_symlinks = UtimensatFlags::FollowSymlink;
        if is_current && utimensat(AT_FDCWD, &self.path, &now, &now, follow_symlinks).is_ok() {
            return Ok(());
        }
        self.write(ok)
    }
}

fn file_content(ok: bool) -> &'static [u8] {
    if ok { b"0\n" } else { b"1\n" }
}

fn read_value(path: &Path) -> Result<i64, &'static str> {
    let content = files::read(path, MAX_TRACK_FILE_BYTES).map_err(|_| "missing")?;
    std::str::from_utf8(&content).ok().and_then(|text| text.trim().parse().ok()).ok_or("garbled")
}

/// Checks that the track file is valid and was modified within `max_age`.
pub(crate) fn check_freshness(path: &Path, max_age: Duration, deadline: Instant) -> Check {
    let started_at = Instant::now();
    let verdict = read_value(path).and_then(|_| {
        let initial_mtime = modified_at(path).ok_or("missing")?;
        if is_recent(initial_mtime, SystemTime::now(), max_age) {
            return Ok(());
        }

        // The system clock may have stepped. Any change of the modification time proves that the writer is
        // alive.
        let recheck_deadline = deadline.min(started_at + STALE_RECHECK_TIMEOUT);
        while Instant::now() < recheck_deadline {
            thread::sleep(Duration::from_millis(10));
            if modified_at(path).is_some_and(|mtime| mtime != initial_mtime) {
                return Ok(());
            }
        }
        Err("stale")
    });

    let check = passed_check("track-file", started_at);
    match verdict {
        Ok(()) => check,
        Err(error) => mark_failed(check, None, error, Some(path.display().to_string())),
    }
}

fn modified_at(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}

/// Returns whether `mtime` is at most `max_age` old and not in the future. File timestamps have timer-tick
/// precision, so up to 20 ms ahead is accepted.
fn is_recent(mtime: SystemTime, now: SystemTime, max_age: Duration) -> bool {
    match now.duration_since(mtime) {
        Ok(age) => age <= max_age,
        Err(ahead) => ahead.duration() < Duration::from_millis(20),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deadline() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    fn backdate(path: &Path, age: Duration) {
        fs::File::open(path).unwrap().set_modified(SystemTime::now() - age).unwrap();
    }

    #[test]
    fn heartbeat_restores_a_deleted_truncated_or_overwritten_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("t");
        let track_file = TrackFile::new(&path);
        track_file.heartbeat(true).unwrap();

        for damage in ["", "garbage", "1\n"] {
            fs::write(&path, damage).unwrap();
            track_file.heartbeat(true).unwrap();
            assert_eq!(track_file.read_verdict(), Some(true));
        }

        fs::remove_file(&path).unwrap();
        track_file.heartbeat(false).unwrap();
        assert_eq!(track_file.read_verdict(), Some(false));
        assert_eq!(fs::read(&path).unwrap(), b"1\n");
    }

    #[test]
    fn heartbeat_updates_the_modification_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("t");
        let track_file = TrackFile::new(&path);
        track_file.write(true).unwrap();
        backdate(&path, Duration::from_mins(1));
        track_file.heartbeat(true).unwrap();
        assert!(check_freshness(&path, Duration::from_secs(3), deadline()).ok);
    }

    #[test]
    fn distinguishes_missing_garbled_and_stale_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("t");
        let error = || check_freshness(&path, Duration::from_secs(3), deadline()).error;
        assert_eq!(error().as_deref(), Some("missing"));
        fs::write(&path, "").unwrap();
        assert_eq!(error().as_deref(), Some("garbled"));
        fs::write(&path, "0\n").unwrap();
        assert_eq!(error(), None);
        backdate(&path, Duration::from_secs(4));
        assert_eq!(error().as_deref(), Some("stale"));
    }

    #[test]
    fn accepts_only_a_live_writer_after_a_clock_step() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("t");
        for ahead in [false, true] {
            fs::write(&path, "0\n").unwrap();
            let hour = Duration::from_hours(1);
            let stepped_mtime = if ahead { SystemTime::now() + hour } else { SystemTime::now() - hour };
            fs::File::open(&path).unwrap().set_modified(stepped_mtime).unwrap();
            assert_eq!(
                check_freshness(&path, Duration::from_secs(3), deadline()).error.as_deref(),
                Some("stale")
            );

            let writer = thread::spawn({
                let path = path.clone();
                move || {
                    thread::sleep(Duration::from_millis(60));
                    // The writer's timestamps are still off by an hour.
                    fs::File::open(&path)
                        .unwrap()
                        .set_modified(stepped_mtime + Duration::from_millis(60))
                        .unwrap();
                }
            });
            assert!(check_freshness(&path, Duration::from_secs(3), deadline()).ok);
            writer.join().unwrap();
        }
    }
}

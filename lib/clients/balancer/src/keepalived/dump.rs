//! Requests and reads keepalived's data dump.
//!
//! On a signal, keepalived writes a file with a fixed name into its temporary directory, and does not report
//! when it has finished. Therefore:
//! - The file is looked up as the daemon sees it: in its own `$TMPDIR`, below `/proc/PID/root` (systemd's
//!   `PrivateTmp` gives it a separate /tmp).
//! - Only a file that the daemon's user wrote after the signal is accepted.
//! - The directory is locked during the request, because two daemons that share it would overwrite each
//!   other's dump.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::keepalived::{Daemon, Error, Instance, Result, instance};

/// The size limit of a dump, 16 MiB. Even a large configuration produces far less.
const MAX_DUMP_BYTES: u64 = 16 << 20;

/// Slightly more than one tick of the coarsest clock that file times come from (100 Hz).
const MTIME_TICK: Duration = Duration::from_millis(12);

const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(crate) fn instances(daemon: &Daemon, timeout: Duration) -> Result<Vec<Instance>> {
    let deadline = Instant::now() + timeout;
    let directory = temp_directory(daemon);
    if let Some(signal) = signal_number(daemon, "JSON", deadline)? {
        return request_dump(
            daemon,
            signal,
            &directory.join("keepalived.json"),
            (timeout, deadline),
            |dump, _| instance::from_json(dump),
        );
    }

    let signal = signal_number(daemon, "DATA", deadline)?.ok_or(Error::NoSignal)?;
    request_dump(
        daemon,
        signal,
        &directory.join("keepalived.data"),
        (timeout, deadline),
        |dump, is_stable| {
            if is_stable { Some(instance::from_text(&String::from_utf8_lossy(dump))) } else { None }
        },
    )
}

/// Returns the daemon's temporary directory, as a path that this process can open.
fn temp_directory(daemon: &Daemon) -> PathBuf {
    let environment = fs::read(daemon.proc_path("environ")).unwrap_or_default();
    let tmpdir = environment.split(|byte| *byte == 0).find_map(|entry| entry.strip_prefix(b"TMPDIR="));
    let tmpdir = tmpdir.map(String::from_utf8_lossy).filter(|tmpdir| tmpdir.starts_with('/'));
    let relative_path = tmpdir.as_deref().unwrap_or("/tmp").trim_start_matches('/').to_owned();
    daemon.proc_path("root").join(relative_path)
}

/// Looks up a signal number by name with the daemon's own executable, because a wrong number would terminate
/// the daemon. Returns `None` if it has no such signal.
fn signal_number(daemon: &Daemon, name: &str, deadline: Instant) -> Result<Option<i32>> {
    let time_left = deadline.saturating_duration_since(Instant::now());
    let mut command = Command::new(daemon.proc_path("exe"));
    let output =
        process::run(command.arg(format!("--signum={name}")), &process::RunOptions::with_timeout(time_left))?;
    if output.exit == process::ProcessExit::TimedOut {
        return Err(std::io::Error::other("keepalived --signum did not end in time").into());
    }
    let signal = String::from_utf8_lossy(&output.stdout).trim().parse().ok();
    Ok(if output.exit.success() { signal } else { None })
}

/// Sends the signal with kill(1), because keepalived uses real-time signals, which safe Rust cannot name.
fn send_signal(daemon: &Daemon, signal: i32, deadline: Instant) -> Result<()> {
    let time_left = deadline.saturating_duration_since(Instant::now());
    let mut command = Command::new("kill");
    command.args([format!("-{signal}"), daemon.pid().to_string()]);
    let output = process::run(&mut command, &process::RunOptions::with_timeout(time_left))?;
    if output.exit.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    let reason = if message.trim().is_empty() { "the signal was not sent in time" } else { message.trim() };
    Err(std::io::Error::other(reason).into())
}

/// Sends the signal and polls the dump until `parse` accepts it. `parse` gets the file's content and whether
/// it was unchanged between two polls.
fn request_dump<T>(
    daemon: &Daemon,
    signal: i32,
    path: &Path,
    (timeout, deadline): (Duration, Instant),
    parse: impl Fn(&[u8], bool) -> Option<T>,
) -> Result<T> {
    let timeout_error = || Error::NoDump { path: path.to_owned(), timeout_ms: timeout.as_millis() };
    let _lock = lock(path.parent().unwrap_or(path), deadline)?.ok_or_else(timeout_error)?;
    let old_owner_and_mtime = owner_and_mtime(path);

    // After one tick, any new write has a later modification time than the old file.
    sleep(MTIME_TICK);
    send_signal(daemon, signal, deadline)?;
    let owner = fs::metadata(daemon.proc_path("")).map(|metadata| metadata.uid())?;
    let mut previous_dump = Vec::new();
    while Instant::now() < deadline {
        sleep(POLL_INTERVAL);
        let is_fresh = |(uid, time)| uid == owner && old_owner_and_mtime.is_none_or(|(_, old)| time > old);
        if !owner_and_mtime(path).is_some_and(is_fresh) {
            continue;
        }
        let dump = files::read(path, MAX_DUMP_BYTES)?;
        let is_stable = !dump.is_empty() && dump == previous_dump;
        if let Some(parsed) = parse(&dump, is_stable) {
            return Ok(parsed);
        }
        previous_dump = dump;
        sleep(MTIME_TICK);
    }

    Err(timeout_error())
}

/// Returns a file's owner and modification time (seconds and nanoseconds); `None` if it does not exist.
fn owner_and_mtime(path: &Path) -> Option<(u32, (i64, i64))> {
    let metadata = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_file)?;
    Some((metadata.uid(), (metadata.mtime(), metadata.mtime_nsec())))
}

/// Locks the directory against concurrent dump requests; `None` if the deadline passes first.
fn lock(directory: &Path, deadline: Instant) -> Result<Option<File>> {
    let file = File::open(directory)?;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(Some(file)),
            Err(TryLockError::WouldBlock) if Instant::now() >= deadline => return Ok(None),
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
        sleep(POLL_INTERVAL);
    }
}

//! Runs journalctl once: it prints the current entries and exits.
//!
//! `journalctl --follow` would lose entries unnoticed, because it closes deleted files before it has read
//! them. A single run keeps all the files it found open, and the first entry of the next run reveals any gap.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread::{self, JoinHandle};

use cli::{Context, Error};

use crate::Args;
use crate::entry::Entry;
use crate::position::Cursor;

pub(crate) const READ_CONTEXT: &str = "reading the journal";
/// Maximum number of distinct journalctl warnings that are collected.
const MAX_WARNINGS: usize = 100;
/// The syslog severity of a notice. Worse severities have lower numbers.
const NOTICE_SEVERITY: u8 = 5;

/// Parts of the messages that journalctl logs when it skips a damaged entry or field.
const DAMAGE_MESSAGES: [&str; 2] = ["skipping over it", "Attempt to move to object"];

/// The position at which journalctl starts reading.
pub(crate) enum Start<'a> {
    /// At this entry or, if it is deleted, at the next one.
    At(&'a Cursor),
    /// After this entry, which must exist.
    After(&'a Cursor),
    /// At the oldest entry, or at this time in microseconds since the Unix epoch.
    Oldest(Option<u64>),
    /// At the newest entry.
    Newest,
}

pub(crate) struct Journal {
    child: Child,
    /// The standard output of journalctl; `None` once it is closed.
    entries: Option<BufReader<ChildStdout>>,
    stderr_reader: Option<JoinHandle<Diagnostics>>,
    read_error: Option<io::Error>,
}

/// Returns `--directory`, or for `/var/log/journal` its volatile counterpart if only that one is written.
pub(crate) fn directory(args: &Args) -> Option<PathBuf> {
    let given = args.directory.as_ref()?;
    let last_write = |directory: &Path| {
        let machines = directory.read_dir().into_iter().flatten().flatten();
        machines
            .filter_map(|machine| machine.path().join("system.journal").metadata().ok()?.modified().ok())
            .max()
    };
    // In a container, the node's directories may be below another root, such as /host.
    let root = if given.ends_with("var/log/journal") { given.ancestors().nth(3) } else { None };
    let volatile = root.map(|root| root.join("run/log/journal"));
    volatile.filter(|volatile| last_write(volatile) > last_write(given)).or_else(|| Some(given.clone()))
}

/// Returns the modification times of the journal's active files and of their directories. journald writes through a
/// memory map, but then truncates the file to its size, so that readers notice.
pub(crate) fn modification_times(args: &Args) -> Vec<std::time::SystemTime> {
    let entries =
        |directory: &Path| directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());

    // The names of archived files have an `@`.
    let is_active =
        |path: &PathBuf| path.file_name().is_some_and(|name| !name.as_encoded_bytes().contains(&b'@'));
    let roots = directory(args)
        .map_or_else(|| vec!["/var/log/journal".into(), "/run/log/journal".into()], |root| vec![root]);
    let paths = roots
        .iter()
        .flat_map(|root| entries(root))
        .flat_map(|child| entries(&child).filter(is_active).chain([child]));
    paths.filter_map(|path| path.metadata().ok()?.modified().ok()).collect()
}

impl Journal {
    pub(crate) fn open(args: &Args, start: &Start, stop: &process::StopSignal) -> cli::Result<Self> {
        let mut arguments: Vec<OsString> = vec!["--output=export".into(), "--no-pager".into()];
        let option = |name: &str, value: &Path| {
            let mut argument = OsString::from(name);
            argument.push(value);
            argument
        };
        arguments.extend(directory(args).map(|directory| option("--directory=", &directory)));
        arguments.extend(args.files.iter().map(|file| option("--file=", file)));

        match start {
            Start::At(cursor) => arguments.push(format!("--cursor={}", cursor.0).into()),
            Start::After(cursor) => arguments.push(format!("--after-cursor={}", cursor.0).into()),
            Start::Newest => arguments.push("--lines=1".into()),
            Start::Oldest(since_us) => arguments.extend(
                since_us
                    .map(|us| OsString::from(format!("--since=@{}.{:06}", us / 1_000_000, us % 1_000_000))),
            ),
        }

        let mut journalctl = Command::new("journalctl");
        journalctl
            .args(arguments)
            .env("LC_ALL", "C")
            // journalctl reports damaged entries only at debug level. The log target prefixes each line with
            // its severity.
            .env("SYSTEMD_LOG_LEVEL", "debug")
            .env("SYSTEMD_LOG_TARGET", "console-prefixed")
            .env("SYSTEMD_COLORS", "0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());

        // A separate process group keeps terminal signals from journalctl, so that this process decides
        // when it ends.
        let mut child = process::spawn_group(&mut journalctl, stop).map_err(|error| match error.kind() {
            ErrorKind::NotFound => {
                Error::invalid(READ_CONTEXT, "journalctl not found").hint("it is a part of systemd")
            }
            _ => Error::unavailable(READ_CONTEXT, error),
        })?;
        let entries = child.stdout.take().map(|out| BufReader::with_capacity(256 << 10, out));
        let stderr_reader =
            child.stderr.take().map(|err| thread::spawn(|| Diagnostics::from_stderr(BufReader::new(err))));
        Ok(Self { child, entries, stderr_reader, read_error: None })
    }

    /// Reads the next entry. Returns false if there is none; [`Self::finish`] then reports any error.
    pub(crate) fn read_entry(&mut self, entry: &mut Entry) -> bool {
        let read_result = self.entries.as_mut().map_or(Ok(false), |entries| entry.read_next(entries));
        read_result.unwrap_or_else(|error| {
            self.read_error = Some(error);
            false
        })
    }

    /// Waits for journalctl, and returns its diagnostics. The exit status is ignored unless the caller has
    /// read all output.
    pub(crate) fn finish(mut self, is_fully_read: bool) -> cli::Result<Diagnostics> {
        self.entries = None;
        if let Some(error) = self.read_error.take() {
            return Err(error).unavailable(READ_CONTEXT);
        }

        let status = self.child.wait().unavailable(READ_CONTEXT)?;
        let join_result = self.stderr_reader.take().map(JoinHandle::join);
        let diagnostics = join_result.and_then(Result::ok).unwrap_or_default();

        match status.code() {
            Some(code) if code != 0 && is_fully_read => Ok(diagnostics.into_failed()),
            None if is_fully_read => {
                Err(Error::unavailable(READ_CONTEXT, "journalctl was ended by a signal"))
            }
            _ => Ok(diagnostics),
        }
    }
}

/// The warnings and errors of one journalctl run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Diagnostics {
    /// The distinct warnings that journalctl logged.
    pub(crate) warnings: BTreeSet<String>,
    /// Whether journalctl skipped damaged entries.
    pub(crate) is_damaged: bool,
    last_warning: String,
    /// The error message, if journalctl failed.
    pub(crate) failure: Option<String>,
}

impl Diagnostics {
    /// Reads journalctl's standard error to its end, because journalctl would block on a full pipe.
    fn from_stderr(stderr: impl BufRead) -> Self {
        let mut diagnostics = Self::default();
        for line in stderr.split(b'\n').map_while(Result::ok) {
            diagnostics.add_line(&String::from_utf8_lossy(&line));
        }
        diagnostics
    }

    fn add_line(&mut self, line: &str) {
        // The prefix is the syslog priority, facility * 8 + severity: <28> is a warning, <31> a debug
        // message.
        let (priority, text) =
            line.strip_prefix('<').and_then(|line| line.split_once('>')).unwrap_or(("", line));
        let has_no_prefix = text == line;
        let is_serious =
            priority.parse::<u8>().is_ok_and(|priority| priority % 8 <= NOTICE_SEVERITY) || has_no_prefix;
        self.is_damaged |= DAMAGE_MESSAGES.iter().any(|message| text.contains(message));

        if is_serious && !text.is_empty() && !text.starts_with("Use SYSTEMD_LOG_LEVEL") {
            text.clone_into(&mut self.last_warning);
            if self.warnings.len() < MAX_WARNINGS {
                self.warnings.insert(text.to_owned());
            }
        }
    }

    /// Marks the run as failed, with the last warning as the reason.
    fn into_failed(mut self) -> Self {
        self.warnings.remove(&self.last_warning);
        let reason = std::mem::take(&mut self.last_warning);
        self.failure = Some(if reason.is_empty() { "no reason given".to_owned() } else { reason });
        self
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        // This has no effect if `finish` has already waited for the child.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_messages_are_not_warnings() {
        let stderr = "<31>Journal filter: none\n<28>a is truncated, ignoring file.\nInvalid field.\n<31>Entry item 4 is bad, skipping over it.\n";
        let diagnostics = Diagnostics::from_stderr(stderr.as_bytes());
        assert!(
            diagnostics.is_damaged
                && !Diagnostics::from_stderr(&b"<31>Root directory /var/log/journal added.\n"[..]).is_damaged
        );
        assert!(
            diagnostics.warnings.contains("Invalid field.") && diagnostics.warnings.len() == 2,
            "{diagnostics:?}"
        );
    }

    #[test]
    fn last_warning_is_the_failure_reason() {
        let stderr =
            "<28>z is truncated, ignoring file.\n<27>Failed to iterate\n<31>Root directory removed.\n";
        let diagnostics = Diagnostics::from_stderr(stderr.as_bytes()).into_failed();
        assert_eq!(diagnostics.failure.as_deref(), Some("Failed to iterate"));
        assert_eq!(diagnostics.warnings.len(), 1);
        assert_eq!(Diagnostics::default().into_failed().failure.as_deref(), Some("no reason given"));
    }
}

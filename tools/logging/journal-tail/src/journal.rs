//! journalctl, which reads what is there now and ends.
//!
//! Following with one that never ends would lose entries unseen: it lets go of files that are deleted
//! before it came to them. One that ends holds all it found, and where the next one begins shows what is
//! missing.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread::{self, JoinHandle};

use cli::{Context, Error};

use crate::Args;
use crate::entry::Entry;
use crate::place::Cursor;

pub(crate) const READING: &str = "reading the journal";
/// So many complaints are kept.
const SAID: usize = 100;

/// What it says where it finds no entry or no field.
const DAMAGED: [&str; 2] = ["skipping over it", "Attempt to move to object"];

/// Where it begins.
pub(crate) enum Begin<'a> {
    /// With this entry, or what is there behind it.
    At(&'a Cursor),
    /// With what comes after this entry, which is there.
    Behind(&'a Cursor),
    /// With the oldest entry, or at this time in microseconds since 1970.
    First(Option<u64>),
    /// With the newest entry.
    Newest,
}

pub(crate) struct Journal {
    child: Child,
    /// None once nobody reads on.
    entries: Option<BufReader<ChildStdout>>,
    said: Option<JoinHandle<End>>,
    failed: Option<io::Error>,
}

impl Journal {
    pub(crate) fn open(args: &Args, begin: &Begin) -> cli::Result<Self> {
        let mut words: Vec<OsString> = vec!["--output=export".into(), "--no-pager".into()];
        let option = |name: &str, value: &std::path::Path| {
            let mut word = OsString::from(name);
            word.push(value);
            word
        };
        words.extend(args.directory.iter().map(|directory| option("--directory=", directory)));
        words.extend(args.files.iter().map(|file| option("--file=", file)));
        match begin {
            Begin::At(cursor) => words.push(format!("--cursor={}", cursor.0).into()),
            Begin::Behind(cursor) => words.push(format!("--after-cursor={}", cursor.0).into()),
            Begin::Newest => words.push("--lines=1".into()),
            Begin::First(since_us) => words.extend(
                since_us
                    .map(|us| OsString::from(format!("--since=@{}.{:06}", us / 1_000_000, us % 1_000_000))),
            ),
        }
        let mut child = Command::new("journalctl")
            .args(words)
            .env("LC_ALL", "C")
            // Of damaged entries it speaks only while it is debugged; a number says how serious it is.
            .env("SYSTEMD_LOG_LEVEL", "debug")
            .env("SYSTEMD_LOG_TARGET", "console-prefixed")
            .env("SYSTEMD_COLORS", "0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // A signal from the terminal is ours: it ends when we are through.
            .process_group(0)
            .spawn()
            .map_err(|error| match error.kind() {
                ErrorKind::NotFound => {
                    Error::invalid(READING, "journalctl not found").hint("it is a part of systemd")
                }
                _ => Error::unavailable(READING, error),
            })?;
        let entries = child.stdout.take().map(|out| BufReader::with_capacity(256 << 10, out));
        let said = child.stderr.take().map(|err| thread::spawn(|| End::of(BufReader::new(err))));
        Ok(Self { child, entries, said, failed: None })
    }

    /// Reads the next entry; false if there is none. Why, the end tells.
    pub(crate) fn next(&mut self, entry: &mut Entry) -> bool {
        let read = self.entries.as_mut().map_or(Ok(false), |entries| entry.read(entries));
        read.unwrap_or_else(|error| {
            self.failed = Some(error);
            false
        })
    }

    /// What it had to say. Who reads no further may end it anywhere.
    pub(crate) fn end(mut self, is_whole: bool) -> cli::Result<End> {
        self.entries = None;
        if let Some(error) = self.failed.take() {
            return Err(error).unavailable(READING);
        }
        let status = self.child.wait().unavailable(READING)?;
        let said = self.said.take().map(JoinHandle::join);
        let end = said.and_then(Result::ok).unwrap_or_default();
        match status.code() {
            Some(code) if code != 0 && is_whole => Ok(end.failed()),
            None if is_whole => Err(Error::unavailable(READING, "journalctl was ended by a signal")),
            _ => Ok(end),
        }
    }
}

/// How it ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct End {
    /// What it complained of, each once.
    pub(crate) said: BTreeSet<String>,
    /// Whether it passed over entries that are damaged.
    pub(crate) is_damaged: bool,
    last: String,
    /// Why it gave up.
    pub(crate) failed: Option<String>,
}

impl End {
    /// Reads to the end of what it says: it would wait for us.
    fn of(said: impl BufRead) -> Self {
        let mut end = Self::default();
        for line in said.split(b'\n').map_while(Result::ok) {
            end.hear(&String::from_utf8_lossy(&line));
        }
        end
    }

    fn hear(&mut self, line: &str) {
        // As syslog has it, eight times the facility and the level: <28> is a warning, <31> for who debugs.
        let (number, text) =
            line.strip_prefix('<').and_then(|line| line.split_once('>')).unwrap_or(("", line));
        let is_serious = number.parse::<u8>().is_ok_and(|number| number % 8 <= 5) || text == line;
        self.is_damaged |= DAMAGED.iter().any(|sign| text.contains(sign));
        if is_serious && !text.is_empty() && !text.starts_with("Use SYSTEMD_LOG_LEVEL") {
            text.clone_into(&mut self.last);
            if self.said.len() < SAID {
                self.said.insert(text.to_owned());
            }
        }
    }

    /// It gave up: what it said last is why.
    fn failed(mut self) -> Self {
        self.said.remove(&self.last);
        let why = std::mem::take(&mut self.last);
        self.failed = Some(if why.is_empty() { "no reason given".to_owned() } else { why });
        self
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        // Who was waited for is gone, and this does nothing.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_for_who_debugs_is_no_complaint() {
        let said = "<31>Journal filter: none\n<28>a is truncated, ignoring file.\nInvalid field.\n<31>Entry item 4 is bad, skipping over it.\n";
        let end = End::of(said.as_bytes());
        assert!(end.is_damaged && !End::of(&b"<31>Root directory /var/log/journal added.\n"[..]).is_damaged);
        assert!(end.said.contains("Invalid field.") && end.said.len() == 2, "{end:?}");
    }

    #[test]
    fn why_it_failed_is_what_it_said_last() {
        let said = "<28>z is truncated, ignoring file.\n<27>Failed to iterate\n<31>Root directory removed.\n";
        let end = End::of(said.as_bytes()).failed();
        assert_eq!(end.failed.as_deref(), Some("Failed to iterate"));
        assert_eq!(end.said.len(), 1);
        assert_eq!(End::default().failed().failed.as_deref(), Some("no reason given"));
    }
}

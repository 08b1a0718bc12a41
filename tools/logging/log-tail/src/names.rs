//! Recognizes the names of rotated files.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

const COMPRESSION_EXTENSIONS: [&str; 6] = [".gz", ".zst", ".xz", ".bz2", ".zip", ".lz4"];
/// The number of digits from which a number in a name is a date. A shorter one may tell two logs apart.
const MIN_DATE_DIGITS: usize = 6;

/// The age of a log file. Older files sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Age {
    /// A file of a [`Scheme`], whose numbers may count up or down, with its modification time.
    Modified(i64),
    /// `app.log-20260131`, `0.log.20260131-120000.gz`, `app.2026-01-31.3.log`, with the numbers in the name.
    Dated(Vec<u64>),
    /// `app.log.2` is older than `app.log.1`, and `app.2.log` than `app.1.log`.
    Numbered(Reverse<u32>),
    /// `app.log`, the active file.
    Current,
}

pub(crate) fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Returns the name without the extension of a compression.
pub(crate) fn uncompressed(name: &str) -> &str {
    COMPRESSION_EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(name)
}

pub(crate) fn stem(name: &str) -> &str {
    name.rsplit_once('.').map_or(name, |(stem, _)| stem)
}

/// Returns each log of which `name` may be a rotated file: the name without a number or a date.
pub(crate) fn possible_logs(name: &str) -> Vec<(String, Age)> {
    let name = uncompressed(name);
    let bytes = name.as_bytes();
    let is_stamp_byte = |byte: &u8| byte.is_ascii_digit() || b"-_.:TZ".contains(byte);
    let splits_number = |index: usize| {
        index > 0 && bytes[index - 1].is_ascii_digit() && bytes.get(index).is_some_and(u8::is_ascii_digit)
    };
    let mut logs = Vec::new();

    // Every part `start..end` of the name that could be a number or a date, the stamp, is tried.
    for start in (0..bytes.len()).filter(|start| is_stamp_byte(&bytes[*start]) && !splits_number(*start)) {
        let longest = start + bytes[start..].iter().take(40).take_while(|byte| is_stamp_byte(byte)).count();
        for end in (start + 2..=longest).filter(|end| !splits_number(*end)) {
            let stamp = &name[start..end];
            let suffix = &name[end..];
            let digits = stamp.bytes().filter(u8::is_ascii_digit).count();
            // A rotation's number ends the name, or precedes its only extension. Eight digits are a date.
            let is_last = suffix.is_empty() || suffix.rfind('.') == Some(0);
            let age = match stamp.strip_prefix('.').map(str::parse) {
                Some(Ok(number)) if is_last && digits < 8 => Age::Numbered(Reverse(number)),
                _ if digits >= MIN_DATE_DIGITS => Age::Dated(
                    stamp.split(|c: char| !c.is_ascii_digit()).filter_map(|n| n.parse().ok()).collect(),
                ),
                _ => continue,
            };
            logs.push(([&name[..start], suffix].concat(), age));
        }
    }

    logs
}

/// A way of naming rotated files that their names alone do not prove, such as Log4j's `app-1.log` or logrotate's
/// `olddir`. It is learned from a file of the log that was found there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scheme {
    pub(crate) directory: PathBuf,
    /// The name, with `#` in place of the numbers that change.
    shape: String,
    /// The modification time of the file that was found. Older files are from before the first run.
    pub(crate) since_ns: i64,
}

impl Scheme {
    pub(crate) fn new(log: &Path, file: &Path, since_ns: i64) -> Self {
        let directory = file.parent().unwrap_or(file).to_owned();
        Self { directory, shape: shape(file_name(file), stem(file_name(log))), since_ns }
    }

    /// Returns the text that all its names start with.
    pub(crate) fn prefix(&self) -> &str {
        self.shape.split('#').next().unwrap_or_default()
    }

    pub(crate) fn matches(&self, log: &Path, name: &str) -> bool {
        self.shape == shape(name, stem(file_name(log)))
    }
}

/// Replaces the numbers after the log's own name. In a name that lacks it, only a date is replaced.
fn shape(name: &str, log_stem: &str) -> String {
    let name = uncompressed(name);
    match name.strip_prefix(log_stem) {
        Some(rest) => [log_stem, &without_numbers(rest)].concat(),
        None if name.bytes().filter(u8::is_ascii_digit).count() >= MIN_DATE_DIGITS => without_numbers(name),
        None => name.to_owned(),
    }
}

/// Replaces each number with `#`.
pub(crate) fn without_numbers(text: &str) -> String {
    let mut shape: Vec<char> = text.chars().map(|c| if c.is_ascii_digit() { '#' } else { c }).collect();
    shape.dedup_by(|a, b| *a == '#' && *b == '#');
    shape.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn age(name: &str, log: &str) -> Option<Age> {
        possible_logs(name).into_iter().find(|(candidate, _)| candidate == log).map(|(_, age)| age)
    }

    #[test]
    fn sorts_rotated_files_oldest_first() {
        for names in [
            ["app.log.10.gz", "app.log.2.xz", "app.log.1", "app.log.0"],
            ["app.10.log.zip", "app.3.log.gz", "app.2.log", "app.1.log"],
            ["app.log-20251231.bz2", "app.log-20260101.zst", "app.log-20260102", "app.log-20260201"],
            [
                "app.2026-01-30.11.log.gz",
                "app.2026-01-31.2.log.gz",
                "app.2026-01-31.10.log",
                "app.2026-02-01.0.log",
            ],
            [
                "app.log.20260101-000000.gz",
                "app.log.20260101-120000",
                "app.log.20260102-000000",
                "app.log.20260103-000000",
            ],
        ] {
            let ages = names.map(|name| age(name, "app.log").unwrap());
            assert!(ages.is_sorted_by(|a, b| a < b), "{names:?}");
        }
    }

    #[test]
    fn similar_names_are_not_rotated_files() {
        for name in [
            "app2.log",
            "app-2.log",
            "app.log.old",
            "app.log.1.tmp",
            "myapp.log",
            "app",
            "1.log",
            "app.log.gz",
        ] {
            assert_eq!(age(name, "app.log"), None, "{name}");
        }

        assert_eq!((age("1.log", "0.log"), age("app.log", "app.log.1")), (None, None));
    }

    #[test]
    fn a_scheme_covers_only_its_own_log() {
        let log = Path::new("/log/worker1.log");
        let scheme = Scheme::new(log, Path::new("/log/worker1-2.log"), 0);
        assert!(scheme.matches(log, "worker1-13.log.gz") && !scheme.matches(log, "worker2-2.log"));
    }
}

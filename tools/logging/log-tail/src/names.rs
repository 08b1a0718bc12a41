//! The names of logs: those that are asked for, and those a rotated file gets.

use std::cmp::Reverse;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// How old a file of a log is by its name: older ones come first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Age {
    /// `app.log-20260131`, `0.log.20260131-120000.gz`, `app.2026-01-31.log`.
    Dated(String),
    /// `app.log.2` is older than `app.log.1`.
    Counted(Reverse<u32>),
    /// `app.log`, which is written.
    Now,
}

impl Age {
    /// What a name says about a file of the log `log`; `None` if it is none of its files.
    pub(crate) fn of(name: &str, log: &str) -> Option<Self> {
        if name == log {
            return Some(Self::Now);
        }
        let name = [".gz", ".zst"].iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name);
        let same = name.bytes().zip(log.bytes()).take_while(|(one, other)| one == other).count();
        let (before, rest) = log.split_at_checked(same)?;
        let stamp = name.strip_prefix(before)?.strip_suffix(rest)?;
        let digits = stamp.bytes().filter(u8::is_ascii_digit).count();
        let is_stamp = stamp.bytes().all(|byte| byte.is_ascii_digit() || b"-_.:TZ".contains(&byte));
        match stamp.strip_prefix('.').map(str::parse) {
            Some(Ok(number)) if rest.is_empty() && digits < 8 => Some(Self::Counted(Reverse(number))),
            // Shorter numbers in the middle of a name are another program's: worker-1.log, worker-2.log.
            _ if is_stamp && digits >= 6 => Some(Self::Dated(stamp.to_owned())),
            _ => None,
        }
    }
}

/// The files a log has, oldest first.
pub(crate) fn files(log: &Path) -> io::Result<Vec<(Age, PathBuf)>> {
    let folder = log.parent().unwrap_or(Path::new("/"));
    let written = log.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if let Some(age) = name.to_str().and_then(|name| Age::of(name, written)) {
            files.push((age, folder.join(name)));
        }
    }
    files.sort();
    Ok(files)
}

/// The logs a pattern names, without those that are older files of others: `*` and `?` stand for parts
/// of a name, `**` for folders. What could not be looked at is told by `refused`.
pub(crate) fn find(pattern: &str, refused: &mut impl FnMut(&Path, &io::Error)) -> Vec<PathBuf> {
    let mut found = vec![PathBuf::from(if pattern.starts_with('/') { "/" } else { "." })];
    for part in pattern.split('/').filter(|part| !part.is_empty() && *part != ".") {
        let mut next = Vec::new();
        for place in found {
            if part == "**" {
                folders(place, &mut next, refused);
            } else if part.contains(['*', '?']) {
                let names = names(&place, refused).into_iter().filter(|name| fits(part, name));
                next.extend(names.map(|name| place.join(name)));
            } else {
                next.push(place.join(part));
            }
        }
        found = next;
    }
    let has_choice = pattern.contains(['*', '?']);
    found.retain(|path| !has_choice || path.is_file());
    // Those of /var/log/containers lead to /var/log/pods, and are rotated there.
    let whole =
        |path: PathBuf| fs::canonicalize(&path).or_else(|_| std::path::absolute(&path)).unwrap_or(path);
    let mut found: Vec<_> = found.into_iter().map(whole).collect();
    found.sort();
    found.dedup();
    found.iter().filter(|path| !found.iter().any(|log| is_older(path, log))).cloned().collect()
}

/// Whether `path` is the name of a rotated file of `log`.
pub(crate) fn is_older(path: &Path, log: &Path) -> bool {
    let names = || path.file_name()?.to_str().zip(log.file_name()?.to_str());
    path != log
        && path.parent() == log.parent()
        && names().is_some_and(|(name, log)| Age::of(name, log).is_some())
}

/// A folder and all below it; links are not followed.
fn folders(place: PathBuf, to: &mut Vec<PathBuf>, refused: &mut impl FnMut(&Path, &io::Error)) {
    for name in names(&place, refused) {
        let below = place.join(name);
        if fs::symlink_metadata(&below).is_ok_and(|about| about.is_dir()) {
            folders(below, to, refused);
        }
    }
    to.push(place);
}

fn names(place: &Path, refused: &mut impl FnMut(&Path, &io::Error)) -> Vec<String> {
    let entries = match fs::read_dir(place) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Vec::new();
        }
        Err(error) => {
            refused(place, &error);
            return Vec::new();
        }
    };
    entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// Whether a name fits a pattern of `*` and `?`.
fn fits(pattern: &str, name: &str) -> bool {
    let (pattern, name): (Vec<_>, Vec<_>) = (pattern.chars().collect(), name.chars().collect());
    let (mut at, mut place) = (0, 0);
    // Behind the last star, and where what it stands for ends.
    let mut star = None;
    while place < name.len() {
        match (pattern.get(at), star) {
            (Some('*'), _) => {
                at += 1;
                star = Some((at, place));
            }
            (Some(wanted), _) if *wanted == '?' || *wanted == name[place] => {
                (at, place) = (at + 1, place + 1);
            }
            (_, Some((behind, upto))) => {
                star = Some((behind, upto + 1));
                (at, place) = (behind, upto + 1);
            }
            _ => return false,
        }
    }
    pattern[at..].iter().all(|wanted| *wanted == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_older_files_of_a_log_come_oldest_first() {
        let mut names = [
            "app.log",
            "app.log.1",
            "app.log.10.gz",
            "app.log.2.gz",
            "app.log-20260102",
            "app.2026-01-01.log.gz",
        ];
        names.sort_by_key(|name| Age::of(name, "app.log"));
        assert_eq!(
            names,
            [
                "app.log-20260102",
                "app.2026-01-01.log.gz",
                "app.log.10.gz",
                "app.log.2.gz",
                "app.log.1",
                "app.log"
            ]
        );
        assert!(Age::of("0.log.20260101-000000.gz", "0.log") < Age::of("0.log.20260102-000000", "0.log"));
    }

    #[test]
    fn another_programs_log_is_no_older_file() {
        for other in [
            "app2.log",
            "app-2.log",
            "app.log.old",
            "app.log.1.tmp",
            "myapp.log",
            "app",
            "1.log",
            "app.log.gz",
        ] {
            assert_eq!(Age::of(other, "app.log"), None, "{other}");
        }
        assert_eq!(Age::of("1.log", "0.log"), None);
        assert_eq!(Age::of("app.log", "app.log.1"), None);
    }

    #[test]
    fn a_pattern_finds_logs_and_not_their_older_files() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| fs::canonicalize(folder.path()).unwrap().join(name);
        fs::create_dir_all(at("pods/a/web")).unwrap();
        for name in [
            "pods/a/web/0.log",
            "pods/a/web/0.log.20260101-000000",
            "pods/a/web/notes",
            "one.log",
            "one.log.1",
        ] {
            fs::write(at(name), "x\n").unwrap();
        }
        std::os::unix::fs::symlink(at("pods/a/web/0.log"), at("linked.log")).unwrap();
        let find = |pattern: &str| find(&at(pattern).display().to_string(), &mut |_, _| panic!("refused"));
        assert_eq!(find("pods/*/*/*.log*"), [at("pods/a/web/0.log")]);
        assert_eq!(find("**/?.log"), [at("pods/a/web/0.log")]);
        assert_eq!(find("*.log*"), [at("one.log"), at("pods/a/web/0.log")]);
        // What is named outright may come later.
        assert_eq!(find("later.log"), [at("later.log")]);
        assert!(find("nobody/*.log").is_empty());
    }

    #[test]
    fn many_stars_take_no_time() {
        assert!(!fits(&"*a".repeat(40), &"a".repeat(39)));
        assert!(fits("*a?c*", "xaabcabd") && fits("*", "") && !fits("?", ""));
    }
}

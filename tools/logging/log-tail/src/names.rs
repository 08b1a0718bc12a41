//! File names: expands the log patterns, and recognizes the names of rotated files.

use std::cmp::Reverse;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The age of a log file according to its name. Older files sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Age {
    /// `app.log-20260131`, `0.log.20260131-120000.gz`, `app.2026-01-31.log`.
    Dated(String),
    /// `app.log.2` is older than `app.log.1`.
    Numbered(Reverse<u32>),
    /// `app.log`, the active file.
    Current,
}

impl Age {
    /// Parses `name` as a file of the log named `log`. Returns `None` if the file does not belong to that
    /// log.
    pub(crate) fn from_name(name: &str, log: &str) -> Option<Self> {
        if name == log {
            return Some(Self::Current);
        }
        let name = [".gz", ".zst"].iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(name);
        let common_length = name.bytes().zip(log.bytes()).take_while(|(a, b)| a == b).count();
        let (prefix, suffix) = log.split_at_checked(common_length)?;
        let stamp = name.strip_prefix(prefix)?.strip_suffix(suffix)?;
        let digits = stamp.bytes().filter(u8::is_ascii_digit).count();
        let is_stamp = stamp.bytes().all(|byte| byte.is_ascii_digit() || b"-_.:TZ".contains(&byte));
        match stamp.strip_prefix('.').map(str::parse) {
            Some(Ok(number)) if suffix.is_empty() && digits < 8 => Some(Self::Numbered(Reverse(number))),
            // A shorter number within a name belongs to another log: worker-1.log, worker-2.log.
            _ if is_stamp && digits >= 6 => Some(Self::Dated(stamp.to_owned())),
            _ => None,
        }
    }
}

/// Lists the active and the rotated files of a log, oldest first.
pub(crate) fn list_files(log: &Path) -> io::Result<Vec<(Age, PathBuf)>> {
    let directory = log.parent().unwrap_or(Path::new("/"));
    let current_name = log.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        if let Some(age) = name.to_str().and_then(|name| Age::from_name(name, current_name)) {
            files.push((age, directory.join(name)));
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the logs that match a pattern, without the rotated files of other matches. `*` and `?` match
/// within a name, and `**` matches directories. Unreadable directories are passed to `on_error`.
pub(crate) fn find_logs(pattern: &str, on_error: &mut impl FnMut(&Path, &io::Error)) -> Vec<PathBuf> {
    let mut matching_paths = vec![PathBuf::from(if pattern.starts_with('/') { "/" } else { "." })];
    for component in pattern.split('/').filter(|component| !component.is_empty() && *component != ".") {
        let mut next_paths = Vec::new();
        for base in matching_paths {
            if component == "**" {
                collect_directories(base, &mut next_paths, on_error);
            } else if component.contains(['*', '?']) {
                let names =
                    entry_names(&base, on_error).into_iter().filter(|name| matches_glob(component, name));
                next_paths.extend(names.map(|name| base.join(name)));
            } else {
                next_paths.push(base.join(component));
            }
        }
        matching_paths = next_paths;
    }
    let has_wildcard = pattern.contains(['*', '?']);
    matching_paths.retain(|path| !has_wildcard || path.is_file());
    // Resolve symlinks: those in /var/log/containers point to /var/log/pods, where the rotation happens.
    let resolve =
        |path: PathBuf| fs::canonicalize(&path).or_else(|_| std::path::absolute(&path)).unwrap_or(path);
    let mut matching_paths: Vec<_> = matching_paths.into_iter().map(resolve).collect();
    matching_paths.sort();
    matching_paths.dedup();
    matching_paths
        .iter()
        .filter(|path| !matching_paths.iter().any(|log| is_rotated_file(path, log)))
        .cloned()
        .collect()
}

/// Whether `path` is the name of a rotated file of `log`.
pub(crate) fn is_rotated_file(path: &Path, log: &Path) -> bool {
    let names = || path.file_name()?.to_str().zip(log.file_name()?.to_str());
    path != log
        && path.parent() == log.parent()
        && names().is_some_and(|(name, log)| Age::from_name(name, log).is_some())
}

/// Appends a directory and all its subdirectories to `out`, without following symlinks.
fn collect_directories(
    directory: PathBuf,
    out: &mut Vec<PathBuf>,
    on_error: &mut impl FnMut(&Path, &io::Error),
) {
    for name in entry_names(&directory, on_error) {
        let child = directory.join(name);
        if fs::symlink_metadata(&child).is_ok_and(|metadata| metadata.is_dir()) {
            collect_directories(child, out, on_error);
        }
    }
    out.push(directory);
}

fn entry_names(directory: &Path, on_error: &mut impl FnMut(&Path, &io::Error)) -> Vec<String> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Vec::new();
        }
        Err(error) => {
            on_error(directory, &error);
            return Vec::new();
        }
    };
    entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect()
}

/// Whether a name matches a pattern with the wildcards `*` and `?`.
fn matches_glob(pattern: &str, name: &str) -> bool {
    let (pattern, name): (Vec<_>, Vec<_>) = (pattern.chars().collect(), name.chars().collect());
    let (mut pattern_pos, mut name_pos) = (0, 0);
    // The backtracking point: the pattern position after the last `*`, and the name position where its match
    // ends.
    let mut backtrack_point = None;
    while name_pos < name.len() {
        match (pattern.get(pattern_pos), backtrack_point) {
            (Some('*'), _) => {
                pattern_pos += 1;
                backtrack_point = Some((pattern_pos, name_pos));
            }
            (Some(expected), _) if *expected == '?' || *expected == name[name_pos] => {
                (pattern_pos, name_pos) = (pattern_pos + 1, name_pos + 1);
            }
            (_, Some((after_star, match_end))) => {
                backtrack_point = Some((after_star, match_end + 1));
                (pattern_pos, name_pos) = (after_star, match_end + 1);
            }
            _ => return false,
        }
    }
    pattern[pattern_pos..].iter().all(|c| *c == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_rotated_files_oldest_first() {
        let mut names = [
            "app.log",
            "app.log.1",
            "app.log.10.gz",
            "app.log.2.gz",
            "app.log-20260102",
            "app.2026-01-01.log.gz",
        ];
        names.sort_by_key(|name| Age::from_name(name, "app.log"));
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
        assert!(
            Age::from_name("0.log.20260101-000000.gz", "0.log")
                < Age::from_name("0.log.20260102-000000", "0.log")
        );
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
            assert_eq!(Age::from_name(name, "app.log"), None, "{name}");
        }
        assert_eq!(Age::from_name("1.log", "0.log"), None);
        assert_eq!(Age::from_name("app.log", "app.log.1"), None);
    }

    #[test]
    fn pattern_matches_logs_but_not_their_rotated_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| fs::canonicalize(dir.path()).unwrap().join(name);
        fs::create_dir_all(path("pods/a/web")).unwrap();
        for name in [
            "pods/a/web/0.log",
            "pods/a/web/0.log.20260101-000000",
            "pods/a/web/notes",
            "one.log",
            "one.log.1",
        ] {
            fs::write(path(name), "x\n").unwrap();
        }
        std::os::unix::fs::symlink(path("pods/a/web/0.log"), path("linked.log")).unwrap();
        let find =
            |pattern: &str| find_logs(&path(pattern).display().to_string(), &mut |_, _| panic!("refused"));
        assert_eq!(find("pods/*/*/*.log*"), [path("pods/a/web/0.log")]);
        assert_eq!(find("**/?.log"), [path("pods/a/web/0.log")]);
        assert_eq!(find("*.log*"), [path("one.log"), path("pods/a/web/0.log")]);
        // A path without wildcards is returned even if it does not exist yet.
        assert_eq!(find("later.log"), [path("later.log")]);
        assert!(find("nobody/*.log").is_empty());
    }

    #[test]
    fn many_wildcards_cause_no_exponential_backtracking() {
        assert!(!matches_glob(&"*a".repeat(40), &"a".repeat(39)));
        assert!(matches_glob("*a?c*", "xaabcabd") && matches_glob("*", "") && !matches_glob("?", ""));
    }
}

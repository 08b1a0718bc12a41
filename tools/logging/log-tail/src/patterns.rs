//! Expands the log patterns.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use values::wildcard;

use crate::names;

/// The patterns of the logs to read, and of those to leave out.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Selection {
    /// Log files or patterns, such as '/var/log/pods/*/*/*.log'
    #[arg(value_name = "LOG", required = true)]
    pub(crate) logs: Vec<String>,
    /// Leave out the logs whose name, or with a slash whose path, matches; can be repeated
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Also look for rotated files in this folder, which may be relative to the log's; can be repeated
    #[arg(long = "rotated-dir", value_name = "DIR")]
    pub(crate) rotated_dirs: Vec<PathBuf>,
}

impl Selection {
    /// Returns the logs that a pattern finds, without the rotated files of other matches. Wildcards match
    /// within a name, and `**` matches directories. Unreadable directories and matches are passed to `on_error`.
    /// `on_visit` gets each directory before it is read, with the pattern of the names that matter in it.
    pub(crate) fn find_logs(
        &self,
        pattern: &str,
        on_visit: &mut impl FnMut(&Path, &str),
        on_error: &mut impl FnMut(&Path, &io::Error),
    ) -> Vec<PathBuf> {
        let has_wildcard = wildcard::is_pattern(pattern);
        let paths: BTreeSet<_> = expand(pattern, on_visit, on_error)
            .into_iter()
            .filter(|path| !self.excludes(path) && (is_readable_match(path, on_error) || !has_wildcard))
            .map(resolve)
            .filter(|path| !self.excludes(path))
            .collect();
        let is_rotated = |path: &Path| {
            let logs = names::possible_logs(names::file_name(path));
            logs.iter().any(|(log, _)| paths.contains(&path.with_file_name(log)))
        };
        paths.iter().filter(|path| !is_rotated(path)).cloned().collect()
    }

    /// Whether `--exclude` matches the path. A relative pattern matches the path's end.
    pub(crate) fn excludes(&self, path: &Path) -> bool {
        self.exclude.iter().any(|pattern| {
            let start = if pattern.starts_with('/') { None } else { Some("**") };
            let pattern: Vec<_> = start.into_iter().chain(components(pattern)).collect();
            let path = std::path::absolute(path).unwrap_or_default();
            matches_path(&pattern, &components(&path.to_string_lossy()).collect::<Vec<_>>())
        })
    }
}

/// Whether a match is a regular file. Directories, and names that do not exist, are left out silently.
fn is_readable_match(path: &Path, on_error: &mut impl FnMut(&Path, &io::Error)) -> bool {
    let error = match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => return false,
        Ok(metadata) if !metadata.is_file() => io::Error::new(ErrorKind::Unsupported, "not a regular file"),
        Ok(_) if path.to_str().is_none() => io::Error::other("its name is not UTF-8"),
        Ok(_) => return true,
        Err(error) if error.kind() == ErrorKind::NotFound && path.is_symlink() => {
            io::Error::other("it links to a file that does not exist")
        }
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return false,
        Err(error) => error,
    };
    on_error(path, &error);
    false
}

/// Resolves symlinks: those in /var/log/containers point to /var/log/pods, where the rotation happens.
pub(crate) fn resolve(path: PathBuf) -> PathBuf {
    let in_directory = || Some(fs::canonicalize(path.parent()?).ok()?.join(path.file_name()?));
    fs::canonicalize(&path)
        .ok()
        .or_else(in_directory)
        .or_else(|| std::path::absolute(&path).ok())
        .unwrap_or(path)
}

fn components(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|component| !component.is_empty() && *component != ".")
}

fn expand(
    pattern: &str,
    on_visit: &mut impl FnMut(&Path, &str),
    on_error: &mut impl FnMut(&Path, &io::Error),
) -> Vec<PathBuf> {
    let mut paths = vec![PathBuf::from(if pattern.starts_with('/') { "/" } else { "." })];
    for component in components(pattern) {
        let mut next_paths = Vec::new();
        for base in paths {
            on_visit(&base, component);
            if component == "**" {
                collect_directories(base, &mut next_paths, on_visit, on_error);
            } else if wildcard::is_pattern(component) {
                let names = entry_names(&base, on_error)
                    .into_iter()
                    .filter(|name| wildcard::matches(component, &name.to_string_lossy()));
                next_paths.extend(names.map(|name| base.join(name)));
            } else {
                next_paths.push(base.join(component));
            }
        }

        paths = next_paths;
    }

    paths
}

fn matches_path(pattern: &[&str], path: &[&str]) -> bool {
    match (pattern, path) {
        ([], _) => path.is_empty(),
        (["**", rest @ ..], _) => (0..=path.len()).any(|skipped| matches_path(rest, &path[skipped..])),
        ([first, rest @ ..], [name, names @ ..]) => {
            wildcard::matches(first, name) && matches_path(rest, names)
        }
        (_, []) => false,
    }
}

/// Appends a directory and all its subdirectories to `out`, without following symlinks.
fn collect_directories(
    directory: PathBuf,
    out: &mut Vec<PathBuf>,
    on_visit: &mut impl FnMut(&Path, &str),
    on_error: &mut impl FnMut(&Path, &io::Error),
) {
    for name in entry_names(&directory, on_error) {
        let child = directory.join(name);
        if fs::symlink_metadata(&child).is_ok_and(|metadata| metadata.is_dir()) {
            on_visit(&child, "*");
            collect_directories(child, out, on_visit, on_error);
        }
    }
    out.push(directory);
}

/// Lists a directory. One that does not exist is empty.
pub(crate) fn entry_names(directory: &Path, on_error: &mut impl FnMut(&Path, &io::Error)) -> Vec<OsString> {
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
    entries.flatten().map(|entry| entry.file_name()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excluding(patterns: &[&str]) -> Selection {
        let exclude = patterns.iter().map(|pattern| (*pattern).to_owned()).collect();
        Selection { logs: Vec::new(), exclude, rotated_dirs: Vec::new() }
    }

    #[test]
    fn excludes_by_name_or_by_path() {
        let path = Path::new("/var/log/pods/kube-system_dns_7/main/0.log");
        for pattern in ["*.log", "main/*", "kube-system_*/**", "/var/log/pods/kube-system_*/*/*.log"] {
            assert!(excluding(&[pattern]).excludes(path), "{pattern}");
        }
        assert!(!excluding(&["main", "/pods/**", "shop_*/**", "*.gz"]).excludes(path));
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
            "pods/a/7.txt",
            "pods/a/[x].txt",
        ] {
            fs::write(path(name), "x\n").unwrap();
        }

        std::os::unix::fs::symlink(path("pods/a/web/0.log"), path("linked.log")).unwrap();
        let find = |pattern: &str| {
            excluding(&[]).find_logs(&path(pattern).display().to_string(), &mut |_, _| (), &mut |_, _| {
                panic!("refused")
            })
        };
        assert_eq!(find("pods/*/*/*.log*"), [path("pods/a/web/0.log")]);
        assert_eq!(find("**/?.log"), [path("pods/a/web/0.log")]);

        assert_eq!(find("*.log*"), [path("one.log"), path("pods/a/web/0.log")]);
        assert_eq!(find("pods/a/[0-9].txt"), [path("pods/a/7.txt")]);
        assert_eq!(find("pods/a/[x].txt"), [path("pods/a/[x].txt")]);

        // A path without wildcards is returned even if it does not exist yet.
        assert_eq!(find("later.log"), [path("later.log")]);
        assert!(find("nobody/*.log").is_empty());
    }
}

//! Lists the files of a feed and computes their combined checksum.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cli::{Context, Result};

#[derive(Clone, Debug)]
pub(crate) struct FeedFile {
    pub(crate) path: PathBuf,
    /// Path relative to the feed's directory.
    pub(crate) name: String,
}

/// Lists the files of a feed, sorted by name. Directories are searched for files that `filter` accepts. A
/// file named directly is always included.
pub(crate) fn list_files(paths: &[PathBuf], filter: impl Fn(&str) -> bool) -> Result<Vec<FeedFile>> {
    let mut feed_files = Vec::new();
    for path in paths {
        let context = || format!("reading {}", path.display());
        if fs::metadata(path).context(context())?.is_dir() {
            walk(path, "", &filter, &mut feed_files).context(context())?;
        } else {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            feed_files.push(FeedFile { path: path.clone(), name });
        }
    }

    feed_files.sort_by(|a, b| (&a.name, &a.path).cmp(&(&b.name, &b.path)));
    Ok(feed_files)
}

/// Collects matching files recursively. Symbolic links to directories are not followed, to avoid cycles.
fn walk(
    dir: &Path,
    prefix: &str,
    filter: &impl Fn(&str) -> bool,
    feed_files: &mut Vec<FeedFile>,
) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let file_name = entry.file_name().to_string_lossy().into_owned();
        if file_name.starts_with('.') {
            continue;
        }
        let name = format!("{prefix}{file_name}");
        if entry.file_type()?.is_dir() {
            walk(&entry.path(), &format!("{name}/"), filter, feed_files)?;
        } else if filter(&name) {
            feed_files.push(FeedFile { path: entry.path(), name });
        }
    }

    Ok(())
}

/// Returns the checksum of a single file, or for several files the checksum of their `sha256sum` listing.
pub(crate) fn checksum<'a>(files: impl ExactSizeIterator<Item = (&'a str, &'a str)>) -> String {
    let is_single = files.len() == 1;
    let mut checksum_listing = String::new();
    for (name, sha256) in files {
        if is_single {
            return sha256.to_owned();
        }
        checksum_listing.push_str(&format!("{sha256}  {name}\n"));
    }
    files::sha256_hex(checksum_listing.as_bytes())
}

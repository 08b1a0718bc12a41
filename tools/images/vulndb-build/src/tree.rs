//! The files of a feed, and one checksum of them all.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cli::{Context, Result};

/// A file of a feed.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) path: PathBuf,
    /// Its path within the feed.
    pub(crate) name: String,
}

/// The files of a feed by name. Folders are searched for files that fit; one
/// that was named itself is taken as it is.
pub(crate) fn members(paths: &[PathBuf], fits: impl Fn(&str) -> bool) -> Result<Vec<Member>> {
    let mut members = Vec::new();
    for path in paths {
        let doing = || format!("reading {}", path.display());
        if fs::metadata(path).context(doing())?.is_dir() {
            walk(path, "", &fits, &mut members).context(doing())?;
        } else {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            members.push(Member { path: path.clone(), name });
        }
    }
    members.sort_by(|a, b| (&a.name, &a.path).cmp(&(&b.name, &b.path)));
    Ok(members)
}

/// Links are followed to files, not to folders, which could lead back here.
fn walk(
    folder: &Path,
    below: &str,
    fits: &impl Fn(&str) -> bool,
    members: &mut Vec<Member>,
) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let file_name = entry.file_name().to_string_lossy().into_owned();
        if file_name.starts_with('.') {
            continue;
        }
        let name = format!("{below}{file_name}");
        if entry.file_type()?.is_dir() {
            walk(&entry.path(), &format!("{name}/"), fits, members)?;
        } else if fits(&name) {
            members.push(Member { path: entry.path(), name });
        }
    }
    Ok(())
}

/// The checksum of a single file, or that of the list `sha256sum` makes of several.
pub(crate) fn checksum<'a>(files: impl ExactSizeIterator<Item = (&'a str, &'a str)>) -> String {
    let alone = files.len() == 1;
    let mut list = String::new();
    for (name, sha256) in files {
        if alone {
            return sha256.to_owned();
        }
        list.push_str(&format!("{sha256}  {name}\n"));
    }
    files::sha256_hex(list.as_bytes())
}

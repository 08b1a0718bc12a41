//! Moves damaged files out of the way, and keeps them for a person to inspect.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use crate::{PathContext, Result};

const SUFFIX: &str = ".damaged";
const RETENTION: Duration = Duration::from_hours(7 * 24);

/// Renames a file to `NAME.damaged`, which it returns.
///
/// # Errors
/// Fails if the file cannot be renamed.
pub fn quarantine(path: &Path) -> Result<PathBuf> {
    let mut new_path = path.as_os_str().to_owned();
    new_path.push(SUFFIX);
    fs::rename(path, &new_path).with_path(path)?;
    Ok(new_path.into())
}

/// Returns the former name of a file that [`quarantine`] renamed more than a week ago.
pub fn expired_quarantine(entry: &fs::DirEntry) -> Option<String> {
    let name = entry.file_name().to_str()?.strip_suffix(SUFFIX)?.to_owned();
    let renamed_at = UNIX_EPOCH + Duration::from_secs(entry.metadata().ok()?.ctime().try_into().ok()?);
    if renamed_at.elapsed().ok()? > RETENTION { Some(name) } else { None }
}

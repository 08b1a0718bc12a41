//! Replacing and removing files so that a crash leaves the old or the new one.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::{AtomicFile, PathContext, Result};

/// The permission bits and owner of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attributes {
    /// The Unix permission bits, such as `0o644`.
    pub mode: u32,
    /// The user and group ID; `None` leaves the system's default.
    pub owner: Option<(u32, u32)>,
}

impl Attributes {
    /// Creates attributes with these permission bits and the default owner.
    pub fn mode(mode: u32) -> Self {
        Self { mode, owner: None }
    }

    /// Reads the attributes of an existing file.
    ///
    /// # Errors
    /// Fails if the file's metadata cannot be read.
    pub fn from_path(path: &Path) -> Result<Self> {
        use std::os::unix::fs::MetadataExt;
        let metadata = fs::metadata(path).with_path(path)?;
        Ok(Self { mode: metadata.mode() & 0o7777, owner: Some((metadata.uid(), metadata.gid())) })
    }
}

/// The kind of crash that a write must survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// A power loss: the file and its directory are synced.
    PowerLoss,
    /// A killed process: the file is renamed but not synced. Suits state that a reboot invalidates anyway.
    ProcessCrash,
}

/// Atomically replaces a file, so that the write survives a power loss.
///
/// # Errors
/// Fails on any I/O error; the old file is then untouched.
pub fn replace(path: &Path, content: &[u8], attributes: &Attributes) -> Result<()> {
    replace_with(path, content, attributes, Durability::PowerLoss)
}

/// Atomically replaces a file, with the given durability.
///
/// # Errors
/// Fails on any I/O error; the old file is then untouched.
pub fn replace_with(
    path: &Path,
    content: &[u8],
    attributes: &Attributes,
    durability: Durability,
) -> Result<()> {
    if is_special_file(path) {
        return OpenOptions::new()
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(content))
            .with_path(path);
    }

    let mut file = AtomicFile::create_at(temp_path(path), path, attributes)?;
    file.write_all(content).with_path(path)?;
    file.commit_with(durability)
}

/// Whether the path is a device or pipe, such as `/dev/stdout`, which must be written to and never replaced.
fn is_special_file(path: &Path) -> bool {
    let is_special = |kind: fs::FileType| !kind.is_file() && !kind.is_dir() && !kind.is_symlink();
    path.starts_with("/dev") && !path.starts_with("/dev/shm")
        || fs::symlink_metadata(path).is_ok_and(|metadata| is_special(metadata.file_type()))
}

/// Atomically replaces `path` with a symbolic link to `target`, so that the link survives a power loss.
///
/// # Errors
/// Fails on any I/O error; the old file or link is then untouched.
pub fn replace_link(path: &Path, target: &Path) -> Result<()> {
    let temporary_path = temp_path(path);
    let write_result = symlink(target, &temporary_path)
        .with_path(&temporary_path)
        .and_then(|()| fs::rename(&temporary_path, path).with_path(path))
        .and_then(|()| sync_directory(path));
    if write_result.is_err() {
        let _ = fs::remove_file(&temporary_path);
    }
    write_result
}

/// Removes a file and syncs its directory. A missing file is not an error.
///
/// # Errors
/// Fails on any other I/O error.
pub fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        removed => removed.with_path(path).and_then(|()| sync_directory(path)),
    }
}

/// Syncs the directory that holds `path`, which makes a rename or removal durable.
///
/// # Errors
/// Fails if the directory cannot be opened or synced.
pub fn sync_directory(path: &Path) -> Result<()> {
    let directory = parent_dir(path);
    File::open(&directory).and_then(|d| d.sync_all()).with_path(&directory)
}

/// Returns a unique temporary name in the same directory, which globs such as `*.cfg` do not match. The
/// process ID alone is not unique: in a container every run may have the same one.
pub(crate) fn temp_path(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let random_suffix = getrandom::u64().unwrap_or_default();
    parent_dir(path).join(format!(".{name}.{}-{random_suffix:x}.tmp", std::process::id()))
}

pub(crate) fn parent_dir(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent.to_owned(),
        _ => PathBuf::from("."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replace_sets_content_and_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        replace(&path, b"one", &Attributes::mode(0o600)).unwrap();
        replace(&path, b"two", &Attributes::mode(0o640)).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(Attributes::from_path(&path).unwrap().mode, 0o640);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file stays");
    }

    #[test]
    fn writes_to_a_device_without_replacing_it() {
        replace(Path::new("/dev/null"), b"one", &Attributes::mode(0o600)).unwrap();
        assert!(!fs::metadata("/dev/null").unwrap().is_file());
    }

    #[test]
    fn replaces_a_file_with_a_link_and_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        replace(&path, b"one", &Attributes::mode(0o600)).unwrap();
        replace_link(&path, Path::new("/dev/null")).unwrap();
        assert_eq!(fs::read_link(&path).unwrap(), Path::new("/dev/null"));
        replace(&path, b"two", &Attributes::mode(0o600)).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two", "the link is replaced, not its target");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "no temporary file stays");
    }

    #[test]
    fn failed_write_keeps_the_old_file_and_leaves_no_temp_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("d");
        fs::create_dir(&path).unwrap();
        fs::write(path.join("inside"), "x").unwrap();
        assert!(replace(&path, b"file", &Attributes::mode(0o600)).is_err());
        assert!(path.join("inside").exists());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn stale_temp_files_with_the_same_pid_do_not_collide() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        for count in 0..1000 {
            fs::write(dir.path().join(format!(".f.{}-{count}.tmp", std::process::id())), "half").unwrap();
        }
        replace(&path, b"whole", &Attributes::mode(0o600)).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"whole");
    }

    #[test]
    fn full_disk_is_retryable() {
        use fault::{Fault, FaultKind};
        let no_space = std::io::Error::from_raw_os_error(nix::libc::ENOSPC);
        assert_eq!(
            Err::<(), _>(no_space).with_path(Path::new("f")).unwrap_err().kind(),
            FaultKind::Unavailable
        );
    }
}

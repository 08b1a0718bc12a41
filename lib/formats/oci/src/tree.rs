//! Walks a root file system directory as if it were a layer.

use std::fs::{self, OpenOptions};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::sys::statfs::{self, FsType};

use crate::entry::{Entry, EntryContent, EntryKind, Limits};
use crate::outline::OutlineBuilder;
use crate::walk::too_large;
use crate::{Error, LayerOutline, Result};

/// Kernel pseudo file systems (proc, sysfs, cgroup), whose content is not walked.
const PSEUDO_FILESYSTEMS: [FsType; 4] =
    [statfs::PROC_SUPER_MAGIC, FsType(0x6265_6572), statfs::CGROUP_SUPER_MAGIC, statfs::CGROUP2_SUPER_MAGIC];

/// Visits every entry of a directory tree in sorted order, without following links. `on_denied` gets
/// each path below the root that may not be read, and decides whether the walk continues.
pub(crate) fn walk_tree(
    root: &Path,
    limits: &Limits,
    mut on_denied: impl FnMut(&Path, Error) -> Result<()>,
    mut visit: impl FnMut(&Entry<'_>, &mut EntryContent<'_>) -> Result<()>,
) -> Result<LayerOutline> {
    let mut builder = OutlineBuilder::new(limits);
    let mut pending_paths = vec![root.to_owned()];
    while let Some(host_path) = pending_paths.pop() {
        let metadata = match fs::symlink_metadata(&host_path) {
            // Files may disappear during the walk on a running system.
            Err(error) if error.kind() == ErrorKind::NotFound && host_path != root => continue,
            metadata => metadata.map_err(Error::io(&host_path)),
        };

        let relative_path = host_path.strip_prefix(root).unwrap_or(&host_path);
        let mut skip_if_denied = |error: Error| {
            if is_denied(&error) && host_path != root { on_denied(relative_path, error) } else { Err(error) }
        };
        let metadata = match metadata {
            Ok(metadata) => metadata,
            Err(error) => {
                skip_if_denied(error)?;
                continue;
            }
        };

        let path = relative_path.as_os_str().as_bytes();
        if path.len() > limits.max_path_bytes
            || path.split(|&byte| byte == b'/').count() > limits.max_path_depth
        {
            return Err(too_large(
                "a path",
                format!("{} bytes or {} names", limits.max_path_bytes, limits.max_path_depth),
            ));
        }

        let target;
        let kind = if metadata.is_dir() {
            match list_directory(&host_path, pending_paths.len() as u64, limits) {
                Ok(paths) => pending_paths.extend(paths),
                Err(error) => skip_if_denied(error)?,
            }
            EntryKind::Directory
        } else if metadata.is_symlink() {
            target = fs::read_link(&host_path).map_err(Error::io(&host_path))?;
            EntryKind::Symlink { target: target.as_os_str().as_bytes() }
        } else if metadata.is_file() {
            EntryKind::File { size: metadata.len(), mode: metadata.mode() & 0o7777 }
        } else {
            EntryKind::Special
        };

        let entry = Entry {
            path,
            kind,
            mode: metadata.mode() & 0o7777,
            owner: (metadata.uid(), metadata.gid()),
            capabilities: &[],
        };
        builder.add(&entry)?;
        let mut file = LazyFile { path: &host_path, file: (!metadata.is_file()).then(empty_reader) };
        visit(&entry, &mut EntryContent { inner: &mut file }).or_else(skip_if_denied)?;
    }

    Ok(builder.finish())
}

fn is_denied(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied)
}

/// Lists a directory in reverse order. `pending_count` entries are already queued and count toward the limit.
fn list_directory(directory: &Path, pending_count: u64, limits: &Limits) -> Result<Vec<PathBuf>> {
    let is_pseudo_filesystem =
        statfs::statfs(directory).is_ok_and(|stats| PSEUDO_FILESYSTEMS.contains(&stats.filesystem_type()));
    if is_pseudo_filesystem {
        return Ok(Vec::new());
    }

    let mut paths = Vec::new();
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(paths),
        entries => entries.map_err(Error::io(directory))?,
    };
    for entry in entries {
        paths.push(entry.map_err(Error::io(directory))?.path());
        if pending_count + paths.len() as u64 > limits.max_entries {
            return Err(too_large("a tree", format!("{} entries", limits.max_entries)));
        }
    }

    paths.sort_unstable_by(|a, b| b.cmp(a));
    Ok(paths)
}

/// A file that is opened on the first read.
struct LazyFile<'a> {
    path: &'a Path,
    file: Option<Box<dyn BufRead>>,
}

fn empty_reader() -> Box<dyn BufRead> {
    Box::new(io::empty())
}

impl LazyFile<'_> {
    fn open(&mut self) -> io::Result<&mut Box<dyn BufRead>> {
        let file: Box<dyn BufRead> = if let Some(file) = self.file.take() {
            file
        } else {
            // The file may have been removed, or replaced with a link or FIFO, since it was listed.
            let flags = nix::libc::O_NOFOLLOW | nix::libc::O_NONBLOCK;
            match OpenOptions::new().read(true).custom_flags(flags).open(self.path) {
                Ok(file) => Box::new(BufReader::with_capacity(64 << 10, file)),
                Err(error) if error.kind() == ErrorKind::NotFound => empty_reader(),
                Err(error) => return Err(Error::io(self.path)(error).into()),
            }
        };
        Ok(self.file.insert(file))
    }
}

impl BufRead for LazyFile<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.open()?.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        if let Some(file) = &mut self.file {
            file.consume(amount);
        }
    }
}

impl Read for LazyFile<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.open()?.read(buffer)
    }
}

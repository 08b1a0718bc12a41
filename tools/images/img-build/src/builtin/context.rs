//! The build context as a file system, without the paths that its ignore file excludes.

use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use app_files::dockerfile::Ignore;
use cli::Context;

use super::tree::{File, Files, Kind, Node};

/// Above the size of the largest attribute `security.capability`, that of version 3 (capabilities(7)).
const MAX_CAPABILITY_BYTES: usize = 64;

pub(super) struct BuildContext {
    pub(super) root: PathBuf,
    pub(super) ignore: Ignore,
}

impl BuildContext {
    fn host_path(&self, path: &Path) -> PathBuf {
        self.root.join(path.trim_prefix("/"))
    }

    /// Whether an excluded directory contains something that is included again.
    fn has_included_content(&self, directory: &Path) -> cli::Result<bool> {
        if self.ignore.may_include_below(&directory.to_string_lossy()) {
            for name in self.list(directory)? {
                if self.get(&directory.join(name))?.is_some() {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}

impl Files for BuildContext {
    fn get(&self, path: &Path) -> cli::Result<Option<Node>> {
        let host_path = self.host_path(path);
        let context = format!("reading {}", host_path.display());
        let metadata = match fs::symlink_metadata(&host_path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            metadata => metadata.context(&context)?,
        };

        if self.ignore.excludes(&path.to_string_lossy()) {
            let is_parent = metadata.is_dir() && self.has_included_content(path)?;
            return Ok(if is_parent { Some(Node::directory((0, 0))) } else { None });
        }

        let kind = if metadata.is_dir() {
            Kind::Directory
        } else if metadata.is_symlink() {
            Kind::Symlink(fs::read_link(&host_path).context(&context)?)
        } else if metadata.is_file() {
            let mut buffer = [0; MAX_CAPABILITY_BYTES];
            let length =
                rustix::fs::lgetxattr(&host_path, "security.capability", &mut buffer[..]).unwrap_or(0);
            let capabilities = buffer[..length].to_owned();
            Kind::File(File { layer: None, path: host_path, size: metadata.len(), capabilities })
        } else {
            Kind::Special
        };

        // buildah drops setuid and setgid.
        Ok(Some(Node { kind, mode: metadata.mode() & 0o1777, owner: (0, 0) }))
    }

    fn list(&self, directory: &Path) -> cli::Result<Vec<OsString>> {
        let host_path = self.host_path(directory);
        let names = fs::read_dir(&host_path)
            .and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
        let mut names: Vec<_> = names.context(format!("reading {}", host_path.display()))?;
        names.sort();
        Ok(names)
    }
}

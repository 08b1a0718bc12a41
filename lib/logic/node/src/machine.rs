//! Read access to the running host or an image tree.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use conf::os_release::OsRelease;
use file_transaction::DesiredEntry;
use files::Attributes;

use crate::Result;

const MAX_FILE_BYTES: u64 = 16 << 20;
pub(crate) const ADMIN_UNIT_DIR: &str = "/etc/systemd/system";
/// Directories of systemd units, in order of precedence.
pub(crate) const UNIT_DIRECTORIES: [&str; 4] =
    [ADMIN_UNIT_DIR, "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"];

/// The running host or an image tree, whose files can be read.
#[derive(Clone, Debug)]
pub struct Machine {
    root: PathBuf,
    is_running: bool,
}

impl Machine {
    /// Returns the host that this process runs on.
    pub fn running() -> Self {
        Self { root: PathBuf::from("/"), is_running: true }
    }

    /// Returns the image tree at `root`. Only its files can be inspected.
    pub fn tree(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into(), is_running: false }
    }

    /// Returns whether this is the running host rather than an image tree.
    pub fn is_running(&self) -> bool {
        self.is_running
    }

    /// Returns whether this is a running container, which shares its host's kernel.
    pub fn is_container(&self) -> bool {
        let markers = ["/run/systemd/container", "/run/.containerenv", "/.dockerenv"];
        self.is_running && markers.iter().any(|marker| self.exists(marker))
    }

    /// Returns whether kubeadm has joined the machine to a cluster.
    pub fn has_joined(&self) -> bool {
        self.exists("/etc/kubernetes/kubelet.conf")
    }

    /// Returns the release of the running kernel; `None` for a tree.
    pub(crate) fn kernel_release(&self) -> Option<String> {
        self.read_live("/proc/sys/kernel/osrelease").map(|text| text.trim().to_owned())
    }

    /// Reads a file in /proc, /sys or /run; `None` for a tree, or if the file is missing.
    pub(crate) fn read_live(&self, path: &str) -> Option<String> {
        if self.is_running { fs::read_to_string(path).ok() } else { None }
    }

    /// Returns whether a path in /proc, /sys or /run exists; always false for a tree.
    pub(crate) fn exists_live(&self, path: &str) -> bool {
        self.is_running && Path::new(path).exists()
    }

    /// Reads the os-release file.
    pub fn os_release(&self) -> Result<OsRelease> {
        let os_release_text = match self.read_text("/etc/os-release")? {
            Some(os_release_text) => os_release_text,
            None => self.read_text("/usr/lib/os-release")?.unwrap_or_default(),
        };
        Ok(OsRelease::parse(&os_release_text))
    }

    /// Resolves a path within the machine's root, following links; `None` if the links form a loop.
    pub fn resolve(&self, path: &str) -> Option<PathBuf> {
        files::resolve_in_root(&self.root, Path::new(path)).ok()
    }

    /// Reads a file; `None` if the path is missing or is not a regular file.
    pub fn read_bytes(&self, path: &str) -> Result<Option<Vec<u8>>> {
        let resolved_path = files::resolve_in_root(&self.root, Path::new(path))?;
        match fs::metadata(&resolved_path) {
            Ok(metadata) if metadata.is_file() => Ok(Some(files::read(&resolved_path, MAX_FILE_BYTES)?)),
            Ok(_) => Ok(None),
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
            Err(source) => Err(files::Error::Io { path: resolved_path, source }.into()),
        }
    }

    /// Reads a file as text, with U+FFFD in place of invalid UTF-8.
    pub fn read_text(&self, path: &str) -> Result<Option<String>> {
        Ok(self.read_bytes(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Returns whether a path exists, following links.
    pub fn exists(&self, path: &str) -> bool {
        self.resolve(path).is_some_and(|resolved| resolved.exists())
    }

    /// Returns the target of a symbolic link; `None` if the path is not a link. In a tree, a file that
    /// contains only a path also counts, because links are stored that way where they are unsupported, such
    /// as in a Windows archive.
    pub fn read_link(&self, path: &str) -> Option<PathBuf> {
        let resolved_path = files::resolve_in_root_no_follow(&self.root, Path::new(path)).ok()?;
        let read_flattened_link = || {
            let link_target = files::read(&resolved_path, 4096)
                .ok()
                .and_then(|link_target| String::from_utf8(link_target).ok())?;
            let is_path = link_target.starts_with(['/', '.'])
                && !link_target.contains(['\n', '\0'])
                && link_target.contains('/');
            if is_path { Some(link_target.into()) } else { None }
        };
        fs::read_link(&resolved_path)
            .ok()
            .or_else(|| if self.is_running() { None } else { read_flattened_link() })
    }

    /// Returns the sorted names in a directory; empty if the directory is missing.
    pub fn list_directory(&self, directory: &str) -> Vec<String> {
        let entries = self.resolve(directory).and_then(|resolved| fs::read_dir(resolved).ok());
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let mut names: Vec<String> = names.filter_map(|name| name.into_string().ok()).collect();
        names.sort_unstable();
        names
    }

    /// Returns the sorted names in a directory that have the given extension.
    pub fn list_with_extension(&self, directory: &str, extension: &str) -> Vec<String> {
        let mut names = self.list_directory(directory);
        names.retain(|name| Path::new(name).extension().is_some_and(|actual| actual == extension));
        names
    }

    /// Returns the path of the unit file with the highest precedence.
    pub(crate) fn unit_path(&self, name: &str) -> Option<String> {
        UNIT_DIRECTORIES.iter().map(|directory| format!("{directory}/{name}")).find(|path| self.exists(path))
    }

    /// Returns whether a unit is enabled and not masked.
    pub(crate) fn is_enabled(&self, unit: &str) -> bool {
        let mut dependency_dirs = self
            .list_with_extension(ADMIN_UNIT_DIR, "wants")
            .into_iter()
            .chain(self.list_with_extension(ADMIN_UNIT_DIR, "requires"));
        !self.is_masked(unit)
            && dependency_dirs
                .any(|directory| self.read_link(&format!("{ADMIN_UNIT_DIR}/{directory}/{unit}")).is_some())
    }

    pub(crate) fn is_masked(&self, unit: &str) -> bool {
        self.read_link(&format!("{ADMIN_UNIT_DIR}/{unit}"))
            .is_some_and(|target| target == Path::new("/dev/null"))
    }

    /// Returns the desired state of a file with new content and its current mode (0644 for a new file).
    pub fn with_content(&self, path: &str, content: impl Into<Vec<u8>>) -> DesiredEntry {
        let mode = self.resolve(path).and_then(|resolved| Attributes::from_path(&resolved).ok());
        DesiredEntry::file(path, content, mode.map_or(0o644, |attributes| attributes.mode))
    }
}

pub(crate) fn mask_unit(unit: &str) -> DesiredEntry {
    DesiredEntry::link(format!("{ADMIN_UNIT_DIR}/{unit}"), "/dev/null")
}

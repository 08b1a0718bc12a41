//! An in-memory index of the files of a running host, a directory tree or an image.
//!
//! The system is walked once. After that, symlinks are resolved in the index, so they cannot lead outside the
//! system. File contents of a tree are read on demand; those of an image are stored while its layers are
//! streamed.

mod disk;
mod image;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster_records::AuditTargetKind;
use hardening::Files;
use hardening::pod_data::PodData;

/// The kernel's limit on symlinks in one path lookup.
const MAX_SYMLINKS: usize = 40;
/// The size limit for reading a file, except for rpm databases.
const MAX_FILE_BYTES: u64 = 16 << 20;
const MAX_RPM_DATABASE_BYTES: u64 = 1 << 30;
/// Larger files are not cached, and are read again on each use.
const MAX_CACHED_FILE_BYTES: usize = 1 << 20;

/// The file index of the audited operating system.
#[derive(Debug)]
pub(crate) struct System {
    /// All directory entries, by path without the leading slash.
    nodes: BTreeMap<String, Node>,
    /// The directory from which contents are read. `None` for an image, whose contents are in the nodes.
    root: Option<PathBuf>,
    pub(crate) origin: AuditTargetKind,
    /// Directories that were not entered: mount points of other file systems, and unreadable directories.
    pub(crate) skipped_dirs: Vec<String>,
    /// The skipped directories that could not be read, by path without the leading slash.
    unreadable_dirs: BTreeSet<String>,
    /// The last unreadable directory that a lookup needed.
    needed_unreadable_dir: RefCell<Option<String>>,
    /// Directories that belong to containers. Of these, the walk entered only the volumes.
    pub(crate) pod_data: PodData,
    /// Contents of small files of a tree, cached because several rules read the same files.
    content_cache: RefCell<BTreeMap<String, Arc<[u8]>>>,
}

/// The metadata of one directory entry.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) kind: NodeKind,
    /// The file's permission bits, including setuid, setgid and sticky.
    pub(crate) mode: u32,
    /// The user ID and group ID that own the file.
    pub(crate) owner: (u32, u32),
}

#[derive(Clone, Debug)]
pub(crate) enum NodeKind {
    /// A regular file, with its content if that was stored from an image.
    File(Option<Arc<[u8]>>),
    Directory,
    Link(String),
    /// A device, pipe or socket.
    Special,
}

impl System {
    fn new(origin: AuditTargetKind, root: Option<PathBuf>) -> Self {
        let content_cache = RefCell::default();
        Self {
            nodes: BTreeMap::new(),
            root,
            origin,
            skipped_dirs: Vec::new(),
            unreadable_dirs: BTreeSet::new(),
            needed_unreadable_dir: RefCell::default(),
            pod_data: PodData::default(),
            content_cache,
        }
    }

    /// Whether this is the running host, whose kernel can be queried.
    pub(crate) fn is_running(&self) -> bool {
        self.origin == AuditTargetKind::Machine
    }

    /// Runs lookups. Also returns an error message if one of them needed a directory that could not be read.
    pub(crate) fn track_access<T>(&self, lookups: impl FnOnce() -> T) -> (T, Option<String>) {
        let outer_directory = self.needed_unreadable_dir.take();
        let result = lookups();
        let directory = self.needed_unreadable_dir.replace(outer_directory);
        (result, directory.map(|directory| format!("/{directory} cannot be read")))
    }

    fn note_access(&self, directory: &str) {
        if self.unreadable_dirs.contains(directory) {
            self.needed_unreadable_dir.replace(Some(directory.to_owned()));
        }
    }

    /// Returns all entries, sorted by path, without the leading slash.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, &Node)> {
        if let Some(directory) = self.unreadable_dirs.first() {
            self.note_access(directory);
        }
        self.nodes.iter().map(|(path, node)| (path.as_str(), node))
    }

    /// Resolves symlinks inside the system's root, and returns the resolved path with its node.
    pub(crate) fn find(&self, path: &str) -> Option<(String, &Node)> {
        let mut resolved_path = String::new();
        let mut pending_components: Vec<String> = reversed_components(path);
        let mut symlink_count = 0;
        while let Some(component) = pending_components.pop() {
            let parent_len = resolved_path.len();
            if component == ".." {
                resolved_path.truncate(resolved_path.rfind('/').unwrap_or(0));
                continue;
            }
            if parent_len > 0 {
                self.note_access(&resolved_path);
                resolved_path.push('/');
            }

            resolved_path.push_str(&component);
            if let Some(Node { kind: NodeKind::Link(target), .. }) = self.nodes.get(&resolved_path) {
                symlink_count += 1;
                if symlink_count > MAX_SYMLINKS {
                    return None;
                }
                resolved_path.truncate(if target.starts_with('/') { 0 } else { parent_len });
                pending_components.extend(reversed_components(target));
            }
        }

        let node = self.nodes.get(&resolved_path)?;
        Some((format!("/{resolved_path}"), node))
    }

    /// Returns the target of the symlink at this path, or `None` if the path is not a symlink.
    pub(crate) fn read_link(&self, path: &str) -> Option<&str> {
        let (directory, name) = path.rsplit_once('/')?;
        let directory = if directory.is_empty() { "/".to_owned() } else { self.find(directory)?.0 };
        let resolved_path = format!("{}/{name}", directory.trim_end_matches('/'));
        match &self.nodes.get(resolved_path.trim_start_matches('/'))?.kind {
            NodeKind::Link(target) => Some(target),
            _ => None,
        }
    }

    /// Returns a file's content, or `None` if there is no such file.
    pub(crate) fn read_bytes(&self, path: &str) -> Result<Option<Arc<[u8]>>, String> {
        let Some((resolved_path, Node { kind: NodeKind::File(stored_content), .. })) = self.find(path) else {
            return Ok(None);
        };
        let cached_content = || self.content_cache.borrow().get(&resolved_path).cloned();
        if let Some(content) = stored_content.clone().or_else(cached_content) {
            return Ok(Some(content));
        }

        let Some(root) = &self.root else {
            return Err(format!("{resolved_path} was not kept while the image was read"));
        };
        let content: Arc<[u8]> =
            disk::read_file(root, Path::new(&resolved_path[1..]), max_file_bytes(&resolved_path))?.into();
        if content.len() <= MAX_CACHED_FILE_BYTES {
            self.content_cache.borrow_mut().insert(resolved_path, content.clone());
        }
        Ok(Some(content))
    }
}

impl Files for System {
    type Error = String;

    fn read_text(&self, path: &str) -> Result<Option<String>, String> {
        Ok(self.read_bytes(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn resolve(&self, path: &str) -> Option<String> {
        self.find(path).map(|(resolved, _)| resolved)
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let prefix = match self.find(directory) {
            Some((resolved, Node { kind: NodeKind::Directory, .. })) => format!("{}/", &resolved[1..]),
            // The root directory has no entry of its own.
            None if reversed_components(directory).is_empty() => String::new(),
            _ => return Vec::new(),
        };
        self.note_access(prefix.trim_end_matches('/'));
        let paths = self.nodes.range(prefix.clone()..).map(|(path, _)| path);
        let names = paths.take_while(|path| path.starts_with(&prefix)).map(|path| &path[prefix.len()..]);
        names.filter(|name| !name.is_empty() && !name.contains('/')).map(str::to_owned).collect()
    }
}

/// Returns the size limit for reading the file at a path.
fn max_file_bytes(path: &str) -> u64 {
    if path.contains("/rpm/") { MAX_RPM_DATABASE_BYTES } else { MAX_FILE_BYTES }
}

/// Returns the components of a path in reverse order, for use as a stack.
fn reversed_components(path: &str) -> Vec<String> {
    let names = path.split('/').filter(|name| !matches!(*name, "" | "."));
    names.rev().map(str::to_owned).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    /// Creates a temporary tree with these files. A path that ends in `@` is a symlink.
    pub(crate) fn temp_system(files: &[(&str, &str)]) -> (tempfile::TempDir, System) {
        let dir = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let file = dir.path().join(path.trim_end_matches('@'));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            if path.ends_with('@') { symlink(text, file).unwrap() } else { fs::write(file, text).unwrap() }
        }
        let system = System::from_tree(dir.path()).unwrap();
        (dir, system)
    }

    #[test]
    fn symlinks_resolve_inside_the_root_only() {
        let (_dir, system) = temp_system(&[
            ("usr/lib/os-release", "ID=x\n"),
            ("etc/os-release@", "../usr/lib/os-release"),
            ("lib@", "/usr/lib"),
            ("etc/out@", "../../../../../../etc/passwd"),
            ("etc/loop@", "loop"),
        ]);
        for path in ["/etc/os-release", "/lib/os-release", "/etc/../lib/./os-release"] {
            assert_eq!(system.read_text(path).unwrap().as_deref(), Some("ID=x\n"), "{path}");
        }

        assert!(!system.exists("/etc/out") && !system.exists("/etc/loop") && !system.exists("/etc/none"));
        assert_eq!(system.read_link("/etc/out"), Some("../../../../../../etc/passwd"));
        assert_eq!(system.find("/lib/os-release").unwrap().0, "/usr/lib/os-release");
    }

    #[test]
    fn globs_match_one_path_component_at_a_time() {
        let (_dir, system) = temp_system(&[
            ("home/ann/.ssh/authorized_keys", ""),
            ("home/bob/.ssh/authorized_keys", ""),
            ("home/bob/x/y", ""),
            ("etc/a.conf", ""),
            ("etc/b.txt", ""),
        ]);
        assert_eq!(system.glob("/home/*/.ssh/authorized_keys").len(), 2);
        assert_eq!(system.glob("/etc/*.conf"), ["/etc/a.conf"]);
        assert_eq!(system.glob("/etc/b.txt"), ["/etc/b.txt"]);
        assert_eq!(system.list_directory("/"), ["etc", "home"]);
    }

    #[test]
    fn tracks_lookups_in_an_unreadable_directory() {
        let (_dir, mut system) = temp_system(&[("etc/sudoers.d/a", ""), ("etc/hosts", "")]);
        system.unreadable_dirs.insert("etc/sudoers.d".to_owned());
        let errors = ["/etc/sudoers.d/*", "/etc/sudoers.d/b", "/etc/sudoers.d", "/etc/hosts"]
            .map(|pattern| system.track_access(|| system.glob(pattern)).1.is_some());
        assert_eq!(errors, [true, true, false, false]);
    }

    #[test]
    fn skips_container_files() {
        let (_dir, system) =
            temp_system(&[("var/lib/kubelet/pods/1/log", ""), ("var/lib/kubelet/config.yaml", "")]);
        assert!(
            system.exists("/var/lib/kubelet/config.yaml") && !system.exists("/var/lib/kubelet/pods/1/log")
        );
    }

    #[test]
    fn a_file_shadows_its_namesakes_in_later_directories() {
        let (_dir, system) =
            temp_system(&[("etc/x.d/b.conf", ""), ("lib/x.d/b.conf", ""), ("lib/x.d/a.conf", "")]);
        assert_eq!(
            system.drop_ins(&["/etc/x.d", "/lib/x.d"], ".conf"),
            ["/lib/x.d/a.conf", "/etc/x.d/b.conf"]
        );
    }
}

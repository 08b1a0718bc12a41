//! The files of an operating system, wherever they are.
//!
//! A tree, a running machine or an image is looked through once; from then on
//! links are followed here, in memory, and so cannot lead out of it. Contents
//! of a tree are read when somebody asks for them, those of an image are kept
//! while its layers stream by.

mod disk;
mod image;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base_image_records::AuditTargetKind;
use hardening::Files;
use hardening::pod_data::PodData;

/// So many links one path may lead through, as in the kernel.
const LINKS: usize = 40;
/// No file that is looked into is larger, but rpm's databases.
const FILE_BYTES: u64 = 16 << 20;
const DATABASE_BYTES: u64 = 1 << 30;
/// What is larger is read again for whoever asks again.
const SMALL_BYTES: usize = 1 << 20;

/// An operating system.
#[derive(Debug)]
pub(crate) struct System {
    /// What is where, without the first slash.
    nodes: BTreeMap<String, Node>,
    /// Where contents are read from; an image has brought them along.
    root: Option<PathBuf>,
    pub(crate) place: AuditTargetKind,
    /// Directories where another file system is mounted, which nobody looked into.
    pub(crate) unseen: Vec<String>,
    /// Directories of containers; only the volumes among them were entered.
    pub(crate) pod_data: PodData,
    /// Contents of the tree's small files: several rules look into the same.
    read: RefCell<BTreeMap<String, Arc<[u8]>>>,
}

/// What is at a path.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) kind: Kind,
    /// Its permission bits.
    pub(crate) mode: u32,
    /// The numbers of its user and group.
    pub(crate) owner: (u32, u32),
}

#[derive(Clone, Debug)]
pub(crate) enum Kind {
    /// A file; what is in it, if an image brought it along.
    File(Option<Arc<[u8]>>),
    Directory,
    /// A symbolic link, and where it leads.
    Link(String),
    /// A device, pipe or socket.
    Special,
}

impl System {
    fn new(place: AuditTargetKind, root: Option<PathBuf>) -> Self {
        let read = RefCell::default();
        Self { nodes: BTreeMap::new(), root, place, unseen: Vec::new(), pod_data: PodData::default(), read }
    }

    /// Whether it runs, so that the kernel can be asked.
    pub(crate) fn is_running(&self) -> bool {
        self.place == AuditTargetKind::Machine
    }

    /// Everything there is, in order, by its path without the first slash.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, &Node)> {
        self.nodes.iter().map(|(path, node)| (path.as_str(), node))
    }

    /// What is at a path, links followed as from inside, and where that is.
    pub(crate) fn find(&self, path: &str) -> Option<(String, &Node)> {
        let mut place = String::new();
        let mut ahead: Vec<String> = parts(path);
        let mut links = 0;
        while let Some(part) = ahead.pop() {
            let parent = place.len();
            if part == ".." {
                place.truncate(place.rfind('/').unwrap_or(0));
                continue;
            }
            if parent > 0 {
                place.push('/');
            }
            place.push_str(&part);
            if let Some(Node { kind: Kind::Link(target), .. }) = self.nodes.get(&place) {
                links += 1;
                if links > LINKS {
                    return None;
                }
                place.truncate(if target.starts_with('/') { 0 } else { parent });
                ahead.extend(parts(target));
            }
        }
        let node = self.nodes.get(&place)?;
        Some((format!("/{place}"), node))
    }

    /// Where the link at this very path leads; `None` if there is none.
    pub(crate) fn link(&self, path: &str) -> Option<&str> {
        let (directory, name) = path.rsplit_once('/')?;
        let directory = if directory.is_empty() { "/".to_owned() } else { self.find(directory)?.0 };
        let place = format!("{}/{name}", directory.trim_end_matches('/'));
        match &self.nodes.get(place.trim_start_matches('/'))?.kind {
            Kind::Link(target) => Some(target),
            _ => None,
        }
    }

    /// Returns a file's content, or `None` if there is no such file.
    pub(crate) fn bytes(&self, path: &str) -> Result<Option<Arc<[u8]>>, String> {
        let Some((place, Node { kind: Kind::File(kept), .. })) = self.find(path) else { return Ok(None) };
        let known = || self.read.borrow().get(&place).cloned();
        if let Some(content) = kept.clone().or_else(known) {
            return Ok(Some(content));
        }
        let Some(root) = &self.root else {
            return Err(format!("{place} was not kept while the image was read"));
        };
        let content: Arc<[u8]> = disk::read(root, Path::new(&place[1..]), limit_bytes(&place))?.into();
        if content.len() <= SMALL_BYTES {
            self.read.borrow_mut().insert(place, content.clone());
        }
        Ok(Some(content))
    }
}

impl Files for System {
    type Error = String;

    fn text(&self, path: &str) -> Result<Option<String>, String> {
        Ok(self.bytes(path)?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn resolve(&self, path: &str) -> Option<String> {
        self.find(path).map(|(place, _)| place)
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let inside = match self.find(directory) {
            Some((place, Node { kind: Kind::Directory, .. })) => format!("{}/", &place[1..]),
            // The root itself is no entry of anything.
            None if parts(directory).is_empty() => String::new(),
            _ => return Vec::new(),
        };
        let ahead = self.nodes.range(inside.clone()..).map(|(path, _)| path);
        let names = ahead.take_while(|path| path.starts_with(&inside)).map(|path| &path[inside.len()..]);
        names.filter(|name| !name.is_empty() && !name.contains('/')).map(str::to_owned).collect()
    }
}

/// The largest file that is read there.
fn limit_bytes(path: &str) -> u64 {
    if path.contains("/rpm/") { DATABASE_BYTES } else { FILE_BYTES }
}

/// The names of a path, the last one first.
fn parts(path: &str) -> Vec<String> {
    let names = path.split('/').filter(|name| !matches!(*name, "" | "."));
    names.rev().map(str::to_owned).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    /// A tree of these files; a path that ends in `@` is a link.
    pub(crate) fn system(files: &[(&str, &str)]) -> (tempfile::TempDir, System) {
        let folder = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let place = folder.path().join(path.trim_end_matches('@'));
            fs::create_dir_all(place.parent().unwrap()).unwrap();
            if path.ends_with('@') { symlink(text, place).unwrap() } else { fs::write(place, text).unwrap() }
        }
        let system = System::tree(folder.path()).unwrap();
        (folder, system)
    }

    #[test]
    fn links_are_followed_inside_and_never_out() {
        let (_folder, system) = system(&[
            ("usr/lib/os-release", "ID=x\n"),
            ("etc/os-release@", "../usr/lib/os-release"),
            ("lib@", "/usr/lib"),
            ("etc/out@", "../../../../../../etc/passwd"),
            ("etc/loop@", "loop"),
        ]);
        for path in ["/etc/os-release", "/lib/os-release", "/etc/../lib/./os-release"] {
            assert_eq!(system.text(path).unwrap().as_deref(), Some("ID=x\n"), "{path}");
        }
        assert!(!system.exists("/etc/out") && !system.exists("/etc/loop") && !system.exists("/etc/none"));
        assert_eq!(system.link("/etc/out"), Some("../../../../../../etc/passwd"));
        assert_eq!(system.find("/lib/os-release").unwrap().0, "/usr/lib/os-release");
    }

    #[test]
    fn a_pattern_names_paths_part_by_part() {
        let (_folder, system) = system(&[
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
    fn files_of_containers_are_not_the_machines() {
        let (_folder, system) =
            system(&[("var/lib/kubelet/pods/1/log", ""), ("var/lib/kubelet/config.yaml", "")]);
        assert!(
            system.exists("/var/lib/kubelet/config.yaml") && !system.exists("/var/lib/kubelet/pods/1/log")
        );
    }

    #[test]
    fn a_file_hides_those_of_its_name_in_later_directories() {
        let (_folder, system) =
            system(&[("etc/x.d/b.conf", ""), ("lib/x.d/b.conf", ""), ("lib/x.d/a.conf", "")]);
        assert_eq!(
            system.drop_ins(&["/etc/x.d", "/lib/x.d"], ".conf"),
            ["/lib/x.d/a.conf", "/etc/x.d/b.conf"]
        );
    }
}

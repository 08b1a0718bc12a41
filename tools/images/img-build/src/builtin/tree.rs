//! The files of a stage, without their content. All paths are absolute.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use cli::{Context, Error};
use oci::{EntryKind, Layer, Limits};

/// As in the Linux kernel.
const MAX_LINKS_FOLLOWED: usize = 40;

/// A user ID and a group ID.
pub(super) type Owner = (u32, u32);

#[derive(Clone)]
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) mode: u32,
    pub(super) owner: Owner,
}

#[derive(Clone)]
pub(super) enum Kind {
    Directory,
    Symlink(PathBuf),
    File(File),
    /// A device, pipe or socket.
    Special,
}

#[derive(Clone)]
pub(super) struct File {
    /// The layer that holds the content; `None` for a file of this machine.
    pub(super) layer: Option<Rc<Layer>>,
    /// The path of the content there.
    pub(super) path: PathBuf,
    pub(super) size: u64,
    /// The attribute `security.capability`; empty if there is none.
    pub(super) capabilities: Vec<u8>,
}

impl Node {
    pub(super) fn directory(owner: Owner) -> Self {
        Self { kind: Kind::Directory, mode: 0o755, owner }
    }

    pub(super) fn is_directory(&self) -> bool {
        matches!(self.kind, Kind::Directory)
    }
}

/// A file system to copy from: a stage or the build context.
pub(super) trait Files {
    /// Returns the entry at a path whose parents are no links.
    fn get(&self, path: &Path) -> cli::Result<Option<Node>>;

    /// Returns the sorted names in a directory. [`Files::get`] may hide some of them.
    fn list(&self, directory: &Path) -> cli::Result<Vec<OsString>>;

    /// Follows all links in a path, as after chroot(2). The result need not exist.
    fn resolve(&self, path: &Path) -> cli::Result<PathBuf> {
        let mut resolved = PathBuf::from("/");
        let mut rest = path.to_owned();
        'restart: for _ in 0..=MAX_LINKS_FOLLOWED {
            let mut components = rest.components();
            while let Some(component) = components.next() {
                push(&mut resolved, component);
                if let Some(Node { kind: Kind::Symlink(target), .. }) = self.get(&resolved)? {
                    resolved.pop();
                    rest = target.join(components.as_path());
                    continue 'restart;
                }
            }
            return Ok(resolved);
        }

        Err(Error::invalid(format!("reading {}", path.display()), "too many levels of symbolic links"))
    }
}

fn push(path: &mut PathBuf, component: Component) {
    match component {
        Component::ParentDir => drop(path.pop()),
        Component::CurDir => {}
        other => path.push(other),
    }
}

/// Joins two paths, and removes `.` and `..` without looking at any file.
pub(super) fn join(directory: &str, path: impl AsRef<Path>) -> PathBuf {
    let mut joined = PathBuf::from("/");
    for component in Path::new(directory).join(path).components() {
        push(&mut joined, component);
    }
    joined
}

/// Paths order by component, so a directory is directly followed by all that it contains.
#[derive(Clone, Default)]
pub(super) struct Tree(BTreeMap<PathBuf, Node>);

impl Files for Tree {
    fn get(&self, path: &Path) -> cli::Result<Option<Node>> {
        Ok(if path.parent().is_none() { Some(Node::directory((0, 0))) } else { self.0.get(path).cloned() })
    }

    fn list(&self, directory: &Path) -> cli::Result<Vec<OsString>> {
        let children = self.below(directory).filter(|path| path.parent() == Some(directory));
        Ok(children.filter_map(|path| path.file_name().map(ToOwned::to_owned)).collect())
    }
}

impl Tree {
    /// Reads the layers of an image, the lowest first.
    pub(super) fn read(layers: &[Layer]) -> cli::Result<Self> {
        let mut tree = Self::default();
        for layer in layers {
            tree.add_layer(&Rc::new(layer.clone()))?;
        }
        Ok(tree)
    }

    fn add_layer(&mut self, layer: &Rc<Layer>) -> cli::Result<()> {
        let absolute = |path: &[u8]| Path::new("/").join(std::ffi::OsStr::from_bytes(path));
        // Whiteouts hide only what lower layers have, so the new entries wait until the end.
        let mut entries = Vec::new();
        let walked = layer.walk(&Limits::default(), |entry, _| {
            let path = absolute(entry.path);
            let mut hard_link = None;
            let kind = match entry.kind {
                EntryKind::Whiteout | EntryKind::Opaque => {
                    self.clear(&path);
                    if entry.kind == EntryKind::Whiteout {
                        self.0.remove(&path);
                    }
                    return Ok(());
                }
                EntryKind::Directory => Kind::Directory,
                EntryKind::Symlink { target } => Kind::Symlink(std::ffi::OsStr::from_bytes(target).into()),
                EntryKind::File { size, .. } => {
                    let capabilities = entry.capabilities.to_owned();
                    Kind::File(File { layer: Some(Rc::clone(layer)), path: path.clone(), size, capabilities })
                }
                EntryKind::HardLink { target } => {
                    hard_link = Some(absolute(target));
                    Kind::Special
                }
                EntryKind::Special => Kind::Special,
            };
            entries.push((path, Node { kind, mode: entry.mode, owner: entry.owner }, hard_link));
            Ok(())
        });

        walked.context("reading the base image")?;
        for (path, node, hard_link) in entries {
            let Some((parent, name)) = path.parent().zip(path.file_name()) else { continue };
            let parent = if self.0.get(parent).is_some_and(Node::is_directory) {
                parent.to_owned()
            } else {
                self.resolve(parent)?
            };
            for path in self.missing_directories(&parent) {
                self.insert(path, Node::directory((0, 0)));
            }
            let linked = hard_link.and_then(|target| self.0.get(&target).cloned());
            self.insert(parent.join(name), linked.unwrap_or(node));
        }

        Ok(())
    }

    /// Returns the directory and its parents as far as they do not exist, the outermost first.
    pub(super) fn missing_directories(&self, directory: &Path) -> Vec<PathBuf> {
        let is_missing = |path: &&Path| path.parent().is_some() && !self.0.contains_key(*path);
        let mut paths: Vec<_> = directory.ancestors().take_while(is_missing).map(Path::to_owned).collect();
        paths.reverse();
        paths
    }

    /// Adds an entry. Only a directory keeps the content of the one that it replaces.
    pub(super) fn insert(&mut self, path: PathBuf, node: Node) {
        if !node.is_directory() && self.0.get(&path).is_some_and(Node::is_directory) {
            self.clear(&path);
        }
        self.0.insert(path, node);
    }

    fn below<'a>(&'a self, directory: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
        let paths = self.0.range(directory.to_owned()..).map(|(path, _)| path);
        paths.take_while(move |path| path.starts_with(directory)).filter(move |path| *path != directory)
    }

    fn clear(&mut self, directory: &Path) {
        for path in self.below(directory).cloned().collect::<Vec<_>>() {
            self.0.remove(&path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_never_lead_out_of_the_tree() {
        let mut tree = Tree::default();
        for (path, target) in
            [("/lib", "usr/lib"), ("/up", "../../lib"), ("/abs", "/up/.."), ("/loop", "loop")]
        {
            tree.insert(path.into(), Node { kind: Kind::Symlink(target.into()), mode: 0o777, owner: (0, 0) });
        }
        assert_eq!(tree.resolve(Path::new("/up/a")).unwrap(), Path::new("/usr/lib/a"));
        assert_eq!(tree.resolve(Path::new("/abs")).unwrap(), Path::new("/usr"));
        assert!(tree.resolve(Path::new("/loop/a")).is_err());
    }
}

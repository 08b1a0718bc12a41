//! Trees on this machine, and the machine itself.

use std::collections::{BTreeSet, HashSet};
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use base_image_records::AuditTargetKind;
use hardening::Files;
use hardening::pod_data::{self, PodData};
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::statfs::{self, FsType, statfs};

use super::{FILE_BYTES, Kind, Node, System};

/// File systems that hold a machine's own files; the rest is the kernel's, or another machine's.
const OWN: [FsType; 8] = [
    statfs::EXT4_SUPER_MAGIC,
    statfs::XFS_SUPER_MAGIC,
    statfs::BTRFS_SUPER_MAGIC,
    statfs::TMPFS_MAGIC,
    statfs::F2FS_SUPER_MAGIC,
    statfs::MSDOS_SUPER_MAGIC,
    statfs::OVERLAYFS_SUPER_MAGIC,
    // ZFS
    FsType(0x2fc1_2fc1),
];

/// Direct reads, for the configuration that decides which directories the walk skips.
struct Disk<'a> {
    root: &'a Path,
}

impl Files for Disk<'_> {
    type Error = String;

    fn text(&self, path: &str) -> Result<Option<String>, String> {
        let place = self.resolve(path).filter(|place| self.root.join(&place[1..]).is_file());
        let bytes = place.map(|place| read(self.root, Path::new(&place[1..]), FILE_BYTES)).transpose()?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let entries = files::resolve_in_root(self.root, Path::new(directory))
            .ok()
            .and_then(|place| fs::read_dir(place).ok());
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let mut names: Vec<_> = names.filter_map(|name| name.into_string().ok()).collect();
        names.sort_unstable();
        names
    }

    fn resolve(&self, path: &str) -> Option<String> {
        let place = files::resolve_in_root(self.root, Path::new(path)).ok().filter(|place| place.exists())?;
        Some(format!("/{}", place.strip_prefix(self.root).ok()?.display()))
    }
}

impl System {
    /// The tree below a directory; what is mounted in it is left out.
    pub(crate) fn tree(root: &Path) -> io::Result<Self> {
        let mut system = Self::new(AuditTargetKind::Tree, Some(root.to_owned()));
        system.look_through(root)?;
        Ok(system)
    }

    /// This machine, with what is mounted from its own disks.
    pub(crate) fn machine() -> io::Result<Self> {
        let root = Path::new("/");
        let mut system = Self::new(AuditTargetKind::Machine, Some(root.to_owned()));
        system.look_through(root)?;
        Ok(system)
    }

    fn look_through(&mut self, root: &Path) -> io::Result<()> {
        let device = fs::metadata(root)?.dev();
        fs::read_dir(root)?;
        let ahead = Ahead { folders: vec![PathBuf::new()], busy: 0, mounted: HashSet::from([device]) };
        self.pod_data = PodData::find(&Disk { root });
        let stores = &self.pod_data.stores;
        let walk = Walk {
            root,
            device,
            running: self.is_running(),
            stores,
            ahead: Mutex::new(ahead),
            more: Condvar::new(),
        };
        let seen = Mutex::new(Vec::new());
        let hands = thread::available_parallelism().map_or(1, usize::from).min(4);
        thread::scope(|scope| {
            for _ in 0..hands {
                scope.spawn(|| {
                    let own = walk.run();
                    lock(&seen).push(own);
                });
            }
        });
        let (nodes, unseen): (Vec<_>, Vec<_>) =
            lock(&seen).drain(..).map(|seen| (seen.nodes, seen.unseen)).unzip();
        self.nodes = nodes.into_iter().flatten().collect();
        self.unseen = unseen.concat();
        self.unseen.sort_unstable();
        Ok(())
    }
}

/// A walk through a tree, by several threads: what takes time is asking for the bits of each file.
struct Walk<'a> {
    root: &'a Path,
    device: u64,
    running: bool,
    stores: &'a BTreeSet<String>,
    ahead: Mutex<Ahead>,
    more: Condvar,
}

/// What is still to be done.
struct Ahead {
    folders: Vec<PathBuf>,
    /// Threads that may find more.
    busy: usize,
    /// Devices that are looked into.
    mounted: HashSet<u64>,
}

/// What one thread has seen.
#[derive(Default)]
struct Seen {
    nodes: Vec<(String, Node)>,
    unseen: Vec<String>,
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Walk<'_> {
    fn run(&self) -> Seen {
        let mut seen = Seen::default();
        while let Some(folder) = self.next() {
            let inside = self.look_into(&folder, &mut seen);
            let mut ahead = lock(&self.ahead);
            ahead.folders.extend(inside);
            ahead.busy -= 1;
            drop(ahead);
            self.more.notify_all();
        }
        seen
    }

    /// The next directory; `None` once there is none and nobody can find one.
    fn next(&self) -> Option<PathBuf> {
        let mut ahead = lock(&self.ahead);
        loop {
            if let Some(folder) = ahead.folders.pop() {
                ahead.busy += 1;
                return Some(folder);
            }
            if ahead.busy == 0 {
                return None;
            }
            ahead = self.more.wait(ahead).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Notes what is in a directory, and gives the directories in it.
    fn look_into(&self, folder: &Path, seen: &mut Seen) -> Vec<PathBuf> {
        let mut folders = Vec::new();
        let entries = match fs::read_dir(self.root.join(folder)) {
            Ok(entries) => entries,
            // A machine goes on while it is looked at.
            Err(error) if error.kind() == ErrorKind::NotFound => return folders,
            Err(_) => {
                seen.unseen.push(format!("/{}", folder.display()));
                return folders;
            }
        };
        for entry in entries.flatten() {
            let path = folder.join(entry.file_name());
            let Ok(found) = entry.metadata() else { continue };
            let name = String::from_utf8_lossy(path.as_os_str().as_bytes()).into_owned();
            let kind = if found.is_dir() {
                // Its own mode is the pods' as well.
                if pod_data::is_store_name(&name) {
                    continue;
                }
                if found.dev() != self.device && !self.is_ours(&path, found.dev()) {
                    seen.unseen.push(format!("/{name}"));
                } else if !self.stores.contains(&format!("/{name}")) {
                    folders.push(path);
                }
                Kind::Directory
            } else if found.is_symlink() {
                let target = fs::read_link(self.root.join(&path)).unwrap_or_default();
                Kind::Link(target.to_string_lossy().into_owned())
            } else if found.is_file() {
                Kind::File(None)
            } else {
                Kind::Special
            };
            let owner = (found.uid(), found.gid());
            seen.nodes.push((name, Node { kind, mode: found.mode() & 0o7777, owner }));
        }
        folders
    }

    /// Whether another file system belongs to the machine that is judged.
    fn is_ours(&self, path: &Path, device: u64) -> bool {
        let is_known = || lock(&self.ahead).mounted.contains(&device);
        let is_ours = self.running && (is_known() || is_own(&self.root.join(path)));
        if is_ours {
            lock(&self.ahead).mounted.insert(device);
        }
        is_ours
    }
}

fn is_own(folder: &Path) -> bool {
    statfs(folder).is_ok_and(|found| OWN.contains(&found.filesystem_type()))
}

/// Reads a file whose path was free of links a moment ago; one that has become a link since is
/// not followed.
pub(super) fn read(root: &Path, path: &Path, limit_bytes: u64) -> Result<Vec<u8>, String> {
    let shown = || format!("/{}", path.display());
    let mut content = Vec::new();
    let file = open(root, path).map_err(|error| format!("{}: {error}", shown()))?;
    file.take(limit_bytes + 1).read_to_end(&mut content).map_err(|error| format!("{}: {error}", shown()))?;
    if content.len() as u64 > limit_bytes {
        return Err(format!("{}: larger than {} MiB", shown(), limit_bytes >> 20));
    }
    Ok(content)
}

fn open(root: &Path, path: &Path) -> io::Result<File> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    let how =
        OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_NO_SYMLINKS | ResolveFlag::RESOLVE_BENEATH);
    let folder = File::open(root)?;
    match openat2(&folder, path, how) {
        Ok(file) => Ok(File::from(file)),
        // Kernels before 5.6, and sandboxes.
        Err(Errno::ENOSYS | Errno::EPERM) => {
            let no_link = OFlag::O_NOFOLLOW.bits() | OFlag::O_NONBLOCK.bits();
            OpenOptions::new().read(true).custom_flags(no_link).open(root.join(path))
        }
        Err(error) => Err(error.into()),
    }
}

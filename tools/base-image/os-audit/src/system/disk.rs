//! Indexes a directory tree or the running host with a parallel walk.

use std::collections::{BTreeSet, HashSet};
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use cluster_records::AuditTargetKind;
use hardening::Files;
use hardening::pod_data::{self, PodData};
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::statfs::{self, FsType, statfs};

use super::{MAX_FILE_BYTES, Node, NodeKind, System};

/// File systems that hold a host's own files. All others are virtual or remote.
const LOCAL_FILESYSTEMS: [FsType; 8] = [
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

/// Reads files directly from disk, before the index exists, to find the container directories that the walk
/// skips.
struct Disk<'a> {
    root: &'a Path,
}

impl Files for Disk<'_> {
    type Error = String;

    fn read_text(&self, path: &str) -> Result<Option<String>, String> {
        let resolved_path =
            self.resolve(path).filter(|resolved_path| self.root.join(&resolved_path[1..]).is_file());
        let bytes = resolved_path
            .map(|resolved_path| read_file(self.root, Path::new(&resolved_path[1..]), MAX_FILE_BYTES))
            .transpose()?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let entries = files::resolve_in_root(self.root, Path::new(directory))
            .ok()
            .and_then(|resolved| fs::read_dir(resolved).ok());
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let mut names: Vec<_> = names.filter_map(|name| name.into_string().ok()).collect();
        names.sort_unstable();
        names
    }

    fn resolve(&self, path: &str) -> Option<String> {
        let resolved_path = files::resolve_in_root(self.root, Path::new(path))
            .ok()
            .filter(|resolved_path| resolved_path.exists())?;
        Some(format!("/{}", resolved_path.strip_prefix(self.root).ok()?.display()))
    }
}

impl System {
    /// Indexes the tree below a directory, without the file systems mounted in it.
    pub(crate) fn from_tree(root: &Path) -> io::Result<Self> {
        let mut system = Self::new(AuditTargetKind::Tree, Some(root.to_owned()));
        system.index_files(root)?;
        Ok(system)
    }

    /// Indexes the running host, including its mounted local file systems.
    pub(crate) fn from_host() -> io::Result<Self> {
        let root = Path::new("/");
        let mut system = Self::new(AuditTargetKind::Machine, Some(root.to_owned()));
        system.index_files(root)?;
        Ok(system)
    }

    fn index_files(&mut self, root: &Path) -> io::Result<()> {
        let device = fs::metadata(root)?.dev();
        fs::read_dir(root)?;
        let queue = WalkQueue {
            directories: vec![PathBuf::new()],
            busy_threads: 0,
            local_devices: HashSet::from([device]),
        };

        self.pod_data = PodData::find(&Disk { root });
        let stores = &self.pod_data.stores;
        let walk = Walk {
            root,
            device,
            is_running_host: self.is_running(),
            container_stores: stores,
            queue: Mutex::new(queue),
            queue_changed: Condvar::new(),
        };

        let walk_results = Mutex::new(Vec::new());
        let thread_count = thread::available_parallelism().map_or(1, usize::from).min(4);
        thread::scope(|scope| {
            for _ in 0..thread_count {
                scope.spawn(|| {
                    let walk_result = walk.run();
                    lock(&walk_results).push(walk_result);
                });
            }
        });

        let mut nodes = Vec::new();
        for walk_result in lock(&walk_results).drain(..) {
            nodes.push(walk_result.nodes);
            self.skipped_dirs.extend(walk_result.skipped_dirs);
            self.unreadable_dirs.extend(walk_result.unreadable_dirs);
        }

        self.nodes = nodes.into_iter().flatten().collect();
        self.skipped_dirs.extend(self.unreadable_dirs.iter().map(|directory| format!("/{directory}")));
        self.skipped_dirs.sort_unstable();
        Ok(())
    }
}

/// State shared by the threads of a directory walk. The walk is parallel because one `stat` per file
/// dominates its time.
struct Walk<'a> {
    root: &'a Path,
    device: u64,
    is_running_host: bool,
    container_stores: &'a BTreeSet<String>,
    queue: Mutex<WalkQueue>,
    queue_changed: Condvar,
}

/// The directories that the walk's threads have yet to read.
struct WalkQueue {
    directories: Vec<PathBuf>,
    /// The number of threads that are reading a directory, and so may queue more.
    busy_threads: usize,
    /// Devices whose file systems the walk enters.
    local_devices: HashSet<u64>,
}

/// The entries and skipped directories that one thread collected.
#[derive(Default)]
struct WalkResult {
    nodes: Vec<(String, Node)>,
    skipped_dirs: Vec<String>,
    unreadable_dirs: Vec<String>,
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Walk<'_> {
    fn run(&self) -> WalkResult {
        let mut walk_result = WalkResult::default();
        while let Some(directory) = self.next_directory() {
            let subdirectories = self.read_directory(&directory, &mut walk_result);
            let mut queue = lock(&self.queue);
            queue.directories.extend(subdirectories);
            queue.busy_threads -= 1;
            drop(queue);
            self.queue_changed.notify_all();
        }
        walk_result
    }

    /// Waits for the next directory. Returns `None` once the queue is empty and all threads are idle.
    fn next_directory(&self) -> Option<PathBuf> {
        let mut queue = lock(&self.queue);
        loop {
            if let Some(directory) = queue.directories.pop() {
                queue.busy_threads += 1;
                return Some(directory);
            }
            if queue.busy_threads == 0 {
                return None;
            }
            queue = self.queue_changed.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Adds a directory's entries to `result`, and returns the subdirectories to enter.
    fn read_directory(&self, directory: &Path, result: &mut WalkResult) -> Vec<PathBuf> {
        let mut subdirectories = Vec::new();
        let entries = match fs::read_dir(self.root.join(directory)) {
            Ok(entries) => entries,
            // On a running host, a directory may be deleted during the walk.
            Err(error) if error.kind() == ErrorKind::NotFound => return subdirectories,
            Err(_) => {
                result.unreadable_dirs.push(directory.display().to_string());
                return subdirectories;
            }
        };

        for entry in entries.flatten() {
            let path = directory.join(entry.file_name());
            let metadata = match entry.metadata() {
                Ok(metadata) => metadata,
                // The directory is readable but not searchable. Root is denied only at a FUSE mount.
                Err(error)
                    if error.kind() == ErrorKind::PermissionDenied && !nix::unistd::geteuid().is_root() =>
                {
                    result.unreadable_dirs.push(directory.display().to_string());
                    continue;
                }
                Err(_) => continue,
            };

            let name = String::from_utf8_lossy(path.as_os_str().as_bytes()).into_owned();
            let kind = if metadata.is_dir() {
                // Skip the directory's own entry too: its mode is set for the pods.
                if pod_data::is_store_name(&name) {
                    continue;
                }
                if metadata.dev() != self.device && !self.should_enter_mount(&path, metadata.dev()) {
                    result.skipped_dirs.push(format!("/{name}"));
                } else if !self.container_stores.contains(&format!("/{name}")) {
                    subdirectories.push(path);
                }
                NodeKind::Directory
            } else if metadata.is_symlink() {
                let target = fs::read_link(self.root.join(&path)).unwrap_or_default();
                NodeKind::Link(target.to_string_lossy().into_owned())
            } else if metadata.is_file() {
                NodeKind::File(None)
            } else {
                NodeKind::Special
            };
            let owner = (metadata.uid(), metadata.gid());
            result.nodes.push((name, Node { kind, mode: metadata.mode() & 0o7777, owner }));
        }

        subdirectories
    }

    /// Whether a mounted file system is a local one of the running host, and so part of the audit.
    fn should_enter_mount(&self, path: &Path, device: u64) -> bool {
        let is_known = || lock(&self.queue).local_devices.contains(&device);
        let is_local = self.is_running_host && (is_known() || is_local_filesystem(&self.root.join(path)));
        if is_local {
            lock(&self.queue).local_devices.insert(device);
        }
        is_local
    }
}

fn is_local_filesystem(directory: &Path) -> bool {
    statfs(directory).is_ok_and(|stats| LOCAL_FILESYSTEMS.contains(&stats.filesystem_type()))
}

/// Reads a file whose path had no symlinks when it was indexed. A symlink created since then is not followed.
pub(super) fn read_file(root: &Path, path: &Path, max_bytes: u64) -> Result<Vec<u8>, String> {
    let display_path = || format!("/{}", path.display());
    let mut content = Vec::new();
    let file = open_without_symlinks(root, path).map_err(|error| format!("{}: {error}", display_path()))?;
    file.take(max_bytes + 1)
        .read_to_end(&mut content)
        .map_err(|error| format!("{}: {error}", display_path()))?;
    if content.len() as u64 > max_bytes {
        return Err(format!("{}: larger than {} MiB", display_path(), max_bytes >> 20));
    }
    Ok(content)
}

fn open_without_symlinks(root: &Path, path: &Path) -> io::Result<File> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK;
    let options =
        OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_NO_SYMLINKS | ResolveFlag::RESOLVE_BENEATH);
    let root_dir = File::open(root)?;

    match openat2(&root_dir, path, options) {
        Ok(file) => Ok(File::from(file)),
        // `openat2` is unavailable before Linux 5.6 and in some sandboxes.
        Err(Errno::ENOSYS | Errno::EPERM) => {
            let no_follow = OFlag::O_NOFOLLOW.bits() | OFlag::O_NONBLOCK.bits();
            OpenOptions::new().read(true).custom_flags(no_follow).open(root.join(path))
        }
        Err(error) => Err(error.into()),
    }
}

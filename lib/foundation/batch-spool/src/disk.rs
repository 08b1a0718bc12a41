//! The free space on the disk of a spool, and the reserve that lets a spool drain after others have filled the disk.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};

/// The free space below which the disk counts as full.
pub(crate) const MIN_FREE_BYTES: u64 = 1 << 20;
/// Room for the state files of a delivery. It is less than [`MIN_FREE_BYTES`], so the source does not use it up.
const RESERVE_BYTES: u64 = MIN_FREE_BYTES * 3 / 4;

#[derive(Debug)]
pub(crate) struct Disk {
    directory: PathBuf,
    reserve_path: PathBuf,
    is_root: bool,
}

impl Disk {
    pub(crate) fn new(directory: &Path, state_path: &Path) -> Self {
        let mut reserve_path = state_path.as_os_str().to_owned();
        reserve_path.push(".reserve");
        Self {
            directory: directory.to_owned(),
            reserve_path: reserve_path.into(),
            is_root: nix::unistd::geteuid().is_root(),
        }
    }

    /// Returns `None` if the file system has no size.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let disk = nix::sys::statvfs::statvfs(&self.directory).ok().filter(|disk| disk.blocks() > 0)?;
        let blocks = if self.is_root { disk.blocks_free() } else { disk.blocks_available() };
        Some(blocks.saturating_mul(disk.fragment_size()))
    }

    /// Allocates the reserve while there is room, and releases it when there is none.
    pub(crate) fn adjust_reserve(&self) {
        match self.free_bytes() {
            Some(..RESERVE_BYTES) => self.release_reserve(),
            Some(free_bytes) if free_bytes > 3 * MIN_FREE_BYTES => {
                // The spool also works on a file system that cannot allocate space.
                if let Ok(file) =
                    OpenOptions::new().create_new(true).write(true).mode(0o600).open(&self.reserve_path)
                {
                    _ = fallocate(&file, FallocateFlags::KEEP_SIZE, 0, RESERVE_BYTES);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn release_reserve(&self) {
        // The reserve has blocks, but no content.
        if fs::metadata(&self.reserve_path).is_ok_and(|metadata| metadata.len() == 0) {
            _ = fs::remove_file(&self.reserve_path);
        }
    }
}

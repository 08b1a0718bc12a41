//! Decides which file systems a boot mounts.

use conf::fstab;

/// The mount point of POSIX shared memory, which the init system mounts even without an fstab entry.
pub const SHARED_MEMORY: &str = "/dev/shm";

/// Whether an fstab entry with these options is mounted without an explicit command.
pub fn is_automatic(options: &str) -> bool {
    !fstab::has_option(options, "noauto") || fstab::has_option(options, "x-systemd.automount")
}

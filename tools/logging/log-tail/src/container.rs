//! Recognizes the log of a container that has ended.
//!
//! The runtime keeps a container's log open for as long as the container runs, and a restarted container gets a new
//! file. A closed file is therefore complete, which is not true of other programs' logs.

#![expect(unsafe_code, reason = "no library binds file leases")]

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;

use nix::libc;

use crate::names::file_name;

/// From `<asm-generic/fcntl.h>`.
const F_SETSIG: libc::c_int = 10;

/// Whether the path has the kubelet's form, `pods/NAMESPACE_POD_UID/CONTAINER/RESTARTS.log`.
pub(crate) fn is_container_log(path: &Path) -> bool {
    let mut names = path.ancestors().map(file_name);
    names
        .next()
        .and_then(|name| name.strip_suffix(".log"))
        .is_some_and(|number| number.parse::<u32>().is_ok())
        && names.nth(1).is_some_and(|pod| pod.split('_').count() == 3)
        && names.next() == Some("pods")
}

/// Returns the size of the file if no process has it open for writing. `None` also if that cannot be determined, as
/// for another user's file.
pub(crate) fn final_size(file: &File) -> Option<u64> {
    // SAFETY: the descriptor is open, and these commands take an integer.
    let fcntl = |command, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) } == 0;
    // The kernel grants a read lease only on a file without writers: see fcntl(2). It signals the arrival of one, by
    // default with SIGIO, which would end this process.
    if !(fcntl(F_SETSIG, libc::SIGURG) && fcntl(libc::F_SETLEASE, libc::F_RDLCK)) {
        return None;
    }
    let size = file.metadata().map(|metadata| metadata.len()).ok();
    fcntl(libc::F_SETLEASE, libc::F_UNLCK);
    size
}

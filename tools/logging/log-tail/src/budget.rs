//! Decides which files may stay open under the process's limit on open files.
//!
//! The kernel gives a new file the lowest free descriptor (open(2)). A file that stays open only if its descriptor is
//! below a bound therefore leaves all descriptors above that bound to others, and no thread has to count.

use std::fs::File;
use std::os::fd::AsRawFd;

use rustix::process::{Resource, getrlimit};

/// The descriptors for the state, the spool, the commands of `--into`, and files that are open for a moment.
const RESERVED_FILES: u64 = 32;
/// One in so many descriptors is left to files that are partly read, since an archive is costly to open again.
const PARTLY_READ_SHARE: u64 = 16;

#[derive(Clone, Copy, Debug)]
pub(crate) struct FileBudget {
    /// A file may stay open if its descriptor is below this.
    bound: u64,
    /// The number of descriptors that are not reserved.
    max_files: u64,
}

impl FileBudget {
    /// Raises the limit on open files as far as allowed, and returns the budget under it.
    pub(crate) fn claim() -> Self {
        process::raise_open_file_limit();
        Self::new(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
    }

    pub(crate) fn new(limit: u64) -> Self {
        let max_files = limit.saturating_sub(RESERVED_FILES);
        Self { bound: max_files - max_files / PARTLY_READ_SHARE, max_files }
    }

    /// Whether so many logs can stay open, together with some rotated files.
    pub(crate) fn fits_logs(self, log_count: usize) -> bool {
        (log_count + log_count / 4) as u64 <= self.max_files
    }

    /// Whether a file may stay open.
    pub(crate) fn admits(self, file: &File) -> bool {
        u64::from(file.as_raw_fd().unsigned_abs()) < self.bound
    }

    /// Returns the larger budget for files that are partly read.
    pub(crate) fn for_partly_read(self) -> Self {
        Self { bound: self.max_files, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_the_highest_descriptors_to_others() {
        let file = tempfile::tempfile().unwrap();
        let descriptor = u64::try_from(file.as_raw_fd()).unwrap();
        let admits = |limit| FileBudget::new(limit).for_partly_read().admits(&file);
        assert!(admits(descriptor + RESERVED_FILES + 1));
        assert!(!admits(descriptor + RESERVED_FILES));
        assert!(!admits(0));
    }
}

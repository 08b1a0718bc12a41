//! Waits for the files that the scanner has seen but could not keep open, and that the next scan has not listed.
//!
//! A listing is not atomic, so it can miss a file that is renamed meanwhile. Such a file is lost only if it stays away.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use crate::segment::Inode;

#[derive(Debug, Default)]
pub(super) struct UnlistedFiles {
    /// The identity of each file with the time when it was first missed, oldest first.
    files: Vec<(Inode, Instant)>,
}

impl UnlistedFiles {
    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(super) fn add(&mut self, identity: Inode) {
        self.files.push((identity, Instant::now()));
    }

    pub(super) fn remove_listed(&mut self, listed: &HashSet<Inode>) {
        self.files.retain(|(identity, _)| !listed.contains(identity));
    }

    /// Takes a new archive for the oldest file, which has no content to be known by.
    pub(super) fn remove_compressed(&mut self) {
        if !self.files.is_empty() {
            self.files.remove(0);
        }
    }

    /// Gives up the files that have been missing for `timeout`, and returns their number.
    pub(super) fn give_up(&mut self, timeout: Duration) -> u64 {
        let given_up = self.files.extract_if(.., |(_, missed_at)| missed_at.elapsed() >= timeout);
        given_up.count() as u64
    }
}

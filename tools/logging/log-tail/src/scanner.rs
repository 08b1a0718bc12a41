//! A background thread that opens the files of logs as soon as they appear.
//!
//! The main loop can block on the disk or on a slow reader. A file that is deleted in the meantime stays
//! readable, because this thread has already opened it, if the budget of open files admits it.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

use process::StopSignal;

use crate::budget::FileBudget;
use crate::directories::{Directories, ListedFile};
use crate::names::Age;
use crate::patterns::Selection;
use crate::segment::Inode;
use crate::watcher::{ANY_NAME, Watcher};

/// Interval between directory scans while inotify may not report a change.
pub(crate) const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between the other scans, which find what makes no event, such as a new mount.
const IDLE_SCAN_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct OpenedFile {
    pub(crate) age: Age,
    /// `None` if the budget of open files did not admit it.
    pub(crate) file: Option<File>,
    pub(crate) identity: Inode,
}

/// Handle to the scanner thread, which holds the files that the main loop has not taken yet.
#[derive(Debug, Default)]
pub(crate) struct Scanner {
    opened_files: Mutex<HashMap<PathBuf, Vec<OpenedFile>>>,
    has_changes: AtomicBool,
}

impl Scanner {
    /// Starts the thread, which scans until a shutdown signal arrives. It does not open the `known_inodes` again.
    pub(crate) fn start(
        self: &Arc<Self>,
        selection: Selection,
        mut known_inodes: HashSet<Inode>,
        budget: FileBudget,
        stop: &Arc<StopSignal>,
    ) -> io::Result<()> {
        let stop = Arc::clone(stop);
        let mut watcher = Watcher::for_directory_changes();
        let thread_scanner = Arc::clone(self);
        thread::Builder::new().name("scanner".to_owned()).spawn(move || {
            while !stop.is_requested() {
                thread_scanner.scan(&selection, &mut known_inodes, budget, &mut watcher);
                thread_scanner.has_changes.store(true, Ordering::Release);
                watcher.wait(&stop, if watcher.has_blind_spots { SCAN_INTERVAL } else { IDLE_SCAN_INTERVAL });
            }
        })?;
        Ok(())
    }

    /// Whether a file may have been created, deleted or renamed since the last call.
    pub(crate) fn has_changed(&self) -> bool {
        self.has_changes.swap(false, Ordering::AcqRel)
    }

    /// Takes the newly opened files of each log, oldest first. Some may already be deleted.
    pub(crate) fn take(&self) -> HashMap<PathBuf, Vec<OpenedFile>> {
        std::mem::take(&mut self.lock_opened())
    }

    fn lock_opened(&self) -> MutexGuard<'_, HashMap<PathBuf, Vec<OpenedFile>>> {
        self.opened_files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn scan(
        &self,
        selection: &Selection,
        known_inodes: &mut HashSet<Inode>,
        budget: FileBudget,
        watcher: &mut Watcher,
    ) {
        // Errors are ignored here, because the main loop reports them.
        let mut watch = |directory: &Path, names: &str| watcher.watch(directory, names);
        let logs: Vec<_> = selection
            .logs
            .iter()
            .flat_map(|pattern| selection.find_logs(pattern, &mut watch, &mut |_, _| ()))
            .collect();

        let mut present_inodes = HashSet::new();
        let mut directories = Directories::default();
        for log in logs {
            watcher.watch(log.parent().unwrap_or(Path::new("/")), ANY_NAME);
            for ListedFile { age, path, inode, .. } in
                directories.files_of(&log, &selection.rotated_dirs, &[])
            {
                present_inodes.insert(inode.identity());
                if known_inodes.contains(&inode.identity()) {
                    continue;
                }

                let file = File::open(&path)
                    .and_then(|file| Ok((Inode::from_metadata(&file.metadata()?).identity(), file)));
                let Ok((identity, file)) = file else { continue };
                present_inodes.insert(identity);

                if known_inodes.insert(identity) {
                    let file = if budget.admits(&file) { Some(file) } else { None };
                    self.lock_opened().entry(log.clone()).or_default().push(OpenedFile {
                        age,
                        file,
                        identity,
                    });
                }
            }
        }

        known_inodes.retain(|inode| present_inodes.contains(inode));
    }
}

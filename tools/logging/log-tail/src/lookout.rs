//! Opens the files of logs as soon as they are there.
//!
//! Whoever reads may have to wait: for a disk, or for a reader who takes nothing. A file that is
//! deleted meanwhile is still there for who has it open.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{io, thread};

use process::StopSignal;

use crate::alarm::Alarm;
use crate::names::{self, Age};
use crate::part::Node;

/// Names are looked at this often, whether the system tells of changes or not.
pub(crate) const LOOK: Duration = Duration::from_secs(1);

/// A file that was there.
#[derive(Debug)]
pub(crate) struct Seen {
    pub(crate) age: Age,
    pub(crate) file: File,
}

/// What was seen since somebody asked.
#[derive(Debug, Default)]
pub(crate) struct Lookout {
    seen: Mutex<HashMap<PathBuf, Vec<Seen>>>,
    changed: AtomicBool,
}

impl Lookout {
    /// Looks until the end is asked for.
    pub(crate) fn start(patterns: Vec<String>, stop: &Arc<StopSignal>) -> io::Result<Arc<Self>> {
        let (this, stop) = (Arc::new(Self::default()), Arc::clone(stop));
        let (mut alarm, look) = (Alarm::of_names()?, Arc::clone(&this));
        thread::Builder::new().name("lookout".to_owned()).spawn(move || {
            let mut known = HashSet::new();
            while !stop.is_requested() {
                look.look(&patterns, &mut known, &mut alarm);
                if alarm.wait(&stop, LOOK) {
                    look.changed.store(true, Ordering::Release);
                }
            }
        })?;
        Ok(this)
    }

    /// Whether names changed since somebody asked.
    pub(crate) fn has_changed(&self) -> bool {
        self.changed.swap(false, Ordering::AcqRel)
    }

    /// The files of a log that are new, oldest first. Some may be gone already.
    pub(crate) fn take(&self, log: &Path) -> Vec<Seen> {
        self.seen().remove(log).unwrap_or_default()
    }

    fn seen(&self) -> MutexGuard<'_, HashMap<PathBuf, Vec<Seen>>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn look(&self, patterns: &[String], known: &mut HashSet<Node>, alarm: &mut Alarm) {
        // Whoever reads tells what cannot be looked at.
        let logs = patterns.iter().flat_map(|pattern| names::find(pattern, &mut |_, _| ()));
        let mut there = HashSet::new();
        for log in logs {
            alarm.watch(log.parent().unwrap_or(Path::new("/")));
            let Ok(files) = names::files(&log) else { continue };
            for (age, path) in files {
                let file =
                    File::open(&path).and_then(|file| Ok((Node::of(&file.metadata()?).identity(), file)));
                let Ok((node, file)) = file else { continue };
                there.insert(node);
                if known.insert(node) {
                    self.seen().entry(log.clone()).or_default().push(Seen { age, file });
                }
            }
        }
        known.retain(|node| there.contains(node));
    }
}

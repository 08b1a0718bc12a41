//! The problems that the last runs have seen, for `monitor` and for monitor-check.
//!
//! It counts runs, not time, so that a host that was stopped raises and ends nothing early.
//!
//! A run of `monitor` calls `begin_run`, then `see` on the entry of each problem that it finds, `raise` on those that
//! have lasted, and `end_run`. monitor-check counts nothing, and calls only `raise` and `end_run`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use cli::{Context, Result};
use serde::{Deserialize, Serialize};

const VERSION: u64 = 2;
/// The runs for which an alarm outlasts its problem.
const HOLD_RUNS: u32 = 2;
/// The same for a problem that has gone and come back before.
const FLAPPING_HOLD_RUNS: u32 = 30;
/// The runs for which an alarm that has ended is remembered.
const MEMORY_RUNS: u32 = 60;
/// A control plane that reports again after so long has missed too much.
const MAX_STATE_AGE: Duration = Duration::from_mins(10);

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    /// A bit for each recent run that has seen it, the latest lowest.
    sightings: u16,
    absent_runs: u32,
    was_raised: bool,
    is_flapping: bool,
    pub(super) is_raised: bool,
    /// The ID of the alarm that stands for it.
    pub(super) group: Option<String>,
    /// The kind of problem that it was when it joined that group.
    pub(super) group_kind: Option<String>,
    /// For a group, the runs since it has grown.
    pub(super) stable_runs: u32,
    /// Its area, and the node whose kubelet has reported it.
    pub(super) area: String,
    pub(super) kubelet: Option<String>,
}

impl Entry {
    pub(super) fn see(&mut self) {
        self.is_flapping |= self.absent_runs > 0 && self.was_raised;
        self.sightings |= 1;
        self.absent_runs = 0;
    }

    /// Whether so many recent runs have seen it. It may have been missing in a fifth of them.
    pub(super) fn has_lasted(&self, runs: u8) -> bool {
        let window = (runs + runs.div_ceil(4)).min(15);
        (self.sightings & ((1 << window) - 1)).count_ones() >= runs.into()
    }

    pub(super) fn raise(&mut self) {
        self.is_raised = true;
        self.was_raised = true;
    }

    /// Notes that its problem is gone. Returns whether it is worth remembering.
    fn miss(&mut self, hold: Hold) -> bool {
        self.absent_runs += 1;
        let hold_runs = match hold {
            Hold::None => return false,
            Hold::SomeRuns if self.is_flapping => FLAPPING_HOLD_RUNS,
            Hold::SomeRuns => HOLD_RUNS,
        };

        if self.absent_runs > hold_runs {
            self.is_raised = false;
            self.group = None;
            self.group_kind = None;
        }
        if self.was_raised { self.absent_runs <= MEMORY_RUNS } else { self.sightings != 0 }
    }
}

/// The time for which an alarm outlasts its problem.
#[derive(Clone, Copy)]
pub(super) enum Hold {
    /// For a check that may run only once a day.
    None,
    SomeRuns,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    Versioned {
        version: u64,
        entries: BTreeMap<String, Entry>,
    },
    /// The state of `monitor` in version 1.
    Entries(BTreeMap<String, Entry>),
}

#[derive(Clone, Default)]
pub(super) struct Tracker {
    entries: BTreeMap<String, Entry>,
}

impl Tracker {
    /// Reads a state; an empty one if there is none, or it is damaged. Fails if a later release has written it.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let bytes = match files::read_versioned(path, VERSION) {
            Err(error @ files::Error::UnsupportedVersion { .. }) => {
                return Err(error).context("reading the state");
            }
            bytes => bytes.unwrap_or_default(),
        };

        let mut tracker = Self::default();
        if bytes.starts_with(b"{") {
            if let Ok(Stored::Versioned { entries, .. } | Stored::Entries(entries)) =
                serde_json::from_slice(&bytes)
            {
                tracker.entries = entries;
            }
        } else {
            // In version 1, monitor-check listed the IDs of the open problems.
            for id in String::from_utf8_lossy(&bytes).split_whitespace() {
                tracker.entry(id).raise();
            }
        }

        Ok(tracker)
    }

    /// Reads a state that a run has saved in the last minutes.
    pub(super) fn read_recent(path: &Path) -> Option<Self> {
        let age = fs::metadata(path).ok()?.modified().ok()?.elapsed().ok()?;
        if age >= MAX_STATE_AGE {
            return None;
        }
        Self::read(path).ok()
    }

    pub(super) fn save(&self, path: &Path) -> files::Result<()> {
        let stored = serde_json::json!(Stored::Versioned { version: VERSION, entries: self.entries.clone() });
        files::replace(path, stored.to_string().as_bytes(), &files::Attributes::mode(0o644))
    }

    pub(super) fn begin_run(&mut self) {
        for entry in self.entries.values_mut() {
            entry.sightings <<= 1;
            entry.stable_runs = entry.stable_runs.saturating_add(1);
        }
    }

    /// Notes the end of a run. `is_unchanged` selects the problems that it has found, or could not look for. Returns the IDs
    /// of the alarms that have ended.
    pub(super) fn end_run(&mut self, hold: Hold, is_unchanged: impl Fn(&str, &Entry) -> bool) -> Vec<String> {
        let open: Vec<_> = self.raised().map(str::to_owned).collect();
        self.entries.retain(|id, entry| is_unchanged(id, entry) || entry.miss(hold));
        open.into_iter().filter(|id| !self.is_raised(id)).collect()
    }

    pub(super) fn raised(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().filter(|(_, entry)| entry.is_raised).map(|(id, _)| id.as_str())
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn entry(&mut self, id: &str) -> &mut Entry {
        self.entries.entry(id.to_owned()).or_default()
    }

    pub(super) fn is_raised(&self, id: &str) -> bool {
        self.entries.get(id).is_some_and(|entry| entry.is_raised)
    }
}

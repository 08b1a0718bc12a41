//! What the last runs have seen. It counts runs, not time, so that a host that was stopped raises and ends nothing early.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The runs for which an alarm outlasts its problem; and if that has come back before.
const HOLD_RUNS: u32 = 2;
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
    /// For a group, the runs since it has grown.
    pub(super) stable_runs: u32,
    /// Its area, and the node whose kubelet has reported it.
    pub(super) area: String,
    pub(super) kubelet: Option<String>,
}

impl Entry {
    pub(super) fn see(&mut self) {
        self.is_flapping |= self.absent_runs > 0 && self.was_raised;
        (self.sightings, self.absent_runs) = (self.sightings | 1, 0);
    }

    /// Whether so many recent runs have seen it. It may have been missing in a fifth of them.
    pub(super) fn has_lasted(&self, runs: u8) -> bool {
        let window = (runs + runs.div_ceil(4)).min(15);
        (self.sightings & ((1 << window) - 1)).count_ones() >= runs.into()
    }

    pub(super) fn raise(&mut self) {
        (self.is_raised, self.was_raised) = (true, true);
    }

    /// Notes that its problem is gone. Returns whether it is worth remembering.
    pub(super) fn miss(&mut self) -> bool {
        self.absent_runs += 1;
        if self.absent_runs > if self.is_flapping { FLAPPING_HOLD_RUNS } else { HOLD_RUNS } {
            (self.is_raised, self.group) = (false, None);
        }
        if self.was_raised { self.absent_runs <= MEMORY_RUNS } else { self.sightings != 0 }
    }
}

#[derive(Default)]
pub(in crate::status) struct Tracker {
    pub(super) entries: BTreeMap<String, Entry>,
    /// Whether the next run will have this state. Otherwise Zabbix has to count the runs.
    pub(super) is_kept: bool,
}

impl Tracker {
    /// The state is only a cache, so a damaged one starts again.
    pub(in crate::status) fn load(path: &Path) -> Self {
        let is_recent = fs::metadata(path)
            .and_then(|file| file.modified())
            .is_ok_and(|time| time.elapsed().is_ok_and(|age| age < MAX_STATE_AGE));
        let entries =
            fs::read(path).ok().filter(|_| is_recent).and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let tracker = Self { entries: entries.unwrap_or_default(), is_kept: false };
        // Without an earlier run, Zabbix may have these problems open already, so it counts for this one.
        Self { is_kept: tracker.save(path).is_ok() && is_recent, ..tracker }
    }

    pub(in crate::status) fn save(&self, path: &Path) -> files::Result<()> {
        files::replace(
            path,
            serde_json::json!(self.entries).to_string().as_bytes(),
            &files::Attributes::mode(0o644),
        )
    }

    pub(super) fn begin_run(&mut self) {
        for entry in self.entries.values_mut() {
            entry.sightings <<= 1;
            entry.stable_runs = entry.stable_runs.saturating_add(1);
        }
    }

    pub(super) fn entry(&mut self, id: &str) -> &mut Entry {
        self.entries.entry(id.to_owned()).or_default()
    }

    pub(super) fn is_raised(&self, id: &str) -> bool {
        self.entries.get(id).is_some_and(|entry| entry.is_raised)
    }
}

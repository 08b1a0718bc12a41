//! Chooses the snapshot to work on: one at a time, and in slices between the reads of the log.

use std::time::{Duration, Instant};

use capture_stream::{Problem, now_ms};
use pipeline::Mode;

use super::snapshot::Snapshot;
use super::{Failure, Run, Table};

/// The least time between the starts of two snapshots of a table.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The pause before a snapshot for cascades, as a multiple of the time that the last one has taken.
const CASCADE_PAUSE_FACTOR: u32 = 19;
/// The number of snapshots of a table after which a bounded run leaves it to the next one.
const MAX_BOUNDED_ATTEMPTS: u32 = 2;
/// The time by which a slice is extended to finish a chunk. Only between two chunks can a snapshot be resumed.
const MAX_OVERTIME: Duration = Duration::from_secs(10);

impl Run<'_> {
    /// Works for one slice. Returns whether there was anything to do.
    pub(super) fn work_on_snapshots(&mut self) -> Result<bool, Failure> {
        if self.job.source_with(Mode::Incremental).is_some() {
            return Ok(false);
        }

        let started_at = Instant::now();
        let mut has_worked = false;
        let mut waiting = Vec::new();
        while !self.stop.is_requested() {
            if let Some(name) = self.copying.clone() {
                self.continue_snapshot(&name)?;
            } else if let Some((name, reason)) = self.next_due(&mut waiting) {
                self.try_snapshot(&name, &reason)?;
            } else {
                return Ok(has_worked);
            }

            has_worked = true;

            let snapshot = self.copying.as_ref().and_then(|name| self.tables.get(name)?.snapshot.as_ref());
            let overtime =
                if snapshot.is_some_and(Snapshot::is_in_chunk) { MAX_OVERTIME } else { Duration::ZERO };
            if started_at.elapsed() >= self.job.slice + overtime {
                break;
            }
        }

        Ok(true)
    }

    /// Returns the ID of the last request for a table's snapshot.
    pub(super) fn request(&self, table: &str) -> u64 {
        let stored = self.broker.state().requests.get(table).copied().unwrap_or_default();
        self.one_table.as_ref().map_or(stored, |one_table| stored.max(one_table.own_request))
    }

    /// Returns the table that has waited longest for a snapshot, and the reason. `waiting` keeps the other due tables
    /// between calls, so that not each snapshot costs a pass over all tables.
    fn next_due(&self, waiting: &mut Vec<String>) -> Option<(String, String)> {
        self.pop_due(waiting).or_else(|| {
            *waiting = self.due_tables();
            self.pop_due(waiting)
        })
    }

    /// Takes the last of these tables that is still due.
    fn pop_due(&self, waiting: &mut Vec<String>) -> Option<(String, String)> {
        while let Some(name) = waiting.pop() {
            if let Some(table) = self.tables.get(&name)
                && let Some(reason) = self.reason_for_snapshot(&name, table)
            {
                return Some((name, reason.to_owned()));
            }
        }
        None
    }

    /// Returns the tables that need a snapshot. The last one has waited longest.
    fn due_tables(&self) -> Vec<String> {
        let mut due: Vec<_> = self
            .tables
            .iter()
            .filter(|(name, table)| self.reason_for_snapshot(name, table).is_some())
            .collect();
        due.sort_by_key(|(_, table)| table.not_before);
        due.into_iter().rev().map(|(name, _)| name.clone()).collect()
    }

    fn reason_for_snapshot<'t>(&self, name: &str, table: &'t Table) -> Option<&'t str> {
        let state = &table.state;
        if state.phase.is_dropped() || !self.may_start(table) {
            return None;
        }
        if self.request(name) != state.request {
            return Some("on request");
        }
        if let Some(reason) = state.phase.snapshot_reason() {
            return Some(reason);
        }

        let mut copies = self.broker.state().sinks.values().filter_map(|sink| sink.copies.get(&state.topic));
        if copies.any(|copy| copy.gap == Some(state.snapshot)) {
            return Some("a sink has missed messages");
        }

        let lacks_cascades = self.followed.get(name).is_some_and(|followed| followed.bookmark.lacks_cascades);
        if lacks_cascades && table.cascades_wait_until.is_none_or(|time| time <= Instant::now()) {
            return Some("the action of a foreign key may have changed it");
        }

        // The ID of a snapshot is the time of its start.
        let is_old = if self.job.is_bounded {
            table.attempts == 0
        } else {
            now_ms().abs_diff(state.snapshot) >= self.job.capture.snapshot_interval().ms
        };
        if !is_old || self.followed.contains_key(name) {
            return None;
        }
        Some("its last snapshot is old")
    }

    fn may_start(&self, table: &Table) -> bool {
        if !self.job.is_bounded {
            return table.not_before.is_none_or(|time| time <= Instant::now());
        }
        let is_refused =
            table.state.phase.problem().is_some_and(|problem| problem.transient_since_ms.is_none());
        let max_attempts = if is_refused { 1 } else { MAX_BOUNDED_ATTEMPTS };
        table.attempts < max_attempts
    }

    fn try_snapshot(&mut self, name: &str, reason: &str) -> cli::Result<()> {
        let started_at = Instant::now();
        let request = self.request(name);
        if self.tables[name].snapshot.as_ref().is_some_and(|snapshot| snapshot.progress.request == request) {
            cli::info(format!("copying {name}: its snapshot continues"));
            self.copying = Some(name.to_owned());
        } else {
            self.suspend(name).require_snapshot(reason);
            match self.start_snapshot(name, reason) {
                Ok(None) => cli::info(format!("copying {name}: {reason}")),
                Ok(Some(message)) => self.stop_table(name, Problem { message, ..Problem::default() })?,
                Err(error) => self.fail_table(name, error)?,
            }
        }

        self.table(name).attempts += 1;
        self.postpone(name, if self.copying.is_some() { Duration::ZERO } else { started_at.elapsed() });
        Ok(())
    }

    /// Keeps the snapshots that cascades cause to a small share of the time. `id` is the ID of the last one, which
    /// is the time of its start.
    pub(super) fn postpone_cascades(&mut self, name: &str, id: u64) {
        if self.job.is_bounded {
            return;
        }
        let pause = Duration::from_millis(now_ms().saturating_sub(id)) * CASCADE_PAUSE_FACTOR;
        let pause = pause.min(self.job.capture.snapshot_interval().into());
        self.table(name).cascades_wait_until = Some(Instant::now() + pause);
    }

    /// Delays the next attempt. An attempt that has `waited` for a lock has held up all tables meanwhile, so the delay
    /// grows by ten times as much.
    pub(super) fn postpone(&mut self, name: &str, waited: Duration) {
        let delay = RETRY_DELAY.min(self.job.capture.snapshot_interval().into());
        self.table(name).not_before = Some(Instant::now() + delay + waited * 10);
    }
}

//! Chooses the snapshot to work on: one at a time, and in slices between the reads of the log.

use std::time::{Duration, Instant};

use capture_stream::{Problem, now_ms};

use super::{Failure, Run, Table};

/// The least time between the starts of two snapshots of a table.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// The number of snapshots of a table after which a bounded run leaves it to the next one.
const MAX_BOUNDED_ATTEMPTS: u32 = 2;
/// The time by which a slice is extended to finish a chunk. Only between two chunks can a snapshot be resumed.
const MAX_OVERTIME: Duration = Duration::from_secs(10);

impl Run<'_> {
    /// Works for about this long. Returns whether there was anything to do.
    pub(super) fn work_on_snapshots(&mut self, time: Duration) -> Result<bool, Failure> {
        let (started_at, mut has_worked) = (Instant::now(), false);
        while !self.stop.is_requested() {
            let snapshot = self.copying.as_ref().and_then(|name| self.tables.get(name)?.snapshot.as_ref());
            let overtime = if snapshot.is_some_and(super::snapshot::Snapshot::is_in_chunk) {
                MAX_OVERTIME
            } else {
                Duration::ZERO
            };
            if started_at.elapsed() >= time + overtime {
                break;
            } else if let Some(name) = self.copying.clone() {
                self.continue_snapshot(&name)?;
            } else if let Some((name, reason)) = self.next_due() {
                self.try_snapshot(&name, &reason)?;
            } else {
                return Ok(has_worked);
            }
            has_worked = true;
        }
        Ok(true)
    }

    pub(super) fn request(&self, table: &str) -> u64 {
        self.reader.state.requests.get(table).copied().unwrap_or_default()
    }

    /// Returns the table that has waited longest for a snapshot, and the reason.
    fn next_due(&self) -> Option<(String, String)> {
        let due = self.tables.iter().filter_map(|(name, table)| {
            Some((table.not_before, name, self.reason_for_snapshot(name, table)?))
        });
        due.min().map(|(_, name, reason)| (name.clone(), reason.to_owned()))
    }

    fn reason_for_snapshot<'t>(
        &self,
        name: &str,
        Table { state, attempts, not_before, .. }: &'t Table,
    ) -> Option<&'t str> {
        let (may_start, is_old) = if self.args.until.is_some() {
            let is_refused =
                state.problem.as_ref().is_some_and(|problem| problem.transient_since_ms.is_none());
            (*attempts < if is_refused { 1 } else { MAX_BOUNDED_ATTEMPTS }, *attempts == 0)
        } else {
            let age_ms = now_ms().abs_diff(state.snapshot);
            (
                not_before.is_none_or(|time| time <= Instant::now()),
                age_ms >= self.stream.capture.snapshot_interval().ms,
            )
        };
        let mut copies = self.reader.state.sinks.values().filter_map(|sink| sink.copies.get(&state.topic));
        match () {
            () if !may_start || state.dropped_at_ms.is_some() => None,
            () if self.request(name) != state.request => Some("on request"),
            () if state.stale.is_some() => state.stale.as_deref(),
            () if copies.any(|copy| copy.gap == Some(state.snapshot)) => Some("a sink has missed messages"),
            () => (is_old && !self.followed.contains_key(name)).then_some("its last snapshot is old"),
        }
    }

    fn try_snapshot(&mut self, name: &str, reason: &str) -> cli::Result<()> {
        let (started_at, request) = (Instant::now(), self.request(name));
        if self.tables[name].snapshot.as_ref().is_some_and(|snapshot| snapshot.progress.request == request) {
            cli::info(format!("copying {name}: its snapshot continues"));
            self.copying = Some(name.to_owned());
        } else {
            self.suspend(name).stale = Some(reason.to_owned());
            match self.start_snapshot(name) {
                Ok(None) => cli::info(format!("copying {name}: {reason}")),
                Ok(Some(message)) => self.stop_table(name, Problem { message, ..Problem::default() }),
                Err(error) => self.fail_table(name, error)?,
            }
        }
        self.tables.entry(name.to_owned()).or_default().attempts += 1;
        self.postpone(name, if self.copying.is_some() { Duration::ZERO } else { started_at.elapsed() });
        Ok(())
    }

    /// Delays the next attempt. One that has waited for a lock has held up all tables, so it gets only a small share of
    /// the time.
    pub(super) fn postpone(&mut self, name: &str, waited: Duration) {
        self.tables.entry(name.to_owned()).or_default().not_before =
            Some(Instant::now() + RETRY_DELAY + waited * 10);
    }
}

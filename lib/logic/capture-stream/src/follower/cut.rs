//! Commits the changes of all tables together, so that readers see whole transactions of the source.
//!
//! The source stores the positions of all its topics at the end of a transaction. These are a *cut*. The follower waits
//! until it has read up to one, and writes exactly that.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Follower, Topic};
use crate::{Phase, Position, State};

/// The time after which the changes are committed without a cut. A backlog that no run can finish would otherwise stay.
const MAX_WAIT: Duration = Duration::from_mins(5);
/// The pause between two notes of the copies' freshness.
pub(crate) const FRESHNESS_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Cut {
    positions: BTreeMap<String, Position>,
    /// For each topic, the time up to which it has the source.
    fresh_at_ms: BTreeMap<String, u64>,
    /// The time at which the follower began to wait for a cut.
    waiting_since: Instant,
}

impl Cut {
    fn new(state: &State, waiting_since: Instant) -> Self {
        let source = &state.source;
        let read_at_ms = source.standstill.as_ref().map_or(source.heartbeat.at_ms, |(since_ms, _)| *since_ms);
        let mut fresh_at_ms = BTreeMap::new();
        for table in state.tables.values() {
            match table.phase {
                Phase::Following(_) => fresh_at_ms.insert(table.topic.clone(), read_at_ms),
                // A snapshot's ID is the time of its start.
                Phase::Copied => fresh_at_ms.insert(table.topic.clone(), table.snapshot),
                _ => continue,
            };
        }

        Self { positions: source.positions.clone(), fresh_at_ms, waiting_since }
    }

    /// Returns the positions to which a table was read and written, and that of the cut. Returns `None` for a table that
    /// cannot keep step with the others.
    fn positions_of(&self, name: &str, topic: &Topic) -> Option<[Position; 3]> {
        let table = topic.table.as_ref()?;
        let written = table.stored.as_ref()?.position;
        let wanted = *self.positions.get(name)?;
        let is_following = topic.is_assigned && topic.status.gap.is_none() && !table.is_in_snapshot;
        if is_following && written.snapshot == wanted.snapshot {
            Some([table.position(), written, wanted])
        } else {
            None
        }
    }
}

impl Follower<'_> {
    fn any_table(&self, cut: &Cut, is_selected: impl Fn([Position; 3]) -> bool) -> bool {
        self.topics.iter().filter_map(|(name, topic)| cut.positions_of(name, topic)).any(is_selected)
    }

    /// Whether a table has been written beyond the cut, so that the cut can no longer be committed exactly.
    fn is_overrun(&self, cut: &Cut) -> bool {
        self.any_table(cut, |[_, written, wanted]| written > wanted)
    }

    /// Returns the cut that is waited for, or the newest one.
    fn take_cut(&mut self) -> Cut {
        match self.cut.take() {
            Some(cut) if self.is_overrun(&cut) => Cut::new(&self.reader.state, cut.waiting_since),
            Some(cut) => cut,
            None => Cut::new(&self.reader.state, Instant::now()),
        }
    }

    /// Writes a table's changes inside the group: up to the cut, or else all.
    fn write_in_group(&mut self, name: &str, cut: Option<&Cut>) -> fault::Result<()> {
        if !self.is_in_group {
            self.copies.begin_group()?;
            self.is_in_group = true;
        }
        match cut.and_then(|cut| cut.positions.get(name)) {
            Some(position) => {
                self.with_table(name, |table, copies, keep| table.flush_until(*position, copies, keep))
            }
            None => self.with_table(name, super::Table::flush),
        }
    }

    /// Frees the memory of a table's changes. Readers see them with the next cut.
    pub(super) fn write_early(&mut self, name: &str) -> fault::Result<()> {
        let cut = self.take_cut();
        let pending_bytes = self.topics[name].pending_bytes();
        self.write_in_group(name, Some(&cut))?;
        if self.topics[name].pending_bytes() == pending_bytes {
            self.write_in_group(name, None)?;
        }
        self.cut = Some(cut);
        Ok(())
    }

    /// Commits the changes up to a cut, if they have arrived. With `is_last`, no more will.
    pub(super) fn commit_cut(&mut self, is_last: bool) -> fault::Result<()> {
        let cut = self.take_cut();
        let is_whole = !self.is_overrun(&cut) && !self.any_table(&cut, |[read, _, wanted]| read < wanted);
        if !is_whole && !is_last {
            if cut.waiting_since.elapsed() < MAX_WAIT {
                self.cut = Some(cut);
                return Ok(());
            }
            self.options
                .observer
                .warn("the backlog is committed in parts, which may split a transaction".to_owned());
        }

        for name in self.tables_with_changes() {
            self.write_in_group(&name, if is_whole { Some(&cut) } else { None })?;
            self.keep_alive()?;
        }
        if std::mem::take(&mut self.is_in_group) {
            self.copies.commit_group()?;
        }

        if is_last || self.marked_at.is_none_or(|time| time.elapsed() >= FRESHNESS_INTERVAL) {
            self.mark_fresh(&cut)?;
        }
        Ok(())
    }

    fn mark_fresh(&mut self, cut: &Cut) -> fault::Result<()> {
        let mut times = Vec::new();
        for (name, topic) in &self.topics {
            if let Some([_, written, wanted]) = cut.positions_of(name, topic)
                && let Some(time_ms) = cut.fresh_at_ms.get(name)
                && written >= wanted
            {
                times.push((name.as_str(), *time_ms));
            }
        }

        self.marked_at = Some(Instant::now());
        self.copies.mark_fresh(&times)
    }
}

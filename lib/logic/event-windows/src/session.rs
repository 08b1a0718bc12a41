//! Session windows: a key's session lasts until a gap of inactivity.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use foldhash::fast::RandomState;

use crate::aggregate::Accumulator;
use crate::codec::{DecodeError, Reader, Writer};
use crate::engine::{merge_accumulators, new_accumulators, restore_accumulators};
use crate::{EventOutcome, Input, Plan, Row};

#[derive(Debug)]
pub(crate) struct Sessions {
    gap_us: i64,
    /// The open sessions of each key. Sessions of one key do not overlap.
    open_by_key: HashMap<Box<[u8]>, SessionsByStart, RandomState>,
    /// Times at which to check a key for closed sessions. A timer is never later than the closing time of the
    /// key's sessions.
    timers: BTreeSet<(i64, Box<[u8]>)>,
}

/// Sessions by the time of their first event.
type SessionsByStart = BTreeMap<i64, Session>;

#[derive(Debug)]
struct Session {
    /// The time of the last event plus the gap.
    end_us: i64,
    accumulators: Box<[Accumulator]>,
}

impl Sessions {
    pub(crate) fn new(gap_us: i64) -> Self {
        Self { gap_us, open_by_key: HashMap::default(), timers: BTreeSet::new() }
    }

    pub(crate) fn earliest_start_us(&self) -> i64 {
        self.open_by_key
            .values()
            .filter_map(|sessions| sessions.keys().next().copied())
            .min()
            .unwrap_or(i64::MAX)
    }

    pub(crate) fn next_fire_us(&self) -> i64 {
        self.timers.first().map_or(i64::MAX, |(fire_us, _)| *fire_us)
    }

    /// Adds an event, unless its time plus the allowed lateness is before `watermark_us`. An accepted event
    /// cannot touch a closed session, so the sessions do not depend on the arrival order.
    pub(crate) fn push<'a>(
        &mut self,
        plan: &Plan,
        watermark_us: i64,
        time_us: i64,
        key: &[u8],
        values: impl Iterator<Item = Input<'a>>,
    ) -> EventOutcome {
        if time_us.saturating_add(plan.lateness_us) < watermark_us {
            return EventOutcome::Late;
        }

        let end_us = time_us.saturating_add(self.gap_us);
        if let Some(session) = self.merge_overlapping(time_us, end_us, key) {
            session.add(time_us, values);
        } else {
            let mut session = Session { end_us, accumulators: new_accumulators(plan) };
            session.add(time_us, values);
            self.open_session(plan, key, time_us, session);
        }
        EventOutcome::Counted
    }

    /// Merges a partial session from another engine.
    pub(crate) fn insert(
        &mut self,
        plan: &Plan,
        start_us: i64,
        end_us: i64,
        key: &[u8],
        accumulators: Box<[Accumulator]>,
    ) {
        match self.merge_overlapping(start_us, end_us, key) {
            Some(session) => merge_accumulators(&mut session.accumulators, accumulators),
            None => self.open_session(plan, key, start_us, Session { end_us, accumulators }),
        }
    }

    fn open_session(&mut self, plan: &Plan, key: &[u8], start_us: i64, session: Session) {
        self.timers.insert((session.end_us.saturating_add(plan.lateness_us), key.into()));
        self.open_by_key.entry(key.into()).or_default().insert(start_us, session);
    }

    /// Merges all sessions of `key` that overlap the interval, and extends the result to cover it. Returns
    /// `None` if no session overlaps.
    fn merge_overlapping(&mut self, start_us: i64, end_us: i64, key: &[u8]) -> Option<&mut Session> {
        let sessions = self.open_by_key.get_mut(key)?;
        // Sessions do not overlap, so their ends are in the order of their starts.
        let last_overlap = |sessions: &SessionsByStart| {
            let (session_start_us, session) = sessions.range(..end_us).next_back()?;
            if start_us < session.end_us { Some(*session_start_us) } else { None }
        };
        let mut merged_start_us = last_overlap(sessions)?;

        if start_us < merged_start_us {
            let mut merged = sessions.remove(&merged_start_us)?;
            while let Some(earlier_start_us) = last_overlap(sessions) {
                let earlier = sessions.remove(&earlier_start_us)?;
                let later_accumulators = std::mem::replace(&mut merged.accumulators, earlier.accumulators);
                merge_accumulators(&mut merged.accumulators, later_accumulators);
                merged_start_us = earlier_start_us;
            }
            merged_start_us = merged_start_us.min(start_us);
            sessions.insert(merged_start_us, merged);
        }

        let merged = sessions.get_mut(&merged_start_us)?;
        merged.end_us = merged.end_us.max(end_us);
        Some(merged)
    }

    /// Removes all sessions and passes them to `sink`, ordered by start and key.
    pub(crate) fn drain(&mut self, sink: &mut impl FnMut(i64, i64, &[u8], &[Accumulator])) {
        self.timers.clear();
        let open_by_key = std::mem::take(&mut self.open_by_key);
        let mut sorted_sessions: Vec<_> = open_by_key
            .iter()
            .flat_map(|(key, sessions)| {
                sessions.iter().map(move |(start_us, session)| (*start_us, key, session))
            })
            .collect();
        sorted_sessions.sort_unstable_by_key(|(start_us, key, _)| (*start_us, *key));
        for (start_us, key, session) in sorted_sessions {
            sink(start_us, session.end_us, key, &session.accumulators);
        }
    }

    /// Emits and removes the sessions that the watermark has closed, ordered by end.
    pub(crate) fn fire(&mut self, watermark_us: i64, lateness_us: i64, sink: &mut impl FnMut(&Row)) {
        let mut closed_sessions = Vec::new();
        while self.next_fire_us() <= watermark_us {
            let Some((_, key)) = self.timers.pop_first() else { break };
            let Some(sessions) = self.open_by_key.get_mut(&key) else { continue };
            let close_time = |session: &Session| session.end_us.saturating_add(lateness_us);
            while let Some(first) =
                sessions.first_entry().filter(|first| close_time(first.get()) <= watermark_us)
            {
                let (start_us, session) = first.remove_entry();
                closed_sessions.push(((session.end_us, start_us, key.clone()), session.accumulators));
            }

            match sessions.values().next().map(close_time) {
                Some(next) => drop(self.timers.insert((next, key))),
                None => drop(self.open_by_key.remove(&key)),
            }
        }

        closed_sessions.sort_unstable_by(|(position, _), (other, _)| position.cmp(other));
        for ((end_us, start_us, key), accumulators) in &closed_sessions {
            sink(&Row::new_final(*start_us, *end_us, key, accumulators));
        }
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        writer.write_length(self.open_by_key.len());
        for (key, sessions) in &self.open_by_key {
            writer.write_bytes(key);
            writer.write_length(sessions.len());
            for (start_us, session) in sessions {
                writer.write_i64(*start_us);
                writer.write_i64(session.end_us);
                for state in &session.accumulators {
                    state.save(writer);
                }
            }
        }
    }

    pub(crate) fn restore(&mut self, plan: &Plan, reader: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..reader.read_u64()? {
            let key: Box<[u8]> = reader.read_bytes()?.into();
            for _ in 0..reader.read_u64()? {
                let start_us = reader.read_i64()?;
                let end_us = reader.read_i64()?;
                let accumulators = restore_accumulators(plan, reader)?;
                self.open_session(plan, &key, start_us, Session { end_us, accumulators });
            }
        }
        Ok(())
    }
}

impl Session {
    fn add<'a>(&mut self, time_us: i64, values: impl Iterator<Item = Input<'a>>) {
        for (state, value) in self.accumulators.iter_mut().zip(values) {
            state.add(time_us, value);
        }
    }
}

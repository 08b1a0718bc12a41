//! Session windows: a key's session lasts until a gap of inactivity.

use std::collections::{BTreeSet, HashMap};

use foldhash::fast::RandomState;

use crate::aggregate::Accumulator;
use crate::codec::{DecodeError, Reader, Writer};
use crate::engine::{merge_accumulators, new_accumulators, restore_accumulators};
use crate::{EventOutcome, Input, Plan, Row};

#[derive(Debug)]
pub(crate) struct Sessions {
    gap_us: i64,
    /// The open sessions of each key. Sessions of one key do not overlap.
    open_by_key: HashMap<Box<[u8]>, Vec<Session>, RandomState>,
    /// Times at which to check a key for closed sessions. A timer is never later than the closing time of the
    /// key's sessions.
    timers: BTreeSet<(i64, Box<[u8]>)>,
}

#[derive(Debug)]
struct Session {
    start_us: i64,
    /// The time of the last event plus the gap.
    end_us: i64,
    accumulators: Box<[Accumulator]>,
}

impl Sessions {
    pub(crate) fn new(gap_us: i64) -> Self {
        Self { gap_us, open_by_key: HashMap::default(), timers: BTreeSet::new() }
    }

    pub(crate) fn next_fire_us(&self) -> i64 {
        self.timers.first().map_or(i64::MAX, |(fire_us, _)| *fire_us)
    }

    /// Adds an event, unless its time plus the allowed lateness is before `watermark_us`. An accepted event
    /// cannot touch a closed session, so the sessions do not depend on the arrival order.
    pub(crate) fn push(
        &mut self,
        plan: &Plan,
        watermark_us: i64,
        time_us: i64,
        key: &[u8],
        values: &[Input],
    ) -> EventOutcome {
        if time_us.saturating_add(plan.lateness_us) < watermark_us {
            return EventOutcome::Late;
        }
        let end_us = time_us.saturating_add(self.gap_us);
        if let Some(session) = self.merge_overlapping(time_us, end_us, key) {
            session.add(time_us, values);
        } else {
            let mut session = Session { start_us: time_us, end_us, accumulators: new_accumulators(plan) };
            session.add(time_us, values);
            self.open_session(plan, key, session);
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
            None => self.open_session(plan, key, Session { start_us, end_us, accumulators }),
        }
    }

    fn open_session(&mut self, plan: &Plan, key: &[u8], session: Session) {
        self.timers.insert((session.end_us.saturating_add(plan.lateness_us), key.into()));
        self.open_by_key.entry(key.into()).or_default().push(session);
    }

    /// Merges all sessions of `key` that overlap the interval, and extends the result to cover it. Returns
    /// `None` if no session overlaps.
    fn merge_overlapping(&mut self, start_us: i64, end_us: i64, key: &[u8]) -> Option<&mut Session> {
        let sessions = self.open_by_key.get_mut(key)?;
        let overlaps = |session: &Session| start_us < session.end_us && session.start_us < end_us;
        let first_overlap = sessions.iter().position(overlaps)?;
        let mut i = first_overlap + 1;
        while i < sessions.len() {
            if overlaps(&sessions[i]) {
                let overlapping_session = sessions.swap_remove(i);
                sessions[first_overlap]
                    .extend_to_cover(overlapping_session.start_us, overlapping_session.end_us);
                merge_accumulators(
                    &mut sessions[first_overlap].accumulators,
                    overlapping_session.accumulators,
                );
            } else {
                i += 1;
            }
        }
        sessions[first_overlap].extend_to_cover(start_us, end_us);
        Some(&mut sessions[first_overlap])
    }

    /// Removes all sessions and passes them to `sink`, ordered by start and key.
    pub(crate) fn drain(&mut self, sink: &mut impl FnMut(i64, i64, &[u8], &[Accumulator])) {
        self.timers.clear();
        let open_by_key = std::mem::take(&mut self.open_by_key);
        let mut sorted_sessions: Vec<_> = open_by_key
            .iter()
            .flat_map(|(key, sessions)| sessions.iter().map(move |session| (key, session)))
            .collect();
        sorted_sessions.sort_unstable_by_key(|(key, session)| (session.start_us, *key));
        for (key, session) in sorted_sessions {
            sink(session.start_us, session.end_us, key, &session.accumulators);
        }
    }

    /// Emits and removes the sessions that the watermark has closed, ordered by end.
    pub(crate) fn fire(&mut self, watermark_us: i64, lateness_us: i64, sink: &mut impl FnMut(&Row)) {
        let mut closed_sessions = Vec::new();
        while self.next_fire_us() <= watermark_us {
            let Some((_, key)) = self.timers.pop_first() else { break };
            let Some(sessions) = self.open_by_key.get_mut(&key) else { continue };
            let close_time = |session: &Session| session.end_us.saturating_add(lateness_us);
            closed_sessions
                .extend(sessions.extract_if(.., |s| close_time(s) <= watermark_us).map(|s| (key.clone(), s)));
            match sessions.iter().map(close_time).min() {
                Some(next) => drop(self.timers.insert((next, key))),
                None => drop(self.open_by_key.remove(&key)),
            }
        }
        closed_sessions.sort_by(|(key, session), (other_key, other)| {
            (session.end_us, session.start_us, key).cmp(&(other.end_us, other.start_us, other_key))
        });
        for (key, session) in &closed_sessions {
            sink(&Row::new_final(session.start_us, session.end_us, key, &session.accumulators));
        }
    }

    pub(crate) fn save(&self, writer: &mut Writer) {
        writer.write_length(self.open_by_key.len());
        for (key, sessions) in &self.open_by_key {
            writer.write_bytes(key);
            writer.write_length(sessions.len());
            for session in sessions {
                writer.write_i64(session.start_us);
                writer.write_i64(session.end_us);
                session.accumulators.iter().for_each(|state| state.save(writer));
            }
        }
    }

    pub(crate) fn restore(&mut self, plan: &Plan, reader: &mut Reader) -> Result<(), DecodeError> {
        for _ in 0..reader.read_u64()? {
            let key: Box<[u8]> = reader.read_bytes()?.into();
            for _ in 0..reader.read_u64()? {
                let (start_us, end_us) = (reader.read_i64()?, reader.read_i64()?);
                let accumulators = restore_accumulators(plan, reader)?;
                self.timers.insert((end_us.saturating_add(plan.lateness_us), key.clone()));
                self.open_by_key.entry(key.clone()).or_default().push(Session {
                    start_us,
                    end_us,
                    accumulators,
                });
            }
        }
        Ok(())
    }
}

impl Session {
    fn add(&mut self, time_us: i64, values: &[Input]) {
        for (state, value) in self.accumulators.iter_mut().zip(values) {
            state.add(time_us, *value);
        }
    }

    fn extend_to_cover(&mut self, start_us: i64, end_us: i64) {
        self.start_us = self.start_us.min(start_us);
        self.end_us = self.end_us.max(end_us);
    }
}

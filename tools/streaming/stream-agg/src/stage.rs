//! What happens to an event before it comes to the engine.

use std::time::{SystemTime, UNIX_EPOCH};

use event_windows::{Deduplicator, Engine, Input, IntervalJoin, RestoreError, Row, Side, Windows};

use values::time::MICROS_PER_DAY;

use crate::job::Job;
use crate::read::{BETWEEN, Bad, Batch, Found};

/// The engine, with what remembers rows in front of it.
pub(crate) struct Stage<'a> {
    job: &'a Job,
    pub(crate) engine: Engine,
    seen: Option<Deduplicator>,
    join: Option<IntervalJoin>,
    partitions: Vec<Partition>,
    /// Rows before it are not remembered.
    forgotten_us: i64,
    /// No clock is right that says it is later: what comes from there counts, and closes no window.
    horizon_us: i64,
    /// How many rows came from there, and the time of the first.
    pub(crate) ahead: Option<(u64, i64)>,
    /// Room for pairs.
    pairs: Batch,
    values: Vec<Input<'static>>,
}

/// A partition of a topic: its place is its number in the engine.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Partition {
    pub(crate) topic: String,
    pub(crate) number: i32,
}

/// What became of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Counted,
    /// All its windows are closed.
    Late,
    /// Another of the same identity was there.
    Duplicate,
}

/// A day after now: the time of a zone to the east may have been written without it.
fn horizon_us() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_micros()).unwrap_or(i64::MAX).saturating_add(MICROS_PER_DAY)
}

/// Whether a key has no value somewhere: as in SQL, null is equal to nothing.
fn lacks_a_part(key: &[u8]) -> bool {
    key.split(|byte| *byte == BETWEEN).any(|part| part == b"null")
}

/// The same room with nothing in it: collecting in place keeps the allocation.
fn emptied<'b>(mut values: Vec<Input>) -> Vec<Input<'b>> {
    values.clear();
    values.into_iter().map(|_| Input::Nothing).collect()
}

impl<'a> Stage<'a> {
    pub(crate) fn new(job: &'a Job, engine: Engine) -> Self {
        Self {
            job,
            engine,
            seen: job.within_us.map(Deduplicator::new),
            join: job.join_us.map(IntervalJoin::new),
            partitions: Vec::new(),
            forgotten_us: i64::MIN,
            horizon_us: horizon_us(),
            ahead: None,
            pairs: Batch::default(),
            values: Vec::new(),
        }
    }

    /// The number of a partition; one that was not known is expected from now on, with all others
    /// of its topic and of the one that is joined, if it was said how many there are.
    pub(crate) fn partition(&mut self, topic: &str, number: i32) -> usize {
        let is_it = |known: &Partition| known.number == number && known.topic == topic;
        if let Some(at) = self.partitions.iter().position(is_it) {
            return at;
        }
        let topics = self.job.reading.joined.iter().map(|name| &**name).chain([topic]);
        let all = topics.flat_map(|topic| (0..self.job.partitions).map(move |number| (topic, number)));
        for (topic, number) in all.chain([(topic, number)]) {
            let new = Partition { topic: topic.to_owned(), number };
            if !self.partitions.contains(&new) {
                self.engine.register_partition(self.partitions.len());
                self.partitions.push(new);
            }
        }
        self.partitions.iter().position(is_it).unwrap_or_default()
    }

    /// The partition of a row that was read.
    #[inline]
    pub(crate) fn partition_of(&mut self, batch: &Batch, found: &Found) -> usize {
        match self.job.reading.envelope {
            Some(_) => self.partition(batch.topic(found), found.partition),
            None => 0,
        }
    }

    /// Takes the event that was found in `line`, of that partition.
    #[inline]
    pub(crate) fn take(
        &mut self,
        at: usize,
        batch: &Batch,
        found: &Found,
        line: &[u8],
        sink: &mut impl FnMut(&Row),
    ) -> Result<Fate, Bad> {
        let time_us = found.time_us;
        let seen_us = if time_us > self.horizon_us { self.bounded(time_us) } else { time_us };
        // Where nothing is remembered the engine itself says so.
        if self.remembers() && self.is_late(at, time_us) {
            return Ok(Fate::Late);
        }
        if let Some(seen) = self.seen.as_mut().filter(|_| found.side == Side::Left)
            && !lacks_a_part(batch.identity(found))
            && !seen.insert(batch.identity(found), time_us)
        {
            self.engine.observe_time(at, seen_us, sink);
            return Ok(Fate::Duplicate);
        }
        if let Some(join) = &mut self.join {
            if lacks_a_part(batch.key(found)) {
                self.engine.observe_time(at, seen_us, sink);
                return Ok(Fate::Counted);
            }
            let (job, engine, pairs) = (self.job, &mut self.engine, &mut self.pairs);
            let mut wrong = None;
            join.push(found.side, time_us, batch.key(found), line, &mut |later_us, left, right| {
                pairs.clear();
                match job.reading.pair([left, right], pairs) {
                    Ok(pair) => {
                        let mut values = Vec::new();
                        pairs.values(&pair, job.reading.inputs.len(), &mut values);
                        engine.add(at, later_us, pairs.key(&pair), &values, sink);
                    }
                    Err(bad) => wrong = Some(bad),
                }
            });
            engine.observe_time(at, seen_us, sink);
            if let Some(bad) = wrong {
                return Err(bad);
            }
        } else {
            let mut values = emptied(std::mem::take(&mut self.values));
            batch.values(found, self.job.reading.inputs.len(), &mut values);
            let fate = self.engine.add(at, time_us, batch.key(found), &values, sink);
            self.values = emptied(values);
            if fate == event_windows::EventOutcome::Late {
                return Ok(Fate::Late);
            }
            self.engine.observe_time(at, seen_us, sink);
        }
        Ok(Fate::Counted)
    }

    /// What such a row says of how far its partition is: nothing.
    #[cold]
    fn bounded(&mut self, time_us: i64) -> i64 {
        self.horizon_us = horizon_us();
        if time_us <= self.horizon_us {
            return time_us;
        }
        let (count, first_us) = self.ahead.unwrap_or((0, time_us));
        self.ahead = Some((count + 1, first_us));
        i64::MIN
    }

    /// Tells of rows that came from the future, since the last time.
    pub(crate) fn tell_of_ahead(&mut self) {
        let Some((count, first_us)) = self.ahead.take() else { return };
        let mut first = String::new();
        crate::time::write_rfc3339(first_us, &mut first);
        cli::warn_with_hint(
            format!("rows more than a day ahead of the clock: {count}, the first of {first}"),
            "they are counted in their windows and close no others; check the clock of the sender",
        );
    }

    /// A row that is joined is late when it is older than the watermark itself: its window is
    /// not known yet.
    #[inline]
    fn is_late(&self, at: usize, time_us: i64) -> bool {
        match self.join {
            Some(_) => {
                time_us.saturating_add(self.job.plan.lateness_us) < self.engine.effective_watermark_us(at)
            }
            None => self.engine.is_late(at, time_us),
        }
    }

    /// Whether earlier rows matter beside the engine's.
    pub(crate) fn remembers(&self) -> bool {
        self.seen.is_some() || self.join.is_some()
    }

    /// Until when all rows are forgotten.
    pub(crate) fn forgotten_us(&self) -> i64 {
        self.forgotten_us
    }

    /// Forgets what no row can meet any more.
    pub(crate) fn tidy(&mut self) {
        if !self.remembers() {
            return;
        }
        let over = |side: Option<Side>| {
            let of_side = |partition: &Partition| side.is_none_or(|side| side == self.side(partition));
            let partitions = self.partitions.iter().enumerate().filter(|(_, partition)| of_side(partition));
            let alone = self.partitions.is_empty().then(|| self.engine.effective_watermark_us(0));
            let over = partitions
                .map(|(at, _)| self.engine.effective_watermark_us(at))
                .min()
                .or(alone)
                .unwrap_or(i64::MIN);
            over.saturating_sub(self.job.plan.lateness_us)
        };
        let (all, left, right) = (over(None), over(Some(Side::Left)), over(Some(Side::Right)));
        let mut forgotten_us = i64::MAX;
        if let Some(seen) = &mut self.seen {
            let reach = match self.job.plan.windows {
                Windows::Session { .. } => 0,
                windows => windows.max_length_us(),
            };
            seen.evict_before(all.saturating_sub(reach));
            // Memory is let go of in pieces.
            let within_us = self.job.within_us.unwrap_or_default();
            forgotten_us = all.saturating_sub(reach).saturating_sub(within_us.saturating_mul(2));
        }
        if let Some(join) = &mut self.join {
            join.evict_before(Side::Left, right);
            join.evict_before(Side::Right, left);
            let within_us = self.job.join_us.unwrap_or_default();
            forgotten_us = forgotten_us.min(left.min(right).saturating_sub(within_us));
        }
        self.forgotten_us = forgotten_us;
    }

    fn side(&self, partition: &Partition) -> Side {
        if self.job.reading.joined.as_ref() == Some(&partition.topic) { Side::Right } else { Side::Left }
    }

    /// All of it, for [`Stage::restore`].
    pub(crate) fn save(&self) -> Vec<u8> {
        let parts = [
            self.engine.save(),
            self.seen.as_ref().map(Deduplicator::save).unwrap_or_default(),
            self.join.as_ref().map(IntervalJoin::save).unwrap_or_default(),
            serde_json::to_vec(&self.partitions).unwrap_or_default(),
        ];
        parts.iter().flat_map(|part| [&(part.len() as u64).to_le_bytes(), &part[..]].concat()).collect()
    }

    /// The stage that was saved.
    pub(crate) fn restore(job: &'a Job, saved: &[u8]) -> Result<Self, RestoreError> {
        let mut rest = saved;
        let mut part = || {
            let (length, after) = rest.split_first_chunk().ok_or(RestoreError::Corrupt)?;
            let length = usize::try_from(u64::from_le_bytes(*length)).map_err(|_| RestoreError::Corrupt)?;
            let (part, after) = after.split_at_checked(length).ok_or(RestoreError::Corrupt)?;
            rest = after;
            Ok::<_, RestoreError>(part)
        };
        let (engine, seen, join, partitions) = (part()?, part()?, part()?, part()?);
        let mut stage = Self::new(job, Engine::restore(job.plan.clone(), engine)?);
        stage.seen = job.within_us.map(|within| Deduplicator::restore(within, seen)).transpose()?;
        stage.join = job.join_us.map(|within| IntervalJoin::restore(within, join)).transpose()?;
        stage.partitions = serde_json::from_slice(partitions).map_err(|_| RestoreError::Corrupt)?;
        Ok(stage)
    }
}

//! Deduplicates and joins events, and passes them to the window engine.

use std::time::{SystemTime, UNIX_EPOCH};

use event_windows::{Combiner, Deduplicator, Engine, IntervalJoin, RestoreError, Row, Side, Windows};

use values::time::MICROS_PER_DAY;

use crate::job::Job;
use crate::parse::{Batch, KEY_SEPARATOR, RowError, RowEvent};

/// The window engine, with the dedupe and join state in front of it.
pub(crate) struct Stage<'a> {
    job: &'a Job,
    pub(crate) engine: Engine,
    dedupe: Option<Deduplicator>,
    join: Option<IntervalJoin>,
    partitions: Vec<Partition>,
    /// The event time before which rows have expired from the dedupe and join state.
    expired_before_us: i64,
    /// The latest plausible event time. Later rows are counted, but do not advance the watermark.
    horizon_us: i64,
    /// The number of rows more than a day ahead of the clock, and the event time of the first.
    pub(crate) future_rows: Option<(u64, i64)>,
    /// A reusable buffer for joined pairs.
    pairs: Batch,
}

/// A topic partition. Its index in `Stage::partitions` is its source number in the engine.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Partition {
    pub(crate) topic: String,
    pub(crate) number: i32,
}

/// Whether an event was added to its windows, or why it was not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Counted,
    /// All of the event's windows are closed.
    Late,
    /// An event with the same dedupe key came earlier.
    Duplicate,
}

/// Returns the time one day from now. The margin allows for local times of eastern zones written without an
/// offset.
pub(crate) fn horizon_us() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_micros()).unwrap_or(i64::MAX).saturating_add(MICROS_PER_DAY)
}

/// Whether any field of a key is null. As in SQL, null equals nothing.
pub(crate) fn has_null_field(key: &[u8]) -> bool {
    key.split(|byte| *byte == KEY_SEPARATOR).any(|part| part == b"null")
}

impl<'a> Stage<'a> {
    pub(crate) fn new(job: &'a Job, engine: Engine) -> Self {
        Self {
            job,
            engine,
            dedupe: job.dedupe_within_us.map(Deduplicator::new),
            join: job.join_within_us.map(IntervalJoin::new),
            partitions: Vec::new(),
            expired_before_us: i64::MIN,
            horizon_us: horizon_us(),
            future_rows: None,
            pairs: Batch::default(),
        }
    }

    /// Returns a partition's index. Registers an unknown partition with the engine, together with all other
    /// partitions of its topic and of the joined topic if their number is known.
    pub(crate) fn partition_index(&mut self, topic: &str, number: i32) -> usize {
        let is_match = |partition: &Partition| partition.number == number && partition.topic == topic;
        if let Some(index) = self.partitions.iter().position(is_match) {
            return index;
        }

        let topics = self.job.parser.joined_topic.iter().map(|name| &**name).chain([topic]);
        let known_partitions =
            topics.flat_map(|topic| (0..self.job.partition_count).map(move |number| (topic, number)));
        for (topic, number) in known_partitions.chain([(topic, number)]) {
            let new_partition = Partition { topic: topic.to_owned(), number };
            if !self.partitions.contains(&new_partition) {
                self.engine.register_partition(self.partitions.len());
                self.partitions.push(new_partition);
            }
        }

        self.partitions.iter().position(is_match).unwrap_or_default()
    }

    #[inline]
    pub(crate) fn event_partition_index(&mut self, batch: &Batch, event: &RowEvent) -> usize {
        match self.job.parser.envelope {
            Some(_) => self.partition_index(batch.topic(event), event.partition),
            None => 0,
        }
    }

    /// Processes the event parsed from `line`, which came from the partition with this index. That partition advances
    /// to `progress_us`, which is the event's time unless the input is known to be out of order.
    #[inline]
    pub(crate) fn process(
        &mut self,
        partition_index: usize,
        batch: &Batch,
        event: &RowEvent,
        line: &[u8],
        progress_us: i64,
        sink: &mut impl FnMut(&Row),
    ) -> Result<Outcome, RowError> {
        let time_us = event.time_us;
        let progress_us = if time_us.max(progress_us) > self.horizon_us {
            self.check_future_time(time_us, progress_us)
        } else {
            progress_us
        };

        // Without dedupe or join, the engine itself detects late rows.
        if self.retains_rows() && self.is_late(partition_index, time_us) {
            return Ok(Outcome::Late);
        }

        if event.side == Side::Left
            && let Some(dedupe) = self.dedupe.as_mut()
            && !has_null_field(batch.dedupe_key(event))
            && !dedupe.insert(batch.dedupe_key(event), time_us)
        {
            self.engine.observe_time(partition_index, progress_us, sink);
            return Ok(Outcome::Duplicate);
        }

        if let Some(join) = &mut self.join {
            if has_null_field(batch.key(event)) {
                self.engine.observe_time(partition_index, progress_us, sink);
                return Ok(Outcome::Counted);
            }

            let job = self.job;
            let engine = &mut self.engine;
            let pairs = &mut self.pairs;
            let mut pair_error = None;
            join.push(event.side, time_us, batch.key(event), line, &mut |later_us, left, right| {
                pairs.clear();
                match job.parser.parse_pair([left, right], pairs) {
                    Ok(pair) => {
                        let values = pairs.values(&pair, job.parser.inputs.len());
                        engine.add(partition_index, later_us, pairs.key(&pair), values, sink);
                    }
                    Err(error) => pair_error = Some(error),
                }
            });

            engine.observe_time(partition_index, progress_us, sink);
            if let Some(error) = pair_error {
                return Err(error);
            }
        } else {
            let values = batch.values(event, self.job.parser.inputs.len());
            let outcome = self.engine.add(partition_index, time_us, batch.key(event), values, sink);
            if outcome == event_windows::EventOutcome::Late {
                return Ok(Outcome::Late);
            }
            self.engine.observe_time(partition_index, progress_us, sink);
        }

        Ok(Outcome::Counted)
    }

    /// Merges the combined events of a block. Returns `false` if they must be processed one by one.
    pub(crate) fn merge_combiner(&mut self, combiner: Combiner) -> bool {
        combiner.latest_us() <= self.horizon_us && self.engine.merge_combiner(combiner)
    }

    /// Reads the clock again, and counts the row if it is still more than a day ahead. Returns the time to which its
    /// partition advances: `progress_us`, or `i64::MIN`, which advances nothing, if `progress_us` is too far ahead.
    #[cold]
    fn check_future_time(&mut self, time_us: i64, progress_us: i64) -> i64 {
        self.horizon_us = horizon_us();
        if time_us > self.horizon_us {
            let (count, first_us) = self.future_rows.unwrap_or((0, time_us));
            self.future_rows = Some((count + 1, first_us));
        }
        if progress_us > self.horizon_us { i64::MIN } else { progress_us }
    }

    /// Warns about the rows more than a day ahead of the clock since the last call.
    pub(crate) fn warn_of_future_rows(&mut self) {
        let Some((count, first_us)) = self.future_rows.take() else { return };
        let mut first_time = String::new();
        crate::time::write_rfc3339(first_us, &mut first_time);
        cli::warn_with_hint(
            format!("rows more than a day ahead of the clock: {count}, the first of {first_time}"),
            "they are counted in their windows and close no others; check the clock of the sender",
        );
    }

    /// Whether a row is late. A row of a join has no window yet, so it is compared with the watermark itself.
    #[inline]
    fn is_late(&self, partition_index: usize, time_us: i64) -> bool {
        match self.join {
            Some(_) => {
                time_us.saturating_add(self.job.plan.lateness_us)
                    < self.engine.effective_watermark_us(partition_index)
            }
            None => self.engine.is_late(partition_index, time_us),
        }
    }

    /// Whether the stage keeps earlier rows for dedupe or a join.
    pub(crate) fn retains_rows(&self) -> bool {
        self.dedupe.is_some() || self.join.is_some()
    }

    /// Returns the event time before which all rows have expired.
    pub(crate) fn expired_before_us(&self) -> i64 {
        self.expired_before_us
    }

    /// Expires the dedupe and join entries that no future row can match.
    pub(crate) fn expire(&mut self) {
        if !self.retains_rows() {
            return;
        }

        // The time before which new rows of one side of a join are late; for `None`, those of all partitions.
        let cutoff_us = |side: Option<Side>| {
            let is_on_side = |partition: &Partition| side.is_none_or(|side| side == self.side(partition));
            let partitions =
                self.partitions.iter().enumerate().filter(|(_, partition)| is_on_side(partition));
            let unpartitioned =
                if self.partitions.is_empty() { Some(self.engine.effective_watermark_us(0)) } else { None };
            let watermark_us = partitions
                .map(|(index, _)| self.engine.effective_watermark_us(index))
                .min()
                .or(unpartitioned)
                .unwrap_or(i64::MIN);
            watermark_us.saturating_sub(self.job.plan.lateness_us)
        };

        let overall_cutoff_us = cutoff_us(None);
        let left_cutoff_us = cutoff_us(Some(Side::Left));
        let right_cutoff_us = cutoff_us(Some(Side::Right));
        let mut expired_before_us = i64::MAX;
        if let Some(dedupe) = &mut self.dedupe {
            let window_length_us = match self.job.plan.windows {
                Windows::Session { .. } => 0,
                windows => windows.max_length_us(),
            };
            dedupe.evict_before(overall_cutoff_us.saturating_sub(window_length_us));
            // The dedupe state expires in whole time buckets, so allow for twice its interval.
            let within_us = self.job.dedupe_within_us.unwrap_or_default();
            expired_before_us = overall_cutoff_us
                .saturating_sub(window_length_us)
                .saturating_sub(within_us.saturating_mul(2));
        }

        if let Some(join) = &mut self.join {
            join.evict_before(Side::Left, right_cutoff_us);
            join.evict_before(Side::Right, left_cutoff_us);
            let within_us = self.job.join_within_us.unwrap_or_default();
            expired_before_us =
                expired_before_us.min(left_cutoff_us.min(right_cutoff_us).saturating_sub(within_us));
        }
        self.expired_before_us = expired_before_us;
    }

    fn side(&self, partition: &Partition) -> Side {
        if self.job.parser.joined_topic.as_ref() == Some(&partition.topic) { Side::Right } else { Side::Left }
    }

    /// Serializes the whole state for [`Stage::restore`].
    pub(crate) fn save(&self) -> Vec<u8> {
        let sections = [
            self.engine.save(),
            self.dedupe.as_ref().map_or_default(Deduplicator::save),
            self.join.as_ref().map_or_default(IntervalJoin::save),
            serde_json::to_vec(&self.partitions).unwrap_or_default(),
        ];
        sections.iter().flat_map(|part| [&(part.len() as u64).to_le_bytes(), &part[..]].concat()).collect()
    }

    /// Restores a stage from the output of [`Stage::save`].
    pub(crate) fn restore(job: &'a Job, saved: &[u8]) -> Result<Self, RestoreError> {
        let mut remaining_bytes = saved;
        let mut next_section = || {
            let (length, after) = remaining_bytes.split_first_chunk().ok_or(RestoreError::Corrupt)?;
            let length = usize::try_from(u64::from_le_bytes(*length)).map_err(|_| RestoreError::Corrupt)?;
            let (section, after) = after.split_at_checked(length).ok_or(RestoreError::Corrupt)?;
            remaining_bytes = after;
            Ok::<_, RestoreError>(section)
        };

        let engine = next_section()?;
        let dedupe = next_section()?;
        let join = next_section()?;
        let partitions = next_section()?;
        let mut stage = Self::new(job, Engine::restore(job.plan.clone(), engine)?);
        stage.dedupe =
            job.dedupe_within_us.map(|within| Deduplicator::restore(within, dedupe)).transpose()?;
        stage.join = job.join_within_us.map(|within| IntervalJoin::restore(within, join)).transpose()?;
        stage.partitions = serde_json::from_slice(partitions).map_err(|_| RestoreError::Corrupt)?;
        Ok(stage)
    }
}

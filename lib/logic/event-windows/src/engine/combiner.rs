//! Aggregates a run of events apart from the engine, so that several threads can share the work.

use std::collections::HashMap;
use std::ops::Range;

use foldhash::fast::RandomState;

use super::{Engine, Group, WindowAssigner, WindowStore, get_or_open_pane, group_bytes};
use crate::aggregate::Accumulator;
use crate::{Aggregate, Input, Plan, Windows};

/// The partial aggregates of consecutive events of an input with one partition; see [`Engine::merge_combiner`].
///
/// A combiner lives for about a thousand events, so it keeps all groups in a few flat buffers.
#[derive(Debug)]
pub struct Combiner {
    assigner: WindowAssigner,
    empty_group: Vec<Accumulator>,
    /// The index in `accumulators` of each group's first one, by window start and key.
    offsets: HashMap<(i64, KeyId), usize, RandomState>,
    /// The window start of each group, and the range of its key in `key_bytes`.
    groups: Vec<(i64, Range<usize>)>,
    accumulators: Vec<Accumulator>,
    key_bytes: Vec<u8>,
    long_key_numbers: HashMap<Box<[u8]>, u64, RandomState>,
    latest_us: i64,
}

/// Identifies a key in three words, which are faster to hash and compare than bytes: its length, and the content
/// of a short key or the number of a long one.
type KeyId = (usize, u64, u64);

impl Combiner {
    /// Creates an empty combiner. Returns `None` for sessions, and for distinct values and quantiles,
    /// which take as long to merge as to add.
    pub fn new(plan: &Plan) -> Option<Self> {
        const EXPECTED_GROUPS: usize = 56;

        let is_large =
            |aggregate: &Aggregate| matches!(aggregate, Aggregate::Distinct | Aggregate::Quantile(_));
        if matches!(plan.windows, Windows::Session { .. }) || plan.aggregates.iter().any(is_large) {
            return None;
        }

        plan.validate().ok()?;
        Some(Self {
            assigner: WindowAssigner::new(plan.windows),
            empty_group: super::new_accumulators(plan).into(),
            offsets: HashMap::with_capacity_and_hasher(EXPECTED_GROUPS, RandomState::default()),
            groups: Vec::with_capacity(EXPECTED_GROUPS),
            accumulators: Vec::with_capacity(EXPECTED_GROUPS * plan.aggregates.len()),
            key_bytes: Vec::new(),
            long_key_numbers: HashMap::default(),
            latest_us: i64::MIN,
        })
    }

    /// Adds an event, as [`Engine::add`] takes it.
    #[inline]
    pub fn add<'a>(
        &mut self,
        time_us: i64,
        key: &[u8],
        values: impl IntoIterator<Item = Input<'a>, IntoIter: Clone>,
    ) {
        let values = values.into_iter();
        self.latest_us = self.latest_us.max(time_us);
        let key_id = self.key_id(key);
        let mut start = self.assigner.latest_start_cached(time_us);

        while self.assigner.end(start) > time_us {
            let offset = match self.offsets.get(&(start, key_id)) {
                Some(offset) => *offset,
                None => self.open_group(start, key_id, key),
            };
            let accumulators = &mut self.accumulators[offset..offset + self.empty_group.len()];
            for (accumulator, value) in accumulators.iter_mut().zip(values.clone()) {
                accumulator.add(time_us, value);
            }
            let Some(previous_start) = self.assigner.previous_start(start) else { break };
            start = previous_start;
        }
    }

    /// Returns the time of the latest event, in microseconds since the Unix epoch.
    pub fn latest_us(&self) -> i64 {
        self.latest_us
    }

    /// Returns the number of partial aggregates: one for each window and key.
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// The first and the last word of a short key overlap, and together cover all of it.
    #[inline]
    fn key_id(&mut self, key: &[u8]) -> KeyId {
        if key.len() > 16 {
            (key.len(), self.long_key_number(key), 0)
        } else if let (Some(first), Some(last)) = (key.first_chunk::<8>(), key.last_chunk()) {
            (key.len(), u64::from_le_bytes(*first), u64::from_le_bytes(*last))
        } else if let (Some(first), Some(last)) = (key.first_chunk::<4>(), key.last_chunk()) {
            (key.len(), u32::from_le_bytes(*first).into(), u32::from_le_bytes(*last).into())
        } else {
            (key.len(), key.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)), 0)
        }
    }

    fn long_key_number(&mut self, key: &[u8]) -> u64 {
        if let Some(number) = self.long_key_numbers.get(key) {
            return *number;
        }
        let number = self.long_key_numbers.len() as u64;
        self.long_key_numbers.insert(key.into(), number);
        number
    }

    fn open_group(&mut self, start: i64, key_id: KeyId, key: &[u8]) -> usize {
        let offset = self.accumulators.len();
        let key_start = self.key_bytes.len();
        self.accumulators.extend_from_slice(&self.empty_group);
        self.key_bytes.extend_from_slice(key);
        self.groups.push((start, key_start..self.key_bytes.len()));
        self.offsets.insert((start, key_id), offset);
        offset
    }
}

impl Engine {
    /// Merges a combiner of the same plan, with the same effect as pushing its events to partition 0.
    ///
    /// Returns `false` and changes nothing if the order of the events could matter: if one may be late, or a row
    /// becomes due. The caller must then push them one by one.
    pub fn merge_combiner(&mut self, combiner: Combiner) -> bool {
        let Combiner { groups, accumulators, key_bytes, latest_us, .. } = combiner;
        let watermark_us = self.watermark_us.max(latest_us.saturating_sub(self.plan.watermark_delay_us));
        let first_start = groups.iter().map(|(start, _)| *start).min();
        let first_end_us = first_start.map_or(i64::MAX, |start| self.assigner.end(start));
        let WindowStore::Panes(panes) = &mut self.store else { return false };

        if self.is_pre_aggregator
            || self.partitions.len() != 1
            || watermark_us >= first_end_us.min(self.next_fire_us)
        {
            return false;
        }

        let mut accumulators = accumulators.into_iter();
        for (start, key_range) in groups {
            let window = (start, self.assigner.end(start));
            let pane = get_or_open_pane(panes, &self.plan, self.watermark_us, &mut self.next_fire_us, window);
            let key = &key_bytes[key_range];
            let partials = accumulators.by_ref().take(self.plan.aggregates.len());
            if let Some(group) = pane.groups.get_mut(key) {
                for (partial, total) in partials.zip(&mut group.accumulators) {
                    total.merge(partial);
                }
            } else {
                self.memory_bytes += group_bytes(&self.plan, key);
                pane.groups.insert(key.into(), Group { accumulators: partials.collect(), emitted_rows: 0 });
            }
        }

        self.observe_time(0, latest_us, &mut |_| {});
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn keys_that_differ_in_their_length_or_in_any_byte_have_different_ids() {
        let windows = Windows::Tumbling { size_us: 1_000_000 };
        let aggregates = vec![Aggregate::Count];
        let plan =
            Plan { windows, watermark_delay_us: 0, lateness_us: 0, emit: crate::Emit::Final, aggregates };
        let mut combiner = Combiner::new(&plan).unwrap();
        let mut ids = HashSet::new();

        for length in 0..40 {
            // The last index changes no byte.
            for changed in 0..=length {
                let key: Vec<_> = (0..length).map(|index| u8::from(index == changed)).collect();
                assert!(ids.insert(combiner.key_id(&key)), "{key:?}");
                assert!(ids.contains(&combiner.key_id(&key)), "{key:?}");
            }
        }
    }
}

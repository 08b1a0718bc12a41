//! Aggregates a run of events apart from the engine, so that several threads can share the work.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;

use super::{Engine, Pane, WindowStore, get_or_open_pane, group_bytes, merge_accumulators};
use crate::{Aggregate, Input, Plan, Windows};

/// The partial aggregates of consecutive events of an input with one partition; see [`Engine::merge_combiner`].
#[derive(Debug)]
pub struct Combiner {
    engine: Engine,
    latest_us: i64,
}

impl Combiner {
    /// Creates an empty combiner. Returns `None` for sessions, and for sketches, which are costly to create and
    /// may depend on how the events are grouped.
    pub fn new(plan: &Plan) -> Option<Self> {
        let is_sketch =
            |aggregate: &Aggregate| matches!(aggregate, Aggregate::Distinct | Aggregate::Quantile(_));
        if matches!(plan.windows, Windows::Session { .. }) || plan.aggregates.iter().any(is_sketch) {
            return None;
        }
        Some(Self { engine: Engine::pre_aggregator(plan.clone()).ok()?, latest_us: i64::MIN })
    }

    /// Adds an event, as [`Engine::add`] takes it.
    #[inline]
    pub fn add<'a>(&mut self, time_us: i64, key: &[u8], values: impl Iterator<Item = Input<'a>> + Clone) {
        self.latest_us = self.latest_us.max(time_us);
        self.engine.push_to_panes(i64::MIN, time_us, key, values, &mut |_| {});
    }

    /// Returns the time of the latest event, in microseconds since the Unix epoch.
    pub fn latest_us(&self) -> i64 {
        self.latest_us
    }

    /// Returns the number of partial aggregates: one for each window and key.
    pub fn group_count(&self) -> usize {
        match &self.engine.store {
            WindowStore::Panes(panes) => panes.values().map(|pane| pane.groups.len()).sum(),
            WindowStore::Sessions(_) => 0,
        }
    }

    fn into_panes(self) -> BTreeMap<i64, Pane> {
        if let WindowStore::Panes(panes) = self.engine.store { panes } else { BTreeMap::new() }
    }
}

impl Engine {
    /// Merges a combiner of the same plan, with the same effect as pushing its events to partition 0.
    ///
    /// Returns `false` and changes nothing if the order of the events could matter: if one may be late, or a row
    /// becomes due. The caller must then push them one by one.
    pub fn merge_combiner(&mut self, combiner: Combiner) -> bool {
        let latest_us = combiner.latest_us;
        let partial_panes = combiner.into_panes();
        let watermark_us = self.watermark_us.max(latest_us.saturating_sub(self.plan.watermark_delay_us));
        let first_end_us = partial_panes.keys().next().map_or(i64::MAX, |start| self.assigner.end(*start));
        let WindowStore::Panes(panes) = &mut self.store else { return false };
        if self.is_pre_aggregator
            || self.partitions.len() != 1
            || watermark_us >= first_end_us.min(self.next_fire_us)
        {
            return false;
        }
        for (start, partial_pane) in partial_panes {
            let window = (start, self.assigner.end(start));
            let pane = get_or_open_pane(panes, &self.plan, self.watermark_us, &mut self.next_fire_us, window);
            for (key, partial) in partial_pane.groups {
                match pane.groups.entry(key) {
                    Entry::Occupied(entry) => {
                        merge_accumulators(&mut entry.into_mut().accumulators, partial.accumulators);
                    }
                    Entry::Vacant(entry) => {
                        self.memory_bytes += group_bytes(&self.plan, entry.key());
                        entry.insert(partial);
                    }
                }
            }
        }
        self.observe_time(0, latest_us, &mut |_| {});
        true
    }
}

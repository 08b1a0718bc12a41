//! Deduplication of events within a time interval.

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;

use crate::RestoreError;
use crate::codec::{Reader, Writer};

/// Remembers each event identity for as long as another event with that identity counts as a duplicate.
#[derive(Debug)]
pub struct Deduplicator {
    within_us: i64,
    /// Identities and their timestamps, in time buckets of length `within_us`. An identity occurs at most
    /// once in each bucket.
    buckets: BTreeMap<i64, HashMap<Box<[u8]>, i64, RandomState>>,
}

impl Deduplicator {
    /// Creates a deduplicator that keeps the first of two events with the same identity that are less than
    /// `within_us` apart.
    pub fn new(within_us: i64) -> Self {
        Self { within_us: within_us.max(1), buckets: BTreeMap::new() }
    }

    /// Records an event and returns `true`, or returns `false` if it is a duplicate.
    pub fn insert(&mut self, identity: &[u8], time_us: i64) -> bool {
        let bucket = time_us.div_euclid(self.within_us);
        let nearby_buckets = self.buckets.range(bucket.saturating_sub(1)..=bucket.saturating_add(1));
        let is_duplicate = nearby_buckets
            .filter_map(|(_, identities)| identities.get(identity))
            .any(|other| time_us.abs_diff(*other) < self.within_us.unsigned_abs());
        if !is_duplicate {
            self.buckets.entry(bucket).or_default().insert(identity.into(), time_us);
        }
        !is_duplicate
    }

    /// Evicts identities that no event at or after `time_us` can duplicate.
    pub fn evict_before(&mut self, time_us: i64) {
        let bucket = time_us.div_euclid(self.within_us).saturating_sub(1);
        if self.buckets.first_key_value().is_some_and(|(first, _)| *first < bucket) {
            self.buckets = self.buckets.split_off(&bucket);
        }
    }

    /// Returns the number of remembered identities.
    pub fn count(&self) -> usize {
        self.buckets.values().map(HashMap::len).sum()
    }

    /// Serializes the state, for [`Deduplicator::restore`].
    pub fn save(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.write_i64(self.within_us);
        writer.write_length(self.count());
        for (identity, time) in self.buckets.values().flatten() {
            writer.write_bytes(identity);
            writer.write_i64(*time);
        }
        writer.0
    }

    /// Restores a deduplicator from the output of [`Deduplicator::save`].
    ///
    /// # Errors
    /// Fails if the bytes are corrupt or were saved with a different `within_us`.
    pub fn restore(within_us: i64, saved: &[u8]) -> Result<Self, RestoreError> {
        let mut reader = Reader(saved);
        let mut deduplicator = Self::new(within_us);
        if reader.read_i64()? != deduplicator.within_us {
            return Err(RestoreError::PlanMismatch);
        }

        for _ in 0..reader.read_u64()? {
            let identity = reader.read_bytes()?.into();
            let time = reader.read_i64()?;
            deduplicator
                .buckets
                .entry(time.div_euclid(deduplicator.within_us))
                .or_default()
                .insert(identity, time);
        }

        if reader.0.is_empty() { Ok(deduplicator) } else { Err(RestoreError::Corrupt) }
    }
}

//! Remembers where recent keys were read, to notice rows that belong together but are processed apart.

use std::hash::{BuildHasher, RandomState};

const BUCKETS: usize = 1 << 16;

/// The latest row of each hash bucket of keys. A key may displace another, so this finds a topic that spreads its keys,
/// but not each such row.
pub(super) struct Sightings {
    within_us: u64,
    hasher: RandomState,
    buckets: Vec<Option<Sighting>>,
}

#[derive(Clone, Copy)]
struct Sighting {
    key_hash: u64,
    time_us: i64,
    task: usize,
}

impl Sightings {
    /// Rows belong together if they have the same key and are at most `within_us` apart.
    pub(super) fn new(within_us: i64) -> Self {
        Self { within_us: within_us.unsigned_abs(), hasher: RandomState::new(), buckets: vec![None; BUCKETS] }
    }

    /// Records a row. Only rows with the same number `task` can meet.
    pub(super) fn record(&mut self, key: &[u8], time_us: i64, task: usize) {
        let key_hash = self.hasher.hash_one(key);
        self.buckets[bucket(key_hash)] = Some(Sighting { key_hash, time_us, task });
    }

    /// Returns the task of a recorded row that belongs with this one, if that is another task.
    pub(super) fn find_elsewhere(&self, key: &[u8], time_us: i64, task: usize) -> Option<usize> {
        let key_hash = self.hasher.hash_one(key);
        let other = self.buckets[bucket(key_hash)]?;

        let belongs_together =
            other.key_hash == key_hash && other.time_us.abs_diff(time_us) <= self.within_us;
        if belongs_together && other.task != task { Some(other.task) } else { None }
    }
}

fn bucket(key_hash: u64) -> usize {
    usize::try_from(key_hash % BUCKETS as u64).unwrap_or_default()
}

//! Interval join of two streams.

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;

use crate::RestoreError;
use crate::codec::{Reader, Writer};

/// One of the two inputs of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The stream that the other is joined to.
    Left,
    /// The stream that is joined to the left one.
    Right,
}

/// An inner join of rows that have the same key and are at most a given time apart. Each pair is emitted
/// once, when its second row arrives, from either side.
#[derive(Debug)]
pub struct IntervalJoin {
    within_us: i64,
    left: SideBuffer,
    right: SideBuffer,
}

/// The rows of one key, by timestamp and arrival order.
type RowsByTime = BTreeMap<(i64, u64), Box<[u8]>>;

/// The buffered rows of one side, indexed by key and by time.
#[derive(Debug, Default)]
struct SideBuffer {
    rows: HashMap<Box<[u8]>, RowsByTime, RandomState>,
    /// The key of each row, by timestamp and arrival order, for eviction.
    keys_by_time: BTreeMap<(i64, u64), Box<[u8]>>,
    /// The arrival counter, which orders rows with equal timestamps.
    next_sequence: u64,
}

impl IntervalJoin {
    /// Creates a join that pairs rows at most `within_us` apart.
    pub fn new(within_us: i64) -> Self {
        Self { within_us: within_us.max(0), left: SideBuffer::default(), right: SideBuffer::default() }
    }

    /// Buffers a row and passes its matches to `sink`, ordered by the time of the buffered row. `sink`
    /// receives the later of the two timestamps, the left row and the right row.
    pub fn push(
        &mut self,
        side: Side,
        time_us: i64,
        key: &[u8],
        row: &[u8],
        sink: &mut impl FnMut(i64, &[u8], &[u8]),
    ) {
        let (own_buffer, opposite_buffer) = match side {
            Side::Left => (&mut self.left, &self.right),
            Side::Right => (&mut self.right, &self.left),
        };
        let earliest = time_us.saturating_sub(self.within_us);
        let latest = time_us.saturating_add(self.within_us);
        for (&(time, _), matched_row) in opposite_buffer
            .rows
            .get(key)
            .into_iter()
            .flat_map(|rows| rows.range((earliest, 0)..=(latest, u64::MAX)))
        {
            let pair_time_us = time.max(time_us);
            match side {
                Side::Left => sink(pair_time_us, row, matched_row),
                Side::Right => sink(pair_time_us, matched_row, row),
            }
        }

        own_buffer.insert(time_us, key, row);
    }

    /// Evicts the rows of `side` that cannot match any row of the other side at or after `time_us`.
    pub fn evict_before(&mut self, side: Side, time_us: i64) {
        let buffer = match side {
            Side::Left => &mut self.left,
            Side::Right => &mut self.right,
        };
        buffer.evict_before(time_us.saturating_sub(self.within_us));
    }

    /// Serializes the buffered rows, for [`IntervalJoin::restore`].
    pub fn save(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.write_i64(self.within_us);
        for buffer in [&self.left, &self.right] {
            writer.write_length(buffer.keys_by_time.len());
            for (position, key) in &buffer.keys_by_time {
                writer.write_i64(position.0);
                writer.write_bytes(key);
                writer.write_bytes(
                    buffer.rows.get(key).and_then(|rows| rows.get(position)).map_or(&[], |row| row),
                );
            }
        }

        writer.0
    }

    /// Restores a join from the output of [`IntervalJoin::save`].
    ///
    /// # Errors
    /// Fails if the bytes are corrupt or were saved with a different `within_us`.
    pub fn restore(within_us: i64, saved: &[u8]) -> Result<Self, RestoreError> {
        let mut reader = Reader(saved);
        let mut join = Self::new(within_us);
        if reader.read_i64()? != join.within_us {
            return Err(RestoreError::PlanMismatch);
        }

        for buffer in [&mut join.left, &mut join.right] {
            for _ in 0..reader.read_u64()? {
                let time = reader.read_i64()?;
                let key = reader.read_bytes()?;
                let row = reader.read_bytes()?;
                buffer.insert(time, key, row);
            }
        }

        if reader.0.is_empty() { Ok(join) } else { Err(RestoreError::Corrupt) }
    }
}

impl SideBuffer {
    fn insert(&mut self, time_us: i64, key: &[u8], row: &[u8]) {
        let position = (time_us, self.next_sequence);
        self.next_sequence += 1;
        self.rows.entry(key.into()).or_default().insert(position, row.into());
        self.keys_by_time.insert(position, key.into());
    }

    fn evict_before(&mut self, time_us: i64) {
        while let Some(oldest_entry) =
            self.keys_by_time.first_entry().filter(|oldest_entry| oldest_entry.key().0 < time_us)
        {
            let (position, key) = oldest_entry.remove_entry();
            if let Some(rows) = self.rows.get_mut(&key) {
                rows.remove(&position);
                if rows.is_empty() {
                    self.rows.remove(&key);
                }
            }
        }
    }
}

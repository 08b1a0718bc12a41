//! Recognizes the rows that a snapshot repeats, in the topic of a source with `mode: snapshot`.
//!
//! Such a row was aggregated, or kept as late or rejected, when it first came. The rows are remembered as digests in
//! memory. Only the offsets of their snapshots are committed, and a member that gets the partition reads those again.

use std::collections::HashSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The number of messages that are read again for a group which has not recorded where its snapshots start.
const UNRECORDED_SNAPSHOT_MESSAGES: i64 = 5_000_000;

/// The offsets of the remembered snapshots in one partition. They are committed with its offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotOffsets {
    /// The last complete snapshot that had at least half the rows of the baseline before it. So the rows of a table
    /// that was emptied are still known when it is filled again.
    baseline: Range<i64>,
    /// The start of the last snapshot if that was smaller, and of the abandoned ones after it.
    previous_start: i64,
    /// The start of the snapshot that is being read, or of the next one.
    current_start: i64,
}

impl SnapshotOffsets {
    /// Returns the offsets of a group that has read up to `next_offset` without recording them.
    pub(super) fn unrecorded(next_offset: i64) -> Self {
        let baseline = next_offset.saturating_sub(UNRECORDED_SNAPSHOT_MESSAGES).max(0)..next_offset;
        Self { baseline, previous_start: next_offset, current_start: next_offset }
    }
}

/// The digests of the rows of one partition's last snapshots.
pub(super) struct Repeats {
    offsets: SnapshotOffsets,
    baseline: HashSet<u64>,
    previous: HashSet<u64>,
    current: HashSet<u64>,
}

impl Repeats {
    /// Creates it without rows. The caller passes those of [`Self::ranges_to_restore`] to [`Self::restore`].
    pub(super) fn new(offsets: SnapshotOffsets) -> Self {
        Self { offsets, baseline: HashSet::new(), previous: HashSet::new(), current: HashSet::new() }
    }

    pub(super) fn offsets(&self) -> &SnapshotOffsets {
        &self.offsets
    }

    pub(super) fn ranges_to_restore(&self, next_offset: i64) -> [Range<i64>; 2] {
        [self.offsets.baseline.clone(), self.offsets.previous_start..next_offset]
    }

    pub(super) fn restore(&mut self, offset: i64, digest: u64) {
        if offset >= self.offsets.current_start {
            self.current.insert(digest);
        } else if offset >= self.offsets.previous_start {
            self.previous.insert(digest);
        } else {
            self.baseline.insert(digest);
        }
    }

    /// Records a row of the current snapshot. Returns whether an earlier snapshot had it.
    pub(super) fn observe(&mut self, digest: u64) -> bool {
        self.current.insert(digest);
        self.baseline.contains(&digest) || self.previous.contains(&digest)
    }

    /// Starts a snapshot at this offset. One that has not ended was abandoned, but its rows were handled.
    pub(super) fn start_snapshot(&mut self, offset: i64) {
        self.previous.extend(self.current.drain());
        self.offsets.current_start = offset;
    }

    /// Ends the current snapshot before this offset.
    pub(super) fn end_snapshot(&mut self, next_offset: i64) {
        let rows = std::mem::take(&mut self.current);
        if rows.len() * 2 >= self.baseline.len() {
            self.baseline = rows;
            self.previous = HashSet::new();
            self.offsets.baseline = self.offsets.current_start..next_offset;
            self.offsets.previous_start = next_offset;
        } else {
            self.previous = rows;
            self.offsets.previous_start = self.offsets.current_start;
        }

        self.offsets.current_start = next_offset;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy)]
    enum Entry {
        Start,
        Row(u64),
        End,
    }

    fn abandoned(rows: Range<u64>) -> Vec<Entry> {
        [Entry::Start].into_iter().chain(rows.map(Entry::Row)).collect()
    }

    fn complete(rows: Range<u64>) -> Vec<Entry> {
        [abandoned(rows), vec![Entry::End]].concat()
    }

    /// Reads a partition, with a restart before the message at `restart_offset`. Returns the rows that are new.
    fn new_rows(partition: &[Entry], restart_offset: i64) -> Vec<u64> {
        let mut repeats = Repeats::new(SnapshotOffsets::unrecorded(0));
        let mut new_rows = Vec::new();
        for (offset, entry) in (0..).zip(partition) {
            if offset == restart_offset {
                repeats = Repeats::new(repeats.offsets().clone());
                for earlier in repeats.ranges_to_restore(offset).into_iter().flatten() {
                    if let Entry::Row(row) = partition[usize::try_from(earlier).unwrap()] {
                        repeats.restore(earlier, row);
                    }
                }
            }

            match *entry {
                Entry::Start => repeats.start_snapshot(offset),
                Entry::Row(row) if !repeats.observe(row) => new_rows.push(row),
                Entry::Row(_) => {}
                Entry::End => repeats.end_snapshot(offset + 1),
            }
        }

        new_rows
    }

    #[test]
    fn each_row_is_new_once_wherever_the_run_restarts() {
        let histories = [
            // All rows but one are replaced, so the size tells nothing.
            ([complete(0..101), complete(100..201), complete(100..201), complete(100..210)], 210),
            ([complete(0..50), complete(0..0), complete(48..53), complete(0..60)], 60),
            ([abandoned(0..20), complete(0..50), abandoned(40..70), complete(0..80)], 80),
        ];
        for (snapshots, row_count) in histories {
            let partition = snapshots.concat();
            for restart_offset in (0..).take(partition.len()) {
                assert_eq!(
                    new_rows(&partition, restart_offset),
                    Vec::from_iter(0..row_count),
                    "{restart_offset}"
                );
            }
        }
    }
}

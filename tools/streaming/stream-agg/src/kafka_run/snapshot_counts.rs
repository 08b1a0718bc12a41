//! Tells lost rows from repeated ones, in the topic of a source with `mode: snapshot`.
//!
//! Each snapshot repeats the rows of closed windows, and dropping those loses nothing. So only the difference from
//! earlier snapshots counts towards the recent rows that kafka-lag judges.

use serde::{Deserialize, Serialize};
use streaming_records::RecentRows;

/// The number of rows above which the recent counts are halved.
const MAX_RECENT_ROWS: u32 = 1024;

/// The outcomes of one partition's snapshots. They are committed with the offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotCounts {
    /// The size of the largest snapshot; `None` if an earlier release has read them.
    max_rows: Option<u32>,
    previous: RecentRows,
    current: RecentRows,
}

impl SnapshotCounts {
    /// Returns the counts of a partition that was never read.
    pub(super) fn new() -> Self {
        Self { max_rows: Some(0), ..Self::default() }
    }

    pub(super) fn count(&mut self, is_late: bool, is_rejected: bool) {
        self.current.add(RecentRows { rows: 1, late: is_late.into(), rejected: is_rejected.into(), lost: 0 });
    }

    /// Ends the snapshot that is being read, and adds what is new in it to `recent`.
    pub(super) fn finish(&mut self, recent: &mut RecentRows) {
        let current = std::mem::take(&mut self.current);
        if current.rows == 0 {
            return;
        }
        if self.max_rows.is_none() {
            // The earlier release has counted repeated rows as late.
            *recent = RecentRows::default();
        }
        // Any earlier row may be among the late ones, so this is a lower bound.
        let late = self.max_rows.map_or(0, |max_rows| current.late.saturating_sub(max_rows));
        let rejected = current.rejected.saturating_sub(self.previous.rejected);
        let valid_rows = |counts: RecentRows| counts.rows - counts.rejected;
        let new_valid_rows = valid_rows(current).saturating_sub(valid_rows(self.previous));
        recent.add(RecentRows { rows: new_valid_rows.max(late) + rejected, late, rejected, lost: 0 });
        while recent.rows > MAX_RECENT_ROWS {
            *recent = RecentRows {
                rows: recent.rows / 2,
                late: recent.late / 2,
                rejected: recent.rejected / 2,
                lost: 0,
            };
        }
        self.max_rows = self.max_rows.max(Some(current.rows));
        self.previous = current;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads snapshots of `[timely, late, rejected]` rows. Returns the recent `[rows, late, rejected]`.
    fn read(mut counts: SnapshotCounts, mut recent: RecentRows, snapshots: &[[u32; 3]]) -> [u32; 3] {
        for &[timely, late, rejected] in snapshots {
            (0..timely).for_each(|_| counts.count(false, false));
            (0..late).for_each(|_| counts.count(true, false));
            (0..rejected).for_each(|_| counts.count(false, true));
            // A transaction's marker and the end of the partition both end it.
            counts.finish(&mut recent);
            counts.finish(&mut recent);
        }
        [recent.rows, recent.late, recent.rejected]
    }

    fn read_new(snapshots: &[[u32; 3]]) -> [u32; 3] {
        read(SnapshotCounts::new(), RecentRows::default(), snapshots)
    }

    #[test]
    fn repeated_rows_count_once() {
        assert_eq!(read_new(&[[90, 0, 10], [5, 85, 10], [25, 85, 10], [5, 105, 10]]), [120, 0, 10]);
    }

    #[test]
    fn new_rows_of_closed_windows_are_late_once() {
        assert_eq!(read_new(&[[10, 0, 0], [0, 50, 0], [0, 50, 0]]), [50, 40, 0]);
    }

    #[test]
    fn table_that_is_emptied_and_filled_again_has_no_late_rows() {
        assert_eq!(read_new(&[[100, 0, 0], [0, 3, 0], [0, 100, 0]])[1], 0);
    }

    #[test]
    fn rejected_table_is_noticed_without_new_rows_and_so_is_its_repair() {
        let snapshots = [[5000, 0, 0], [0, 0, 5000], [0, 0, 5000], [0, 5000, 0]];
        let [rows, _, rejected] = read_new(&snapshots[..3]);
        assert!(rejected > rows / 2);
        let [rows, late, rejected] = read_new(&snapshots);
        assert!(late + rejected < rows / 2);
    }

    #[test]
    fn late_rows_of_an_earlier_release_are_forgotten() {
        let recent = RecentRows { rows: 600, late: 400, rejected: 0, lost: 0 };
        assert_eq!(read(SnapshotCounts::default(), recent, &[[2, 198, 0], [2, 198, 0]]), [200, 0, 0]);
    }
}

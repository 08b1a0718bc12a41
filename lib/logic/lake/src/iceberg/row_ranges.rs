//! The rows of a Parquet file that a reader needs.

use std::ops::Range;

/// The number of rows up to which reading them costs less than skipping them.
const MAX_READ_GAP: u64 = 32;

/// Ranges of row positions, in ascending order. None is empty, and none touches another.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RowRanges(Vec<Range<u64>>);

impl RowRanges {
    pub(super) fn all() -> Self {
        let mut all = Self::default();
        all.push(0..u64::MAX);
        all
    }

    /// Returns ranges that have these ascending positions, and the rows of small gaps between them.
    pub(super) fn around(positions: &[u64]) -> Self {
        let mut ranges = Self::default();
        for &position in positions {
            let start = match ranges.0.last() {
                Some(last) if position <= last.end + MAX_READ_GAP => last.end,
                _ => position,
            };
            ranges.push(start..position + 1);
        }

        ranges
    }

    /// Adds rows that follow all earlier ones.
    pub(super) fn push(&mut self, rows: Range<u64>) {
        match self.0.last_mut() {
            _ if rows.is_empty() => {}
            Some(last) if last.end == rows.start => last.end = rows.end,
            _ => self.0.push(rows),
        }
    }

    /// Returns the parts of the ranges that are inside `rows`.
    pub(super) fn within(&self, rows: &Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let first = self.0.partition_point(|range| range.end <= rows.start);
        let parts = self.0[first..].iter().map(|range| range.start.max(rows.start)..range.end.min(rows.end));
        parts.take_while(|part| !part.is_empty())
    }

    pub(super) fn overlaps(&self, rows: &Range<u64>) -> bool {
        self.within(rows).next().is_some()
    }

    pub(super) fn covers(&self, rows: &Range<u64>) -> bool {
        self.within(rows).next().as_ref() == Some(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_positions_share_a_range() {
        let ranges = RowRanges::around(&[0, 1, 1, 34, 68, 1000]);
        assert_eq!(ranges.0, [0..35, 68..69, 1000..1001]);
        assert_eq!(RowRanges::around(&[]), RowRanges::default());
    }

    #[test]
    fn ranges_are_cut_at_both_ends_of_the_rows() {
        let ranges = RowRanges(vec![0..10, 20..30, 40..50]);
        assert_eq!(ranges.within(&(9..41)).collect::<Vec<_>>(), [9..10, 20..30, 40..41]);
        assert!(!ranges.overlaps(&(10..20)) && !ranges.overlaps(&(25..25)) && !ranges.overlaps(&(50..60)));
        assert!(ranges.covers(&(20..30)) && !ranges.covers(&(20..31)) && !ranges.covers(&(19..30)));
    }
}

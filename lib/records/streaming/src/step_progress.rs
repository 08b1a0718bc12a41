//! What a step between topics tells others: its progress in event time, and what became of its recent rows.

use serde::{Deserialize, Serialize};

/// Lower bounds for the windows of all later results in a partition, in microseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowProgress {
    /// No later window starts before this time.
    pub start_us: i64,
    /// No later window ends before this time.
    pub end_us: i64,
}

impl WindowProgress {
    /// The message header with this value as JSON.
    pub const HEADER: &[u8] = b"bareplane.progress";

    /// Returns the earlier of each bound.
    #[must_use]
    pub fn min(self, other: Self) -> Self {
        Self { start_us: self.start_us.min(other.start_us), end_us: self.end_us.min(other.end_us) }
    }

    /// Returns the later of each bound.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { start_us: self.start_us.max(other.start_us), end_us: self.end_us.max(other.end_us) }
    }
}

/// The outcomes of about the last thousand rows of a partition: the field `recent` in the metadata of its offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentRows {
    /// The number of rows.
    pub rows: u32,
    /// Those whose windows were closed.
    pub late: u32,
    /// Those that could not be read, or broke a rule.
    pub rejected: u32,
    /// The late or oversized rows that a query's results may lack. They count until it is rebuilt.
    #[serde(default, skip_serializing)]
    pub lost: u32,
}

impl RecentRows {
    /// At this number of rows, all counts are halved.
    const MAX_ROWS: u32 = 1024;

    /// Reads the metadata of an offset. That of other programs has no rows.
    pub fn from_metadata(metadata: &str) -> Self {
        let metadata: serde_json::Value = serde_json::from_str(metadata).unwrap_or_default();
        Self::deserialize(&metadata["recent"]).unwrap_or_default()
    }

    /// Counts a row.
    #[inline]
    pub fn count(&mut self, is_late: bool, is_rejected: bool) {
        if self.rows >= Self::MAX_ROWS {
            *self = Self { rows: self.rows / 2, late: self.late / 2, rejected: self.rejected / 2, ..*self };
        }
        self.add(Self { rows: 1, late: is_late.into(), rejected: is_rejected.into(), lost: 0 });
    }

    /// Adds the counts of another partition.
    #[inline]
    pub fn add(&mut self, other: Self) {
        self.rows = self.rows.saturating_add(other.rows);
        self.late = self.late.saturating_add(other.late);
        self.rejected = self.rejected.saturating_add(other.rejected);
        self.lost = self.lost.saturating_add(other.lost);
    }
}

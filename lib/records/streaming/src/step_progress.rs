//! What a step between topics tells others: its progress in event time, and the rows that it has dropped.

use std::time::{SystemTime, UNIX_EPOCH};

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

/// The rows of a partition that are missing from a step's output. The counts only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DroppedRows {
    /// Those whose windows were closed.
    #[serde(rename = "late_total")]
    pub late: u64,
    /// Those that could not be read, or broke a rule.
    #[serde(rename = "rejected_total")]
    pub rejected: u64,
    /// The late or oversized rows that a query's results may lack. They count until it is rebuilt.
    #[serde(skip_serializing)]
    pub lost: u64,
}

impl DroppedRows {
    /// The header of a dropped row that is stored in a topic: `GROUP TOPIC`, the consumer group of the step that
    /// dropped it, and that topic. Several steps may share the topic.
    pub const STEP_HEADER: &[u8] = b"bareplane.step";

    /// Counts a row.
    #[inline]
    pub fn count(&mut self, is_late: bool, is_rejected: bool) {
        self.add(Self { late: is_late.into(), rejected: is_rejected.into(), lost: 0 });
    }

    /// Adds the counts of another partition.
    #[inline]
    pub fn add(&mut self, other: Self) {
        self.late = self.late.saturating_add(other.late);
        self.rejected = self.rejected.saturating_add(other.rejected);
        self.lost = self.lost.saturating_add(other.lost);
    }
}

/// The moment at which a step committed an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastCommit {
    /// The time, in milliseconds since 1970.
    pub at_ms: u64,
    /// Whether the run was to go on without end, so that no pause is expected.
    pub is_continuous: bool,
}

impl LastCommit {
    /// Returns the value for a commit at the current time.
    pub fn now(is_continuous: bool) -> Self {
        let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { at_ms: u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX), is_continuous }
    }
}

/// The fields in the JSON metadata of a step's offset that the health check reads. Each step writes those it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct StepReport {
    /// The dropped rows of a window, query or transform.
    #[serde(alias = "recent")]
    pub dropped: DroppedRows,
    /// The number of rows that a sink has rejected.
    pub rejected: u64,
    /// The reason why a sink has stopped the table.
    pub problem: Option<String>,
    /// The commit of this offset.
    pub last_commit: Option<LastCommit>,
    /// The earliest event time that a window has read in the partition, in microseconds since 1970.
    pub earliest_us: Option<i64>,
    /// The event time to which the partition has advanced the windows, in microseconds since 1970.
    pub latest_us: Option<i64>,
    /// The time since which the windows have waited for a snapshot's end mark, in milliseconds since 1970.
    pub snapshot_since_ms: Option<u64>,
    /// Whether the windows do not wait for the partition.
    #[serde(rename = "idle")]
    pub is_idle: bool,
    /// Whether all windows were closed at this offset.
    #[serde(rename = "over")]
    pub is_finished: bool,
    /// The facts of a Spark job.
    pub job: Option<JobReport>,
}

/// What a Spark job tells about itself, beside the offset of its first partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct JobReport {
    /// The URL of its checkpoint.
    pub checkpoint: Option<String>,
    /// The ID of the last request that it has fulfilled.
    pub request: u64,
    /// The start of its last comparison of the results with a fresh computation, in milliseconds since 1970.
    pub compared_at_ms: Option<u64>,
    /// The number of results that this comparison has found wrong.
    pub wrong_results: u64,
    /// The sum of the end offsets of its topic, as the job has left it.
    pub output_end: Option<i64>,
}

impl StepReport {
    /// Reads the metadata of an offset. That of other programs reports nothing.
    pub fn from_metadata(metadata: &str) -> Self {
        serde_json::from_str(metadata).unwrap_or_default()
    }
}

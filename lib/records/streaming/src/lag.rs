//! Records of Kafka consumer group lag.

use serde::{Deserialize, Serialize};

/// The lag of a consumer group in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lag")]
pub struct Lag {
    /// Time of the measurement.
    pub at: String,
    /// The ID of the Kafka consumer group whose lag was measured.
    pub group: String,
    /// The Kafka topic that the group consumes.
    pub topic: String,
    /// The partition, from 0.
    pub partition: i32,
    /// The group's committed offset, which it reads next; null if it has none in this partition.
    pub committed: Option<i64>,
    /// The log start offset: that of the oldest retained message.
    pub begin: i64,
    /// The last stable offset, which is the end for read-committed consumers.
    pub end: i64,
    /// Number of offsets between `committed` and `end`, including transaction markers and aborted messages; 0
    /// if no message is left to read; null if the group has no offset here, or one beyond the end.
    pub lag: Option<i64>,
    /// Age of the oldest message that the group has not read, in milliseconds; null if there is none, or it
    /// has no timestamp.
    pub age_ms: Option<u64>,
    /// Age of the partition's newest message, in milliseconds; null if not requested, or there is none.
    pub newest_age_ms: Option<u64>,
    /// The group's state in the partition.
    pub state: LagState,
}

/// The state of a consumer group in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LagState {
    /// No message is left to read.
    CaughtUp,
    /// Messages are left to read.
    Behind,
    /// The group has no committed offset in this partition.
    Uncommitted,
    /// Messages were deleted before the group read them.
    Expired,
    /// The group's offset is beyond the end, because the topic was recreated.
    Ahead,
}

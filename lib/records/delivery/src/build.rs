//! Builds of a CI server.

use serde::{Deserialize, Serialize};

/// A build that was started, and how it ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "build")]
pub struct Build {
    /// The job, with its folders.
    pub job: String,
    /// Its number in the queue; null if the server does not say.
    pub queue_id: Option<u64>,
    /// Its number in the job; null if it has not begun.
    pub number: Option<u64>,
    /// Where people find it; null if it has not begun.
    pub url: Option<String>,
    /// Whether it was there before, by `--idempotency-param`.
    pub attached: bool,
    /// How it ended; null if that is not known.
    pub result: Option<BuildResult>,
    /// How long it ran; null if it has not ended.
    pub duration_ms: Option<u64>,
}

/// How a build ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BuildResult {
    /// All went well.
    Success,
    /// It went through, and tests failed.
    Unstable,
    /// It failed.
    Failure,
    /// It was never made, since something before it failed.
    NotBuilt,
    /// Somebody ended it.
    Aborted,
    /// Somebody took it out of the queue.
    Cancelled,
}

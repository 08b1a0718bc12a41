//! Records of builds on a CI server.

use serde::{Deserialize, Serialize};

/// A triggered build and its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "build")]
pub struct Build {
    /// The job's name, including its Jenkins folders.
    pub job: String,
    /// The ID of the queue item; null if the server does not report it.
    pub queue_id: Option<u64>,
    /// The build number; null if the build has not started.
    pub number: Option<u64>,
    /// The URL of the build's page; null if the build has not started.
    pub url: Option<String>,
    /// Whether an existing build with the same `--idempotency-param` value was reused instead of starting a
    /// new one.
    pub attached: bool,
    /// The build's result; null if unknown.
    pub result: Option<BuildResult>,
    /// The build's duration, in milliseconds; null if it has not finished.
    pub duration_ms: Option<u64>,
}

/// The result of a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum BuildResult {
    /// The build succeeded.
    Success,
    /// The build completed, but tests failed.
    Unstable,
    /// The build failed.
    Failure,
    /// The build did not run, because an earlier step failed.
    NotBuilt,
    /// The build was aborted while it ran.
    Aborted,
    /// The build was removed from the queue.
    Cancelled,
}

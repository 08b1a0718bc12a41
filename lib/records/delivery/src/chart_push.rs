//! Records of chart edits that are pushed to a Git repository.

use serde::{Deserialize, Serialize};

/// The result of pushing an edit to a branch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "chart-push")]
pub struct ChartPush {
    /// The repository, as the user named it.
    pub repository: String,
    /// The Git branch that the edit is pushed to.
    pub branch: String,
    /// The resulting commit on the branch; null if there is none.
    pub commit: Option<String>,
    /// Number of push attempts.
    pub tries: u32,
    /// The URL of the merge request; null if there is none.
    pub merge_request: Option<String>,
    /// Error code: `refused`, `race_lost`, `auth`, `not_found`, `unreachable`, …; null if the edit is on the
    /// branch.
    pub error: Option<String>,
}

//! Charts: edits on their way to their repository.

use serde::{Deserialize, Serialize};

/// An edit that was pushed to a branch, or could not be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "chart-push")]
pub struct ChartPush {
    /// The repository, as it was named.
    pub repository: String,
    /// The branch it went to.
    pub branch: String,
    /// The commit that is there now; null if none is.
    pub commit: Option<String>,
    /// How often it was tried.
    pub tries: u32,
    /// The page of the merge request; null if there is none.
    pub merge_request: Option<String>,
    /// Why it is not there: `refused`, `race_lost`, `auth`, `not_found`, `unreachable`, …; null if it is.
    pub error: Option<String>,
}

//! Records of `SonarQube` quality gates.

use serde::{Deserialize, Serialize};

/// The state of a quality gate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "quality-gate")]
pub struct QualityGate {
    /// The project's name on the server; null if not reported.
    pub project: Option<String>,
    /// The server's gate status in lower case: `ok`, `warn`, `error`, `none`; or `failed` or `canceled` for
    /// an analysis that did not complete.
    pub status: String,
    /// The ID of the analysis; null if none was produced, or the project's latest one was requested.
    pub analysis_id: Option<String>,
    /// The reason why the analysis did not complete; null if it did.
    pub why: Option<String>,
    /// The gate's conditions.
    pub conditions: Vec<GateCondition>,
    /// The URL of a page with details.
    pub url: String,
}

/// A condition of a quality gate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GateCondition {
    /// The metric's key, such as `new_coverage`.
    pub metric: String,
    /// The condition's status in lower case: `ok`, `warn`, `error`.
    pub status: String,
    /// The comparison that fails the condition: `LT` (below the threshold) or `GT` (above it); null if not
    /// reported.
    pub comparator: Option<String>,
    /// The metric's limit that the quality gate sets; null if there is none.
    pub threshold: Option<String>,
    /// The measured value; null if there is none.
    pub current: Option<String>,
}

//! What SonarQube says of an analysis.

use serde::{Deserialize, Serialize};

/// The state of a quality gate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "quality-gate")]
pub struct QualityGate {
    /// The project, as the server calls it; null if it did not say.
    pub project: Option<String>,
    /// What the server says in lower case: `ok`, `warn`, `error`, `none`; of an analysis that came to
    /// no end `failed` or `canceled`.
    pub status: String,
    /// The analysis it is about; null if it never came to one, or the project's last was asked for.
    pub analysis_id: Option<String>,
    /// Why the analysis came to no end; null if it did.
    pub why: Option<String>,
    /// What the gate looks at.
    pub conditions: Vec<GateCondition>,
    /// Where to read more.
    pub url: String,
}

/// A condition of a quality gate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GateCondition {
    /// What is measured, such as `new_coverage`.
    pub metric: String,
    /// Whether it holds, in lower case: `ok`, `warn`, `error`.
    pub status: String,
    /// How a value that fails compares with the threshold: `LT` below, `GT` above; null if the server did not say.
    pub comparator: Option<String>,
    /// The threshold; null if there is none.
    pub threshold: Option<String>,
    /// The value; null if there is none.
    pub current: Option<String>,
}

//! Charts: values that change with a release.

use serde::{Deserialize, Serialize};

/// One value of a chart, or of what deploys it, that gets another content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "chart-value")]
pub struct ChartValue {
    /// The file.
    pub file: String,
    /// The line it stands on, from 1.
    pub line: u32,
    /// Its place in the file, such as `api.image.tag`.
    pub field: String,
    /// What stands there before; null if the key is new.
    pub before: Option<String>,
    /// What stands there after.
    pub after: String,
}

//! Records of the chart values that a release changes.

use serde::{Deserialize, Serialize};

/// A change to one value of a chart, or of the manifest that deploys it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "chart-value")]
pub struct ChartValue {
    /// The file that contains the value.
    pub file: String,
    /// The value's line, from 1.
    pub line: u32,
    /// The value's path in the file, such as `api.image.tag`.
    pub field: String,
    /// The old value; null if the key is new.
    pub before: Option<String>,
    /// The value that the release writes into the file.
    pub after: String,
    /// Whether `helm template` showed that the change sets the requested image, and no other.
    #[serde(default)]
    pub verified: bool,
}

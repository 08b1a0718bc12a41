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

/// A version of an image that a file puts into effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "chart-image")]
pub struct ChartImage {
    /// The values file or manifest.
    pub file: String,
    /// The image's registry and repository.
    pub image: String,
    /// The tag; null if there is none.
    pub tag: Option<String>,
    /// The digest that pins the image; null if there is none.
    pub digest: Option<String>,
    /// Whether `helm template` showed this version.
    pub verified: bool,
    /// In a history: the commit that put it into effect; absent for an uncommitted edit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// In a history: whether the file went back from it to an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<bool>,
}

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
    /// In a history: whether a person has withdrawn it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<bool>,
    /// In a history: whether every build of its tag is withdrawn, not only its digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag_rolled_back: Option<bool>,
    /// In a history: when it was put into effect, in RFC 3339; absent if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<String>,
}

/// The release of an image that an environment runs, and the ones that it can return to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "chart-release")]
pub struct ChartRelease {
    /// The values file or manifest of the environment.
    pub file: String,
    /// The image's registry and repository.
    pub image: String,
    /// The tag in effect; null if there is none.
    pub tag: Option<String>,
    /// When it was put into effect, in RFC 3339; null if that is unknown.
    pub released_at: Option<String>,
    /// The earlier versions that are not withdrawn, as `TAG[@DIGEST]`, the latest first; at most five.
    pub earlier: Vec<String>,
    /// The withdrawn releases: `TAG` for all builds of a version, `TAG@DIGEST` for one.
    pub withdrawn: Vec<String>,
    /// The running and earlier releases that the registry no longer has, which are left out of `earlier`; null if
    /// the registry could not be queried.
    pub missing: Option<Vec<String>>,
    /// The digest that pins the image; null if there is none.
    pub digest: Option<String>,
}

//! Records that compare images with their base images.

use delivery_records::PackageType;
use serde::{Deserialize, Serialize};

/// The result of checking whether an image, for one platform, is built on the current version of its base
/// image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "base")]
pub struct Base {
    /// The image, as the user named it.
    pub image: String,
    /// The platform, such as `linux/arm64`; null if the image could not be read.
    pub platform: Option<String>,
    /// The base image's name and tag; null if the base is unknown.
    pub base: Option<String>,
    /// The digest of the base that the image was built on; null if the image does not record it.
    pub used_digest: Option<String>,
    /// The digest that the base's tag currently points to; null if it could not be fetched.
    pub current_digest: Option<String>,
    /// Whether the image was built on the current version of its base image: stale, current or unknown.
    pub state: BaseState,
    /// The evidence for `state`, or the reason why it is unknown.
    pub why: String,
    /// Days from the base that was used (or else the image itself) to the current base; null if the image is
    /// current or the times are unknown.
    pub behind_days: Option<u32>,
    /// The packages that a rebuild would upgrade; null if they were not requested or could not be read.
    pub updates: Option<Vec<PackageUpdate>>,
    /// The image's position in the recommended rebuild order, from 1; null if it is not stale.
    pub rebuild_rank: Option<u32>,
    /// Error code if the image could not be read: `denied`, `not_found`, `timeout`, `remote`, `unreadable`,
    /// …; otherwise null.
    pub error: Option<String>,
}

/// The freshness of an image's base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum BaseState {
    /// The base has changed since the build, so a rebuild would update the image.
    Stale,
    /// There is no evidence either way.
    Unknown,
    /// A rebuild would use the same base.
    Current,
}

/// A package that a rebuild would upgrade.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PackageUpdate {
    /// The package's ecosystem, such as `deb` or `apk`.
    #[serde(rename = "type")]
    pub kind: PackageType,
    /// The name of the package that a rebuild would upgrade.
    pub name: String,
    /// The version in the image.
    pub before: String,
    /// The version in the current base image.
    pub after: String,
}

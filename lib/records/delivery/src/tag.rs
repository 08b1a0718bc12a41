//! Records of the selection of image tags.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The tag that was selected for deploying an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "tag")]
pub struct TagChoice {
    /// The image without a tag, such as `registry.lan/shop/api`.
    pub image: String,
    /// The deployed tag, or the deployed digest if a single tag is watched; null if not given.
    pub current: Option<String>,
    /// The tag to deploy. If none was found, it is the deployed tag; null if that is unknown too.
    pub selected: Option<String>,
    /// The digest of `selected`; null if it was not requested from the registry.
    pub digest: Option<String>,
    /// Number of eligible tags.
    pub candidates: u64,
    /// Number of ineligible tags by reason: `no_version`, `prerelease`, `constraint`, `ignored`,
    /// `not_allowed`, `not_extracted`, `no_number`, `attached`, `gone`, `platform`, `no_date`, `series`,
    /// `too_new`.
    pub skipped: BTreeMap<String, u64>,
    /// Whether the selection differs from the deployed version, or the deployed version is unknown.
    pub changed: bool,
    /// Error code if no tag was selected: `no_match`, `older`, `no_series`, `no_date`, `too_many`, `not_found`,
    /// `denied`, `timeout`, `remote`, …; otherwise null.
    pub error: Option<String>,
    /// The releases, as `TAG@DIGEST`, that were passed over because they were rolled back or are older than one that
    /// was; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_back: Vec<String>,
}

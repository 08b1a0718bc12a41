//! Images: which tag should run.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The tag of an image that should run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "tag")]
pub struct TagChoice {
    /// The image without a tag: `registry.lan/shop/api`.
    pub image: String,
    /// What runs: a tag, or a digest where one tag is watched; null if nobody said.
    pub current: Option<String>,
    /// The tag that should run. Where none was found it is the one that runs; null if that is
    /// not known either.
    pub selected: Option<String>,
    /// The digest `selected` stands for; null if the registry was not asked for it.
    pub digest: Option<String>,
    /// How many tags came into question.
    pub candidates: u64,
    /// How many did not, by the word for it: `no_version`, `prerelease`, `constraint`, `ignored`,
    /// `not_allowed`, `not_extracted`, `no_number`, `attached`, `gone`, `platform`, `no_date`.
    pub skipped: BTreeMap<String, u64>,
    /// Whether something else should run than does, or nothing is known to run.
    pub changed: bool,
    /// Why nothing was chosen: `no_match`, `older`, `too_many`, `not_found`, `denied`, `timeout`,
    /// `remote`, …; null if something was.
    pub error: Option<String>,
}

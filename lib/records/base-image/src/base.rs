//! What images are built on.

use records::PackageType;
use serde::{Deserialize, Serialize};

/// Whether an image, for one platform, is built on its base as it is today.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "base")]
pub struct Base {
    /// The image, as it was named.
    pub image: String,
    /// The platform, such as `linux/arm64`; null if the image could not be read.
    pub platform: Option<String>,
    /// The base, by name and tag; null if nobody says what it is.
    pub base: Option<String>,
    /// The digest of the base it was built on; null if the image does not say.
    pub used_digest: Option<String>,
    /// The digest the base's tag has today; null if that could not be asked.
    pub current_digest: Option<String>,
    /// The answer.
    pub state: BaseState,
    /// How it is known, or why it is not.
    pub why: String,
    /// How many days lie between the base it was built on, or else the image, and the base today; null if it is
    /// current, or their times are not known.
    pub behind_days: Option<u32>,
    /// The packages a rebuild would bring in a newer version; null if nobody asked, or they could not be read.
    pub updates: Option<Vec<PackageUpdate>>,
    /// Which one to rebuild first, from 1; null if it is not stale.
    pub rebuild_rank: Option<u32>,
    /// Why it could not be read: `denied`, `not_found`, `timeout`, `remote`, `unreadable`, …; null if it was.
    pub error: Option<String>,
}

/// Whether a base is the one of today.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum BaseState {
    /// The base has changed since: a rebuild brings something new.
    Stale,
    /// Nothing proves either.
    Unknown,
    /// A rebuild brings the same base again.
    Current,
}

/// A package that a rebuild brings in a newer version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PackageUpdate {
    /// Its kind.
    #[serde(rename = "type")]
    pub kind: PackageType,
    /// Its name.
    pub name: String,
    /// The version in the image.
    pub before: String,
    /// The version in the base today.
    pub after: String,
}

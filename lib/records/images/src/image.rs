//! Images of containers.

use serde::{Deserialize, Serialize};

/// An image for one platform, as it is now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "image")]
pub struct Image {
    /// Where it is, as it was named.
    pub target: String,
    /// The manifest's digest; null if there is no manifest, as in an archive of Docker's.
    pub digest: Option<String>,
    /// The config's digest, which Docker calls the image's id.
    pub config_digest: String,
    /// The manifest's media type.
    pub media_type: String,
    /// What it runs on, such as `linux/amd64`; null if it does not say.
    pub platform: Option<String>,
    /// Manifest, config and layers as they are stored, bytes.
    pub size_bytes: u64,
    /// The layers, the lowest first.
    pub layers: Vec<ImageLayer>,
    /// The names it has there.
    pub tags: Vec<String>,
}

/// A layer as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ImageLayer {
    /// The digest of its blob, compressed or not.
    pub digest: String,
    /// The digest of its tar file, uncompressed.
    pub diff_id: String,
    /// The size of its blob, bytes.
    pub size_bytes: u64,
    /// The media type of its blob.
    pub media_type: String,
}

/// An image that was just built.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BuiltImage {
    /// The image.
    #[serde(flatten)]
    pub image: Image,
    /// How long building took.
    pub duration_ms: u64,
    /// Whether a second build gave the same digest; null if there was none.
    pub reproducible: Option<bool>,
}

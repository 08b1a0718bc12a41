//! Records of container images and their layers.

use serde::{Deserialize, Serialize};

/// A container image for one platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "image")]
pub struct Image {
    /// The image's location, as the user named it.
    pub target: String,
    /// The manifest's digest; null if there is no manifest, as in a Docker archive.
    pub digest: Option<String>,
    /// The config's digest, which Docker calls the image ID.
    pub config_digest: String,
    /// The manifest's media type.
    pub media_type: String,
    /// The image's platform, such as `linux/amd64`; null if it declares none.
    pub platform: Option<String>,
    /// Total stored size of the manifest, config and layers, in bytes.
    pub size_bytes: u64,
    /// The layers, the lowest first.
    pub layers: Vec<ImageLayer>,
    /// The image's tags at that location.
    pub tags: Vec<String>,
}

/// A stored layer of an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ImageLayer {
    /// The digest of the layer's blob, whether compressed or not.
    pub digest: String,
    /// The digest of the layer's uncompressed tar file.
    pub diff_id: String,
    /// The size of the layer's blob, in bytes.
    pub size_bytes: u64,
    /// The media type of the layer's blob.
    pub media_type: String,
}

/// An image that was just built.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BuiltImage {
    /// The image that the build produced, with its digest and layers.
    #[serde(flatten)]
    pub image: Image,
    /// Duration of the build, in milliseconds.
    pub duration_ms: u64,
    /// Whether a second build gave the same digest; null if there was no second build.
    pub reproducible: Option<bool>,
    /// The base image, by its digest; absent if there is none, or its digest is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<String>,
}

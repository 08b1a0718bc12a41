//! Records of image pushes and signatures.

use serde::{Deserialize, Serialize};

/// The result of copying an image, with all its platforms, to one destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "push")]
pub struct Push {
    /// The source, as the user named it.
    pub source: String,
    /// The image reference that the image was copied to.
    #[serde(rename = "ref")]
    pub target: String,
    /// The digest of the image's manifest or index; null if the image was not found.
    pub digest: Option<String>,
    /// Number of distinct blobs (layers and configs) that were uploaded.
    pub uploaded: u64,
    /// Number of blobs that were mounted from another repository of the same registry.
    pub mounted: u64,
    /// Number of blobs that the destination already had.
    pub skipped: u64,
    /// Blob bytes sent, including those that were sent more than once.
    pub transferred_bytes: u64,
    /// Duration of the push, in milliseconds.
    pub duration_ms: u64,
    /// Error code: `digest_mismatch`, `denied`, `not_found`, `timeout`, `remote`, `unreadable`, …; null on
    /// success.
    pub error: Option<String>,
    /// Number of signatures, attestations and other attached manifests that were copied with the image.
    #[serde(default)]
    pub attachments: u64,
}

/// The result of signing an image or verifying its signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "signature")]
pub struct Signature {
    /// The image, by digest.
    #[serde(rename = "ref")]
    pub target: String,
    /// The digest of the image that the signature covers.
    pub digest: String,
    /// The digest of the manifest that holds the signature; null if there is none.
    pub signature_digest: Option<String>,
    /// The SHA-256 of the public key (DER), in hex.
    pub key_id: String,
    /// Whether the image has a valid signature by this key.
    pub valid: bool,
    /// Error code: `unsigned` if there is no signature, `invalid` if none was made by this key; null if
    /// valid.
    pub error: Option<String>,
}

//! Images on their way, and who vouches for them.

use serde::{Deserialize, Serialize};

/// An image that was copied to one place, with all its platforms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "push")]
pub struct Push {
    /// Where it came from, as it was named.
    pub source: String,
    /// Where it went.
    #[serde(rename = "ref")]
    pub target: String,
    /// The digest of its manifest or index; null if it was not found.
    pub digest: Option<String>,
    /// How many blobs were sent: layers and configs, each counted once.
    pub uploaded: u64,
    /// How many the registry took from another repository of its own.
    pub mounted: u64,
    /// How many were there.
    pub skipped: u64,
    /// What was sent of blobs, those sent twice counted twice, bytes.
    pub transferred_bytes: u64,
    /// How long it took.
    pub duration_ms: u64,
    /// Why it is not there: `digest_mismatch`, `denied`, `not_found`, `timeout`,
    /// `remote`, `unreadable`, …; null if it is.
    pub error: Option<String>,
}

/// A signature of an image, made or judged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "signature")]
pub struct Signature {
    /// The image, by its digest.
    #[serde(rename = "ref")]
    pub target: String,
    /// The digest that is signed.
    pub digest: String,
    /// The digest of the manifest that holds the signature; null if there is none.
    pub signature_digest: Option<String>,
    /// The SHA-256 of the public key (DER), hex.
    pub key_id: String,
    /// Whether the key vouches for the image.
    pub valid: bool,
    /// Why not: `unsigned` if there is no signature, `invalid` if none of them is
    /// this key's; null if it does.
    pub error: Option<String>,
}

//! Records of the files that a cluster needs from outside.

use serde::{Deserialize, Serialize};

/// A signing key, manifest or chart that is ready for use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "download")]
pub struct Download {
    /// kubernetes-key, docker-key, calico, or `addons/` and an add-on's name.
    pub name: String,
    /// The absolute path of the file.
    pub path: String,
    /// The URLs or the path that the file comes from, separated by blanks.
    pub source: String,
    /// The SHA-256 of the file, in lower-case hexadecimal digits.
    pub sha256: String,
    /// The source of the fingerprint or checksum that the file matches.
    pub verified_by: Verification,
}

/// Something that a mirror must have for a platform document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "artifact")]
pub struct Artifact {
    /// What it is.
    pub kind: ArtifactKind,
    /// Its name; for an image, the whole reference.
    pub name: String,
    /// Its version, tag or digest; null for the newest of its repository.
    pub version: Option<String>,
    /// Its registry or chart repository; for a package kubernetes, docker or distribution. Null if the name has it.
    pub source: Option<String>,
    /// The key of the document that leads to it.
    pub needed_by: String,
}

/// The kind of an artifact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ArtifactKind {
    /// A container image.
    Image,
    /// A Helm chart.
    Chart,
    /// A package of the operating system.
    Package,
}

/// The source of an expected fingerprint or checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Verification {
    /// The platform document has the value, or names a local file.
    Document,
    /// This release of Bareplane has the value.
    Bareplane,
    /// The lock file has the value.
    Lock,
    /// No value was known.
    FirstUse,
}

//! Records of the packages in an image.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::images::PackageType;

/// The confidence that a package was identified correctly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Confidence {
    /// Guessed from a file name or free text, such as a JAR's manifest; or listed in a lock file, with no
    /// evidence that it was installed.
    Low,
    /// Read from the package's own metadata.
    High,
}

/// A package at one location. A package that occurs twice has two records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "package")]
pub struct Package {
    /// The package URL. For a distribution's package it has the qualifiers that matching needs: `arch`,
    /// `distro`, `epoch`, `upstream`.
    pub purl: String,
    /// The package's ecosystem, such as `deb` or `npm`.
    #[serde(rename = "type")]
    pub kind: PackageType,
    /// The name as its ecosystem writes it: `libssl3`, `@types/node`, `org.slf4j:slf4j-api`.
    pub name: String,
    /// The version, including epoch and release.
    pub version: String,
    /// The source package; null if the package type has none, or it is not recorded.
    pub source_name: Option<String>,
    /// The version of the source package; null when `source_name` is.
    pub source_version: Option<String>,
    /// The distribution and release from os-release, such as `debian-12` or, for a release without a number
    /// yet, `debian-trixie`; null for language packages, and if the image declares none.
    pub distro: Option<String>,
    /// The file that declares the package, relative to the root. A path inside an archive follows `!/`.
    pub location: String,
    /// The layer that added this version; null for a directory tree.
    pub layer: Option<PackageLayer>,
    /// The confidence that the package's name and version were identified correctly.
    pub confidence: Confidence,
    /// The distribution package that owns the file; null if there is none. Distributions backport fixes
    /// without changing the upstream version, so advisories for that version may not apply.
    pub owner: Option<String>,
    /// The replace directive by which this Go module replaces another, as in go.mod: `example.com/a v1.0.0 =>
    /// ../a`; null if there is none.
    pub replace: Option<String>,
}

impl Package {
    /// Creates a package with high confidence, an empty purl and no optional fields.
    pub fn new(kind: PackageType, name: &str, version: &str, location: &str) -> Self {
        Self {
            purl: String::new(),
            kind,
            name: name.to_owned(),
            version: version.to_owned(),
            source_name: None,
            source_version: None,
            distro: None,
            location: location.to_owned(),
            layer: None,
            confidence: Confidence::High,
            owner: None,
            replace: None,
        }
    }
}

/// The image layer that added a package.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PackageLayer {
    /// The layer's index, from 0 for the lowest.
    pub index: u32,
    /// The digest of the layer's uncompressed tar file.
    pub diff_id: String,
    /// The build step that created the layer; null if the image does not record it.
    pub created_by: Option<String>,
}

/// The summary that ends a list of packages. If it is missing, the list was truncated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "package-list")]
pub struct PackageList {
    /// The inspected image or tree, as the user named it.
    pub target: String,
    /// The digest of the image's manifest; null for a directory tree.
    pub digest: Option<String>,
    /// The distribution and its release, such as `debian-12`; null if there is none.
    pub distro: Option<String>,
    /// Number of packages by type.
    pub packages: BTreeMap<PackageType, u64>,
    /// Files that appear to describe packages but could not be read.
    pub unread: Vec<UnreadableFile>,
    /// Unreadable files that cannot hide a package, such as templates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harmless: Vec<UnreadableFile>,
}

/// A package metadata file that could not be parsed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Unread"))]
pub struct UnreadableFile {
    /// The file, as in [`Package::location`].
    pub location: String,
    /// The reason why the file could not be parsed.
    pub why: String,
}

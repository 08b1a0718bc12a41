//! What is inside an image: its packages.

use std::collections::BTreeMap;

use records::PackageType;
use serde::{Deserialize, Serialize};

/// How sure it is that a package is what it seems.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Confidence {
    /// Guessed from a file's name or a free text, such as a JAR's manifest; or
    /// wanted by a lock file, and nothing tells whether it was installed.
    Low,
    /// The package's own metadata says so.
    High,
}

/// A package at one place. A package that is there twice has two records.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "package")]
pub struct Package {
    /// Its package URL, with what matching needs of a distribution's package:
    /// `arch`, `distro`, `epoch`, `upstream`.
    pub purl: String,
    /// Its kind.
    #[serde(rename = "type")]
    pub kind: PackageType,
    /// Its name as its kind writes it: `libssl3`, `@types/node`, `org.slf4j:slf4j-api`.
    pub name: String,
    /// Its version, with epoch and release.
    pub version: String,
    /// The source package it was built from; null if its kind has none, or nobody says which.
    pub source_name: Option<String>,
    /// The version of the source package; null as its name is.
    pub source_version: Option<String>,
    /// The distribution and its release by their names in os-release, such as
    /// `debian-12` or, if it has no number yet, `debian-trixie`; null for packages
    /// of languages, and if the image does not say.
    pub distro: Option<String>,
    /// The file that says so, from the root without a slash; what is inside an
    /// archive follows after `!/`.
    pub location: String,
    /// The layer that brought this version; null in a tree, which has none.
    pub layer: Option<PackageLayer>,
    /// How sure it is.
    pub confidence: Confidence,
    /// The distribution's package that brought the file. Its maintainers mend faults
    /// without a new version, so what is known against the version itself may not
    /// hold. Null if there is none.
    pub owner: Option<String>,
    /// By what it stands in for another Go module, as go.mod writes it:
    /// `example.com/a v1.0.0 => ../a`; null if it does not.
    pub replace: Option<String>,
}

impl Package {
    /// A package of which no more is known than its own metadata says, at a place.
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

/// A layer of an image, as records name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PackageLayer {
    /// Its place, from 0 at the bottom.
    pub index: u32,
    /// The digest of its tar file, uncompressed.
    pub diff_id: String,
    /// The step that made it; null if the image does not say.
    pub created_by: Option<String>,
}

/// What stands at the end of a list of packages. A list without it was cut off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "package-list")]
pub struct PackageList {
    /// What was looked into, as it was named.
    pub target: String,
    /// The digest of its manifest; null in a tree, which has none.
    pub digest: Option<String>,
    /// The distribution and its release, such as `debian-12`; null if there is none.
    pub distro: Option<String>,
    /// How many packages of each kind there are.
    pub packages: BTreeMap<PackageType, u64>,
    /// What looks like packages but could not be read.
    pub unread: Vec<Unread>,
    /// What could not be read either, but would not have told of a package: a template.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harmless: Vec<Unread>,
}

/// A file that should say something of packages, and could not be understood.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Unread {
    /// The file, as in [`Package::location`].
    pub location: String,
    /// Why not.
    pub why: String,
}

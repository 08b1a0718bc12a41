//! Package ecosystems, shared by version comparison and the records of several areas.

use serde::{Deserialize, Serialize};

/// The kinds of packages, by their names in package URLs (the purl specification's types).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum PackageType {
    /// Alpine's packages.
    Apk,
    /// Rust's crates.
    Cargo,
    /// PHP's packages.
    Composer,
    /// Packages of Debian and its derivatives.
    Deb,
    /// Ruby's gems.
    Gem,
    /// Go's modules, including the standard library as `stdlib`.
    Golang,
    /// Java's artifacts.
    Maven,
    /// Node's packages.
    Npm,
    /// .NET's packages.
    Nuget,
    /// Python's distributions.
    Pypi,
    /// Packages of Red Hat, SUSE and their derivatives.
    Rpm,
    /// Components of Bitnami's images.
    Bitnami,
    /// Packages of a conda environment.
    Conda,
    /// R's packages.
    Cran,
    /// Runtimes and servers that no package manager installed, such as Node.js or nginx.
    Generic,
    /// Julia's packages.
    Julia,
}

impl PackageType {
    /// All package types.
    pub const ALL: [Self; 16] = [
        Self::Apk,
        Self::Cargo,
        Self::Composer,
        Self::Deb,
        Self::Gem,
        Self::Golang,
        Self::Maven,
        Self::Npm,
        Self::Nuget,
        Self::Pypi,
        Self::Rpm,
        Self::Bitnami,
        Self::Conda,
        Self::Cran,
        Self::Generic,
        Self::Julia,
    ];

    /// Returns the type's name in package URLs and records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Apk => "apk",
            Self::Cargo => "cargo",
            Self::Composer => "composer",
            Self::Deb => "deb",
            Self::Gem => "gem",
            Self::Golang => "golang",
            Self::Maven => "maven",
            Self::Npm => "npm",
            Self::Nuget => "nuget",
            Self::Pypi => "pypi",
            Self::Rpm => "rpm",
            Self::Bitnami => "bitnami",
            Self::Conda => "conda",
            Self::Cran => "cran",
            Self::Generic => "generic",
            Self::Julia => "julia",
        }
    }

    /// Whether these are packages of a Linux distribution, rather than of a programming language.
    pub fn is_distro(self) -> bool {
        matches!(self, Self::Apk | Self::Deb | Self::Rpm)
    }
}

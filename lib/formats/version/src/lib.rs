//! Compares package versions by the rules of their ecosystem, and matches semantic versions
//! ([`SemanticVersion`]) against a [`Constraint`] as Helm does.
//!
//! Each [`Scheme`] implements the published rules of one packaging system. Parsing is lenient, to accept the
//! versions found in images (a leading `v`, a missing patch number), and numbers may have any length.
//!
//! ```
//! use std::cmp::Ordering;
//! use version::Scheme;
//!
//! assert_eq!(Scheme::Deb.compare("1.2~rc1-1", "1.2-1"), Ok(Ordering::Less));
//! assert_eq!(Scheme::Pypi.compare("1.0.dev1", "1.0a1"), Ok(Ordering::Less));
//! assert_eq!(Scheme::Golang.compare("go1.21rc2", "v1.21.0"), Ok(Ordering::Less));
//! ```
//!
//! To compare one version with many, parse it once with [`Scheme::parse`]:
//!
//! ```
//! # use version::Scheme;
//! let installed = Scheme::Maven.parse("2.14.1").unwrap();
//! let fixed = Scheme::Maven.parse("2.15.0").unwrap();
//! assert!(installed.compare(&fixed).is_lt());
//! ```
//!
//! Two schemes are not total orders. In Maven, `1.sp` < `1-alpha` < `1` < `1.sp`; in Composer, `#` equals
//! every number. Do not use them with a sort that requires a total order.

mod apk;
mod composer;
mod constraint;
mod deb;
mod gem;
mod incomplete;
mod maven;
mod number;
mod pypi;
mod rpm;
mod semantic_version;
mod semver;

use std::cmp::Ordering;

use delivery_records::PackageType;

use semver::Semver;

pub use constraint::Constraint;
pub use incomplete::is_incomplete;
pub use semantic_version::SemanticVersion;

/// The maximum length of a version. No real package has a longer one, so longer input is treated as hostile.
const MAX_VERSION_BYTES: usize = 1024;

/// The rules by which one ecosystem orders its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Alpine: apk-tools.
    Apk,
    /// PHP: Composer, which uses `version_compare`.
    Composer,
    /// R: numbers separated by dots and dashes.
    Cran,
    /// Debian and its derivatives: deb-version(7).
    Deb,
    /// Ruby: `Gem::Version`.
    Gem,
    /// Go: modules (`v1.2.3`, pseudo-versions, `+incompatible`) and the toolchain (`go1.21rc2`).
    Golang,
    /// Haskell: the Package Versioning Policy (PVP).
    Hackage,
    /// Java: the POM reference's version order.
    Maven,
    /// .NET: case-insensitive semantic versions with up to four numbers.
    Nuget,
    /// Dart: semantic versions whose build metadata affects the order.
    Pub,
    /// Python: PEP 440. Other versions sort lower, in the legacy order of setuptools.
    Pypi,
    /// Red Hat, SUSE and their derivatives: `rpmvercmp`, with epoch and release.
    Rpm,
    /// Semantic Versioning 2.0.0: Rust, Node and most others.
    Semver,
}

/// The error for an invalid version or constraint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid {expected}: {reason}")]
pub struct ParseError {
    /// The expected kind of input: `version` or `constraint`.
    pub expected: &'static str,
    /// The input, truncated to 80 characters.
    pub text: String,
    /// The reason that the input is invalid.
    pub reason: &'static str,
}

impl ParseError {
    pub(crate) fn new(text: &str, reason: &'static str) -> Self {
        Self { expected: "version", text: text.chars().take(80).collect(), reason }
    }
}

/// A parsed version, for repeated comparisons.
#[derive(Clone, Debug)]
pub struct Version<'a> {
    scheme: Scheme,
    parsed_version: ParsedVersion<'a>,
}

#[derive(Clone, Debug)]
enum ParsedVersion<'a> {
    Apk(&'a str),
    /// The version, and the minimum number of numeric components to pad it to.
    Composer(&'a str, usize),
    Numbers(&'a str),
    Deb(deb::DebVersion<'a>),
    Gem(Vec<gem::Segment<'a>>),
    Maven(Vec<maven::Token<'a>>),
    Pypi(pypi::PypiVersion<'a>),
    Rpm(rpm::RpmVersion<'a>),
    Semver(Semver<'a>),
}

impl Scheme {
    /// Returns the scheme that a package type uses.
    pub fn for_package_type(kind: PackageType) -> Self {
        match kind {
            PackageType::Apk => Self::Apk,
            PackageType::Bitnami
            | PackageType::Cargo
            | PackageType::Generic
            | PackageType::Julia
            | PackageType::Npm => Self::Semver,
            PackageType::Cran => Self::Cran,
            PackageType::Composer => Self::Composer,
            PackageType::Deb => Self::Deb,
            PackageType::Gem => Self::Gem,
            PackageType::Golang => Self::Golang,
            PackageType::Maven => Self::Maven,
            PackageType::Nuget => Self::Nuget,
            // conda's order extends that of PEP 440.
            PackageType::Conda | PackageType::Pypi => Self::Pypi,
            PackageType::Rpm => Self::Rpm,
        }
    }

    /// Parses a version.
    ///
    /// Fails if the ecosystem's own tools could not order it either, such as `(devel)` for a Go module, or if
    /// it is longer than 1 KiB.
    pub fn parse(self, text: &str) -> Result<Version<'_>, ParseError> {
        let text = text.trim();
        if text.len() > MAX_VERSION_BYTES {
            return Err(ParseError::new(text, "it is too long"));
        }

        let parsed_version = match self {
            Self::Apk => ParsedVersion::Apk(text),
            Self::Composer => ParsedVersion::Composer(text.trim_prefix(['v', 'V']), 0),
            Self::Cran | Self::Hackage => ParsedVersion::Numbers(number::validate_numeric(text)?),
            Self::Deb => ParsedVersion::Deb(deb::parse(text)?),
            Self::Gem => ParsedVersion::Gem(gem::parse(text)?),
            Self::Golang => ParsedVersion::Semver(Semver::parse_go(text)?),
            Self::Maven => ParsedVersion::Maven(maven::parse(text)),
            Self::Nuget | Self::Pub | Self::Semver => ParsedVersion::Semver(Semver::parse(text)?),
            Self::Pypi => ParsedVersion::Pypi(pypi::parse(text)),
            Self::Rpm => ParsedVersion::Rpm(rpm::parse(text)),
        };
        Ok(Version { scheme: self, parsed_version })
    }

    /// Parses and compares two versions. Returns `Less` if the first is older.
    pub fn compare(self, first: &str, second: &str) -> Result<Ordering, ParseError> {
        Ok(self.parse(first)?.compare(&self.parse(second)?))
    }
}

impl Version<'_> {
    /// Marks the epoch of an RPM version as unknown, so that comparisons ignore it. Source package names, for
    /// example, omit the epoch.
    ///
    /// ```
    /// # use version::Scheme;
    /// let installed = Scheme::Rpm.parse("3.0.7-27.el9").unwrap().without_epoch();
    /// assert!(installed.compare(&Scheme::Rpm.parse("1:3.0.7-18.el9").unwrap()).is_gt());
    /// ```
    #[must_use]
    pub fn without_epoch(mut self) -> Self {
        if let ParsedVersion::Rpm(rpm) = &mut self.parsed_version {
            rpm.epoch = None;
        }
        self
    }

    /// Pads a PHP version to four numeric components, as Composer does before comparing.
    ///
    /// ```
    /// # use version::Scheme;
    /// let [short, long] = ["6.4", "v6.4.0"].map(|text| Scheme::Composer.parse(text).unwrap());
    /// assert!(short.compare(&long).is_lt());
    /// assert!(short.normalized().compare(&long).is_eq());
    /// ```
    #[must_use]
    pub fn normalized(mut self) -> Self {
        if let ParsedVersion::Composer(_, min_numbers) = &mut self.parsed_version {
            *min_numbers = composer::NORMALIZED_NUMBERS;
        }
        self
    }

    /// Compares two versions of the same scheme. Returns `Less` if `self` is older. Versions of different
    /// schemes are ordered by scheme.
    pub fn compare(&self, other: &Version<'_>) -> Ordering {
        if self.scheme != other.scheme {
            return self.scheme.cmp(&other.scheme);
        }

        match (&self.parsed_version, &other.parsed_version) {
            (ParsedVersion::Apk(a), ParsedVersion::Apk(b)) => apk::compare(a, b),
            (ParsedVersion::Composer(a, min_left), ParsedVersion::Composer(b, min_right)) => {
                composer::compare(a, b, *min_left.max(min_right))
            }
            (ParsedVersion::Numbers(a), ParsedVersion::Numbers(b)) => {
                number::components(a).cmp(number::components(b))
            }
            (ParsedVersion::Deb(a), ParsedVersion::Deb(b)) => a.cmp(b),
            (ParsedVersion::Gem(a), ParsedVersion::Gem(b)) => gem::compare(a, b),
            (ParsedVersion::Maven(a), ParsedVersion::Maven(b)) => maven::compare(a, b),
            (ParsedVersion::Pypi(a), ParsedVersion::Pypi(b)) => a.cmp(b),
            (ParsedVersion::Rpm(a), ParsedVersion::Rpm(b)) => a.compare(b),
            (ParsedVersion::Semver(a), ParsedVersion::Semver(b)) => match self.scheme {
                Scheme::Nuget => a.compare_ignoring_case(b),
                Scheme::Pub => a.compare_with_build(b),
                _ => a.compare(b),
            },
            _ => Ordering::Equal, // Unreachable: equal schemes have the same variant.
        }
    }
}

// Lets the tests in `tests/` refer to the crate by its name.
#[cfg(test)]
extern crate self as version;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

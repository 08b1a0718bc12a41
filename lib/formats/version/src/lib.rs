//! Which of two versions is newer, by the rules of their own ecosystem.
//!
//! Each [`Scheme`] keeps the published rules of one packaging system. Versions
//! are read leniently, as images hold them (a leading `v`, a missing patch
//! number), and numbers may have any length.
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
//! Where one version meets many, [`Scheme::parse`] reads it once:
//!
//! ```
//! # use version::Scheme;
//! let installed = Scheme::Maven.parse("2.14.1").unwrap();
//! let fixed = Scheme::Maven.parse("2.15.0").unwrap();
//! assert!(installed.compare(&fixed).is_lt());
//! ```
//!
//! Two ecosystems have no total order of their own: Maven puts `1.sp` below
//! `1-alpha`, which is below `1`, which is below `1.sp`; Composer's `#` equals
//! every number. Do not sort by them with a routine that relies on one.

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
mod semver;
mod triple;

use std::cmp::Ordering;

use records::PackageType;

use semver::Semver;

pub use constraint::Constraint;
pub use incomplete::is_incomplete;
pub use triple::Triple;

/// No package's version is longer, in bytes; what is longer is hostile.
const LONGEST: usize = 1024;

/// The rules by which one ecosystem orders its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Alpine: apk-tools.
    Apk,
    /// PHP: Composer, which asks `version_compare`.
    Composer,
    /// R: numbers between dots and dashes.
    Cran,
    /// Debian and its children: deb-version(7).
    Deb,
    /// Ruby: `Gem::Version`.
    Gem,
    /// Go: modules (`v1.2.3`, pseudo-versions, `+incompatible`) and the toolchain (`go1.21rc2`).
    Golang,
    /// Haskell: the PVP.
    Hackage,
    /// Java: the POM reference's version order.
    Maven,
    /// .NET: semantic versions of four numbers, in any case.
    Nuget,
    /// Dart: semantic versions whose build numbers count.
    Pub,
    /// Python: PEP 440; what it does not know is older, in the order of old setuptools.
    Pypi,
    /// Red Hat, SUSE and their children: `rpmvercmp`, with epoch and release.
    Rpm,
    /// Semantic Versioning 2.0.0: Rust, Node and most others.
    Semver,
}

/// What is no version in its ecosystem, or no constraint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid {what}: {why}")]
pub struct Invalid {
    /// What it should be: a version, a constraint.
    pub what: &'static str,
    /// What was given, cut short if it is long.
    pub text: String,
    /// What is wrong with it.
    pub why: &'static str,
}

impl Invalid {
    pub(crate) fn new(text: &str, why: &'static str) -> Self {
        Self { what: "version", text: text.chars().take(80).collect(), why }
    }
}

/// A version that has been read, for comparing it often.
#[derive(Clone, Debug)]
pub struct Version<'a> {
    scheme: Scheme,
    read: Read<'a>,
}

#[derive(Clone, Debug)]
enum Read<'a> {
    Apk(&'a str),
    /// With the least count of its numbers.
    Composer(&'a str, usize),
    Numbers(&'a str),
    Deb(deb::Deb<'a>),
    Gem(Vec<gem::Segment<'a>>),
    Maven(Vec<maven::Token<'a>>),
    Pypi(pypi::Pypi<'a>),
    Rpm(rpm::Rpm<'a>),
    Semver(Semver<'a>),
}

impl Scheme {
    /// The rules of a kind of packages.
    pub fn of(kind: PackageType) -> Self {
        match kind {
            PackageType::Apk => Self::Apk,
            PackageType::Bitnami | PackageType::Cargo | PackageType::Npm => Self::Semver,
            PackageType::Composer => Self::Composer,
            PackageType::Deb => Self::Deb,
            PackageType::Gem => Self::Gem,
            PackageType::Golang => Self::Golang,
            PackageType::Maven => Self::Maven,
            PackageType::Nuget => Self::Nuget,
            PackageType::Pypi => Self::Pypi,
            PackageType::Rpm => Self::Rpm,
        }
    }

    /// Reads a version.
    ///
    /// Fails on what the ecosystem's own tools could not place either, such as
    /// `(devel)` for a Go module, and on more than a kilobyte.
    pub fn parse(self, text: &str) -> Result<Version<'_>, Invalid> {
        let text = text.trim();
        if text.len() > LONGEST {
            return Err(Invalid::new(text, "it is too long"));
        }
        let read = match self {
            Self::Apk => Read::Apk(text),
            Self::Composer => Read::Composer(text.strip_prefix(['v', 'V']).unwrap_or(text), 0),
            Self::Cran | Self::Hackage => Read::Numbers(number::only(text)?),
            Self::Deb => Read::Deb(deb::parse(text)?),
            Self::Gem => Read::Gem(gem::parse(text)?),
            Self::Golang => Read::Semver(Semver::of_go(text)?),
            Self::Maven => Read::Maven(maven::parse(text)),
            Self::Nuget | Self::Pub | Self::Semver => Read::Semver(Semver::parse(text)?),
            Self::Pypi => Read::Pypi(pypi::parse(text)),
            Self::Rpm => Read::Rpm(rpm::parse(text)),
        };
        Ok(Version { scheme: self, read })
    }

    /// How the first version stands to the second: `Less` if it is older.
    pub fn compare(self, first: &str, second: &str) -> Result<Ordering, Invalid> {
        Ok(self.parse(first)?.compare(&self.parse(second)?))
    }
}

impl Version<'_> {
    /// The same version of an RPM with an epoch that is not known, as in the name
    /// of a source package: it is compared by all that follows the epoch.
    ///
    /// ```
    /// # use version::Scheme;
    /// let installed = Scheme::Rpm.parse("3.0.7-27.el9").unwrap().without_epoch();
    /// assert!(installed.compare(&Scheme::Rpm.parse("1:3.0.7-18.el9").unwrap()).is_gt());
    /// ```
    #[must_use]
    pub fn without_epoch(mut self) -> Self {
        if let Read::Rpm(rpm) = &mut self.read {
            rpm.epoch = None;
        }
        self
    }

    /// The same version of a PHP package as Composer compares it, with four numbers.
    ///
    /// ```
    /// # use version::Scheme;
    /// let [short, long] = ["6.4", "v6.4.0"].map(|text| Scheme::Composer.parse(text).unwrap());
    /// assert!(short.compare(&long).is_lt());
    /// assert!(short.normalized().compare(&long).is_eq());
    /// ```
    #[must_use]
    pub fn normalized(mut self) -> Self {
        if let Read::Composer(_, numbers) = &mut self.read {
            *numbers = composer::NUMBERS;
        }
        self
    }

    /// How this version stands to another of the same scheme: `Less` if it is
    /// older. Versions of two schemes stand as their schemes do.
    pub fn compare(&self, other: &Version<'_>) -> Ordering {
        match (&self.read, &other.read) {
            _ if self.scheme != other.scheme => self.scheme.cmp(&other.scheme),
            (Read::Apk(a), Read::Apk(b)) => apk::compare(a, b),
            (Read::Composer(a, some), Read::Composer(b, others)) => {
                composer::compare(a, b, *some.max(others))
            }
            (Read::Numbers(a), Read::Numbers(b)) => number::list(a).cmp(number::list(b)),
            (Read::Deb(a), Read::Deb(b)) => a.cmp(b),
            (Read::Gem(a), Read::Gem(b)) => gem::compare(a, b),
            (Read::Maven(a), Read::Maven(b)) => maven::compare(a, b),
            (Read::Pypi(a), Read::Pypi(b)) => a.cmp(b),
            (Read::Rpm(a), Read::Rpm(b)) => a.compare(b),
            (Read::Semver(a), Read::Semver(b)) => match self.scheme {
                Scheme::Nuget => a.compare_in_any_case(b),
                Scheme::Pub => a.compare_with_build(b),
                _ => a.compare(b),
            },
            _ => Ordering::Equal, // one scheme has one form
        }
    }
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as version;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

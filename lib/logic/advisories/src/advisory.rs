//! Advisories as parsed from a feed, before they are stored in the database.

use std::collections::BTreeMap;

use delivery_records::PackageType;
use records::Severity;
use version::{Scheme, Version};

use crate::feed::FeedError;
use crate::record::StoredRange;

/// A security advisory, independent of the format of its feed.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Advisory {
    /// The feed's ID of the advisory, such as `GHSA-jfh8-c2jp-5v3q`.
    pub id: String,
    /// IDs from other sources. An advisory may cover several CVEs, each of which counts as a separate
    /// vulnerability.
    pub aliases: Vec<String>,
    /// A one-line summary; empty if the feed has none.
    pub summary: String,
    /// The CVSS vector, if the feed has one.
    pub cvss: Option<String>,
    /// The severity, from the CVSS vector or the feed's own rating.
    pub severity: Severity,
    /// A distribution's rating of each CVE, where the advisory fixes several.
    pub ratings: BTreeMap<String, Severity>,
    /// Whether the feed classifies the advisory as malware; [`crate::is_malware`] checks IDs and title
    /// instead.
    pub is_malware: bool,
    /// The publication time in RFC 3339; empty if unknown.
    pub published: String,
    /// A URL with more information.
    pub reference: Option<String>,
    /// The affected packages and their versions.
    pub affected: Vec<AffectedPackage>,
    /// The reason for each version range that was left out of `affected` because it is invalid.
    pub invalid_ranges: Vec<String>,
}

impl Advisory {
    /// Moves packages with an invalid range to `invalid_ranges`, removes redundant versions, and sorts and
    /// deduplicates the affected packages.
    ///
    /// # Errors
    /// Fails if only invalid ranges remain.
    pub fn normalize(&mut self) -> Result<(), FeedError> {
        self.affected.retain_mut(|package| {
            package.normalize().map_err(|error| self.invalid_ranges.push(error.0)).is_ok()
        });
        if self.affected.is_empty()
            && let Some(reason) = self.invalid_ranges.first()
        {
            return Err(reason.clone().into());
        }

        self.affected.sort();
        self.affected.dedup();
        Ok(())
    }
}

/// A package and its vulnerable versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AffectedPackage {
    /// The ecosystem of the affected package, such as npm or deb.
    pub kind: PackageType,
    /// The distribution and its release, such as `debian-12`; empty for packages of languages.
    pub distro: String,
    /// The package name; for a distribution's package, the name of the source package.
    pub name: String,
    /// The ranges of affected versions.
    pub ranges: Vec<VersionRange>,
    /// Individually listed affected versions.
    pub versions: Vec<String>,
    /// The release time of the fixed version in RFC 3339; empty if unknown.
    pub fixed_since: String,
    /// The distribution's rating for this package; unknown if it gives none.
    pub severity: Severity,
    /// The RPM module stream that the fix is for, such as `nodejs:20`; empty unless the feed has a field for it.
    pub stream: String,
    /// Whether `name` is that of a binary package, so that other packages of a source of this name are not meant.
    pub is_binary_only: bool,
    /// The only architecture that the ranges hold for, such as `aarch64`; empty if they hold for all.
    pub architecture: String,
    /// The binary packages that are built from this source package, if the feed lists them.
    pub binaries: Vec<String>,
}

impl AffectedPackage {
    /// Creates a package with these affected ranges and no other details.
    pub(crate) fn new(kind: PackageType, distro: &str, name: &str, ranges: Vec<VersionRange>) -> Self {
        Self {
            kind,
            distro: distro.to_owned(),
            name: name.to_owned(),
            ranges,
            versions: Vec::new(),
            fixed_since: String::new(),
            severity: Severity::Unknown,
            stream: String::new(),
            is_binary_only: false,
            architecture: String::new(),
            binaries: Vec::new(),
        }
    }

    /// Validates the ranges, and drops the listed versions that a range already covers.
    fn normalize(&mut self) -> Result<(), FeedError> {
        let Self { name, ranges, versions, .. } = self;
        let scheme = Scheme::for_package_type(self.kind);
        let with_package_name = |error: version::ParseError| FeedError(format!("{name}: {error}"));
        for range in &*ranges {
            let end = match &range.end {
                RangeEnd::Open => "",
                RangeEnd::Fixed(end) | RangeEnd::LastAffected(end) | RangeEnd::Limit(end) => end,
            };
            for version in [range.introduced.as_str(), end].into_iter().filter(|version| !version.is_empty())
            {
                scheme.parse(version).map_err(with_package_name)?;
            }
        }

        let mut uncovered_versions = Vec::new();
        for version in &*versions {
            // A listed version that cannot be parsed, such as a nightly build, is in no range.
            let is_covered = scheme.parse(version).map(Version::normalized).is_ok_and(|parsed| {
                ranges.iter().any(|range| StoredRange::from_range(range).contains(scheme, &parsed))
            });
            if !is_covered {
                uncovered_versions.push(version.clone());
            }
        }

        uncovered_versions.sort();
        uncovered_versions.dedup();
        *versions = uncovered_versions;
        Ok(())
    }
}

/// A range of affected versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct VersionRange {
    /// The first affected version; empty if the range has no lower bound.
    pub introduced: String,
    /// The version at which the affected range ends, if it has an end.
    pub end: RangeEnd,
}

/// The upper bound of a [`VersionRange`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RangeEnd {
    /// The range has no upper bound.
    Open,
    /// Exclusive bound: the first fixed version.
    Fixed(String),
    /// Inclusive bound: the last version known to be affected. Later versions may be affected too.
    LastAffected(String),
    /// Exclusive bound: a version that is not known to be fixed.
    Limit(String),
}

impl VersionRange {
    pub(crate) fn up_to(end: RangeEnd) -> Self {
        Self { introduced: String::new(), end }
    }

    /// Formats the range for display, such as `>= 1.0.0, < 1.0.7`.
    pub fn describe(&self) -> String {
        let lower_bound =
            if self.introduced.is_empty() { String::new() } else { format!(">= {}", self.introduced) };
        let upper_bound = match &self.end {
            RangeEnd::Open => String::new(),
            RangeEnd::Fixed(version) | RangeEnd::Limit(version) => format!("< {version}"),
            RangeEnd::LastAffected(version) => format!("<= {version}"),
        };
        match (lower_bound.as_str(), upper_bound.as_str()) {
            ("", "") => "every version".to_owned(),
            ("", bound) | (bound, "") => bound.to_owned(),
            (lower_bound, upper_bound) => format!("{lower_bound}, {upper_bound}"),
        }
    }
}

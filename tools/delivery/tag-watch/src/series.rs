//! The series of a running tag: the tags that may follow it.
//!
//! As in Renovate's `docker` versioning, a successor has the same variant and the same count of numbers.

use std::fmt;

use crate::rules::parse_numbers;
use crate::tag::{self, Variant, Version};

/// A larger step to a first number with more digits leads to a year or a build number, not to a major version.
const MAX_MAJOR_INCREMENT: u64 = 500;

/// Words that name a release channel in a tag without a version, as in `stable-alpine`.
const CHANNELS: [&str; 8] = ["latest", "stable", "lts", "current", "mainline", "edge", "main", "master"];

/// The shape that a tag must have to follow the running one.
#[derive(Clone, Debug)]
pub(crate) enum Series {
    /// Versions of this variant, with as many numbers as the running version.
    Versions(Variant, Version),
    /// All versions of this variant.
    Variant(Variant),
    /// Tags that consist of this many numbers.
    Numbers(usize),
}

impl Series {
    pub(crate) fn of_version(tag: &str) -> Option<Self> {
        tag::split(tag).map(|(version, variant)| Self::Versions(variant, version))
    }

    /// Returns the series of all versions of the tag's variant; `None` if the tag has no variant, or fewer than two
    /// numbers.
    pub(crate) fn of_variant(tag: &str) -> Option<Self> {
        let (version, variant) = tag::split(tag)?;
        if version.number_count() <= 1 || variant == Variant::default() {
            return None;
        }
        Some(Self::Variant(variant))
    }

    /// Returns the series of a tag without a version, such as `alpine` or `lts-jdk17`, if it names a variant of
    /// one of the `tags`.
    pub(crate) fn of_floating_tag(tag: &str, tags: &[String]) -> Option<Self> {
        let words = tag.split('-').filter(|word| !CHANNELS.contains(word));
        let suffix: String = words.flat_map(|word| ["-", word]).collect();
        if suffix.is_empty() {
            return None;
        }
        let series = Self::Variant(Variant { prefix: String::new(), suffix });
        if !tags.iter().any(|tag| series.member_version(tag).is_ok()) {
            return None;
        }
        Some(series)
    }

    /// Returns the version of a tag in this series, or the code of the reason why the tag is outside it. A series
    /// of plain numbers has no versions.
    pub(crate) fn member_version(&self, tag: &str) -> Result<Option<Version>, &'static str> {
        let (own_variant, running) = match self {
            Self::Versions(variant, running) => (variant, Some(running)),
            Self::Variant(variant) => (variant, None),
            Self::Numbers(count) => {
                let is_member = parse_numbers(tag).ok_or("no_number")?.len() == *count;
                return if is_member { Ok(None) } else { Err("series") };
            }
        };

        let (version, variant) = tag::split(tag).ok_or("no_version")?;
        let is_member = variant == *own_variant
            && running.is_none_or(|running| {
                version.number_count() == running.number_count() && !is_other_scheme(running, &version)
            });
        if is_member { Ok(Some(version)) } else { Err("series") }
    }

    /// Returns the version of a tag that is outside this series only by its count of numbers, as `1.5.0` is for `1.4`.
    pub(crate) fn version_of_other_length(&self, tag: &str) -> Option<Version> {
        let Self::Versions(own_variant, running) = self else { return None };
        let (version, variant) = tag::split(tag)?;
        let has_other_length = version.number_count() > 1 && version.number_count() != running.number_count();
        if variant != *own_variant || !has_other_length || is_other_scheme(running, &version) {
            return None;
        }
        Some(version)
    }

    /// Whether the version is a numbered build like the running one, as `3.5.13-0` is after `3.5.12-0`. Semver
    /// calls both pre-releases.
    pub(crate) fn is_rebuild(&self, version: &Version) -> bool {
        matches!(self, Self::Versions(_, running) if running.has_numeric_prerelease())
            && version.has_numeric_prerelease()
    }
}

/// Whether `version` is numbered in another way than the running one, as `2026.1` is beside `3.1`.
fn is_other_scheme(running: &Version, version: &Version) -> bool {
    let old = running.numbers[0];
    let new = version.numbers[0];
    new.saturating_sub(old) > MAX_MAJOR_INCREMENT && new.checked_ilog10() > old.checked_ilog10()
}

/// Formats the series as a pattern, such as `N.N.N-fpm`. State files store this text.
impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers = |count: usize| vec!["N"; count].join(".");
        match self {
            Self::Versions(Variant { prefix, suffix }, running) => {
                write!(f, "{prefix}{}{suffix}", numbers(running.number_count()))
            }
            Self::Variant(Variant { prefix, suffix }) => write!(f, "{prefix}*{suffix}"),
            Self::Numbers(count) => f.write_str(&numbers(*count)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_floating_tag_names_a_variant_only_if_versions_have_it() {
        let tags = ["1.25.3", "1.25.3-alpine", "2.479-jdk17"].map(str::to_owned);
        let series = |tag| Series::of_floating_tag(tag, &tags).map(|series| series.to_string());
        assert_eq!(series("stable-alpine").as_deref(), Some("*-alpine"));
        assert_eq!(series("lts-jdk17").as_deref(), Some("*-jdk17"));
        assert_eq!([series("latest"), series("production")], [None, None]);
    }

    #[test]
    fn the_stored_pattern_is_the_same_for_all_members() {
        for (tags, pattern) in [
            (["8.2.10-fpm", "v9.0.0-rc.1-fpm"], "N.N.N-fpm"),
            (["7.4-debian-12-r1", "7.5-debian-12-r0"], "N.N-debian-12-r"),
        ] {
            assert_eq!(tags.map(|tag| Series::of_version(tag).unwrap().to_string()), [pattern; 2]);
        }
    }
}

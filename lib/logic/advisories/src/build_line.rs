//! Selects the RPM advisories that apply to an installed build.
//!
//! A release can have several lines of one package, and updates never move from one to another: the regular
//! package, each module stream, Oracle's Ksplice and FIPS builds, builds for other products, and each kernel
//! series.

use std::cmp::Ordering;

use delivery_records::Package;
use sbom::Purl;
use version::Scheme;

use crate::record::PackageEntry;

/// The facts about an installed RPM that determine its line.
pub(crate) struct BuildLine {
    version: String,
    /// The module stream, such as `nodejs:20`, if the package names it.
    stream: Option<String>,
    is_kernel: bool,
}

impl BuildLine {
    pub(crate) fn new(package: &Package) -> Self {
        let purl = package.purl.parse::<Purl>().ok();
        // `NAME:STREAM:VERSION:CONTEXT`
        let label = purl.as_ref().and_then(|purl| purl.qualifier("rpmmod")).unwrap_or_default();
        let stream = if label.contains(':') {
            Some(label.split(':').take(2).collect::<Vec<_>>().join(":"))
        } else {
            None
        };

        let source = package.source_name.as_ref().unwrap_or(&package.name);
        let has_kernel_series = [".amzn", "uek"].iter().any(|tag| package.version.contains(tag));
        Self {
            version: package.version.clone(),
            stream,
            is_kernel: has_kernel_series && source.starts_with("kernel"),
        }
    }

    /// Keeps the entries on one vulnerability whose fix is in this line. An entry without a fix applies to all
    /// lines.
    pub(crate) fn retain(&self, entries: &mut Vec<&PackageEntry<'_>>) {
        let closeness = |entry: &PackageEntry<'_>| {
            entry.fixed_versions().filter_map(|fixed| self.closeness(entry, fixed)).max()
        };
        let best = entries.iter().filter_map(|entry| closeness(entry)).max();
        entries.retain(|entry| {
            entry.fixed_versions().next().is_none() || best.is_some() && closeness(entry) == best
        });
        if is_modular(&self.version) {
            let all_entries = entries.clone();
            entries.retain(|entry| !all_entries.iter().any(|other| is_later_context(entry, other)));
        }
    }

    /// Scores how likely a fixed build is to be in this line; `None` if it is in another one.
    fn closeness(&self, entry: &PackageEntry<'_>, fixed: &str) -> Option<usize> {
        let installed = self.version.as_str();
        let common_numbers =
            upstream_numbers(installed).zip(upstream_numbers(fixed)).take_while(|(a, b)| a == b).count();
        if is_modular(installed) != is_modular(fixed)
            || flavor(installed) != flavor(fixed)
            || product_tag(fixed).is_some_and(|tag| product_tag(installed) != Some(tag))
            || self.is_kernel && common_numbers < 2
        {
            return None;
        }

        if !is_modular(installed) {
            let tag = minor_release_tag(installed);
            return Some(usize::from(tag.is_some() && tag == minor_release_tag(fixed)));
        }
        if let (Some(stream), Some(_)) = (&self.stream, entry.streams().next()) {
            return if entry.streams().any(|other| is_same_stream(stream, other)) {
                Some(usize::MAX)
            } else {
                None
            };
        }

        // Only one side names a stream, or none. Most streams are named after the version: php:8.3 has 8.3.x.
        let streams = self.stream.as_deref().into_iter().chain(entry.streams());
        let mut series = streams.filter_map(|stream| Some(stream.split_once(':')?.1));
        let is_other_series =
            series.any(|series| is_in_series(installed, series) != is_in_series(fixed, series));

        // A numbered stream that is not named after this package's version keeps its minor version.
        let own_series = self.stream.as_deref().and_then(|stream| Some(stream.split_once(':')?.1));
        let is_pinned = own_series.is_some_and(|series| {
            series.starts_with(|c: char| c.is_ascii_digit()) && !is_in_series(installed, series)
        });
        let min_common_numbers = if is_pinned { 2 } else { 1 };
        if !is_other_series && common_numbers >= min_common_numbers { Some(common_numbers) } else { None }
    }
}

/// Whether a version is that of a build in a module.
pub(crate) fn is_modular(version: &str) -> bool {
    version.contains(".module")
}

/// Returns the marker of Oracle's Ksplice and FIPS builds; `None` for a regular build.
pub(crate) fn flavor(version: &str) -> Option<&'static str> {
    [".ksplice", "_fips"].into_iter().find(|marker| version.contains(marker))
}

/// Returns the marker of a build for a separate product, whose fixes are not for the regular package: `fdp` in
/// `el9fdp` (Red Hat's Fast Datapath), `a` in `el7a` (RHEL for ARM), or `cloud` (Rocky's SIG Cloud).
fn product_tag(version: &str) -> Option<&str> {
    version.rsplit_once('-')?.1.split(['.', '_', '+']).find_map(|part| {
        if part == "cloud" {
            return Some(part);
        }
        let numbered = part.strip_prefix("el")?;
        let suffix = numbered.trim_start_matches(|c: char| c.is_ascii_digit());
        if !suffix.is_empty() && suffix != numbered { Some(suffix) } else { None }
    })
}

/// Whether one advisory lists both builds, and that of `entry` only has a higher build number or context. A module
/// is built once for each stream that it depends on, and each of these builds has the fix.
fn is_later_context(entry: &PackageEntry<'_>, other: &PackageEntry<'_>) -> bool {
    // `1.641-4.module+el8.6.0+13388+70c0920f` ends with the build number and the context.
    let source = |version| str::rsplitn(version, 3, '+').nth(2);
    entry.advisory_id() == other.advisory_id()
        && entry.fixed_versions().zip(other.fixed_versions()).any(|(fixed, other)| {
            source(fixed).is_some()
                && source(fixed) == source(other)
                && Scheme::Rpm.compare(fixed, other).is_ok_and(Ordering::is_gt)
        })
}

/// Extracts the module streams from an advisory title such as `Important: nodejs:20 security update`.
pub(crate) fn streams_in_title(title: &str) -> impl Iterator<Item = &str> {
    title.split([' ', ',']).filter(|word| {
        let is_name =
            |part: &str| !part.is_empty() && part.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
        let parts = word.split_once(':').filter(|(name, stream)| is_name(name) && is_name(stream));
        parts.is_some_and(|(name, _)| name.contains(|c: char| c.is_ascii_lowercase()))
    })
}

/// Compares streams. A module and its `-devel` module are built together.
fn is_same_stream(a: &str, b: &str) -> bool {
    a.replace("-devel:", ":") == b.replace("-devel:", ":")
}

fn is_in_series(version: &str, series: &str) -> bool {
    let mut numbers = upstream_numbers(version);
    series.split('.').all(|number| numbers.next() == Some(number))
}

/// Returns the components of the upstream version: 18, 20 and 2 for `1:18.20.2-1.module+el8`.
fn upstream_numbers(version: &str) -> impl Iterator<Item = &str> {
    let version = version.split_once(':').map_or(version, |(_, rest)| rest);
    version.split('-').next().unwrap_or_default().split('.')
}

/// Returns the tag of a build for a minor release, such as `el10_1`.
fn minor_release_tag(version: &str) -> Option<&str> {
    version.split(['.', '-', '+']).find(|part| part.starts_with("el") && part.contains('_'))
}

//! Parser for the Open Source Vulnerability (OSV) format, used by GitHub, Go, Python, Debian, Alpine and many
//! more.
//!
//! See <https://ossf.github.io/osv-schema/>.

use std::collections::{BTreeMap, BTreeSet};

use delivery_records::PackageType;
use records::Severity;
use serde::{Deserialize, Deserializer};
use version::Scheme;

use super::osv_ratings::{
    ExtensionFields, Score, cvss_vector, rating_from_details, rating_from_scores, rating_from_url,
};
use super::{EntryContent, FeedEntry, FeedError, SkipReason, parse_yaml_as_json, truncate_summary};
use crate::aliases::{is_cve, is_package_specific};
use crate::ecosystem::{azure_dist_tag, parse_osv_ecosystem};
use crate::record::purl_architecture;
use crate::severity::{cvss_severity, first_known_severity, rating_from_title};
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

/// Bounds the pairwise comparison of a range's events. No real entry has this many.
const MAX_RANGE_EVENTS: usize = 1000;

/// Prefixes of the distributions' advisories that fix the CVEs in `related`, the field used before OSV had
/// `upstream`.
const ERRATUM_PREFIXES: [&str; 15] = [
    "ALSA-",
    "DLA-",
    "DSA-",
    "DTSA-",
    "MGASA-",
    "OESA-",
    "openSUSE-",
    "PHSA-",
    "RHBA-",
    "RHEA-",
    "RHSA-",
    "RLSA-",
    "RXSA-",
    "SUSE-",
    "USN-",
];

#[derive(Deserialize)]
struct OsvEntry {
    id: String,
    #[serde(default, deserialize_with = "null_as_default")]
    aliases: Vec<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    upstream: Vec<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    related: Vec<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    modified: String,
    #[serde(default, deserialize_with = "null_as_default")]
    published: String,
    #[serde(default)]
    withdrawn: Option<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    summary: String,
    #[serde(default, deserialize_with = "null_as_default")]
    details: String,
    #[serde(default, deserialize_with = "null_as_default")]
    severity: Vec<Score>,
    #[serde(default, deserialize_with = "null_as_default")]
    affected: Vec<OsvAffected>,
    #[serde(default, deserialize_with = "null_as_default")]
    references: Vec<Reference>,
    #[serde(default, deserialize_with = "null_as_default")]
    database_specific: ExtensionFields,
}

#[derive(Deserialize)]
struct OsvAffected {
    package: Option<OsvPackage>,
    #[serde(default, deserialize_with = "null_as_default")]
    severity: Vec<Score>,
    #[serde(default, deserialize_with = "null_as_default")]
    ranges: Vec<OsvRange>,
    #[serde(default, deserialize_with = "null_as_default")]
    versions: Vec<String>,
    #[serde(default, deserialize_with = "null_as_default")]
    ecosystem_specific: ExtensionFields,
    #[serde(default, deserialize_with = "null_as_default")]
    database_specific: ExtensionFields,
}

#[derive(Deserialize)]
struct OsvPackage {
    ecosystem: String,
    name: String,
    #[serde(default, deserialize_with = "null_as_default")]
    purl: String,
}

#[derive(Deserialize)]
struct OsvRange {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "null_as_default")]
    events: Vec<Event>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Event {
    Introduced(String),
    Fixed(String),
    LastAffected(String),
    Limit(String),
}

#[derive(Deserialize)]
struct Reference {
    #[serde(rename = "type", default)]
    kind: String,
    /// Empty in many of SUSE's entries.
    #[serde(default, deserialize_with = "null_as_default")]
    url: String,
}

fn null_as_default<'de, T: Default + Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Parses an OSV entry in JSON.
///
/// # Errors
/// Fails if the input is not a valid OSV entry.
pub fn parse_osv_json(bytes: &[u8]) -> Result<FeedEntry, FeedError> {
    convert_entry(serde_json::from_slice(bytes)?)
}

/// Parses an OSV entry in YAML.
///
/// # Errors
/// As [`parse_osv_json`].
pub fn parse_osv_yaml(text: &str) -> Result<FeedEntry, FeedError> {
    convert_entry(serde_json::from_value(parse_yaml_as_json(text)?)?)
}

fn convert_entry(osv: OsvEntry) -> Result<FeedEntry, FeedError> {
    if osv.id.is_empty() {
        return Err("its id is empty".into());
    }
    if osv.withdrawn.is_some() {
        return Ok(FeedEntry {
            modified: osv.modified,
            content: EntryContent::Skipped(SkipReason::Withdrawn),
        });
    }

    let mut affected_packages = Vec::new();
    let vendor_rating = osv.vendor_rating();
    let ratings = osv.cve_ratings();
    let is_malware = osv.extension_objects().any(ExtensionFields::marks_malware);
    let package_scores = osv.affected.iter().flat_map(|product| &product.severity);
    let cvss = cvss_vector(&osv.severity).or_else(|| cvss_vector(package_scores)).map(ToOwned::to_owned);
    let mut invalid_ranges = Vec::new();
    let mut binary_fixes = BTreeSet::new();

    for product in osv.affected {
        let is_ubuntu_pro = product.is_ubuntu_pro();
        let binaries = product.suse_binaries();
        let Some(package) = product.into_affected_package(vendor_rating, &mut invalid_ranges) else {
            continue;
        };
        if binaries.is_empty() {
            affected_packages.push((package, is_ubuntu_pro));
            continue;
        }

        // Each source package of an advisory repeats the binaries of all.
        for (name, version) in binaries {
            if binary_fixes.insert((package.distro.clone(), name.clone(), version.clone())) {
                let ranges = vec![VersionRange::up_to(RangeEnd::Fixed(version))];
                let binary = AffectedPackage::new(package.kind, &package.distro, &name, ranges);
                let binary = AffectedPackage { severity: package.severity, is_binary_only: true, ..binary };
                affected_packages.push((binary, false));
            }
        }
    }

    if affected_packages.is_empty()
        && let Some(reason) = invalid_ranges.first()
    {
        return Err(reason.clone().into());
    }

    let affected_packages = prefer_public_fixes(affected_packages);
    let content = if affected_packages.is_empty() {
        EntryContent::Skipped(SkipReason::NoPackage)
    } else {
        let mut aliases = [osv.aliases, osv.upstream].concat();
        if ERRATUM_PREFIXES.iter().any(|prefix| osv.id.starts_with(prefix)) {
            aliases.extend(osv.related.into_iter().filter(|name| is_cve(name)));
        } else if is_package_specific(&osv.id) && aliases.iter().all(|name| is_package_specific(name)) {
            // Such an advisory is about one vulnerability, so all related IDs are names of it.
            aliases.extend(osv.related.into_iter().filter(|name| !is_package_specific(name)));
        }

        let stated_severity =
            first_known_severity([osv.database_specific.rating(), rating_from_scores(&osv.severity)]);
        let scored_severity = cvss.as_deref().map_or(Severity::Unknown, cvss_severity);
        let mut links = osv.references.iter().filter(|reference| !reference.url.is_empty());
        let advisory_link = links.clone().find(|reference| reference.kind == "ADVISORY");
        let reference = advisory_link.or(links.next()).map(|reference| reference.url.clone());

        EntryContent::Advisory(Box::new(Advisory {
            summary: truncate_summary(if osv.summary.is_empty() { &osv.details } else { &osv.summary }),
            severity: first_known_severity([scored_severity, stated_severity]),
            ratings,
            is_malware,
            cvss,
            published: osv.published,
            reference,
            affected: affected_packages,
            invalid_ranges,
            id: osv.id,
            aliases,
        }))
    };
    Ok(FeedEntry { modified: osv.modified, content })
}

/// Resolves packages that an entry lists for both Ubuntu and Ubuntu Pro (flagged `true`). The public fix
/// takes precedence; without one, the Ubuntu Pro fix applies.
fn prefer_public_fixes(affected: Vec<(AffectedPackage, bool)>) -> Vec<AffectedPackage> {
    let has_fix = |package: &AffectedPackage| {
        package.ranges.iter().any(|range| matches!(range.end, RangeEnd::Fixed(_)))
    };
    let fixes: BTreeSet<_> = affected
        .iter()
        .filter(|(package, _)| has_fix(package))
        .map(|(package, is_ubuntu_pro)| (*is_ubuntu_pro, &package.distro, &package.name))
        .collect();

    let is_overridden = |(package, is_ubuntu_pro): &(AffectedPackage, bool)| {
        (*is_ubuntu_pro || !has_fix(package))
            && fixes.contains(&(!is_ubuntu_pro, &package.distro, &package.name))
    };
    let keep_flags: Vec<bool> = affected.iter().map(|package| !is_overridden(package)).collect();

    affected
        .into_iter()
        .zip(keep_flags)
        .filter(|(_, should_keep)| *should_keep)
        .map(|((package, _), _)| package)
        .collect()
}

impl OsvEntry {
    /// Returns the rating of the whole advisory, for use if a distribution has issued it.
    fn vendor_rating(&self) -> Severity {
        let stated_ratings = [
            rating_from_scores(&self.severity),
            self.database_specific.rating(),
            rating_from_title(&self.summary),
        ];
        let link_ratings = self.references.iter().map(|reference| rating_from_url(&reference.url));
        first_known_severity(
            stated_ratings.into_iter().chain(link_ratings).chain([rating_from_details(&self.details)]),
        )
    }

    /// Returns the highest rating of each CVE in any release.
    fn cve_ratings(&self) -> BTreeMap<String, Severity> {
        let mut ratings = BTreeMap::<&str, Severity>::new();
        for (cve, rating) in self.extension_objects().flat_map(ExtensionFields::cve_ratings) {
            let highest_rating = ratings.entry(cve).or_default();
            *highest_rating = rating.max(*highest_rating);
        }
        ratings.into_iter().map(|(cve, rating)| (cve.to_owned(), rating)).collect()
    }

    fn extension_objects(&self) -> impl Iterator<Item = &ExtensionFields> {
        let products = self.affected.iter();
        let package_extensions =
            products.flat_map(|product| [&product.ecosystem_specific, &product.database_specific]);
        std::iter::once(&self.database_specific).chain(package_extensions)
    }
}

impl OsvAffected {
    fn is_ubuntu_pro(&self) -> bool {
        self.package.as_ref().is_some_and(|package| package.ecosystem.starts_with("Ubuntu:Pro:"))
    }

    /// Returns the name and fixed version of each binary package in an entry on SLES or Leap.
    ///
    /// These releases maintain several versions of one source side by side, and only the binary names tell them
    /// apart: `python-urllib3` is 1.25 in `python3-urllib3` and 2.0 in `python311-urllib3`. Tumbleweed has one
    /// version, and renames its binaries too often.
    fn suse_binaries(&self) -> Vec<(String, String)> {
        let is_suse = |package: &OsvPackage| {
            ["SUSE:", "openSUSE:Leap"].iter().any(|prefix| package.ecosystem.starts_with(prefix))
        };
        let binaries = if self.package.as_ref().is_some_and(is_suse) {
            self.ecosystem_specific.binaries.as_ref()
        } else {
            None
        };

        let lists: Option<Vec<BTreeMap<String, String>>> =
            binaries.and_then(|json| serde_json::from_str(json.get()).ok());
        let binaries: Vec<_> = lists.into_iter().flatten().flatten().collect();

        // A list in another form, such as Ubuntu's, leaves the source package to be matched.
        if binaries.iter().all(|(name, version)| name != "binary_name" && version.contains('-')) {
            binaries
        } else {
            Vec::new()
        }
    }

    /// Returns the names of the binary packages in an entry on Ubuntu, whose chiselled images name no sources.
    /// Kernels are most of that feed, and in no such image.
    fn ubuntu_binaries(&self) -> Vec<String> {
        let is_wanted = |package: &OsvPackage| {
            package.ecosystem.starts_with("Ubuntu:") && !package.name.starts_with("linux")
        };
        let json = if self.package.as_ref().is_some_and(is_wanted) {
            self.ecosystem_specific.binaries.as_ref()
        } else {
            None
        };

        let lists: Option<Vec<BTreeMap<String, String>>> =
            json.and_then(|json| serde_json::from_str(json.get()).ok());

        // Older entries map the names to their versions.
        let names = |mut list: BTreeMap<String, String>| match list.remove("binary_name") {
            Some(name) => vec![name],
            None => list.into_keys().collect(),
        };
        lists.into_iter().flatten().flat_map(names).filter(|name| !name.ends_with("-dbgsym")).collect()
    }

    /// Returns `None` if images cannot contain packages of this ecosystem, or if the entry lists no versions.
    /// Adds the reason for each range that is left out to `invalid_ranges`.
    fn into_affected_package(
        self,
        vendor_rating: Severity,
        invalid_ranges: &mut Vec<String>,
    ) -> Option<AffectedPackage> {
        let binaries = self.ubuntu_binaries();
        let package = self.package?;
        let (kind, distro) = parse_osv_ecosystem(&package.ecosystem)?;
        let package_severity = first_known_severity([
            rating_from_scores(&self.severity),
            self.ecosystem_specific.rating(),
            self.database_specific.rating(),
            if distro.is_empty() { Severity::Unknown } else { vendor_rating },
            cvss_vector(&self.severity).map_or(Severity::Unknown, cvss_severity),
        ]);

        let last_known_range = self.database_specific.last_known_affected_version_range;
        let mut ranges = Vec::new();
        for range in self.ranges.iter().filter(|range| range.kind != "GIT") {
            match range.to_version_ranges(
                Scheme::for_package_type(kind),
                last_known_range.as_str().unwrap_or_default(),
            ) {
                Ok(valid_ranges) => ranges.extend(valid_ranges),
                Err(error) => invalid_ranges.push(error.0),
            }
        }

        if ranges.is_empty() && self.versions.is_empty() {
            return None;
        }

        // Azure Linux omits the distribution tag, without which the last affected build would sort too low.
        if let Some(tag) = azure_dist_tag(&distro) {
            for range in &mut ranges {
                if let RangeEnd::LastAffected(version) = &mut range.end
                    && version.contains('-')
                    && !version.ends_with(&tag)
                {
                    version.push_str(&tag);
                }
            }
        }

        // Chainguard fixes each architecture on its own.
        let is_cpu = |name: &&str| kind == PackageType::Apk && ["x86_64", "aarch64"].contains(name);
        Some(AffectedPackage {
            architecture: purl_architecture(&package.purl).filter(is_cpu).unwrap_or_default().to_owned(),
            binaries,
            versions: self.versions,
            severity: package_severity,
            ..AffectedPackage::new(kind, &distro, &package.name, ranges)
        })
    }
}

impl OsvRange {
    /// Pairs each `introduced` event with the nearest end after it.
    ///
    /// A range without an end is bounded by `last_known`, such as `<= 1.2.3`, which GitHub provides if it
    /// knows no fixed version.
    fn to_version_ranges(&self, scheme: Scheme, last_known: &str) -> Result<Vec<VersionRange>, FeedError> {
        if self.events.len() > MAX_RANGE_EVENTS {
            return Err(format!("a range has more than {MAX_RANGE_EVENTS} events").into());
        }

        let mut range_ends = Vec::new();
        for event in &self.events {
            let (version, bound) = match event {
                Event::Introduced(_) => continue,
                Event::Fixed(version) => (version, RangeEnd::Fixed(version.clone())),
                Event::LastAffected(version) => (version, RangeEnd::LastAffected(version.clone())),
                Event::Limit(version) if version == "*" => continue,
                Event::Limit(version) => (version, RangeEnd::Limit(version.clone())),
            };
            range_ends.push((scheme.parse(version)?, bound));
        }

        let mut ranges = Vec::new();
        for event in &self.events {
            let Event::Introduced(introduced) = event else { continue };
            let introduced = if introduced == "0" { "" } else { introduced };
            let start = if introduced.is_empty() { None } else { Some(scheme.parse(introduced)?) };
            let is_after_start = |(end, bound): &&(version::Version<'_>, RangeEnd)| {
                let order = start.as_ref().map_or(std::cmp::Ordering::Greater, |start| end.compare(start));
                order.is_gt() || order.is_eq() && matches!(bound, RangeEnd::LastAffected(_))
            };
            let nearest_end = range_ends
                .iter()
                .filter(is_after_start)
                .reduce(|a, b| if b.0.compare(&a.0).is_lt() { b } else { a });
            let bound =
                nearest_end.map_or_else(|| parse_last_known_range(last_known), |(_, bound)| bound.clone());
            ranges.push(VersionRange { introduced: introduced.to_owned(), end: bound });
        }

        Ok(ranges)
    }
}

fn parse_last_known_range(constraint: &str) -> RangeEnd {
    let version = |text: &str| text.trim().to_owned();
    if let Some(last) = constraint.trim().strip_prefix("<=") {
        RangeEnd::LastAffected(version(last))
    } else if let Some(limit) = constraint.trim().strip_prefix('<') {
        RangeEnd::Limit(version(limit))
    } else {
        RangeEnd::Open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_references_without_an_address() {
        let entry = br#"{"id":"A-1","affected":[{"package":{"ecosystem":"npm","name":"a"},"versions":["1.0.0"]}],
            "references":[{"type":"ADVISORY"},{"type":"ADVISORY","url":""},{"type":"WEB","url":"https://example.org"}]}"#;
        let EntryContent::Advisory(advisory) = parse_osv_json(entry).unwrap().content else {
            panic!("skipped")
        };
        assert_eq!(advisory.reference.as_deref(), Some("https://example.org"));
    }

    #[test]
    fn ignores_invalid_versions_in_withdrawn_entries() {
        let entry = r#"{"id":"A-1","withdrawn":"2026-05-01T00:00:00Z","affected":[{"package":{"ecosystem":"npm","name":"a"},
            "ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"fixed":"soon"}]}]}]}"#;
        assert_eq!(
            parse_osv_json(entry.as_bytes()).unwrap().content,
            EntryContent::Skipped(SkipReason::Withdrawn)
        );
        assert!(parse_osv_json(entry.replace("withdrawn", "published").as_bytes()).is_err());
    }
}

//! Vulnerability lookups in a database file.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use delivery_records::{AdvisoryMatch, DataState, Package, PackageType, VulnerabilityFeed};
use records::Severity;
use version::{Scheme, Version};

use crate::aliases::is_package_specific;
use crate::build_line::BuildLine;
use crate::ecosystem::{self, lookup_names};
use crate::encoding::{DecodeError, Reader, saturating_usize};
use crate::malware::is_malware;
use crate::record::{
    Dataset, Header, PackageEntry, Vulnerability, first_fixed_version, hash_key, package_key,
    purl_architecture, sources_key,
};
use crate::severity::{first_known_severity, rating_from_title};
use crate::store::Store;
use crate::{Error, time};

/// An open vulnerability database. Lookups read only the blocks of the file that they need.
#[derive(Debug)]
pub struct Database {
    store: Store,
    header: Header,
}

/// A vulnerability that affects a package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VulnerabilityMatch {
    /// The primary ID: the CVE, if there is one.
    pub id: String,
    /// The vulnerability's other IDs, sorted.
    pub aliases: Vec<String>,
    /// The feed, advisory and version range that matched.
    pub matched: AdvisoryMatch,
    /// The first version that is fixed according to all feeds; `None` if there is no fix yet.
    pub fixed: Option<String>,
    /// The release time of the fixed version in RFC 3339; `None` if unknown.
    pub fixed_since: Option<String>,
    /// Whether the package's version could be compared. If not, the package may or may not be affected, and
    /// its status is `unknown`.
    pub is_version_comparable: bool,
    /// Critical for malware; else the distribution's rating, else that of the CVSS vector.
    pub severity: Severity,
    /// Whether the package is malicious.
    pub is_malware: bool,
    /// The CVSS vector, if any feed has one.
    pub cvss: Option<String>,
    /// A one-line summary, if any feed has one.
    pub summary: Option<String>,
    /// The publication time in RFC 3339; `None` if unknown.
    pub published: Option<String>,
    /// A URL with more information, if there is one.
    pub reference: Option<String>,
    /// The probability of exploitation within 30 days (EPSS), in parts per million; `None` if unknown.
    pub epss_ppm: Option<u32>,
    /// Whether CISA's KEV catalog lists the vulnerability; `None` if the database was built without the
    /// catalog.
    pub exploited: Option<bool>,
}

impl Database {
    /// Opens a database.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is not a database, or has a corrupt header.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let (store, header) = Store::open(path)?;
        let header = Header::read(&mut Reader(&header)).map_err(|error| store.decode_error(error))?;
        Ok(Self { store, header })
    }

    /// Returns the source feeds, sorted by name.
    pub fn feeds(&self) -> &[VulnerabilityFeed] {
        &self.header.feeds
    }

    /// Returns whether the database has fresh data for a package type and release, and the date of that data
    /// in RFC 3339.
    ///
    /// The data is stale if it is older than `max_age` at `now`, or has no date. Data for an end-of-life
    /// release is dated no later than the release's last day, because feeds stop updating it.
    ///
    /// If several feeds cover the packages, the date is that of the feed with the most entries.
    pub fn data_state(
        &self,
        kind: PackageType,
        distro: Option<&str>,
        now: SystemTime,
        max_age: Duration,
    ) -> (DataState, Option<String>) {
        let dataset_and_feed = self
            .find_dataset(kind, distro)
            .map(|dataset| (dataset, self.header.feeds.get(saturating_usize(dataset.feed_index))));
        let Some((dataset, Some(feed))) = dataset_and_feed else {
            return (DataState::None, None);
        };

        // A rebuild ends before the release whose data it uses.
        let rebuild = distro.filter(|distro| ecosystem::rebuilt_from(distro).is_some());
        let release = rebuild.and_then(|distro| distro.split('.').next()).unwrap_or(&dataset.distro);
        let end_of_life = ecosystem::end_of_life_date(release).and_then(time::normalize_timestamp);
        let date = feed
            .date
            .clone()
            .map(|date| end_of_life.filter(|end_of_life| *end_of_life < date).unwrap_or(date));
        (freshness(date.as_deref(), now, max_age), date)
    }

    /// Returns the state of the list of exploited vulnerabilities.
    pub fn exploited_list_state(&self, now: SystemTime, max_age: Duration) -> DataState {
        let feed = self.header.feeds.iter().find(|feed| feed.name == "kev");
        let date = feed.and_then(|feed| feed.date.as_deref());
        if self.header.has_exploited_list { freshness(date, now, max_age) } else { DataState::None }
    }

    /// Returns the source packages with advisories that a Debian binary package is built from; `None` if the feed of
    /// its release does not list binary packages.
    ///
    /// # Errors
    /// As [`Database::find_vulnerabilities`].
    pub fn find_sources(&self, package: &Package) -> Result<Option<Vec<String>>, Error> {
        let dataset = self.find_dataset(package.kind, package.distro.as_deref());
        if package.kind != PackageType::Deb {
            return Ok(None);
        }

        let Some(dataset) = dataset else { return Ok(None) };
        if self.read_key(&sources_key(&dataset.distro, ""))?.is_empty() {
            return Ok(None);
        }

        let list = self.read_key(&sources_key(&dataset.distro, &package.name))?;
        let names = if list.is_empty() { Ok(Vec::new()) } else { Reader(&list).read_str_list() };
        Ok(Some(
            names.map_err(|error| self.store.decode_error(error))?.into_iter().map(str::to_owned).collect(),
        ))
    }

    /// Returns the vulnerabilities of a package, one match each, sorted by ID.
    ///
    /// A distribution's package is matched by the name and version of its source package, against the data
    /// for its exact release. The result is also empty if there is no data: see [`Database::data_state`].
    ///
    /// # Errors
    /// Fails if the file cannot be read or is corrupt.
    pub fn find_vulnerabilities(&self, package: &Package) -> Result<Vec<VulnerabilityMatch>, Error> {
        let Some(dataset) = self.find_dataset(package.kind, package.distro.as_deref()) else {
            return Ok(Vec::new());
        };

        let binary = (package.name.as_str(), published_version(package));
        let source = if package.kind.is_distro() { package.source_name.as_deref() } else { None };
        let source = source.map(|name| (name, package.source_version.as_deref().unwrap_or(binary.1)));
        let (name, version) = source.unwrap_or(binary);
        let mut installed_version = parse_comparable(package.kind, version);
        let mut matches = Vec::new();
        if source.is_none() {
            for source in self.find_sources(package)?.iter().flatten().filter(|source| *source != name) {
                matches.extend(self.match_name(
                    dataset,
                    (source, false),
                    installed_version.as_ref(),
                    package,
                )?);
            }
        }

        // RPM feeds name binary packages, and some also the source package. Wolfi's feed names either.
        if matches!(package.kind, PackageType::Rpm | PackageType::Apk) && (name, version) != binary {
            matches = self.match_name(
                dataset,
                (binary.0, true),
                parse_comparable(package.kind, binary.1).as_ref(),
                package,
            )?;
            // The file name of a source RPM does not include the epoch.
            if package.kind == PackageType::Rpm && !version.contains(':') {
                installed_version = installed_version.map(Version::without_epoch);
            }
        }

        let is_binary = (name, version) == binary;
        matches.extend(self.match_name(dataset, (name, is_binary), installed_version.as_ref(), package)?);
        matches.sort_by(|a, b| a.id.cmp(&b.id));

        let scheme = Scheme::for_package_type(package.kind);
        matches.dedup_by(|next, first| next.id == first.id && first.merge(scheme, next));
        Ok(matches)
    }

    /// Returns the vulnerabilities that do not affect a distribution's package, by ID, with the reason.
    ///
    /// They were either fixed in the package or never present. A language package that it ships may still
    /// report an affected version.
    ///
    /// # Errors
    /// As [`Database::find_vulnerabilities`].
    pub fn find_not_affected(&self, package: &Package) -> Result<BTreeMap<String, NotAffectedReason>, Error> {
        // Whatever affects version 0 but not the installed version has been fixed.
        let oldest_package = Package {
            version: "0".to_owned(),
            source_version: package.source_version.as_ref().map(|_| "0".to_owned()),
            ..package.clone()
        };
        let fixed_vulnerabilities = self
            .find_vulnerabilities(&oldest_package)?
            .into_iter()
            .map(|hit| (hit.id, NotAffectedReason::Fixed));
        let mut not_affected: BTreeMap<_, _> = fixed_vulnerabilities.collect();

        if let Some(dataset) = self.find_dataset(package.kind, package.distro.as_deref()) {
            let entries =
                self.read_entries(dataset, package.source_name.as_ref().unwrap_or(&package.name))?;
            for entry in self.decode_entries(&entries)?.iter().filter(|entry| entry.is_never_affected()) {
                not_affected.insert(self.read_vulnerability(entry)?.id, NotAffectedReason::NeverAffected);
            }
        }
        for hit in self.find_vulnerabilities(package)? {
            not_affected.remove(&hit.id);
        }

        Ok(not_affected)
    }

    /// Returns whether the database has an entry on any version of a package: under the name of its source package,
    /// or else under its own.
    ///
    /// # Errors
    /// As [`Database::find_vulnerabilities`].
    pub fn has_entries_for(&self, package: &Package) -> Result<bool, Error> {
        let Some(dataset) = self.find_dataset(package.kind, package.distro.as_deref()) else {
            return Ok(false);
        };
        let mut names = package.source_name.iter().chain([&package.name]);
        names.try_fold(false, |has_entries, name| {
            Ok(has_entries || !self.read_entries(dataset, name)?.is_empty())
        })
    }

    /// Finds the dataset for a package type and release.
    ///
    /// Falls back to shorter release names: `alpine-3.18.4` uses `alpine-3.18`, `rocky-9.3` uses `rocky-9`,
    /// and `wolfi-20230201` uses `wolfi`, which has no releases. Code names are resolved: `debian-forky` uses
    /// `debian-14`.
    fn find_dataset(&self, kind: PackageType, distro: Option<&str>) -> Option<&Dataset> {
        let release = if kind.is_distro() { ecosystem::canonical_release(distro?) } else { String::new() };
        let release = ecosystem::rebuilt_from(&release).unwrap_or(release);
        let mut release = release.as_str();
        loop {
            let is_match = |dataset: &&Dataset| dataset.kind == kind && dataset.distro == release;
            if let Some(dataset) = self.header.datasets.iter().find(is_match) {
                return Some(dataset);
            }
            (release, _) = release.rsplit_once(['.', '-'])?;
        }
    }

    /// Returns the vulnerabilities of one package name in one version. `is_binary` is false for the name and
    /// version of a source package that differ from those of the installed package.
    fn match_name(
        &self,
        dataset: &Dataset,
        (name, is_binary): (&str, bool),
        installed: Option<&Version<'_>>,
        package: &Package,
    ) -> Result<Vec<VulnerabilityMatch>, Error> {
        let line = if package.kind == PackageType::Rpm { Some(BuildLine::new(package)) } else { None };
        let architecture = purl_architecture(&package.purl);
        let encoded_entries = self.read_entries(dataset, name)?;
        let entries = self.decode_entries(&encoded_entries)?;
        let mut vulnerabilities: BTreeMap<(u64, u64), Vec<&PackageEntry<'_>>> = BTreeMap::new();
        for entry in entries.iter().filter(|entry| is_binary || !entry.is_binary_only()) {
            vulnerabilities.entry(entry.vulnerability_extent).or_default().push(entry);
        }

        let scheme = Scheme::for_package_type(dataset.kind);
        let mut matches = Vec::new();
        for mut entries in vulnerabilities.into_values() {
            if let Some(line) = &line {
                line.retain(&mut entries);
            }
            if architecture.is_some() && entries.iter().any(|entry| entry.architecture() == architecture) {
                entries
                    .retain(|entry| entry.architecture().is_none() || entry.architecture() == architecture);
            }

            let hit =
                entries.iter().find_map(|entry| Some((entry, entry.matching_range(scheme, installed)?)));
            if let Some((entry, range)) = hit {
                let fixed_version = first_fixed_version(scheme, &entries, installed);
                let fixed_since = entries.iter().map(|entry| entry.fixed_since).max().unwrap_or_default();
                let matching_entries =
                    entries.iter().filter(|entry| entry.matching_range(scheme, installed).is_some());
                let ratings: Vec<_> = matching_entries.map(|entry| entry.severity).collect();
                let mut hit = self.build_match(dataset, entry, &ratings, range, installed.is_some())?;
                let own_ids = entries.iter().map(|entry| entry.advisory_id());
                hit.add_aliases(own_ids.filter(|id| is_package_specific(id)).map(ToOwned::to_owned));

                matches.push(VulnerabilityMatch {
                    fixed: fixed_version,
                    fixed_since: time::format_rfc3339(fixed_since),
                    ..hit
                });
            }
        }

        Ok(matches)
    }

    /// Reads the encoded entries for one package name, in all its spellings.
    fn read_entries(&self, dataset: &Dataset, name: &str) -> Result<Vec<u8>, Error> {
        let mut entries = Vec::new();
        for name in lookup_names(dataset.kind, name) {
            entries.extend(self.read_key(&package_key(dataset.kind, &dataset.distro, &name))?);
        }
        Ok(entries)
    }

    /// Reads the value of a key in the hash table; empty if the key is not there.
    fn read_key(&self, key: &str) -> Result<Vec<u8>, Error> {
        let bucket = hash_key(key) % self.header.bucket_count;
        let to_error = |error| self.store.decode_error(error);
        let (offset, length) =
            Header::bucket_extent(&self.store.read_body_range(bucket * 8, 16)?).map_err(to_error)?;
        let packages = self.store.read_body_range(offset, length)?;
        Ok(find_in_bucket(&packages, key).map_err(to_error)?.to_owned())
    }

    fn decode_entries<'a>(&self, entries: &'a [u8]) -> Result<Vec<PackageEntry<'a>>, Error> {
        let mut reader = Reader(entries);
        let mut entries = Vec::new();
        while !reader.is_empty() {
            entries.push(PackageEntry::read(&mut reader).map_err(|error| self.store.decode_error(error))?);
        }
        Ok(entries)
    }

    fn read_vulnerability(&self, entry: &PackageEntry<'_>) -> Result<Vulnerability, Error> {
        let (offset, length) = entry.vulnerability_extent;
        let record_bytes =
            self.store.read_body_range(self.header.vulnerabilities_offset.saturating_add(offset), length)?;
        Vulnerability::read(&mut Reader(&record_bytes)).map_err(|error| self.store.decode_error(error))
    }

    fn build_match(
        &self,
        dataset: &Dataset,
        entry: &PackageEntry<'_>,
        ratings: &[Severity],
        range: String,
        is_version_comparable: bool,
    ) -> Result<VulnerabilityMatch, Error> {
        let vulnerability = self.read_vulnerability(entry)?;
        let to_error = |to_error| self.store.decode_error(to_error);
        let feed =
            self.header.feeds.get(saturating_usize(entry.feed_index)).ok_or(DecodeError).map_err(to_error)?;
        let title = vulnerability.summary.as_deref().unwrap_or_default();
        let is_malware = vulnerability.is_malware
            || is_malware(vulnerability.aliases.iter().chain([&vulnerability.id]), title);

        Ok(VulnerabilityMatch {
            matched: AdvisoryMatch { feed: feed.name.clone(), id: entry.advisory_id().to_owned(), range },
            fixed: None,
            fixed_since: None,
            is_version_comparable,
            severity: if is_malware {
                Severity::Critical
            } else {
                combined_severity(dataset, ratings, &vulnerability)
            },
            is_malware,
            cvss: vulnerability.cvss,
            summary: vulnerability.summary,
            published: time::format_rfc3339(vulnerability.published),
            reference: vulnerability
                .reference
                .or_else(|| default_reference(entry, dataset, &vulnerability.id)),
            epss_ppm: vulnerability.epss_ppm,
            exploited: if self.header.has_exploited_list { Some(vulnerability.is_exploited) } else { None },
            id: vulnerability.id,
            aliases: vulnerability.aliases,
        })
    }
}

/// Data without a date is stale. A date after `now` indicates clock skew, not stale data.
fn freshness(date: Option<&str>, now: SystemTime, max_age: Duration) -> DataState {
    let updated_at = date.and_then(|date| time::to_system_time(time::parse_unix_seconds(date)));
    let is_fresh =
        updated_at.is_some_and(|updated_at| now.duration_since(updated_at).unwrap_or_default() <= max_age);
    if is_fresh { DataState::Ok } else { DataState::Stale }
}

/// Returns the severity for a package from the ratings of all matching entries, independent of feed order.
fn combined_severity(dataset: &Dataset, ratings: &[Severity], vulnerability: &Vulnerability) -> Severity {
    if !dataset.kind.is_distro() {
        let severities = ratings.iter().map(|rating| first_known_severity([*rating, vulnerability.severity]));
        return severities.max().unwrap_or_default();
    }

    // Databases built by earlier releases hold an erratum's rating only in its title.
    let from_title = vulnerability.summary.as_deref().map_or(Severity::Unknown, rating_from_title);
    first_known_severity([
        ratings.iter().copied().max().unwrap_or_default(),
        vulnerability.severity,
        from_title,
    ])
}

/// The reason why a vulnerability does not affect a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotAffectedReason {
    /// The installed version contains the fix.
    Fixed,
    /// No version of the package was ever affected.
    NeverAffected,
}

impl VulnerabilityMatch {
    fn add_aliases(&mut self, ids: impl IntoIterator<Item = String>) {
        self.aliases.extend(ids.into_iter().filter(|id| *id != self.id));
        self.aliases.sort();
        self.aliases.dedup();
    }

    /// Merges a match for the same vulnerability under the package's other name. The later fixed version
    /// wins; if either match has no fix, the result has none. Always returns `true`, for `dedup_by`.
    fn merge(&mut self, scheme: Scheme, other: &mut Self) -> bool {
        let fixed_versions = self.fixed.take().zip(other.fixed.take());
        self.fixed = fixed_versions.map(|(current, candidate)| {
            if scheme.compare(&candidate, &current).is_ok_and(Ordering::is_gt) { candidate } else { current }
        });
        self.severity = self.severity.max(other.severity);
        self.add_aliases(std::mem::take(&mut other.aliases));
        self.fixed_since = self.fixed_since.take().or(other.fixed_since.take());
        true
    }
}

/// Returns the version without a downstream build suffix, as in Python's `2.0.1+cu118` (which PEP 440 treats
/// as matching `<= 2.0.1`) and `1.22.5-1` of Go's standard library.
fn published_version(package: &Package) -> &str {
    let separator = match package.kind {
        PackageType::Pypi => '+',
        PackageType::Golang
            if package.name == "stdlib"
                && !["-rc", "-beta"].iter().any(|tag| package.version.contains(tag)) =>
        {
            '-'
        }
        _ => return &package.version,
    };
    package.version.split(separator).next().unwrap_or_default()
}

/// Parses an installed version; `None` if it cannot be compared. A Composer branch cannot, because its
/// content depends on the day of installation.
fn parse_comparable(kind: PackageType, version: &str) -> Option<Version<'_>> {
    let is_branch = version.starts_with("dev-") || version.ends_with("-dev");
    let parsed_version = Scheme::for_package_type(kind).parse(version).ok().map(Version::normalized);
    if kind != PackageType::Composer || !is_branch { parsed_version } else { None }
}

/// Returns a URL for a vulnerability whose advisories have no reference.
fn default_reference(entry: &PackageEntry<'_>, dataset: &Dataset, id: &str) -> Option<String> {
    if dataset.distro.starts_with("debian-") {
        Some(format!("https://security-tracker.debian.org/tracker/{id}"))
    } else if entry.id.starts_with("RUSTSEC-") {
        Some(format!("https://rustsec.org/advisories/{}.html", entry.id))
    } else if id.starts_with("CVE-") {
        Some(format!("https://nvd.nist.gov/vuln/detail/{id}"))
    } else {
        None
    }
}

/// Returns the encoded entries of a package in a hash bucket; empty if the key is not there.
fn find_in_bucket<'a>(bucket: &'a [u8], key: &str) -> Result<&'a [u8], DecodeError> {
    let mut bucket = Reader(bucket);
    while !bucket.is_empty() {
        let is_match = bucket.read_str()? == key;
        let entries = bucket.read_bytes()?;
        if is_match {
            return Ok(entries);
        }
    }
    Ok(&[])
}

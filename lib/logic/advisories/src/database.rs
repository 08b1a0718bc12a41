//! The database as scanners see it.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use image_records::{AdvisoryMatch, DataState, Package, VulnerabilityFeed};
use records::{PackageType, Severity};
use sbom::Purl;
use version::{Scheme, Version};

use crate::bytes::{Broken, Reader, size};
use crate::malware::is_malware;
use crate::place::{self, spellings};
use crate::record::{Entry, Head, Set, Vulnerability, hash, key, kinship, repair};
use crate::severity::{first_known, title_rating};
use crate::store::Store;
use crate::{Error, time};

/// The vulnerability database: a file that is read where it lies.
#[derive(Debug)]
pub struct Database {
    store: Store,
    head: Head,
}

/// A vulnerability of a package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hit {
    /// Its best-known name: the CVE, if it has one.
    pub id: String,
    /// Its other names, sorted.
    pub aliases: Vec<String>,
    /// Which entry of which feed says so, and of which versions.
    pub matched: AdvisoryMatch,
    /// The first version without it by all that feeds say; null if there is none yet.
    pub fixed: Option<String>,
    /// When a version without it was released, RFC 3339; null if not known.
    pub fixed_since: Option<String>,
    /// Whether the package's version could be compared. If not, it may have the
    /// vulnerability or not: its status is `unknown`.
    pub compared: bool,
    /// Critical for malware; else the distribution's rating, else that of the CVSS vector.
    pub severity: Severity,
    /// Whether the package is malicious.
    pub is_malware: bool,
    /// The CVSS vector; null if there is none.
    pub cvss: Option<String>,
    /// What it is about, in one line; null if no feed says it.
    pub summary: Option<String>,
    /// When it was published, RFC 3339; null if not known.
    pub published: Option<String>,
    /// Where more can be read; null if nowhere.
    pub reference: Option<String>,
    /// The probability that it is exploited within 30 days (EPSS), in parts of
    /// a million; null if not known.
    pub epss_ppm: Option<u32>,
    /// Whether it is known to be exploited (CISA's KEV); null if nobody looked.
    pub exploited: Option<bool>,
}

impl Database {
    /// Opens a database.
    ///
    /// # Errors
    /// Fails if the file cannot be read, is none, or its head is damaged.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let (store, head) = Store::open(path)?;
        let head = Head::read(&mut Reader(&head)).map_err(|broken| store.broken(broken))?;
        Ok(Self { store, head })
    }

    /// What it was made of, by name.
    pub fn feeds(&self) -> &[VulnerabilityFeed] {
        &self.head.feeds
    }

    /// Whether there is data on a kind of packages of a release, and from when
    /// it is (RFC 3339). It is old if it is older than `max_age` at `now`, or
    /// does not say how old it is. That on a release which has ended is from its
    /// last day: nobody adds to it.
    ///
    /// Where several feeds speak of them, the one that says most counts.
    pub fn state(
        &self,
        kind: PackageType,
        distro: Option<&str>,
        now: SystemTime,
        max_age: Duration,
    ) -> (DataState, Option<String>) {
        let found = self.set(kind, distro).map(|set| (set, self.head.feeds.get(size(set.feed))));
        let Some((set, Some(feed))) = found else {
            return (DataState::None, None);
        };
        let end = place::end(&set.distro).and_then(time::instant);
        let date = feed.date.clone().map(|date| end.filter(|end| *end < date).unwrap_or(date));
        let from = date.as_deref().and_then(|date| time::at(time::seconds(date)));
        // A date ahead of `now` is a clock that is wrong, not old data.
        let is_new = from.is_some_and(|from| now.duration_since(from).unwrap_or_default() <= max_age);
        (if is_new { DataState::Ok } else { DataState::Stale }, date)
    }

    /// What is known against a package, by name; one hit for each vulnerability.
    ///
    /// Packages of distributions are judged by their source package's name and
    /// version, and by the data of exactly their release. Nothing is found where
    /// there is no data: see [`Database::state`].
    ///
    /// # Errors
    /// Fails if the file cannot be read or is damaged.
    pub fn matches(&self, package: &Package) -> Result<Vec<Hit>, Error> {
        let Some(set) = self.set(package.kind, package.distro.as_deref()) else {
            return Ok(Vec::new());
        };
        let own = (package.name.as_str(), published(package));
        let source = package.kind.is_distro().then_some(package.source_name.as_deref()).flatten();
        let source = source.map(|name| (name, package.source_version.as_deref().unwrap_or(own.1)));
        let (name, version) = source.unwrap_or(own);
        let mut installed = comparable(package.kind, version);
        let stream = stream(package);
        let stream = stream.as_deref();
        let mut hits = Vec::new();
        // Feeds for RPM name the packages that are installed, some the source as well, and Wolfi's either.
        if matches!(package.kind, PackageType::Rpm | PackageType::Apk) && (name, version) != own {
            hits = self.known(set, own.0, own.1, comparable(package.kind, own.1).as_ref(), stream)?;
            // The file of a source package does not have the epoch in its name.
            if package.kind == PackageType::Rpm && !version.contains(':') {
                installed = installed.map(Version::without_epoch);
            }
        }
        hits.extend(self.known(set, name, version, installed.as_ref(), stream)?);
        hits.sort_by(|a, b| a.id.cmp(&b.id));
        let scheme = Scheme::for_package_type(package.kind);
        hits.dedup_by(|next, first| next.id == first.id && first.merge(scheme, next));
        Ok(hits)
    }

    /// What does no harm in a distribution's package, and whether it ever did: an older version has
    /// these vulnerabilities, or none has them, though a package of a language that came with it may
    /// still be called by a version that has.
    ///
    /// # Errors
    /// As [`Database::matches`].
    pub fn harmless(&self, package: &Package) -> Result<BTreeMap<String, Harmless>, Error> {
        let oldest = Package {
            version: "0".to_owned(),
            source_version: package.source_version.as_ref().map(|_| "0".to_owned()),
            ..package.clone()
        };
        let mended = self.matches(&oldest)?.into_iter().map(|hit| (hit.id, Harmless::Mended));
        let mut harmless: BTreeMap<_, _> = mended.collect();
        if let Some(set) = self.set(package.kind, package.distro.as_deref()) {
            let entries = self.entries(set, package.source_name.as_ref().unwrap_or(&package.name))?;
            for entry in self.read(&entries)?.iter().filter(|entry| entry.is_harmless()) {
                harmless.insert(self.vulnerability(entry)?.id, Harmless::Never);
            }
        }
        for hit in self.matches(package)? {
            harmless.remove(&hit.id);
        }
        Ok(harmless)
    }

    /// Whether there is an entry on a distribution's package by its own name. Where there is data on
    /// the release, and the name of the source is missing, no other way leads to it.
    ///
    /// # Errors
    /// As [`Database::matches`].
    pub fn names(&self, package: &Package) -> Result<bool, Error> {
        let Some(set) = self.set(package.kind, package.distro.as_deref()) else { return Ok(false) };
        Ok(!self.entries(set, &package.name)?.is_empty())
    }

    /// The data on a release; `alpine-3.18.4` is of `alpine-3.18`, `rocky-9.3` of `rocky-9`,
    /// `debian-forky` of `debian-14`, `wolfi-20230201` of `wolfi`, which has no releases.
    fn set(&self, kind: PackageType, distro: Option<&str>) -> Option<&Set> {
        let release = if kind.is_distro() { place::held(distro?) } else { String::new() };
        let mut release = release.as_str();
        loop {
            let is_it = |set: &&Set| set.kind == kind && set.distro == release;
            if let Some(set) = self.head.sets.iter().find(is_it) {
                return Some(set);
            }
            (release, _) = release.rsplit_once(['.', '-'])?;
        }
    }

    /// What is said against a package by one name, in one version.
    fn known(
        &self,
        set: &Set,
        name: &str,
        version: &str,
        installed: Option<&Version<'_>>,
        stream: Option<&str>,
    ) -> Result<Vec<Hit>, Error> {
        let bytes = self.entries(set, name)?;
        let entries = self.read(&bytes)?;
        let mut vulnerabilities: BTreeMap<(u64, u64), Vec<&Entry<'_>>> = BTreeMap::new();
        for entry in &entries {
            vulnerabilities.entry(entry.vulnerability).or_default().push(entry);
        }
        let scheme = Scheme::for_package_type(set.kind);
        let mut hits = Vec::new();
        for mut entries in vulnerabilities.into_values() {
            if let Some(stream) = stream.filter(|stream| entries.iter().any(|entry| entry.mends(stream))) {
                entries.retain(|entry| entry.mends(stream) || entry.repairs().next().is_none());
            } else if set.kind == PackageType::Rpm {
                // One without a repair holds for all.
                let near = |entry: &Entry<'_>| entry.repairs().map(|repair| kinship(version, repair)).max();
                let nearest = entries.iter().filter_map(|entry| near(entry)).max();
                entries.retain(|entry| near(entry).is_none_or(|near| Some(near) == nearest));
            }
            let hit = entries.iter().find_map(|entry| Some((entry, entry.judge(scheme, installed)?)));
            if let Some((entry, range)) = hit {
                let fixed = repair(scheme, &entries, installed);
                let since = entries.iter().map(|entry| entry.fixed_since).max().unwrap_or_default();
                let matching = entries.iter().filter(|entry| entry.judge(scheme, installed).is_some());
                let ratings: Vec<_> = matching.map(|entry| entry.severity).collect();
                let hit = self.hit(set, entry, &ratings, range, installed.is_some())?;
                hits.push(Hit { fixed, fixed_since: time::text(since), ..hit });
            }
        }
        Ok(hits)
    }

    /// The entries on a package by one name, as they are written.
    fn entries(&self, set: &Set, name: &str) -> Result<Vec<u8>, Error> {
        let mut entries = Vec::new();
        for name in spellings(set.kind, name) {
            let key = key(set.kind, &set.distro, &name);
            let bucket = hash(&key) % self.head.buckets;
            let broken = |broken| self.store.broken(broken);
            let (at, length) = Head::span(&self.store.read(bucket * 8, 16)?).map_err(broken)?;
            let packages = self.store.read(at, length)?;
            entries.extend_from_slice(find(&packages, &key).map_err(broken)?);
        }
        Ok(entries)
    }

    fn read<'a>(&self, entries: &'a [u8]) -> Result<Vec<Entry<'a>>, Error> {
        let mut from = Reader(entries);
        let mut entries = Vec::new();
        while !from.is_empty() {
            entries.push(Entry::read(&mut from).map_err(|broken| self.store.broken(broken))?);
        }
        Ok(entries)
    }

    fn vulnerability(&self, entry: &Entry<'_>) -> Result<Vulnerability, Error> {
        let (at, length) = entry.vulnerability;
        let bytes = self.store.read(self.head.vulnerabilities_at.saturating_add(at), length)?;
        Vulnerability::read(&mut Reader(&bytes)).map_err(|broken| self.store.broken(broken))
    }

    fn hit(
        &self,
        set: &Set,
        entry: &Entry<'_>,
        ratings: &[Severity],
        range: String,
        compared: bool,
    ) -> Result<Hit, Error> {
        let known = self.vulnerability(entry)?;
        let broken = |broken| self.store.broken(broken);
        let feed = self.head.feeds.get(size(entry.feed)).ok_or(Broken).map_err(broken)?;
        let title = known.summary.as_deref().unwrap_or_default();
        let is_malware = known.is_malware || is_malware(known.aliases.iter().chain([&known.id]), title);
        Ok(Hit {
            matched: AdvisoryMatch { feed: feed.name.clone(), id: entry.name().to_owned(), range },
            fixed: None,
            fixed_since: None,
            compared,
            severity: if is_malware { Severity::Critical } else { combined_severity(set, ratings, &known) },
            is_malware,
            cvss: known.cvss,
            summary: known.summary,
            published: time::text(known.published),
            reference: known.reference.or_else(|| page(entry, set, &known.id)),
            epss_ppm: known.epss_ppm,
            exploited: self.head.knows_exploited.then_some(known.exploited),
            id: known.id,
            aliases: known.aliases,
        })
    }
}

/// The severity for a package, from the ratings of all entries that match it, whichever feed comes first.
fn combined_severity(set: &Set, ratings: &[Severity], known: &Vulnerability) -> Severity {
    if !set.kind.is_distro() {
        let severities = ratings.iter().map(|rating| first_known([*rating, known.severity]));
        return severities.max().unwrap_or_default();
    }
    // Databases of earlier releases have the rating of an erratum in its title alone.
    let titled = known.summary.as_deref().map_or(Severity::Unknown, title_rating);
    first_known([ratings.iter().copied().max().unwrap_or_default(), known.severity, titled])
}

/// Why a vulnerability does no harm in a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harmless {
    /// Its version does not have it any more.
    Mended,
    /// No version ever had it.
    Never,
}

impl Hit {
    /// Takes over what is said of the same vulnerability by the package's other name: where either
    /// has no repair, there is none.
    fn merge(&mut self, scheme: Scheme, other: &mut Self) -> bool {
        let both = self.fixed.take().zip(other.fixed.take());
        self.fixed =
            both.map(
                |(own, others)| {
                    if scheme.compare(&others, &own).is_ok_and(Ordering::is_gt) { others } else { own }
                },
            );
        self.severity = self.severity.max(other.severity);
        self.fixed_since = self.fixed_since.take().or(other.fixed_since.take());
        true
    }
}

/// The version as its makers published it, without what somebody counts who has built it
/// himself: Python's `2.0.1+cu118`, for which PEP 440 takes `<= 2.0.1` as well, and the
/// `1.22.5-1` of Go's library.
fn published(package: &Package) -> &str {
    let mark = match package.kind {
        PackageType::Pypi => '+',
        PackageType::Golang if package.name == "stdlib" => '-',
        _ => return &package.version,
    };
    package.version.split(mark).next().unwrap_or_default()
}

/// The stream of a module that a package of RPM's is from, such as `nodejs:20`.
fn stream(package: &Package) -> Option<String> {
    if package.kind != PackageType::Rpm || !package.version.contains(".module") {
        return None;
    }
    let purl: Purl = package.purl.parse().ok()?;
    // `NAME:STREAM:VERSION:CONTEXT`
    let mut parts = purl.qualifier("rpmmod")?.split(':');
    Some(format!("{}:{}", parts.next()?, parts.next()?))
}

/// An installed version, if it can be compared. A branch of PHP's Composer is what it was on
/// the day it was installed.
fn comparable(kind: PackageType, version: &str) -> Option<Version<'_>> {
    let is_branch = version.starts_with("dev-") || version.ends_with("-dev");
    let read = Scheme::for_package_type(kind).parse(version).ok().map(Version::normalized);
    read.filter(|_| kind != PackageType::Composer || !is_branch)
}

/// Where an entry can be read that names no place itself.
fn page(entry: &Entry<'_>, set: &Set, id: &str) -> Option<String> {
    if set.distro.starts_with("debian-") {
        Some(format!("https://security-tracker.debian.org/tracker/{id}"))
    } else if entry.id.starts_with("RUSTSEC-") {
        Some(format!("https://rustsec.org/advisories/{}.html", entry.id))
    } else {
        id.starts_with("CVE-").then(|| format!("https://nvd.nist.gov/vuln/detail/{id}"))
    }
}

/// The entries of a package among those with the same hash.
fn find<'a>(packages: &'a [u8], key: &str) -> Result<&'a [u8], Broken> {
    let mut packages = Reader(packages);
    while !packages.is_empty() {
        let found = packages.text()? == key;
        let entries = packages.bytes()?;
        if found {
            return Ok(entries);
        }
    }
    Ok(&[])
}

//! Puts the database together.
//!
//! The same entries make the same bytes, in whatever order they come.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use image_records::VulnerabilityFeed;
use records::{PackageType, Severity};

use crate::advisory::{Advisory, Affected, Range, Until};
use crate::bytes::{Writer, size};
use crate::feed::Malformed;
use crate::malware::is_malware;
use crate::names::{Names, is_cve, names};
use crate::place::spellings;
use crate::record::{Entry, Head, Set, Span, Vulnerability, hash, key, streams};
use crate::severity::{best_vector, first_known, severity};
use crate::{store, time};

/// Collects what feeds say.
#[derive(Debug, Default)]
pub struct Builder {
    feeds: Vec<(VulnerabilityFeed, Vec<Advisory>, bool)>,
    epss: HashMap<String, u32>,
    exploited: Option<BTreeSet<String>>,
}

/// A database that is ready to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Built {
    /// The file.
    pub bytes: Vec<u8>,
    /// How many entries of feeds it holds.
    pub records: u64,
    /// How many of them speak of each kind of packages (`npm`) or release (`debian-12`).
    pub by_ecosystem: BTreeMap<String, u64>,
    /// What it was made of, by name.
    pub feeds: Vec<VulnerabilityFeed>,
}

impl Builder {
    /// Begins a feed, whose entries come through [`Builder::add`]. If it
    /// `decides`, others are not asked where it speaks of a package and a
    /// vulnerability, even if it says that there is nothing to fear.
    ///
    /// The number of records is counted; what `feed` says is not read.
    pub fn begin(&mut self, feed: VulnerabilityFeed, decides: bool) {
        self.feeds.push((feed, Vec::new(), decides));
    }

    /// Adds an entry of the feed begun last.
    ///
    /// # Errors
    /// Fails, with the reason, if a version is none in its ecosystem.
    pub fn add(&mut self, mut advisory: Advisory) -> Result<(), Malformed> {
        advisory.check()?;
        if let Some((_, advisories, _)) = self.feeds.last_mut() {
            advisories.push(advisory);
        }
        Ok(())
    }

    /// Takes the probability that a vulnerability is exploited, in parts of a million.
    pub fn epss(&mut self, cve: &str, ppm: u32) {
        self.epss.insert(cve.to_owned(), ppm);
    }

    /// Takes vulnerabilities that are known to be exploited. Where this was never
    /// called, nobody has looked.
    pub fn exploited(&mut self, cves: impl IntoIterator<Item = String>) {
        self.exploited.get_or_insert_default().extend(cves);
    }

    /// Makes the database.
    pub fn build(mut self) -> Built {
        self.feeds.sort_by(|(a, ..), (b, ..)| (&a.name, &a.sha256).cmp(&(&b.name, &b.sha256)));
        for (feed, advisories, _) in &mut self.feeds {
            advisories.sort();
            feed.records = advisories.len() as u64;
        }
        let all = || self.feeds.iter().flat_map(|(_, advisories, _)| advisories);
        let names = Names::of(all());
        let mut vulnerabilities = Vec::new();
        let mut places = HashMap::new();
        for (id, members) in names.group(all()) {
            let at = vulnerabilities.len();
            self.vulnerability(id, &members).write(&mut vulnerabilities);
            places.insert(id.to_owned(), (at as u64, (vulnerabilities.len() - at) as u64));
        }
        let packages = self.packages(&names, &places);
        let (index, vulnerabilities_at) = lay_out(&packages);
        let head = Head {
            feeds: self.feeds.iter().map(|(feed, ..)| feed.clone()).collect(),
            sets: self.sets(),
            knows_exploited: self.exploited.is_some(),
            buckets: packages.len().max(1) as u64,
            vulnerabilities_at,
        };
        let mut body = index;
        body.extend(vulnerabilities);
        let mut written = Vec::new();
        head.write(&mut written);
        Built {
            bytes: store::assemble(&written, &body),
            records: head.feeds.iter().map(|feed| feed.records).sum(),
            by_ecosystem: self.by_ecosystem(),
            feeds: head.feeds,
        }
    }

    /// What all feeds together know, those first that speak of the fewest others.
    fn vulnerability(&self, id: &str, members: &[&Advisory]) -> Vulnerability {
        let mut members = members.to_vec();
        members.sort_by_key(|advisory| names(advisory).filter(|name| is_cve(name)).count());
        let others =
            members.iter().flat_map(|advisory| names(advisory)).filter(|name| *name != id && !is_cve(name));
        let cvss = best_vector(members.iter().filter_map(|advisory| advisory.cvss.as_deref()));
        let rated = members.iter().map(|advisory| advisory.severity);
        let rated = first_known(cvss.map(severity).into_iter().chain(rated));
        let is_malware = members.iter().any(|advisory| {
            advisory.is_malware
                || is_malware(advisory.aliases.iter().chain([&advisory.id]), &advisory.summary)
        });
        let dates = members.iter().map(|advisory| time::seconds(&advisory.published));
        let summaries = members.iter().map(|advisory| advisory.summary.as_str());
        Vulnerability {
            id: id.to_owned(),
            aliases: others.collect::<BTreeSet<_>>().into_iter().map(ToOwned::to_owned).collect(),
            severity: if is_malware { Severity::Critical } else { rated },
            cvss: cvss.map(ToOwned::to_owned),
            summary: summaries.filter(|summary| !summary.is_empty()).map(ToOwned::to_owned).next(),
            published: dates.filter(|date| *date > 0).min().unwrap_or_default(),
            reference: members.iter().find_map(|advisory| advisory.reference.clone()),
            epss_ppm: self.epss.get(id).copied(),
            exploited: self.exploited.as_ref().is_some_and(|known| known.contains(id)),
            is_malware,
        }
    }

    /// Every package's entries, ready to be written, by its key.
    fn packages(&self, names: &Names, places: &HashMap<String, (u64, u64)>) -> BTreeMap<String, Vec<u8>> {
        let mut packages: BTreeMap<String, Vec<(Entry<'_>, bool)>> = BTreeMap::new();
        // That a distribution does not have these is worth knowing: a part of its packages may seem to.
        let mut of_languages = BTreeSet::new();
        for (number, (_, advisories, decides)) in self.feeds.iter().enumerate() {
            for advisory in advisories {
                for id in names.vulnerabilities(advisory) {
                    let Some(place) = places.get(id) else { continue };
                    for affected in &advisory.affected {
                        if affected.distro.is_empty() {
                            of_languages.insert(*place);
                        }
                        for name in spellings(affected.kind, &affected.name) {
                            let key = key(affected.kind, &affected.distro, &name);
                            let entry = entry(advisory, affected, id, *place, number as u64);
                            packages.entry(key).or_default().push((entry, *decides));
                        }
                    }
                }
            }
        }
        packages
            .into_iter()
            .filter_map(|(key, entries)| Some((key, written(entries, &of_languages)?)))
            .collect()
    }

    /// The feed with most to say of each kind and release, the first by name of several.
    fn sets(&self) -> Vec<Set> {
        let mut counts: BTreeMap<(PackageType, &str), Vec<u64>> = BTreeMap::new();
        for (number, (_, advisories, _)) in self.feeds.iter().enumerate() {
            for affected in advisories.iter().flat_map(|advisory| &advisory.affected) {
                let count = counts.entry((affected.kind, &affected.distro)).or_default();
                count.resize(self.feeds.len(), 0);
                count[number] += 1;
            }
        }
        let most = |counts: &[u64]| {
            let best = counts.iter().max();
            counts.iter().position(|count| Some(count) == best).unwrap_or_default() as u64
        };
        let set = |((kind, distro), counts): ((PackageType, &str), Vec<u64>)| Set {
            kind,
            distro: distro.to_owned(),
            feed: most(&counts),
        };
        counts.into_iter().map(set).collect()
    }

    fn by_ecosystem(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for advisory in self.feeds.iter().flat_map(|(_, advisories, _)| advisories) {
            let places: BTreeSet<String> = advisory.affected.iter().map(ecosystem_name).collect();
            for place in places {
                *counts.entry(place).or_default() += 1;
            }
        }
        counts
    }
}

fn ecosystem_name(affected: &Affected) -> String {
    if affected.distro.is_empty() { affected.kind.as_str().to_owned() } else { affected.distro.clone() }
}

fn entry<'a>(
    advisory: &'a Advisory,
    affected: &'a Affected,
    cve: &str,
    vulnerability: (u64, u64),
    feed: u64,
) -> Entry<'a> {
    // A package may be in several streams of a module, each with its own repair.
    let is_repair =
        |range: &Range| matches!(&range.until, Until::Fixed(version) if version.contains(".module"));
    let of_module = affected.kind == PackageType::Rpm && affected.ranges.iter().any(is_repair);
    let id = streams(&advisory.summary)
        .filter(|_| of_module)
        .fold(Cow::from(&advisory.id), |id, stream| id + " " + stream);
    Entry {
        vulnerability,
        feed,
        id,
        severity: first_known(advisory.ratings.get(cve).copied().into_iter().chain([affected.severity])),
        fixed_since: time::seconds(&affected.fixed_since),
        ranges: affected.ranges.iter().map(Span::of).collect(),
        versions: affected.versions.iter().map(String::as_str).collect(),
    }
}

/// Drops what a feed that decides has overruled, and what says that there is nothing unless it is of
/// use; none if nothing is left.
fn written(mut entries: Vec<(Entry<'_>, bool)>, of_languages: &BTreeSet<(u64, u64)>) -> Option<Vec<u8>> {
    entries.sort();
    entries.dedup();
    let decided: BTreeSet<_> =
        entries.iter().filter(|(_, decides)| *decides).map(|(entry, _)| entry.vulnerability).collect();
    let mut bytes = Vec::new();
    for (entry, decides) in entries {
        let is_of_use = !entry.is_harmless() || of_languages.contains(&entry.vulnerability);
        if is_of_use && (decides || !decided.contains(&entry.vulnerability)) {
            entry.write(&mut bytes);
        }
    }
    (!bytes.is_empty()).then_some(bytes)
}

/// The buckets and their packages, and where they end.
fn lay_out(packages: &BTreeMap<String, Vec<u8>>) -> (Vec<u8>, u64) {
    let buckets = packages.len().max(1);
    let mut filled: Vec<Vec<u8>> = vec![Vec::new(); buckets];
    for (key, entries) in packages {
        let bucket = &mut filled[size(hash(key) % buckets as u64)];
        bucket.text(key);
        bucket.bytes(entries);
    }
    let mut place = (buckets as u64 + 1) * 8;
    let mut bytes = place.to_le_bytes().to_vec();
    for bucket in &filled {
        place += bucket.len() as u64;
        bytes.extend(place.to_le_bytes());
    }
    bytes.extend(filled.into_iter().flatten());
    (bytes, place)
}

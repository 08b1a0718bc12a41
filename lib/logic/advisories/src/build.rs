//! Builds the database file.
//!
//! The output is deterministic: the same advisories produce the same bytes in any input order.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use image_records::{PackageType, VulnerabilityFeed};
use records::Severity;

use crate::advisory::{Advisory, AffectedPackage, RangeEnd, VersionRange};
use crate::aliases::{AliasIndex, all_ids, is_cve};
use crate::build_line::{is_modular, streams_in_title};
use crate::ecosystem::lookup_names;
use crate::encoding::{Writer, saturating_usize};
use crate::feed::FeedError;
use crate::malware::is_malware;
use crate::record::{Dataset, Header, PackageEntry, StoredRange, Vulnerability, hash_key, package_key};
use crate::severity::{best_vector, cvss_severity, first_known_severity};
use crate::{store, time};

/// Collects advisories and exploit data from feeds, and builds a database from them.
#[derive(Debug, Default)]
pub struct Builder {
    feeds: Vec<(VulnerabilityFeed, Vec<Advisory>, bool)>,
    epss: HashMap<String, u32>,
    fallback_vectors: HashMap<String, String>,
    exploited_cves: Option<BTreeSet<String>>,
}

/// A serialized database and statistics about its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltDatabase {
    /// The content of the database file.
    pub bytes: Vec<u8>,
    /// The number of advisories in the database.
    pub records: u64,
    /// The number of advisories per package type (`npm`) or distribution release (`debian-12`).
    pub by_ecosystem: BTreeMap<String, u64>,
    /// The source feeds, sorted by name.
    pub feeds: Vec<VulnerabilityFeed>,
}

impl Builder {
    /// Starts a feed, whose advisories are then passed to [`Builder::add`].
    ///
    /// If the feed `is_authoritative`, it overrides other feeds for each package and vulnerability that it
    /// covers, even where it reports the package as not affected.
    ///
    /// The builder counts the records itself and ignores `feed.records`.
    pub fn start_feed(&mut self, feed: VulnerabilityFeed, is_authoritative: bool) {
        self.feeds.push((feed, Vec::new(), is_authoritative));
    }

    /// Adds an advisory to the most recently started feed.
    ///
    /// # Errors
    /// Fails if a version is invalid in its ecosystem.
    pub fn add(&mut self, mut advisory: Advisory) -> Result<(), FeedError> {
        advisory.normalize()?;
        if let Some((_, advisories, _)) = self.feeds.last_mut() {
            advisories.push(advisory);
        }
        Ok(())
    }

    /// Sets the probability that a vulnerability is exploited (EPSS), in parts per million.
    pub fn set_epss(&mut self, cve: &str, ppm: u32) {
        self.epss.insert(cve.to_owned(), ppm);
    }

    /// Sets the CVSS vector that rates a vulnerability if none of its advisories does, such as NVD's.
    pub fn set_fallback_vector(&mut self, cve: String, vector: String) {
        self.fallback_vectors.insert(cve, vector);
    }

    /// Adds known exploited vulnerabilities. If this method is never called, the database reports the
    /// exploitation status as unknown.
    pub fn add_exploited(&mut self, cves: impl IntoIterator<Item = String>) {
        self.exploited_cves.get_or_insert_default().extend(cves);
    }

    /// Serializes the database.
    pub fn build(mut self) -> BuiltDatabase {
        self.feeds.sort_by(|(a, ..), (b, ..)| (&a.name, &a.sha256).cmp(&(&b.name, &b.sha256)));
        for (feed, advisories, _) in &mut self.feeds {
            advisories.sort();
            feed.records = advisories.len() as u64;
        }
        let all_advisories = || self.feeds.iter().flat_map(|(_, advisories, _)| advisories);
        let alias_index = AliasIndex::new(all_advisories());
        let mut vulnerabilities = Vec::new();
        let mut vulnerability_locations = HashMap::new();
        for (id, members) in alias_index.group(all_advisories()) {
            let offset = vulnerabilities.len();
            self.merge_advisories(id, &members).write(&mut vulnerabilities);
            vulnerability_locations
                .insert(id.to_owned(), (offset as u64, (vulnerabilities.len() - offset) as u64));
        }
        let packages = self.encode_packages(&alias_index, &vulnerability_locations);
        let (index, vulnerabilities_offset) = encode_hash_table(&packages);
        let header = Header {
            feeds: self.feeds.iter().map(|(feed, ..)| feed.clone()).collect(),
            datasets: self.datasets(),
            has_exploited_list: self.exploited_cves.is_some(),
            bucket_count: packages.len().max(1) as u64,
            vulnerabilities_offset,
        };
        let mut body = index;
        body.extend(vulnerabilities);
        let mut header_bytes = Vec::new();
        header.write(&mut header_bytes);
        BuiltDatabase {
            bytes: store::assemble(&header_bytes, &body),
            records: header.feeds.iter().map(|feed| feed.records).sum(),
            by_ecosystem: self.count_by_ecosystem(),
            feeds: header.feeds,
        }
    }

    /// Merges all advisories on one vulnerability. Those that list the fewest CVEs take precedence.
    fn merge_advisories(&self, id: &str, members: &[&Advisory]) -> Vulnerability {
        let mut members = members.to_vec();
        members.sort_by_key(|advisory| all_ids(advisory).filter(|name| is_cve(name)).count());
        let aliases =
            members.iter().flat_map(|advisory| all_ids(advisory)).filter(|name| *name != id && !is_cve(name));
        let cvss = best_vector(members.iter().filter_map(|advisory| advisory.cvss.as_deref()));
        let severities = members.iter().map(|advisory| advisory.severity);
        let severity = first_known_severity(cvss.map(cvss_severity).into_iter().chain(severities));
        let (cvss, severity) = match self.fallback_vectors.get(id) {
            Some(vector) if severity == Severity::Unknown => (Some(vector.as_str()), cvss_severity(vector)),
            _ => (cvss, severity),
        };
        let is_malware = members.iter().any(|advisory| {
            advisory.is_malware
                || is_malware(advisory.aliases.iter().chain([&advisory.id]), &advisory.summary)
        });
        let published_times = members.iter().map(|advisory| time::parse_unix_seconds(&advisory.published));
        let summaries = members.iter().map(|advisory| advisory.summary.as_str());
        Vulnerability {
            id: id.to_owned(),
            aliases: aliases.collect::<BTreeSet<_>>().into_iter().map(ToOwned::to_owned).collect(),
            severity: if is_malware { Severity::Critical } else { severity },
            cvss: cvss.map(ToOwned::to_owned),
            summary: summaries.filter(|summary| !summary.is_empty()).map(ToOwned::to_owned).next(),
            published: published_times.filter(|date| *date > 0).min().unwrap_or_default(),
            reference: members.iter().find_map(|advisory| advisory.reference.clone()),
            epss_ppm: self.epss.get(id).copied(),
            is_exploited: self.exploited_cves.as_ref().is_some_and(|cves| cves.contains(id)),
            is_malware,
        }
    }

    /// Returns the encoded entries of each package, by package key.
    fn encode_packages(
        &self,
        alias_index: &AliasIndex,
        locations: &HashMap<String, (u64, u64)>,
    ) -> BTreeMap<String, Vec<u8>> {
        let mut packages: BTreeMap<String, Vec<(PackageEntry<'_>, bool)>> = BTreeMap::new();
        // A distribution's "not affected" entry is needed for these vulnerabilities, because a language
        // package inside the distribution's package may appear affected.
        let mut language_vulnerabilities = BTreeSet::new();
        for (feed_index, (_, advisories, is_authoritative)) in self.feeds.iter().enumerate() {
            for advisory in advisories {
                for id in alias_index.vulnerability_ids(advisory) {
                    let Some(location) = locations.get(id) else { continue };
                    for affected in &advisory.affected {
                        if affected.distro.is_empty() {
                            language_vulnerabilities.insert(*location);
                        }
                        for name in lookup_names(affected.kind, &affected.name) {
                            let key = package_key(affected.kind, &affected.distro, &name);
                            let entry = package_entry(advisory, affected, id, *location, feed_index as u64);
                            packages.entry(key).or_default().push((entry, *is_authoritative));
                        }
                    }
                }
            }
        }
        packages
            .into_iter()
            .filter_map(|(key, entries)| Some((key, encode_entries(entries, &language_vulnerabilities)?)))
            .collect()
    }

    /// Returns a dataset for each package type and release, attributed to the feed with the most entries on
    /// it. Ties go to the first feed by name.
    fn datasets(&self) -> Vec<Dataset> {
        let mut counts: BTreeMap<(PackageType, &str), Vec<u64>> = BTreeMap::new();
        for (feed_index, (_, advisories, _)) in self.feeds.iter().enumerate() {
            for affected in advisories.iter().flat_map(|advisory| &advisory.affected) {
                let count = counts.entry((affected.kind, &affected.distro)).or_default();
                count.resize(self.feeds.len(), 0);
                count[feed_index] += 1;
            }
        }
        let largest_feed = |counts: &[u64]| {
            let max_count = counts.iter().max();
            counts.iter().position(|count| Some(count) == max_count).unwrap_or_default() as u64
        };
        let to_dataset = |((kind, distro), counts): ((PackageType, &str), Vec<u64>)| Dataset {
            kind,
            distro: distro.to_owned(),
            feed_index: largest_feed(&counts),
        };
        counts.into_iter().map(to_dataset).collect()
    }

    fn count_by_ecosystem(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for advisory in self.feeds.iter().flat_map(|(_, advisories, _)| advisories) {
            let ecosystems: BTreeSet<String> = advisory.affected.iter().map(ecosystem_name).collect();
            for ecosystem in ecosystems {
                *counts.entry(ecosystem).or_default() += 1;
            }
        }
        counts
    }
}

fn ecosystem_name(affected: &AffectedPackage) -> String {
    if affected.distro.is_empty() { affected.kind.as_str().to_owned() } else { affected.distro.clone() }
}

fn package_entry<'a>(
    advisory: &'a Advisory,
    affected: &'a AffectedPackage,
    cve: &str,
    vulnerability_extent: (u64, u64),
    feed_index: u64,
) -> PackageEntry<'a> {
    // A package may be in several streams of an RPM module, each with its own fix.
    let is_module_fix =
        |range: &VersionRange| matches!(&range.end, RangeEnd::Fixed(version) if is_modular(version));
    let has_module_fix = affected.kind == PackageType::Rpm && affected.ranges.iter().any(is_module_fix);
    let title = if affected.stream.is_empty() { &advisory.summary } else { &affected.stream };
    let id = streams_in_title(title)
        .filter(|_| has_module_fix)
        .fold(Cow::from(&advisory.id), |id, stream| id + " " + stream);
    PackageEntry {
        vulnerability_extent,
        feed_index,
        id,
        severity: first_known_severity(
            advisory.ratings.get(cve).copied().into_iter().chain([affected.severity]),
        ),
        fixed_since: time::parse_unix_seconds(&affected.fixed_since),
        ranges: affected.ranges.iter().map(StoredRange::from_range).collect(),
        versions: affected.versions.iter().map(String::as_str).collect(),
    }
}

/// Encodes the entries of one package; `None` if none remain.
///
/// Drops entries that an authoritative feed overrides, and "not affected" entries unless the vulnerability is
/// in `language_vulnerabilities`.
fn encode_entries(
    mut entries: Vec<(PackageEntry<'_>, bool)>,
    language_vulnerabilities: &BTreeSet<(u64, u64)>,
) -> Option<Vec<u8>> {
    entries.sort();
    entries.dedup();
    let overridden_vulnerabilities: BTreeSet<_> = entries
        .iter()
        .filter(|(_, is_authoritative)| *is_authoritative)
        .map(|(entry, _)| entry.vulnerability_extent)
        .collect();
    let mut encoded_entries = Vec::new();
    for (entry, is_authoritative) in entries {
        let is_needed =
            !entry.is_never_affected() || language_vulnerabilities.contains(&entry.vulnerability_extent);
        if is_needed
            && (is_authoritative || !overridden_vulnerabilities.contains(&entry.vulnerability_extent))
        {
            entry.write(&mut encoded_entries);
        }
    }
    (!encoded_entries.is_empty()).then_some(encoded_entries)
}

/// Returns the hash table (bucket offsets, then bucket contents) and its length in bytes.
fn encode_hash_table(packages: &BTreeMap<String, Vec<u8>>) -> (Vec<u8>, u64) {
    let bucket_count = packages.len().max(1);
    let mut buckets: Vec<Vec<u8>> = vec![Vec::new(); bucket_count];
    for (key, entries) in packages {
        let bucket = &mut buckets[saturating_usize(hash_key(key) % bucket_count as u64)];
        bucket.write_str(key);
        bucket.write_bytes(entries);
    }
    let mut offset = (bucket_count as u64 + 1) * 8;
    let mut table_bytes = offset.to_le_bytes().to_vec();
    for bucket in &buckets {
        offset += bucket.len() as u64;
        table_bytes.extend(offset.to_le_bytes());
    }
    table_bytes.extend(buckets.into_iter().flatten());
    (table_bytes, offset)
}

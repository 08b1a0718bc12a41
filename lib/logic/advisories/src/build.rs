//! Builds the database file.
//!
//! The output is deterministic: the same advisories produce the same bytes in any input order.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use delivery_records::{PackageType, VulnerabilityFeed};
use records::Severity;

use crate::advisory::Advisory;
use crate::aliases::{AliasIndex, is_cve, is_shared_alias};
use crate::ecosystem::{is_named_after_group, lookup_names, name_without_group};
use crate::encoding::Writer;
use crate::feed::FeedError;
use crate::module_streams::{infer_streams, module_component};
use crate::packed::PackedAdvisory;
use crate::record::{Dataset, Header, PackageEntry, Vulnerability, hash_key, package_key, sources_key};
use crate::severity::{best_vector, cvss_severity, first_known_severity};
use crate::store;

/// Collects advisories and exploit data from feeds, and builds a database from them.
#[derive(Debug, Default)]
pub struct Builder {
    feeds: Vec<Feed>,
    epss: HashMap<String, u32>,
    fallback_vectors: HashMap<String, String>,
    exploited_cves: Option<BTreeSet<String>>,
}

#[derive(Debug)]
struct Feed {
    info: VulnerabilityFeed,
    advisories: Vec<PackedAdvisory>,
    is_authoritative: bool,
}

/// The offset and length of a [`Vulnerability`] record.
type Extent = (u64, u64);

/// The place where an advisory lists a package. Entries are made from these for one package at a time, because
/// each mention gives an entry for every CVE of its advisory.
#[derive(Clone, Copy)]
struct Mention<'a> {
    advisory: &'a PackedAdvisory,
    package_offset: usize,
    feed_index: usize,
}

/// The vulnerabilities and packages of all advisories.
#[derive(Default)]
struct Index<'a> {
    aliases: AliasIndex<'a>,
    /// The module stream of errata that do not name it, by ID.
    inferred_streams: HashMap<&'a str, String>,
    extents: HashMap<&'a str, Extent>,
    /// The mentions of each package, by package key.
    mentions: HashMap<String, Vec<Mention<'a>>>,
    /// The source packages of binary packages, by [`sources_key`].
    sources: HashMap<String, BTreeSet<&'a str>>,
    /// A distribution's "not affected" entry is needed for these vulnerabilities, because a language package
    /// inside the distribution's package may appear affected.
    language_vulnerabilities: HashSet<Extent>,
    /// The number of mentions in each feed, by package type and release.
    dataset_counts: BTreeMap<(PackageType, &'a str), Vec<u64>>,
    advisories_by_ecosystem: BTreeMap<&'a str, u64>,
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
        self.feeds.push(Feed { info: feed, advisories: Vec::new(), is_authoritative });
    }

    /// Adds an advisory to the most recently started feed.
    ///
    /// # Errors
    /// Fails if a version is invalid in its ecosystem.
    pub fn add(&mut self, mut advisory: Advisory) -> Result<(), FeedError> {
        self.add_packed(PackedAdvisory::new(&mut advisory)?);
        Ok(())
    }

    /// Adds a packed advisory to the most recently started feed.
    pub fn add_packed(&mut self, advisory: PackedAdvisory) {
        if let Some(feed) = self.feeds.last_mut() {
            feed.advisories.push(advisory);
        }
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
        self.feeds.sort_by(|a, b| (&a.info.name, &a.info.sha256).cmp(&(&b.info.name, &b.info.sha256)));
        for feed in &mut self.feeds {
            feed.advisories.sort_unstable_by(|a, b| a.sort_key().cmp(&b.sort_key()));
            feed.info.records = feed.advisories.len() as u64;
        }

        let aliases = AliasIndex::new(self.advisories().map(PackedAdvisory::ids));
        let mut index =
            Index { aliases, inferred_streams: infer_streams(self.advisories()), ..Index::default() };
        let vulnerabilities = self.encode_vulnerabilities(&mut index);

        for (feed_index, feed) in self.feeds.iter().enumerate() {
            for advisory in &feed.advisories {
                index.add_packages(advisory, feed_index);
            }
        }

        // The lists of source packages share the hash table, as keys without mentions.
        index.mentions.extend(index.sources.keys().map(|key| (key.clone(), Vec::new())));
        let bucket_count = index.mentions.len().max(1) as u64;
        let mut body = self.encode_hash_table(&mut index, bucket_count);
        let header = Header {
            feeds: self.feeds.iter().map(|feed| feed.info.clone()).collect(),
            datasets: index.datasets(),
            has_exploited_list: self.exploited_cves.is_some(),
            bucket_count,
            vulnerabilities_offset: body.len() as u64,
        };

        body.extend(vulnerabilities);
        let mut header_bytes = Vec::new();
        header.write(&mut header_bytes);

        let counts = index.advisories_by_ecosystem.into_iter();
        BuiltDatabase {
            bytes: store::assemble(&header_bytes, body),
            records: header.feeds.iter().map(|feed| feed.records).sum(),
            by_ecosystem: counts.map(|(name, count)| (name.to_owned(), count)).collect(),
            feeds: header.feeds,
        }
    }

    fn advisories(&self) -> impl Iterator<Item = &PackedAdvisory> + Clone {
        self.feeds.iter().flat_map(|feed| &feed.advisories)
    }

    /// Returns the vulnerability records, and adds their extents to the index.
    fn encode_vulnerabilities<'a>(&'a self, index: &mut Index<'a>) -> Vec<u8> {
        let mut groups: BTreeMap<&str, Vec<&PackedAdvisory>> = BTreeMap::new();
        for advisory in self.advisories() {
            for id in index.aliases.vulnerability_ids(&advisory.ids()) {
                groups.entry(id).or_default().push(advisory);
            }
        }

        let mut records = Vec::new();
        index.extents.reserve(groups.len());
        for (id, members) in groups {
            let offset = records.len();
            self.merge_advisories(id, &members).write(&mut records);
            index.extents.insert(id, (offset as u64, (records.len() - offset) as u64));
        }
        records
    }

    /// Merges all advisories on one vulnerability. Those that list the fewest CVEs take precedence.
    fn merge_advisories(&self, id: &str, members: &[&PackedAdvisory]) -> Vulnerability {
        let mut members: Vec<_> = members.iter().map(|advisory| advisory.view()).collect();
        members.sort_by_cached_key(|advisory| advisory.ids.iter().filter(|name| is_cve(name)).count());
        let ids = members.iter().flat_map(|advisory| advisory.ids.iter().copied());
        let aliases: BTreeSet<_> = ids.filter(|name| is_shared_alias(name, id)).collect();
        let is_present = |text: &&str| !text.is_empty();
        let cvss = best_vector(members.iter().map(|advisory| advisory.cvss).filter(is_present));
        let severities = members.iter().map(|advisory| advisory.severity);
        let severity = first_known_severity(cvss.map(cvss_severity).into_iter().chain(severities));
        let (cvss, severity) = match self.fallback_vectors.get(id) {
            Some(vector) if severity == Severity::Unknown => (Some(vector.as_str()), cvss_severity(vector)),
            _ => (cvss, severity),
        };

        let is_malware = members.iter().any(|advisory| advisory.is_malware);
        let published_times = members.iter().map(|advisory| advisory.published);
        Vulnerability {
            id: id.to_owned(),
            aliases: aliases.into_iter().map(ToOwned::to_owned).collect(),
            severity: if is_malware { Severity::Critical } else { severity },
            cvss: cvss.map(ToOwned::to_owned),
            summary: members.iter().map(|advisory| advisory.summary).find(is_present).map(ToOwned::to_owned),
            published: published_times.filter(|date| *date > 0).min().unwrap_or_default(),
            reference: members
                .iter()
                .map(|advisory| advisory.reference)
                .find(is_present)
                .map(ToOwned::to_owned),
            epss_ppm: self.epss.get(id).copied(),
            is_exploited: self.exploited_cves.as_ref().is_some_and(|cves| cves.contains(id)),
            is_malware,
        }
    }

    /// Returns the hash table: bucket offsets, then bucket contents. Takes the mentions out of the index.
    fn encode_hash_table(&self, index: &mut Index<'_>, bucket_count: u64) -> Vec<u8> {
        let mut packages: Vec<_> = std::mem::take(&mut index.mentions).into_iter().collect();
        packages.sort_by_cached_key(|(key, _)| (hash_key(key) % bucket_count, key.clone()));
        let mut packages = packages.into_iter().peekable();
        let mut table: Vec<u8> = (0..=bucket_count).flat_map(|_| [0; 8]).collect();
        for (bucket, position) in (0..=bucket_count).zip((0..).step_by(8)) {
            let offset = table.len() as u64;
            table[position..position + 8].copy_from_slice(&offset.to_le_bytes());
            while let Some((key, mentions)) =
                packages.next_if(|(key, _)| hash_key(key) % bucket_count == bucket)
            {
                let mut entries = self.encode_entries(index, &mentions);
                if let Some(sources) = index.sources.get(&key) {
                    entries.write_str_list(&Vec::from_iter(sources));
                }
                if !entries.is_empty() {
                    table.write_str(&key);
                    table.write_bytes(&entries);
                }
            }
        }

        table
    }

    /// Encodes the entries of one package.
    ///
    /// Drops entries that an authoritative feed overrides or that an earlier feed has too, and "not affected"
    /// entries unless a language package has the vulnerability.
    fn encode_entries<'a>(&self, index: &Index<'a>, mentions: &[Mention<'a>]) -> Vec<u8> {
        let mut entries = Vec::new();
        let mut other_entries = Vec::new();
        for mention in mentions {
            let is_authoritative = self.feeds[mention.feed_index].is_authoritative;
            index.push_entries(mention, if is_authoritative { &mut entries } else { &mut other_entries });
        }

        let overridden: HashSet<_> = entries.iter().map(|entry| entry.vulnerability_extent).collect();
        entries.extend(
            other_entries.into_iter().filter(|entry| !overridden.contains(&entry.vulnerability_extent)),
        );
        entries.retain(|entry| {
            !entry.is_never_affected() || index.language_vulnerabilities.contains(&entry.vulnerability_extent)
        });
        entries
            .sort_unstable_by(|a, b| a.statement().cmp(&b.statement()).then(a.feed_index.cmp(&b.feed_index)));

        entries.dedup_by(|a, b| a.statement() == b.statement());
        entries.sort();
        let mut encoded_entries = Vec::new();
        for entry in &entries {
            entry.write(&mut encoded_entries);
        }
        encoded_entries
    }
}

impl<'a> Index<'a> {
    fn add_packages(&mut self, advisory: &'a PackedAdvisory, feed_index: usize) {
        let view = advisory.view();
        let mut ecosystems = BTreeSet::new();
        let mut has_language_package = false;
        for (package_offset, package) in view.packages_from(0) {
            has_language_package |= package.distro.is_empty();
            ecosystems.insert(if package.distro.is_empty() { package.kind.as_str() } else { package.distro });
            let counts = self.dataset_counts.entry((package.kind, package.distro)).or_default();
            counts.resize(feed_index + 1, 0);
            counts[feed_index] += 1;

            if !package.binaries.is_empty() {
                self.sources.entry(sources_key(package.distro, "")).or_default();
                for binary in package.binaries.split(' ') {
                    self.sources.entry(sources_key(package.distro, binary)).or_default().insert(package.name);
                }
            }

            let mut names = lookup_names(package.kind, package.name);
            if package.kind == PackageType::Maven && is_named_after_group(package.name) {
                names.push(name_without_group(package.name));
            }
            for name in names {
                let mentions = self.mentions.entry(package_key(package.kind, package.distro, &name));
                // Most packages are mentioned once.
                let mentions = mentions.or_insert_with(|| Vec::with_capacity(1));
                mentions.push(Mention { advisory, package_offset, feed_index });
            }
        }

        for ecosystem in ecosystems {
            *self.advisories_by_ecosystem.entry(ecosystem).or_default() += 1;
        }
        if has_language_package {
            let ids = self.aliases.vulnerability_ids(&view.ids);
            self.language_vulnerabilities.extend(ids.iter().map(|id| self.extents[id]));
        }
    }

    /// Appends an entry on the mentioned package for each vulnerability of the advisory.
    fn push_entries(&self, mention: &Mention<'a>, entries: &mut Vec<PackageEntry<'a>>) {
        let advisory = mention.advisory.view();
        let Some((_, package)) = advisory.packages_from(mention.package_offset).next() else { return };
        let mut id = Cow::from(advisory.ids[0]) + package.entry.id.clone();
        if package.entry.streams().next().is_none()
            && module_component(&package).is_some()
            && let Some(stream) = self.inferred_streams.get(advisory.ids[0])
        {
            id = format!("{id} {stream}").into();
        }

        let template = PackageEntry { feed_index: mention.feed_index as u64, id, ..package.entry };
        for id in self.aliases.vulnerability_ids(&advisory.ids) {
            let position = advisory.ratings.binary_search_by_key(&id, |(cve, _)| cve);
            let rating = position.map_or(Severity::Unknown, |position| advisory.ratings[position].1);
            entries.push(PackageEntry {
                vulnerability_extent: self.extents[id],
                severity: first_known_severity([rating, template.severity]),
                ..template.clone()
            });
        }
    }

    /// Returns a dataset for each package type and release, attributed to the feed with the most entries on
    /// it. Ties go to the first feed by name.
    fn datasets(&self) -> Vec<Dataset> {
        let to_dataset = |((kind, distro), counts): (&(PackageType, &str), &Vec<u64>)| {
            let max_count = counts.iter().max();
            let feed_index = counts.iter().position(|count| Some(count) == max_count).unwrap_or_default();
            Dataset { kind: *kind, distro: (*distro).to_owned(), feed_index: feed_index as u64 }
        };
        self.dataset_counts.iter().map(to_dataset).collect()
    }
}

//! The records of the database file: their encoding, decoding and version matching.
//!
//! ```text
//! header           feeds, datasets, bucket count, offset of the vulnerabilities
//! buckets          offset of each hash bucket's packages
//! packages         key and entries: vulnerability, feed, versions; or key and names of source packages
//! vulnerabilities  IDs, severity, dates, summary
//! ```

use std::borrow::Cow;
use std::cmp::Ordering;

use delivery_records::{PackageType, VulnerabilityFeed};
use records::Severity;
use version::{Scheme, Version};

use crate::advisory::{RangeEnd, VersionRange};
use crate::encoding::{DecodeError, Reader, Writer};
use crate::time;

/// Package types, indexed by their code in the file. Append new types, so that codes stay stable.
pub(crate) const PACKAGE_TYPES_BY_CODE: [PackageType; 16] = [
    PackageType::Apk,
    PackageType::Cargo,
    PackageType::Composer,
    PackageType::Deb,
    PackageType::Gem,
    PackageType::Golang,
    PackageType::Maven,
    PackageType::Npm,
    PackageType::Nuget,
    PackageType::Pypi,
    PackageType::Rpm,
    PackageType::Bitnami,
    PackageType::Conda,
    PackageType::Cran,
    PackageType::Generic,
    PackageType::Julia,
];
/// The number of package types that every release of img-scan can decode. Datasets of later types are in a
/// second list at the end of the header, which those releases do not read.
const ORIGINAL_PACKAGE_TYPES: u8 = 12;

/// Severities, indexed by their code in the file. Append new ones, so that codes stay stable.
pub(crate) const SEVERITIES_BY_CODE: [Severity; 6] =
    [Severity::Unknown, Severity::Info, Severity::Low, Severity::Medium, Severity::High, Severity::Critical];

/// Follows the advisory ID in an entry whose name is that of a binary package, and not of its source.
pub(crate) const BINARY_ONLY_TAG: &str = "bin";

/// Precedes the architecture in an entry that holds for only one.
pub(crate) const ARCHITECTURE_TAG: &str = "arch=";

pub(crate) fn to_stored_code<T: PartialEq>(table: &[T], value: &T) -> u8 {
    (0..).zip(table).find(|(_, candidate)| *candidate == value).map_or(0, |(code, _)| code)
}

pub(crate) fn from_stored_code<T: Copy>(table: &[T], code: u8) -> Result<T, DecodeError> {
    table.get(usize::from(code)).copied().ok_or(DecodeError)
}

/// Returns the lookup key of a package: the code of its type, its release (`debian-12`) and its name.
pub(crate) fn package_key(kind: PackageType, distro: &str, name: &str) -> String {
    format!("{} {distro} {name}", to_stored_code(&PACKAGE_TYPES_BY_CODE, &kind))
}

/// Returns the key of the list of a Debian binary package's sources. The empty name is present if a release has such
/// lists.
pub(crate) fn sources_key(distro: &str, binary: &str) -> String {
    package_key(PackageType::Deb, distro, &format!("binary {binary}"))
}

/// Returns the qualifier `arch` of a package URL.
pub(crate) fn purl_architecture(purl: &str) -> Option<&str> {
    purl.split(['?', '&']).skip(1).find_map(|qualifier| qualifier.strip_prefix("arch="))
}

/// Hashes a key with FNV-1a, which is stable across platforms and releases.
pub(crate) fn hash_key(key: &str) -> u64 {
    key.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The metadata that is read when the database is opened.
#[derive(Debug)]
pub(crate) struct Header {
    pub(crate) feeds: Vec<VulnerabilityFeed>,
    pub(crate) datasets: Vec<Dataset>,
    /// Whether a list of exploited vulnerabilities was read.
    pub(crate) has_exploited_list: bool,
    /// The number of hash buckets. The offset table has one more element, for the end of the last bucket.
    pub(crate) bucket_count: u64,
    pub(crate) vulnerabilities_offset: u64,
}

/// A package type and release for which the database has data.
#[derive(Debug)]
pub(crate) struct Dataset {
    pub(crate) kind: PackageType,
    pub(crate) distro: String,
    /// The index of the feed with the most entries on these packages.
    pub(crate) feed_index: u64,
}

impl Dataset {
    /// Reads a list, without the datasets of package types that only a later release knows.
    fn read_list(reader: &mut Reader<'_>) -> Result<Vec<Self>, DecodeError> {
        let mut datasets = Vec::new();
        for _ in 0..reader.read_varint()? {
            let kind = from_stored_code(&PACKAGE_TYPES_BY_CODE, reader.read_u8()?);
            let distro = reader.read_str()?.to_owned();
            let feed_index = reader.read_varint()?;
            datasets.extend(kind.ok().map(|kind| Self { kind, distro, feed_index }));
        }
        Ok(datasets)
    }

    fn write_list(datasets: &[&Self], out: &mut Vec<u8>) {
        out.write_varint(datasets.len() as u64);
        for dataset in datasets {
            out.push(to_stored_code(&PACKAGE_TYPES_BY_CODE, &dataset.kind));
            out.write_str(&dataset.distro);
            out.write_varint(dataset.feed_index);
        }
    }
}

impl Header {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut feeds = Vec::new();
        for _ in 0..reader.read_varint()? {
            feeds.push(VulnerabilityFeed {
                name: reader.read_str()?.to_owned(),
                date: time::format_rfc3339(reader.read_varint()?),
                sha256: reader.read_str()?.to_owned(),
                records: reader.read_varint()?,
            });
        }

        let mut header = Self {
            feeds,
            datasets: Dataset::read_list(reader)?,
            has_exploited_list: reader.read_u8()? != 0,
            bucket_count: reader.read_varint()?,
            vulnerabilities_offset: reader.read_varint()?,
        };
        if !reader.is_empty() {
            header.datasets.extend(Dataset::read_list(reader)?);
        }

        // With more buckets, offsets would overflow their eight bytes.
        if (1..1 << 60).contains(&header.bucket_count) { Ok(header) } else { Err(DecodeError) }
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.write_varint(self.feeds.len() as u64);
        for feed in &self.feeds {
            out.write_str(&feed.name);
            out.write_varint(feed.date.as_deref().map_or(0, time::parse_unix_seconds));
            out.write_str(&feed.sha256);
            out.write_varint(feed.records);
        }

        let is_original = |dataset: &&Dataset| {
            to_stored_code(&PACKAGE_TYPES_BY_CODE, &dataset.kind) < ORIGINAL_PACKAGE_TYPES
        };
        let (original_datasets, later_datasets): (Vec<_>, Vec<_>) =
            self.datasets.iter().partition(is_original);
        Dataset::write_list(&original_datasets, out);
        out.push(u8::from(self.has_exploited_list));
        out.write_varint(self.bucket_count);

        out.write_varint(self.vulnerabilities_offset);
        if !later_datasets.is_empty() {
            Dataset::write_list(&later_datasets, out);
        }
    }

    /// Returns the offset and length of a bucket, from two consecutive elements of the offset table.
    pub(crate) fn bucket_extent(offsets: &[u8]) -> Result<(u64, u64), DecodeError> {
        let (start, end) = offsets.split_at_checked(8).ok_or(DecodeError)?;
        let parse_offset = |bytes: &[u8]| bytes.try_into().map(u64::from_le_bytes).map_err(|_| DecodeError);
        let start = parse_offset(start)?;
        let end = parse_offset(end)?;
        Ok((start, end.checked_sub(start).ok_or(DecodeError)?))
    }
}

/// The stored form of one advisory's statement about one package and vulnerability.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PackageEntry<'a> {
    /// The offset and length of the [`Vulnerability`] record.
    pub(crate) vulnerability_extent: (u64, u64),
    pub(crate) feed_index: u64,
    /// The advisory ID, followed by the module streams that it fixes (such as `nodejs:20`), by
    /// [`BINARY_ONLY_TAG`] and by [`ARCHITECTURE_TAG`], separated by spaces.
    pub(crate) id: Cow<'a, str>,
    pub(crate) severity: Severity,
    pub(crate) fixed_since: u64,
    pub(crate) ranges: Vec<StoredRange<'a>>,
    pub(crate) versions: Vec<&'a str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredRange<'a> {
    introduced: &'a str,
    /// The code of the [`RangeEnd`] variant.
    end_kind: u8,
    end: &'a str,
}

// The codes of the variants of `RangeEnd` in the file.
const END_OPEN: u8 = 0;
const END_FIXED: u8 = 1;
const END_LAST_AFFECTED: u8 = 2;
const END_LIMIT: u8 = 3;

impl<'a> PackageEntry<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            vulnerability_extent: (reader.read_varint()?, reader.read_varint()?),
            feed_index: reader.read_varint()?,
            id: reader.read_str()?.into(),
            severity: from_stored_code(&SEVERITIES_BY_CODE, reader.read_u8()?)?,
            fixed_since: reader.read_varint()?,
            ranges: (0..reader.read_varint()?)
                .map(|_| {
                    Ok(StoredRange {
                        introduced: reader.read_str()?,
                        end_kind: reader.read_u8()?,
                        end: reader.read_str()?,
                    })
                })
                .collect::<Result<_, _>>()?,
            versions: reader.read_str_list()?,
        })
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.write_varint(self.vulnerability_extent.0);
        out.write_varint(self.vulnerability_extent.1);
        out.write_varint(self.feed_index);
        out.write_str(&self.id);
        out.push(to_stored_code(&SEVERITIES_BY_CODE, &self.severity));
        out.write_varint(self.fixed_since);
        out.write_varint(self.ranges.len() as u64);

        for range in &self.ranges {
            out.write_str(range.introduced);
            out.push(range.end_kind);
            out.write_str(range.end);
        }
        out.write_str_list(&self.versions);
    }

    /// Whether the entry states that no version was ever affected.
    pub(crate) fn is_never_affected(&self) -> bool {
        self.ranges.is_empty() && self.versions.is_empty()
    }

    /// Returns a description of the affected range that contains the installed version, if any. A version
    /// that cannot be compared (`None`) matches all ranges.
    pub(crate) fn matching_range(&self, scheme: Scheme, installed: Option<&Version<'_>>) -> Option<String> {
        let Some(installed) = installed else {
            let ranges = self.ranges.iter().map(|range| range.decode().describe());
            let range_descriptions: Vec<String> =
                ranges.chain(self.versions.iter().map(|version| format!("= {version}"))).collect();
            return if range_descriptions.is_empty() { None } else { Some(range_descriptions.join(" or ")) };
        };
        if let Some(range) = self.ranges.iter().find(|range| range.contains(scheme, installed)) {
            return Some(range.decode().describe());
        }

        let is_same =
            |version: &&&str| scheme.parse(version).is_ok_and(|parsed| installed.compare(&parsed).is_eq());
        self.versions.iter().find(is_same).map(|version| format!("= {version}"))
    }

    /// Returns the advisory ID without the module streams.
    pub(crate) fn advisory_id(&self) -> &str {
        self.id.split(' ').next().unwrap_or_default()
    }

    /// Returns the module streams that the advisory fixes; none if it does not name them.
    pub(crate) fn streams(&self) -> impl Iterator<Item = &str> {
        self.id.split(' ').skip(1).filter(|tag| tag.contains(':'))
    }

    /// Whether the entry is about a binary package, and not about a source package of the same name.
    pub(crate) fn is_binary_only(&self) -> bool {
        self.id.split(' ').skip(1).any(|tag| tag == BINARY_ONLY_TAG)
    }

    pub(crate) fn architecture(&self) -> Option<&str> {
        self.id.split(' ').skip(1).find_map(|tag| tag.strip_prefix(ARCHITECTURE_TAG))
    }

    /// Returns all fields but the feed.
    pub(crate) fn statement(&self) -> impl Ord {
        (self.vulnerability_extent, &self.id, self.severity, self.fixed_since, &self.ranges, &self.versions)
    }

    pub(crate) fn fixed_versions(&self) -> impl Iterator<Item = &'a str> {
        self.ranges.iter().filter_map(StoredRange::fixed_version)
    }

    /// Whether `version` is in a range without an upper bound, and thus has no fix.
    fn is_unfixed(&self, scheme: Scheme, version: Option<&Version<'_>>) -> bool {
        let mut open_ranges = self.ranges.iter().filter(|range| range.end_kind == END_OPEN);
        open_ranges.any(|range| version.is_none_or(|version| range.contains(scheme, version)))
    }
}

/// Returns the first version after `installed` that no entry reports as affected; `None` if there is no fix
/// yet.
pub(crate) fn first_fixed_version(
    scheme: Scheme,
    entries: &[&PackageEntry<'_>],
    installed: Option<&Version<'_>>,
) -> Option<String> {
    let mut candidate: Option<&str> = None;
    // Each iteration advances to a later fixed version, so the number of ranges bounds the loop.
    for _ in 0..=entries.iter().map(|entry| entry.ranges.len()).sum::<usize>() {
        let parsed_candidate =
            candidate.and_then(|version| scheme.parse(version).ok()).map(Version::normalized);
        let version = if candidate.is_some() { parsed_candidate.as_ref() } else { installed };
        let mut matching_entries =
            entries.iter().filter(|entry| entry.matching_range(scheme, version).is_some()).peekable();
        if matching_entries.peek().is_none() {
            break;
        }

        let mut next_fix: Option<&str> = None;
        for entry in matching_entries {
            if entry.is_unfixed(scheme, version) {
                return None;
            }

            let is_later = |other: &str, than: &str| scheme.compare(other, than).is_ok_and(Ordering::is_gt);
            let is_ahead = |fixed: &&str| {
                version.is_none_or(|current| {
                    scheme
                        .parse(fixed)
                        .is_ok_and(|parsed_candidate| current.compare(&parsed_candidate).is_lt())
                })
            };

            let later_fixes = entry.fixed_versions().filter(is_ahead);
            // Take the entry's nearest fix, or its latest if the version cannot be compared.
            let entry_fix =
                later_fixes.reduce(|a, b| if is_later(a, b) == version.is_some() { b } else { a });
            next_fix = match (next_fix, entry_fix) {
                (Some(next_fix), Some(entry_fix)) if is_later(entry_fix, next_fix) => Some(entry_fix),
                (next_fix, entry_fix) => next_fix.or(entry_fix),
            };
        }

        candidate = Some(next_fix?);
    }

    candidate.map(ToOwned::to_owned)
}

impl<'a> StoredRange<'a> {
    pub(crate) fn from_range(range: &'a VersionRange) -> Self {
        let (end_kind, end) = match &range.end {
            RangeEnd::Open => (END_OPEN, ""),
            RangeEnd::Fixed(version) => (END_FIXED, version.as_str()),
            RangeEnd::LastAffected(version) => (END_LAST_AFFECTED, version.as_str()),
            RangeEnd::Limit(version) => (END_LIMIT, version.as_str()),
        };
        Self { introduced: &range.introduced, end_kind, end }
    }

    fn decode(&self) -> VersionRange {
        let end = self.end.to_owned();
        let bound = match self.end_kind {
            END_OPEN => RangeEnd::Open,
            END_FIXED => RangeEnd::Fixed(end),
            END_LAST_AFFECTED => RangeEnd::LastAffected(end),
            _ => RangeEnd::Limit(end),
        };
        VersionRange { introduced: self.introduced.to_owned(), end: bound }
    }

    fn fixed_version(&self) -> Option<&'a str> {
        if self.end_kind == END_FIXED { Some(self.end) } else { None }
    }

    /// Whether the range contains a version. The builder has validated the bounds, so they parse.
    pub(crate) fn contains(&self, scheme: Scheme, version: &Version<'_>) -> bool {
        let order = |other: &str| scheme.parse(other).ok().map(|other| version.compare(&other));
        let is_above_start =
            self.introduced.is_empty() || order(self.introduced).is_some_and(Ordering::is_ge);
        is_above_start
            && match self.end_kind {
                END_OPEN => true,
                END_LAST_AFFECTED => order(self.end).is_some_and(Ordering::is_le),
                _ => order(self.end).is_some_and(Ordering::is_lt),
            }
    }
}

/// The stored details of a vulnerability, shared by all affected packages.
#[derive(Debug)]
pub(crate) struct Vulnerability {
    pub(crate) id: String,
    pub(crate) aliases: Vec<String>,
    pub(crate) severity: Severity,
    pub(crate) cvss: Option<String>,
    pub(crate) summary: Option<String>,
    pub(crate) published: u64,
    pub(crate) reference: Option<String>,
    pub(crate) epss_ppm: Option<u32>,
    pub(crate) is_exploited: bool,
    /// Stored as a last byte that is absent if false; earlier releases neither write nor read it.
    pub(crate) is_malware: bool,
}

impl Vulnerability {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            id: reader.read_str()?.to_owned(),
            aliases: reader.read_str_list()?.into_iter().map(ToOwned::to_owned).collect(),
            severity: from_stored_code(&SEVERITIES_BY_CODE, reader.read_u8()?)?,
            cvss: reader.read_optional_str()?,
            summary: reader.read_optional_str()?,
            published: reader.read_varint()?,
            reference: reader.read_optional_str()?,
            // Stored as the value plus one; 0 means unknown.
            epss_ppm: u32::try_from(reader.read_varint()?).map_err(|_| DecodeError)?.checked_sub(1),
            is_exploited: reader.read_u8()? != 0,
            is_malware: !reader.is_empty() && reader.read_u8()? != 0,
        })
    }

    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.write_str(&self.id);
        out.write_str_list(&self.aliases);
        out.push(to_stored_code(&SEVERITIES_BY_CODE, &self.severity));
        out.write_optional_str(self.cvss.as_deref());
        out.write_optional_str(self.summary.as_deref());
        out.write_varint(self.published);
        out.write_optional_str(self.reference.as_deref());
        out.write_varint(self.epss_ppm.map_or(0, |ppm| u64::from(ppm) + 1));

        out.push(u8::from(self.is_exploited));
        if self.is_malware {
            out.push(1);
        }
    }
}

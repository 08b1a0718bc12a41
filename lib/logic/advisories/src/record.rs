//! The form of the database's records, both ways.
//!
//! ```text
//! head             feeds, sets of packages, places of what follows
//! buckets          where the packages of each hash begin
//! packages         key, and what is known against it: vulnerability, feed, versions
//! vulnerabilities  names, severity, dates, summary
//! ```

use std::borrow::Cow;
use std::cmp::Ordering;

use image_records::VulnerabilityFeed;
use records::{PackageType, Severity};
use version::{Scheme, Version};

use crate::advisory::{Range, Until};
use crate::bytes::{Broken, Reader, Writer};
use crate::time;

/// Kinds by their numbers in the file. New ones go to the end.
const KINDS: [PackageType; 12] = [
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
];

/// Likewise.
const SEVERITIES: [Severity; 6] =
    [Severity::Unknown, Severity::Info, Severity::Low, Severity::Medium, Severity::High, Severity::Critical];

fn code<T: PartialEq>(all: &[T], one: &T) -> u8 {
    (0..).zip(all).find(|(_, known)| *known == one).map_or(0, |(code, _)| code)
}

fn decode<T: Copy>(all: &[T], code: u8) -> Result<T, Broken> {
    all.get(usize::from(code)).copied().ok_or(Broken)
}

/// How a package is found: its kind's number, `debian-12`, `openssl`.
pub(crate) fn key(kind: PackageType, distro: &str, name: &str) -> String {
    format!("{} {distro} {name}", code(&KINDS, &kind))
}

/// FNV-1a: the same everywhere and for ever.
pub(crate) fn hash(key: &str) -> u64 {
    key.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// What is read when the database is opened.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) feeds: Vec<VulnerabilityFeed>,
    pub(crate) sets: Vec<Set>,
    /// Whether a list of exploited vulnerabilities was read.
    pub(crate) knows_exploited: bool,
    /// How many there are; one more place follows the last, where its packages end.
    pub(crate) buckets: u64,
    pub(crate) vulnerabilities_at: u64,
}

/// Packages that the same data speaks of.
#[derive(Debug)]
pub(crate) struct Set {
    pub(crate) kind: PackageType,
    pub(crate) distro: String,
    /// The feed that says most about them, by its place.
    pub(crate) feed: u64,
}

impl Head {
    pub(crate) fn read(from: &mut Reader<'_>) -> Result<Self, Broken> {
        let mut feeds = Vec::new();
        for _ in 0..from.number()? {
            feeds.push(VulnerabilityFeed {
                name: from.text()?.to_owned(),
                date: time::text(from.number()?),
                sha256: from.text()?.to_owned(),
                records: from.number()?,
            });
        }
        let mut sets = Vec::new();
        for _ in 0..from.number()? {
            let kind = decode(&KINDS, from.byte()?)?;
            sets.push(Set { kind, distro: from.text()?.to_owned(), feed: from.number()? });
        }
        let head = Self {
            feeds,
            sets,
            knows_exploited: from.byte()? != 0,
            buckets: from.number()?,
            vulnerabilities_at: from.number()?,
        };
        // More could not be counted in the eight bytes of a place.
        if (1..1 << 60).contains(&head.buckets) { Ok(head) } else { Err(Broken) }
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        to.number(self.feeds.len() as u64);
        for feed in &self.feeds {
            to.text(&feed.name);
            to.number(feed.date.as_deref().map_or(0, time::seconds));
            to.text(&feed.sha256);
            to.number(feed.records);
        }
        to.number(self.sets.len() as u64);
        for set in &self.sets {
            to.push(code(&KINDS, &set.kind));
            to.text(&set.distro);
            to.number(set.feed);
        }
        to.push(u8::from(self.knows_exploited));
        to.number(self.buckets);
        to.number(self.vulnerabilities_at);
    }

    /// Place and length of a bucket's packages, from its own place and the next one's.
    pub(crate) fn span(places: &[u8]) -> Result<(u64, u64), Broken> {
        let (from, to) = places.split_at_checked(8).ok_or(Broken)?;
        let place = |bytes: &[u8]| bytes.try_into().map(u64::from_le_bytes).map_err(|_| Broken);
        let (from, to) = (place(from)?, place(to)?);
        Ok((from, to.checked_sub(from).ok_or(Broken)?))
    }
}

/// What an entry of a feed says against a package.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry<'a> {
    /// Place and length of what is known of the vulnerability.
    pub(crate) vulnerability: (u64, u64),
    pub(crate) feed: u64,
    /// The feed's name of it. What repairs streams of modules has these behind it, `nodejs:20`.
    pub(crate) id: Cow<'a, str>,
    pub(crate) severity: Severity,
    pub(crate) fixed_since: u64,
    pub(crate) ranges: Vec<Span<'a>>,
    pub(crate) versions: Vec<&'a str>,
}

/// A range as it is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Span<'a> {
    from: &'a str,
    until: u8,
    end: &'a str,
}

impl<'a> Entry<'a> {
    pub(crate) fn read(from: &mut Reader<'a>) -> Result<Self, Broken> {
        Ok(Self {
            vulnerability: (from.number()?, from.number()?),
            feed: from.number()?,
            id: from.text()?.into(),
            severity: decode(&SEVERITIES, from.byte()?)?,
            fixed_since: from.number()?,
            ranges: (0..from.number()?)
                .map(|_| Ok(Span { from: from.text()?, until: from.byte()?, end: from.text()? }))
                .collect::<Result<_, _>>()?,
            versions: from.texts()?,
        })
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        to.number(self.vulnerability.0);
        to.number(self.vulnerability.1);
        to.number(self.feed);
        to.text(&self.id);
        to.push(code(&SEVERITIES, &self.severity));
        to.number(self.fixed_since);
        to.number(self.ranges.len() as u64);
        for range in &self.ranges {
            to.text(range.from);
            to.push(range.until);
            to.text(range.end);
        }
        to.texts(&self.versions);
    }

    /// Whether no version ever had it.
    pub(crate) fn is_harmless(&self) -> bool {
        self.ranges.is_empty() && self.versions.is_empty()
    }

    /// The versions meant, if the installed one is among them. What cannot be compared may be.
    pub(crate) fn judge(&self, scheme: Scheme, installed: Option<&Version<'_>>) -> Option<String> {
        let Some(installed) = installed else {
            let ranges = self.ranges.iter().map(|range| range.read().text());
            let texts: Vec<String> =
                ranges.chain(self.versions.iter().map(|version| format!("= {version}"))).collect();
            return (!texts.is_empty()).then(|| texts.join(" or "));
        };
        if let Some(range) = self.ranges.iter().find(|range| range.holds(scheme, installed)) {
            return Some(range.read().text());
        }
        let is_same =
            |version: &&&str| scheme.parse(version).is_ok_and(|one| installed.compare(&one).is_eq());
        self.versions.iter().find(is_same).map(|version| format!("= {version}"))
    }

    /// The feed's name of it alone.
    pub(crate) fn name(&self) -> &str {
        self.id.split(' ').next().unwrap_or_default()
    }

    /// Whether it repairs this stream of a module.
    pub(crate) fn mends(&self, stream: &str) -> bool {
        self.id.split(' ').skip(1).any(|mended| mended == stream)
    }

    /// The versions without the fault that it names.
    pub(crate) fn repairs(&self) -> impl Iterator<Item = &'a str> {
        self.ranges.iter().filter_map(Span::fixed)
    }

    /// Whether it says that there is none, for a version that has the fault.
    fn is_open(&self, scheme: Scheme, version: Option<&Version<'_>>) -> bool {
        let mut open = self.ranges.iter().filter(|range| range.until == 0);
        open.any(|range| version.is_none_or(|version| range.holds(scheme, version)))
    }
}

/// The first version without a vulnerability by all that entries say of it; none if there is none yet.
pub(crate) fn repair(
    scheme: Scheme,
    entries: &[&Entry<'_>],
    installed: Option<&Version<'_>>,
) -> Option<String> {
    let mut want: Option<&str> = None;
    // Each round takes a later version, of which there are no more than repairs.
    for _ in 0..=entries.iter().map(|entry| entry.ranges.len()).sum::<usize>() {
        let read = want.and_then(|version| scheme.parse(version).ok()).map(Version::normalized);
        let version = if want.is_some() { read.as_ref() } else { installed };
        let mut holding = entries.iter().filter(|entry| entry.judge(scheme, version).is_some()).peekable();
        if holding.peek().is_none() {
            break;
        }
        let mut next: Option<&str> = None;
        for entry in holding {
            if entry.is_open(scheme, version) {
                return None;
            }
            let is_later = |other: &str, than: &str| scheme.compare(other, than).is_ok_and(Ordering::is_gt);
            let is_ahead = |repair: &&str| {
                version.is_none_or(|now| scheme.parse(repair).is_ok_and(|one| now.compare(&one).is_lt()))
            };
            let ahead = entry.repairs().filter(is_ahead);
            // The nearest one of its own; of a version that cannot be compared, the last one.
            let own = ahead.reduce(|a, b| if is_later(a, b) == version.is_some() { b } else { a });
            next = match (next, own) {
                (Some(next), Some(own)) if is_later(own, next) => Some(own),
                (next, own) => next.or(own),
            };
        }
        want = Some(next?);
    }
    want.map(ToOwned::to_owned)
}

/// The streams of modules that an advisory is about, by its title: `Important: nodejs:20 security update`.
pub(crate) fn streams(title: &str) -> impl Iterator<Item = &str> {
    title.split([' ', ',']).filter(|word| {
        let is_name =
            |part: &str| !part.is_empty() && part.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
        let parts = word.split_once(':').filter(|(name, stream)| is_name(name) && is_name(stream));
        parts.is_some_and(|(name, _)| name.contains(|c: char| c.is_ascii_lowercase()))
    })
}

/// How near the build of a repair is to an installed one, where a release has several lines of a
/// package: a stream of a module goes on with the same numbers, which tells where nobody names the
/// stream; a minor release has its own mark.
pub(crate) fn kinship(installed: &str, repair: &str) -> usize {
    let of_module = |version: &str| version.contains(".module");
    if of_module(installed) && of_module(repair) {
        let numbers = |version| upstream(version).split('.');
        return numbers(installed).zip(numbers(repair)).take_while(|(a, b)| a == b).count();
    }
    let mark = |version| minor_release(version);
    usize::from(mark(installed).is_some() && mark(installed) == mark(repair))
}

/// `1:18.20.2-1.module+el8` is built of 18.20.2.
fn upstream(version: &str) -> &str {
    let version = version.split_once(':').map_or(version, |(_, rest)| rest);
    version.split('-').next().unwrap_or_default()
}

/// The mark `el10_1` of a build for a minor release.
fn minor_release(version: &str) -> Option<&str> {
    version.split(['.', '-', '+']).find(|part| part.starts_with("el") && part.contains('_'))
}

impl<'a> Span<'a> {
    pub(crate) fn of(range: &'a Range) -> Self {
        let (until, end) = match &range.until {
            Until::Open => (0, ""),
            Until::Fixed(version) => (1, version.as_str()),
            Until::Last(version) => (2, version.as_str()),
            Until::Before(version) => (3, version.as_str()),
        };
        Self { from: &range.from, until, end }
    }

    fn read(&self) -> Range {
        let end = self.end.to_owned();
        let until = match self.until {
            0 => Until::Open,
            1 => Until::Fixed(end),
            2 => Until::Last(end),
            _ => Until::Before(end),
        };
        Range { from: self.from.to_owned(), until }
    }

    fn fixed(&self) -> Option<&'a str> {
        (self.until == 1).then_some(self.end)
    }

    /// Whether a version is in the range. What the builder let through can be compared.
    pub(crate) fn holds(&self, scheme: Scheme, version: &Version<'_>) -> bool {
        let order = |other: &str| scheme.parse(other).ok().map(|other| version.compare(&other));
        let has_begun = self.from.is_empty() || order(self.from).is_some_and(Ordering::is_ge);
        has_begun
            && match self.until {
                0 => true,
                2 => order(self.end).is_some_and(Ordering::is_le),
                _ => order(self.end).is_some_and(Ordering::is_lt),
            }
    }
}

/// What is known of a vulnerability, whichever packages have it.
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
    pub(crate) exploited: bool,
    /// Stored as a last byte that is absent if false; earlier releases neither write nor read it.
    pub(crate) is_malware: bool,
}

impl Vulnerability {
    pub(crate) fn read(from: &mut Reader<'_>) -> Result<Self, Broken> {
        Ok(Self {
            id: from.text()?.to_owned(),
            aliases: from.texts()?.into_iter().map(ToOwned::to_owned).collect(),
            severity: decode(&SEVERITIES, from.byte()?)?,
            cvss: from.optional()?,
            summary: from.optional()?,
            published: from.number()?,
            reference: from.optional()?,
            // One more than it is; 0 is not known.
            epss_ppm: u32::try_from(from.number()?).map_err(|_| Broken)?.checked_sub(1),
            exploited: from.byte()? != 0,
            is_malware: !from.is_empty() && from.byte()? != 0,
        })
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        to.text(&self.id);
        to.texts(&self.aliases);
        to.push(code(&SEVERITIES, &self.severity));
        to.optional(self.cvss.as_deref());
        to.optional(self.summary.as_deref());
        to.number(self.published);
        to.optional(self.reference.as_deref());
        to.number(self.epss_ppm.map_or(0, |ppm| u64::from(ppm) + 1));
        to.push(u8::from(self.exploited));
        if self.is_malware {
            to.push(1);
        }
    }
}

//! Parsers for the Debian security tracker's JSON export and for its lists of DSAs and DLAs.

use std::collections::BTreeMap;
use std::fmt;

use delivery_records::PackageType;
use records::Severity;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::{EntryContent, FeedEntry, FeedError, SkipReason, truncate_summary};
use crate::ecosystem::debian_release;
use crate::severity::parse_rating;
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

#[derive(Deserialize)]
struct Issue {
    #[serde(default)]
    description: String,
    #[serde(default)]
    releases: BTreeMap<String, Release>,
}

#[derive(Deserialize)]
struct Release {
    status: String,
    #[serde(default)]
    fixed_version: Option<String>,
    #[serde(default)]
    urgency: String,
}

/// Parses the tracker's JSON export one package at a time, because it exceeds 70 MB.
///
/// The tracker has a status for each release, so the entries also record where a package is not affected.
///
/// # Errors
/// Fails if the input is not a tracker export.
pub fn parse_debian_tracker(bytes: &[u8], on_entry: impl FnMut(FeedEntry)) -> Result<(), FeedError> {
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    deserializer.deserialize_map(PackagesVisitor(on_entry))?;
    Ok(deserializer.end()?)
}

struct PackagesVisitor<F>(F);

impl<'de, F: FnMut(FeedEntry)> Visitor<'de> for PackagesVisitor<F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("packages by name")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut packages: M) -> Result<(), M::Error> {
        while let Some((name, issues)) = packages.next_entry::<String, BTreeMap<String, &RawValue>>()? {
            for (id, issue) in issues {
                (self.0)(match serde_json::from_str::<Issue>(issue.get()) {
                    Ok(issue) => issue.into_entry(&name, id),
                    Err(error) => FeedEntry::invalid(id, format!("{name}: {error}")),
                });
            }
        }
        Ok(())
    }
}

impl Issue {
    fn into_entry(self, package: &str, id: String) -> FeedEntry {
        let release_status = |(name, state): (&String, &Release)| {
            Some((debian_release(name)?, state.ranges()?, parse_rating(&state.urgency)))
        };
        let affected = self.releases.iter().filter_map(release_status).map(|(distro, ranges, severity)| {
            AffectedPackage {
                kind: PackageType::Deb,
                distro: distro.to_owned(),
                name: package.to_owned(),
                ranges,
                versions: Vec::new(),
                fixed_since: String::new(),
                stream: String::new(),
                is_binary_only: false,
                architecture: String::new(),
                binaries: Vec::new(),
                severity,
            }
        });

        let affected: Vec<AffectedPackage> = affected.collect();
        let content = if affected.is_empty() {
            EntryContent::Skipped(SkipReason::NoVerdict)
        } else {
            EntryContent::Advisory(Box::new(Advisory {
                aliases: Vec::new(),
                summary: truncate_summary(&self.description),
                cvss: None,
                severity: Severity::Unknown,
                ratings: BTreeMap::new(),
                is_malware: false,
                invalid_ranges: Vec::new(),
                published: String::new(),
                reference: None,
                affected,
                id,
            }))
        };
        FeedEntry { modified: String::new(), content }
    }
}

impl Release {
    /// Returns the affected ranges: empty if no version is affected, `None` if the status is undetermined.
    fn ranges(&self) -> Option<Vec<VersionRange>> {
        let end = match (self.status.as_str(), self.fixed_version.as_deref()) {
            ("resolved", Some("0")) => return Some(Vec::new()),
            ("resolved", Some(fixed)) => RangeEnd::Fixed(fixed.to_owned()),
            ("open", _) => RangeEnd::Open,
            _ => return None,
        };
        Some(vec![VersionRange { introduced: String::new(), end }])
    }
}

/// Parses the tracker's `data/DSA/list`, `data/DLA/list` or `data/DTSA/list`.
///
/// ```text
/// [29 Mar 2023] DSA-5380-1 xorg-server - security update
///     {CVE-2023-1393}
///     [bullseye] - xorg-server 2:1.20.11-1+deb11u6
/// ```
///
/// Calls `on_entry` for each announcement with its line number, its first line, and the parsed entry or
/// error.
pub fn parse_dsa_list(text: &str, mut on_entry: impl FnMut(u64, &str, Result<FeedEntry, FeedError>)) {
    let mut lines = text.lines().enumerate().peekable();
    while let Some((number, heading)) = lines.next() {
        if heading.trim().is_empty() {
            continue;
        }
        let mut body = Vec::new();
        while let Some((_, line)) = lines.next_if(|(_, line)| line.starts_with([' ', '\t'])) {
            body.push(line.trim());
        }
        on_entry(number as u64 + 1, heading, parse_announcement(heading, &body));
    }
}

fn parse_announcement(heading: &str, body: &[&str]) -> Result<FeedEntry, FeedError> {
    let (day, id_and_summary) =
        heading.strip_prefix('[').and_then(|head| head.split_once(']')).ok_or("no date in brackets")?;
    let (id, summary) = id_and_summary.trim().split_once(' ').ok_or("no name and summary")?;
    if !["DSA-", "DLA-", "DTSA-"].iter().any(|prefix| id.starts_with(prefix)) {
        return Err(format!("{id:?} is not an announcement").into());
    }

    let day = parse_date(day).unwrap_or_default();
    let cves = body.iter().filter_map(|line| line.strip_prefix('{')?.strip_suffix('}'));
    let aliases: Vec<String> = cves.flat_map(str::split_whitespace).map(ToOwned::to_owned).collect();
    let fixes = body.iter().filter(|line| line.starts_with('['));
    let affected: Vec<AffectedPackage> = fixes.filter_map(|line| parse_fix_line(line, &day)).collect();
    let content = if affected.is_empty() {
        EntryContent::Skipped(SkipReason::NoPackage)
    } else if aliases.is_empty() && summary.contains("regression") {
        EntryContent::Skipped(SkipReason::NoVerdict)
    } else {
        EntryContent::Advisory(Box::new(Advisory {
            reference: None,
            id: id.to_owned(),
            aliases,
            // The heading does not describe the vulnerability.
            summary: String::new(),
            cvss: None,
            severity: Severity::Unknown,
            ratings: BTreeMap::new(),
            is_malware: false,
            invalid_ranges: Vec::new(),
            published: day.clone(),
            affected,
        }))
    };
    Ok(FeedEntry { modified: day, content })
}

/// Parses a line such as `[bullseye] - xen 4.14.5-1 (high)`. Returns `None` if it has a tag such as
/// `<unfixed>` instead of a version.
fn parse_fix_line(line: &str, day: &str) -> Option<AffectedPackage> {
    let (code_name, fix_text) = line.strip_prefix('[')?.split_once(']')?;
    let mut tokens = fix_text.trim().strip_prefix('-')?.split_whitespace();
    let name = tokens.next()?;
    let version = tokens.next()?;
    let distro = debian_release(code_name)?.to_owned();
    let notes = fix_text.split_once('(').map_or("", |(_, notes)| notes);
    if version.starts_with('<') {
        return None;
    }

    Some(AffectedPackage {
        kind: PackageType::Deb,
        distro,
        name: name.to_owned(),
        ranges: vec![VersionRange { introduced: String::new(), end: RangeEnd::Fixed(version.to_owned()) }],
        versions: Vec::new(),
        fixed_since: day.to_owned(),
        stream: String::new(),
        is_binary_only: false,
        architecture: String::new(),
        binaries: Vec::new(),
        severity: notes.split([';', ')']).map(parse_rating).max().unwrap_or_default(),
    })
}

/// Converts `29 Mar 2023` or `August 26th, 2005` to the form `2023-03-29`.
fn parse_date(text: &str) -> Option<String> {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

    let date_parts: Vec<&str> = text.split([' ', ',']).filter(|word| !word.is_empty()).collect();
    let month =
        date_parts.iter().find_map(|word| MONTHS.iter().position(|month| word.starts_with(month)))? + 1;
    let mut numbers = date_parts
        .iter()
        .filter_map(|word| word.trim_end_matches(|c: char| c.is_ascii_alphabetic()).parse::<u16>().ok());
    let day = numbers.next()?;
    let year = numbers.next()?;
    Some(format!("{year:04}-{month:02}-{day:02}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_old_and_new_date_formats() {
        assert_eq!(parse_date("29 Mar 2023").as_deref(), Some("2023-03-29"));
        assert_eq!(parse_date("August 26th, 2005").as_deref(), Some("2005-08-26"));
        assert_eq!(parse_date("soon"), None);
    }
}

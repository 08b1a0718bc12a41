//! What Debian's security team publishes: the tracker's JSON and the lists of DSAs and DLAs.

use std::collections::BTreeMap;
use std::fmt;

use records::{PackageType, Severity};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::{Content, Item, LeftOut, Malformed, one_line};
use crate::place::release;
use crate::severity::rating;
use crate::{Advisory, Affected, Range, Until};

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

/// Reads the tracker's JSON, package by package: it is 70 MB and more.
///
/// It knows of each release whether a package has a vulnerability, so it also
/// says where there is none.
///
/// # Errors
/// Fails, with the reason, if it is no such document.
pub fn tracker(bytes: &[u8], each: impl FnMut(Item)) -> Result<(), Malformed> {
    let mut from = serde_json::Deserializer::from_slice(bytes);
    from.deserialize_map(Packages(each))?;
    Ok(from.end()?)
}

struct Packages<F>(F);

impl<'de, F: FnMut(Item)> Visitor<'de> for Packages<F> {
    type Value = ();

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("packages by name")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut packages: M) -> Result<(), M::Error> {
        while let Some((name, issues)) = packages.next_entry::<String, BTreeMap<String, Issue>>()? {
            for (id, issue) in issues {
                (self.0)(issue.read(&name, id));
            }
        }
        Ok(())
    }
}

impl Issue {
    fn read(self, package: &str, id: String) -> Item {
        let known = |(name, state): (&String, &Release)| {
            Some((release(name)?, state.ranges()?, rating(&state.urgency)))
        };
        let affected = self.releases.iter().filter_map(known).map(|(distro, ranges, severity)| Affected {
            kind: PackageType::Deb,
            distro: distro.to_owned(),
            name: package.to_owned(),
            ranges,
            versions: Vec::new(),
            fixed_since: String::new(),
            severity,
        });
        let affected: Vec<Affected> = affected.collect();
        let content = if affected.is_empty() {
            Content::LeftOut(LeftOut::NoVerdict)
        } else {
            Content::Advisory(Box::new(Advisory {
                aliases: Vec::new(),
                summary: one_line(&self.description),
                cvss: None,
                severity: Severity::Unknown,
                ratings: BTreeMap::new(),
                is_malware: false,
                published: String::new(),
                reference: None,
                affected,
                id,
            }))
        };
        Item { modified: String::new(), content }
    }
}

impl Release {
    /// Empty if no version has it; none if nobody has decided.
    fn ranges(&self) -> Option<Vec<Range>> {
        let until = match (self.status.as_str(), self.fixed_version.as_deref()) {
            ("resolved", Some("0")) => return Some(Vec::new()),
            ("resolved", Some(fixed)) => Until::Fixed(fixed.to_owned()),
            ("open", _) => Until::Open,
            _ => return None,
        };
        Some(vec![Range { from: String::new(), until }])
    }
}

/// Reads the tracker's `data/DSA/list`, `data/DLA/list` or `data/DTSA/list`.
///
/// ```text
/// [29 Mar 2023] DSA-5380-1 xorg-server - security update
///     {CVE-2023-1393}
///     [bullseye] - xorg-server 2:1.20.11-1+deb11u6
/// ```
///
/// What is broken comes with its line number.
pub fn dsa_list(text: &str, mut each: impl FnMut(u64, &str, Result<Item, Malformed>)) {
    let mut lines = text.lines().enumerate().peekable();
    while let Some((number, head)) = lines.next() {
        if head.trim().is_empty() {
            continue;
        }
        let mut below = Vec::new();
        while let Some((_, line)) = lines.next_if(|(_, line)| line.starts_with([' ', '\t'])) {
            below.push(line.trim());
        }
        each(number as u64 + 1, head, announcement(head, &below));
    }
}

fn announcement(head: &str, below: &[&str]) -> Result<Item, Malformed> {
    let (day, rest) =
        head.strip_prefix('[').and_then(|head| head.split_once(']')).ok_or("no date in brackets")?;
    let (id, summary) = rest.trim().split_once(' ').ok_or("no name and summary")?;
    if !["DSA-", "DLA-", "DTSA-"].iter().any(|start| id.starts_with(start)) {
        return Err(format!("{id:?} is not an announcement").into());
    }
    let day = date(day).unwrap_or_default();
    let cves = below.iter().filter_map(|line| line.strip_prefix('{')?.strip_suffix('}'));
    let aliases: Vec<String> = cves.flat_map(str::split_whitespace).map(ToOwned::to_owned).collect();
    let fixes = below.iter().filter(|line| line.starts_with('['));
    let affected: Vec<Affected> = fixes.filter_map(|line| fix(line, &day)).collect();
    let content = if affected.is_empty() {
        Content::LeftOut(LeftOut::NoPackage)
    } else if aliases.is_empty() && summary.contains("regression") {
        Content::LeftOut(LeftOut::NoVerdict)
    } else {
        Content::Advisory(Box::new(Advisory {
            reference: None,
            id: id.to_owned(),
            aliases,
            // What it repairs, it does not say.
            summary: String::new(),
            cvss: None,
            severity: Severity::Unknown,
            ratings: BTreeMap::new(),
            is_malware: false,
            published: day.clone(),
            affected,
        }))
    };
    Ok(Item { modified: day, content })
}

/// `[bullseye] - xen 4.14.5-1 (high)`; what has no version there, such as `<unfixed>`, repairs nothing.
fn fix(line: &str, day: &str) -> Option<Affected> {
    let (code_name, rest) = line.strip_prefix('[')?.split_once(']')?;
    let mut words = rest.trim().strip_prefix('-')?.split_whitespace();
    let (name, version) = (words.next()?, words.next()?);
    let distro = release(code_name)?.to_owned();
    let notes = rest.split_once('(').map_or("", |(_, notes)| notes);
    (!version.starts_with('<')).then(|| Affected {
        kind: PackageType::Deb,
        distro,
        name: name.to_owned(),
        ranges: vec![Range { from: String::new(), until: Until::Fixed(version.to_owned()) }],
        versions: Vec::new(),
        fixed_since: day.to_owned(),
        severity: notes.split([';', ')']).map(rating).max().unwrap_or_default(),
    })
}

/// `29 Mar 2023` or `August 26th, 2005` as `2023-03-29`.
fn date(text: &str) -> Option<String> {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let words: Vec<&str> = text.split([' ', ',']).filter(|word| !word.is_empty()).collect();
    let month = words.iter().find_map(|word| MONTHS.iter().position(|month| word.starts_with(month)))? + 1;
    let mut numbers = words
        .iter()
        .filter_map(|word| word.trim_end_matches(|c: char| c.is_ascii_alphabetic()).parse::<u16>().ok());
    let (day, year) = (numbers.next()?, numbers.next()?);
    Some(format!("{year:04}-{month:02}-{day:02}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_of_all_ages_are_read() {
        assert_eq!(date("29 Mar 2023").as_deref(), Some("2023-03-29"));
        assert_eq!(date("August 26th, 2005").as_deref(), Some("2005-08-26"));
        assert_eq!(date("soon"), None);
    }
}

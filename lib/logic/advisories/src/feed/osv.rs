//! The Open Source Vulnerability format: GitHub, Go, Python, Debian, Alpine and many more.
//!
//! See <https://ossf.github.io/osv-schema/>.

use std::collections::BTreeMap;

use records::Severity;
use serde::{Deserialize, Deserializer};
use version::Scheme;

use super::osv_ratings::{Score, Specific, described_rating, linked_rating, listed_rating, vector};
use super::{Content, Item, LeftOut, Malformed, one_line, yaml};
use crate::place::ecosystem;
use crate::severity::{first_known, severity, title_rating};
use crate::{Advisory, Affected, Range, Until};

/// An entry's events are compared with each other; no real one has as many.
const MOST_EVENTS: usize = 1000;

#[derive(Deserialize)]
struct Osv {
    id: String,
    #[serde(default, deserialize_with = "or_none")]
    aliases: Vec<String>,
    #[serde(default, deserialize_with = "or_none")]
    upstream: Vec<String>,
    #[serde(default, deserialize_with = "or_none")]
    related: Vec<String>,
    #[serde(default, deserialize_with = "or_none")]
    modified: String,
    #[serde(default, deserialize_with = "or_none")]
    published: String,
    #[serde(default)]
    withdrawn: Option<String>,
    #[serde(default, deserialize_with = "or_none")]
    summary: String,
    #[serde(default, deserialize_with = "or_none")]
    details: String,
    #[serde(default, deserialize_with = "or_none")]
    severity: Vec<Score>,
    #[serde(default, deserialize_with = "or_none")]
    affected: Vec<Product>,
    #[serde(default, deserialize_with = "or_none")]
    references: Vec<Reference>,
    #[serde(default, deserialize_with = "or_none")]
    database_specific: Specific,
}

#[derive(Deserialize)]
struct Product {
    package: Option<Name>,
    #[serde(default, deserialize_with = "or_none")]
    severity: Vec<Score>,
    #[serde(default, deserialize_with = "or_none")]
    ranges: Vec<Events>,
    #[serde(default, deserialize_with = "or_none")]
    versions: Vec<String>,
    #[serde(default, deserialize_with = "or_none")]
    ecosystem_specific: Specific,
    #[serde(default, deserialize_with = "or_none")]
    database_specific: Specific,
}

#[derive(Deserialize)]
struct Name {
    ecosystem: String,
    name: String,
}

#[derive(Deserialize)]
struct Events {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default, deserialize_with = "or_none")]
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
    url: String,
}

/// A null is as good as nothing.
fn or_none<'de, T: Default + Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

/// Reads an entry in JSON.
///
/// # Errors
/// Fails, with the reason, if it is no such entry.
pub fn osv_json(bytes: &[u8]) -> Result<Item, Malformed> {
    item(serde_json::from_slice(bytes)?)
}

/// Reads an entry in YAML.
///
/// # Errors
/// As [`osv_json`].
pub fn osv_yaml(text: &str) -> Result<Item, Malformed> {
    item(serde_json::from_value(yaml(text)?)?)
}

fn item(osv: Osv) -> Result<Item, Malformed> {
    if osv.id.is_empty() {
        return Err("its id is empty".into());
    }
    if osv.withdrawn.is_some() {
        return Ok(Item { modified: osv.modified, content: Content::LeftOut(LeftOut::Withdrawn) });
    }
    let mut affected = Vec::new();
    let vendor_rating = osv.vendor_rating();
    let ratings = osv.cve_ratings();
    let is_malware = osv.specifics().any(Specific::marks_malware);
    let of_products = osv.affected.iter().flat_map(|product| &product.severity);
    let cvss = vector(&osv.severity).or_else(|| vector(of_products)).map(ToOwned::to_owned);
    for product in osv.affected {
        let is_for_subscribers = product.is_for_subscribers();
        let Some(read) = product.read(vendor_rating)? else { continue };
        affected.push((read, is_for_subscribers));
    }
    let affected = for_all(affected);
    let content = if affected.is_empty() {
        Content::LeftOut(LeftOut::NoPackage)
    } else {
        // What a distribution's advisory repairs stood in `related` before there was `upstream`.
        let repairs = ["DSA-", "DLA-", "USN-", "RHSA-", "ALSA-", "RLSA-", "SUSE-", "openSUSE-", "MGASA-"];
        let is_repair = repairs.iter().any(|start| osv.id.starts_with(start));
        let repaired = osv.related.into_iter().filter(|name| is_repair && name.starts_with("CVE-"));
        let aliases: Vec<String> = osv.aliases.into_iter().chain(osv.upstream).chain(repaired).collect();
        let said = first_known([osv.database_specific.rating(), listed_rating(&osv.severity)]);
        let judged = cvss.as_deref().map_or(Severity::Unknown, severity);
        let best = osv.references.iter().find(|reference| reference.kind == "ADVISORY");
        let reference = best.or(osv.references.first()).map(|reference| reference.url.clone());
        Content::Advisory(Box::new(Advisory {
            summary: one_line(if osv.summary.is_empty() { &osv.details } else { &osv.summary }),
            severity: first_known([judged, said]),
            ratings,
            is_malware,
            cvss,
            published: osv.published,
            reference,
            affected,
            id: osv.id,
            aliases,
        }))
    };
    Ok(Item { modified: osv.modified, content })
}

/// Where an entry says of a package both what everybody gets and what subscribers get, everybody's
/// repair counts, or else that of the subscribers.
fn for_all(affected: Vec<(Affected, bool)>) -> Vec<Affected> {
    let has_repair = |one: &Affected| one.ranges.iter().any(|range| matches!(range.until, Until::Fixed(_)));
    let is_overruled = |(one, is_for_subscribers): &(Affected, bool)| {
        let mut others = affected.iter().filter(|(other, other_is)| {
            other_is != is_for_subscribers && (&other.distro, &other.name) == (&one.distro, &one.name)
        });
        others.any(|(other, _)| {
            if *is_for_subscribers { has_repair(other) } else { !has_repair(one) && has_repair(other) }
        })
    };
    let kept: Vec<bool> = affected.iter().map(|one| !is_overruled(one)).collect();
    affected.into_iter().zip(kept).filter(|(_, kept)| *kept).map(|((one, _), _)| one).collect()
}

impl Osv {
    /// The rating of the whole advisory, if a distribution has issued it.
    fn vendor_rating(&self) -> Severity {
        let stated =
            [listed_rating(&self.severity), self.database_specific.rating(), title_rating(&self.summary)];
        let linked = self.references.iter().map(|reference| linked_rating(&reference.url));
        first_known(stated.into_iter().chain(linked).chain([described_rating(&self.details)]))
    }

    /// The highest rating of each CVE in any release.
    fn cve_ratings(&self) -> BTreeMap<String, Severity> {
        let mut ratings = BTreeMap::<&str, Severity>::new();
        for (cve, rating) in self.specifics().flat_map(Specific::cve_ratings) {
            let highest = ratings.entry(cve).or_default();
            *highest = rating.max(*highest);
        }
        ratings.into_iter().map(|(cve, rating)| (cve.to_owned(), rating)).collect()
    }

    fn specifics(&self) -> impl Iterator<Item = &Specific> {
        let products = self.affected.iter();
        let of_products =
            products.flat_map(|product| [&product.ecosystem_specific, &product.database_specific]);
        std::iter::once(&self.database_specific).chain(of_products)
    }
}

impl Product {
    fn is_for_subscribers(&self) -> bool {
        self.package.as_ref().is_some_and(|package| package.ecosystem.starts_with("Ubuntu:Pro:"))
    }

    /// None if no image names such packages, or nothing is said of their versions.
    fn read(self, vendor_rating: Severity) -> Result<Option<Affected>, Malformed> {
        let Some(package) = self.package else {
            return Ok(None);
        };
        let Some((kind, distro)) = ecosystem(&package.ecosystem) else {
            return Ok(None);
        };
        let rated = first_known([
            listed_rating(&self.severity),
            self.ecosystem_specific.rating(),
            self.database_specific.rating(),
            if distro.is_empty() { Severity::Unknown } else { vendor_rating },
            vector(&self.severity).map_or(Severity::Unknown, severity),
        ]);
        let last_known = self.database_specific.last_known_affected_version_range;
        let mut ranges = Vec::new();
        for events in self.ranges.iter().filter(|events| events.kind != "GIT") {
            ranges.extend(
                events.read(Scheme::for_package_type(kind), last_known.as_str().unwrap_or_default())?,
            );
        }
        if ranges.is_empty() && self.versions.is_empty() {
            return Ok(None);
        }
        Ok(Some(Affected {
            kind,
            distro,
            name: package.name,
            ranges,
            versions: self.versions,
            fixed_since: String::new(),
            severity: rated,
        }))
    }
}

impl Events {
    /// Each introduction lasts until the nearest end after it. Where GitHub knows
    /// no version without the fault, it tells the last one that has it: `<= 1.2.3`.
    fn read(&self, scheme: Scheme, last_known: &str) -> Result<Vec<Range>, Malformed> {
        if self.events.len() > MOST_EVENTS {
            return Err(format!("a range has more than {MOST_EVENTS} events").into());
        }
        let mut ends = Vec::new();
        for event in &self.events {
            let (version, until) = match event {
                Event::Introduced(_) => continue,
                Event::Fixed(version) => (version, Until::Fixed(version.clone())),
                Event::LastAffected(version) => (version, Until::Last(version.clone())),
                Event::Limit(version) if version == "*" => continue,
                Event::Limit(version) => (version, Until::Before(version.clone())),
            };
            ends.push((scheme.parse(version)?, until));
        }
        let mut ranges = Vec::new();
        for event in &self.events {
            let Event::Introduced(from) = event else { continue };
            let from = if from == "0" { "" } else { from };
            let first = (!from.is_empty()).then(|| scheme.parse(from)).transpose()?;
            let follows = |(end, until): &&(version::Version<'_>, Until)| {
                let order = first.as_ref().map_or(std::cmp::Ordering::Greater, |first| end.compare(first));
                order.is_gt() || order.is_eq() && matches!(until, Until::Last(_))
            };
            let nearest =
                ends.iter().filter(follows).reduce(|a, b| if b.0.compare(&a.0).is_lt() { b } else { a });
            let until = nearest.map_or_else(|| last(last_known), |(_, until)| until.clone());
            ranges.push(Range { from: from.to_owned(), until });
        }
        Ok(ranges)
    }
}

fn last(known: &str) -> Until {
    let version = |text: &str| text.trim().to_owned();
    if let Some(last) = known.trim().strip_prefix("<=") {
        Until::Last(version(last))
    } else if let Some(before) = known.trim().strip_prefix('<') {
        Until::Before(version(before))
    } else {
        Until::Open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_withdrawn_may_say_anything_of_versions() {
        let entry = r#"{"id":"A-1","withdrawn":"2026-05-01T00:00:00Z","affected":[{"package":{"ecosystem":"npm","name":"a"},
            "ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"fixed":"soon"}]}]}]}"#;
        assert_eq!(osv_json(entry.as_bytes()).unwrap().content, Content::LeftOut(LeftOut::Withdrawn));
        assert!(osv_json(entry.replace("withdrawn", "published").as_bytes()).is_err());
    }
}

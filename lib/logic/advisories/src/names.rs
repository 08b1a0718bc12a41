//! Which entries of which feeds speak of the same vulnerability.
//!
//! A CVE is a vulnerability. An entry that names several CVEs speaks of each.
//! One that names none speaks of those that others name together with one of
//! its names; where nobody does, entries that share a name are one vulnerability.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::advisory::Advisory;

/// What each name stands for.
#[derive(Debug, Default)]
pub(crate) struct Names {
    /// The CVEs of a name that is none.
    cves: HashMap<String, BTreeSet<String>>,
    /// The first of all names that are the same, of those without a CVE.
    first: HashMap<String, String>,
}

/// All names an entry has for what it speaks of, its own first.
pub(crate) fn names(advisory: &Advisory) -> impl Iterator<Item = &str> {
    std::iter::once(&advisory.id).chain(&advisory.aliases).map(String::as_str)
}

pub(crate) fn is_cve(name: &str) -> bool {
    name.starts_with("CVE-")
}

impl Names {
    pub(crate) fn of<'a>(advisories: impl Iterator<Item = &'a Advisory> + Clone) -> Self {
        let mut found = Self::default();
        for advisory in advisories.clone() {
            let cves: Vec<&str> = names(advisory).filter(|name| is_cve(name)).collect();
            for name in names(advisory).filter(|name| !is_cve(name) && !cves.is_empty()) {
                found
                    .cves
                    .entry(name.to_owned())
                    .or_default()
                    .extend(cves.iter().map(|cve| (*cve).to_owned()));
            }
        }
        for advisory in advisories.filter(|advisory| !found.has_cve(advisory)).collect::<Vec<_>>() {
            let roots: BTreeSet<String> = names(advisory).map(|name| found.root(name).to_owned()).collect();
            if let Some(first) = roots.first() {
                found.first.extend(roots.iter().map(|root| (root.clone(), first.clone())));
            }
        }
        found
    }

    fn has_cve(&self, advisory: &Advisory) -> bool {
        names(advisory).any(|name| is_cve(name) || self.cves.contains_key(name))
    }

    fn root<'a>(&'a self, mut name: &'a str) -> &'a str {
        while let Some(next) = self.first.get(name).filter(|next| *next != name) {
            name = next;
        }
        name
    }

    /// The vulnerabilities an entry speaks of, by their best-known names.
    pub(crate) fn vulnerabilities<'a>(&'a self, advisory: &'a Advisory) -> BTreeSet<&'a str> {
        let own: BTreeSet<&str> = names(advisory).filter(|name| is_cve(name)).collect();
        if !own.is_empty() {
            return own;
        }
        let known = names(advisory).filter_map(|name| self.cves.get(name)).flatten();
        let known: BTreeSet<&str> = known.map(String::as_str).collect();
        if known.is_empty() { BTreeSet::from([self.root(&advisory.id)]) } else { known }
    }

    /// All entries by the vulnerabilities they speak of.
    pub(crate) fn group<'a>(
        &'a self,
        advisories: impl Iterator<Item = &'a Advisory>,
    ) -> BTreeMap<&'a str, Vec<&'a Advisory>> {
        let mut groups: BTreeMap<&str, Vec<&Advisory>> = BTreeMap::new();
        for advisory in advisories {
            for id in self.vulnerabilities(advisory) {
                groups.entry(id).or_default().push(advisory);
            }
        }
        groups
    }
}

#[cfg(test)]
mod tests {
    use records::Severity;

    use super::*;

    fn advisory(id: &str, aliases: &[&str]) -> Advisory {
        Advisory {
            id: id.into(),
            aliases: aliases.iter().map(|alias| (*alias).into()).collect(),
            summary: String::new(),
            cvss: None,
            severity: Severity::Unknown,
            ratings: BTreeMap::new(),
            is_malware: false,
            published: String::new(),
            reference: None,
            affected: Vec::new(),
        }
    }

    #[test]
    fn a_cve_joins_what_names_it_directly_or_through_others() {
        let all = [
            advisory("GHSA-1", &["CVE-1"]),
            advisory("PYSEC-1", &["GHSA-1"]),
            advisory("DSA-1", &["CVE-1", "CVE-2"]),
            advisory("RUSTSEC-9", &["GHSA-9"]),
            advisory("GHSA-9", &[]),
            advisory("GO-7", &["GHSA-8"]),
            advisory("X-1", &["GO-7", "RUSTSEC-9"]),
        ];
        let names = Names::of(all.iter());
        let groups = names.group(all.iter());
        let ids = |id: &str| groups[id].iter().map(|advisory| advisory.id.as_str()).collect::<Vec<_>>();
        assert_eq!(groups.keys().copied().collect::<Vec<_>>(), ["CVE-1", "CVE-2", "GHSA-8"]);
        assert_eq!(ids("CVE-1"), ["GHSA-1", "PYSEC-1", "DSA-1"]);
        assert_eq!(ids("GHSA-8"), ["RUSTSEC-9", "GHSA-9", "GO-7", "X-1"]);
    }
}

//! Groups advisories from all feeds by the vulnerability that they describe.
//!
//! Each CVE is one vulnerability, and an advisory that lists several CVEs belongs to each. An advisory
//! without a CVE belongs to the CVEs that other advisories list together with one of its IDs. If there are
//! none, advisories that share an ID form one vulnerability.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::advisory::Advisory;

/// Maps advisory IDs to the vulnerabilities that they refer to.
#[derive(Debug, Default)]
pub(crate) struct AliasIndex {
    /// The CVEs associated with each non-CVE ID.
    cves: HashMap<String, BTreeSet<String>>,
    /// Union-find links between IDs without a CVE. The root of a group is its alphabetically first ID.
    parents: HashMap<String, String>,
}

/// Returns an advisory's own ID, followed by its aliases.
pub(crate) fn all_ids(advisory: &Advisory) -> impl Iterator<Item = &str> {
    std::iter::once(&advisory.id).chain(&advisory.aliases).map(String::as_str)
}

pub(crate) fn is_cve(name: &str) -> bool {
    name.starts_with("CVE-")
}

impl AliasIndex {
    pub(crate) fn new<'a>(advisories: impl Iterator<Item = &'a Advisory> + Clone) -> Self {
        let mut index = Self::default();
        for advisory in advisories.clone() {
            let cves: Vec<&str> = all_ids(advisory).filter(|name| is_cve(name)).collect();
            for name in all_ids(advisory).filter(|name| !is_cve(name) && !cves.is_empty()) {
                index
                    .cves
                    .entry(name.to_owned())
                    .or_default()
                    .extend(cves.iter().map(|cve| (*cve).to_owned()));
            }
        }
        for advisory in advisories.filter(|advisory| !index.has_cve(advisory)).collect::<Vec<_>>() {
            let roots: BTreeSet<String> = all_ids(advisory).map(|name| index.root(name).to_owned()).collect();
            if let Some(first) = roots.first() {
                index.parents.extend(roots.iter().map(|root| (root.clone(), first.clone())));
            }
        }
        index
    }

    fn has_cve(&self, advisory: &Advisory) -> bool {
        all_ids(advisory).any(|name| is_cve(name) || self.cves.contains_key(name))
    }

    fn root<'a>(&'a self, mut name: &'a str) -> &'a str {
        while let Some(next) = self.parents.get(name).filter(|next| *next != name) {
            name = next;
        }
        name
    }

    /// Returns the primary IDs of the vulnerabilities that an advisory covers.
    pub(crate) fn vulnerability_ids<'a>(&'a self, advisory: &'a Advisory) -> BTreeSet<&'a str> {
        let direct_cves: BTreeSet<&str> = all_ids(advisory).filter(|name| is_cve(name)).collect();
        if !direct_cves.is_empty() {
            return direct_cves;
        }
        let linked_cves = all_ids(advisory).filter_map(|name| self.cves.get(name)).flatten();
        let linked_cves: BTreeSet<&str> = linked_cves.map(String::as_str).collect();
        if linked_cves.is_empty() { BTreeSet::from([self.root(&advisory.id)]) } else { linked_cves }
    }

    /// Groups advisories by the primary IDs of their vulnerabilities.
    pub(crate) fn group<'a>(
        &'a self,
        advisories: impl Iterator<Item = &'a Advisory>,
    ) -> BTreeMap<&'a str, Vec<&'a Advisory>> {
        let mut groups: BTreeMap<&str, Vec<&Advisory>> = BTreeMap::new();
        for advisory in advisories {
            for id in self.vulnerability_ids(advisory) {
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
            invalid_ranges: Vec::new(),
            published: String::new(),
            reference: None,
            affected: Vec::new(),
        }
    }

    #[test]
    fn groups_advisories_by_direct_and_indirect_aliases() {
        let advisories = [
            advisory("GHSA-1", &["CVE-1"]),
            advisory("PYSEC-1", &["GHSA-1"]),
            advisory("DSA-1", &["CVE-1", "CVE-2"]),
            advisory("RUSTSEC-9", &["GHSA-9"]),
            advisory("GHSA-9", &[]),
            advisory("GO-7", &["GHSA-8"]),
            advisory("X-1", &["GO-7", "RUSTSEC-9"]),
        ];
        let index = AliasIndex::new(advisories.iter());
        let groups = index.group(advisories.iter());
        let ids = |id: &str| groups[id].iter().map(|advisory| advisory.id.as_str()).collect::<Vec<_>>();
        assert_eq!(groups.keys().copied().collect::<Vec<_>>(), ["CVE-1", "CVE-2", "GHSA-8"]);
        assert_eq!(ids("CVE-1"), ["GHSA-1", "PYSEC-1", "DSA-1"]);
        assert_eq!(ids("GHSA-8"), ["RUSTSEC-9", "GHSA-9", "GO-7", "X-1"]);
    }
}

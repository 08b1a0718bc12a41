//! Groups advisories from all feeds by the vulnerability that they describe.
//!
//! Each CVE is one vulnerability, and an advisory that lists several CVEs belongs to each. An advisory
//! without a CVE belongs to the CVEs that other advisories list together with one of its IDs. If there are
//! none, advisories that share an ID form one vulnerability.

use std::collections::{BTreeSet, HashMap};

/// Maps advisory IDs to the vulnerabilities that they refer to. An advisory is given as its own ID, followed by
/// its aliases.
#[derive(Debug, Default)]
pub(crate) struct AliasIndex<'a> {
    /// The CVEs associated with each ID of an advisory that lists no CVE.
    cves: HashMap<&'a str, Vec<&'a str>>,
    /// Union-find links between IDs without a CVE. The root of a group is its alphabetically first ID that is not
    /// specific to a package.
    parents: HashMap<&'a str, &'a str>,
}

pub(crate) fn is_cve(name: &str) -> bool {
    name.starts_with("CVE-")
}

/// Whether an ID is from a vendor that issues an advisory for each package and vulnerability, as Chainguard and
/// `MinimOS` do. A vulnerability in Go has thousands of these, and each concerns only its own package.
pub(crate) fn is_package_specific(name: &str) -> bool {
    name.starts_with("CGA-") || name.starts_with("MINI-")
}

/// Whether `name` is another name for a vulnerability as a whole, given that an advisory lists both. A notice
/// that fixes several CVEs also lists the distribution's name for each, such as `UBUNTU-CVE-2024-6387`.
pub(crate) fn is_shared_alias(name: &str, vulnerability: &str) -> bool {
    let is_other_cve = is_cve(vulnerability) && name.contains("-CVE-") && !name.ends_with(vulnerability);
    name != vulnerability && !is_cve(name) && !is_package_specific(name) && !is_other_cve
}

impl<'a> AliasIndex<'a> {
    pub(crate) fn new(advisories: impl Iterator<Item = Vec<&'a str>> + Clone) -> Self {
        let lacks_cve = |ids: &Vec<&str>| !ids.iter().any(|name| is_cve(name));
        let without_cve: Vec<_> = advisories.clone().filter(lacks_cve).collect();
        let cves = without_cve.iter().flatten().map(|name| (*name, Vec::new())).collect();
        let mut index = Self { cves, parents: HashMap::new() };
        for ids in advisories.filter(|ids| !lacks_cve(ids)) {
            for name in &ids {
                if let Some(cves) = index.cves.get_mut(name) {
                    cves.extend(ids.iter().copied().filter(|name| is_cve(name)));
                }
            }
        }

        index.cves.retain(|_, cves| {
            cves.sort_unstable();
            cves.dedup();
            !cves.is_empty()
        });
        index.cves.shrink_to_fit();

        for ids in without_cve.iter().filter(|ids| !ids.iter().any(|name| index.cves.contains_key(name))) {
            let roots: Vec<_> = ids.iter().map(|name| root(&index.parents, name)).collect();
            if let Some(&first) = roots.iter().min_by_key(|root| (is_package_specific(root), **root)) {
                index
                    .parents
                    .extend(roots.into_iter().filter(|root| *root != first).map(|root| (root, first)));
            }
        }
        index
    }

    /// Returns the primary IDs of the vulnerabilities that an advisory covers.
    pub(crate) fn vulnerability_ids(&self, ids: &[&'a str]) -> BTreeSet<&'a str> {
        let direct_cves: BTreeSet<&str> = ids.iter().copied().filter(|name| is_cve(name)).collect();
        if !direct_cves.is_empty() {
            return direct_cves;
        }
        let linked_cves: BTreeSet<&str> =
            ids.iter().filter_map(|name| self.cves.get(name)).flatten().copied().collect();
        if linked_cves.is_empty() { BTreeSet::from([root(&self.parents, ids[0])]) } else { linked_cves }
    }
}

fn root<'a>(parents: &HashMap<&'a str, &'a str>, mut name: &'a str) -> &'a str {
    while let Some(next) = parents.get(name) {
        name = next;
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_advisories_by_direct_and_indirect_aliases() {
        let advisories: [(&[&str], &[&str]); 8] = [
            (&["GHSA-1", "CVE-1"], &["CVE-1"]),
            (&["PYSEC-1", "GHSA-1"], &["CVE-1"]),
            (&["DSA-1", "CVE-1", "CVE-2"], &["CVE-1", "CVE-2"]),
            (&["RUSTSEC-9", "GHSA-9"], &["GHSA-8"]),
            (&["GHSA-9"], &["GHSA-8"]),
            (&["GO-7", "GHSA-8"], &["GHSA-8"]),
            (&["X-1", "GO-7", "RUSTSEC-9"], &["GHSA-8"]),
            (&["CGA-1", "GHSA-9"], &["GHSA-8"]),
        ];
        let index = AliasIndex::new(advisories.iter().map(|(ids, _)| ids.to_vec()));
        for (ids, expected) in advisories {
            assert_eq!(Vec::from_iter(index.vulnerability_ids(ids)), expected, "{ids:?}");
        }
    }
}

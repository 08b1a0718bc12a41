//! Holds packages against the database.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, SystemTime};

use advisories::{Database, NotAffectedReason, VulnerabilityMatch};
use image_records::{Coverage, CoveredSet, DataState, Package, UnreadableFile, Vulnerability};
use records::{Finding, PackageType, Severity, Status};
use sbom::Bom;

/// What packages are judged by.
pub(crate) struct Scan<'a> {
    pub(crate) database: &'a Database,
    /// The layers of the base image; `None` if nobody said which it is.
    pub(crate) base: Option<&'a BTreeSet<String>>,
    pub(crate) now: SystemTime,
    pub(crate) max_age: Duration,
}

impl Scan<'_> {
    /// One finding for each vulnerability of each package, the worst first.
    pub(crate) fn findings(&self, bom: &Bom) -> Result<Vec<Vulnerability>, advisories::Error> {
        // The same package may be in several places.
        let mut places: BTreeMap<&str, Vec<&Package>> = BTreeMap::new();
        for package in &bom.packages {
            places.entry(&package.purl).or_default().push(package);
        }
        let mut systems: HashMap<&str, &Package> = HashMap::new();
        for package in bom.packages.iter().filter(|package| package.kind.is_distro()) {
            systems.entry(&package.name).or_insert(package);
        }
        let mut findings = Vec::new();
        for packages in places.values() {
            let hits = self.database.find_vulnerabilities(packages[0])?;
            let owner = if hits.is_empty() { None } else { owner(&systems, packages) };
            let harmless =
                owner.map(|owner| self.database.find_not_affected(owner)).transpose()?.unwrap_or_default();
            for hit in hits {
                let mut found = self.finding(&bom.list.target, packages, hit);
                if let Some((owner, why)) = owner.zip(harmless.get(&found.finding.check)) {
                    let why = match why {
                        NotAffectedReason::Fixed => "fixed in",
                        NotAffectedReason::NeverAffected => "never affected",
                    };
                    found.finding.status = Status::NotApplicable;
                    found.waived =
                        Some(format!("{why} {} {}, which it is part of", owner.name, owner.version));
                }
                findings.push(found);
            }
        }
        findings.sort_by(|a, b| {
            let bad = |found: &Vulnerability| {
                (found.exploited == Some(true), found.finding.severity, found.epss_ppm)
            };
            let name = |found: &Vulnerability| (found.package.purl.clone(), found.finding.check.clone());
            bad(b).cmp(&bad(a)).then_with(|| name(a).cmp(&name(b)))
        });
        Ok(findings)
    }

    fn finding(&self, target: &str, packages: &[&Package], hit: VulnerabilityMatch) -> Vulnerability {
        let package = packages[0];
        let name = &package.name;
        let want = hit.fixed;
        let update = want.as_ref().map(|fixed| format!("update {name} to {fixed}"));
        Vulnerability {
            finding: Finding {
                tool: "img-scan".to_owned(),
                target: target.to_owned(),
                check: hit.id,
                status: if hit.is_version_comparable { Status::Fail } else { Status::Unknown },
                severity: hit.severity,
                file: Some(package.location.clone()).filter(|file| !file.is_empty()),
                line: None,
                current: Some(package.version.clone()),
                fix: update.or_else(|| hit.is_malware.then(|| format!("remove {name}"))),
                want,
                why: hit.summary.unwrap_or_else(|| "no feed describes it".to_owned()),
                reference: hit.reference,
            },
            aliases: hit.aliases,
            package: package.clone(),
            locations: packages.iter().map(|package| package.location.clone()).collect(),
            cvss: hit.cvss,
            epss_ppm: hit.epss_ppm,
            exploited: hit.exploited,
            published: hit.published,
            fixed_since: hit.fixed_since,
            in_base: self.base.map(|base| {
                packages
                    .iter()
                    .all(|package| package.layer.as_ref().is_some_and(|layer| base.contains(&layer.diff_id)))
            }),
            waived: None,
            matched: hit.matched,
            malware: hit.is_malware,
        }
    }

    /// Packages of distributions whose source a list does not name, where data speaks of sources and
    /// knows no such name: nothing could ever be found of them.
    pub(crate) fn sourceless(&self, bom: &Bom) -> Result<Vec<UnreadableFile>, advisories::Error> {
        let mut unread = Vec::new();
        for package in bom.packages.iter().filter(|package| package.source_name.is_none()) {
            let distro = package.distro.as_deref().unwrap_or_default();
            // Other feeds for RPM name the packages themselves.
            let by_source = ["sle", "sl-", "opensuse", "mageia"].iter().any(|name| distro.starts_with(name));
            let by_source = matches!(package.kind, PackageType::Deb | PackageType::Apk)
                || package.kind == PackageType::Rpm && by_source;
            let (data, _) = self.database.data_state(package.kind, Some(distro), self.now, self.max_age);
            if by_source && data != DataState::None && !self.database.has_entries_for(package)? {
                let location = format!("{} {}", package.name, package.version);
                unread.push(UnreadableFile {
                    location,
                    why: "the list does not name its source package".to_owned(),
                });
            }
        }
        Ok(unread)
    }

    /// What could be judged at all.
    pub(crate) fn coverage(&self, bom: &Bom, findings: u64, allow_gaps: bool) -> Coverage {
        let mut counts: BTreeMap<(PackageType, Option<&str>), u64> = BTreeMap::new();
        for package in &bom.packages {
            let distro = package.distro.as_deref().filter(|_| package.kind.is_distro());
            *counts.entry((package.kind, distro)).or_default() += 1;
        }
        let sets: Vec<_> = counts
            .into_iter()
            .map(|((kind, distro), packages)| {
                let (data, from) = self.database.data_state(kind, distro, self.now, self.max_age);
                CoveredSet { kind, distro: distro.map(str::to_owned), packages, data, data_from: from }
            })
            .collect();
        let any = |data: DataState| sets.iter().any(|set| set.data == data);
        let error = if allow_gaps {
            None
        } else if !bom.list.unread.is_empty() {
            Some("unreadable")
        } else if sets.is_empty() || any(DataState::None) {
            // Where no package has a name, nobody knows what is in the programs.
            Some("no_data")
        } else if any(DataState::Stale) {
            Some("stale_data")
        } else {
            None
        };
        Coverage {
            target: bom.list.target.clone(),
            digest: bom.list.digest.clone(),
            sets,
            unread: bom.list.unread.iter().chain(&bom.list.harmless).cloned().collect(),
            findings,
            error: error.map(str::to_owned),
        }
    }
}

/// The distribution's package that a package of a language is part of, wherever it is.
fn owner<'a>(systems: &HashMap<&str, &'a Package>, packages: &[&Package]) -> Option<&'a Package> {
    let name = packages[0].owner.as_ref()?;
    let owner = *systems.get(name.as_str())?;
    packages.iter().all(|part| part.owner.as_ref() == Some(name)).then_some(owner)
}

/// A set of packages in words: `deb packages of debian-12`.
pub(crate) fn named(set: &CoveredSet) -> String {
    match &set.distro {
        Some(distro) => format!("{} packages of {distro}", set.kind.as_str()),
        None => format!("{} packages", set.kind.as_str()),
    }
}

/// A severity as reports write it.
pub(crate) fn capital(severity: Severity) -> &'static str {
    match severity {
        Severity::Unknown => "Unknown",
        Severity::Info => "Info",
        Severity::Low => "Low",
        Severity::Medium => "Medium",
        Severity::High => "High",
        Severity::Critical => "Critical",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use advisories::feed::{EntryContent, parse_osv_json};

    const ENTRIES: [&str; 3] = [
        r#"{"id":"DEBIAN-CVE-2023-43804","upstream":["CVE-2023-43804"],"affected":[{"package":{"ecosystem":"Debian:12","name":"python-urllib3"},
            "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.26.12-1+deb12u1"}]}]}]}"#,
        r#"{"id":"PYSEC-2023-192","aliases":["CVE-2023-43804"],"affected":[{"package":{"ecosystem":"PyPI","name":"urllib3"},
            "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.26.17"}]}]}]}"#,
        r#"{"id":"PYSEC-2023-212","aliases":["CVE-2023-45803"],"affected":[{"package":{"ecosystem":"PyPI","name":"urllib3"},
            "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.26.18"}]}]}]}"#,
    ];

    /// What becomes of urllib3 1.26.12 that came with this version of Debian's package,
    /// and is at a second place with this owner.
    fn judged(version: &str, second: Option<&str>) -> Vec<(String, Status, Option<String>)> {
        let mut builder = advisories::Builder::default();
        let feed = image_records::VulnerabilityFeed {
            name: "osv".into(),
            date: None,
            sha256: String::new(),
            records: 0,
        };
        builder.start_feed(feed, false);
        for entry in ENTRIES {
            let EntryContent::Advisory(advisory) = parse_osv_json(entry.as_bytes()).unwrap().content else {
                panic!("it is left out")
            };
            builder.add(*advisory).unwrap();
        }
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("v.db");
        std::fs::write(&path, builder.build().bytes).unwrap();

        let mut debian = Package::new(PackageType::Deb, "python3-urllib3", version, "var/lib/dpkg/status");
        debian.purl = format!("pkg:deb/debian/python3-urllib3@{version}");
        debian.source_name = Some("python-urllib3".into());
        debian.distro = Some("debian-12".into());
        let mut python = Package::new(PackageType::Pypi, "urllib3", "1.26.12", "usr/lib/python3/METADATA");
        python.purl = "pkg:pypi/urllib3@1.26.12".into();
        python.owner = Some("python3-urllib3".into());
        let again = Package { owner: second.map(str::to_owned), ..python.clone() };
        let bom = Bom { packages: vec![debian, python, again], ..Bom::default() };
        let database = Database::open(&path).unwrap();
        let scan =
            Scan { database: &database, base: None, now: SystemTime::UNIX_EPOCH, max_age: Duration::MAX };
        let found = scan.findings(&bom).unwrap().into_iter();
        found.map(|found| (found.finding.check, found.finding.status, found.waived)).collect()
    }

    #[test]
    fn what_the_distribution_has_mended_in_its_own_package_does_no_harm() {
        let mended = judged("1.26.12-1+deb12u1", Some("python3-urllib3"));
        let why = "fixed in python3-urllib3 1.26.12-1+deb12u1, which it is part of";
        let fails = |check: &str| (check.to_owned(), Status::Fail, None);
        assert_eq!(
            mended,
            [
                ("CVE-2023-43804".to_owned(), Status::NotApplicable, Some(why.to_owned())),
                // Debian has said nothing of it.
                fails("CVE-2023-45803"),
            ]
        );
        let own = [fails("CVE-2023-43804"), fails("CVE-2023-45803")];
        assert_eq!(judged("1.26.12-1+deb12u1", None), own, "the second one is not Debian's");
        let old = judged("1.26.12-1", Some("python3-urllib3"));
        assert!(old.len() == 3 && old.iter().all(|(_, status, _)| *status == Status::Fail), "{old:?}");
    }
}

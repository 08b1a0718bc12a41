//! Matches packages against the vulnerability database.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, SystemTime};

use advisories::{Database, VulnerabilityMatch};
use delivery_records::{
    Confidence, Coverage, CoveredSet, DataState, Package, PackageType, UnreadableFile, Vulnerability,
};
use records::{Finding, Severity, Status};
use sbom::Bom;

use crate::distro_verdict::DistroVerdict;
use crate::upstream::{InstalledProjects, database_identity, optional_feed};

/// The database and settings of a scan.
pub(crate) struct Scanner<'a> {
    pub(crate) database: &'a Database,
    /// Diff IDs of the base image's layers. `None` without `--base`.
    pub(crate) base_layers: Option<&'a BTreeSet<String>>,
    pub(crate) now: SystemTime,
    pub(crate) max_age: Duration,
}

impl Scanner<'_> {
    /// Returns one finding per vulnerability and package, the most severe first.
    pub(crate) fn findings(&self, bom: &Bom) -> Result<Vec<Vulnerability>, advisories::Error> {
        // The same package may be installed in several locations.
        let mut by_purl: BTreeMap<&str, Vec<&Package>> = BTreeMap::new();
        for package in &bom.packages {
            by_purl.entry(&package.purl).or_default().push(package);
        }

        let mut distro_packages: HashMap<&str, &Package> = HashMap::new();
        for package in bom.packages.iter().filter(|package| package.kind.is_distro()) {
            distro_packages.entry(&package.name).or_insert(package);
        }

        let mut findings = Vec::new();
        let projects = InstalledProjects::new(&bom.packages);
        for packages in by_purl.values() {
            let identity = database_identity(packages[0]);
            let Some(identity) = identity.filter(|identity| !projects.has_content_of(packages[0], identity))
            else {
                continue;
            };
            let vuln_matches = if self.is_unconfirmed_guess(packages[0])? {
                self.database.find_vulnerabilities(&without_group(&identity))?
            } else {
                self.database.find_vulnerabilities(&identity)?
            };
            let owner =
                if vuln_matches.is_empty() { None } else { owning_package(&distro_packages, packages) };
            let verdict = owner.map(|owner| DistroVerdict::read(self.database, owner)).transpose()?;

            for hit in vuln_matches {
                let mut vuln = self.finding(&bom.list.target, packages, hit);
                if let Some(verdict) = &verdict {
                    verdict.apply(&mut vuln);
                }
                findings.push(vuln);
            }
        }

        findings.sort_by(|a, b| {
            let priority =
                |vuln: &Vulnerability| (vuln.exploited == Some(true), vuln.finding.severity, vuln.epss_ppm);
            let name = |vuln: &Vulnerability| (vuln.package.purl.clone(), vuln.finding.check.clone());
            priority(b).cmp(&priority(a)).then_with(|| name(a).cmp(&name(b)))
        });
        Ok(findings)
    }

    fn finding(&self, target: &str, packages: &[&Package], hit: VulnerabilityMatch) -> Vulnerability {
        let package = packages[0];
        let name = &package.name;
        let fixed_version = hit.fixed;
        let update_advice = fixed_version.as_ref().map(|fixed| format!("update {name} to {fixed}"));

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
                fix: update_advice
                    .or_else(|| if hit.is_malware { Some(format!("remove {name}")) } else { None }),
                want: fixed_version,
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
            in_base: self.base_layers.map(|base| {
                packages
                    .iter()
                    .all(|package| package.layer.as_ref().is_some_and(|layer| base.contains(&layer.diff_id)))
            }),
            waived: None,
            matched: hit.matched,
            malware: hit.is_malware,
        }
    }

    /// Returns the distribution packages that can never match: the SBOM omits their source package, the feed
    /// is keyed by source package, and the database does not know their own name.
    pub(crate) fn packages_without_source(
        &self,
        bom: &Bom,
    ) -> Result<Vec<UnreadableFile>, advisories::Error> {
        let mut unmatchable_packages = Vec::new();
        for package in bom.packages.iter().filter(|package| package.source_name.is_none()) {
            let distro = package.distro.as_deref().unwrap_or_default();
            // Other RPM feeds are keyed by binary package.
            let has_rpm_feed_by_source =
                ["sle", "sl-", "opensuse", "mageia", "azurelinux", "mariner", "openeuler"]
                    .iter()
                    .any(|name| distro.starts_with(name));
            let is_keyed_by_source = matches!(package.kind, PackageType::Deb | PackageType::Apk)
                || package.kind == PackageType::Rpm && has_rpm_feed_by_source;

            let (data_state, _) =
                self.database.data_state(package.kind, Some(distro), self.now, self.max_age);
            if is_keyed_by_source
                && data_state != DataState::None
                && !self.database.has_entries_for(package)?
                && self.database.find_sources(package)?.is_none()
            {
                let location = format!("{} {}", package.name, package.version);
                unmatchable_packages.push(UnreadableFile {
                    location,
                    why: "the list does not name its source package".to_owned(),
                });
            }
        }

        Ok(unmatchable_packages)
    }

    /// Returns the type of the advisories that a package is matched against. It is `None` if no feed knows the
    /// package, or if the database lacks its optional feed.
    fn advisory_type(&self, package: &Package) -> Option<PackageType> {
        let kind = database_identity(package)?.kind;
        let has_data = || self.database.data_state(kind, None, self.now, self.max_age).0 != DataState::None;
        if optional_feed(package).is_none() || has_data() { Some(kind) } else { None }
    }

    /// Names the packages that no feed covers, by directory.
    pub(crate) fn packages_without_feed(&self, bom: &Bom) -> Vec<UnreadableFile> {
        let mut names_by_dir: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for package in bom.packages.iter().filter(|package| self.advisory_type(package).is_none()) {
            let dir = package.location.rsplit_once('/').map_or(package.kind.as_str(), |(dir, _)| dir);
            names_by_dir.entry((dir, optional_feed(package))).or_default().push(&package.name);
        }

        let to_note = |((dir, feed), names): ((&str, Option<&str>), Vec<&str>)| {
            let cause = feed.map_or("no feed covers them".to_owned(), |feed| {
                format!("the database lacks the feed {feed} (vulndb-build --fetch {feed})")
            });
            UnreadableFile {
                location: dir.to_owned(),
                why: format!("not checked, because {cause}: {}", names.join(", ")),
            }
        };
        names_by_dir.into_iter().map(to_note).collect()
    }

    /// Summarizes which packages could be checked against current data.
    pub(crate) fn coverage(
        &self,
        bom: &Bom,
        findings: u64,
        allow_gaps: bool,
    ) -> Result<Coverage, advisories::Error> {
        let mut guessed = Vec::new();
        let mut groups: BTreeMap<_, (u64, BTreeSet<PackageType>)> = BTreeMap::new();
        for package in &bom.packages {
            let Some(advisory_type) = self.advisory_type(package) else { continue };
            let distro = if package.kind.is_distro() { package.distro.as_deref() } else { None };
            let (count, advisory_types) = groups.entry((package.kind, distro)).or_default();
            if self.is_unconfirmed_guess(package)?
                && !self.database.has_entries_for(&without_group(package))?
            {
                guessed.push(package.location.clone());
            } else {
                *count += 1;
            }
            advisory_types.insert(advisory_type);
        }

        let sets: Vec<_> = groups
            .into_iter()
            .filter_map(|((kind, distro), (packages, advisory_types))| {
                let states = advisory_types
                    .into_iter()
                    .map(|kind| self.database.data_state(kind, distro, self.now, self.max_age));
                let (data, data_from) = states.max()?;
                Some(CoveredSet { kind, distro: distro.map(str::to_owned), packages, data, data_from })
            })
            .collect();

        let has_state = |data_state: DataState| sets.iter().any(|set| set.data == data_state);
        let error = if allow_gaps {
            None
        } else if !bom.list.unread.is_empty() {
            Some("unreadable")
        } else if sets.is_empty() || has_state(DataState::None) {
            // If no package was found, the contents of the image's programs are unknown.
            Some("no_data")
        } else if has_state(DataState::Stale) {
            Some("stale_data")
        } else {
            None
        };

        Ok(Coverage {
            guessed,
            exploited_data: Some(self.database.exploited_list_state(self.now, self.max_age)),
            target: bom.list.target.clone(),
            digest: bom.list.digest.clone(),
            sets,
            unread: bom.list.unread.iter().chain(&bom.list.harmless).cloned().collect(),
            findings,
            error: error.map(str::to_owned),
        })
    }

    /// Whether a Java archive may have no findings only because its coordinates are wrong.
    fn is_unconfirmed_guess(&self, package: &Package) -> Result<bool, advisories::Error> {
        let is_guess = package.kind == PackageType::Maven
            && package.confidence == Confidence::Low
            && package.owner.is_none()
            && !package.location.ends_with(".lockfile");
        let has_data =
            || self.database.data_state(package.kind, None, self.now, self.max_age).0 != DataState::None;
        Ok(is_guess && has_data() && !self.database.has_entries_for(package)?)
    }
}

/// Returns a Java archive as the database finds it if its group is unknown.
fn without_group(package: &Package) -> Package {
    Package { name: advisories::name_without_group(&package.name), ..package.clone() }
}

/// Returns the distribution package that owns a language package at all of its locations.
fn owning_package<'a>(
    distro_packages: &HashMap<&str, &'a Package>,
    packages: &[&Package],
) -> Option<&'a Package> {
    let name = packages[0].owner.as_ref()?;
    let owner = *distro_packages.get(name.as_str())?;
    if !packages.iter().all(|package| package.owner.as_ref() == Some(name)) {
        return None;
    }
    Some(owner)
}

/// Describes a package set, such as `deb packages of debian-12`.
pub(crate) fn describe_set(set: &CoveredSet) -> String {
    match &set.distro {
        Some(distro) => format!("{} packages of {distro}", set.kind.as_str()),
        None => format!("{} packages", set.kind.as_str()),
    }
}

/// Returns the capitalized name of a severity, as reports use it.
pub(crate) fn severity_label(severity: Severity) -> &'static str {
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

    const OSV_ENTRIES: [&str; 3] = [
        r#"{"id":"DEBIAN-CVE-2023-43804","upstream":["CVE-2023-43804"],"affected":[{"package":{"ecosystem":"Debian:12","name":"python-urllib3"},
            "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.26.12-1+deb12u1"}]}]}]}"#,
        r#"{"id":"PYSEC-2023-192","aliases":["CVE-2023-43804"],"affected":[{"package":{"ecosystem":"PyPI","name":"urllib3"},
            "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.26.17"}]}]}]}"#,
        r#"{"id":"PYSEC-2023-212","aliases":["CVE-2023-45803"],"affected":[{"package":{"ecosystem":"PyPI","name":"urllib3"},
            "ranges":[{"type":"ECOSYSTEM","events":[{"introduced":"0"},{"fixed":"1.26.18"}]}]}]}"#,
    ];

    /// Scans urllib3 1.26.12, installed by this version of Debian's package and again at a second location
    /// that `second_owner` owns.
    fn scan_urllib3(version: &str, second_owner: Option<&str>) -> Vec<(String, Status, Option<String>)> {
        let mut builder = advisories::Builder::default();
        let feed = delivery_records::VulnerabilityFeed {
            name: "osv".into(),
            date: None,
            sha256: String::new(),
            records: 0,
        };
        builder.start_feed(feed, false);

        for entry in OSV_ENTRIES {
            let EntryContent::Advisory(advisory) = parse_osv_json(entry.as_bytes()).unwrap().content else {
                panic!("the entry was skipped")
            };
            builder.add(*advisory).unwrap();
        }

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v.db");
        std::fs::write(&path, builder.build().bytes).unwrap();

        let mut debian = Package::new(PackageType::Deb, "python3-urllib3", version, "var/lib/dpkg/status");
        debian.purl = format!("pkg:deb/debian/python3-urllib3@{version}");
        debian.source_name = Some("python-urllib3".into());
        debian.distro = Some("debian-12".into());

        let mut python = Package::new(PackageType::Pypi, "urllib3", "1.26.12", "usr/lib/python3/METADATA");
        python.purl = "pkg:pypi/urllib3@1.26.12".into();
        python.owner = Some("python3-urllib3".into());

        let second_copy = Package { owner: second_owner.map(str::to_owned), ..python.clone() };
        let bom = Bom { packages: vec![debian, python, second_copy], ..Bom::default() };
        let database = Database::open(&path).unwrap();
        let scanner = Scanner {
            database: &database,
            base_layers: None,
            now: SystemTime::UNIX_EPOCH,
            max_age: Duration::MAX,
        };
        let findings = scanner.findings(&bom).unwrap().into_iter();
        findings
            .map(|vuln| (vuln.finding.check, vuln.finding.status, vuln.waived.or(vuln.finding.want)))
            .collect()
    }

    #[test]
    fn the_verdict_of_the_owning_distribution_holds() {
        let waived =
            |check: &str, reason: &str| (check.to_owned(), Status::NotApplicable, Some(reason.to_owned()));
        let fails =
            |check: &str, fixed: Option<&str>| (check.to_owned(), Status::Fail, fixed.map(str::to_owned));

        // Debian has no entry for the second CVE, and so no fix.
        assert_eq!(
            scan_urllib3("1.26.12-1+deb12u1", Some("python3-urllib3")),
            [
                waived("CVE-2023-43804", "fixed in python3-urllib3 1.26.12-1+deb12u1, which it is part of"),
                fails("CVE-2023-45803", None),
            ]
        );
        assert_eq!(
            scan_urllib3("1.26.12-1", Some("python3-urllib3")),
            [
                fails("CVE-2023-43804", Some("1.26.12-1+deb12u1")),
                waived("CVE-2023-43804", "reported for python3-urllib3 1.26.12-1, which it is part of"),
                fails("CVE-2023-45803", None),
            ]
        );

        assert_eq!(
            scan_urllib3("1.26.12-1+deb12u1", None),
            [fails("CVE-2023-43804", Some("1.26.17")), fails("CVE-2023-45803", Some("1.26.18"))],
            "Debian does not own the second copy"
        );
    }
}

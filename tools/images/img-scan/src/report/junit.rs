//! `JUnit` XML for the `junit` step of Jenkins: one suite per package set, one failed test per vulnerable
//! package, and one test for all other packages.

use std::collections::BTreeMap;

use ci_reports::junit::{Cause, Outcome, TestCase};
use delivery_records::{CoveredSet, DataState, Vulnerability};
use records::Status;

use super::{ScanResult, title};
use crate::scan::describe_set;

pub(super) fn report(scan: &ScanResult) -> String {
    let suites: Vec<_> = scan.coverage.sets.iter().map(|set| suite(scan, set)).collect();
    ci_reports::junit::write_suites(Some(&scan.coverage.target), &suites)
}

fn suite(scan: &ScanResult, set: &CoveredSet) -> (String, Vec<TestCase>) {
    let mut vulns_by_purl: BTreeMap<&str, Vec<&Vulnerability>> = BTreeMap::new();
    for vuln in scan.findings {
        let distro = if set.kind.is_distro() { vuln.package.distro.as_ref() } else { None };
        let is_in_set = vuln.package.kind == set.kind && distro == set.distro.as_ref();
        if is_in_set && vuln.finding.status != Status::NotApplicable {
            vulns_by_purl.entry(&vuln.package.purl).or_default().push(vuln);
        }
    }

    let suite = describe_set(set);
    // `set.packages` counts a package once per location.
    let location_count: usize = vulns_by_purl.values().map(|vulns| vulns[0].locations.len()).sum();
    let other_count = set.packages.saturating_sub(location_count as u64);
    let mut tests = Vec::new();
    for (purl, vulns) in &vulns_by_purl {
        let ids: Vec<_> = vulns.iter().map(|vuln| vuln.finding.check.as_str()).collect();
        let failure_text: String = vulns
            .iter()
            .map(|vuln| {
                let fix = vuln.finding.fix.as_deref().unwrap_or("no fixed version yet");
                format!("{}: {fix}\n", title(vuln))
            })
            .collect();
        let cause = Cause::new("vulnerability", ids.join(", "), failure_text);
        tests.push(TestCase::new(&suite, *purl, Outcome::Failed(cause)));
    }

    if other_count > 0 {
        let outcome = match set.data {
            DataState::Ok => Outcome::Passed(String::new()),
            _ => Outcome::Error(Cause::new("coverage", "no current data", "")),
        };
        tests.push(TestCase::new(&suite, format!("{other_count} others"), outcome));
    }
    (suite, tests)
}

#[cfg(test)]
mod tests {
    use delivery_records::{Coverage, PackageType};

    use super::*;

    #[test]
    fn vulnerable_package_is_not_counted_among_the_others() {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let mut vuln: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        vuln.locations.push("var/lib/dpkg/status.d/libssl3".to_owned());

        let package_set = |distro: Option<&str>, packages| CoveredSet {
            kind: PackageType::Deb,
            distro: distro.map(str::to_owned),
            packages,
            data: DataState::Ok,
            data_from: None,
        };
        let coverage = Coverage {
            target: "app".to_owned(),
            sets: vec![package_set(None, 1), package_set(Some("debian-12"), 2)],
            findings: 1,
            ..Coverage::default()
        };

        let bom = sbom::Bom::default();
        let now = std::time::SystemTime::UNIX_EPOCH;
        let report = report(&ScanResult { bom: &bom, findings: &[vuln], coverage: &coverage, now });

        for suite in [
            r#"<testsuite name="deb packages" tests="1" failures="0" errors="0" skipped="0">"#,
            r#"<testsuite name="deb packages of debian-12" tests="1" failures="1" errors="0" skipped="0">"#,
        ] {
            assert!(report.contains(suite), "{report}");
        }
    }
}

//! JUnit's XML, as Jenkins' junit step reads it: a suite for each set of
//! packages, a test for each package with a fault, a test for the rest.

use std::collections::BTreeMap;

use image_records::{CoveredSet, DataState, Vulnerability};
use records::Status;

use super::{Scanned, title};
use crate::scan::named;

pub(super) fn report(scan: &Scanned) -> String {
    let suites: String = scan.coverage.sets.iter().map(|set| suite(scan, set)).collect();
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"{}\">\n{suites}</testsuites>\n",
        escape(&scan.coverage.target)
    )
}

fn suite(scan: &Scanned, set: &CoveredSet) -> String {
    let mut faulty: BTreeMap<&str, Vec<&Vulnerability>> = BTreeMap::new();
    for found in scan.findings {
        let distro = found.package.distro.as_ref().filter(|_| set.kind.is_distro());
        let ours = found.package.kind == set.kind && distro == set.distro.as_ref();
        if ours && found.finding.status != Status::NotApplicable {
            faulty.entry(&found.package.purl).or_default().push(found);
        }
    }
    let suite = escape(&named(set));
    // A package is counted at each of its places.
    let places: usize = faulty.values().map(|found| found[0].locations.len()).sum();
    let rest = set.packages.saturating_sub(places as u64);
    let blind = set.data != DataState::Ok;
    let mut tests = String::new();
    for (purl, found) in &faulty {
        let ids: Vec<_> = found.iter().map(|found| found.finding.check.as_str()).collect();
        let text: String = found
            .iter()
            .map(|found| {
                let fix = found.finding.fix.as_deref().unwrap_or("no fixed version yet");
                format!("{}: {fix}\n", title(found))
            })
            .collect();
        tests += &format!(
            "    <testcase classname=\"{suite}\" name=\"{}\"><failure message=\"{}\">{}</failure></testcase>\n",
            escape(purl),
            escape(&ids.join(", ")),
            escape(&text)
        );
    }
    if rest > 0 {
        let outcome = if blind { "<error message=\"no current data\"/>" } else { "" };
        tests +=
            &format!("    <testcase classname=\"{suite}\" name=\"{rest} others\">{outcome}</testcase>\n");
    }
    format!(
        "  <testsuite name=\"{suite}\" tests=\"{}\" failures=\"{}\" errors=\"{}\">\n{tests}  </testsuite>\n",
        faulty.len() + usize::from(rest > 0),
        faulty.len(),
        u8::from(blind && rest > 0)
    )
}

/// Text for elements and attributes; what XML 1.0 cannot hold becomes a question mark (section 2.2).
fn escape(text: &str) -> String {
    text.chars()
        .map(|character| match character {
            '&' => "&amp;".to_owned(),
            '<' => "&lt;".to_owned(),
            '>' => "&gt;".to_owned(),
            '"' => "&quot;".to_owned(),
            '\t' | '\n' => character.to_string(),
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => "?".to_owned(),
            _ => character.to_string(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use image_records::Coverage;
    use records::PackageType;

    use super::*;

    #[test]
    fn a_package_with_a_fault_is_no_other_in_any_suite() {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let mut found: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        found.locations.push("var/lib/dpkg/status.d/libssl3".to_owned());
        let set = |distro: Option<&str>, packages| CoveredSet {
            kind: PackageType::Deb,
            distro: distro.map(str::to_owned),
            packages,
            data: DataState::Ok,
            data_from: None,
        };
        let coverage = Coverage {
            target: "app".to_owned(),
            digest: None,
            sets: vec![set(None, 1), set(Some("debian-12"), 2)],
            unread: Vec::new(),
            findings: 1,
            error: None,
        };
        let bom = sbom::Bom::default();
        let now = std::time::SystemTime::UNIX_EPOCH;
        let report = report(&Scanned { bom: &bom, findings: &[found], coverage: &coverage, now });
        for suite in [
            r#"<testsuite name="deb packages" tests="1" failures="0" errors="0">"#,
            r#"<testsuite name="deb packages of debian-12" tests="1" failures="1" errors="0">"#,
        ] {
            assert!(report.contains(suite), "{report}");
        }
    }
}

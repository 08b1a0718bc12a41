//! SARIF 2.1.0 (OASIS), with the properties GitHub's code scanning reads.

use std::collections::BTreeMap;

use image_records::{DataState, Vulnerability};
use quoting::percent_encode;
use records::{Severity, Status};
use serde_json::{Value, json};

use super::{Scanned, title};
use crate::scan::named;

pub(super) fn report(scan: &Scanned) -> Value {
    let mut rules: Vec<Value> = Vec::new();
    let mut known: BTreeMap<&str, usize> = BTreeMap::new();
    let mut results = Vec::new();
    for found in scan.findings {
        let index = *known.entry(&found.finding.check).or_insert_with(|| {
            rules.push(rule(found));
            rules.len() - 1
        });
        results.push(result(found, index, &scan.bom.list.target));
    }
    let blind = scan.coverage.sets.iter().filter(|set| set.data != DataState::Ok);
    let blind = blind.map(|set| format!("no current data for {}", named(set)));
    let unread = scan.coverage.unread.iter().map(|file| format!("{}: {}", file.location, file.why));
    let notifications: Vec<_> =
        blind.chain(unread).map(|text| json!({"level": "error", "message": {"text": text}})).collect();
    json!({
        "$schema": "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": {"driver": {"name": "img-scan", "version": env!("CARGO_PKG_VERSION"), "rules": rules}},
            "invocations": [{
                "executionSuccessful": scan.coverage.error.is_none(),
                "toolExecutionNotifications": notifications,
            }],
            "results": results,
            "columnKind": "unicodeCodePoints",
        }],
    })
}

fn rule(found: &Vulnerability) -> Value {
    let finding = &found.finding;
    let about = or(&finding.why, &finding.check);
    let mut rule = json!({
        "id": finding.check,
        "shortDescription": {"text": finding.check},
        "fullDescription": {"text": about},
        // GitHub's code scanning shows it with the alert, and takes no rule without.
        "help": {"text": about},
        "defaultConfiguration": {"level": level(finding.severity)},
        "properties": {"tags": ["security", "vulnerability"], "security-severity": score(finding.severity)},
    });
    if let Some(url) = &finding.reference {
        rule["helpUri"] = json!(url);
        rule["help"]["text"] = json!(format!("{about}\n{url}"));
    }
    rule
}

/// What a list of packages does not tell the place of is in the image: code scanning takes no result
/// without a place.
fn result(found: &Vulnerability, index: usize, target: &str) -> Value {
    let finding = &found.finding;
    let fix = finding.fix.as_deref().unwrap_or("no fixed version yet");
    let locations: Vec<_> = found
        .locations
        .iter()
        .map(|file| {
            let file = or(file, or(target, &found.package.name));
            let place =
                json!({"artifactLocation": {"uri": percent_encode(file, "/+@")}, "region": {"startLine": 1}});
            json!({"physicalLocation": place, "message": {"text": file}})
        })
        .collect();
    let mut result = json!({
        "ruleId": finding.check,
        "ruleIndex": index,
        "level": level(finding.severity),
        "message": {"text": format!("{}: {fix}", title(found))},
        "locations": locations,
        "partialFingerprints": {"package/v1": format!("{} {}", finding.check, found.package.purl)},
    });
    if finding.status == Status::NotApplicable {
        let why = found.waived.as_deref().unwrap_or_default();
        result["suppressions"] = json!([{"kind": "external", "justification": why}]);
    }
    result
}

fn or<'a>(text: &'a str, other: &'a str) -> &'a str {
    if text.is_empty() { other } else { text }
}

fn level(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical | Severity::High => "error",
        Severity::Medium | Severity::Unknown => "warning",
        Severity::Low | Severity::Info => "note",
    }
}

/// The least score of a severity: code scanning makes the severity of it again.
fn score(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "9.0",
        Severity::High => "7.0",
        Severity::Medium | Severity::Unknown => "4.0",
        Severity::Low => "0.1",
        Severity::Info => "0.0",
    }
}

#[cfg(test)]
mod tests {
    use image_records::{Coverage, UnreadableFile};

    use super::*;

    #[test]
    fn code_scanning_finds_help_with_every_rule() {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let mut found: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        found.finding.why = "A broken file ends the reader".to_owned();
        found.finding.reference = Some("https://example.com/1".to_owned());
        assert_eq!(rule(&found)["help"]["text"], "A broken file ends the reader\nhttps://example.com/1");
        found.finding.reference = None;
        assert_eq!(rule(&found)["help"]["text"], "A broken file ends the reader");
    }

    #[test]
    fn a_result_has_a_place_even_if_the_list_names_none() {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let mut found: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        found.locations = vec![String::new()];
        let place = |target| {
            let place =
                &result(&found, 0, target)["locations"][0]["physicalLocation"]["artifactLocation"]["uri"];
            place.as_str().unwrap().to_owned()
        };
        assert_eq!(place("till:2"), "till%3A2");
        assert_eq!(place(""), "libssl3");
    }

    #[test]
    fn a_report_that_is_not_whole_names_the_files_nobody_understood() {
        let coverage = Coverage {
            target: "app".to_owned(),
            digest: None,
            sets: Vec::new(),
            unread: vec![UnreadableFile { location: "app.jar".to_owned(), why: "no ZIP archive".to_owned() }],
            findings: 0,
            error: Some("unreadable".to_owned()),
        };
        let bom = sbom::Bom::default();
        let now = std::time::SystemTime::UNIX_EPOCH;
        let report = report(&Scanned { bom: &bom, findings: &[], coverage: &coverage, now });
        let told = &report["runs"][0]["invocations"][0]["toolExecutionNotifications"];
        assert_eq!(told[0]["message"]["text"], "app.jar: no ZIP archive");
    }
}

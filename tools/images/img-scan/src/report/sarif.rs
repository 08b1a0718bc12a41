//! SARIF 2.1.0 (OASIS), with the properties GitHub's code scanning reads.

use std::collections::BTreeMap;

use delivery_records::{DataState, Vulnerability};
use records::{Severity, Status};
use serde_json::{Value, json};
use values::quoting::percent_encode;

use super::{ScanResult, title};
use crate::scan::describe_set;

pub(super) fn report(scan: &ScanResult) -> Value {
    let mut rules: Vec<Value> = Vec::new();
    let mut rule_indexes: BTreeMap<&str, usize> = BTreeMap::new();
    let mut results = Vec::new();
    for vuln in scan.findings {
        let index = *rule_indexes.entry(&vuln.finding.check).or_insert_with(|| {
            rules.push(sarif_rule(vuln));
            rules.len() - 1
        });
        results.push(sarif_result(vuln, index, &scan.bom.list.target));
    }

    let without_data = scan.coverage.sets.iter().filter(|set| set.data != DataState::Ok);
    let without_data = without_data.map(|set| format!("no current data for {}", describe_set(set)));
    let unread_messages = scan.coverage.unread.iter().map(|file| format!("{}: {}", file.location, file.why));
    let notifications: Vec<_> = without_data
        .chain(unread_messages)
        .map(|text| json!({"level": "error", "message": {"text": text}}))
        .collect();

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

fn sarif_rule(vuln: &Vulnerability) -> Value {
    let finding = &vuln.finding;
    let description = non_empty_or(&finding.why, &finding.check);
    let mut rule = json!({
        "id": finding.check,
        "shortDescription": {"text": finding.check},
        "fullDescription": {"text": description},
        // GitHub code scanning requires `help` in every rule and shows it with the alert.
        "help": {"text": description},
        "defaultConfiguration": {"level": sarif_level(finding.severity)},
        "properties": {"tags": ["security", "vulnerability"], "security-severity": security_severity(finding.severity)},
    });

    if let Some(url) = &finding.reference {
        rule["helpUri"] = json!(url);
        rule["help"]["text"] = json!(format!("{description}\n{url}"));
    }
    rule
}

/// Builds a SARIF result. Code scanning requires a location, so a package without one gets the image's name.
fn sarif_result(vuln: &Vulnerability, rule_index: usize, target: &str) -> Value {
    let finding = &vuln.finding;
    let fix = finding.fix.as_deref().unwrap_or("no fixed version yet");
    let locations: Vec<_> = vuln
        .locations
        .iter()
        .map(|file| {
            let file = non_empty_or(file, non_empty_or(target, &vuln.package.name));
            let location =
                json!({"artifactLocation": {"uri": percent_encode(file, "/+@")}, "region": {"startLine": 1}});
            json!({"physicalLocation": location, "message": {"text": file}})
        })
        .collect();

    let mut result_object = json!({
        "ruleId": finding.check,
        "ruleIndex": rule_index,
        "level": sarif_level(finding.severity),
        "message": {"text": format!("{}: {fix}", title(vuln))},
        "locations": locations,
        "partialFingerprints": {"package/v1": format!("{} {}", finding.check, vuln.package.purl)},
    });

    if finding.status == Status::NotApplicable {
        let justification = vuln.waived.as_deref().unwrap_or_default();
        result_object["suppressions"] = json!([{"kind": "external", "justification": justification}]);
    }
    result_object
}

fn non_empty_or<'a>(text: &'a str, fallback: &'a str) -> &'a str {
    if text.is_empty() { fallback } else { text }
}

fn sarif_level(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical | Severity::High => "error",
        Severity::Medium | Severity::Unknown => "warning",
        Severity::Low | Severity::Info => "note",
    }
}

/// Returns the lowest score of a severity, which code scanning maps back to that severity.
fn security_severity(severity: Severity) -> &'static str {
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
    use delivery_records::{Coverage, UnreadableFile};

    use super::*;

    #[test]
    fn every_rule_has_help_text() {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let mut vuln: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        vuln.finding.why = "A broken file ends the reader".to_owned();
        vuln.finding.reference = Some("https://example.com/1".to_owned());
        assert_eq!(sarif_rule(&vuln)["help"]["text"], "A broken file ends the reader\nhttps://example.com/1");
        vuln.finding.reference = None;
        assert_eq!(sarif_rule(&vuln)["help"]["text"], "A broken file ends the reader");
    }

    #[test]
    fn result_has_a_location_even_if_the_sbom_has_none() {
        let scan = include_str!("../../../../../tests/fixtures/examples/scan.ndjson");
        let mut vuln: Vulnerability = serde_json::from_str(scan.lines().next().unwrap()).unwrap();
        vuln.locations = vec![String::new()];
        let location_uri = |target| {
            let uri = &sarif_result(&vuln, 0, target)["locations"][0]["physicalLocation"]["artifactLocation"]
                ["uri"];
            uri.as_str().unwrap().to_owned()
        };
        assert_eq!(location_uri("till:2"), "till%3A2");
        assert_eq!(location_uri(""), "libssl3");
    }

    #[test]
    fn incomplete_report_lists_the_unreadable_files() {
        let coverage = Coverage {
            target: "app".to_owned(),
            unread: vec![UnreadableFile { location: "app.jar".to_owned(), why: "no ZIP archive".to_owned() }],
            error: Some("unreadable".to_owned()),
            ..Coverage::default()
        };

        let bom = sbom::Bom::default();
        let now = std::time::SystemTime::UNIX_EPOCH;
        let report = report(&ScanResult { bom: &bom, findings: &[], coverage: &coverage, now });
        let notifications = &report["runs"][0]["invocations"][0]["toolExecutionNotifications"];
        assert_eq!(notifications[0]["message"]["text"], "app.jar: no ZIP archive");
    }
}

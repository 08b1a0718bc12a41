//! Converts findings to SARIF and GitLab Code Quality reports.

use delivery_records::{LintFinding, LintLevel};
use records::Status;
use serde_json::{Value, json};

use crate::findings::group_by_tool;

/// The key of lint-gate's fingerprint in SARIF's `partialFingerprints`.
pub(crate) const FINGERPRINT_KEY: &str = "bareplane/v1";

/// Builds a GitLab Code Quality report: <https://docs.gitlab.com/ci/testing/code_quality/>. GitLab itself
/// compares it with the target branch, so it includes every finding that is not suppressed.
pub(crate) fn to_codequality(findings: &[LintFinding]) -> Value {
    let unsuppressed_findings = findings.iter().filter(|entry| entry.finding.status != Status::NotApplicable);
    let issue = |entry: &LintFinding| {
        let finding = &entry.finding;
        let severity = match entry.level {
            LintLevel::Error => "critical",
            LintLevel::Warning => "major",
            LintLevel::Note => "info",
        };
        json!({
            "description": finding.why,
            "check_name": finding.check,
            "fingerprint": entry.fingerprint,
            "severity": severity,
            "location": {"path": finding.file.as_deref().unwrap_or("."), "lines": {"begin": finding.line.unwrap_or(1)}},
        })
    };
    unsuppressed_findings.map(issue).collect()
}

/// Builds a SARIF 2.1.0 log with one run for each linter.
pub(crate) fn to_sarif(findings: &[LintFinding]) -> Value {
    let runs = group_by_tool(findings).into_iter().map(|(tool, findings)| {
        let results: Vec<_> = findings.into_iter().map(sarif_result).collect();
        json!({"tool": {"driver": {"name": tool}}, "results": results})
    });
    json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": runs.collect::<Vec<_>>(),
    })
}

fn sarif_result(entry: &LintFinding) -> Value {
    let finding = &entry.finding;
    let level = match entry.level {
        LintLevel::Error => "error",
        LintLevel::Warning => "warning",
        LintLevel::Note => "note",
    };
    let mut result = json!({
        "ruleId": finding.check,
        "level": level,
        "message": {"text": finding.why},
        "partialFingerprints": {FINGERPRINT_KEY: entry.fingerprint},
    });

    if let Some(file) = &finding.file {
        let mut location = json!({"artifactLocation": {"uri": values::quoting::percent_encode(file, "/")}});
        if let Some(line) = finding.line {
            location["region"] = json!({"startLine": line});
        }
        result["locations"] = json!([{"physicalLocation": location}]);
    }
    if finding.status == Status::NotApplicable {
        result["suppressions"] = json!([{"kind": "external"}]);
    }

    if let Some(is_known) = entry.known {
        result["baselineState"] = json!(if is_known { "unchanged" } else { "new" });
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sarif_output_round_trips() {
        let finding = records::Finding {
            check: "r".into(),
            target: "t".into(),
            file: Some("a b/ü.c".into()),
            line: Some(3),
            why: "m".into(),
            ..records::Finding::default()
        };

        let entry = LintFinding { finding, level: LintLevel::Error, fingerprint: "f".into(), known: None };
        let parsed_finding =
            ci_reports::lint::parse(&to_sarif(&[entry]).to_string()).unwrap().findings.remove(0);
        assert_eq!(
            (parsed_finding.tool.as_str(), parsed_finding.rule.as_str(), parsed_finding.message.as_str()),
            ("t", "r", "m")
        );
        assert_eq!(
            (parsed_finding.location.path.as_str(), parsed_finding.line, parsed_finding.level),
            ("a b/ü.c", Some(3), LintLevel::Error)
        );
    }
}

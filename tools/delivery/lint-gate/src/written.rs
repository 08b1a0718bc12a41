//! Findings in the forms of others.

use delivery_records::{LintFinding, LintLevel};
use records::Status;
use serde_json::{Value, json};

use crate::judge::by_tool;

/// By which name SARIF keeps our fingerprint.
pub(crate) const FINGERPRINT: &str = "bareplane/v1";

/// GitLab's Code Quality: <https://docs.gitlab.com/ci/testing/code_quality/>. It compares with the
/// target branch by itself, so all that is not suppressed is in it.
pub(crate) fn codequality(findings: &[LintFinding]) -> Value {
    let shown = findings.iter().filter(|one| one.finding.status != Status::NotApplicable);
    let issue = |one: &LintFinding| {
        let finding = &one.finding;
        let severity = match one.level {
            LintLevel::Error => "critical",
            LintLevel::Warning => "major",
            LintLevel::Note => "info",
        };
        json!({
            "description": finding.why,
            "check_name": finding.check,
            "fingerprint": one.fingerprint,
            "severity": severity,
            "location": {"path": finding.file.as_deref().unwrap_or("."), "lines": {"begin": finding.line.unwrap_or(1)}},
        })
    };
    shown.map(issue).collect()
}

/// SARIF 2.1.0, a run for each linter.
pub(crate) fn sarif(findings: &[LintFinding]) -> Value {
    let runs = by_tool(findings).into_iter().map(|(tool, findings)| {
        let results: Vec<_> = findings.into_iter().map(result).collect();
        json!({"tool": {"driver": {"name": tool}}, "results": results})
    });
    json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": runs.collect::<Vec<_>>(),
    })
}

fn result(one: &LintFinding) -> Value {
    let finding = &one.finding;
    let level = match one.level {
        LintLevel::Error => "error",
        LintLevel::Warning => "warning",
        LintLevel::Note => "note",
    };
    let mut result = json!({
        "ruleId": finding.check,
        "level": level,
        "message": {"text": finding.why},
        "partialFingerprints": {FINGERPRINT: one.fingerprint},
    });
    if let Some(file) = &finding.file {
        let mut place = json!({"artifactLocation": {"uri": quoting::percent_encode(file, "/")}});
        if let Some(line) = finding.line {
            place["region"] = json!({"startLine": line});
        }
        result["locations"] = json!([{"physicalLocation": place}]);
    }
    if finding.status == Status::NotApplicable {
        result["suppressions"] = json!([{"kind": "external"}]);
    }
    if let Some(known) = one.known {
        result["baselineState"] = json!(if known { "unchanged" } else { "new" });
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_as_sarif_is_read_again() {
        let finding = records::Finding {
            check: "r".into(),
            target: "t".into(),
            file: Some("a b/ü.c".into()),
            line: Some(3),
            why: "m".into(),
            ..records::Finding::default()
        };
        let one = LintFinding { finding, level: LintLevel::Error, fingerprint: "f".into(), known: None };
        let found = lint::parse(&sarif(&[one]).to_string()).unwrap().findings.remove(0);
        assert_eq!((found.tool.as_str(), found.rule.as_str(), found.message.as_str()), ("t", "r", "m"));
        assert_eq!(
            (found.location.path.as_str(), found.line, found.level),
            ("a b/ü.c", Some(3), LintLevel::Error)
        );
    }
}

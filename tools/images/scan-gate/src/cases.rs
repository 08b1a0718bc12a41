//! Converts a verdict into `JUnit` test cases.

use ci_options::gate::{Cause, Outcome, TestCase};
use delivery_records::{EvaluatedFinding, Verdict};

/// Returns a failed case for each violation, and a skipped one for each finding that is waived or in its
/// grace period.
pub(crate) fn from_verdict(verdict: &Verdict) -> impl Iterator<Item = TestCase> {
    let target = verdict.target.as_deref().unwrap_or("an image");
    let skipped_findings = verdict.in_grace.iter().chain(&verdict.waived);
    let failed_cases = verdict.violations.iter().map(|entry| build_test_case(target, entry, Outcome::Failed));
    failed_cases.chain(skipped_findings.map(|entry| build_test_case(target, entry, Outcome::Skipped)))
}

fn build_test_case(target: &str, entry: &EvaluatedFinding, outcome: fn(Cause) -> Outcome) -> TestCase {
    // Omit the version, so that the test's name is stable across builds.
    let package = entry.purl.split(['@', '?']).next().unwrap_or_default();
    let until_suffix = entry.until.as_ref().map_or_default(|until_suffix| format!(", until {until_suffix}"));
    let fix = match &entry.want {
        Some(version) => format!("fixed in {version}"),
        None => "no fixed version known".to_owned(),
    };
    let cause = Cause::new(
        entry.severity.as_str(),
        format!("{}{until_suffix}", entry.why),
        format!("{}\n{fix}\n", entry.purl),
    );
    TestCase::new("scan-gate", format!("{}: {package} in {target}", entry.check), outcome(cause))
}

//! A verdict as test cases.

use gate_options::{Cause, Outcome, TestCase};
use image_records::{EvaluatedFinding, Verdict};

/// What may not pass fails; what has some more time, or somebody's word, is skipped.
pub(crate) fn of(verdict: &Verdict) -> impl Iterator<Item = TestCase> {
    let target = verdict.target.as_deref().unwrap_or("an image");
    let skipped = verdict.in_grace.iter().chain(&verdict.waived);
    let failed = verdict.violations.iter().map(|judged| case(target, judged, Outcome::Failed));
    failed.chain(skipped.map(|judged| case(target, judged, Outcome::Skipped)))
}

fn case(target: &str, judged: &EvaluatedFinding, outcome: fn(Cause) -> Outcome) -> TestCase {
    // A package's version changes with every build: the test stays the same.
    let package = judged.purl.split(['@', '?']).next().unwrap_or_default();
    let until = judged.until.as_ref().map(|until| format!(", until {until}")).unwrap_or_default();
    let way_out = match &judged.want {
        Some(version) => format!("fixed in {version}"),
        None => "no fixed version known".to_owned(),
    };
    let cause = Cause::new(
        judged.severity.as_str(),
        format!("{}{until}", judged.why),
        format!("{}\n{way_out}\n", judged.purl),
    );
    TestCase::new("scan-gate", format!("{}: {package} in {target}", judged.check), outcome(cause))
}

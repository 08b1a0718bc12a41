//! Notes the single points of failure.

use records::{Finding, Severity};

use super::Survey;
use super::cluster::kubectl;
use super::probes::Probe;
use super::report::Report;
use crate::remote::shell_line;

/// Returns a note for each single point of failure, or one that says why they are unknown.
pub(super) fn notes(survey: &Survey) -> Vec<Finding> {
    let mut report = Report::new("redundancy");
    if let Some((_, probe)) = survey.cluster_result("redundancy", Probe::has_result, &mut report) {
        report.adopt(probe.records("finding"), |finding| match finding.target.split_once('/') {
            Some((namespace, object))
                if finding.check == "replicas-on-one-node" && object.starts_with("deployment/") =>
            {
                kubectl(survey, &shell_line(&["-n", namespace, "rollout", "restart", object]))
            }
            Some((namespace, object)) => kubectl(survey, &shell_line(&["-n", namespace, "describe", object])),
            None if finding.check == "single-host" => survey.args.remote.flow_line("cluster-up --plan"),
            None => kubectl(survey, "describe nodes"),
        });
    }
    let note = |finding| Finding { status: records::Status::Warn, severity: Severity::Info, ..finding };
    report.findings.into_iter().map(note).collect()
}

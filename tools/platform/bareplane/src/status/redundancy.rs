//! Notes the single points of failure.

use cluster_records::subject::{ObjectRef, Subject};
use records::{Finding, Severity};

use super::cluster::kubectl;
use super::probes::Probe;
use super::report::Report;
use super::{Scope, Survey};
use crate::remote::shell_line;

/// Adds a note for each single point of failure. Only `status` looks for them.
pub(super) fn judge(survey: &Survey, area: &mut Report) {
    if survey.scope != Scope::Everything {
        return;
    }

    let mut report = Report::new("redundancy");
    let result = survey.cluster_result("redundancy", Probe::has_result, &mut report);
    area.findings.append(&mut report.findings);
    if let Some((_, probe)) = result {
        report.adopt(probe.records("finding"), |finding| next_command(survey, finding));
    }

    let note = |finding| Finding { status: records::Status::Warn, severity: Severity::Info, ..finding };
    area.notes.extend(report.findings.into_iter().map(note));
}

fn next_command(survey: &Survey, finding: &Finding) -> String {
    if finding.check == "single-host" {
        return survey.args.remote.flow_line("cluster-up plan");
    }

    let subject = Subject::decode(&finding.check, &finding.target);
    let Subject::Object(ObjectRef { namespace: Some(namespace), kind, name }) = subject else {
        return kubectl(survey, "describe nodes");
    };

    let object = format!("{kind}/{name}");
    if finding.check == "replicas-on-one-node" && kind == "deployment" {
        return kubectl(survey, &shell_line(&["-n", namespace, "rollout", "restart", &object]));
    }
    kubectl(survey, &shell_line(&["-n", namespace, "describe", &object]))
}

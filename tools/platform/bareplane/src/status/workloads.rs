//! Summarizes the cluster's workloads and Argo CD's applications. `components` adds the findings of cluster-verify.

use cluster_records::alarms::VOLUME_BACKUP;
use cluster_records::subject::{ObjectRef, Subject};
use records::Finding;

use super::Survey;
use super::probes::Probe;
use super::report::Report;

pub(super) fn rollouts(survey: &Survey) -> Report {
    let mut report = Report::new("rollouts");
    let Some((_, probe)) = survey.cluster_result("objects", Probe::has_result, &mut report) else {
        return report;
    };
    super::redundancy::judge(survey, &mut report);
    report.notes.extend(super::hardening::note(survey));
    report.with_summary(summary(probe).unwrap_or_default())
}

fn summary(probe: &Probe) -> Option<String> {
    let findings = probe.records::<Finding>("finding");
    let workloads = findings.iter().find(|finding| finding.check == "workloads")?.current.clone()?;

    let mut parts = vec![workloads];
    for finding in findings.iter().filter(|finding| finding.check == VOLUME_BACKUP.check) {
        let age = finding.current.as_deref().unwrap_or("no backup");
        parts.push(format!("{}: {age}", claim_name(finding)));
    }
    Some(parts.join("; "))
}

/// Returns the claim that a finding is about, as `NAMESPACE/NAME`.
fn claim_name(finding: &Finding) -> String {
    match Subject::decode(&finding.check, &finding.target) {
        Subject::Object(ObjectRef { namespace: Some(namespace), kind: "pvc", name }) => {
            format!("{namespace}/{name}")
        }
        _ => finding.target.clone(),
    }
}

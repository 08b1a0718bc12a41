//! Summarizes the cluster's workloads and Argo CD's applications. `components` adds the findings of cluster-verify.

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
    probe.records::<Finding>("finding").into_iter().find(|finding| finding.check == "workloads")?.current
}

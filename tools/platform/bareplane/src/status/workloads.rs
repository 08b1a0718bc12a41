//! Summarizes the cluster's workloads and Argo CD's applications. `components` adds the findings of cluster-verify.

use records::{Finding, Status};

use super::Survey;
use super::probes::Probe;
use super::report::Report;

pub(super) fn rollouts(survey: &Survey) -> Report {
    let mut report = Report::new("rollouts");
    let summary = if has_older_commands(survey) {
        judge_lists(survey, &mut report)
    } else {
        survey
            .cluster_result("objects", Probe::has_result, &mut report)
            .map(|(_, probe)| summary(probe).unwrap_or_default())
    };
    let Some(summary) = summary else { return report };
    super::redundancy::judge(survey, &mut report);
    report.notes.extend(super::hardening::note(survey));
    report.with_summary(summary)
}

fn summary(probe: &Probe) -> Option<String> {
    probe.records::<Finding>("finding").into_iter().find(|finding| finding.check == "workloads")?.current
}

/// Whether the control planes have a cluster-verify that does not judge Deployments and their like, or none.
pub(super) fn has_older_commands(survey: &Survey) -> bool {
    let results = survey.observations("objects");
    results.iter().any(|(host, probe)| survey.probes.lists_workloads(host) || probe.has_result())
        && results.iter().all(|(_, probe)| summary(probe).is_none())
}

fn judge_lists(survey: &Survey, report: &mut Report) -> Option<String> {
    let (_, workloads) = survey.cluster_result("workloads", |probe| probe.status == Some(0), report)?;
    let applications =
        survey.cluster_result("applications", Probe::has_result, report).map(|(_, probe)| probe);
    let findings: Vec<Finding> =
        std::iter::once(workloads).chain(applications).flat_map(|probe| probe.records("finding")).collect();
    let summary = format!(
        "{} of {} workloads ready",
        findings.iter().filter(|finding| finding.status == Status::Pass).count(),
        findings.len()
    );
    report.adopt(findings, |finding| super::components::next_command(survey, finding));
    Some(summary)
}

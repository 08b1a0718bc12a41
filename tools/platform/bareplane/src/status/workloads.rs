//! Judges the cluster's workloads and Argo CD's applications.

use records::{Finding, Status};

use super::cluster::kubectl;
use super::probes::Probe;
use super::report::Report;
use super::{Scope, Survey};
use crate::remote::shell_line;

pub(super) fn rollouts(survey: &Survey) -> Report {
    let mut report = Report::new("rollouts");
    let Some((_, workloads)) =
        survey.cluster_result("workloads", |probe| probe.status == Some(0), &mut report)
    else {
        return report;
    };
    super::redundancy::judge(survey, &mut report);
    report.notes.extend(super::hardening::note(survey));
    let applications =
        survey.cluster_result("applications", Probe::has_result, &mut report).map(|(_, probe)| probe);
    // A node that is down is one problem, and not one for each daemon set.
    let unready_nodes = match survey.scope {
        Scope::Cluster(host) => survey
            .probes
            .get(host, "nodes")
            .records::<Finding>("finding")
            .iter()
            .filter(|finding| finding.check == "node-ready" && finding.is_failing())
            .count() as u64,
        _ => 0,
    };
    let (mut total, mut ready) = (0, 0);
    for line in workloads.lines.iter().chain(applications.into_iter().flat_map(|probe| &probe.lines)) {
        let fields: Vec<_> = line.split('|').collect();
        let [kind, namespace, name, state @ ..] = &fields[..] else { continue };
        if *namespace == "kube-system" && name.starts_with("bareplane-verify-") {
            continue;
        }
        total += 1;
        let Some((status, why)) = problem(kind, state, unready_nodes) else {
            ready += 1;
            continue;
        };
        let kind = kind.to_lowercase();
        let next = kubectl(survey, &shell_line(&["-n", namespace, "describe", &kind, name]));
        report.add(status, &kind, &format!("{namespace}/{name}"), why, &next);
    }
    report.with_summary(format!("{ready} of {total} workloads ready"))
}

/// Returns what is wrong with an object, from the fields that `probes.sh` lists.
pub(super) fn problem(kind: &str, state: &[&str], unready_nodes: u64) -> Option<(Status, String)> {
    let number = |text: &str| text.parse::<u64>().unwrap_or_default();
    let (desired, available, is_rolling) = match (kind, state) {
        ("Application", ["Healthy" | "Suspended", "Synced"]) => return None,
        ("Application", [health, sync]) => {
            let status = if ["Degraded", "Missing"].contains(health) { Status::Fail } else { Status::Warn };
            return Some((status, format!("Argo CD reports health `{health}` and sync `{sync}`")));
        }
        // Times in RFC 3339 and UTC sort as text.
        ("CronJob", [_, _, _, _, _, _, scheduled, succeeded, active, ..]) => {
            return (active.is_empty() && succeeded < scheduled)
                .then(|| (Status::Fail, format!("its run of {scheduled} did not succeed")));
        }
        (_, [_, _, _, _, _, "ProgressDeadlineExceeded", ..]) => {
            return Some((Status::Fail, "its rollout is stuck".to_owned()));
        }
        ("DaemonSet", [_, _, _, desired, available, ..]) => {
            (number(desired).saturating_sub(unready_nodes), number(available), false)
        }
        (_, [desired, available, _, _, _, reason, ..]) => (
            number(desired),
            number(available),
            !["", "NewReplicaSetAvailable", "DeploymentPaused"].contains(reason),
        ),
        _ => return Some((Status::Unknown, "its state could not be read".to_owned())),
    };
    let why = format!(
        "{available} of {desired} pods are available{}",
        if is_rolling { ", during a rollout" } else { "" }
    );
    let status = if available == 0 && !is_rolling { Status::Fail } else { Status::Warn };
    if available < desired || is_rolling {
        return Some((status, why));
    }
    let [_, _, updated_replicas, _, _, _, _, _, _, generation, observed, updated_pods, misplaced] = state
    else {
        return None;
    };
    let updated = number(updated_replicas) + number(updated_pods);
    let why = if generation != observed {
        "its controller has not acted on the last change".to_owned()
    } else if kind != "Deployment" && updated < desired {
        format!("{updated} of {desired} pods are up to date")
    } else if number(misplaced) > unready_nodes {
        format!("{misplaced} pods run on nodes where they should not")
    } else {
        return None;
    };
    Some((Status::Warn, why))
}

//! Judges pods. Each workload gets the finding of its worst pod, so that a problem outlasts their replacement.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes::{ContainerStatus, Node, Pod};
use records::Finding;

use super::objects::{Job, job_target, target};
use crate::checks::{failure, warning};

/// The reasons for waiting that are part of every start.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

pub(super) fn claims_in_use(pods: &[Pod]) -> BTreeSet<String> {
    let mut claims = BTreeSet::new();
    for pod in pods {
        let sources = pod.spec.volumes.iter().filter_map(|volume| volume.persistent_volume_claim.as_ref());
        claims.extend(sources.map(|source| format!("{}/pvc/{}", pod.metadata.namespace, source.claim_name)));
    }
    claims
}

pub(super) fn check(pods: &[Pod], jobs: &[Job], nodes: &[Node]) -> Vec<Finding> {
    // Such a node has its own finding.
    let unready: BTreeSet<_> =
        nodes.iter().filter(|node| !node.is_ready()).map(|node| &node.metadata.name).collect();
    let schedules: BTreeMap<_, _> =
        jobs.iter().map(|job| (target("job", &job.metadata), job_target(job))).collect();
    let is_judged = |pod: &&Pod| {
        pod.metadata.deletion_timestamp.is_none()
            && !unready.contains(&pod.spec.node_name)
            && !pod.metadata.labels.contains_key("bareplane-verify")
    };
    let judge = |pod| {
        let owner = owner(pod);
        check_pod(pod, schedules.get(&owner).unwrap_or(&owner))
    };
    let mut findings: Vec<_> = pods.iter().filter(is_judged).filter_map(judge).collect();
    findings.sort_by_cached_key(|finding| (finding.target.clone(), !finding.is_failing()));
    findings.dedup_by(|later, first| later.target == first.target);
    findings
}

fn owner(pod: &Pod) -> String {
    let Some(owner) = pod.metadata.controller().filter(|_| !pod.is_mirror()) else {
        return target("pod", &pod.metadata);
    };
    let hash = pod.metadata.labels.get("pod-template-hash");
    match hash.and_then(|hash| owner.name.strip_suffix(&format!("-{hash}"))) {
        Some(deployment) => format!("{}/deployment/{deployment}", pod.metadata.namespace),
        None => format!("{}/{}/{}", pod.metadata.namespace, owner.kind.to_lowercase(), owner.name),
    }
}

/// Between two restarts, a container is shown as ended for a part of the time.
fn is_crashing(container: &ContainerStatus) -> bool {
    container.state.waiting.as_ref().is_some_and(|waiting| waiting.reason == "CrashLoopBackOff")
        || container.restart_count >= 2
            && container
                .state
                .terminated
                .as_ref()
                .is_some_and(|end| !["Completed", "Unknown"].contains(&end.reason.as_str()))
}

fn check_pod(pod: &Pod, target: &str) -> Option<Finding> {
    let (name, owner) = (&pod.metadata.name, pod.metadata.controller());
    if pod.is_finished() {
        return (pod.status.phase == "Failed" && owner.is_none())
            .then(|| warning("pod-failed", target, "it has failed, and nothing replaces it"));
    }
    let containers = pod.status.init_container_statuses.iter().chain(&pod.status.container_statuses);
    if let Some(container) = containers.clone().find(|container| is_crashing(container)) {
        let why = format!(
            "it is in a crash loop: {} of the pod {name} has restarted {} times",
            container.name, container.restart_count
        );
        return Some(Finding {
            fix: Some(format!(
                "kubectl -n {} logs --previous {name} -c {}",
                pod.metadata.namespace, container.name
            )),
            ..failure("crash-loop", target, why)
        });
    }
    let unmet = |kind: &str| {
        pod.status.conditions.iter().find(|condition| condition.kind == kind && condition.status != "True")
    };
    let waiting = containers
        .filter_map(|container| container.state.waiting.as_ref())
        .find(|waiting| !STARTING.contains(&waiting.reason.as_str()));
    let problem = match waiting.or_else(|| unmet("PodScheduled")) {
        Some(cause) if cause.reason == "SchedulingGated" => return None,
        Some(cause) => format!("cannot start: {}: {:.300}", cause.reason, cause.message),
        None if pod.status.phase == "Pending" => "has not started".to_owned(),
        None => unmet("Ready")
            .filter(|_| owner.is_none_or(|owner| owner.kind != "Job"))
            .map(|_| "is not ready".to_owned())?,
    };
    // Such a job neither fails nor lets the next run start.
    let is_stuck_job = waiting.is_some() && owner.is_some_and(|owner| owner.kind == "Job");
    Some(warning(
        if is_stuck_job { "job-failed" } else { "pod-ready" },
        target,
        format!("the pod {name} {problem}"),
    ))
}

//! Judges the workloads that are meant to keep running, by whether any pod serves and by the time for which that has lasted.
//!
//! An outage has a high severity, and any other problem a medium one. One that is too young to alarm has the severity `info`.

use std::time::Duration;

use cluster_records::alarms::{self, Alarm};
use kubernetes::Condition;
use records::{Finding, Severity, Status};
use serde::Deserialize;

use super::model::{Clock, GRACE, OUTAGE_GRACE, Object, condition};
use super::pods::{Pods, Symptom};
use crate::checks::{failure, warning};

/// A Deployment, a `StatefulSet` or a `DaemonSet`.
pub(super) type Controller = Object<Counts, Wish>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Wish {
    replicas: Option<u32>,
    paused: bool,
    update_strategy: Strategy,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Strategy {
    r#type: String,
    rolling_update: Partition,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Partition {
    partition: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Counts {
    observed_generation: u64,
    #[serde(alias = "numberAvailable")]
    available_replicas: u32,
    #[serde(alias = "updatedNumberScheduled")]
    updated_replicas: u32,
    desired_number_scheduled: u32,
    number_misscheduled: usize,
    conditions: Vec<Condition>,
}

fn with_severity(finding: Finding, is_lasting: bool, is_outage: bool) -> Finding {
    match (is_lasting, is_outage) {
        (false, _) => Finding { severity: Severity::Info, ..finding },
        (true, true) => Finding { status: Status::Fail, severity: Severity::High, ..finding },
        (true, false) => Finding { severity: Severity::Medium, ..finding },
    }
}

/// Returns the time for which none of these pods may serve. The first start of a workload may pull a large image.
fn outage_grace(pods: &Pods, age: Duration, down_for: Duration) -> Duration {
    // A new workload has been down since about its creation.
    let is_new = age < GRACE && down_for + Duration::from_secs(30) > age;
    let is_only_slow = pods.worst.as_ref().is_none_or(|worst| worst.symptom == Symptom::NotReady);
    if is_new && is_only_slow { GRACE } else { OUTAGE_GRACE }
}

fn is_crashing_for_long(pods: &Pods) -> bool {
    pods.worst.as_ref().is_some_and(|worst| worst.symptom == Symptom::Crashing && worst.is_lasting)
}

/// Judges the pods of an owner whose wishes are unknown, such as an operator's object, or one without an owner.
pub(super) fn check_pods(target: &str, pods: &Pods) -> Option<Finding> {
    let worst = pods.worst.as_ref()?;
    // Nobody is known to wait for a single pod, unless it has been running.
    let is_service = !pods.is_batch && (!target.contains("/pod/") || worst.symptom == Symptom::Crashing);
    let is_outage = is_service && pods.total > 0 && pods.ready == 0;
    let age = pods.idle_for.unwrap_or_default();
    let down_for = pods.unready_for.unwrap_or_default();
    let is_lasting = match () {
        () if is_outage => is_crashing_for_long(pods) || down_for >= outage_grace(pods, age, down_for),
        () if pods.is_batch => worst.is_lasting && pods.idle_for >= Some(GRACE),
        () => worst.is_lasting,
    };

    let impact = if is_outage && pods.total > 1 {
        format!("none of its {} pods is ready; ", pods.total)
    } else {
        String::new()
    };
    Some(with_severity(
        Finding { why: format!("{impact}{}", worst.finding.why), ..worst.finding.clone() },
        is_lasting,
        is_outage,
    ))
}

/// Returns the finding of the worst pod, and then that of the controller.
pub(super) fn check(
    alarm: &Alarm,
    object: &Controller,
    pods: &Pods,
    dead_nodes: usize,
    clock: Clock,
) -> Vec<Finding> {
    let Object { metadata, spec, status } = object;
    let desired = if *alarm == alarms::DAEMON_SET {
        status.desired_number_scheduled
    } else {
        spec.replicas.unwrap_or(1)
    };

    let available = status.available_replicas;
    let age = clock.age(&metadata.creation_timestamp).unwrap_or_default();
    let progress = status
        .conditions
        .iter()
        .find(|condition| condition.kind == "Progressing")
        .map_or("", |progress| &progress.reason);
    let is_rolling = !["", "NewReplicaSetAvailable", "DeploymentPaused"].contains(&progress);

    let refusal = condition(&status.conditions, "ReplicaFailure", "True");
    let is_stalled = pods.idle_for.unwrap_or(age) >= GRACE;

    // A pod that is ready serves, also before `minReadySeconds` have passed.
    let is_outage = desired > 0 && available == 0 && pods.ready == 0;
    let target = format!("{}/{}", metadata.namespace, metadata.name);
    let warn = |why: String| warning(alarm.check, &target, why);
    let counts = || {
        let cause = refusal.map(|cause| format!(": {:.300}", cause.message));
        format!(
            "{available} of {desired} pods are available{}",
            cause.as_deref().unwrap_or(if is_rolling { ", during a rollout" } else { "" })
        )
    };

    let is_updated_by_hand = spec.paused
        || spec.update_strategy.r#type == "OnDelete"
        || spec.update_strategy.rolling_update.partition > 0;
    // The controller's own finding, and whether its problem has lasted long enough for an alarm.
    let own = match () {
        () if progress == "ProgressDeadlineExceeded" && !spec.paused => {
            Some((failure(alarm.check, &target, format!("its rollout is stuck; {}", counts())), true))
        }
        () if is_outage => {
            let unavailable_for = condition(&status.conditions, "Available", "False")
                .and_then(|down| clock.age(&down.changed_at));
            let down_for = pods.unready_for.max(unavailable_for).unwrap_or(age);
            let finding =
                Finding { status: if is_rolling { Status::Warn } else { Status::Fail }, ..warn(counts()) };
            Some((finding, is_crashing_for_long(pods) || down_for >= outage_grace(pods, age, down_for)))
        }
        () if available < desired || is_rolling => {
            let is_refused = refusal.and_then(|refusal| clock.age(&refusal.changed_at)) >= Some(GRACE);
            let has_lasted = match pods.unready_for {
                Some(time) => time >= GRACE,
                // No pod is unready, so some are missing, or a rollout is between two pods.
                None => is_stalled && !is_rolling && refusal.is_none(),
            };
            Some((warn(counts()), is_refused || has_lasted))
        }
        () if metadata.generation != status.observed_generation => {
            Some((warn("its controller has not acted on the last change".to_owned()), is_stalled))
        }
        () if status.updated_replicas < desired && !is_updated_by_hand => {
            Some((warn(format!("{} of {desired} pods are up to date", status.updated_replicas)), is_stalled))
        }
        () if status.number_misscheduled > dead_nodes => Some((
            warn(format!("{} pods run on nodes where they should not", status.number_misscheduled)),
            is_stalled,
        )),
        () => None,
    };

    let is_lasting = own.as_ref().is_some_and(|(_, is_lasting)| *is_lasting)
        || !is_outage && pods.worst.as_ref().is_some_and(|worst| worst.is_lasting);
    let reference = pods.worst.as_ref().and_then(|worst| worst.finding.reference.clone());
    let of_pod = pods.worst.as_ref().map(|worst| {
        let impact = if is_outage { "it is down: " } else { "" };
        // In an outage, "it is in a crash loop" becomes "it is down: crash loop".
        let cause = worst.finding.why.trim_start_matches(if is_outage { "it is in a " } else { "" });
        Finding { why: format!("{impact}{cause}"), ..worst.finding.clone() }
    });
    let findings = of_pod.into_iter().chain(own.map(|(finding, _)| Finding { reference, ..finding }));
    findings.map(|finding| with_severity(finding, is_lasting, is_outage)).collect()
}

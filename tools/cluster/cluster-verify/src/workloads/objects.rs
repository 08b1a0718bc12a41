//! Judges objects by their own status.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes::{Condition, Quantity};
use records::Finding;
use serde::Deserialize;

use super::model::{Object, condition};
use crate::checks::{comma_list, failure, warning};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Conditions {
    pub(super) conditions: Vec<Condition>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Bounds {
    min_replicas: Option<u32>,
    max_replicas: Option<u32>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Delivery {
    health: Word,
    sync: Word,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Word {
    status: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Binding {
    pub(super) access_modes: Vec<String>,
    pub(super) phase: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Usage {
    hard: BTreeMap<String, Quantity>,
    used: BTreeMap<String, Quantity>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Health {
    expected_pods: u32,
    current_healthy: u32,
    desired_healthy: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Scaling {
    conditions: Vec<Condition>,
    current_replicas: u32,
    desired_replicas: u32,
}

pub(super) fn check_volume(Object { metadata, status, .. }: &Object<Binding>) -> Option<Finding> {
    match status.phase.as_str() {
        "Failed" => {
            Some(failure("volume", &metadata.target("pv"), format!("it has failed: {:.300}", status.message)))
        }
        "Pending" => Some(warning("volume", &metadata.target("pv"), "it is not available")),
        _ => None,
    }
}

/// A claim that no pod uses may be waiting for its first.
pub(super) fn check_claim(
    Object { metadata, status, .. }: &Object<Binding>,
    in_use: &BTreeSet<String>,
) -> Option<Finding> {
    let target = metadata.target("pvc");
    match status.phase.as_str() {
        "Lost" => Some(failure("claim", &target, "it has lost its volume")),
        "Pending" if in_use.contains(&target) => Some(warning("claim", &target, "it gets no volume")),
        _ => None,
    }
}

pub(super) fn check_quota(Object { metadata, status, .. }: &Object<Usage>) -> Option<Finding> {
    let exceeded =
        comma_list(status.hard.keys().filter(|name| status.used.get(*name) > status.hard.get(*name)));
    if exceeded.is_empty() {
        return None;
    }
    Some(warning("quota", &metadata.target("quota"), format!("it is exceeded for {exceeded}")))
}

pub(super) fn check_autoscaler(
    Object { metadata, spec, status }: &Object<Scaling, Bounds>,
) -> Option<Finding> {
    let Scaling { conditions, current_replicas, desired_replicas } = status;
    let failed =
        ["AbleToScale", "ScalingActive"].iter().find_map(|kind| condition(conditions, kind, "False"));

    // It is also limited at its minimum, by the pace that `behavior` sets, and if it is pinned.
    let is_at_maximum = |limit: &&Condition| {
        limit.reason == "TooManyReplicas" && spec.max_replicas != spec.min_replicas.or(Some(1))
    };
    let why = match failed.or_else(|| condition(conditions, "ScalingLimited", "True").filter(is_at_maximum)) {
        Some(cause) if cause.reason == "ScalingDisabled" => return None,
        Some(cause) => format!("it cannot scale: {:.300}", cause.message),
        None if current_replicas == desired_replicas => return None,
        None => format!("it wants {desired_replicas} replicas, and has {current_replicas}"),
    };
    Some(warning("autoscaler", &metadata.target("hpa"), why))
}

pub(super) fn check_budget(Object { metadata, status, .. }: &Object<Health>) -> Option<Finding> {
    let Health { expected_pods, current_healthy, desired_healthy } = *status;
    let why = format!("it has {current_healthy} of {desired_healthy} healthy pods");
    if expected_pods > 0 && current_healthy < desired_healthy {
        Some(warning("disruption-budget", &metadata.target("pdb"), why))
    } else {
        None
    }
}

pub(super) fn check_api_service(Object { metadata, status, .. }: &Object<Conditions>) -> Option<Finding> {
    let cause = condition(&status.conditions, "Available", "False")?;
    Some(warning(
        "aggregated-api",
        &metadata.target("apiservice"),
        format!("it is unavailable: {:.300}", cause.message),
    ))
}

pub(super) fn check_application(Object { metadata, status, .. }: &Object<Delivery>) -> Option<Finding> {
    let health = status.health.status.as_str();
    let sync = status.sync.status.as_str();
    let report = match (health, sync) {
        ("Healthy" | "Suspended", "Synced") => return None,
        ("Degraded" | "Missing", _) => failure,
        _ => warning,
    };
    Some(report(
        "application",
        &format!("{}/{}", metadata.namespace, metadata.name),
        format!("Argo CD reports health `{health}` and sync `{sync}`"),
    ))
}

//! Reads Deployments, `StatefulSets`, `DaemonSets` and Argo Rollouts into one common rollout status.

use std::time::Instant;

use http_client::percent_encode;
use kubernetes::{
    Client, Condition, Container, LabelSelector, ObjectMeta, Pod, PodSpec, PodTemplate, ReplicaSet,
};
use serde::Deserialize;
use serde_json::Value;

/// The annotation that numbers the revisions of a Deployment and its replica sets.
const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";
/// The pod label that names the template revision of a stateful set or daemon set.
const REVISION_HASH_LABEL: &str = "controller-revision-hash";
/// The pod label that names the template revision of an Argo Rollout.
const ROLLOUT_HASH_LABEL: &str = "rollouts-pod-template-hash";

/// A kind of object that creates pods, and replaces them when its template changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WorkloadKind {
    Deployment,
    StatefulSet,
    DaemonSet,
    Rollout,
}

impl WorkloadKind {
    pub(crate) const ALL: [Self; 4] = [Self::Deployment, Self::StatefulSet, Self::DaemonSet, Self::Rollout];

    /// Returns the kind in lower case, which is also the name of its option.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Deployment => "deployment",
            Self::StatefulSet => "statefulset",
            Self::DaemonSet => "daemonset",
            Self::Rollout => "rollout",
        }
    }

    fn collection_path(self, namespace: &str) -> String {
        let api = if self == Self::Rollout { "argoproj.io/v1alpha1" } else { "apps/v1" };
        format!("/apis/{api}/namespaces/{}/{}s", percent_encode(namespace, ""), self.name())
    }

    fn path(self, namespace: &str, name: &str) -> String {
        format!("{}/{}", self.collection_path(namespace), percent_encode(name, ""))
    }
}

/// The fields that are read from a workload of any kind.
#[derive(Clone, Debug, Default, Deserialize)]
struct WorkloadObject {
    metadata: ObjectMeta,
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    replicas: Option<u32>,
    selector: LabelSelector,
    paused: bool,
    template: PodTemplate,
    pod_management_policy: String,
    update_strategy: UpdateStrategy,
}

/// The `updateStrategy` of a stateful set or daemon set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct UpdateStrategy {
    #[serde(rename = "type")]
    kind: String,
    rolling_update: Option<RollingUpdate>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct RollingUpdate {
    /// Pods with a lower ordinal are not updated.
    partition: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    /// A string in an Argo Rollout, and a number in all other kinds.
    observed_generation: Value,
    replicas: u32,
    updated_replicas: u32,
    available_replicas: u32,
    desired_number_scheduled: Option<u32>,
    current_number_scheduled: u32,
    updated_number_scheduled: u32,
    number_available: u32,
    update_revision: String,
    current_pod_hash: String,
    phase: String,
    message: String,
    conditions: Option<Vec<Condition>>,
}

/// A revision of a daemon set's template.
#[derive(Clone, Debug, Deserialize)]
struct ControllerRevision {
    metadata: ObjectMeta,
    revision: u64,
}

/// The rollout status of a workload, as its controller reports it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    /// Whether the controller has observed the newest generation. Until then, the other fields describe the
    /// previous rollout.
    pub(crate) is_observed: bool,
    pub(crate) desired_pods: u32,
    /// Whether all pods are updated and available.
    pub(crate) is_complete: bool,
    /// The number of pods of older templates that are left.
    pub(crate) old_pods: u32,
    /// The reason why old pods stay until a user acts.
    pub(crate) hold_reason: Option<String>,
    /// The reason why the controller has given up the rollout.
    pub(crate) failure_reason: Option<String>,
    /// The message of the `ReplicaFailure` condition, which means that pods cannot be created.
    pub(crate) replica_failure: Option<String>,
    /// Whether a pod that is not ready, of any template, keeps all others waiting.
    pub(crate) is_ordered: bool,
    /// The containers of the pod template; empty if another object holds the template.
    pub(crate) containers: Vec<Container>,
}

impl Workload {
    fn new(kind: WorkloadKind, object: &WorkloadObject) -> Self {
        let WorkloadObject { metadata, spec, status } = object;
        let observed_generation = status.observed_generation.as_u64();
        let observed_generation =
            observed_generation.or_else(|| status.observed_generation.as_str()?.parse().ok());
        let (desired_pods, current_pods, updated_pods, available_pods) = if kind == WorkloadKind::DaemonSet {
            let desired = status.desired_number_scheduled.unwrap_or_default();
            let current = status.current_number_scheduled;
            (desired, current, status.updated_number_scheduled, status.number_available)
        } else {
            let desired_pods = spec.replicas.unwrap_or(1);
            (desired_pods, status.replicas, status.updated_replicas, status.available_replicas)
        };

        let conditions = || status.conditions.iter().flatten();
        let deadline_exceeded = conditions().find(|condition| condition.reason == "ProgressDeadlineExceeded");
        let replica_failure =
            conditions().find(|condition| condition.kind == "ReplicaFailure" && condition.status == "True");
        let is_rollout = kind == WorkloadKind::Rollout;

        Self {
            is_observed: observed_generation.is_some_and(|observed| observed >= metadata.generation)
                && (kind != WorkloadKind::DaemonSet || status.desired_number_scheduled.is_some()),
            desired_pods,
            // An Argo Rollout may keep its old pods for a while, without traffic.
            is_complete: if is_rollout {
                status.phase == "Healthy"
            } else {
                [current_pods, updated_pods, available_pods] == [desired_pods; 3]
            },
            old_pods: current_pods.saturating_sub(updated_pods),
            hold_reason: hold_reason(kind, spec, status),
            failure_reason: match status.phase.as_str() {
                "Degraded" => Some(status.message.clone()),
                _ => {
                    if is_rollout {
                        None
                    } else {
                        deadline_exceeded.map(|condition| condition.message.clone())
                    }
                }
            },
            replica_failure: replica_failure.map(|condition| condition.message.clone()),
            is_ordered: kind == WorkloadKind::StatefulSet && spec.pod_management_policy != "Parallel",
            containers: containers(&spec.template.spec),
        }
    }

    /// Fetches a workload with its pods: those of the newest template, then those of older ones. Returns
    /// `None` if it does not exist.
    pub(crate) fn find(
        client: &Client,
        kind: WorkloadKind,
        namespace: &str,
        name: &str,
        deadline: Instant,
    ) -> kubernetes::Result<Option<(Self, [Vec<Pod>; 2])>> {
        let object: WorkloadObject = match client.get(&kind.path(namespace, name), deadline) {
            Err(error) if error.is_not_found() => return Ok(None),
            result => result?,
        };
        let labels = object.spec.selector.match_labels.iter().map(|(key, value)| format!("{key}={value}"));
        let query = format!("labelSelector={}", percent_encode(&labels.collect::<Vec<_>>().join(","), ""));
        let encoded_namespace = percent_encode(namespace, "");
        let is_owned = |metadata: &ObjectMeta| {
            let owner = metadata.controller();
            owner.is_some_and(|owner| owner.name == name && owner.kind.eq_ignore_ascii_case(kind.name()))
        };

        // New pods are identified by their replica set, or by a revision label.
        let mut newest_set = None;
        let mut revision_label = None;
        match kind {
            WorkloadKind::Deployment => {
                let revision = object.metadata.annotations.get(REVISION_ANNOTATION);
                let path = format!("/apis/apps/v1/namespaces/{encoded_namespace}/replicasets");
                let replica_sets: Vec<ReplicaSet> = client.list(&path, &query, deadline)?;
                let is_newest = |set: &ReplicaSet| {
                    revision.is_some() && set.metadata.annotations.get(REVISION_ANNOTATION) == revision
                };
                let newest_replica_set =
                    replica_sets.into_iter().find(|set| is_owned(&set.metadata) && is_newest(set));
                newest_set = newest_replica_set.map(|set| set.metadata.name);
            }
            WorkloadKind::StatefulSet => {
                revision_label = Some((REVISION_HASH_LABEL, object.status.update_revision.clone()));
            }
            WorkloadKind::DaemonSet => {
                let path = format!("/apis/apps/v1/namespaces/{encoded_namespace}/controllerrevisions");
                let revisions: Vec<ControllerRevision> = client.list(&path, &query, deadline)?;
                let owned_revisions = revisions.into_iter().filter(|entry| is_owned(&entry.metadata));
                let newest_revision = owned_revisions.max_by_key(|entry| entry.revision);
                revision_label = newest_revision.and_then(|entry| {
                    Some((REVISION_HASH_LABEL, entry.metadata.labels.get(REVISION_HASH_LABEL)?.clone()))
                });
            }
            WorkloadKind::Rollout => {
                revision_label = Some((ROLLOUT_HASH_LABEL, object.status.current_pod_hash.clone()));
            }
        }

        let is_new = |pod: &Pod| match (&newest_set, &revision_label) {
            (Some(set), _) => pod.metadata.controller().is_some_and(|owner| owner.name == *set),
            (None, Some((label, value))) => pod.metadata.labels.get(*label) == Some(value),
            (None, None) => false,
        };

        let pods: Vec<Pod> =
            client.list(&format!("/api/v1/namespaces/{encoded_namespace}/pods"), &query, deadline)?;
        let is_active = |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && !pod.is_finished();
        let belongs_to_workload = |pod: &Pod| {
            !matches!(kind, WorkloadKind::StatefulSet | WorkloadKind::DaemonSet) || is_owned(&pod.metadata)
        };
        let (new_pods, old_pods) =
            pods.into_iter().filter(|pod| is_active(pod) && belongs_to_workload(pod)).partition(is_new);

        let mut workload = Self::new(kind, &object);
        // After a rollback, the controller keeps the condition of the failed replica set until pods change.
        if let Some(set) = &newest_set {
            workload.failure_reason.take_if(|reason| {
                reason.starts_with("ReplicaSet \"") && !reason.contains(&format!("\"{set}\""))
            });
        }
        Ok(Some((workload, [new_pods, old_pods])))
    }

    /// Lists the workloads of a kind that match a label selector, with their names.
    pub(crate) fn list(
        client: &Client,
        kind: WorkloadKind,
        namespace: &str,
        selector: &str,
        deadline: Instant,
    ) -> kubernetes::Result<Vec<(String, Self)>> {
        let query = format!("labelSelector={}", percent_encode(selector, ""));
        let objects: Vec<WorkloadObject> = client.list(&kind.collection_path(namespace), &query, deadline)?;
        Ok(objects.iter().map(|object| (object.metadata.name.clone(), Self::new(kind, object))).collect())
    }

    pub(crate) fn kinds_with_name(
        client: &Client,
        kind: WorkloadKind,
        namespace: &str,
        name: &str,
        deadline: Instant,
    ) -> Vec<WorkloadKind> {
        let exists = |candidate: &WorkloadKind| {
            client.get::<Value>(&candidate.path(namespace, name), deadline).is_ok()
        };
        WorkloadKind::ALL.into_iter().filter(|candidate| *candidate != kind).filter(exists).collect()
    }
}

/// Returns the init containers and then the regular containers of a pod.
pub(crate) fn containers(pod: &PodSpec) -> Vec<Container> {
    pod.init_containers.iter().chain(&pod.containers).cloned().collect()
}

/// Returns the reason why old pods stay until a user acts.
fn hold_reason(kind: WorkloadKind, spec: &Spec, status: &Status) -> Option<String> {
    let partition =
        spec.update_strategy.rolling_update.as_ref().and_then(|rolling| rolling.partition).unwrap_or(0);
    if spec.paused {
        Some("it is paused".to_owned())
    } else if kind == WorkloadKind::Rollout && !matches!(status.phase.as_str(), "" | "Healthy") {
        let detail = if status.message.is_empty() { String::new() } else { format!(": {}", status.message) };
        Some(format!("it is {}{detail}", status.phase.to_lowercase()))
    } else if spec.update_strategy.kind == "OnDelete" {
        Some("they stay until you delete them (OnDelete)".to_owned())
    } else if partition > 0 {
        Some(format!("those below number {partition} stay as they are (partition)"))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    impl Workload {
        pub(crate) fn from_json(kind: WorkloadKind, object: Value) -> Self {
            Self::new(kind, &serde_json::from_value(object).unwrap())
        }
    }

    fn workload(kind: WorkloadKind, spec: &Value, status: &Value) -> Workload {
        Workload::from_json(kind, json!({"metadata": {"generation": 2}, "spec": spec, "status": status}))
    }

    #[test]
    fn a_daemon_set_counts_nodes() {
        let status = |updated| {
            json!({"observedGeneration": 2, "desiredNumberScheduled": 3, "currentNumberScheduled": 3,
                "updatedNumberScheduled": updated, "numberAvailable": 3, "numberReady": 3, "numberMisscheduled": 0})
        };
        let spec = json!({"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}});
        let daemon_set = workload(WorkloadKind::DaemonSet, &spec, &status(3));
        assert!(
            daemon_set.is_observed
                && daemon_set.is_complete
                && daemon_set.desired_pods == 3
                && daemon_set.hold_reason.is_none()
        );

        assert!(!workload(WorkloadKind::DaemonSet, &spec, &json!({"observedGeneration": 2})).is_observed);
        let daemon_set =
            workload(WorkloadKind::DaemonSet, &json!({"updateStrategy": {"type": "OnDelete"}}), &status(1));
        assert!(
            !daemon_set.is_complete
                && daemon_set.old_pods == 2
                && daemon_set.hold_reason.unwrap().contains("OnDelete")
        );
    }

    #[test]
    fn a_partition_holds_back_pods_of_a_stateful_set() {
        let status =
            json!({"observedGeneration": 2, "replicas": 3, "updatedReplicas": 1, "availableReplicas": 3});
        let spec = json!({"replicas": 3, "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}});
        let stateful_set = workload(WorkloadKind::StatefulSet, &spec, &status);
        assert!(
            !stateful_set.is_complete
                && stateful_set.is_ordered
                && stateful_set.hold_reason.unwrap().contains("below number 2")
        );

        assert!(
            !workload(WorkloadKind::StatefulSet, &json!({"podManagementPolicy": "Parallel"}), &status)
                .is_ordered
        );
    }

    /// Argo Rollouts reports a phase, and its generation as a string.
    #[test]
    fn an_argo_rollout_is_evaluated_by_its_phase() {
        let rollout = |phase: &str, generation: &str| {
            let status = json!({"observedGeneration": generation, "phase": phase, "message": "CanaryPauseStep", "replicas": 5, "updatedReplicas": 1, "availableReplicas": 5,
                "conditions": [{"type": "Progressing", "status": "True", "reason": "ReplicaSetUpdated", "message": ""}]});
            workload(WorkloadKind::Rollout, &json!({"replicas": 5, "strategy": {"canary": {}}}), &status)
        };
        assert!(rollout("Healthy", "2").is_complete && rollout("Healthy", "2").is_observed);
        assert!(!rollout("Healthy", "1").is_observed);
        assert_eq!(rollout("Paused", "2").hold_reason.as_deref(), Some("it is paused: CanaryPauseStep"));
        assert_eq!(rollout("Degraded", "2").failure_reason.as_deref(), Some("CanaryPauseStep"));
    }
}

//! Reads Deployments, `StatefulSets`, `DaemonSets` and Argo Rollouts into one common rollout status.

use std::time::Instant;

use http_client::percent_encode;
use kubernetes::{
    Client, Condition, Container, LabelSelector, ObjectMeta, Pod, PodSpec, PodTemplate, ReplicaSet,
};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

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

impl WorkloadObject {
    fn owns(&self, kind: WorkloadKind, dependent: &ObjectMeta) -> bool {
        let Some(owner) = dependent.controller() else { return false };
        owner.name == self.metadata.name && owner.kind.eq_ignore_ascii_case(kind.name())
    }

    /// Whether a pod belongs to the workload, in any revision.
    fn has_pod(&self, kind: WorkloadKind, pod: &Pod) -> bool {
        if !self.spec.selector.matches(&pod.metadata.labels) {
            return false;
        }

        match kind {
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => self.owns(kind, &pod.metadata),
            // Their pods are owned by replica sets.
            WorkloadKind::Deployment | WorkloadKind::Rollout => true,
        }
    }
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
    observed_generation: Option<Generation>,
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

/// A generation: a string in an Argo Rollout, and a number in all other kinds.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
enum Generation {
    Number(u64),
    Text(String),
}

impl Generation {
    fn number(&self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => text.parse().ok(),
        }
    }
}

impl Status {
    fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.conditions.iter().flatten()
    }
}

/// The numbers of a workload's pods.
struct PodCounts {
    desired: u32,
    /// The pods of all templates.
    current: u32,
    updated: u32,
    available: u32,
}

impl PodCounts {
    fn new(kind: WorkloadKind, spec: &Spec, status: &Status) -> Self {
        if kind == WorkloadKind::DaemonSet {
            return Self {
                desired: status.desired_number_scheduled.unwrap_or_default(),
                current: status.current_number_scheduled,
                updated: status.updated_number_scheduled,
                available: status.number_available,
            };
        }

        Self {
            desired: spec.replicas.unwrap_or(1),
            current: status.replicas,
            updated: status.updated_replicas,
            available: status.available_replicas,
        }
    }

    fn is_complete(&self) -> bool {
        self.current == self.desired && self.updated == self.desired && self.available == self.desired
    }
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
        let counts = PodCounts::new(kind, spec, status);

        // An Argo Rollout may keep its old pods for a while, without traffic.
        let is_complete =
            if kind == WorkloadKind::Rollout { status.phase == "Healthy" } else { counts.is_complete() };
        let replica_failure = status
            .conditions()
            .find(|condition| condition.kind == "ReplicaFailure" && condition.status == "True");

        Self {
            is_observed: is_observed(kind, metadata, status),
            desired_pods: counts.desired,
            is_complete,
            old_pods: counts.current.saturating_sub(counts.updated),
            hold_reason: hold_reason(kind, spec, status),
            failure_reason: failure_reason(kind, status),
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

        let dependents = Dependents { client, kind, namespace, object: &object, deadline };
        let newest = dependents.newest_revision()?;
        let pods = dependents.active_pods()?;
        let (new_pods, old_pods) = pods.into_iter().partition(|pod| newest.has_pod(pod));

        let mut workload = Self::new(kind, &object);
        // After a rollback, the controller keeps the condition of the failed replica set until pods change.
        if let Revision::ReplicaSet(set) = &newest
            && let Some(reason) = &workload.failure_reason
            && is_about_other_replica_set(reason, set)
        {
            workload.failure_reason = None;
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

    /// Returns the other kinds of which a workload with this name exists.
    pub(crate) fn kinds_with_name(
        client: &Client,
        kind: WorkloadKind,
        namespace: &str,
        name: &str,
        deadline: Instant,
    ) -> Vec<WorkloadKind> {
        let mut kinds = Vec::new();
        for other_kind in WorkloadKind::ALL {
            if other_kind == kind {
                continue;
            }

            let reply = client.get::<IgnoredAny>(&other_kind.path(namespace, name), deadline);
            if reply.is_ok() {
                kinds.push(other_kind);
            }
        }

        kinds
    }
}

/// The way to recognize the pods of one revision of a template.
enum Revision {
    /// They belong to the replica set with this name.
    ReplicaSet(String),
    /// They have this label.
    Label { key: &'static str, value: String },
    /// The controller has not created the revision yet, so it has no pods.
    Missing,
}

impl Revision {
    fn has_pod(&self, pod: &Pod) -> bool {
        match self {
            Self::ReplicaSet(name) => pod.metadata.controller().is_some_and(|owner| owner.name == *name),
            Self::Label { key, value } => pod.metadata.labels.get(*key) == Some(value),
            Self::Missing => false,
        }
    }
}

/// Lists the objects that one workload has created: replica sets, controller revisions and pods.
struct Dependents<'a> {
    client: &'a Client,
    kind: WorkloadKind,
    namespace: &'a str,
    object: &'a WorkloadObject,
    deadline: Instant,
}

impl Dependents<'_> {
    fn newest_revision(&self) -> kubernetes::Result<Revision> {
        let status = &self.object.status;
        match self.kind {
            WorkloadKind::Deployment => self.newest_replica_set(),
            WorkloadKind::DaemonSet => self.newest_controller_revision(),
            WorkloadKind::StatefulSet => {
                Ok(Revision::Label { key: REVISION_HASH_LABEL, value: status.update_revision.clone() })
            }
            WorkloadKind::Rollout => {
                Ok(Revision::Label { key: ROLLOUT_HASH_LABEL, value: status.current_pod_hash.clone() })
            }
        }
    }

    fn newest_replica_set(&self) -> kubernetes::Result<Revision> {
        let replica_sets: Vec<ReplicaSet> = self.list("/apis/apps/v1", "replicasets")?;
        let Some(number) = self.object.metadata.annotations.get(REVISION_ANNOTATION) else {
            return Ok(Revision::Missing);
        };

        for ReplicaSet { metadata, .. } in replica_sets {
            if self.object.owns(self.kind, &metadata)
                && metadata.annotations.get(REVISION_ANNOTATION) == Some(number)
            {
                return Ok(Revision::ReplicaSet(metadata.name));
            }
        }
        Ok(Revision::Missing)
    }

    fn newest_controller_revision(&self) -> kubernetes::Result<Revision> {
        let mut revisions: Vec<ControllerRevision> = self.list("/apis/apps/v1", "controllerrevisions")?;
        revisions.retain(|entry| self.object.owns(self.kind, &entry.metadata));

        if let Some(newest) = revisions.iter().max_by_key(|entry| entry.revision)
            && let Some(hash) = newest.metadata.labels.get(REVISION_HASH_LABEL)
        {
            return Ok(Revision::Label { key: REVISION_HASH_LABEL, value: hash.clone() });
        }
        Ok(Revision::Missing)
    }

    /// Returns the pods of all revisions, without terminating and finished ones.
    fn active_pods(&self) -> kubernetes::Result<Vec<Pod>> {
        let mut pods: Vec<Pod> = self.list("/api/v1", "pods")?;
        pods.retain(|pod| pod.metadata.deletion_timestamp.is_none() && !pod.is_finished());
        pods.retain(|pod| self.object.has_pod(self.kind, pod));
        Ok(pods)
    }

    /// Lists at least the objects that the workload's selector matches.
    fn list<T: DeserializeOwned>(&self, api: &str, resource: &str) -> kubernetes::Result<Vec<T>> {
        let query = self.object.spec.selector.to_query();
        let path = format!("{api}/namespaces/{}/{resource}", percent_encode(self.namespace, ""));
        self.client.list(&path, &query, self.deadline)
    }
}

/// Whether the message of a deployment's condition names a replica set, but not this one.
fn is_about_other_replica_set(message: &str, name: &str) -> bool {
    message.starts_with("ReplicaSet \"") && !message.contains(&format!("\"{name}\""))
}

/// Returns the init containers and then the regular containers of a pod.
pub(crate) fn containers(pod: &PodSpec) -> Vec<Container> {
    pod.init_containers.iter().chain(&pod.containers).cloned().collect()
}

/// Whether the status describes the newest generation.
fn is_observed(kind: WorkloadKind, metadata: &ObjectMeta, status: &Status) -> bool {
    if kind == WorkloadKind::DaemonSet && status.desired_number_scheduled.is_none() {
        return false;
    }

    let observed = status.observed_generation.as_ref().and_then(Generation::number);
    observed.is_some_and(|observed| observed >= metadata.generation)
}

/// Returns the reason why the controller has given up the rollout.
fn failure_reason(kind: WorkloadKind, status: &Status) -> Option<String> {
    if status.phase == "Degraded" {
        return Some(status.message.clone());
    }
    if kind == WorkloadKind::Rollout {
        return None;
    }

    let condition = status.conditions().find(|condition| condition.reason == "ProgressDeadlineExceeded")?;
    Some(condition.message.clone())
}

/// Returns the reason why old pods stay until a user acts.
fn hold_reason(kind: WorkloadKind, spec: &Spec, status: &Status) -> Option<String> {
    let rolling_update = spec.update_strategy.rolling_update.as_ref();
    let partition = rolling_update.and_then(|rolling| rolling.partition).unwrap_or(0);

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
    use serde_json::{Value, json};

    impl Workload {
        pub(crate) fn from_json(kind: WorkloadKind, object: Value) -> Self {
            Self::new(kind, &serde_json::from_value(object).unwrap())
        }
    }

    fn workload(kind: WorkloadKind, spec: &Value, status: &Value) -> Workload {
        Workload::from_json(kind, json!({"metadata": {"generation": 2}, "spec": spec, "status": status}))
    }

    fn has_pod(kind: WorkloadKind, selector: &Value, pod_metadata: &Value) -> bool {
        let object = json!({"metadata": {"name": "api"}, "spec": {"selector": selector}});
        let object: WorkloadObject = serde_json::from_value(object).unwrap();
        object.has_pod(kind, &serde_json::from_value(json!({"metadata": pod_metadata})).unwrap())
    }

    #[test]
    fn a_pod_must_match_the_labels_and_all_expressions_of_the_selector() {
        let selector = json!({"matchLabels": {"app": "shop"}, "matchExpressions": [
            {"key": "tier", "operator": "In", "values": ["api", "web"]},
            {"key": "preview", "operator": "DoesNotExist"},
        ]});

        for (labels, is_selected) in [
            (json!({"app": "shop", "tier": "web"}), true),
            (json!({"app": "shop", "tier": "db"}), false),
            (json!({"app": "shop"}), false),
            (json!({"app": "shop", "tier": "web", "preview": "7"}), false),
            (json!({"app": "blog", "tier": "web"}), false),
        ] {
            assert_eq!(
                has_pod(WorkloadKind::Rollout, &selector, &json!({"labels": labels})),
                is_selected,
                "{labels}"
            );
        }
    }

    #[test]
    fn a_selected_pod_of_a_stateful_set_must_also_be_owned_by_it() {
        let selector = json!({"matchExpressions": [{"key": "app", "operator": "Exists"}]});

        for (owner, is_own) in [("api", true), ("queue", false)] {
            let owner = json!({"kind": "StatefulSet", "name": owner, "controller": true});
            let metadata = json!({"labels": {"app": "shop"}, "ownerReferences": [owner]});
            assert_eq!(has_pod(WorkloadKind::StatefulSet, &selector, &metadata), is_own);
        }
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

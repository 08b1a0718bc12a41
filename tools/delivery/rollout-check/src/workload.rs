//! Who makes pods: four kinds of objects that say the same in words of their own.

use std::time::Instant;

use http_client::percent_encode;
use kubernetes::{
    Client, Condition, Container, LabelSelector, ObjectMeta, Pod, PodSpec, PodTemplate, ReplicaSet,
};
use serde::Deserialize;
use serde_json::Value;

/// Which state of the template this is, counted by the cluster.
const REVISION: &str = "deployment.kubernetes.io/revision";
/// Of which state of a set's template a pod is.
const OF_SET: &str = "controller-revision-hash";
/// Of which state of a rollout's template a pod is.
const OF_ROLLOUT: &str = "rollouts-pod-template-hash";

/// What makes pods, and makes them anew when their template changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Maker {
    #[default]
    Deployment,
    StatefulSet,
    DaemonSet,
    /// Of Argo Rollouts.
    Rollout,
}

impl Maker {
    const ALL: [Self; 4] = [Self::Deployment, Self::StatefulSet, Self::DaemonSet, Self::Rollout];

    /// The option that names it.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Deployment => "deployment",
            Self::StatefulSet => "statefulset",
            Self::DaemonSet => "daemonset",
            Self::Rollout => "rollout",
        }
    }

    fn path(self, namespace: &str, name: &str) -> String {
        let api = if self == Self::Rollout { "argoproj.io/v1alpha1" } else { "apps/v1" };
        let (namespace, name) = (percent_encode(namespace, ""), percent_encode(name, ""));
        format!("/apis/{api}/namespaces/{namespace}/{}s/{name}", self.word())
    }
}

/// An object of any of these kinds, with what is read of it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Object {
    metadata: ObjectMeta,
    spec: Spec,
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
    update_strategy: Strategy,
}

/// How a set replaces its pods.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Strategy {
    #[serde(rename = "type")]
    kind: String,
    rolling_update: Option<Rolling>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Rolling {
    /// Pods with lower numbers stay as they are.
    partition: Option<u32>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    /// Text for a rollout, a number for all others.
    observed_generation: Value,
    replicas: u32,
    updated_replicas: u32,
    available_replicas: u32,
    desired_number_scheduled: u32,
    current_number_scheduled: u32,
    updated_number_scheduled: u32,
    number_available: u32,
    update_revision: String,
    current_pod_hash: String,
    phase: String,
    message: String,
    conditions: Option<Vec<Condition>>,
}

/// A state of a daemon set's template.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ControllerRevision {
    metadata: ObjectMeta,
    revision: u64,
}

/// How far it is, by its controller.
#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    /// Whether the controller has seen the newest change: until then, all else is of the rollout before.
    pub(crate) is_seen: bool,
    /// So many pods there should be.
    pub(crate) wanted: u32,
    /// Whether all pods are new, and serve.
    pub(crate) is_through: bool,
    /// So many pods of older templates are left.
    pub(crate) old: u32,
    /// Why they stay until somebody does something.
    pub(crate) held: Option<String>,
    /// Why it goes no further.
    pub(crate) given_up: Option<String>,
    /// Why it may not have the pods it wants.
    pub(crate) refused: Option<String>,
    /// Whether a pod that is not ready, of any template, keeps all others waiting.
    pub(crate) is_ordered: bool,
    /// What runs in each pod; nothing if another object has the template.
    pub(crate) containers: Vec<Container>,
}

impl Workload {
    fn new(maker: Maker, object: &Object) -> Self {
        let Object { metadata, spec, status } = object;
        let seen = status.observed_generation.as_u64();
        let seen = seen.or_else(|| status.observed_generation.as_str()?.parse().ok());
        let (wanted, there, updated, available) = if maker == Maker::DaemonSet {
            let there = status.current_number_scheduled;
            (status.desired_number_scheduled, there, status.updated_number_scheduled, status.number_available)
        } else {
            let wanted = spec.replicas.unwrap_or(1);
            (wanted, status.replicas, status.updated_replicas, status.available_replicas)
        };
        let conditions = || status.conditions.iter().flatten();
        let late = conditions().find(|it| it.reason == "ProgressDeadlineExceeded");
        let refused = conditions().find(|it| it.kind == "ReplicaFailure" && it.status == "True");
        let is_rollout = maker == Maker::Rollout;
        Self {
            is_seen: seen.unwrap_or_default() >= metadata.generation,
            wanted,
            // A rollout may leave its old pods for a while, without traffic.
            is_through: if is_rollout {
                status.phase == "Healthy"
            } else {
                [there, updated, available] == [wanted; 3]
            },
            old: there.saturating_sub(updated),
            held: held(maker, spec, status),
            given_up: match status.phase.as_str() {
                "Degraded" => Some(status.message.clone()),
                _ => late.filter(|_| !is_rollout).map(|it| it.message.clone()),
            },
            refused: refused.map(|it| it.message.clone()),
            is_ordered: maker == Maker::StatefulSet && spec.pod_management_policy != "Parallel",
            containers: containers(&spec.template.spec),
        }
    }

    /// It, and its pods: those of its newest template first, then those of older ones. `None` if there is
    /// no such thing.
    pub(crate) fn find(
        client: &Client,
        maker: Maker,
        namespace: &str,
        name: &str,
        deadline: Instant,
    ) -> kubernetes::Result<Option<(Self, [Vec<Pod>; 2])>> {
        let object: Object = match client.get(&maker.path(namespace, name), deadline) {
            Err(error) if error.is_not_found() => return Ok(None),
            found => found?,
        };
        let labels = object.spec.selector.match_labels.iter().map(|(key, value)| format!("{key}={value}"));
        let query = format!("labelSelector={}", percent_encode(&labels.collect::<Vec<_>>().join(","), ""));
        let part = percent_encode(namespace, "");
        let is_own = |of: &ObjectMeta| {
            let owner = of.controller();
            owner.is_some_and(|owner| owner.name == name && owner.kind.eq_ignore_ascii_case(maker.word()))
        };
        // The replica set of its newest pods, or what is written on them.
        let (mut set, mut mark) = (None, None);
        match maker {
            Maker::Deployment => {
                let revision = object.metadata.annotations.get(REVISION);
                let sets = format!("/apis/apps/v1/namespaces/{part}/replicasets");
                let sets: Vec<ReplicaSet> = client.list(&sets, &query, deadline)?;
                let is_newest = |set: &ReplicaSet| {
                    revision.is_some() && set.metadata.annotations.get(REVISION) == revision
                };
                let newest = sets.into_iter().find(|set| is_own(&set.metadata) && is_newest(set));
                set = newest.map(|set| set.metadata.name);
            }
            Maker::StatefulSet => mark = Some((OF_SET, object.status.update_revision.clone())),
            Maker::DaemonSet => {
                let states = format!("/apis/apps/v1/namespaces/{part}/controllerrevisions");
                let states: Vec<ControllerRevision> = client.list(&states, &query, deadline)?;
                let own = states.into_iter().filter(|state| is_own(&state.metadata));
                let newest = own.max_by_key(|state| state.revision);
                mark = newest.and_then(|state| Some((OF_SET, state.metadata.labels.get(OF_SET)?.clone())));
            }
            Maker::Rollout => mark = Some((OF_ROLLOUT, object.status.current_pod_hash.clone())),
        }
        let is_new = |pod: &Pod| match (&set, &mark) {
            (Some(set), _) => pod.metadata.controller().is_some_and(|owner| owner.name == *set),
            (None, Some((label, value))) => pod.metadata.labels.get(*label) == Some(value),
            (None, None) => false,
        };
        let pods: Vec<Pod> = client.list(&format!("/api/v1/namespaces/{part}/pods"), &query, deadline)?;
        let stays = |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && !pod.is_finished();
        let is_ours =
            |pod: &Pod| !matches!(maker, Maker::StatefulSet | Maker::DaemonSet) || is_own(&pod.metadata);
        let (new, old) = pods.into_iter().filter(|pod| stays(pod) && is_ours(pod)).partition(is_new);
        Ok(Some((Self::new(maker, &object), [new, old])))
    }

    /// Which other kinds have something of this name.
    pub(crate) fn namesakes(
        client: &Client,
        maker: Maker,
        namespace: &str,
        name: &str,
        deadline: Instant,
    ) -> Vec<Maker> {
        let is_there = |other: &Maker| client.get::<Value>(&other.path(namespace, name), deadline).is_ok();
        Maker::ALL.into_iter().filter(|other| *other != maker).filter(is_there).collect()
    }
}

/// All that a pod runs, in the order in which it starts.
pub(crate) fn containers(pod: &PodSpec) -> Vec<Container> {
    pod.init_containers.iter().chain(&pod.containers).cloned().collect()
}

/// Why old pods stay until somebody does something.
fn held(maker: Maker, spec: &Spec, status: &Status) -> Option<String> {
    let partition = spec.update_strategy.rolling_update.as_ref().and_then(|it| it.partition).unwrap_or(0);
    if spec.paused {
        Some("it is paused".to_owned())
    } else if maker == Maker::Rollout && !matches!(status.phase.as_str(), "" | "Healthy") {
        let why = if status.message.is_empty() { String::new() } else { format!(": {}", status.message) };
        Some(format!("it is {}{why}", status.phase.to_lowercase()))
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
        pub(crate) fn read(maker: Maker, object: Value) -> Self {
            Self::new(maker, &serde_json::from_value(object).unwrap())
        }
    }

    fn read(maker: Maker, spec: &Value, status: &Value) -> Workload {
        Workload::read(maker, json!({"metadata": {"generation": 2}, "spec": spec, "status": status}))
    }

    #[test]
    fn a_daemon_set_counts_nodes() {
        let status = |updated| {
            json!({"observedGeneration": 2, "desiredNumberScheduled": 3, "currentNumberScheduled": 3,
                "updatedNumberScheduled": updated, "numberAvailable": 3, "numberReady": 3, "numberMisscheduled": 0})
        };
        let spec = json!({"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}});
        let now = read(Maker::DaemonSet, &spec, &status(3));
        assert!(now.is_seen && now.is_through && now.wanted == 3 && now.held.is_none());
        let now = read(Maker::DaemonSet, &json!({"updateStrategy": {"type": "OnDelete"}}), &status(1));
        assert!(!now.is_through && now.old == 2 && now.held.unwrap().contains("OnDelete"));
    }

    #[test]
    fn a_stateful_set_may_keep_some_pods_back() {
        let status =
            json!({"observedGeneration": 2, "replicas": 3, "updatedReplicas": 1, "availableReplicas": 3});
        let spec = json!({"replicas": 3, "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}});
        let now = read(Maker::StatefulSet, &spec, &status);
        assert!(!now.is_through && now.is_ordered && now.held.unwrap().contains("below number 2"));
        assert!(!read(Maker::StatefulSet, &json!({"podManagementPolicy": "Parallel"}), &status).is_ordered);
    }

    /// Argo Rollouts tells a phase, and its generation as text.
    #[test]
    fn a_rollout_is_where_its_controller_says_it_is() {
        let rollout = |phase: &str, seen: &str| {
            let status = json!({"observedGeneration": seen, "phase": phase, "message": "CanaryPauseStep", "replicas": 5, "updatedReplicas": 1, "availableReplicas": 5,
                "conditions": [{"type": "Progressing", "status": "True", "reason": "ReplicaSetUpdated", "message": ""}]});
            read(Maker::Rollout, &json!({"replicas": 5, "strategy": {"canary": {}}}), &status)
        };
        assert!(rollout("Healthy", "2").is_through && rollout("Healthy", "2").is_seen);
        assert!(!rollout("Healthy", "1").is_seen);
        assert_eq!(rollout("Paused", "2").held.as_deref(), Some("it is paused: CanaryPauseStep"));
        assert_eq!(rollout("Degraded", "2").given_up.as_deref(), Some("CanaryPauseStep"));
    }
}

//! Workloads and their replicas: how many may be evicted now, and whether they have recovered. Performs no I/O.
//!
//! A turn is judged against the [`Baseline`] from before it, so a workload that was broken already holds up nothing.

use std::fmt;

use kubernetes::Pod;
use serde::{Deserialize, Serialize};

const DAEMON_SET: &str = "DaemonSet";

/// The controller of some pods. All `ReplicaSets` of a `Deployment` are one workload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct WorkloadId {
    pub(crate) namespace: String,
    pub(crate) kind: String,
    pub(crate) name: String,
}

impl WorkloadId {
    /// Returns the pod's workload; `None` for a pod of a job, a static or finished pod, and one without a controller.
    pub(crate) fn from_pod(pod: &Pod) -> Option<Self> {
        // A claim owns the pod that mounts it for a backup.
        let is_task = |kind: &str| ["Job", "PersistentVolumeClaim"].contains(&kind);
        let owner = pod.metadata.controller().filter(|owner| !is_task(&owner.kind))?;
        let hash =
            if owner.kind == "ReplicaSet" { pod.metadata.labels.get("pod-template-hash") } else { None };
        let deployment = hash.and_then(|hash| owner.name.strip_suffix(hash.as_str())?.strip_suffix('-'));

        // A daemon set's pod that failed at a shutdown stands for its successor, until the controller replaces it.
        if !pod.is_mirror() && (!pod.is_finished() || pod.is_daemon_set_pod()) {
            Some(Self {
                namespace: pod.metadata.namespace.clone(),
                kind: deployment.map_or(owner.kind.as_str(), |_| "Deployment").to_owned(),
                name: deployment.unwrap_or(&owner.name).to_owned(),
            })
        } else {
            None
        }
    }

    pub(crate) fn is_daemon_set(&self) -> bool {
        self.kind == DAEMON_SET
    }

    /// Returns the controller's API path; `None` for the custom resource of an operator.
    pub(crate) fn path(&self) -> Option<String> {
        let group = match self.kind.as_str() {
            "Deployment" | "ReplicaSet" | "StatefulSet" | DAEMON_SET => "apis/apps/v1",
            "ReplicationController" => "api/v1",
            _ => return None,
        };
        Some(format!("/{group}/namespaces/{}/{}s/{}", self.namespace, self.kind.to_lowercase(), self.name))
    }
}

impl fmt::Display for WorkloadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.namespace, self.kind.to_lowercase(), self.name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReplicaState {
    Ready,
    /// Starting or failing.
    Unready,
    /// The scheduler has found no node.
    Unschedulable,
    Terminating,
}

impl ReplicaState {
    pub(crate) fn from_pod(pod: &Pod) -> Self {
        let conditions = &pod.status.conditions;
        if pod.metadata.deletion_timestamp.is_some() {
            Self::Terminating
        } else if conditions.iter().any(|condition| condition.kind == "Ready" && condition.status == "True") {
            Self::Ready
        } else if pod.spec.node_name.is_empty() && !conditions.is_empty() {
            // A pod has no condition until the scheduler has tried it.
            Self::Unschedulable
        } else {
            Self::Unready
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Replica {
    pub(crate) uid: String,
    pub(crate) state: ReplicaState,
    /// Whether it is on the node that has its turn.
    pub(crate) is_local: bool,
    /// The ID of its first container, which changes with a reboot; empty if there is none.
    pub(crate) container_id: String,
}

/// A workload as the API shows it now. A `DaemonSet` has only its pods on the node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Workload {
    pub(crate) id: WorkloadId,
    /// The number of replicas that the controller wants; `None` if it is unknown or gone.
    pub(crate) desired: Option<usize>,
    pub(crate) replicas: Vec<Replica>,
}

/// A workload that had a ready replica on a node before its turn. It is stored in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    pub(crate) id: WorkloadId,
    ready: usize,
    unready: usize,
    unschedulable: usize,
    /// The containers of the ready replicas on the node.
    container_ids: Vec<String>,
}

impl Baseline {
    /// Whether a replica was failing before the turn, as its replacements then may.
    pub(crate) fn is_degraded(&self) -> bool {
        self.unready > 0
    }
}

impl Workload {
    fn count(&self, state: ReplicaState) -> usize {
        self.replicas.iter().filter(|replica| replica.state == state).count()
    }

    pub(crate) fn local_ready(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.iter().filter(|replica| replica.is_local && replica.state == ReplicaState::Ready)
    }

    /// Returns the state to come back to; `None` if the node has no ready replica.
    pub(crate) fn baseline(&self) -> Option<Baseline> {
        self.local_ready().next()?;
        let container_ids = self.local_ready().map(|replica| replica.container_id.clone());
        Some(Baseline {
            id: self.id.clone(),
            ready: self.count(ReplicaState::Ready),
            unready: self.count(ReplicaState::Unready),
            unschedulable: self.count(ReplicaState::Unschedulable),
            container_ids: container_ids.filter(|id| !id.is_empty()).collect(),
        })
    }

    /// Corrects the replicas whose status is from before a reboot. The API shows it until the kubelet reports.
    pub(crate) fn discard_stale_status(&mut self, baseline: &Baseline) {
        for replica in &mut self.replicas {
            if replica.state == ReplicaState::Ready && baseline.container_ids.contains(&replica.container_id)
            {
                replica.state = ReplicaState::Unready;
            }
        }
    }

    /// Returns the number of ready replicas to wait for, which is lower if the workload was scaled down since.
    fn expected(&self, baseline: &Baseline) -> usize {
        let living = self.replicas.len() - self.count(ReplicaState::Terminating);
        baseline.ready.min(self.desired.map_or(self.replicas.len(), |desired| desired.max(living)))
    }

    /// Whether the replacements have no node to go to, so that waiting cannot help while the node is cordoned.
    pub(crate) fn has_nowhere_to_go(&self, baseline: &Baseline) -> bool {
        self.count(ReplicaState::Unschedulable) > baseline.unschedulable
            && self.count(ReplicaState::Unready) <= baseline.unready
            && self.count(ReplicaState::Terminating) == 0
    }

    /// Returns the number of ready replicas that may be evicted now. Half of them stay, unless there is only one.
    pub(crate) fn allowed_evictions(&self, baseline: &Baseline) -> usize {
        let ready = self.count(ReplicaState::Ready);
        let expected = self.expected(baseline);
        if expected <= 1 || self.has_nowhere_to_go(baseline) {
            return ready;
        }
        ready.saturating_sub(expected.div_ceil(2))
    }

    pub(crate) fn has_recovered(&self, baseline: &Baseline) -> bool {
        self.count(ReplicaState::Ready) >= self.expected(baseline)
    }

    pub(crate) fn describe(&self, baseline: &Baseline) -> String {
        let ready = self.count(ReplicaState::Ready);
        let cause = if self.has_nowhere_to_go(baseline) { ", no node fits" } else { "" };
        format!("{} ({ready} of {} ready{cause})", self.id, self.expected(baseline))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Builds a workload from the initials of its replicas' states; `P` is pending, for want of a node.
    fn workload(desired: Option<usize>, states: &str) -> Workload {
        let replica = |(position, state): (usize, char)| Replica {
            uid: position.to_string(),
            state: match state {
                'R' => ReplicaState::Ready,
                'U' => ReplicaState::Unready,
                'P' => ReplicaState::Unschedulable,
                _ => ReplicaState::Terminating,
            },
            is_local: true,
            container_id: position.to_string(),
        };
        let id = WorkloadId { namespace: "shop".into(), kind: "Deployment".into(), name: "web".into() };
        Workload { id, desired, replicas: states.chars().enumerate().map(replica).collect() }
    }

    fn baseline(states: &str) -> Baseline {
        workload(None, states).baseline().unwrap()
    }

    #[test]
    fn half_of_the_replicas_stay_unless_waiting_cannot_help() {
        for (before, now, allowed) in [
            ("R", "R", 1),
            ("RR", "RR", 1),
            ("RRRRR", "RRRRR", 2),
            ("RR", "RT", 0),
            ("RR", "R", 0),
            ("RR", "RU", 0),
            ("RR", "RPT", 0),
            ("RR", "RP", 1),
            ("RRR", "RP", 1),
            ("RRRR", "RRUP", 0),
            ("RRP", "RRP", 1),
            ("RU", "RU", 1),
        ] {
            let now = workload(Some(before.len()), now);
            assert_eq!(now.allowed_evictions(&baseline(before)), allowed, "{before} {now:?}");
        }
    }

    #[test]
    fn a_workload_has_recovered_with_as_many_ready_replicas_as_before_or_as_it_wants_now() {
        for (before, desired, now, has_recovered) in [
            ("RR", Some(2), "RU", false),
            ("RR", Some(2), "R", false),
            ("RR", Some(2), "RRT", true),
            ("RU", Some(2), "RU", true),
            ("RR", Some(5), "RRUUU", true),
            ("RR", Some(1), "RT", true),
            ("RR", None, "RT", false),
            ("RR", None, "", true),
        ] {
            assert_eq!(
                workload(desired, now).has_recovered(&baseline(before)),
                has_recovered,
                "{before} {now}"
            );
        }

        assert_eq!(workload(Some(2), "UU").baseline(), None);
    }

    #[test]
    fn a_container_from_before_the_reboot_is_not_ready() {
        let mut now = workload(Some(1), "R");
        now.discard_stale_status(&baseline("R"));
        assert!(!now.has_recovered(&baseline("R")));
    }

    #[test]
    fn revisions_of_a_deployment_are_one_workload_and_a_job_is_none() {
        let id = |kind: &str, name: &str| {
            let pod = json!({"metadata": {"namespace": "shop", "labels": {"pod-template-hash": "5d9"},
                "ownerReferences": [{"kind": kind, "name": name, "controller": true}]}});
            WorkloadId::from_pod(&serde_json::from_value(pod).unwrap()).map(|id| id.to_string())
        };
        assert_eq!(id("ReplicaSet", "web-5d9").unwrap(), "shop/deployment/web");
        assert_eq!(id("ReplicaSet", "web").unwrap(), "shop/replicaset/web");
        assert_eq!(id("Job", "report"), None);
    }
}

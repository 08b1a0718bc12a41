//! Cordons a node and evicts its pods.

use std::time::Instant;

use fault::{Fault, FaultKind};
use kubernetes::{Client, Node, Pod};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::Refusal;

/// The way in which pods are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// An eviction, which respects disruption budgets.
    Evict {
        /// The grace period in seconds; `None` for each pod's own.
        grace_period_secs: Option<u32>,
    },
    /// A deletion without a grace period, for a node whose kubelet cannot confirm that a pod has stopped.
    ForceDelete,
}

/// The result of one attempt to remove all pods of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The pods that were still there, as `NAMESPACE/NAME`. The node is drained if there are none.
    pub remaining: Vec<String>,
    /// The uid and name of each pod whose removal was accepted in this round.
    pub removed: Vec<(String, String)>,
    /// The last pod that could not be removed, with the reason. It names the budget, if that is the cause.
    pub blocker: Option<String>,
    /// Whether a `PodDisruptionBudget` forbade an eviction.
    pub is_blocked_by_budget: bool,
}

impl Round {
    /// Describes a drain that ends with this round.
    pub fn timeout_reason(&self) -> String {
        let names = self.remaining[..self.remaining.len().min(5)].join(", ");
        let blocker = self.blocker.as_ref().map_or_default(|blocker| format!(" ({blocker})"));
        format!("time limit reached with {} pods left: {names}{blocker}", self.remaining.len())
    }
}

/// Whether a drain evicts the pod. `DaemonSet` pods would be recreated, and static pods belong to the kubelet.
pub fn is_evictable(pod: &Pod) -> bool {
    !pod.is_mirror() && !pod.is_daemon_set_pod()
}

/// Returns the pods to evict.
pub fn evictable_pods(pods: &[Pod]) -> impl Iterator<Item = &Pod> {
    pods.iter().filter(|pod| is_evictable(pod))
}

fn format_pods(pods: &[&Pod]) -> String {
    let names: Vec<_> = pods.iter().take(5).map(|pod| pod.namespaced_name()).collect();
    let others = if pods.len() > 5 { format!(" and {} more", pods.len() - 5) } else { String::new() };
    format!("{}{others}", names.join(", "))
}

/// Checks that no running pod would lose the files of an emptyDir volume.
pub fn check_no_empty_dirs(pods: &[Pod]) -> Result<(), Refusal> {
    let has_files =
        |pod: &&Pod| !pod.is_finished() && pod.spec.volumes.iter().any(|volume| volume.empty_dir.is_some());
    let losing: Vec<_> = evictable_pods(pods).filter(has_files).collect();
    if losing.is_empty() {
        return Ok(());
    }

    Err(Refusal::guard(format!(
        "these pods would lose the files in their emptyDir volumes: {}",
        format_pods(&losing)
    ))
    .with_hint("move the pods yourself, or set maintenance.drain.delete_emptydir_data to true"))
}

/// Checks that the node's pods can be evicted, and that each will be recreated.
pub fn check_evictable(host_name: &str, node: &Node, pods: &[Pod]) -> Result<(), Refusal> {
    let pods_to_evict: Vec<_> = evictable_pods(pods).collect();
    if node.is_unreachable() && !pods_to_evict.is_empty() {
        return Err(Refusal {
            hint: Some("make sure its machine is off, then use --force"),
            ..Refusal::guard(format!(
                "{host_name} does not answer: {} would never be confirmed as gone",
                format_pods(&pods_to_evict)
            ))
        });
    }

    let unmanaged_pods: Vec<_> = pods_to_evict
        .iter()
        .filter(|pod| pod.metadata.controller().is_none() && !pod.is_finished())
        .copied()
        .collect();
    if !unmanaged_pods.is_empty() {
        return Err(Refusal {
            hint: Some("--force deletes them anyway"),
            ..Refusal::guard(format!("nothing would recreate these pods: {}", format_pods(&unmanaged_pods)))
        });
    }

    Ok(())
}

/// Lists the pods on a node.
pub fn list_pods(api: &Client, node: &str, deadline: Instant) -> kubernetes::Result<Vec<Pod>> {
    api.list("/api/v1/pods", &format!("fieldSelector=spec.nodeName%3D{node}"), deadline)
}

/// Cordons or uncordons a node. The patch includes the uid, so the API rejects it for a successor.
pub fn set_schedulable(
    api: &Client,
    node: &str,
    uid: Option<&str>,
    is_schedulable: bool,
    deadline: Instant,
) -> kubernetes::Result<()> {
    let patch = json!({"metadata": {"uid": uid}, "spec": {"unschedulable": !is_schedulable}});
    api.patch::<Node>(&Node::path(node), &patch, deadline).map(drop)
}

/// Requests the removal of each evictable pod of a node that the selector matches. The caller repeats this until none remains.
/// `request_deadline` is called once for each request.
///
/// # Errors
/// Fails if the pods cannot be listed, or a removal is rejected for a reason that a retry cannot resolve.
pub fn remove_pods(
    api: &Client,
    node: &str,
    selector: Option<&str>,
    removal: Removal,
    request_deadline: impl Fn() -> Instant,
) -> kubernetes::Result<Round> {
    let labels = selector.map_or_default(|selector| format!("&{}", kubernetes::label_query(selector)));
    let query = format!("fieldSelector=spec.nodeName%3D{node}{labels}");
    let pods: Vec<Pod> = api.list("/api/v1/pods", &query, request_deadline())?;
    remove_listed(api, &pods, removal, request_deadline)
}

/// Like [`remove_pods`], for the evictable ones among these pods.
pub fn remove_listed(
    api: &Client,
    pods: &[Pod],
    removal: Removal,
    request_deadline: impl Fn() -> Instant,
) -> kubernetes::Result<Round> {
    let mut round = Round::default();
    for pod in evictable_pods(pods) {
        round.remaining.push(pod.namespaced_name());
        let result = match removal {
            Removal::ForceDelete => api.delete(&pod.path(), &pod.metadata.uid, Some(0), request_deadline()),
            Removal::Evict { .. } if pod.metadata.deletion_timestamp.is_some() => continue,
            Removal::Evict { grace_period_secs } => api.evict(pod, grace_period_secs, request_deadline()),
        };
        match result {
            Ok(()) => round.removed.push((pod.metadata.uid.clone(), pod.namespaced_name())),
            // The pod is gone, or was replaced by one of the same name; the next round shows which.
            Err(error) if error.is_not_found() || error.code() == "conflict" => {}
            Err(error) if error.kind() == FaultKind::Unavailable => {
                let is_budget = error.code() == "budget";
                // A budget says more than a request that failed, as the last ones do at the time limit.
                if is_budget || !round.is_blocked_by_budget {
                    round.blocker = Some(format!("{}: {error}", pod.namespaced_name()));
                }
                round.is_blocked_by_budget |= is_budget;
            }
            Err(error) => return Err(error),
        }
    }

    Ok(round)
}

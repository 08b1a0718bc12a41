//! Finds the single points of failure of a platform: what stops if one host does.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use kubernetes::{Client, Node, PersistentVolume, Pod, Resources};
use platform::{Platform, Role};

use crate::{drain, identify};

/// Something that depends on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SinglePoint {
    /// The kind of dependency.
    pub kind: Kind,
    /// The name of the node or, for [`Kind::Role`], of the host.
    pub host: String,
    /// A role, a workload, a claim or a node.
    pub target: String,
    /// A sentence that names both.
    pub description: String,
}

/// The kinds of single points of failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The document has too few hosts with a role.
    Role,
    /// A workload has one pod.
    SingleReplica,
    /// All of a workload's pods are on one node.
    AllReplicas,
    /// The other nodes have no majority of a stateful workload's three or more pods.
    Quorum,
    /// A claim's data is on one node.
    LocalVolume,
    /// The other nodes have no room for a node's pods.
    Capacity,
}

/// Returns the hosts without which the document has no balancer, API server, worker or majority of etcd.
pub fn single_hosts(platform: &Platform) -> Vec<SinglePoint> {
    // Each row has a role, its hosts, the number of hosts that survives the loss of one, and the description.
    let groups = [
        ("balancer", platform.balancers().collect(), 2, "is the only balancer"),
        ("control-plane", platform.control_planes().collect(), 2, "is the only control plane"),
        ("worker", platform.with_role(Role::Worker).collect(), 2, "is the only worker"),
        ("etcd", identify::etcd_hosts(platform), 3, "is needed for the quorum of etcd"),
    ];

    let mut points = Vec::new();
    for (role, hosts, _, text) in groups.iter().filter(|(_, hosts, needed, _)| hosts.len() < *needed) {
        points.extend(hosts.iter().map(|host| SinglePoint {
            kind: Kind::Role,
            host: host.name.clone(),
            target: (*role).to_owned(),
            description: format!("{} {text}", host.name),
        }));
    }
    points
}

/// Returns `NAMESPACE/KIND/NAME` of a pod's workload; `None` for the pods of nodes and of jobs.
pub fn workload_name(pod: &Pod) -> Option<String> {
    let owner = pod.metadata.controller();
    let (kind, name) = owner.map_or(("Pod", &*pod.metadata.name), |owner| (&*owner.kind, &*owner.name));
    let hash = pod.metadata.labels.get("pod-template-hash");
    let deployment = hash.and_then(|hash| name.strip_suffix(hash)?.strip_suffix('-'));
    let (kind, name) = deployment.map_or((kind, name), |name| ("Deployment", name));
    if !drain::is_evictable(pod) || ["Job", "PersistentVolumeClaim"].contains(&kind) {
        return None;
    }
    Some(format!("{}/{}/{name}", pod.metadata.namespace, kind.to_lowercase()))
}

/// The pods and volumes of a cluster, and its nodes.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    /// All nodes.
    pub nodes: Vec<Node>,
    /// The pods that have not finished.
    pub pods: Vec<Pod>,
    /// All persistent volumes.
    pub volumes: Vec<PersistentVolume>,
}

impl Placement {
    /// Lists the objects.
    pub fn fetch(api: &Client, deadline: Instant) -> kubernetes::Result<Self> {
        let mut pods: Vec<Pod> = api.list("/api/v1/pods", "", deadline)?;
        pods.retain(|pod| !pod.is_finished());
        let volumes = api.list("/api/v1/persistentvolumes", "", deadline)?;
        Ok(Self { nodes: api.list("/api/v1/nodes", "", deadline)?, pods, volumes })
    }

    fn scheduled_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods
            .iter()
            .filter(|pod| !pod.spec.node_name.is_empty() && pod.metadata.deletion_timestamp.is_none())
    }

    /// Returns the pods that have a node and are not being deleted, by [`workload_name`].
    pub fn workloads(&self) -> BTreeMap<String, Vec<&Pod>> {
        let mut workloads: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, pod) in self.scheduled_pods().filter_map(|pod| Some((workload_name(pod)?, pod))) {
            workloads.entry(name).or_default().push(pod);
        }
        workloads
    }

    /// Returns the workloads, volumes and nodes that depend on one node.
    pub fn single_points(&self) -> Vec<SinglePoint> {
        let mut points: Vec<_> =
            self.workloads().iter().flat_map(|(name, pods)| judge_workload(name, pods)).collect();
        for volume in &self.volumes {
            points.extend(self.nodes.iter().find_map(|node| {
                let claim = volume.local_claim(node)?;
                let host = node.metadata.name.clone();
                let target = format!("{}/persistentvolumeclaim/{}", claim.namespace, claim.name);
                let description = format!("the data of {target} is only on {host}");
                Some(SinglePoint { kind: Kind::LocalVolume, host, target, description })
            }));
        }

        points.extend(self.capacity_shortages());
        points
    }

    /// Places each node's pods on the others, the largest first. Affinities between pods are not considered.
    fn capacity_shortages(&self) -> Vec<SinglePoint> {
        let mut pods_by_node: HashMap<&str, Vec<(&Pod, Resources)>> = HashMap::new();
        for pod in self.scheduled_pods() {
            pods_by_node.entry(&pod.spec.node_name).or_default().push((pod, pod.spec.requests()));
        }

        let pods_on = |node: &Node| pods_by_node.get(&*node.metadata.name).cloned().unwrap_or_default();
        let subtract = |free: Resources, used: Resources| free.combine(used, |free, used| free - used);
        let free =
            |node: &Node| pods_on(node).iter().map(|(_, used)| *used).fold(node.status.allocatable, subtract);
        let usable = self.nodes.iter().filter(|node| node.is_ready() && !node.spec.unschedulable);
        let usable: Vec<_> = usable.map(|node| (node, free(node))).collect();
        let shortage = |lost: &Node| {
            let host = lost.metadata.name.clone();
            let mut others: Vec<_> =
                usable.iter().filter(|(node, _)| node.metadata.name != host).copied().collect();
            let mut pods = pods_on(lost);
            pods.retain(|(pod, _)| pod.metadata.controller().is_some() && workload_name(pod).is_some());
            pods.sort_by(|(_, left), (_, right)| right.memory.total_cmp(&left.memory));
            // Keep the pods that find no place.
            pods.retain(|(pod, needed)| {
                // Half a millicore absorbs rounding errors.
                let fits = |free: &Resources| needed.cpu <= free.cpu + 0.0005 && needed.memory <= free.memory;
                let place = others.iter_mut().find(|(node, free)| fits(free) && pod.spec.allows(node));
                let Some((_, free)) = place else { return true };
                *free = subtract(*free, *needed);
                false
            });

            let example = pods.first()?.0.namespaced_name();
            let description =
                format!("no other node can take {} of the pods of {host}, such as {example}", pods.len());
            Some(SinglePoint { kind: Kind::Capacity, target: host.clone(), host, description })
        };
        self.nodes.iter().filter_map(shortage).collect()
    }
}

fn judge_workload(name: &str, pods: &[&Pod]) -> Vec<SinglePoint> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for pod in pods {
        *counts.entry(&pod.spec.node_name).or_default() += 1;
    }

    let total = pods.len();
    let may_vote = total >= 3 && matches!(name.split('/').nth(1), Some("statefulset" | "strimzipodset"));
    let judge = |(host, count): (&str, usize)| {
        let (kind, description) = if total == 1 {
            (Kind::SingleReplica, format!("the only pod of {name} is on {host}"))
        } else if count == total {
            (Kind::AllReplicas, format!("all {total} pods of {name} are on {host}"))
        } else if may_vote && count * 2 >= total {
            (
                Kind::Quorum,
                format!("{count} of the {total} pods of {name} are on {host}, so the rest has no majority"),
            )
        } else {
            return None;
        };
        Some(SinglePoint { kind, host: host.to_owned(), target: name.to_owned(), description })
    };
    counts.into_iter().filter_map(judge).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn pod(kind: &str, hash: &str, node: &str, memory: &str) -> Value {
        let owner = if hash.is_empty() { "app".to_owned() } else { format!("app-{hash}") };
        json!({"metadata": {"namespace": "shop", "name": "p", "labels": {"pod-template-hash": hash},
            "ownerReferences": [{"kind": kind, "name": owner, "controller": true}]},
            "spec": {"nodeName": node, "containers": [{"resources": {"requests": {"memory": memory}}}]}})
    }

    /// Returns the single points of a cluster with two workers and a tainted node, each with 4 GiB.
    fn points(pods: &[Value], volumes: &[Value]) -> Vec<(Kind, String)> {
        let node = |name: &str, taints: Value| {
            json!({"metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "zone": format!("of-{name}")}},
                "spec": {"taints": taints},
                "status": {"allocatable": {"memory": "4Gi"}, "conditions": [{"type": "Ready", "status": "True"}]}})
        };

        let taint = json!({"key": "control-plane", "effect": "NoSchedule"});
        let placement = Placement {
            nodes: from_value(json!([
                node("w1", json!([])),
                node("w2", json!([])),
                node("cp1", json!([taint]))
            ]))
            .unwrap(),
            pods: from_value(json!(pods)).unwrap(),
            volumes: from_value(json!(volumes)).unwrap(),
        };
        placement.single_points().into_iter().map(|point| (point.kind, point.host)).collect()
    }

    #[test]
    fn the_replica_sets_of_a_rollout_are_one_workload() {
        let old = pod("ReplicaSet", "a", "w1", "0");
        assert_eq!(points(&[old.clone(), pod("ReplicaSet", "b", "w2", "0")], &[]), []);
        assert_eq!(
            points(&[old, pod("ReplicaSet", "b", "w1", "0")], &[]),
            [(Kind::AllReplicas, "w1".into())]
        );
    }

    #[test]
    fn pending_pods_jobs_and_daemon_sets_do_not_count() {
        let pods = [("ReplicaSet", "w1"), ("ReplicaSet", ""), ("Job", "w2"), ("DaemonSet", "w2")];
        assert_eq!(
            points(&pods.map(|(kind, node)| pod(kind, "", node, "0")), &[]),
            [(Kind::SingleReplica, "w1".into())]
        );
    }

    #[test]
    fn only_a_stateful_workload_needs_a_majority() {
        let three = |kind| ["w1", "w2", "w2"].map(|node| pod(kind, "", node, "0"));
        assert_eq!(points(&three("StatefulSet"), &[]), [(Kind::Quorum, "w2".into())]);
        assert_eq!(points(&three("ReplicaSet"), &[]), []);
    }

    #[test]
    fn a_tainted_node_offers_no_room_and_a_daemon_set_needs_none() {
        let pods = [
            pod("ReplicaSet", "", "w1", "2Gi"),
            pod("ReplicaSet", "", "w2", "2Gi"),
            pod("DaemonSet", "", "w2", "1"),
        ];
        assert_eq!(points(&pods, &[]), [(Kind::Capacity, "w1".into())]);
    }

    #[test]
    fn a_volume_of_a_zone_with_one_node_is_not_local() {
        let volume = |key: &str, value: &str| {
            let term = json!({"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]});
            json!({"spec": {"claimRef": {"name": "data"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}},
                "status": {"phase": "Bound"}})
        };
        let volumes = [volume("zone", "of-w1"), volume("kubernetes.io/hostname", "w2")];
        assert_eq!(points(&[], &volumes), [(Kind::LocalVolume, "w2".into())]);
    }
}

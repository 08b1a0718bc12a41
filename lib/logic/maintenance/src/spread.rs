//! Chooses the pods to evict after a node has returned, since Kubernetes moves no pod back.

use std::collections::BTreeMap;
use std::time::SystemTime;

use kubernetes::{Node, Pod};

use crate::redundancy::workload_name;

/// The Cluster Autoscaler's annotation, with which a pod forbids its eviction, or allows it despite an `emptyDir`.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";

/// Returns one pod of each Deployment that is on a single node, although one of the `returned` nodes could take it.
///
/// All its pods must be older than that node's return. So a replacement that lands on the same node again stays there,
/// and callers that run at the same time choose the same pod.
pub fn pods_to_evict<'a>(pods: &'a [Pod], returned: &[(&Node, SystemTime)]) -> Vec<&'a Pod> {
    let mut deployments: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| !pod.is_finished()) {
        if let Some(name) = workload_name(pod).filter(|name| name.contains("/deployment/")) {
            deployments.entry(name).or_default().push(pod);
        }
    }
    deployments.values().filter_map(|replicas| choose(replicas, returned)).collect()
}

fn choose<'a>(replicas: &[&'a Pod], returned: &[(&Node, SystemTime)]) -> Option<&'a Pod> {
    let newest = *replicas.iter().max_by_key(|pod| (pod.metadata.created_at(), &pod.metadata.name))?;
    let created_at = newest.metadata.created_at()?;
    let node_name = &newest.spec.node_name;
    let is_crowded =
        replicas.len() > 1 && replicas.iter().all(|pod| pod.spec.node_name == *node_name && is_serving(pod));
    let has_destination = returned.iter().any(|(node, returned_at)| {
        node.metadata.name != *node_name && *returned_at > created_at && newest.spec.allows(node)
    });
    if !is_crowded || !has_destination || !newest.spec.prefers_spreading() || !is_safe_to_evict(newest) {
        return None;
    }

    Some(newest)
}

fn is_serving(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
        && pod
            .status
            .conditions
            .iter()
            .any(|condition| condition.kind == "Ready" && condition.status == "True")
}

fn is_safe_to_evict(pod: &Pod) -> bool {
    let has_data = pod
        .spec
        .volumes
        .iter()
        .any(|volume| volume.empty_dir.is_some() || volume.persistent_volume_claim.is_some());
    pod.metadata.annotations.get(SAFE_TO_EVICT).map_or(!has_data, |value| value == "true")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, from_value, json};

    use super::*;

    /// Two pods are on w1, and w2 has returned after them. Returns the evictions once `edit` has changed the newer pod.
    fn evictions(edit: impl FnOnce(&mut Value)) -> Vec<String> {
        let mut pods = ["10", "20"].map(|second| {
            json!({"metadata": {"name": second, "namespace": "shop", "labels": {"pod-template-hash": "5d"},
                    "creationTimestamp": format!("1970-01-01T00:00:{second}Z"),
                    "ownerReferences": [{"kind": "ReplicaSet", "name": "web-5d", "controller": true}]},
                "spec": {"nodeName": "w1", "topologySpreadConstraints": [{}]},
                "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
        });
        edit(&mut pods[1]);

        let pods: Vec<Pod> = from_value(json!(pods)).unwrap();
        let node = from_value(json!({"metadata": {"name": "w2"}})).unwrap();
        let returned = [(&node, SystemTime::UNIX_EPOCH + Duration::from_secs(30))];
        pods_to_evict(&pods, &returned).iter().map(|pod| pod.metadata.name.clone()).collect()
    }

    #[test]
    fn the_newest_pod_moves_if_it_has_a_constraint_or_an_anti_affinity() {
        assert_eq!(evictions(|_| ()), ["20"]);
        assert_eq!(
            evictions(|pod| pod["spec"] = json!({"nodeName": "w1", "affinity": {"podAntiAffinity": {}}})),
            ["20"]
        );
        assert!(evictions(|pod| pod["spec"] = json!({"nodeName": "w1"})).is_empty());
    }

    #[test]
    fn a_replacement_on_the_same_node_is_not_evicted_again() {
        assert!(
            evictions(|pod| pod["metadata"]["creationTimestamp"] = json!("1970-01-01T00:00:40Z")).is_empty()
        );
    }

    #[test]
    fn nothing_moves_if_it_could_do_harm_or_would_not_help() {
        for (section, field, value) in [
            ("status", "conditions", json!([])),
            ("metadata", "deletionTimestamp", json!("1970-01-01T00:00:50Z")),
            ("metadata", "annotations", json!({SAFE_TO_EVICT: "false"})),
            ("metadata", "namespace", json!("alone")),
            ("spec", "volumes", json!([{"emptyDir": {}}])),
            ("spec", "nodeSelector", json!({"disk": "ssd"})),
            ("spec", "nodeName", json!("w3")),
        ] {
            assert!(evictions(|pod| pod[section][field] = value).is_empty(), "{field}");
        }
    }
}

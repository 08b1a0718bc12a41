//! The volumes that would keep a node's pods from starting elsewhere.

use std::time::Instant;

use cluster_records::volumes::{NodeReport, REPORT};
use kubernetes::{Client, Node, ObjectMeta, PersistentVolume, Result};
use platform::Platform;
use records::NextStep;
use serde::Deserialize;
use serde_json::{Value, json};

/// With this taint, Kubernetes detaches a node's volumes at once, instead of waiting six minutes for its kubelet.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
const TAINT_VALUE: &str = "node-replace";

/// Returns the claims whose data is on the node's own disks.
pub(crate) fn local_claims(api: &Client, node: &Node, deadline: Instant) -> Result<Vec<ObjectMeta>> {
    let volumes: Vec<PersistentVolume> = api.list("/api/v1/persistentvolumes", "", deadline)?;
    Ok(volumes.iter().filter_map(|volume| volume.local_claim(node)).cloned().collect())
}

pub(crate) fn claim_target(claim: &ObjectMeta) -> String {
    format!("persistentvolumeclaim/{}/{}", claim.namespace, claim.name)
}

/// Deletes a claim, but never its successor. Returns whether it existed.
pub(crate) fn delete_claim(api: &Client, claim: &ObjectMeta, deadline: Instant) -> Result<bool> {
    let path = format!("/api/v1/namespaces/{}/persistentvolumeclaims/{}", claim.namespace, claim.name);
    match api.delete(&path, &claim.uid, None, deadline) {
        Err(error) if error.is_not_found() || error.code() == "conflict" => Ok(false),
        result => result.map(|()| true),
    }
}

/// Whether the node has reported a backup of the claim. Its pod should then not start without that data.
pub(crate) fn has_backup(platform: &Platform, node: &Node, claim: &ObjectMeta) -> bool {
    let report =
        node.metadata.annotations.get(REPORT).and_then(|text| NodeReport::parse(text)).unwrap_or_default();
    platform.offsite().is_some()
        && report.claims.get(&claim.uid).is_some_and(|attempt| attempt.saved_at.is_some())
}

/// Returns the step that brings the claims with a backup to other nodes.
pub(crate) fn restore_step(claims: &[ObjectMeta], node: &str, document: &str) -> NextStep {
    let options: String =
        claims.iter().map(|claim| format!(" --claim {}/{}", claim.namespace, claim.name)).collect();
    NextStep {
        on: "your machine".to_owned(),
        command: format!("cluster-restore-volume apply --identity backup.key{options} {document}"),
        why: format!(
            "if the disk of {node} is lost: restores its claims on other nodes; until then their pods wait"
        ),
    }
}

/// Returns the step for a claim that stays, and has no backup.
pub(crate) fn next_step(claim: &ObjectMeta, node: &str) -> NextStep {
    NextStep {
        on: "a control plane".to_owned(),
        command: format!("kubectl -n {} delete persistentvolumeclaim {}", claim.namespace, claim.name),
        why: format!(
            "only if the disk of {node} is lost: the claim's pod waits for it, and then starts with no data"
        ),
    }
}

/// Whether a network volume is attached to the node, and not yet being detached.
pub(crate) fn has_attachments(api: &Client, node: &str, deadline: Instant) -> Result<bool> {
    #[derive(Deserialize)]
    struct Attachment {
        metadata: ObjectMeta,
        spec: AttachmentSpec,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct AttachmentSpec {
        node_name: String,
    }

    let attachments: Vec<Attachment> = api.list("/apis/storage.k8s.io/v1/volumeattachments", "", deadline)?;
    Ok(attachments
        .iter()
        .any(|item| item.spec.node_name == node && item.metadata.deletion_timestamp.is_none()))
}

/// Adds or removes the taint. One that the user has set stays.
pub(crate) fn set_out_of_service(api: &Client, node: &Node, is_set: bool, deadline: Instant) -> Result<()> {
    let existing = node.spec.taints.iter().find(|taint| taint.key == OUT_OF_SERVICE);
    if existing.map_or(!is_set, |taint| is_set || taint.value != TAINT_VALUE) {
        return Ok(());
    }

    // The patch replaces the list, so it needs all fields of the other taints.
    let path = Node::path(&node.metadata.name);
    let current: Value = api.get(&path, deadline)?;
    let mut taints = current["spec"]["taints"].as_array().cloned().unwrap_or_default();
    taints.retain(|taint| taint["key"] != OUT_OF_SERVICE);
    if is_set {
        taints.push(json!({"key": OUT_OF_SERVICE, "value": TAINT_VALUE, "effect": "NoExecute"}));
    }

    let metadata =
        json!({"uid": node.metadata.uid, "resourceVersion": current["metadata"]["resourceVersion"]});
    api.patch::<Node>(&path, &json!({"metadata": metadata, "spec": {"taints": taints}}), deadline).map(drop)
}

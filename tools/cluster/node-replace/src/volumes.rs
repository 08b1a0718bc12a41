//! The volumes that would keep a node's pods from starting elsewhere.

use std::time::Instant;

use cluster_records::volumes::{NodeReport, REPORT};
use kubernetes::{Client, Node, ObjectMeta, PersistentVolume, Result, Taint};
use platform::Platform;
use records::NextStep;
use serde::Deserialize;
use serde_json::{Value, json};

/// With this taint, Kubernetes detaches a node's volumes at once, instead of waiting six minutes for its kubelet.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
const TAINT_VALUE: &str = "node-replace";

/// A `VolumeAttachment`.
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

/// The parts of a `Node` that a patch of its taints needs.
#[derive(Deserialize)]
struct TaintedNode {
    metadata: VersionMetadata,
    #[serde(default)]
    spec: TaintedNodeSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct VersionMetadata {
    resource_version: Option<String>,
}

#[derive(Default, Deserialize)]
struct TaintedNodeSpec {
    /// Unparsed, because a patch replaces the list, and so needs all fields of the other taints.
    taints: Option<Vec<Value>>,
}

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
        Ok(()) => Ok(true),
        // With 409, the claim of this name has another UID.
        Err(kubernetes::Error::Api { status: 404 | 409, .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether the node has reported a backup of the claim. Its pod should then not start without that data.
pub(crate) fn has_backup(platform: &Platform, node: &Node, claim: &ObjectMeta) -> bool {
    if platform.offsite().is_none() {
        return false;
    }
    let Some(annotation) = node.metadata.annotations.get(REPORT) else { return false };
    let report = NodeReport::parse(annotation).unwrap_or_default();
    report.claims.get(&claim.uid).is_some_and(|attempt| attempt.saved_at.is_some())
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
    let attachments: Vec<Attachment> = api.list("/apis/storage.k8s.io/v1/volumeattachments", "", deadline)?;
    Ok(attachments
        .iter()
        .any(|item| item.spec.node_name == node && item.metadata.deletion_timestamp.is_none()))
}

/// Adds or removes the taint. One that the user has set stays.
pub(crate) fn set_out_of_service(api: &Client, node: &Node, is_set: bool, deadline: Instant) -> Result<()> {
    let existing = node.spec.taints.iter().find(|taint| taint.key == OUT_OF_SERVICE);
    let needs_change = match existing {
        None => is_set,
        Some(taint) => !is_set && taint.value == TAINT_VALUE,
    };
    if !needs_change {
        return Ok(());
    }

    let path = Node::path(&node.metadata.name);
    let current: TaintedNode = api.get(&path, deadline)?;
    let mut taints = current.spec.taints.unwrap_or_default();
    taints.retain(|taint| !is_out_of_service(taint));
    if is_set {
        taints.push(json!({"key": OUT_OF_SERVICE, "value": TAINT_VALUE, "effect": "NoExecute"}));
    }

    // With the UID and the version, the patch fails if the node was replaced or changed meanwhile.
    let patch = json!({
        "metadata": {"uid": node.metadata.uid, "resourceVersion": current.metadata.resource_version},
        "spec": {"taints": taints},
    });
    api.patch::<Node>(&path, &patch, deadline)?;
    Ok(())
}

fn is_out_of_service(taint: &Value) -> bool {
    Taint::deserialize(taint).is_ok_and(|taint| taint.key == OUT_OF_SERVICE)
}

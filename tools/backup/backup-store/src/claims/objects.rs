//! The fields of pods, claims and volumes that backups and restores read.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use cluster_records::volumes::{HELPER_LABEL, OPT_OUT, is_reason};
use kubernetes::{ClaimSource, Node, NodeAffinity, ObjectMeta, PodStatus};
use serde::Deserialize;

/// The annotation with the UID of the claim whose data a restored claim continues.
pub(crate) const ORIGIN: &str = "bareplane/origin";
/// The annotation with the snapshot that was last restored into a claim.
pub(crate) const RESTORED_FROM: &str = "bareplane/restored-from";
/// The annotation with the node that backs up a claim which several nodes mount.
pub(crate) const BACKUP_NODE: &str = "bareplane/backup-node";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClaimName {
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl ClaimName {
    pub(crate) fn sibling(&self, name: &str) -> Self {
        Self { namespace: self.namespace.clone(), name: name.to_owned() }
    }

    pub(crate) fn collection_path(&self) -> String {
        format!("/api/v1/namespaces/{}/persistentvolumeclaims", self.namespace)
    }

    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.collection_path(), self.name)
    }

    pub(crate) fn pods_path(&self) -> String {
        format!("/api/v1/namespaces/{}/pods", self.namespace)
    }

    /// Returns a name for the objects that belong to this claim's backup or restore.
    pub(crate) fn derived_name(&self, purpose: &str) -> String {
        format!("bareplane-{purpose}-{:.12}", files::sha256_hex(self.to_string().as_bytes()))
    }
}

impl fmt::Display for ClaimName {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        write!(formatter, "{}/{}", self.namespace, self.name)
    }
}

impl FromStr for ClaimName {
    type Err = &'static str;

    /// The names become parts of URLs and of a policy's expression, so they have only the characters of DNS names.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some((namespace, name)) = text.split_once('/')
            && is_dns_name(namespace)
            && is_dns_name(name)
        {
            return Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() });
        }

        Err("expected NAMESPACE/NAME, such as shop/data-postgres-0")
    }
}

fn is_dns_name(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Pod {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: PodSpec,
    #[serde(default)]
    pub(crate) status: PodStatus,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PodSpec {
    pub(crate) node_name: Option<String>,
    restart_policy: Option<String>,
    #[serde(default)]
    volumes: Vec<PodVolume>,
    pub(crate) containers: Vec<Container>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodVolume {
    name: String,
    persistent_volume_claim: Option<ClaimSource>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Container {
    pub(crate) name: String,
    #[serde(default)]
    pub(crate) volume_mounts: Vec<VolumeMount>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct VolumeMount {
    pub(crate) name: String,
}

/// The job of a pod that only mounts a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Helper {
    Backup,
    Restore,
}

impl Helper {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Restore => "restore",
        }
    }
}

impl Pod {
    pub(crate) fn path(&self) -> String {
        format!("/api/v1/namespaces/{}/pods/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Returns the pod's claims, each with the name of its volume in the pod. Ephemeral volumes are not among them.
    pub(crate) fn claims(&self) -> impl Iterator<Item = (&str, ClaimName)> {
        self.spec.volumes.iter().filter_map(|volume| {
            let name = volume.persistent_volume_claim.as_ref()?.claim_name.clone();
            Some((volume.name.as_str(), ClaimName { namespace: self.metadata.namespace.clone(), name }))
        })
    }

    pub(crate) fn volume_of(&self, claim: &ClaimName) -> Option<&str> {
        self.claims().find(|(_, own)| own == claim).map(|(volume, _)| volume)
    }

    pub(crate) fn helper(&self) -> Option<Helper> {
        let label = self.metadata.labels.get(HELPER_LABEL)?;
        [Helper::Backup, Helper::Restore].into_iter().find(|helper| helper.as_str() == label)
    }

    pub(crate) fn is_finished(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    /// Whether it is meant to run for good, unlike the pod of a job.
    pub(crate) fn is_service(&self) -> bool {
        self.spec.restart_policy.as_deref() == Some("Always")
    }

    /// Whether a node has, or is about to have, the pod's volumes mounted.
    pub(crate) fn is_active(&self) -> bool {
        self.spec.node_name.is_some() && !self.is_finished() && self.metadata.deletion_timestamp.is_none()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.status.conditions.iter().any(|condition| condition.kind == "Ready" && condition.status == "True")
    }
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Claim {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: ClaimSpec,
    #[serde(default)]
    status: Phase,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClaimSpec {
    pub(crate) access_modes: Vec<String>,
    pub(crate) resources: ClaimResources,
    #[serde(default)]
    pub(crate) storage_class_name: String,
    pub(crate) volume_name: Option<String>,
    volume_mode: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ClaimResources {
    requests: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct Phase {
    #[serde(default)]
    phase: String,
}

impl Claim {
    pub(crate) fn name(&self) -> ClaimName {
        ClaimName { namespace: self.metadata.namespace.clone(), name: self.metadata.name.clone() }
    }

    pub(crate) fn bound_volume(&self) -> Option<&str> {
        if self.status.phase == "Bound" { self.spec.volume_name.as_deref() } else { None }
    }

    pub(crate) fn origin(&self) -> &str {
        self.metadata.annotations.get(ORIGIN).unwrap_or(&self.metadata.uid)
    }

    pub(crate) fn storage(&self) -> &str {
        self.spec.resources.requests.get("storage").map_or("", String::as_str)
    }

    pub(crate) fn is_block_device(&self) -> bool {
        self.spec.volume_mode.as_deref() == Some("Block")
    }

    /// Whether the claim, or each of the pods that use it, says that it needs no backup.
    pub(crate) fn is_opted_out(&self, pods: &[&Pod]) -> bool {
        has_opted_out(&self.metadata)
            || (!pods.is_empty() && pods.iter().all(|pod| has_opted_out(&pod.metadata)))
    }
}

pub(crate) fn has_opted_out(metadata: &ObjectMeta) -> bool {
    metadata.annotations.get(OPT_OUT).is_some_and(|value| is_reason(value))
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Volume {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: VolumeSpec,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct VolumeSpec {
    local: Option<PathSource>,
    host_path: Option<PathSource>,
    node_affinity: Option<NodeAffinity>,
    pub(crate) claim_ref: Option<ObjectMeta>,
    pub(crate) persistent_volume_reclaim_policy: String,
}

#[derive(Clone, Debug, Deserialize)]
struct PathSource {
    path: String,
}

impl Volume {
    pub(crate) fn path_of(name: &str) -> String {
        format!("/api/v1/persistentvolumes/{name}")
    }

    /// Returns the path on its node of a `local` or `hostPath` volume.
    pub(crate) fn host_path(&self) -> Option<&str> {
        let source = self.spec.local.as_ref().or(self.spec.host_path.as_ref())?;
        Some(&source.path)
    }

    /// Whether it is a directory that each node would take from its own disk.
    pub(crate) fn is_unpinned_directory(&self) -> bool {
        self.host_path().is_some() && self.spec.node_affinity.is_none()
    }

    pub(crate) fn allows(&self, node: &Node) -> bool {
        self.spec.node_affinity.as_ref().is_none_or(|affinity| affinity.allows(node))
    }

    /// Returns the one node that its affinity names, whether or not that exists.
    pub(crate) fn named_node(&self) -> Option<&str> {
        self.spec.node_affinity.as_ref()?.named_node()
    }
}

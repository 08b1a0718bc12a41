//! The objects that the API server returns.

use std::time::SystemTime;

use kubernetes::OwnerReference;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::document::{API_VERSION, SET_KIND};
use crate::metadata::{self, FIELD_MANAGER};

/// The metadata that users write, and that which tells who owns an object and whether it is being deleted.
const KEPT_METADATA: [&str; 7] =
    ["name", "namespace", "labels", "annotations", "finalizers", "ownerReferences", "deletionTimestamp"];

/// An application or application set as the cluster has it.
pub(crate) struct LiveObject {
    /// The complete object. Patches are computed from it, so that the fields of other writers survive.
    pub(crate) json: Value,
    pub(crate) metadata: ServerMetadata,
}

/// The metadata that the server maintains. Updates and deletions need the version and UID as preconditions.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerMetadata {
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    creation_timestamp: Option<String>,
    deletion_timestamp: Option<String>,
    managed_fields: Option<Vec<ManagedFields>>,
}

/// The server's record of one writer of an object.
#[derive(Deserialize)]
struct ManagedFields {
    #[serde(default)]
    manager: String,
}

impl LiveObject {
    pub(crate) fn decode(json: Value) -> Result<Self, http_client::Error> {
        let metadata =
            http_client::decode_field(&json, "metadata").map_err(http_client::Error::InvalidBody)?;
        Ok(Self { json, metadata })
    }

    pub(crate) fn created_at(&self) -> Option<SystemTime> {
        values::time::parse_system_time(self.metadata.creation_timestamp.as_deref()?)
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether the server has a record of the object's writers, and this command is not among them.
    pub(crate) fn is_written_only_by_others(&self) -> bool {
        let Some(writers) = &self.metadata.managed_fields else { return false };
        writers.iter().all(|writer| writer.manager != FIELD_MANAGER)
    }
}

/// An item of a list of applications or application sets.
#[derive(Deserialize)]
pub(crate) struct ListedObject {
    pub(crate) metadata: ListedMetadata,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListedMetadata {
    pub(crate) name: String,
    pub(crate) namespace: String,
    owner_references: Option<Vec<OwnerReference>>,
}

impl ListedObject {
    /// Whether an application set has generated it.
    pub(crate) fn is_generated(&self) -> bool {
        self.metadata.owner_references.iter().flatten().any(|owner| owner.kind == SET_KIND)
    }
}

#[derive(Deserialize)]
pub(crate) struct Namespace {
    pub(crate) metadata: NamespaceMetadata,
}

#[derive(Deserialize)]
pub(crate) struct NamespaceMetadata {
    pub(crate) uid: String,
}

/// Returns the fields that users write and the ownership metadata, without the fields that servers add.
pub(crate) fn strip_server_fields(live: &Value) -> Value {
    let mut live = live.clone();
    metadata::adopt(&mut live);
    if let Some(annotations) = live["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|name, _| !metadata::is_volatile(name));
    }

    let mut kept_metadata = Map::new();
    for key in KEPT_METADATA {
        if let Some(value) = live["metadata"].get(key) {
            kept_metadata.insert(key.to_owned(), value.clone());
        }
    }

    json!({"apiVersion": API_VERSION, "kind": live["kind"], "metadata": kept_metadata, "spec": live["spec"]})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_needs_a_uid_and_a_listed_object_a_name() {
        assert!(Namespace::deserialize(json!({"metadata": {"uid": "17"}})).is_ok());
        assert!(Namespace::deserialize(json!({"metadata": {"name": "kube-system"}})).is_err());

        assert!(ListedObject::deserialize(json!({"metadata": {"name": "a", "namespace": "argocd"}})).is_ok());
        assert!(ListedObject::deserialize(json!({"metadata": {"namespace": "argocd"}})).is_err());
    }
}

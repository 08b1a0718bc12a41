//! Reads and writes a cluster's applications and application sets for the plan/apply engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error, Result};
use http_client::percent_encode;
use kubernetes::Client;
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::document::{API_VERSION, CASCADE_FINALIZER, SET_KIND, SET_PREFIX, qualified_name};
use crate::{metadata, owner};

const APPLICATIONS: &str = "applications";
const SETS: &str = "applicationsets";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Argo CD's controller writes the status at any time, which makes a patch conflict.
const MAX_CONFLICTS: u32 = 5;
/// The clocks of this machine and of the API server may differ by this much.
const CLOCK_SKEW: Duration = Duration::from_mins(5);
/// Argo CD adds these finalizers to an application that has such hooks.
const HOOK_FINALIZERS: [&str; 2] =
    ["pre-delete-finalizer.argocd.argoproj.io", "post-delete-finalizer.argocd.argoproj.io"];

/// The finalizer that makes the garbage collector release an object's dependents instead of deleting them.
const ORPHAN_FINALIZER: &str = "orphan";
/// The delay between checks whether a deleted application set is gone.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The metadata of a live object. Updates and deletions need its version and UID as preconditions.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ObjectMeta {
    uid: String,
    resource_version: String,
    creation_timestamp: Option<String>,
    #[serde(flatten)]
    optional: kubernetes::ObjectMeta,
}

type LiveObject = (Value, ObjectMeta);

pub(crate) struct ApplicationStore {
    client: Client,
    deadline: Instant,
    /// The path of the document, unless it came through a pipe.
    file: Option<String>,
    /// The objects that this run has created, as the server stored them. They need not be read back.
    created: BTreeMap<String, Value>,
}

impl ApplicationStore {
    pub(crate) fn new(client: Client, deadline: Instant, file: Option<String>) -> Self {
        Self { client, deadline, file, created: BTreeMap::new() }
    }

    /// Validates documents against their schema with a server-side dry run; nothing is stored.
    pub(crate) fn validate(&self, documents: &[Value]) -> Result<()> {
        let mut errors = Vec::new();
        for document in documents {
            let path =
                format!("{}?dryRun=All&fieldValidation=Strict", collection_path(&qualified_name(document)));
            match self.client.create(&path, document, self.request_deadline()) {
                // 409: the name is taken, which the server checks only after the document has passed
                // validation.
                Ok(()) | Err(kubernetes::Error::Api { status: 409, .. }) => {}
                Err(kubernetes::Error::Api { status: 400 | 422, message, .. }) => {
                    errors.push(format!("{}: {message}", qualified_name(document)));
                }
                Err(kubernetes::Error::Api { status: 404, reason, .. }) if reason.is_empty() => {
                    let missing =
                        if document["kind"] == SET_KIND { "Argo CD's ApplicationSet" } else { "Argo CD" };
                    return Err(Error::invalid(
                        self.error_context(),
                        format!("{missing} is not installed in this cluster"),
                    ));
                }
                result => result.context(self.error_context())?,
            }
        }

        if errors.is_empty() { Ok(()) } else { Err(Error::invalid_all("judging documents", errors)) }
    }

    fn request_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + REQUEST_TIMEOUT)
    }

    fn error_context(&self) -> String {
        format!("asking {}", self.client.server())
    }

    fn get(&self, name: &str) -> Result<Option<LiveObject>> {
        let object = match self.client.get(&object_path(name), self.request_deadline()) {
            Err(error) if error.is_not_found() => return Ok(None),
            result => result.context(self.error_context())?,
        };
        let metadata =
            http_client::decode_field(&object, "metadata").map_err(http_client::Error::InvalidBody);
        Ok(Some((object, metadata.unavailable(format!("reading {}", object_path(name)))?)))
    }

    /// Patches an application with the result of `build_patch` for its current state, and retries after
    /// conflicts. Returns that state, or `None` if there is no such application.
    fn update(
        &self,
        name: &str,
        build_patch: impl Fn(&Value) -> Option<Value>,
    ) -> Result<Option<LiveObject>> {
        let mut conflicts = 0;
        loop {
            let Some(live) = self.get(name)? else { return Ok(None) };
            let Some(mut patch) = build_patch(&live.0) else { return Ok(Some(live)) };
            // A concurrent change must not be overwritten.
            patch["metadata"]["resourceVersion"] = live.1.resource_version.as_str().into();
            match self.client.patch::<Value>(&object_path(name), &patch, self.request_deadline()) {
                Err(kubernetes::Error::Api { status: 409, .. }) if conflicts < MAX_CONFLICTS => {
                    conflicts += 1;
                }
                patched => return patched.map(|_| Some(live)).context(format!("writing {name}")),
            }
        }
    }
}

/// Splits a qualified name into the resource and the namespace. A namespace may be called `applicationset`.
fn resource_and_namespace(name: &str) -> (&'static str, &str) {
    match name.strip_prefix(SET_PREFIX).and_then(|rest| rest.split_once('/')) {
        Some((namespace, _)) => (SETS, namespace),
        None => (APPLICATIONS, name.split('/').next().unwrap_or_default()),
    }
}

fn resource_path(resource: &str, namespace: &str) -> String {
    format!("/apis/{API_VERSION}/namespaces/{}/{resource}", percent_encode(namespace, ""))
}

/// Returns the API path of the collection that holds the object with this qualified name.
fn collection_path(name: &str) -> String {
    let (resource, namespace) = resource_and_namespace(name);
    resource_path(resource, namespace)
}

fn object_path(name: &str) -> String {
    format!("{}/{}", collection_path(name), percent_encode(name.rsplit('/').next().unwrap_or_default(), ""))
}

impl ObjectServer for ApplicationStore {
    /// Identifies the cluster by the UID of `kube-system`, as is usual. No namespace is needed, since names
    /// include it.
    fn target(&mut self) -> Result<ServerIdentity> {
        let uid = match self.client.get::<Value>("/api/v1/namespaces/kube-system", self.request_deadline()) {
            Err(error) if error.is_not_found() || error.is_denied() => Value::Null,
            namespace => namespace.context(self.error_context())?["metadata"]["uid"].clone(),
        };
        Ok(uid.as_str().map_or_else(
            || ServerIdentity::new("server", self.client.server()),
            |uid| ServerIdentity::new("cluster", uid),
        ))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(stored) = self.created.get(name) {
            return Ok(Some(strip_server_fields(stored)));
        }
        Ok(self.get(name)?.map(|(live, _)| strip_server_fields(&live)))
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        let build_patch = |live: &Value| {
            let mut adopted_object = live.clone();
            metadata::adopt(&mut adopted_object);
            let merged_object = metadata::merge(&adopted_object, object);
            let mut patch = json!({"spec": merge_patch(&live["spec"], &object["spec"])});
            for section in ["labels", "annotations", "finalizers"] {
                let live_section = &live["metadata"][section];
                let merged_section = &merged_object["metadata"][section];
                if live_section != merged_section {
                    patch["metadata"][section] = merge_patch(live_section, merged_section);
                }
            }
            Some(patch)
        };

        self.created.remove(name);
        if self.update(name, build_patch)?.is_none() {
            let stored =
                self.client.create_returning(&collection_path(name), object, self.request_deadline());
            self.created.insert(name.to_owned(), stored.context(format!("writing {name}"))?);
        }
        Ok(())
    }

    /// Deletes an application or set, which only undo does. Its resources or applications may predate it, so
    /// they are never deleted.
    fn remove(&mut self, name: &str) -> Result<()> {
        self.created.remove(name);
        let is_set = resource_and_namespace(name).0 == SETS;
        let without_cascade = |live: &Value| {
            let mut finalizers = metadata::finalizers(live);
            finalizers.retain(|name| !name.starts_with(CASCADE_FINALIZER));
            if is_set && !finalizers.contains(&ORPHAN_FINALIZER) {
                finalizers.push(ORPHAN_FINALIZER);
            }
            if finalizers == metadata::finalizers(live) {
                None
            } else {
                Some(json!({"metadata": {"finalizers": finalizers}}))
            }
        };

        let Some((live_object, meta)) = self.update(name, without_cascade)? else { return Ok(()) };
        if is_set {
            cli::warn(format!("{name}: removing the set without its applications, which keep running"));
        } else if without_cascade(&live_object).is_some() {
            cli::warn(format!("{name}: removing the application without its resources, which keep running"));
        }
        match self.client.delete(&object_path(name), &meta.uid, None, self.request_deadline()) {
            Err(error) if error.is_not_found() => return Ok(()),
            result => result.context(format!("removing {name}"))?,
        }

        // The set stays until the garbage collector has released its applications.
        let deadline = self.request_deadline();
        while is_set && self.get(name)?.is_some_and(|(_, meta)| meta.optional.deletion_timestamp.is_some()) {
            if Instant::now() + POLL_INTERVAL >= deadline {
                return Err(Error::unavailable(
                    format!("removing {name}"),
                    "the cluster has not released its applications yet",
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        Ok(())
    }

    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool {
        without_empty_fields(&live["spec"]) == without_empty_fields(&desired["spec"])
            && metadata::is_in_sync(live, desired)
            && !is_terminating(live)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let mut annotated_document = metadata::with_managed_keys(desired);
        if let Some(file) = &self.file {
            annotated_document["metadata"]["annotations"][metadata::FILE_ANNOTATION] = file.as_str().into();
        }

        let Some(live) = live else { return Ok(annotated_document) };
        let refuse = |reason: String, fix: &str| {
            Err(RefusedChange { name: name.to_owned(), reason, fix: Some(fix.to_owned()) })
        };
        if is_terminating(live) {
            return refuse("it is being deleted".to_owned(), "apply again when it is gone");
        }
        if let Some(owner) = owner::find_foreign_owner(live, &annotated_document) {
            return refuse(
                format!("it belongs to {owner}"),
                "change it there, or use another name; to take it over, see Owners in argo-app(1)",
            );
        }

        let mut merged_object = metadata::merge(live, &annotated_document);
        merged_object["spec"] = desired["spec"].clone();
        Ok(merged_object)
    }

    /// Reports applications and sets that have the file's owner label but are no longer in the file.
    fn unresolved_findings(&mut self, desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        let reason = "it has the owner label of this file, which no longer names it";
        let rule = Rule::new(env!("CARGO_PKG_NAME"), "left-over", Severity::Medium, reason)
            .fix("delete the application, or remove its label");
        let owner_scopes = desired.iter().filter_map(|entry| {
            let owner = entry.object.as_ref()?["metadata"]["labels"][owner::OWNER_LABEL].as_str()?;
            Some((resource_and_namespace(&entry.name).1, owner))
        });
        let desired_names: BTreeSet<_> = desired.iter().map(|entry| &entry.name).collect();

        let mut findings = Vec::new();
        for (namespace, owner) in owner_scopes.collect::<BTreeSet<_>>() {
            let query =
                format!("labelSelector={}", percent_encode(&format!("{}={owner}", owner::OWNER_LABEL), ""));
            for resource in [APPLICATIONS, SETS] {
                let is_in_file = desired_names.iter().any(|name| resource_and_namespace(name).0 == resource);
                let owned_objects: Vec<Value> = match self.client.list(
                    &resource_path(resource, namespace),
                    &query,
                    self.request_deadline(),
                ) {
                    Err(error) if !is_in_file && (error.is_not_found() || error.is_denied()) => continue,
                    objects => objects.context(self.error_context())?,
                };

                // A set's template may pass the label on to its applications.
                let left_over_names = owned_objects
                    .iter()
                    .filter(|object| !is_generated(object))
                    .map(qualified_name)
                    .filter(|name| !desired_names.contains(name));
                findings.extend(left_over_names.map(|name| rule.pass_if(&name, false)));
            }
        }

        Ok(findings)
    }

    fn is_edited(&self, live: &Value, read_back: &Value) -> bool {
        let user_fields = |object: &Value| {
            let mut finalizers = metadata::finalizers(object);
            finalizers.retain(|name| !HOOK_FINALIZERS.iter().any(|prefix| name.starts_with(prefix)));
            let metadata = &object["metadata"];
            json!([
                without_empty_fields(&object["spec"]),
                metadata["labels"],
                metadata["annotations"],
                metadata["ownerReferences"],
                finalizers
            ])
        };
        user_fields(live) != user_fields(read_back)
    }

    /// An application that this command has never written, or that is newer than the journal, is a copy.
    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        let Some((live_object, meta)) = self.get(name)? else { return Ok(true) };
        let created_at = meta.creation_timestamp.as_deref().and_then(values::time::parse_system_time);
        let has_written = live_object["metadata"]["managedFields"].is_null()
            || metadata::own_field_sets(&live_object).next().is_some();
        Ok(has_written && created_at.is_none_or(|created_at| created_at <= applied_at + CLOCK_SKEW))
    }
}

fn is_generated(object: &Value) -> bool {
    object["metadata"]["ownerReferences"]
        .as_array()
        .is_some_and(|owners| owners.iter().any(|owner| owner["kind"] == SET_KIND))
}

fn is_terminating(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// Returns the fields that users write and the ownership metadata, without the fields that servers add.
fn strip_server_fields(live: &Value) -> Value {
    let mut live = live.clone();
    metadata::adopt(&mut live);
    if let Some(annotations) = live["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|name, _| !metadata::is_volatile(name));
    }
    let keys =
        ["name", "namespace", "labels", "annotations", "finalizers", "ownerReferences", "deletionTimestamp"];
    let metadata_fields =
        keys.into_iter().filter_map(|key| Some((key.to_owned(), live["metadata"].get(key)?.clone())));
    json!({"apiVersion": API_VERSION, "kind": live["kind"], "metadata": metadata_fields.collect::<Map<_, _>>(), "spec": live["spec"]})
}

/// Returns a spec without its empty fields, which Argo CD omits when it writes one (argo-cd#15898).
fn without_empty_fields(value: &Value) -> Value {
    let is_significant = |key: &str, value: &Value| match value {
        Value::Null => false,
        Value::Bool(flag) => *flag || key == "enabled",
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty() || ["automated", "clusters"].contains(&key),
        Value::Number(_) => true,
    };

    match value {
        Value::Object(fields) => {
            // These maps hold user data, so an empty value is significant.
            let verbatim_keys = [
                "valuesObject",
                "labels",
                "annotations",
                "commonLabels",
                "commonAnnotations",
                "elements",
                "values",
                "matchLabels",
                "input",
            ];

            let normalize = |key: &str, value| {
                if verbatim_keys.contains(&key) { Value::clone(value) } else { without_empty_fields(value) }
            };
            let fields = fields.iter().map(|(key, value)| (key.clone(), normalize(key, value)));
            fields.filter(|(key, value)| is_significant(key, value)).collect::<Map<_, _>>().into()
        }
        Value::Array(items) => items.iter().map(without_empty_fields).collect(),
        other => other.clone(),
    }
}

/// Returns the JSON merge patch (RFC 7396) from `live` to `desired`; removed fields become null.
fn merge_patch(live: &Value, desired: &Value) -> Value {
    let (Value::Object(live_fields), Value::Object(desired_fields)) = (live, desired) else {
        return desired.clone();
    };
    let removed_fields = live_fields
        .keys()
        .filter(|key| !desired_fields.contains_key(*key))
        .map(|key| (key.clone(), Value::Null));
    let updated_fields = desired_fields
        .iter()
        .map(|(key, value)| (key.clone(), merge_patch(live_fields.get(key).unwrap_or(&Value::Null), value)));
    removed_fields.chain(updated_fields).collect::<Map<_, _>>().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_patch_nulls_removed_fields() {
        let live_spec = json!({"source": {"path": "a", "helm": {"x": 1}}, "syncPolicy": {"automated": {}}});
        let desired_spec = json!({"source": {"path": "b"}, "project": "p"});
        let change = json!({"source": {"path": "b", "helm": null}, "project": "p", "syncPolicy": null});
        assert_eq!(merge_patch(&live_spec, &desired_spec), change);
    }

    #[test]
    fn empty_fields_are_not_a_difference() {
        let written_spec = json!({"source": {"helm": {"valueFiles": [], "skipCrds": false}}, "ignoreDifferences": [],
            "syncPolicy": {"automated": {"prune": false}, "syncOptions": null}});
        assert_eq!(without_empty_fields(&written_spec), json!({"syncPolicy": {"automated": {}}}));

        for significant in [
            json!({"automated": {"enabled": false}}),
            json!({"revisionHistoryLimit": 0}),
            json!({"generators": [{"clusters": {}}, {"list": {"elements": [{"debug": false, "suffix": ""}]}}]}),
            json!({"managedNamespaceMetadata": {"labels": {"istio-injection": ""}}}),
            json!({"helm": {"valuesObject": {"debug": false, "nodeSelector": {}}}}),
        ] {
            assert_eq!(without_empty_fields(&significant), significant);
        }
    }
}

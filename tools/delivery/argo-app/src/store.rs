//! Reads and writes a cluster's applications and application sets for the plan/apply engine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error, Result};
use http_client::percent_encode;
use kubernetes::Client;
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::document::{API_VERSION, CASCADE_FINALIZER, SET_PREFIX, is_set, qualified_name};
use crate::live::{ListedObject, LiveObject, Namespace, strip_server_fields};
use crate::spec::{merge_patch, without_empty_fields};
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

const LEFT_OVER_RULE: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "left-over",
    Severity::Medium,
    "it has the owner label of this file, which no longer names it",
)
.fix("delete the application, or remove its label");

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
            let name = qualified_name(document);
            let path = format!("{}?dryRun=All&fieldValidation=Strict", collection_path(&name));

            match self.client.create(&path, document, self.request_deadline()) {
                // 409: the name is taken, which the server checks only after the document has passed
                // validation.
                Ok(()) | Err(kubernetes::Error::Api { status: 409, .. }) => {}
                Err(kubernetes::Error::Api { status: 400 | 422, message, .. }) => {
                    errors.push(format!("{name}: {message}"));
                }
                Err(kubernetes::Error::Api { status: 404, reason, .. }) if reason.is_empty() => {
                    let missing = if is_set(document) { "Argo CD's ApplicationSet" } else { "Argo CD" };
                    let message = format!("{missing} is not installed in this cluster");
                    return Err(Error::invalid(self.error_context(), message));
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
        let path = object_path(name);
        let json = match self.client.get(&path, self.request_deadline()) {
            Err(error) if error.is_not_found() => return Ok(None),
            result => result.context(self.error_context())?,
        };

        let live = LiveObject::decode(json).unavailable(format!("reading {path}"))?;
        Ok(Some(live))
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
            let Some(mut patch) = build_patch(&live.json) else { return Ok(Some(live)) };

            // A concurrent change must not be overwritten.
            patch["metadata"]["resourceVersion"] = live.metadata.resource_version.as_str().into();
            match self.client.patch::<IgnoredAny>(&object_path(name), &patch, self.request_deadline()) {
                Ok(_) => return Ok(Some(live)),
                Err(kubernetes::Error::Api { status: 409, .. }) if conflicts < MAX_CONFLICTS => {
                    conflicts += 1;
                }
                Err(error) => return Err(error).context(format!("writing {name}")),
            }
        }
    }

    /// Waits until a deleted set is gone. It stays until the garbage collector has released its applications.
    fn wait_for_removal(&self, name: &str) -> Result<()> {
        let deadline = self.request_deadline();
        while let Some(live) = self.get(name)?
            && live.is_terminating()
        {
            if Instant::now() + POLL_INTERVAL >= deadline {
                let reason = "the cluster has not released its applications yet";
                return Err(Error::unavailable(format!("removing {name}"), reason));
            }
            std::thread::sleep(POLL_INTERVAL);
        }

        Ok(())
    }

    /// Returns the qualified names of the applications or sets that have this owner label.
    fn list_owned(&self, resource: &str, namespace: &str, owner: &str) -> kubernetes::Result<Vec<String>> {
        let selector = format!("{}={owner}", owner::OWNER_LABEL);
        let query = format!("labelSelector={}", percent_encode(&selector, ""));
        let path = resource_path(resource, namespace);
        let mut objects: Vec<ListedObject> = self.client.list(&path, &query, self.request_deadline())?;

        // A set's template may pass the label on to its applications.
        objects.retain(|object| !object.is_generated());

        let prefix = if resource == SETS { SET_PREFIX } else { "" };
        let names = objects
            .iter()
            .map(|ListedObject { metadata }| format!("{prefix}{}/{}", metadata.namespace, metadata.name));
        Ok(names.collect())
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
    let short_name = name.rsplit('/').next().unwrap_or_default();
    format!("{}/{}", collection_path(name), percent_encode(short_name, ""))
}

impl ObjectServer for ApplicationStore {
    /// Identifies the cluster by the UID of `kube-system`, as is usual. No namespace is needed, since names
    /// include it.
    fn target(&mut self) -> Result<ServerIdentity> {
        match self.client.get::<Namespace>("/api/v1/namespaces/kube-system", self.request_deadline()) {
            Ok(namespace) => Ok(ServerIdentity::new("cluster", namespace.metadata.uid)),
            Err(error) if error.is_not_found() || error.is_denied() => {
                Ok(ServerIdentity::new("server", self.client.server()))
            }
            Err(error) => Err(error).context(self.error_context()),
        }
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        if let Some(stored) = self.created.get(name) {
            return Ok(Some(strip_server_fields(stored)));
        }

        let live = self.get(name)?;
        Ok(live.map(|live| strip_server_fields(&live.json)))
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        self.created.remove(name);

        let existing = self.update(name, |live| Some(patch_to_desired(live, object)))?;
        if existing.is_some() {
            return Ok(());
        }

        let stored = self
            .client
            .create_returning(&collection_path(name), object, self.request_deadline())
            .context(format!("writing {name}"))?;
        self.created.insert(name.to_owned(), stored);
        Ok(())
    }

    /// Deletes an application or set, which only undo does. Its resources or applications may predate it, so
    /// they are never deleted.
    fn remove(&mut self, name: &str) -> Result<()> {
        self.created.remove(name);

        let (resource, _) = resource_and_namespace(name);
        let is_set = resource == SETS;
        let Some(live) = self.update(name, |live| patch_without_cascade(live, is_set))? else {
            return Ok(());
        };
        if is_set {
            cli::warn(format!("{name}: removing the set without its applications, which keep running"));
        } else if patch_without_cascade(&live.json, is_set).is_some() {
            cli::warn(format!("{name}: removing the application without its resources, which keep running"));
        }

        match self.client.delete(&object_path(name), &live.metadata.uid, None, self.request_deadline()) {
            Err(error) if error.is_not_found() => return Ok(()),
            result => result.context(format!("removing {name}"))?,
        }

        if is_set {
            self.wait_for_removal(name)?;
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
        if is_terminating(live) {
            return Err(refusal(name, "it is being deleted", "apply again when it is gone"));
        }
        if let Some(owner) = owner::find_foreign_owner(live, &annotated_document) {
            let fix = "change it there, or use another name; to take it over, see Owners in argo-app(1)";
            return Err(refusal(name, &format!("it belongs to {owner}"), fix));
        }

        let mut merged_object = metadata::merge(live, &annotated_document);
        merged_object["spec"] = desired["spec"].clone();
        Ok(merged_object)
    }

    /// Reports applications and sets that have the file's owner label but are no longer in the file.
    fn unresolved_findings(&mut self, desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        let desired_names: BTreeSet<_> = desired.iter().map(|entry| &entry.name).collect();
        let owner_scopes: BTreeSet<_> = desired.iter().filter_map(namespace_and_owner).collect();

        let mut findings = Vec::new();
        for (namespace, owner) in owner_scopes {
            for resource in [APPLICATIONS, SETS] {
                // For a kind that the file does not use, the cluster may lack the CRD, and the account the rights.
                let is_in_file = desired_names.iter().any(|name| resource_and_namespace(name).0 == resource);
                let owned_names = match self.list_owned(resource, namespace, owner) {
                    Err(error) if !is_in_file && (error.is_not_found() || error.is_denied()) => continue,
                    names => names.context(self.error_context())?,
                };

                for name in owned_names {
                    if !desired_names.contains(&name) {
                        findings.push(LEFT_OVER_RULE.pass_if(&name, false));
                    }
                }
            }
        }

        Ok(findings)
    }

    fn is_edited(&self, live: &Value, read_back: &Value) -> bool {
        user_fields(live) != user_fields(read_back)
    }

    /// An application that this command has never written, or that is newer than the journal, is a copy.
    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        let Some(live) = self.get(name)? else { return Ok(true) };

        let is_newer = live.created_at().is_some_and(|created_at| created_at > applied_at + CLOCK_SKEW);
        Ok(!live.is_written_only_by_others() && !is_newer)
    }
}

fn refusal(name: &str, reason: &str, fix: &str) -> RefusedChange {
    RefusedChange { name: name.to_owned(), reason: reason.to_owned(), fix: Some(fix.to_owned()) }
}

/// Returns the namespace of a document and its owner label, if it has one.
fn namespace_and_owner(entry: &DesiredObject) -> Option<(&str, &str)> {
    let document = entry.object.as_ref()?;
    let owner = document["metadata"]["labels"][owner::OWNER_LABEL].as_str()?;
    let (_, namespace) = resource_and_namespace(&entry.name);
    Some((namespace, owner))
}

/// Returns the merge patch that gives a live object the desired spec and the metadata that the file manages.
fn patch_to_desired(live: &Value, desired: &Value) -> Value {
    let mut adopted_object = live.clone();
    metadata::adopt(&mut adopted_object);
    let merged_object = metadata::merge(&adopted_object, desired);

    let mut patch = json!({"spec": merge_patch(&live["spec"], &desired["spec"])});
    for section in ["labels", "annotations", "finalizers"] {
        let live_section = &live["metadata"][section];
        let merged_section = &merged_object["metadata"][section];
        if live_section != merged_section {
            patch["metadata"][section] = merge_patch(live_section, merged_section);
        }
    }

    patch
}

/// Returns the merge patch after which a deletion leaves an object's dependents alone; `None` if it does already.
fn patch_without_cascade(live: &Value, is_set: bool) -> Option<Value> {
    let live_finalizers = metadata::finalizers(live);

    let mut finalizers = live_finalizers.clone();
    finalizers.retain(|name| !name.starts_with(CASCADE_FINALIZER));
    if is_set && !finalizers.contains(&ORPHAN_FINALIZER) {
        finalizers.push(ORPHAN_FINALIZER);
    }

    if finalizers == live_finalizers {
        return None;
    }
    Some(json!({"metadata": {"finalizers": finalizers}}))
}

/// Returns the fields in which a change is a user's edit, and not the work of Argo CD.
fn user_fields(object: &Value) -> Value {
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
}

fn is_terminating(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

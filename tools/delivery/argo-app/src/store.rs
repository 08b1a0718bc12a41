//! The applications of a cluster.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error, Result};
use http_client::percent_encode;
use kubernetes::Client;
use plan_apply::{DesiredObject, ObjectServer, RefusedChange, ServerIdentity};
use records::{Finding, Rule, Severity};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::document::{CASCADE_FINALIZER, KIND, VERSION, name};
use crate::{metadata, owner};

/// An answer may take so long.
const PATIENCE: Duration = Duration::from_secs(10);
/// Argo CD's controller writes the status at any time, which makes a patch conflict.
const MAX_CONFLICTS: u32 = 5;
/// The clocks of this machine and of the API server may differ by this much.
const CLOCK_SKEW: Duration = Duration::from_mins(5);
/// Argo CD adds these finalizers to an application that has such hooks.
const HOOK_FINALIZERS: [&str; 2] =
    ["pre-delete-finalizer.argocd.argoproj.io", "post-delete-finalizer.argocd.argoproj.io"];

/// The field of a live object's metadata that a deletion needs as its precondition.
#[derive(Deserialize)]
struct ObjectMeta {
    uid: String,
}

pub(crate) struct Store {
    client: Client,
    deadline: Instant,
    /// The path of the document, unless it came through a pipe.
    file: Option<String>,
}

impl Store {
    pub(crate) fn new(client: Client, deadline: Instant, file: Option<String>) -> Self {
        Self { client, deadline, file }
    }

    /// Has the API server judge documents by the definition of their type; nothing is kept.
    pub(crate) fn judge(&self, documents: &[Value]) -> Result<()> {
        let mut wrong = Vec::new();
        for document in documents {
            let path = format!("{}?dryRun=All&fieldValidation=Strict", folder(&name(document)));
            match self.client.create(&path, document, self.soon()) {
                // One is there by that name; who gets so far is of the right form.
                Ok(()) | Err(kubernetes::Error::Api { status: 409, .. }) => {}
                Err(kubernetes::Error::Api { status: 400 | 422, message, .. }) => {
                    wrong.push(format!("{}: {message}", name(document)));
                }
                Err(kubernetes::Error::Api { status: 404, reason, .. }) if reason.is_empty() => {
                    return Err(Error::invalid(self.asking(), "Argo CD is not installed in this cluster"));
                }
                refused => refused.context(self.asking())?,
            }
        }
        if wrong.is_empty() { Ok(()) } else { Err(Error::invalid_all("judging documents", wrong)) }
    }

    fn soon(&self) -> Instant {
        self.deadline.min(Instant::now() + PATIENCE)
    }

    fn asking(&self) -> String {
        format!("asking {}", self.client.server())
    }

    fn get(&self, name: &str) -> Result<Option<Value>> {
        match self.client.get(&path(name), self.soon()) {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(Some).context(self.asking()),
        }
    }

    /// Patches an application with what `change` makes of its current state, and returns that state; `None`
    /// if there is no such application.
    fn update(&self, name: &str, change: impl Fn(&Value) -> Option<Value>) -> Result<Option<Value>> {
        let mut conflicts = 0;
        loop {
            let Some(live) = self.get(name)? else { return Ok(None) };
            let Some(mut change) = change(&live) else { return Ok(Some(live)) };
            // A concurrent change must not be overwritten.
            change["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
            match self.client.patch::<Value>(&path(name), &change, self.soon()) {
                Err(kubernetes::Error::Api { status: 409, .. }) if conflicts < MAX_CONFLICTS => {
                    conflicts += 1;
                }
                patched => return patched.map(|_| Some(live)).context(format!("writing {name}")),
            }
        }
    }
}

/// Where the applications of its namespace are.
fn folder(name: &str) -> String {
    let namespace = name.split('/').next().unwrap_or_default();
    format!("/apis/argoproj.io/v1alpha1/namespaces/{}/applications", percent_encode(namespace, ""))
}

fn path(name: &str) -> String {
    format!("{}/{}", folder(name), percent_encode(name.rsplit('/').next().unwrap_or_default(), ""))
}

impl ObjectServer for Store {
    /// Names include their namespace. The UID of kube-system is the usual ID of a cluster.
    fn target(&mut self) -> Result<ServerIdentity> {
        let uid = match self.client.get::<Value>("/api/v1/namespaces/kube-system", self.soon()) {
            Err(error) if error.is_not_found() || error.is_denied() => Value::Null,
            namespace => namespace.context(self.asking())?["metadata"]["uid"].clone(),
        };
        Ok(uid.as_str().map_or_else(
            || ServerIdentity::new("server", self.client.server()),
            |uid| ServerIdentity::new("cluster", uid),
        ))
    }

    fn read(&mut self, name: &str) -> Result<Option<Value>> {
        Ok(self.get(name)?.map(|there| kept(&there)))
    }

    fn write(&mut self, name: &str, object: &Value) -> Result<()> {
        let change = |live: &Value| {
            let mut adopted = live.clone();
            metadata::adopt(&mut adopted);
            let merged = metadata::merge(&adopted, object);
            let mut change = json!({"spec": patch(&live["spec"], &object["spec"])});
            for section in ["labels", "annotations", "finalizers"] {
                let (old, new) = (&live["metadata"][section], &merged["metadata"][section]);
                if old != new {
                    change["metadata"][section] = patch(old, new);
                }
            }
            Some(change)
        };
        match self.update(name, change)? {
            Some(_) => Ok(()),
            None => self.client.create(&folder(name), object, self.soon()).context(format!("writing {name}")),
        }
    }

    /// Only undo removes an application. Its resources may be older than it, so they are never deleted.
    fn remove(&mut self, name: &str) -> Result<()> {
        let without_cascade = |live: &Value| {
            let (cascading, others): (Vec<_>, Vec<_>) =
                metadata::finalizers(live).into_iter().partition(|name| name.starts_with(CASCADE_FINALIZER));
            (!cascading.is_empty()).then(|| json!({"metadata": {"finalizers": others}}))
        };
        let Some(live) = self.update(name, without_cascade)? else { return Ok(()) };
        if without_cascade(&live).is_some() {
            cli::warn(format!("{name}: removing the application without its resources, which keep running"));
        }
        let ObjectMeta { uid } = ObjectMeta::deserialize(&live["metadata"])
            .unavailable(format!("reading the response to GET {}", path(name)))?;
        match self.client.delete(&path(name), &uid, None, self.soon()) {
            Err(error) if error.is_not_found() => Ok(()),
            done => done.context(format!("removing {name}")),
        }
    }

    fn is_up_to_date(&self, live: &Value, wanted: &Value) -> bool {
        said(&live["spec"]) == said(&wanted["spec"]) && metadata::same(live, wanted) && !is_terminating(live)
    }

    fn merge(
        &self,
        name: &str,
        live: Option<&Value>,
        wanted: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        let mut marked = metadata::marked(wanted);
        if let Some(file) = &self.file {
            marked["metadata"]["annotations"][metadata::FILE] = file.as_str().into();
        }
        let Some(live) = live else { return Ok(marked) };
        let refuse = |by: String, fix: &str| {
            Err(RefusedChange { name: name.to_owned(), reason: by, fix: Some(fix.to_owned()) })
        };
        if is_terminating(live) {
            return refuse("it is being deleted".to_owned(), "apply again when it is gone");
        }
        if let Some(owner) = owner::other(live, &marked) {
            return refuse(
                format!("it belongs to {owner}"),
                "change it there, or use another name; to take it over, see Owners in argo-app(1)",
            );
        }
        let mut merged = metadata::merge(live, &marked);
        merged["spec"] = wanted["spec"].clone();
        Ok(merged)
    }

    /// Reports the applications of the file's owners that it no longer has.
    fn unresolved_findings(&mut self, wanted: &[DesiredObject]) -> Result<Vec<Finding>> {
        let why = "it has the owner label of this file, which no longer names it";
        let rule = Rule::new(env!("CARGO_PKG_NAME"), "left-over", Severity::Medium, why)
            .fix("delete the application, or remove its label");
        let owned = wanted.iter().filter_map(|one| {
            Some((folder(&one.name), one.object.as_ref()?["metadata"]["labels"][owner::LABEL].as_str()?))
        });
        let mut findings = Vec::new();
        for (folder, owner) in owned.collect::<BTreeSet<_>>() {
            let query = format!("labelSelector={}", percent_encode(&format!("{}={owner}", owner::LABEL), ""));
            let listed: Vec<Value> = self.client.list(&folder, &query, self.soon()).context(self.asking())?;
            let left_over = listed.iter().map(name).filter(|name| wanted.iter().all(|one| one.name != *name));
            findings.extend(left_over.map(|name| rule.pass_if(&name, false)));
        }
        Ok(findings)
    }

    fn is_edited(&self, live: &Value, read_back: &Value) -> bool {
        let by_people = |object: &Value| {
            let mut finalizers = metadata::finalizers(object);
            finalizers.retain(|name| !HOOK_FINALIZERS.iter().any(|prefix| name.starts_with(prefix)));
            let metadata = &object["metadata"];
            json!([
                said(&object["spec"]),
                metadata["labels"],
                metadata["annotations"],
                metadata["ownerReferences"],
                finalizers
            ])
        };
        by_people(live) != by_people(read_back)
    }

    /// An application that this command has never written, or that is newer than the journal, is a copy.
    fn is_original(&mut self, name: &str, _live: &Value, applied_at: SystemTime) -> Result<bool> {
        let Some(live) = self.get(name)? else { return Ok(true) };
        let created_at =
            live["metadata"]["creationTimestamp"].as_str().and_then(values::time::parse_system_time);
        let has_written =
            live["metadata"]["managedFields"].is_null() || metadata::own_field_sets(&live).next().is_some();
        Ok(has_written && created_at.is_none_or(|created_at| created_at <= applied_at + CLOCK_SKEW))
    }
}

fn is_terminating(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// What people write of an application, and who owns it, without what servers add.
fn kept(there: &Value) -> Value {
    let mut there = there.clone();
    metadata::adopt(&mut there);
    if let Some(annotations) = there["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|name, _| !metadata::is_volatile(name));
    }
    let keys =
        ["name", "namespace", "labels", "annotations", "finalizers", "ownerReferences", "deletionTimestamp"];
    let fields =
        keys.into_iter().filter_map(|key| Some((key.to_owned(), there["metadata"].get(key)?.clone())));
    json!({"apiVersion": VERSION, "kind": KIND, "metadata": fields.collect::<Map<_, _>>(), "spec": there["spec"]})
}

/// A specification without the fields that say nothing: Argo CD leaves them out when it writes one
/// (argo-cd#15898).
fn said(value: &Value) -> Value {
    let says = |key: &str, value: &Value| match value {
        Value::Null => false,
        Value::Bool(yes) => *yes || key == "enabled",
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty() || key == "automated",
        Value::Number(_) => true,
    };
    match value {
        Value::Object(fields) => {
            // In these maps of the user's own, an empty value counts.
            let verbatim = ["valuesObject", "labels", "annotations", "commonLabels", "commonAnnotations"];
            let part =
                |key: &str, value| if verbatim.contains(&key) { Value::clone(value) } else { said(value) };
            let fields = fields.iter().map(|(key, value)| (key.clone(), part(key, value)));
            fields.filter(|(key, value)| says(key, value)).collect::<Map<_, _>>().into()
        }
        Value::Array(items) => items.iter().map(said).collect(),
        other => other.clone(),
    }
}

/// What turns one value into the other (RFC 7396): what is gone is null.
fn patch(there: &Value, wanted: &Value) -> Value {
    let (Value::Object(old), Value::Object(new)) = (there, wanted) else { return wanted.clone() };
    let gone = old.keys().filter(|key| !new.contains_key(*key)).map(|key| (key.clone(), Value::Null));
    let set =
        new.iter().map(|(key, value)| (key.clone(), patch(old.get(key).unwrap_or(&Value::Null), value)));
    gone.chain(set).collect::<Map<_, _>>().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_document_no_longer_has_is_taken_away() {
        let there = json!({"source": {"path": "a", "helm": {"x": 1}}, "syncPolicy": {"automated": {}}});
        let wanted = json!({"source": {"path": "b"}, "project": "p"});
        let change = json!({"source": {"path": "b", "helm": null}, "project": "p", "syncPolicy": null});
        assert_eq!(patch(&there, &wanted), change);
    }

    #[test]
    fn a_field_that_says_nothing_is_no_difference() {
        let written = json!({"source": {"helm": {"valueFiles": [], "skipCrds": false}}, "ignoreDifferences": [],
            "syncPolicy": {"automated": {"prune": false}, "syncOptions": null}});
        assert_eq!(said(&written), json!({"syncPolicy": {"automated": {}}}));
        for telling in [
            json!({"automated": {"enabled": false}}),
            json!({"revisionHistoryLimit": 0}),
            json!({"managedNamespaceMetadata": {"labels": {"istio-injection": ""}}}),
            json!({"helm": {"valuesObject": {"debug": false, "nodeSelector": {}}}}),
        ] {
            assert_eq!(said(&telling), telling);
        }
    }
}

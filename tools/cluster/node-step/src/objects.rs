//! Kubernetes objects in manifests, and in the replies and diffs of kubectl.

use std::collections::{BTreeMap, BTreeSet};

use cli::Context;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::step::{Result, Step, failure, text, with_retries};

const MAX_DIFF_LINES: usize = 200;
/// The starts of the lines of `kubectl diff` that tell the user nothing.
const DIFF_NOISE: [&str; 4] = ["diff -u", "--- ", "-  generation: ", "+  generation: "];
/// The messages of `kubectl get` after which its reply is still complete. An object whose definition is missing does
/// not exist either.
const HARMLESS_MESSAGES: [&str; 3] = ["no matches for kind", "ensure CRDs", "Warning:"];

/// The reply of `kubectl get -f`.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Objects {
    One(Object),
    List { items: Vec<Object> },
}

impl Objects {
    pub(crate) fn into_list(self) -> Vec<Object> {
        match self {
            Self::One(object) => vec![object],
            Self::List { items } => items,
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Object {
    #[serde(default)]
    api_version: String,
    kind: String,
    pub(crate) metadata: Metadata,
    /// Unparsed, because the `spec` of a custom resource may have any form.
    #[serde(default)]
    spec: serde_json::Value,
}

/// The `spec` of a `DaemonSet` or a `StatefulSet`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WorkloadSpec {
    update_strategy: UpdateStrategy,
}

#[derive(Deserialize)]
struct UpdateStrategy {
    #[serde(rename = "type")]
    kind: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) name: String,
    namespace: Option<String>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
    #[serde(default)]
    managed_fields: Vec<ManagedFields>,
}

#[derive(Deserialize)]
struct ManagedFields {
    manager: String,
    subresource: Option<String>,
}

impl Object {
    /// Returns kubectl's name for its type: `KIND.GROUP`, or only the kind in the core group.
    pub(crate) fn resource(&self) -> String {
        match self.api_version.split_once('/') {
            Some((group, _version)) => format!("{}.{group}", self.kind),
            None => self.kind.clone(),
        }
    }

    pub(crate) fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or("default")
    }

    /// Returns `RESOURCE NAMESPACE NAME`, by which the functions of this module identify an object.
    pub(crate) fn line(&self) -> String {
        format!("{} {} {}", self.resource(), self.namespace(), self.metadata.name)
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.get(key).map(String::as_str)
    }

    /// Returns the programs that have written its fields, apart from its status.
    pub(crate) fn managers(&self) -> impl Iterator<Item = &str> {
        let entries = self.metadata.managed_fields.iter().filter(|entry| entry.subresource.is_none());
        entries.map(|entry| entry.manager.as_str())
    }

    /// Returns kubectl's words that wait until it is ready, if it can be waited for.
    pub(crate) fn readiness(&self) -> Option<Vec<&str>> {
        if self.is_updated_only_on_deletion() {
            return None;
        }

        match self.resource().as_str() {
            "Deployment.apps" | "StatefulSet.apps" | "DaemonSet.apps" => Some(vec!["rollout", "status"]),
            "Job.batch" => Some(vec!["wait", "--for", "condition=Complete"]),
            "CustomResourceDefinition.apiextensions.k8s.io" => {
                Some(vec!["wait", "--for", "condition=Established"])
            }
            _ => {
                let condition = self.annotation("bareplane/wait-for")?;
                Some(vec!["wait", "--for", condition])
            }
        }
    }

    fn is_updated_only_on_deletion(&self) -> bool {
        WorkloadSpec::deserialize(&self.spec).is_ok_and(|spec| spec.update_strategy.kind == "OnDelete")
    }
}

pub(crate) fn parse<T: DeserializeOwned>(reply: &str) -> cli::Result<T> {
    serde_json::from_str(reply).unavailable("reading kubectl's reply")
}

fn parse_objects(reply: &str) -> cli::Result<Vec<Object>> {
    // With --ignore-not-found, kubectl prints nothing if no object exists.
    if reply.trim().is_empty() {
        return Ok(Vec::new());
    }
    Ok(parse::<Objects>(reply)?.into_list())
}

/// Returns those of a manifest's objects that the cluster has.
pub(crate) fn existing(step: &Step, manifest: &str) -> cli::Result<Vec<Object>> {
    if !has_objects(manifest) {
        return Ok(Vec::new());
    }

    let words = ["kubectl", "get", "-f", "-", "--ignore-not-found", "--show-managed-fields", "-o", "json"];
    let reply = with_retries(|| {
        let output = step.run(&words, manifest)?;
        if output.exit.success() || has_only_harmless_messages(&text(&output.stderr)) {
            Ok(text(&output.stdout))
        } else {
            Err(failure(&words, &output))
        }
    })?;
    parse_objects(&reply)
}

fn has_only_harmless_messages(stderr: &str) -> bool {
    let is_harmless = |line: &str| HARMLESS_MESSAGES.iter().any(|message| line.contains(message));
    !stderr.is_empty() && stderr.lines().all(is_harmless)
}

/// As [`existing`], with a line for each object.
pub(crate) fn existing_lines(step: &Step, manifest: &str) -> cli::Result<BTreeSet<String>> {
    Ok(existing(step, manifest)?.iter().map(Object::line).collect())
}

/// Returns the resource, the namespace and the name in an object's line.
pub(crate) fn split(line: &str) -> [&str; 3] {
    let mut words = line.splitn(3, ' ');
    std::array::from_fn(|_| words.next().unwrap_or_default())
}

/// Returns the kind in an object's line.
pub(crate) fn kind(line: &str) -> &str {
    line.split(['.', ' ']).next().unwrap_or_default()
}

/// Returns `kind/name`, by which the user names an object.
pub(crate) fn label(line: &str) -> String {
    let [_, _, name] = split(line);
    format!("{}/{name}", kind(line).to_lowercase())
}

/// Runs kubectl on the object of a line. The reply is empty if its definition is gone, and the object with it.
pub(crate) fn on_object(step: &Step, line: &str, command: &[&str], operands: &[&str]) -> cli::Result<String> {
    let [resource, namespace, name] = split(line);
    let words = [&["kubectl", "-n", namespace], command, &["--", resource, name], operands].concat();
    match step.read(&words) {
        Err(error) if error.to_string().contains("doesn't have a resource type") => Ok(String::new()),
        result => result,
    }
}

/// Returns the object of a line; `None` if the cluster lacks it.
pub(crate) fn fetch(step: &Step, line: &str) -> cli::Result<Option<Object>> {
    let get = ["get", "--ignore-not-found", "--show-managed-fields", "-o", "json"];
    let reply = with_retries(|| on_object(step, line, &get, &[]))?;
    Ok(parse_objects(&reply)?.pop())
}

pub(crate) fn annotate(step: &Step, line: &str, annotations: &[&str]) -> Result {
    on_object(step, line, &["annotate", "--overwrite"], annotations)?;
    Ok(())
}

/// Makes this the namespace of objects that name none. With `--namespace`, kubectl would refuse those that name
/// another.
pub(crate) fn use_namespace(step: &Step, namespace: &str) -> Result {
    step.call(&["kubectl", "config", "set-context", "--current", "--namespace", namespace])
}

pub(crate) fn lines(text: &str) -> BTreeSet<String> {
    text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// Whether a manifest has more than comments and separators.
pub(crate) fn has_objects(manifest: &str) -> bool {
    manifest
        .lines()
        .map(|line| line.trim_start_matches("---").trim())
        .any(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Shortens the output of `kubectl diff`, which masks the values of Secrets, and drops its temporary paths.
pub(crate) fn condense(diff: &str) -> String {
    diff.lines()
        .filter(|line| !DIFF_NOISE.iter().any(|start| line.starts_with(start)))
        .take(MAX_DIFF_LINES)
        .map(|line| match diffed_object(line) {
            Some(object) => format!("+++ {object}\n"),
            None => format!("{line}\n"),
        })
        .collect()
}

/// Returns the object in a line `+++ DIRECTORY/OBJECT<tab>TIME`.
fn diffed_object(line: &str) -> Option<&str> {
    let path = line.strip_prefix("+++ ")?.split('\t').next()?;
    path.rsplit('/').next()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_diff_names_objects_without_temporary_paths() {
        let diff = "diff -u -N /tmp/L/apps.v1.Deployment.a.b /tmp/M/apps.v1.Deployment.a.b\n--- /tmp/L/apps.v1.Deployment.a.b\t2026\n\
                    +++ /tmp/M/apps.v1.Deployment.a.b\t2026\n-  generation: 1\n+  generation: 2\n+  replicas: 2\n";
        assert_eq!(condense(diff), "+++ apps.v1.Deployment.a.b\n+  replicas: 2\n");
    }

    #[test]
    fn a_manifest_in_flow_style_has_objects_and_one_of_comments_has_none() {
        assert!(has_objects("--- {apiVersion: v1, kind: ConfigMap}\n"));
        assert!(!has_objects("---\n# Source: a/templates/b.yaml\n\n"));
    }

    #[test]
    fn a_workload_that_is_replaced_only_on_deletion_is_not_waited_for() {
        let object = |strategy: &str| {
            let spec = json!({"updateStrategy": {"type": strategy}});
            parse::<Object>(&json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "a"}, "spec": spec}).to_string()).unwrap()
        };
        assert_eq!(object("RollingUpdate").line(), "DaemonSet.apps default a");
        assert!(object("RollingUpdate").readiness().is_some() && object("OnDelete").readiness().is_none());
    }

    #[test]
    fn a_custom_resource_may_have_an_update_strategy_of_another_form() {
        let metadata = json!({"name": "a", "annotations": {"bareplane/wait-for": "condition=Ready"}});
        let object = json!({"kind": "Database", "metadata": metadata, "spec": {"updateStrategy": "Smart"}});
        let object: Object = parse(&object.to_string()).unwrap();
        assert_eq!(object.readiness(), Some(vec!["wait", "--for", "condition=Ready"]));
    }
}

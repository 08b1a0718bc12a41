//! Kubernetes objects in manifests, and in the replies and diffs of kubectl.

use std::collections::{BTreeMap, BTreeSet};

use cli::Context;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::step::{Result, Step, failure, text, with_retries};

const MAX_DIFF_LINES: usize = 200;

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
    #[serde(default)]
    spec: serde_json::Value,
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
    pub(crate) fn resource(&self) -> String {
        self.api_version
            .split_once('/')
            .map_or(self.kind.clone(), |(group, _)| format!("{}.{group}", self.kind))
    }

    pub(crate) fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or("default")
    }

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
        match self.resource().as_str() {
            _ if self.spec["updateStrategy"]["type"] == "OnDelete" => None,
            "Deployment.apps" | "StatefulSet.apps" | "DaemonSet.apps" => Some(vec!["rollout", "status"]),
            "Job.batch" => Some(vec!["wait", "--for", "condition=Complete"]),
            "CustomResourceDefinition.apiextensions.k8s.io" => {
                Some(vec!["wait", "--for", "condition=Established"])
            }
            _ => self
                .metadata
                .annotations
                .get("bareplane/wait-for")
                .map(|condition| vec!["wait", "--for", condition]),
        }
    }
}

pub(crate) fn parse<T: DeserializeOwned>(reply: &str) -> cli::Result<T> {
    serde_json::from_str(reply).unavailable("reading kubectl's reply")
}

fn parse_objects(reply: &str) -> cli::Result<Vec<Object>> {
    if reply.trim().is_empty() { Ok(Vec::new()) } else { Ok(parse::<Objects>(reply)?.into_list()) }
}

/// Returns those of a manifest's objects that the cluster has.
pub(crate) fn existing(step: &Step, manifest: &str) -> cli::Result<Vec<Object>> {
    if !has_objects(manifest) {
        return Ok(Vec::new());
    }

    let words = ["kubectl", "get", "-f", "-", "--ignore-not-found", "--show-managed-fields", "-o", "json"];
    let reply = with_retries(|| {
        let output = step.run(&words, manifest)?;
        // An object whose definition is missing does not exist either.
        let is_harmless = |line: &str| {
            ["no matches for kind", "ensure CRDs", "Warning:"].iter().any(|it| line.contains(it))
        };
        let errors = text(&output.stderr);
        let is_complete = output.exit.success() || (!errors.is_empty() && errors.lines().all(is_harmless));
        if is_complete { Ok(text(&output.stdout)) } else { Err(failure(&words, &output)) }
    })?;
    parse_objects(&reply)
}

/// As [`existing`], with a line for each object.
pub(crate) fn existing_lines(step: &Step, manifest: &str) -> cli::Result<BTreeSet<String>> {
    Ok(existing(step, manifest)?.iter().map(Object::line).collect())
}

/// Returns the resource, the namespace and the name in an object's line.
pub(crate) fn split(line: &str) -> [&str; 3] {
    let mut words = line.splitn(3, ' ');
    [(); 3].map(|()| words.next().unwrap_or_default())
}

pub(crate) fn kind(line: &str) -> &str {
    line.split(['.', ' ']).next().unwrap_or_default()
}

/// Returns `kind/name`, by which the user names an object.
pub(crate) fn label(line: &str) -> String {
    format!("{}/{}", kind(line).to_lowercase(), split(line)[2])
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
    Ok(parse_objects(&with_retries(|| on_object(step, line, &get, &[]))?)?.pop())
}

pub(crate) fn annotate(step: &Step, line: &str, annotations: &[&str]) -> Result {
    Ok(on_object(step, line, &["annotate", "--overwrite"], annotations).map(drop)?)
}

/// Makes this the namespace of objects that name none. With `--namespace`, kubectl would refuse those that name
/// another.
pub(crate) fn use_namespace(step: &Step, namespace: &str) -> Result {
    step.call(&["kubectl", "config", "set-context", "--current", "--namespace", namespace])
}

pub(crate) fn lines(text: &str) -> BTreeSet<String> {
    text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

pub(crate) fn has_objects(manifest: &str) -> bool {
    manifest
        .lines()
        .map(|line| line.trim_start_matches("---").trim())
        .any(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Shortens the output of `kubectl diff`, which masks the values of Secrets, and drops its temporary paths.
pub(crate) fn condense(diff: &str) -> String {
    let is_noise = |line: &&str| {
        ["diff -u", "--- ", "-  generation: ", "+  generation: "].iter().any(|it| line.starts_with(it))
    };
    let lines = diff.lines().filter(|line| !is_noise(line)).take(MAX_DIFF_LINES);

    lines
        .map(|line| {
            match line.strip_prefix("+++ ").and_then(|it| it.split('\t').next()?.rsplit('/').next()) {
                Some(object) => format!("+++ {object}\n"),
                None => format!("{line}\n"),
            }
        })
        .collect()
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
}

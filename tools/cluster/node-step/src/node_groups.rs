//! Gives the Node objects the labels and taints of `cluster.node_groups`.
//!
//! An annotation lists those that came from the document, so that only they are removed later.

mod replies;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;

use clap::Args as Group;
use cli::Context;
use platform::{Host, NodeSettings, Taint};
use records::{Action, Finding};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use self::replies::{List, Node, Pod};
use crate::step::{ADMIN_CONF, Result, Step, exists, with_retries};
use crate::{Mode, objects};

const ANNOTATION: &str = "bareplane/node-groups";
/// Makes cluster-up run this step although the document has no groups any more.
const MARKER_DIR: &str = "/var/lib/bareplane/node-groups";

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// The hosts' names in the document
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
}

/// The content of the annotation.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Owned {
    /// The labels' keys.
    labels: BTreeSet<String>,
    /// The taints, as `KEY:EFFECT`.
    taints: BTreeSet<String>,
}

impl Owned {
    fn from_settings(settings: &NodeSettings) -> Self {
        Self {
            labels: settings.labels.keys().cloned().collect(),
            taints: settings.taints.iter().map(taint_id).collect(),
        }
    }

    /// A node owns nothing if its annotation is missing or invalid.
    fn from_node(node: &Node) -> Self {
        let Some(annotation) = node.annotation(ANNOTATION) else { return Self::default() };
        serde_json::from_str(annotation).unwrap_or_default()
    }
}

/// The change that gives a node the settings of its groups.
#[derive(Debug, PartialEq)]
struct NodeChange {
    /// A JSON merge patch.
    patch: Value,
    diff: String,
}

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    let platform = step.required_platform()?;
    if step.is_apply() {
        fs::create_dir_all(MARKER_DIR).context(format!("creating {MARKER_DIR}"))?;
    }

    let mut other_nodes = list_nodes(step)?;
    for host in args.names.iter().filter_map(|name| platform.host(name)) {
        let index = other_nodes.iter().position(|node| platform.matches_node_name(host, &node.metadata.name));
        let node = index.map(|index| other_nodes.swap_remove(index));
        update_node(step, host, node.as_ref(), &platform.node_settings(host))?;
    }

    let is_other_annotated = other_nodes.iter().any(|node| node.annotation(ANNOTATION).is_some());
    if step.is_apply() && platform.cluster.node_groups.is_empty() && !is_other_annotated {
        fs::remove_dir(MARKER_DIR).context(format!("removing {MARKER_DIR}"))?;
    }
    Ok(())
}

/// Returns the cluster's nodes; none if there is no cluster yet.
fn list_nodes(step: &Step) -> cli::Result<Vec<Node>> {
    if !exists(ADMIN_CONF) {
        return Ok(Vec::new());
    }
    let nodes: List<Node> = with_retries(|| get(step, "nodes"))?;
    Ok(nodes.items)
}

/// Checks, plans or applies the settings of one host. `node` is `None` if the host has not joined yet.
fn update_node(step: &mut Step, host: &Host, node: Option<&Node>, settings: &NodeSettings) -> Result {
    let Some(change) = plan_change(node.unwrap_or(&Node::default()), settings) else { return Ok(()) };

    if step.mode == Mode::Check {
        if let Some(node) = node {
            report_evictions(step, &host.name, node, settings)?;
        }
        return Ok(());
    }

    let name = node.map_or(&host.name, |node| &node.metadata.name);
    let object = format!("node/{name}");
    if step.is_apply() {
        with_retries(|| patch_node(step, &object, settings))?;
    }
    step.report_change(&object, Action::Update, Some(change.diff))
}

/// Reads a node again and patches it. The patch has the version that was read, so it fails if a controller has changed
/// the taints since.
fn patch_node(step: &Step, object: &str, settings: &NodeSettings) -> cli::Result<()> {
    let node: Node = get(step, object)?;
    if let Some(change) = plan_change(&node, settings) {
        step.read(&["kubectl", "patch", object, "--type=merge", "--patch", &change.patch.to_string()])?;
    }
    Ok(())
}

fn get<T: DeserializeOwned>(step: &Step, object: &str) -> cli::Result<T> {
    let reply = step.read(&["kubectl", "get", object, "--output=json"])?;
    objects::parse(&reply)
}

/// Names the pods that a new taint would evict at once, without a drain or a disruption budget.
fn report_evictions(step: &mut Step, host: &str, node: &Node, settings: &NodeSettings) -> Result {
    for taint in &settings.taints {
        if taint.effect != "NoExecute" || node.has_taint(taint) {
            continue;
        }

        let pods = list_pods(step, node)?;
        let evicted: Vec<_> =
            pods.iter().filter(|pod| pod.is_evicted_by(taint)).map(Pod::namespaced_name).collect();
        if evicted.is_empty() {
            continue;
        }

        let why =
            format!("the taint {taint} would evict pods from {host} at once, whatever their budgets say");
        let fix =
            "first give the group the effect NoSchedule, and drain its nodes; or let the pods tolerate it";
        let finding = step.finding("taint-evicts", &why, fix).with_current(evicted.join(", "));
        step.out.emit(&Finding { target: host.to_owned(), ..finding })?;
    }
    Ok(())
}

fn list_pods(step: &Step, node: &Node) -> cli::Result<Vec<Pod>> {
    let selector = format!("--field-selector=spec.nodeName={}", node.metadata.name);
    let reply = step.read(&["kubectl", "get", "pods", "-A", &selector, "--output=json"])?;
    let pods: List<Pod> = objects::parse(&reply)?;
    Ok(pods.items)
}

/// Returns the change that gives a node these settings; `None` if it has them.
fn plan_change(node: &Node, settings: &NodeSettings) -> Option<NodeChange> {
    let before = Owned::from_node(node);
    let after = Owned::from_settings(settings);

    let mut diff = String::new();
    let labels = changed_labels(node, settings, &(&before.labels | &after.labels), &mut diff);
    let taints = new_taints(node, settings, &(&before.taints | &after.taints), &mut diff);
    if diff.is_empty() {
        if before == after {
            return None;
        }
        diff = format!("+annotation {ANNOTATION}={}\n", json!(after));
    }

    let annotation = if after == Owned::default() { None } else { Some(json!(after).to_string()) };
    let patch = json!({
        "metadata": {
            "resourceVersion": node.metadata.resource_version,
            "labels": labels,
            "annotations": {ANNOTATION: annotation},
        },
        "spec": {"taints": taints},
    });
    Some(NodeChange { patch, diff })
}

/// Returns the owned labels that change, with null for those that are removed, and adds them to `diff`.
fn changed_labels(
    node: &Node,
    settings: &NodeSettings,
    owned_keys: &BTreeSet<String>,
    diff: &mut String,
) -> Map<String, Value> {
    let mut labels = Map::new();
    for key in owned_keys {
        let current = node.label(key);
        let wanted = settings.labels.get(key).map(String::as_str);
        if current == wanted {
            continue;
        }

        labels.insert(key.clone(), wanted.into());
        if let Some(value) = current {
            let _ = writeln!(diff, "-label {key}={value}");
        }
        if let Some(value) = wanted {
            let _ = writeln!(diff, "+label {key}={value}");
        }
    }
    labels
}

/// Returns all taints that the node should have, since a patch replaces the list, and adds the changes to `diff`.
fn new_taints(
    node: &Node,
    settings: &NodeSettings,
    owned_ids: &BTreeSet<String>,
    diff: &mut String,
) -> Vec<Value> {
    let mut taints = Vec::new();
    for present in &node.spec.taints {
        let is_owned = owned_ids.contains(&taint_id(&present.taint));
        if is_owned && !settings.taints.contains(&present.taint) {
            let _ = writeln!(diff, "-taint {}", present.taint);
        } else {
            taints.push(present.json.clone());
        }
    }

    for wanted in settings.taints.iter().filter(|taint| !node.has_taint(taint)) {
        let _ = writeln!(diff, "+taint {wanted}");
        taints.push(wanted.to_json());
    }
    taints
}

fn taint_id(taint: &Taint) -> String {
    format!("{}:{}", taint.key, taint.effect)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_only_what_came_from_the_document() {
        let foreign_taint = json!({"key": "gpu", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z"});
        let node = json!({
            "metadata": {
                "name": "w1",
                "labels": {"ours": "a", "theirs": "b"},
                "annotations": {ANNOTATION: r#"{"labels":["ours"],"taints":["gpu:NoSchedule"]}"#},
            },
            "spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}, foreign_taint]},
        });
        let node = Node::deserialize(node).unwrap();

        let NodeChange { mut patch, diff } = plan_change(&node, &NodeSettings::default()).unwrap();
        assert_eq!(diff, "-label ours=a\n-taint gpu:NoSchedule\n");
        assert_eq!(patch["metadata"]["labels"], json!({"ours": null}));
        assert_eq!(patch["spec"]["taints"], json!([foreign_taint]));

        patch["metadata"]["name"] = json!("w1");
        assert_eq!(plan_change(&Node::deserialize(patch).unwrap(), &NodeSettings::default()), None);
    }
}

//! Gives the Node objects the labels and taints of `cluster.node_groups`.
//!
//! An annotation lists those that came from the document, so that only they are removed later.

use std::collections::BTreeSet;
use std::fs;

use clap::Args as Group;
use cli::Context;
use platform::{NodeSettings, Taint};
use records::{Action, Finding};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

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

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    let platform = step.required_platform()?;
    if step.is_apply() {
        fs::create_dir_all(MARKER_DIR).context(format!("creating {MARKER_DIR}"))?;
    }

    let list = if exists(ADMIN_CONF) { with_retries(|| get(step, "nodes"))? } else { Value::Null };
    let mut nodes: Vec<_> = items(&list["items"]).collect();
    for host in args.names.iter().filter_map(|name| platform.host(name)) {
        let index =
            nodes.iter().position(|node| platform.matches_node_name(host, text(&node["metadata"]["name"])));
        let node = index.map(|index| nodes.swap_remove(index));
        let settings = platform.node_settings(host);
        let Some((_, diff)) = merge_patch(node.unwrap_or(&Value::Null), &settings) else { continue };
        let object = format!("node/{}", node.map_or(&*host.name, |node| text(&node["metadata"]["name"])));

        if step.mode == Mode::Check {
            if let Some(node) = node {
                report_evictions(step, &host.name, node, &settings)?;
            }
            continue;
        }

        if step.is_apply() {
            // The patch has the version that was read, so it fails if a controller has changed the taints since.
            with_retries(|| match merge_patch(&get(step, &object)?, &settings) {
                Some((patch, _)) => step
                    .read(&["kubectl", "patch", &object, "--type=merge", "--patch", &patch.to_string()])
                    .map(drop),
                None => Ok(()),
            })?;
        }
        step.report_change(&object, Action::Update, Some(diff))?;
    }

    let has_others = nodes.iter().any(|node| node["metadata"]["annotations"][ANNOTATION].is_string());
    if step.is_apply() && platform.cluster.node_groups.is_empty() && !has_others {
        fs::remove_dir(MARKER_DIR).context(format!("removing {MARKER_DIR}"))?;
    }
    Ok(())
}

/// Names the pods that a new taint would evict at once, without a drain or a disruption budget.
fn report_evictions(step: &mut Step, host: &str, node: &Value, settings: &NodeSettings) -> Result {
    let present: Vec<_> = items(&node["spec"]["taints"]).map(parse_taint).collect();
    let selector = format!("--field-selector=spec.nodeName={}", text(&node["metadata"]["name"]));

    for taint in
        settings.taints.iter().filter(|taint| taint.effect == "NoExecute" && !present.contains(taint))
    {
        let pods: Value =
            objects::parse(&step.read(&["kubectl", "get", "pods", "-A", &selector, "--output=json"])?)?;
        let evicted: Vec<_> = items(&pods["items"])
            .filter(|pod| is_evicted(pod, taint))
            .map(|pod| format!("{}/{}", text(&pod["metadata"]["namespace"]), text(&pod["metadata"]["name"])))
            .collect();

        if !evicted.is_empty() {
            let why =
                format!("the taint {taint} would evict pods from {host} at once, whatever their budgets say");
            let fix = "first give the group the effect NoSchedule, and drain its nodes; or let the pods tolerate it";
            let finding = step.finding("taint-evicts", &why, fix).with_current(evicted.join(", "));
            step.out.emit(&Finding { target: host.to_owned(), ..finding })?;
        }
    }

    Ok(())
}

fn is_evicted(pod: &Value, taint: &Taint) -> bool {
    let tolerates = |toleration: &Value| {
        let has_key = ["", &taint.key].contains(&text(&toleration["key"]));
        let has_value = toleration["operator"] == "Exists" || text(&toleration["value"]) == taint.value;
        has_key && has_value && ["", "NoExecute"].contains(&text(&toleration["effect"]))
    };
    let is_finished = ["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]));
    !is_finished && !items(&pod["spec"]["tolerations"]).any(tolerates)
}

fn get(step: &Step, object: &str) -> cli::Result<Value> {
    objects::parse(&step.read(&["kubectl", "get", object, "--output=json"])?)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn taint_id(taint: &Value) -> String {
    format!("{}:{}", text(&taint["key"]), text(&taint["effect"]))
}

fn parse_taint(taint: &Value) -> Taint {
    let [key, value, effect] = ["key", "value", "effect"].map(|field| text(&taint[field]).to_owned());
    Taint { key, value, effect }
}

/// Returns the JSON merge patch that gives a node these settings, and its diff; `None` if it has them.
fn merge_patch(node: &Value, settings: &NodeSettings) -> Option<(Value, String)> {
    let metadata = &node["metadata"];
    let before: Owned = serde_json::from_str(text(&metadata["annotations"][ANNOTATION])).unwrap_or_default();
    let after = Owned {
        labels: settings.labels.keys().cloned().collect(),
        taints: settings.taints.iter().map(|taint| taint_id(&taint.to_json())).collect(),
    };
    let mut labels = Map::new();
    let mut diff = String::new();

    for key in before.labels.union(&after.labels) {
        let current = metadata["labels"][key].as_str();
        let wanted = settings.labels.get(key).map(String::as_str);
        if current != wanted {
            labels.insert(key.clone(), wanted.into());
            diff.extend(current.map(|value| format!("-label {key}={value}\n")));
            diff.extend(wanted.map(|value| format!("+label {key}={value}\n")));
        }
    }

    let (removed, mut taints): (Vec<_>, Vec<_>) =
        items(&node["spec"]["taints"]).cloned().partition(|taint| {
            let id = taint_id(taint);
            (before.taints.contains(&id) || after.taints.contains(&id))
                && !settings.taints.contains(&parse_taint(taint))
        });
    let kept: Vec<_> = taints.iter().map(parse_taint).collect();
    let added = settings.taints.iter().filter(|taint| !kept.contains(taint));

    diff.extend(removed.iter().map(|taint| format!("-taint {}\n", parse_taint(taint))));
    diff.extend(added.clone().map(|taint| format!("+taint {taint}\n")));
    taints.extend(added.map(Taint::to_json));
    if diff.is_empty() && before != after {
        diff = format!("+annotation {ANNOTATION}={}\n", json!(after));
    }

    let annotation = if after == Owned::default() { None } else { Some(json!(after).to_string()) };
    let metadata = json!({"resourceVersion": metadata["resourceVersion"], "labels": labels, "annotations": {ANNOTATION: annotation}});
    if diff.is_empty() {
        return None;
    }
    Some((json!({"metadata": metadata, "spec": {"taints": taints}}), diff))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_matching_toleration_keeps_a_pod() {
        let taint = parse_taint(&json!({"key": "dedicated", "value": "db", "effect": "NoExecute"}));
        for (toleration, expected) in [
            (json!({"operator": "Exists"}), false),
            (json!({"key": "dedicated", "value": "db"}), false),
            (json!({"key": "dedicated", "value": "web"}), true),
            (json!({"key": "dedicated", "operator": "Exists", "effect": "NoSchedule"}), true),
        ] {
            assert_eq!(
                is_evicted(&json!({"spec": {"tolerations": [toleration]}}), &taint),
                expected,
                "{toleration}"
            );
        }
    }

    #[test]
    fn removes_only_what_came_from_the_document() {
        let node = json!({
            "metadata": {"labels": {"ours": "a", "theirs": "b"}, "annotations": {ANNOTATION: r#"{"labels":["ours"],"taints":["gpu:NoSchedule"]}"#}},
            "spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}, {"key": "gpu", "effect": "NoExecute"}]},
        });
        let (patch, diff) = merge_patch(&node, &NodeSettings::default()).unwrap();
        assert_eq!(diff, "-label ours=a\n-taint gpu:NoSchedule\n");
        assert_eq!(patch["metadata"]["labels"], json!({"ours": null}));
        assert_eq!(patch["spec"]["taints"], json!([{"key": "gpu", "effect": "NoExecute"}]));
        assert_eq!(merge_patch(&patch, &NodeSettings::default()), None);
    }
}

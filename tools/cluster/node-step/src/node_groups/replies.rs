//! The nodes and pods in kubectl's replies, reduced to what decides about labels and taints.

use std::collections::BTreeMap;

use platform::Taint;
use serde::Deserialize;
use serde_json::Value;

#[derive(Deserialize)]
pub(super) struct List<T> {
    pub(super) items: Vec<T>,
}

#[derive(Default, Deserialize)]
pub(super) struct Node {
    pub(super) metadata: Metadata,
    #[serde(default)]
    pub(super) spec: NodeSpec,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    /// Empty for a node.
    #[serde(default)]
    namespace: String,
    pub(super) resource_version: Option<String>,
    /// Here and in the annotations, an entry that is null counts as absent.
    #[serde(default)]
    labels: BTreeMap<String, Option<String>>,
    #[serde(default)]
    annotations: BTreeMap<String, Option<String>>,
}

#[derive(Default, Deserialize)]
pub(super) struct NodeSpec {
    #[serde(default)]
    pub(super) taints: Vec<NodeTaint>,
}

/// A taint of a node, with the JSON that it was read from.
#[derive(Deserialize)]
#[serde(try_from = "Value")]
pub(super) struct NodeTaint {
    pub(super) taint: Taint,
    /// A patch writes this back, so that fields such as `timeAdded` stay.
    pub(super) json: Value,
}

#[derive(Deserialize)]
struct TaintFields {
    key: String,
    #[serde(default)]
    value: String,
    effect: String,
}

impl TryFrom<Value> for NodeTaint {
    type Error = serde_json::Error;

    fn try_from(json: Value) -> Result<Self, Self::Error> {
        let TaintFields { key, value, effect } = TaintFields::deserialize(&json)?;
        Ok(Self { taint: Taint { key, value, effect }, json })
    }
}

impl Node {
    pub(super) fn label(&self, key: &str) -> Option<&str> {
        self.metadata.labels.get(key)?.as_deref()
    }

    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.get(key)?.as_deref()
    }

    pub(super) fn has_taint(&self, taint: &Taint) -> bool {
        self.spec.taints.iter().any(|present| present.taint == *taint)
    }
}

#[derive(Deserialize)]
pub(super) struct Pod {
    metadata: Metadata,
    #[serde(default)]
    spec: PodSpec,
    #[serde(default)]
    status: PodStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodSpec {
    tolerations: Vec<Toleration>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodStatus {
    phase: String,
}

/// An empty key or effect matches all.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Toleration {
    key: String,
    operator: String,
    value: String,
    effect: String,
}

impl Pod {
    pub(super) fn namespaced_name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Whether this taint, whose effect is `NoExecute`, would end the pod.
    pub(super) fn is_evicted_by(&self, taint: &Taint) -> bool {
        let is_finished = matches!(self.status.phase.as_str(), "Succeeded" | "Failed");
        let is_tolerated = self.spec.tolerations.iter().any(|toleration| toleration.tolerates(taint));
        !is_finished && !is_tolerated
    }
}

impl Toleration {
    fn tolerates(&self, taint: &Taint) -> bool {
        let has_key = self.key.is_empty() || self.key == taint.key;
        let has_value = self.operator == "Exists" || self.value == taint.value;
        let has_effect = self.effect.is_empty() || self.effect == taint.effect;
        has_key && has_value && has_effect
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_matching_toleration_keeps_a_pod() {
        let taint = Taint { key: "dedicated".into(), value: "db".into(), effect: "NoExecute".into() };
        for (toleration, expected) in [
            (json!({"operator": "Exists"}), false),
            (json!({"key": "dedicated", "value": "db"}), false),
            (json!({"key": "dedicated", "value": "web"}), true),
            (json!({"key": "dedicated", "operator": "Exists", "effect": "NoSchedule"}), true),
        ] {
            let pod = json!({"metadata": {"name": "a"}, "spec": {"tolerations": [toleration]}});
            assert_eq!(Pod::deserialize(pod).unwrap().is_evicted_by(&taint), expected, "{toleration}");
        }
    }

    #[test]
    fn a_list_needs_items_a_node_a_name_and_a_taint_an_effect() {
        let is_valid = |list: Value| List::<Node>::deserialize(list).is_ok();
        assert!(is_valid(json!({"items": [{"metadata": {"name": "w1"}}]})));
        assert!(!is_valid(json!({"kind": "Status"})));
        assert!(!is_valid(json!({"items": [{"metadata": {}}]})));
        assert!(!is_valid(
            json!({"items": [{"metadata": {"name": "w1"}, "spec": {"taints": [{"key": "a"}]}}]})
        ));
    }
}

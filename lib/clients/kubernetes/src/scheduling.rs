//! The fields that decide where a pod may run and when it may be evicted, and the rules by which they match.
//!
//! See <https://kubernetes.io/docs/concepts/scheduling-eviction/>.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::objects::{LabelSelector, Node, ObjectMeta, PodSpec, Taint, null_as_default};

/// A condition on one label, in a label selector or a node selector.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Requirement {
    key: String,
    operator: String,
    #[serde(deserialize_with = "null_as_default")]
    values: Vec<String>,
}

impl Requirement {
    fn accepts(&self, value: Option<&String>) -> bool {
        let is_listed = value.is_some_and(|value| self.values.contains(value));
        let number = |text: Option<&String>| text?.parse::<i64>().ok();
        let numbers = || number(value).zip(number(self.values.first()));

        match self.operator.as_str() {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => value.is_some(),
            "DoesNotExist" => value.is_none(),
            "Gt" => numbers().is_some_and(|(value, limit)| value > limit),
            "Lt" => numbers().is_some_and(|(value, limit)| value < limit),
            _ => false,
        }
    }
}

fn has_labels(labels: &BTreeMap<String, String>, required: &BTreeMap<String, String>) -> bool {
    required.iter().all(|(key, value)| labels.get(key) == Some(value))
}

impl LabelSelector {
    /// Whether an object with these labels is selected. An empty selector selects all.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        has_labels(labels, &self.match_labels)
            && self.match_expressions.iter().all(|required| required.accepts(labels.get(&required.key)))
    }

    /// Returns a query for a list that holds at least the selected objects.
    pub fn to_query(&self) -> String {
        let pairs: Vec<_> = self.match_labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
        label_query(&pairs.join(","))
    }
}

/// Returns the query for a label selector in kubectl's syntax.
pub fn label_query(selector: &str) -> String {
    format!("labelSelector={}", http_client::percent_encode(selector, ""))
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeSelectorTerm {
    #[serde(deserialize_with = "null_as_default")]
    match_expressions: Vec<Requirement>,
    /// Conditions on `metadata.name`, the only field that the API accepts here.
    #[serde(deserialize_with = "null_as_default")]
    match_fields: Vec<Requirement>,
}

/// The nodes to which a pod or a persistent volume is restricted. Preferences are not read.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct NodeAffinity {
    #[serde(alias = "requiredDuringSchedulingIgnoredDuringExecution")]
    required: Option<NodeSelector>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeSelector {
    #[serde(deserialize_with = "null_as_default")]
    node_selector_terms: Vec<NodeSelectorTerm>,
}

impl NodeAffinity {
    /// Returns the host name or node name that it requires, if it has one term with one such name.
    pub fn named_node(&self) -> Option<&str> {
        let [term] = &self.required.as_ref()?.node_selector_terms[..] else { return None };
        let mut requirements = term.match_expressions.iter().chain(&term.match_fields);
        let of_name = requirements.find(|required| {
            required.operator == "In"
                && ["kubernetes.io/hostname", "metadata.name"].contains(&required.key.as_str())
        })?;
        match &of_name.values[..] {
            [name] => Some(name),
            _ => None,
        }
    }

    /// Whether the node meets all conditions of one term. An empty term matches no node.
    pub fn allows(&self, node: &Node) -> bool {
        let ObjectMeta { name, labels, .. } = &node.metadata;
        let matches = |term: &NodeSelectorTerm| {
            !(term.match_expressions.is_empty() && term.match_fields.is_empty())
                && term.match_expressions.iter().all(|required| required.accepts(labels.get(&required.key)))
                && term.match_fields.iter().all(|required| required.accepts(Some(name)))
        };
        self.required.as_ref().is_none_or(|selector| selector.node_selector_terms.iter().any(matches))
    }
}

/// A pod's affinity. Of its anti-affinity to other pods, only the presence is read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Affinity {
    #[serde(deserialize_with = "null_as_default")]
    node_affinity: NodeAffinity,
    pod_anti_affinity: Option<serde::de::IgnoredAny>,
}

/// A pod's permission to run on nodes with a matching taint.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Toleration {
    key: String,
    operator: String,
    value: String,
    effect: String,
}

impl Toleration {
    fn tolerates(&self, taint: &Taint) -> bool {
        (self.effect.is_empty() || self.effect == taint.effect)
            && (self.key.is_empty() || self.key == taint.key)
            && (self.operator == "Exists" || self.value == taint.value)
    }
}

impl PodSpec {
    /// Whether the scheduler is told to keep the pod away from others.
    pub fn prefers_spreading(&self) -> bool {
        !self.topology_spread_constraints.is_empty() || self.affinity.pod_anti_affinity.is_some()
    }

    /// Whether the node selector, the node affinity and the tolerations allow this node.
    pub fn allows(&self, node: &Node) -> bool {
        let mut taints = node.spec.taints.iter().filter(|taint| taint.effect != "PreferNoSchedule");
        has_labels(&node.metadata.labels, &self.node_selector)
            && self.affinity.node_affinity.allows(node)
            && taints.all(|taint| self.tolerations.iter().any(|toleration| toleration.tolerates(taint)))
    }
}

/// A pod's reference to a claim in its namespace.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClaimSource {
    /// The name of the `PersistentVolumeClaim`.
    pub claim_name: String,
}

/// A Kubernetes `PersistentVolume`, reduced to its claim and its nodes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PersistentVolume {
    /// The claim and the nodes.
    pub spec: PersistentVolumeSpec,
    status: PersistentVolumeStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct PersistentVolumeStatus {
    phase: String,
}

impl PersistentVolume {
    /// Returns the volume's claim if its affinity names this node and no other. A zone's volume outlives its nodes.
    pub fn local_claim(&self, node: &Node) -> Option<&ObjectMeta> {
        let names = [Some(&node.metadata.name), node.metadata.labels.get("kubernetes.io/hostname")];
        let names_node = |required: &Requirement| {
            required.operator == "In" && required.values.iter().all(|value| names.contains(&Some(value)))
        };
        let affinity = &self.spec.node_affinity;
        let mut terms = affinity.required.as_ref()?.node_selector_terms.iter();
        let is_local =
            terms.all(|term| term.match_expressions.iter().chain(&term.match_fields).any(names_node));

        if is_local && affinity.allows(node) && self.status.phase == "Bound" {
            self.spec.claim_ref.as_ref()
        } else {
            None
        }
    }
}

/// The claim and the nodes of a persistent volume.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PersistentVolumeSpec {
    /// The namespace and name of the claim to which the volume is bound.
    pub claim_ref: Option<ObjectMeta>,
    /// The nodes that can mount the volume.
    #[serde(deserialize_with = "null_as_default")]
    pub node_affinity: NodeAffinity,
}

/// A Kubernetes `PodDisruptionBudget` of `policy/v1`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct DisruptionBudget {
    /// The budget's name, namespace and owners.
    pub metadata: ObjectMeta,
    spec: BudgetSpec,
    status: BudgetStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct BudgetSpec {
    selector: Option<LabelSelector>,
    min_available: Option<IntOrPercent>,
    max_unavailable: Option<IntOrPercent>,
    unhealthy_pod_eviction_policy: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct BudgetStatus {
    expected_pods: usize,
    desired_healthy: usize,
    disruptions_allowed: Option<usize>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
enum IntOrPercent {
    Int(usize),
    Percent(String),
}

impl IntOrPercent {
    /// Budgets round percentages up.
    fn resolve(&self, total: usize) -> Option<usize> {
        match self {
            Self::Int(count) => Some(*count),
            Self::Percent(text) => {
                Some(text.strip_suffix('%')?.parse::<usize>().ok()?.checked_mul(total)?.div_ceil(100))
            }
        }
    }
}

impl DisruptionBudget {
    /// Whether the budget covers the pod with this metadata. One without a selector covers none.
    pub fn covers(&self, pod: &ObjectMeta) -> bool {
        self.metadata.namespace == pod.namespace
            && self.spec.selector.as_ref().is_some_and(|selector| selector.matches(&pod.labels))
    }

    /// Returns the key and value of a label that all covered pods have; `None` if the selector lists none.
    pub fn required_label(&self) -> Option<(&str, &str)> {
        let (key, value) = self.spec.selector.as_ref()?.match_labels.first_key_value()?;
        Some((key, value))
    }

    /// Returns the number of evictions that the budget allows when all its pods are ready. It covers `pod_count`
    /// pods now.
    pub fn max_disruptions(&self, pod_count: usize) -> usize {
        let expected = if self.status.expected_pods == 0 { pod_count } else { self.status.expected_pods };
        let resolve = |limit: &Option<IntOrPercent>| limit.as_ref()?.resolve(expected);
        resolve(&self.spec.max_unavailable).unwrap_or_else(|| {
            expected.saturating_sub(resolve(&self.spec.min_available).unwrap_or(self.status.desired_healthy))
        })
    }

    /// Whether the budget's controller has found that no ready pod may be evicted now.
    pub fn is_exhausted(&self) -> bool {
        self.status.disruptions_allowed == Some(0)
    }

    /// Whether pods that are not ready may be evicted whatever the budget's state.
    pub fn always_allows_unready(&self) -> bool {
        self.spec.unhealthy_pod_eviction_policy.as_deref() == Some("AlwaysAllow")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn a_pod_needs_its_labels_one_affinity_term_and_a_toleration_for_each_taint() {
        let node: Node =
            from_value(json!({"metadata": {"name": "w1", "labels": {"disk": "ssd", "cores": "8"}},
            "spec": {"taints": [{"key": "team", "value": "a", "effect": "NoSchedule"},
                {"key": "old", "effect": "PreferNoSchedule"}]}}))
            .unwrap();
        let allows = |spec: Value| from_value::<PodSpec>(spec).unwrap().allows(&node);
        let with_terms = |terms: Value| {
            allows(json!({"tolerations": [{"operator": "Exists"}], "affinity": {"nodeAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}}))
        };

        assert!(!allows(json!({})));
        assert!(allows(
            json!({"tolerations": [{"key": "team", "value": "a"}], "nodeSelector": {"disk": "ssd"}})
        ));
        assert!(!allows(json!({"tolerations": [{"key": "team", "value": "b"}]})));
        assert!(!allows(json!({"tolerations": [{"operator": "Exists", "effect": "NoExecute"}]})));
        assert!(!allows(json!({"tolerations": [{"operator": "Exists"}], "nodeSelector": {"disk": "hdd"}})));

        let other_node =
            json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["w2"]}]});
        let large = json!({"matchExpressions": [{"key": "cores", "operator": "Gt", "values": ["4"]},
            {"key": "gpu", "operator": "NotIn", "values": ["x"]}]});
        assert!(with_terms(json!([other_node, large])));
        assert!(!with_terms(json!([other_node])) && !with_terms(json!([{}])));
    }

    #[test]
    fn budgets_round_percentages_up() {
        for (spec, pod_count, expected) in [
            (json!({"minAvailable": "50%"}), 7, 3),
            (json!({"minAvailable": "51%"}), 2, 0),
            (json!({"minAvailable": 3}), 2, 0),
            (json!({"maxUnavailable": "1%"}), 2, 1),
            (json!({"maxUnavailable": 0}), 9, 0),
        ] {
            let budget: DisruptionBudget = from_value(json!({"spec": spec})).unwrap();
            assert_eq!(budget.max_disruptions(pod_count), expected, "{spec}");
        }
    }

    #[test]
    fn an_empty_selector_covers_the_namespace_and_a_missing_one_nothing() {
        let budget = |spec: Value| -> DisruptionBudget {
            from_value(json!({"metadata": {"namespace": "shop"}, "spec": spec})).unwrap()
        };
        let pod = |namespace: &str| ObjectMeta { namespace: namespace.to_owned(), ..ObjectMeta::default() };
        assert!(budget(json!({"selector": {}})).covers(&pod("shop")));
        assert!(!budget(json!({"selector": {}})).covers(&pod("other")));
        assert!(!budget(json!({})).covers(&pod("shop")));
    }
}

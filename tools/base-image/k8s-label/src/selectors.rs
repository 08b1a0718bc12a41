//! The label selectors of the manifests. A change of labels must not change what they select.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use yaml::edit::{Node, Value};
use yaml::manifests::{ResolvedDocument, objects};

use crate::label_set::{LabelSet, label_sets};

pub(crate) type Labels = BTreeMap<String, String>;

#[derive(Clone, Debug)]
enum Operator {
    In(Vec<String>),
    NotIn(Vec<String>),
    Exists,
    DoesNotExist,
}

#[derive(Clone, Debug)]
struct Requirement {
    key: String,
    operator: Operator,
}

impl Requirement {
    fn matches(&self, labels: &Labels) -> bool {
        let value = labels.get(&self.key);
        match &self.operator {
            Operator::In(values) => value.is_some_and(|value| values.contains(value)),
            Operator::NotIn(values) => value.is_none_or(|value| !values.contains(value)),
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
        }
    }
}

#[derive(Clone, Debug)]
struct Selector {
    /// The object or file that contains the selector.
    owner: String,
    requirements: Vec<Requirement>,
    /// The tokens of a selector that is written as a string, in kubectl or Calico syntax.
    tokens: Vec<String>,
    is_service: bool,
}

impl Selector {
    fn matches(&self, labels: &Labels) -> bool {
        self.requirements.iter().all(|requirement| requirement.matches(labels))
    }

    fn requires(&self, key: &str, value: &str) -> bool {
        self.requirements.iter().any(|requirement| {
            requirement.key == key
                && matches!(&requirement.operator, Operator::In(values) if values.iter().any(|listed| listed == value))
        })
    }

    fn mentions(&self, key: &str, value: &str) -> bool {
        [key, value].iter().all(|expected| self.tokens.iter().any(|token| token == expected))
    }
}

/// The selectors of all files, and the labels of their pods.
#[derive(Debug, Default)]
pub(crate) struct Selectors {
    all: Vec<Selector>,
    /// The positions in `all` of those that may depend on a label, by its key.
    positions: HashMap<String, Vec<usize>>,
    pods: Vec<Labels>,
}

impl Selectors {
    /// Adds the selectors and pod labels of a document. Documents without an object, such as Kustomize files,
    /// are searched too.
    pub(crate) fn add(&mut self, file: &str, values: &ResolvedDocument) {
        let objects = objects(values);
        if objects.is_empty() {
            self.search(values, values.root, file, false);
        }

        for object in &objects {
            self.search(
                values,
                object.node,
                &object.display_name(),
                object.group().is_none() && object.kind == "Service",
            );

            for label_set in label_sets(values, object, true).iter().filter(|label_set| label_set.is_pod) {
                let labels = label_set.labels(values);
                // The API server defaults this selector to the labels of the pods.
                if object.kind == "ReplicationController"
                    && values.get_path(object.node, &["spec", "selector"]).is_none()
                {
                    let requirements =
                        labels.iter().map(|(key, value)| equality_requirement(key, value)).collect();
                    let owner = object.display_name();
                    self.push(Selector { owner, requirements, tokens: Vec::new(), is_service: false });
                }

                self.pods.push(labels);
            }
        }
    }

    fn push(&mut self, selector: Selector) {
        let keys = selector.requirements.iter().map(|requirement| &requirement.key);
        for key in keys.chain(&selector.tokens) {
            self.positions.entry(key.clone()).or_default().push(self.all.len());
        }
        self.all.push(selector);
    }

    /// Returns the selectors that may depend on one of these labels, in the order of the files.
    fn depending_on(&self, labels: &Labels) -> impl Iterator<Item = &Selector> {
        let positions: BTreeSet<_> =
            labels.keys().filter_map(|key| self.positions.get(key)).flatten().collect();
        positions.into_iter().map(|position| &self.all[*position])
    }

    fn search<'n>(&mut self, values: &ResolvedDocument<'n>, root: &'n Node, owner: &str, is_service: bool) {
        let mut add_selector = |requirements: Vec<Requirement>, tokens: Vec<String>| {
            if !requirements.is_empty() || !tokens.is_empty() {
                self.push(Selector { owner: owner.to_owned(), requirements, tokens, is_service });
            }
        };

        let mut stack = vec![root];
        while let Some(node) = stack.pop() {
            let labels = values.get(node, "matchLabels").map(|labels| equality_requirements(values, labels));
            let expressions = values
                .items(node, "matchExpressions")
                .filter_map(|item| parse_match_expression(values, item));
            add_selector(labels.into_iter().flatten().chain(expressions).collect(), Vec::new());

            // Istio routes to the pods that have the labels of a subset.
            for labels in values.items(node, "subsets").filter_map(|subset| values.get(subset, "labels")) {
                add_selector(equality_requirements(values, labels), Vec::new());
            }

            for (_, value) in node.entries().iter().filter(|(key, _)| key.text().is_some_and(is_selector)) {
                let value = values.resolve_alias(value);
                let labels =
                    values.get(value, "labels").filter(|labels| matches!(labels.value, Value::Map(_)));
                add_selector(
                    equality_requirements(values, labels.unwrap_or(value)),
                    tokenize(value.text().unwrap_or_default()),
                );
            }
            stack.extend(node.entries().iter().map(|(_, value)| value).chain(node.items()));
        }
    }

    /// Returns a key of `changes` that would alter what a selector matches, and the reason.
    pub(crate) fn conflict(
        &self,
        label_set: &LabelSet,
        before: &Labels,
        changes: &Labels,
    ) -> Option<(String, String)> {
        let new_labels: Labels = before.clone().into_iter().chain(changes.clone()).collect();
        for selector in self.depending_on(changes) {
            let owner = &selector.owner;
            let is_lost = label_set.is_selected && selector.matches(before) && !selector.matches(&new_labels);

            // A Service without pods may be waiting for this label.
            let is_captured = selector.is_service
                && label_set.is_pod
                && !selector.matches(before)
                && selector.matches(&new_labels)
                && self.pods.iter().any(|pod| selector.matches(pod));
            for (key, new_value) in changes {
                let old_value = before.get(key).filter(|old_value| *old_value != new_value);
                let is_violated =
                    |requirement: &Requirement| requirement.key == *key && !requirement.matches(&new_labels);
                let reason = if let Some(old_value) = old_value.filter(|old_value| {
                    selector.mentions(key, old_value)
                        || (label_set.is_selected && selector.requires(key, old_value))
                }) {
                    format!("{owner} selects the current {key}={old_value}, and would lose it")
                } else if is_lost && selector.requirements.iter().any(is_violated) {
                    format!("{owner} would no longer select it with {key}={new_value}")
                } else if is_captured && selector.requires(key, new_value) {
                    format!("{owner} would send its traffic to these pods too with {key}={new_value}")
                } else {
                    continue;
                };
                return Some((key.clone(), reason));
            }
        }

        None
    }
}

/// Returns whether a key holds a label selector, such as `selector`, `workloadSelector` or `labelSelector`.
fn is_selector(key: &str) -> bool {
    (key == "selector" || key.ends_with("Selector"))
        && !["nodeSelector", "fieldSelector", "annotationSelector"].contains(&key)
}

fn equality_requirement(key: &str, value: &str) -> Requirement {
    // Cilium writes the source of a label before its key.
    let key = key.rsplit(':').next().unwrap_or(key).to_owned();
    Requirement { key, operator: Operator::In(vec![value.to_owned()]) }
}

fn equality_requirements<'n>(values: &ResolvedDocument<'n>, map: &'n Node) -> Vec<Requirement> {
    let entries = values.entries(map).into_iter().filter(|(_, value)| !value.is_null());
    entries.filter_map(|(key, value)| Some(equality_requirement(key, value.text()?))).collect()
}

fn parse_match_expression<'n>(values: &ResolvedDocument<'n>, node: &'n Node) -> Option<Requirement> {
    let listed_values = values.items(node, "values").filter_map(Node::text).map(str::to_owned).collect();
    let operator = match values.get_str(node, "operator")? {
        "NotIn" => Operator::NotIn(listed_values),
        "Exists" => Operator::Exists,
        "DoesNotExist" => Operator::DoesNotExist,
        _ => Operator::In(listed_values),
    };
    Some(Requirement { key: values.get_str(node, "key")?.to_owned(), operator })
}

fn tokenize(text: &str) -> Vec<String> {
    let tokens =
        text.split(|character: char| !character.is_ascii_alphanumeric() && !"-_./".contains(character));
    tokens.filter(|token| !token.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    /// Returns whether these documents prevent setting a label on a pod with `app: api`.
    fn is_refused(documents: &str, key: &str, value: &str) -> bool {
        let manifest_yaml =
            format!("{{apiVersion: v1, kind: Pod, metadata: {{labels: {{app: api}}}}}}\n---\n{documents}");
        let stream = Stream::parse(&manifest_yaml).unwrap();
        let mut selectors = Selectors::default();
        for document in &stream.documents {
            selectors.add("f", &ResolvedDocument::new(&document.root));
        }

        let resolved_document = ResolvedDocument::new(&stream.documents[0].root);
        let label_set = label_sets(&resolved_document, &objects(&resolved_document)[0], true).remove(0);
        selectors
            .conflict(
                &label_set,
                &label_set.labels(&resolved_document),
                &Labels::from([(key.into(), value.into())]),
            )
            .is_some()
    }

    #[test]
    fn protects_a_selected_label_in_every_selector_syntax() {
        for document in [
            "{apiVersion: v1, kind: Service, spec: {selector: {app: api}}}",
            "{apiVersion: v1, kind: Service, x: &x {app: api}, spec: {selector: {<<: *x}}}",
            "{apiVersion: apps/v1, kind: Deployment, spec: {selector: {matchLabels: {app: api}}}}",
            "{apiVersion: policy/v1, kind: PodDisruptionBudget, spec: {selector: {matchExpressions: [{key: app, operator: In, values: [web, api]}]}}}",
            "{apiVersion: v1, kind: ReplicationController, metadata: {}, spec: {template: {metadata: {labels: {app: api}}}}}",
            "{apiVersion: networking.istio.io/v1, kind: Sidecar, spec: {workloadSelector: {labels: {app: api}}}}",
            "{apiVersion: networking.istio.io/v1, kind: DestinationRule, spec: {subsets: [{labels: {app: api}}]}}",
            "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, spec: {endpointSelector: {matchLabels: {'k8s:app': api}}}}",
            "{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, spec: {selector: \"app == 'api'\"}}",
            "patches: [{path: p.yaml, target: {labelSelector: 'app in (api, web)'}}]",
        ] {
            assert!(is_refused(document, "app", "shop"), "{document}");
            assert!(!is_refused(document, "team", "shop"), "{document}");
            assert!(
                !is_refused(
                    &document
                        .replace("api}", "db}")
                        .replace("api]", "db]")
                        .replace("api'", "db'")
                        .replace("(api", "(db"),
                    "app",
                    "shop"
                ),
                "{document}"
            );
        }
    }

    #[test]
    fn a_new_label_must_not_take_a_pod_out_of_a_policy() {
        let policy = |expression: &str| {
            format!(
                "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, spec: {{podSelector: {{matchExpressions: [{expression}]}}}}}}"
            )
        };
        assert!(is_refused(&policy("{key: tier, operator: DoesNotExist}"), "tier", "web"));
        assert!(is_refused(&policy("{key: tier, operator: NotIn, values: [web]}"), "tier", "web"));
        assert!(!is_refused(&policy("{key: tier, operator: NotIn, values: [web]}"), "tier", "db"));
        assert!(!is_refused(&policy("{key: app, operator: Exists}"), "app", "shop"));
    }

    #[test]
    fn a_new_label_must_not_add_a_pod_to_the_service_of_other_pods() {
        let service = "{apiVersion: v1, kind: Service, spec: {selector: {tier: web}}}";
        let pod = "{apiVersion: v1, kind: Pod, metadata: {labels: {tier: web}}}";
        assert!(is_refused(&format!("{service}\n---\n{pod}"), "tier", "web"));
        assert!(!is_refused(service, "tier", "web"));
    }
}

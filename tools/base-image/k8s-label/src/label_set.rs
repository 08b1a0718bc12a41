//! Locates the labels of an object and of its pod template.

use yaml::edit::{Node, Value};
use yaml::manifests::{Object, ResolvedDocument, is_placeholder};

use crate::selectors::Labels;

/// The location of the labels of an object or of its pod template.
#[derive(Clone, Debug)]
pub(crate) struct LabelSet<'n> {
    /// The name in findings, such as `Deployment shop/api`, followed by the path for a pod template.
    pub(crate) target: String,
    /// The line that findings refer to.
    pub(crate) line: u32,
    /// The object or pod template whose `metadata` holds the labels.
    pub(crate) owner: &'n Node,
    /// Whether the labels belong to a pod template.
    pub(crate) is_template: bool,
    /// Whether the labels belong to a pod or a pod template.
    pub(crate) is_pod: bool,
    /// The reason why these labels cannot be changed, if there is one.
    immutable_reason: Option<&'static str>,
    /// Whether selectors match against these labels. A workload's own labels are only informational.
    pub(crate) is_selected: bool,
}

const IMMUTABLE_REASON: &str = "a Job's pods cannot be changed: delete it and apply it again";
const SHARED_REASON: &str = "an alias uses the same labels elsewhere, perhaps as a selector: write them out";
const MERGED_REASON: &str = "its metadata is merged in from elsewhere: write it out";
const PLACEHOLDER_REASON: &str = "a template fills this in: change the template's values";

/// Returns the label sets of an object. Empty for configuration that a cluster does not store: Kustomize
/// files and objects without metadata.
pub(crate) fn label_sets<'n>(
    values: &ResolvedDocument<'n>,
    object: &Object<'n>,
    with_template: bool,
) -> Vec<LabelSet<'n>> {
    let Some(metadata) = values.get(object.node, "metadata") else { return Vec::new() };
    if object.group() == Some("kustomize.config.k8s.io") {
        return Vec::new();
    }

    let template_path = object.pod_template_path().filter(|path| !path.is_empty());
    let object_labels = LabelSet {
        target: object.display_name(),
        line: metadata.line,
        owner: object.node,
        is_template: false,
        is_pod: object.pod_template_path().is_some_and(<[_]>::is_empty),
        immutable_reason: None,
        is_selected: template_path.is_none(),
    };

    let template_labels = if with_template {
        template_path.and_then(|path| {
            let owner = values.get_path(object.node, path)?;
            Some(LabelSet {
                target: format!("{} {}", object.display_name(), path.join(".")),
                line: values.get(owner, "metadata").unwrap_or(owner).line,
                owner,
                is_template: true,
                is_pod: true,
                immutable_reason: if object.kind == "Job" { Some(IMMUTABLE_REASON) } else { None },
                is_selected: true,
            })
        })
    } else {
        None
    };
    [object_labels].into_iter().chain(template_labels).collect()
}

impl<'n> LabelSet<'n> {
    pub(crate) fn labels(&self, values: &ResolvedDocument<'n>) -> Labels {
        let labels =
            values.get_path(self.owner, &["metadata", "labels"]).map(|labels| values.entries(labels));
        let entries = labels.into_iter().flatten();
        entries.filter_map(|(key, value)| Some((key.to_owned(), value.text()?.to_owned()))).collect()
    }

    /// Returns why this key of `labels` or `annotations` cannot be set here.
    pub(crate) fn refusal_reason(
        &self,
        values: &ResolvedDocument<'n>,
        kind: &str,
        key: &str,
    ) -> Option<&'static str> {
        if self.immutable_reason.is_some() {
            return self.immutable_reason;
        }

        let mut node = self.owner;
        for step in ["metadata", kind, key] {
            if values.alias_count(node) > 0 {
                return Some(SHARED_REASON);
            }

            match node.get(step) {
                Some(next) if matches!(next.value, Value::Alias(_)) => return Some(SHARED_REASON),
                Some(next) if is_placeholder(next) => return Some(PLACEHOLDER_REASON),
                Some(next) if !values.get(node, step).is_some_and(|value| std::ptr::eq(value, next)) => {
                    return Some("a later `<<` overrides it: move that to the top of its mapping");
                }
                Some(next) => node = next,
                // A new mapping would hide the merged one; a new value may override a merged one.
                None => {
                    return if step != key && values.get(node, step).is_some() {
                        Some(MERGED_REASON)
                    } else {
                        None
                    };
                }
            }
        }

        match node.text() {
            None => Some("the current value is not a single text"),
            Some(_) => {
                if values.alias_count(node) > 0 {
                    Some(SHARED_REASON)
                } else {
                    None
                }
            }
        }
    }
}

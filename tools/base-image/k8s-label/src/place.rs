//! Where an object has labels: its own, and those of its pods.

use manifests::{Object, ResolvedDocument, is_placeholder};
use yaml_edit::{Node, Value};

use crate::selectors::Labels;

/// Labels of an object, or of the pods it makes.
#[derive(Clone, Debug)]
pub(crate) struct Place<'n> {
    /// `Deployment shop/api`, and where the labels are if they are not its own.
    pub(crate) target: String,
    /// The line to look at.
    pub(crate) line: u32,
    /// What has the labels, or will: the object or the template.
    pub(crate) holder: &'n Node,
    /// Whether it is the template of pods.
    pub(crate) is_template: bool,
    /// Whether these are the labels of pods.
    pub(crate) is_pod: bool,
    /// Why nothing is changed there; none if that may be.
    fixed: Option<&'static str>,
    /// Whether selectors look for these labels: those of workloads are looked at by people.
    pub(crate) is_selected: bool,
}

const IMMUTABLE: &str = "a Job's pods cannot be changed: delete it and apply it again";
const SHARED: &str = "an alias uses the same labels elsewhere, perhaps as a selector: write them out";
const MERGED: &str = "its metadata is merged in from elsewhere: write it out";
const PLACEHOLDER: &str = "a template fills this in: change the template's values";

/// The places of an object; none if the cluster keeps no such thing: what has no metadata configures a
/// program.
pub(crate) fn places<'n>(
    values: &ResolvedDocument<'n>,
    object: &Object<'n>,
    with_template: bool,
) -> Vec<Place<'n>> {
    let Some(metadata) = values.get(object.node, "metadata") else { return Vec::new() };
    if object.group() == Some("kustomize.config.k8s.io") {
        return Vec::new();
    }
    let template = object.pod_template_path().filter(|path| !path.is_empty());
    let own = Place {
        target: object.display_name(),
        line: metadata.line,
        holder: object.node,
        is_template: false,
        is_pod: object.pod_template_path().is_some_and(<[_]>::is_empty),
        fixed: None,
        is_selected: template.is_none(),
    };
    let template = template.filter(|_| with_template).and_then(|path| {
        let holder = values.get_path(object.node, path)?;
        Some(Place {
            target: format!("{} {}", object.display_name(), path.join(".")),
            line: values.get(holder, "metadata").unwrap_or(holder).line,
            holder,
            is_template: true,
            is_pod: true,
            fixed: (object.kind == "Job").then_some(IMMUTABLE),
            is_selected: true,
        })
    });
    [own].into_iter().chain(template).collect()
}

impl<'n> Place<'n> {
    /// Returns the labels that are there now.
    pub(crate) fn labels(&self, values: &ResolvedDocument<'n>) -> Labels {
        let labels =
            values.get_path(self.holder, &["metadata", "labels"]).map(|labels| values.entries(labels));
        let entries = labels.into_iter().flatten();
        entries.filter_map(|(key, value)| Some((key.to_owned(), value.text()?.to_owned()))).collect()
    }

    /// Returns why this key of `labels` or `annotations` cannot be set here.
    pub(crate) fn obstacle(
        &self,
        values: &ResolvedDocument<'n>,
        kind: &str,
        key: &str,
    ) -> Option<&'static str> {
        if self.fixed.is_some() {
            return self.fixed;
        }
        let mut node = self.holder;
        for step in ["metadata", kind, key] {
            if values.alias_count(node) > 0 {
                return Some(SHARED);
            }
            match node.get(step) {
                Some(next) if matches!(next.value, Value::Alias(_)) => return Some(SHARED),
                Some(next) if is_placeholder(next) => return Some(PLACEHOLDER),
                Some(next) => node = next,
                // A new mapping would hide the merged one; a new value may override a merged one.
                None => return (step != key && values.get(node, step).is_some()).then_some(MERGED),
            }
        }
        match node.text() {
            None => Some("the current value is not a single text"),
            Some(_) => (values.alias_count(node) > 0).then_some(SHARED),
        }
    }
}

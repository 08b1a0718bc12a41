//! Finds the Kubernetes objects of a document and their pod templates.

use crate::edit::Node;

use crate::manifests::ResolvedDocument;

/// A Kubernetes object in a document.
#[derive(Clone, Copy, Debug)]
pub struct Object<'n> {
    /// The zero-based index in the `items` of a list, or `None` for a top-level object.
    pub list_index: Option<usize>,
    /// The `apiVersion`, such as `apps/v1`.
    pub api_version: &'n str,
    /// The `kind`, such as `Deployment`.
    pub kind: &'n str,
    /// `metadata.name`, or else `metadata.generateName`. `None` if both are absent, as in some patches.
    pub name: Option<&'n str>,
    /// The object's `metadata.namespace`, or `None` if the manifest omits it.
    pub namespace: Option<&'n str>,
    /// The YAML node of the entire object.
    pub node: &'n Node,
}

impl Object<'_> {
    /// Returns the name used in messages, such as `Deployment shop/api`.
    pub fn display_name(&self) -> String {
        let namespace = self.namespace.map_or_default(|name| format!("{name}/"));
        format!("{} {namespace}{}", self.kind, self.name.unwrap_or("(without a name)"))
    }

    /// Returns the API group, or `None` for the core group (Pod, for example).
    pub fn group(&self) -> Option<&str> {
        self.api_version.split_once('/').map(|(group, _)| group)
    }

    /// Returns the key path of the mapping that holds the pod's `metadata` and `spec`. Only built-in
    /// workloads are recognized: a kind of the same name in another API group may use another path.
    pub fn pod_template_path(&self) -> Option<&'static [&'static str]> {
        Some(match (self.group(), self.kind) {
            (None, "Pod") => &[],
            (None, "PodTemplate") => &["template"],
            (None, "ReplicationController")
            | (Some("apps" | "extensions"), "Deployment" | "DaemonSet" | "ReplicaSet" | "StatefulSet")
            | (Some("batch"), "Job") => &["spec", "template"],
            (Some("batch"), "CronJob") => &["spec", "jobTemplate", "spec", "template"],
            _ => return None,
        })
    }

    /// Returns the prefix of the object's field paths: `items[2].` in a list, otherwise empty.
    pub fn path_prefix(&self) -> String {
        self.list_index.map_or_default(|index| format!("items[{index}]."))
    }
}

/// Returns the objects of a document, expanding a list into its items. The result is empty if the document is
/// not a Kubernetes object.
pub fn objects<'n>(document: &ResolvedDocument<'n>) -> Vec<Object<'n>> {
    let Some(object) = parse_object(document, document.root, None) else { return Vec::new() };
    let items = if object.kind.ends_with("List") { document.get(document.root, "items") } else { None };
    let Some(items) = items else { return vec![object] };

    // Items of a typed list, such as a DeploymentList, may omit `apiVersion` and `kind`.
    let kind = object.kind.strip_suffix("List").unwrap_or_default();
    let items = items.items().iter().enumerate().filter_map(|(index, item)| {
        let node = document.resolve_alias(item);
        self::parse_object(document, node, Some(index)).or_else(|| {
            let names = read_names(document, node);
            if kind.is_empty() {
                None
            } else {
                Some(Object { list_index: Some(index), kind, node, ..names.apply_to(object) })
            }
        })
    });
    items.collect()
}

fn parse_object<'n>(
    document: &ResolvedDocument<'n>,
    node: &'n Node,
    list_index: Option<usize>,
) -> Option<Object<'n>> {
    let api_version = document.get_str(node, "apiVersion")?;
    let kind = document.get_str(node, "kind")?;
    let ObjectNames { name, namespace } = read_names(document, node);
    Some(Object { list_index, api_version, kind, name, namespace, node })
}

struct ObjectNames<'n> {
    name: Option<&'n str>,
    namespace: Option<&'n str>,
}

impl<'n> ObjectNames<'n> {
    fn apply_to(self, object: Object<'n>) -> Object<'n> {
        Object { name: self.name, namespace: self.namespace, ..object }
    }
}

fn read_names<'n>(document: &ResolvedDocument<'n>, node: &'n Node) -> ObjectNames<'n> {
    let metadata_field =
        |key| document.get(node, "metadata").and_then(|metadata| document.get_str(metadata, key));
    ObjectNames {
        name: metadata_field("name").or_else(|| metadata_field("generateName")),
        namespace: metadata_field("namespace"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edit::Stream;

    fn names_and_template_paths(text: &str) -> Vec<(String, Option<&'static [&'static str]>)> {
        let stream = Stream::parse(text).unwrap();
        let document = ResolvedDocument::new(&stream.documents[0].root);
        objects(&document).iter().map(|object| (object.display_name(), object.pod_template_path())).collect()
    }

    #[test]
    fn expands_a_list_into_its_items() {
        let list_yaml = "apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: Pod, metadata: {name: a}}\n- {apiVersion: batch/v1, kind: Job, metadata: {name: b, namespace: c}}\n";
        assert_eq!(
            names_and_template_paths(list_yaml),
            [("Pod a".to_owned(), Some(&[][..])), ("Job c/b".to_owned(), Some(&["spec", "template"]))]
        );
        let typed_list_yaml = "{apiVersion: apps/v1, kind: DeploymentList, items: [{metadata: {name: a}}]}";
        assert_eq!(
            names_and_template_paths(typed_list_yaml),
            [("Deployment a".to_owned(), Some(&["spec", "template"][..]))]
        );
    }

    #[test]
    fn a_kind_of_another_api_group_has_no_pod_template_path() {
        let job_yaml = "{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, metadata: {name: a}}";
        assert_eq!(names_and_template_paths(job_yaml), [("Job a".to_owned(), None)]);
        assert!(
            names_and_template_paths("image: {repository: a}").is_empty()
                && names_and_template_paths("- a").is_empty()
        );
    }
}

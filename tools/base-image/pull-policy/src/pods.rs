//! Finds the images in the pod specs of Kubernetes objects.

use std::str::FromStr;

use yaml::edit::{Node, Value};
use yaml::manifests::{Object, ResolvedDocument, objects};

use crate::image::{DefaultedBy, Image, ImageName};

/// The path to the pod spec in a kind that is not built in, such as `Rollout=spec.template.spec`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PodPath {
    pub(crate) kind: String,
    path: Vec<String>,
}

impl FromStr for PodPath {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || format!("`{text}` is not KIND=PATH, such as Rollout=spec.template.spec");
        let (kind, path) = text.split_once('=').ok_or_else(syntax_error)?;
        let path: Vec<_> = path.split('.').map(str::to_owned).collect();
        if kind.is_empty() || path.iter().any(String::is_empty) {
            return Err(syntax_error());
        }
        Ok(Self { kind: kind.to_owned(), path })
    }
}

/// Containers or an image in a kind that is not built in and has no `--path`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UncheckedContainers {
    pub(crate) object: String,
    pub(crate) kind: String,
    pub(crate) line: u32,
    /// Path of the mapping that holds the containers or the image.
    pub(crate) path: String,
    /// Whether this is a single image outside a list of containers.
    pub(crate) is_single_image: bool,
}

/// The keys of a pod spec that list containers.
const CONTAINER_KEYS: [&str; 3] = ["initContainers", "containers", "ephemeralContainers"];

/// Returns the images and unchecked containers of a document's objects, or `None` if it has no object.
pub(crate) fn images<'n>(
    values: &ResolvedDocument<'n>,
    pod_paths: &[PodPath],
) -> Option<(Vec<Image<'n>>, Vec<UncheckedContainers>)> {
    let objects = objects(values);
    let mut images = Vec::new();
    let mut unchecked_containers = Vec::new();
    for object in &objects {
        let paths_of_kind: Vec<_> =
            pod_paths.iter().filter(|pod_path| pod_path.kind == object.kind).collect();
        let template = if paths_of_kind.is_empty() { object.pod_template_path() } else { None };
        let pods = match template {
            Some(path) => {
                let path: Vec<_> = path.iter().copied().chain(["spec"]).collect();
                nodes_at(values, object, &path)
            }
            None => paths_of_kind
                .iter()
                .flat_map(|pod_path| {
                    nodes_at(values, object, &pod_path.path.iter().map(String::as_str).collect::<Vec<_>>())
                })
                .collect(),
        };

        if template.is_none() && paths_of_kind.is_empty() {
            unchecked_containers.extend(find_unchecked(object));
        }

        let title = object.display_name();
        if template.is_none() {
            for (path, map) in &pods {
                let single_image = crate::values::image(values, map, path);
                images.extend(single_image.map(|image| Image { object: Some(title.clone()), ..image }));
            }
        }
        images.extend(pods.iter().flat_map(|(path, spec)| pod_images(values, &title, path, spec)));
    }

    if objects.is_empty() { None } else { Some((images, unchecked_containers)) }
}

/// Returns every node at a path. A list on the path expands to all its items.
fn nodes_at<'n>(
    values: &ResolvedDocument<'n>,
    object: &Object<'n>,
    path: &[&str],
) -> Vec<(String, &'n Node)> {
    let mut nodes = vec![(object.path_prefix(), object.node)];
    for (depth, key) in path.iter().enumerate() {
        let dot = if depth > 0 { "." } else { "" };
        let descend = |(field, node): (String, &'n Node)| {
            let Some(node) = values.get(node, key) else { return Vec::new() };
            let field = format!("{field}{dot}{key}");
            match &node.value {
                Value::List(items) => items
                    .iter()
                    .enumerate()
                    .map(|(item, node)| (format!("{field}[{item}]"), values.resolve_alias(node)))
                    .collect(),
                _ => vec![(field, node)],
            }
        };
        nodes = nodes.into_iter().flat_map(descend).collect();
    }

    nodes
}

fn pod_images<'n>(values: &ResolvedDocument<'n>, object: &str, path: &str, spec: &'n Node) -> Vec<Image<'n>> {
    let image = |map: &'n Node, field: String, name: &str, key| {
        let node = values.get(map, name).filter(|node| !node.is_null());
        Image {
            object: Some(object.to_owned()),
            field_path: field,
            line: node.unwrap_or(map).line,
            name: node.map_or(ImageName::Elsewhere, ImageName::Single),
            mapping: map,
            policy_node: values.get(map, key),
            policy_key: key,
            defaulted_by: DefaultedBy::ApiServer,
        }
    };

    let containers = CONTAINER_KEYS.iter().flat_map(|list| {
        // In a strategic merge patch, such an item is a directive, not a container.
        let is_container =
            |(_, item): &(usize, &Node)| item.get("$patch").is_none() || item.get("image").is_some();
        let items = values.items(spec, list).enumerate().filter(is_container);
        items.map(move |(item, map)| image(map, format!("{path}.{list}[{item}]"), "image", "imagePullPolicy"))
    });

    let volumes = values.items(spec, "volumes").enumerate().filter_map(|(item, volume)| {
        let image_source = values.get(volume, "image")?;
        Some(image(image_source, format!("{path}.volumes[{item}].image"), "reference", "pullPolicy"))
    });
    containers.chain(volumes).collect()
}

/// Finds lists that look like containers anywhere in an object, and images in the spec of a custom resource.
fn find_unchecked(object: &Object) -> Vec<UncheckedContainers> {
    let is_custom =
        object.group().is_some_and(|group| group.contains('.') && group != "apiextensions.k8s.io");
    let is_image =
        |item: &Node| item.get("image").is_some_and(|image| !image.is_null() && image.text().is_some());
    let unchecked_at = |line, path: &str, is_single_image| UncheckedContainers {
        object: object.display_name(),
        kind: object.kind.to_owned(),
        line,
        path: path.to_owned(),
        is_single_image,
    };

    let mut unchecked_containers = Vec::new();
    let mut stack = vec![(String::new(), object.node)];
    while let Some((path, node)) = stack.pop() {
        if is_custom && path.split('.').next() == Some("spec") && is_image(node) {
            unchecked_containers.push(unchecked_at(node.line, &path, true));
        }

        for (key, value) in node.entries() {
            let Some(key) = key.text() else { continue };
            if CONTAINER_KEYS.contains(&key) && value.items().iter().any(is_image) {
                unchecked_containers.push(unchecked_at(value.line, &path, false));
                break;
            }
            let dot = if path.is_empty() { "" } else { "." };
            stack.push((format!("{path}{dot}{key}"), value));
        }
        stack.extend(node.items().iter().map(|item| (path.clone(), item)));
    }

    unchecked_containers.sort_by_key(|entry| entry.line);
    unchecked_containers
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    /// Returns each image with its path, and the paths of unchecked containers.
    fn find_images(text: &str, pod_paths: &[&str]) -> (Vec<String>, Vec<String>) {
        let stream = Stream::parse(text).unwrap();
        let resolved_document = ResolvedDocument::new(&stream.documents[0].root);
        let pod_paths: Vec<_> = pod_paths.iter().map(|pod_path| pod_path.parse().unwrap()).collect();
        let (images, unchecked) = images(&resolved_document, &pod_paths).unwrap();
        let describe =
            |image: &Image| format!("{} {}", image.field_path, image.written_name().unwrap_or_default());
        (
            images.iter().map(describe).collect(),
            unchecked.into_iter().map(|unchecked| unchecked.path).collect(),
        )
    }

    #[test]
    fn finds_images_in_all_container_lists_and_volumes() {
        let spec = "{containers: [{image: a}, {name: b}], initContainers: [{image: c}], volumes: [{name: x}, {image: {reference: d}}]}";
        let pod = format!("{{apiVersion: v1, kind: Pod, spec: {spec}}}");
        let expected = [
            "spec.initContainers[0] c",
            "spec.containers[0] a",
            "spec.containers[1] ",
            "spec.volumes[1].image d",
        ];

        assert_eq!(find_images(&pod, &[]).0, expected);
        let job = format!(
            "{{apiVersion: batch/v1, kind: CronJob, spec: {{jobTemplate: {{spec: {{template: {{spec: {spec}}}}}}}}}}}"
        );
        assert_eq!(find_images(&job, &[]).0.len(), 4);
    }

    #[test]
    fn finds_pods_of_custom_kinds_only_with_a_path() {
        let manifest = "{apiVersion: argoproj.io/v1alpha1, kind: Rollout, spec: {template: {spec: {containers: [{image: a}]}}}}";
        assert_eq!(find_images(manifest, &[]), (vec![], vec!["spec.template.spec".to_owned()]));
        let expected = (vec!["spec.template.spec.containers[0] a".to_owned()], vec![]);
        assert_eq!(find_images(manifest, &["Rollout=spec.template.spec"]), expected);
        let tasks = "{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, spec: {tasks: [{template: {spec: {containers: [{image: a}]}}}]}}";
        assert_eq!(
            find_images(tasks, &["Job=spec.tasks.template.spec"]).0,
            ["spec.tasks[0].template.spec.containers[0] a"]
        );
    }

    #[test]
    fn follows_aliases_and_merge_keys() {
        let manifest = "apiVersion: v1\nkind: Pod\nx: &x {image: a}\nspec:\n  containers:\n  - {<<: *x, name: b}\n  - *x\n";
        assert_eq!(find_images(manifest, &[]).0, ["spec.containers[0] a", "spec.containers[1] a"]);
    }

    // NVIDIA/gpu-operator#153
    #[test]
    fn image_in_a_custom_resource_is_unchecked_without_a_path() {
        let manifest =
            "{apiVersion: ci.example/v1, kind: Task, spec: {steps: [{image: a}]}, status: {image: b}}";
        assert_eq!(find_images(manifest, &[]), (vec![], vec!["spec.steps".to_owned()]));
        assert_eq!(find_images(manifest, &["Task=spec.steps"]), (vec!["spec.steps[0] a".to_owned()], vec![]));
        assert_eq!(find_images("{apiVersion: v1, kind: ConfigMap, data: {image: a}}", &[]), (vec![], vec![]));
    }
}

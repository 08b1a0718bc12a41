//! Images in the pods of a manifest's objects.

use std::str::FromStr;

use manifests::{Object, ResolvedDocument, objects};
use yaml_edit::{Node, Value};

use crate::image::{Chooser, Image, Name};

/// Where the pods of a kind are that Kubernetes itself does not know: `Rollout=spec.template.spec`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) kind: String,
    path: Vec<String>,
}

impl FromStr for Place {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not KIND=PLACE, such as Rollout=spec.template.spec");
        let (kind, path) = text.split_once('=').ok_or_else(wrong)?;
        let path: Vec<_> = path.split('.').map(str::to_owned).collect();
        if kind.is_empty() || path.iter().any(String::is_empty) {
            return Err(wrong());
        }
        Ok(Self { kind: kind.to_owned(), path })
    }
}

/// Containers of an object of which nobody says whether they are a pod's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Strange {
    pub(crate) object: String,
    pub(crate) kind: String,
    pub(crate) line: u32,
    /// Where they are.
    pub(crate) place: String,
    /// Whether it is one image, outside of any list of containers.
    pub(crate) is_alone: bool,
}

/// The lists of a pod's containers.
const CONTAINERS: [&str; 3] = ["initContainers", "containers", "ephemeralContainers"];

/// Every image of the objects in a document; none if there is no object in it.
pub(crate) fn images<'n>(
    values: &ResolvedDocument<'n>,
    places: &[Place],
) -> Option<(Vec<Image<'n>>, Vec<Strange>)> {
    let objects = objects(values);
    let (mut images, mut strange) = (Vec::new(), Vec::new());
    for object in &objects {
        let own: Vec<_> = places.iter().filter(|place| place.kind == object.kind).collect();
        let template = object.pod_template_path().filter(|_| own.is_empty());
        let pods = match template {
            Some(path) => {
                let path: Vec<_> = path.iter().copied().chain(["spec"]).collect();
                at(values, object, &path)
            }
            None => own
                .iter()
                .flat_map(|place| {
                    at(values, object, &place.path.iter().map(String::as_str).collect::<Vec<_>>())
                })
                .collect(),
        };
        if template.is_none() && own.is_empty() {
            strange.extend(containers(object));
        }
        let title = object.display_name();
        for (place, map) in pods.iter().filter(|_| template.is_none()) {
            let alone = crate::values::image(values, map, place);
            images.extend(alone.map(|image| Image { object: Some(title.clone()), ..image }));
        }
        images.extend(pods.iter().flat_map(|(place, spec)| of_pod(values, &title, place, spec)));
    }
    (!objects.is_empty()).then_some((images, strange))
}

/// Every node at a path; a list on the way stands for all its items.
fn at<'n>(values: &ResolvedDocument<'n>, object: &Object<'n>, path: &[&str]) -> Vec<(String, &'n Node)> {
    let mut found = vec![(object.path_prefix(), object.node)];
    for (number, key) in path.iter().enumerate() {
        let dot = if number > 0 { "." } else { "" };
        let next = |(place, node): (String, &'n Node)| {
            let Some(node) = values.get(node, key) else { return Vec::new() };
            let place = format!("{place}{dot}{key}");
            match &node.value {
                Value::List(items) => items
                    .iter()
                    .enumerate()
                    .map(|(item, node)| (format!("{place}[{item}]"), values.resolve_alias(node)))
                    .collect(),
                _ => vec![(place, node)],
            }
        };
        found = found.into_iter().flat_map(next).collect();
    }
    found
}

/// The images of a pod, by its spec.
fn of_pod<'n>(values: &ResolvedDocument<'n>, object: &str, place: &str, spec: &'n Node) -> Vec<Image<'n>> {
    let image = |map: &'n Node, field: String, name: &str, key| {
        let node = values.get(map, name).filter(|node| !node.is_null());
        Image {
            object: Some(object.to_owned()),
            field,
            line: node.unwrap_or(map).line,
            name: node.map_or(Name::Elsewhere, Name::Whole),
            map,
            written: values.get(map, key),
            key,
            chooser: Chooser::Cluster,
        }
    };
    let containers = CONTAINERS.iter().flat_map(|list| {
        // In a strategic merge patch, such an item is a directive and no container.
        let is_container =
            |(_, item): &(usize, &Node)| item.get("$patch").is_none() || item.get("image").is_some();
        let items = values.items(spec, list).enumerate().filter(is_container);
        items
            .map(move |(item, map)| image(map, format!("{place}.{list}[{item}]"), "image", "imagePullPolicy"))
    });
    let volumes = values.items(spec, "volumes").enumerate().filter_map(|(item, volume)| {
        let map = values.get(volume, "image")?;
        Some(image(map, format!("{place}.volumes[{item}].image"), "reference", "pullPolicy"))
    });
    containers.chain(volumes).collect()
}

/// Lists that look like a pod's containers, wherever they are, and images in the spec of a custom resource.
fn containers(object: &Object) -> Vec<Strange> {
    let is_custom =
        object.group().is_some_and(|group| group.contains('.') && group != "apiextensions.k8s.io");
    let is_image =
        |item: &Node| item.get("image").is_some_and(|image| !image.is_null() && image.text().is_some());
    let strange = |line, place: &str, is_alone| Strange {
        object: object.display_name(),
        kind: object.kind.to_owned(),
        line,
        place: place.to_owned(),
        is_alone,
    };
    let (mut found, mut waiting) = (Vec::new(), vec![(String::new(), object.node)]);
    while let Some((place, node)) = waiting.pop() {
        if is_custom && place.split('.').next() == Some("spec") && is_image(node) {
            found.push(strange(node.line, &place, true));
        }
        for (key, value) in node.entries() {
            let Some(key) = key.text() else { continue };
            if CONTAINERS.contains(&key) && value.items().iter().any(is_image) {
                found.push(strange(value.line, &place, false));
                break;
            }
            let dot = if place.is_empty() { "" } else { "." };
            waiting.push((format!("{place}{dot}{key}"), value));
        }
        waiting.extend(node.items().iter().map(|item| (place.clone(), item)));
    }
    found.sort_by_key(|strange| strange.line);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml_edit::Stream;

    /// Each image with its place, and the places of what is strange.
    fn found(text: &str, places: &[&str]) -> (Vec<String>, Vec<String>) {
        let stream = Stream::parse(text).unwrap();
        let values = ResolvedDocument::new(&stream.documents[0].root);
        let places: Vec<_> = places.iter().map(|place| place.parse().unwrap()).collect();
        let (images, strange) = images(&values, &places).unwrap();
        let named = |image: &Image| format!("{} {}", image.field, image.written_name().unwrap_or_default());
        (images.iter().map(named).collect(), strange.into_iter().map(|strange| strange.place).collect())
    }

    #[test]
    fn all_containers_and_volumes_of_a_pod_have_an_image() {
        let spec = "{containers: [{image: a}, {name: b}], initContainers: [{image: c}], volumes: [{name: x}, {image: {reference: d}}]}";
        let pod = format!("{{apiVersion: v1, kind: Pod, spec: {spec}}}");
        let all = [
            "spec.initContainers[0] c",
            "spec.containers[0] a",
            "spec.containers[1] ",
            "spec.volumes[1].image d",
        ];
        assert_eq!(found(&pod, &[]).0, all);
        let job = format!(
            "{{apiVersion: batch/v1, kind: CronJob, spec: {{jobTemplate: {{spec: {{template: {{spec: {spec}}}}}}}}}}}"
        );
        assert_eq!(found(&job, &[]).0.len(), 4);
    }

    #[test]
    fn pods_of_other_kinds_are_where_somebody_says() {
        let text = "{apiVersion: argoproj.io/v1alpha1, kind: Rollout, spec: {template: {spec: {containers: [{image: a}]}}}}";
        assert_eq!(found(text, &[]), (vec![], vec!["spec.template.spec".to_owned()]));
        let all = (vec!["spec.template.spec.containers[0] a".to_owned()], vec![]);
        assert_eq!(found(text, &["Rollout=spec.template.spec"]), all);
        let tasks = "{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, spec: {tasks: [{template: {spec: {containers: [{image: a}]}}}]}}";
        assert_eq!(
            found(tasks, &["Job=spec.tasks.template.spec"]).0,
            ["spec.tasks[0].template.spec.containers[0] a"]
        );
    }

    #[test]
    fn an_anchor_stands_for_its_container_wherever_it_is_used() {
        let text = "apiVersion: v1\nkind: Pod\nx: &x {image: a}\nspec:\n  containers:\n  - {<<: *x, name: b}\n  - *x\n";
        assert_eq!(found(text, &[]).0, ["spec.containers[0] a", "spec.containers[1] a"]);
    }

    // NVIDIA/gpu-operator#153
    #[test]
    fn an_image_of_a_custom_resource_is_told_until_somebody_says_where_it_is() {
        let text = "{apiVersion: ci.example/v1, kind: Task, spec: {steps: [{image: a}]}, status: {image: b}}";
        assert_eq!(found(text, &[]), (vec![], vec!["spec.steps".to_owned()]));
        assert_eq!(found(text, &["Task=spec.steps"]), (vec!["spec.steps[0] a".to_owned()], vec![]));
        assert_eq!(found("{apiVersion: v1, kind: ConfigMap, data: {image: a}}", &[]), (vec![], vec![]));
    }
}

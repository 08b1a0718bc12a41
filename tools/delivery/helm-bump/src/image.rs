//! Finds the references to an image in a document.
//!
//! Charts refer to an image in three ways, and Kustomize in a fourth:
//!
//! ```yaml
//! image: {registry: registry.lan, repository: shop/api, tag: "1.4", digest: ""}
//! image: registry.lan/shop/api:1.4
//! tag: 1.4 # {"$imagepolicy": "flux-system:api:tag"}
//! images: [{name: shop/api, newName: registry.lan/shop/api, newTag: "1.4"}]
//! ```
//!
//! Argo CD passes images on as strings to Kustomize, and as parameters to Helm:
//!
//! ```yaml
//! kustomize: {images: ["api=registry.lan/shop/api:1.4"]}
//! helm: {parameters: [{name: image.name, value: registry.lan/shop/api}, {name: image.tag, value: "1.4"}]}
//! ```

use std::collections::HashMap;

use oci::Reference;
use yaml_edit::{Node, Stream, Value};

use crate::path::{Path, Step};

/// An occurrence of an image in a document.
#[derive(Debug)]
pub(crate) struct Occurrence<'n> {
    pub(crate) path: Path,
    pub(crate) layout: ReferenceLayout<'n>,
}

/// A node with its path.
pub(crate) type LocatedNode<'n> = (Path, &'n Node);

#[derive(Debug)]
pub(crate) enum ReferenceLayout<'n> {
    /// A single string with the whole reference.
    Combined(&'n Node),
    /// Separate keys for the tag and the digest, either of which may be missing.
    Split { tag: Option<LocatedNode<'n>>, digest: Option<LocatedNode<'n>> },
}

impl Occurrence<'_> {
    /// Returns the path of the value that holds the tag or digest.
    pub(crate) fn version_path(&self) -> &Path {
        match &self.layout {
            ReferenceLayout::Split { tag: Some((path, _)), .. }
            | ReferenceLayout::Split { digest: Some((path, _)), .. } => path,
            _ => &self.path,
        }
    }
}

/// The part of an image reference that a Flux marker comment assigns to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkerField {
    Reference,
    Name,
    Tag,
    Digest,
}

/// The keys that hold only a tag: the usual one, and that of old charts.
const TAG_KEYS: [&str; 2] = ["tag", "imageTag"];

/// Finds every occurrence of the image's repository, whether or not the registry has its own key.
pub(crate) fn find_occurrences<'n>(root: &'n Node, image: &Reference) -> Vec<Occurrence<'n>> {
    let mut occurrences = Vec::new();
    // Many charts set one registry for all their images.
    let global_registry =
        root.get_path(&["global", "imageRegistry"]).and_then(Node::text).filter(|text| !text.is_empty());
    let matches_image =
        |name: &str| name.parse::<Reference>().is_ok_and(|reference| is_same_repository(&reference, image));
    let matches_split_name = |registry: Option<&str>, repository: &str| {
        let mut full_names =
            registry.into_iter().chain(global_registry).map(|host| format!("{host}/{repository}"));
        full_names.any(|name| matches_image(&name)) || (registry.is_none() && matches_image(repository))
    };
    let anchors = Anchors::collect(root);
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        if node.entries().is_empty() {
            return;
        }
        let non_empty_text = |key: &str| {
            anchors.get(node, key).and_then(Node::text).filter(|non_empty_text| !non_empty_text.is_empty())
        };
        let locate = |key: &str| Some((path.join(Step::Key(key.to_owned())), node.get(key)?));
        let has_key = |key: &str| node.get(key).is_some();
        let is_kustomize = has_key("newTag") || is_kustomize_image(path) && has_key("digest");
        let tag = TAG_KEYS.into_iter().find(|tag| has_key(tag));
        let has_split_match = if is_kustomize {
            non_empty_text("newName").or(non_empty_text("name")).is_some_and(matches_image)
        } else {
            // A name that includes its version does not use a sibling tag.
            let names = ["repository", "name", "image"].into_iter().filter_map(non_empty_text);
            let mut names = names.filter(|name| matches!(Reference::split(name), (_, None, None)));
            (tag.is_some() || has_key("digest"))
                && names.any(|name| matches_split_name(non_empty_text("registry"), name))
        };
        if has_split_match {
            let tag = if is_kustomize { "newTag" } else { tag.unwrap_or("tag") };
            let layout = ReferenceLayout::Split { tag: locate(tag), digest: locate("digest") };
            occurrences.push(Occurrence { path: path.clone(), layout });
        }
        let mut add_combined = |(path, node): LocatedNode<'n>| {
            // A Kustomize image may start with the name that it replaces: `api=registry.lan/shop/api:1.4`.
            let name =
                node.text().map(|non_empty_text| non_empty_text.rsplit('=').next().unwrap_or_default());
            if name.is_some_and(matches_image) {
                occurrences.push(Occurrence { path, layout: ReferenceLayout::Combined(node) });
            }
        };
        locate("image").filter(|_| !has_split_match).into_iter().for_each(&mut add_combined);
        if let Some((path, images)) = locate("images") {
            let items = images.items().iter().enumerate();
            items.for_each(|(index, item)| add_combined((path.join(Step::Index(index)), item)));
        }
        if let Some((path, list)) = locate("parameters") {
            occurrences.extend(find_in_parameters(list, &path, &matches_split_name));
        }
    });
    occurrences
}

/// Returns the path of the first mapping that names the image's repository, for when no key holds its tag.
pub(crate) fn find_untagged(root: &Node, image: &Reference) -> Option<Path> {
    let mut untagged_path = None;
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        let field_text = |key: &str| node.get(key).and_then(Node::text);
        let name = field_text("repository").map(|name| match field_text("registry") {
            Some(registry) if !registry.is_empty() => format!("{registry}/{name}"),
            _ => name.to_owned(),
        });
        if name.is_some_and(|name| {
            name.parse::<Reference>().is_ok_and(|reference| is_same_repository(&reference, image))
        }) {
            untagged_path.get_or_insert_with(|| path.clone());
        }
    });
    untagged_path
}

/// The nodes that have a YAML anchor, by anchor ID.
struct Anchors<'n>(HashMap<usize, &'n Node>);

impl<'n> Anchors<'n> {
    fn collect(root: &'n Node) -> Self {
        let (mut anchors, mut stack) = (HashMap::new(), vec![root]);
        while let Some(node) = stack.pop() {
            if node.anchor_id > 0 {
                anchors.insert(node.anchor_id, node);
            }
            stack.extend(node.items());
            stack.extend(node.entries().iter().map(|(_, value)| value));
        }
        Self(anchors)
    }

    /// Returns the value of a key, following merge keys (`<<: *name`).
    fn get(&self, node: &'n Node, key: &str) -> Option<&'n Node> {
        self.get_bounded(node, key, usize::MAX)
    }

    /// Like `get`, but follows only anchors with an ID below `bound`, which prevents cycles.
    fn get_bounded(&self, node: &'n Node, key: &str, bound: usize) -> Option<&'n Node> {
        let find_in_merge_keys = || {
            let source = node.get("<<")?;
            [source].into_iter().chain(source.items()).find_map(|source| match source.value {
                Value::Alias(id) if id < bound => self.get_bounded(self.0.get(&id)?, key, id),
                _ => None,
            })
        };
        node.get(key).or_else(find_in_merge_keys)
    }
}

/// Finds the image among the parameters that Argo CD passes to Helm.
fn find_in_parameters<'n>(
    list: &'n Node,
    path: &Path,
    matches_image: &impl Fn(Option<&str>, &str) -> bool,
) -> Vec<Occurrence<'n>> {
    let find_parameter = |prefix: &str, key: &str| {
        let name = format!("{prefix}{key}");
        let item = list.items().iter().find(|item| item.get("name").and_then(Node::text) == Some(&name))?;
        let path = path.join(Step::Selector("name".into(), name)).join(Step::Key("value".into()));
        Some((path, item.get("value")?))
    };
    let to_occurrence = |item: &'n Node| {
        let (name, value) = (item.get("name")?.text()?, item.get("value")?);
        let prefix = &name[..name.rfind('.').map_or(0, |dot| dot + 1)];
        let registry = find_parameter(prefix, "registry").and_then(|(_, node)| node.text());
        let (path, _) = find_parameter(name, "")?;
        let tag = find_parameter(prefix, "tag");
        let layout = if tag.is_some() {
            ReferenceLayout::Split { tag, digest: find_parameter(prefix, "digest") }
        } else {
            ReferenceLayout::Combined(value)
        };
        matches_image(registry, value.text()?).then_some(Occurrence { path, layout })
    };
    list.items().iter().filter_map(to_occurrence).collect()
}

/// Whether the path leads to an item of a Kustomize file's `images`.
fn is_kustomize_image(path: &Path) -> bool {
    matches!(path.0.as_slice(), [Step::Key(key), Step::Index(_)] if key == "images")
}

fn is_same_repository(a: &Reference, b: &Reference) -> bool {
    (&a.registry, &a.repository) == (&b.registry, &b.repository)
}

/// Finds every value that a Flux image automation marker assigns to this policy.
pub(crate) fn find_marked<'n>(
    stream: &Stream,
    root: &'n Node,
    policy: &str,
) -> Vec<(Path, &'n Node, MarkerField)> {
    let mut marked_values = Vec::new();
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        if node.text().is_none() {
            return;
        }
        let line_end = stream.line_range(node.line).end;
        let rest_of_line = stream.text.get(node.range.end..line_end).unwrap_or_default();
        marked_values.extend(parse_marker(rest_of_line, policy).map(|part| (path.clone(), node, part)));
    });
    marked_values
}

/// Parses a Flux marker for `policy`: `# {"$imagepolicy": "NAMESPACE:NAME[:tag|:name|:digest]"}`.
fn parse_marker(comment: &str, policy: &str) -> Option<MarkerField> {
    let (_, rest) = comment.trim_start().strip_prefix('#')?.split_once("\"$imagepolicy\"")?;
    let marker = rest.trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?.split('"').next()?;
    match marker.strip_prefix(policy)? {
        "" => Some(MarkerField::Reference),
        ":name" => Some(MarkerField::Name),
        ":tag" => Some(MarkerField::Tag),
        ":digest" => Some(MarkerField::Digest),
        _ => None,
    }
}

/// Visits every node with its path, parents first.
fn walk<'n>(node: &'n Node, path: &mut Path, visit: &mut impl FnMut(&Path, &'n Node)) {
    visit(path, node);
    let keys = node.entries().iter().filter_map(|(key, value)| Some((Step::Key(key.text()?.into()), value)));
    let items = node.items().iter().enumerate().map(|(index, item)| (Step::Index(index), item));
    for (step, child) in keys.chain(items) {
        path.0.push(step);
        walk(child, path, visit);
        path.0.pop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find_paths(text: &str, image: &str) -> Vec<String> {
        let stream = Stream::parse(text).unwrap();
        let image = image.parse().unwrap();
        find_occurrences(&stream.documents[0].root, &image)
            .iter()
            .map(|occurrence| occurrence.path.to_string())
            .collect()
    }

    #[test]
    fn an_image_is_found_however_its_name_is_split_or_shortened() {
        assert_eq!(
            find_paths("a: {image: {registry: r.lan, repository: x/y, tag: 1}}", "r.lan/x/y:2"),
            ["a.image"]
        );
        assert_eq!(find_paths("image: {repository: r.lan/x/y, tag: 1}", "r.lan/x/y:2"), ["image"]);
        assert_eq!(find_paths("image: {repository: nginx, tag: 1}", "docker.io/library/nginx:2"), ["image"]);
        assert_eq!(find_paths("c: [{image: 'nginx:1'}]", "nginx:2"), ["c[0].image"]);
        assert_eq!(
            find_paths("images: [{name: x, newName: r.lan/x, newTag: 1}]", "r.lan/x:2"),
            ["images[0]"]
        );
        assert_eq!(
            find_paths("{global: {imageRegistry: r.lan}, a: {repository: x, tag: 1}}", "r.lan/x:2"),
            ["a"]
        );
        assert_eq!(
            find_paths("kustomize: {images: ['y:1', 'a=r.lan/x:1']}", "r.lan/x:2"),
            ["kustomize.images[1]"]
        );
        assert_eq!(find_paths("image: {name: r.lan/x, tag: 1}", "r.lan/x:2"), ["image"]);
        assert!(find_paths("image: {repository: r.lan/x/yy, tag: 1}", "r.lan/x/y:2").is_empty());
        assert!(find_paths("image: {repository: x/y, pullPolicy: Always}", "x/y:2").is_empty());
    }

    /// `image: r.lan/x:2` beside `tag: 1` is `r.lan/x:2:1` in the chart's templates.
    #[test]
    fn a_name_with_a_sibling_tag_is_a_split_reference() {
        assert_eq!(find_paths("a: {image: r.lan/x, tag: 1}", "r.lan/x:2"), ["a"]);
        assert_eq!(find_paths("{image: r.lan/x, imageTag: 1}", "r.lan/x:2"), [""]);
        assert_eq!(find_paths("a: {image: 'r.lan/x:1', tag: of-something-else}", "r.lan/x:2"), ["a.image"]);
    }

    #[test]
    fn a_name_may_come_from_a_merge_key() {
        let values_yaml =
            "a: &a {repository: r.lan/x, tag: 1}\nb: {<<: *a, tag: 1}\nc: {<<: [*a], tag: 1}\nd: {<<: *a}\n";
        assert_eq!(find_paths(values_yaml, "r.lan/x:2"), ["a", "b", "c"]);
        assert!(find_paths("a: &a {<<: *a, tag: 1}", "r.lan/x:2").is_empty());
    }

    #[test]
    fn an_image_among_parameters_is_found_by_its_name() {
        let helm_yaml = "helm: {parameters: [{name: a.name, value: r.lan/x}, {name: a.tag, value: 1}, {name: b, value: 'r.lan/y:1'}]}";
        assert_eq!(find_paths(helm_yaml, "r.lan/x:2"), ["helm.parameters[name=a.name].value"]);
        assert_eq!(find_paths(helm_yaml, "r.lan/y:2"), ["helm.parameters[name=b].value"]);
        assert!(find_paths(helm_yaml, "r.lan/z:2").is_empty());
    }

    #[test]
    fn a_marker_belongs_to_its_own_policy() {
        let marked_yaml = "a: x:1 # {\"$imagepolicy\": \"f:api\"}\nb: \"1\" # {\"$imagepolicy\": \"f:api:tag\"}\nc: 1 # {\"$imagepolicy\": \"f:api2:tag\"}\n";
        let stream = Stream::parse(marked_yaml).unwrap();
        let marked_values = find_marked(&stream, &stream.documents[0].root, "f:api");
        let marked_values: Vec<_> =
            marked_values.iter().map(|(path, _, part)| (path.to_string(), *part)).collect();
        assert_eq!(
            marked_values,
            [("a".to_owned(), MarkerField::Reference), ("b".to_owned(), MarkerField::Tag)]
        );
    }
}

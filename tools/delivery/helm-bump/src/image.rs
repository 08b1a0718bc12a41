//! Where a document names an image.
//!
//! Charts write one in three ways, Kustomize in a fourth:
//!
//! ```yaml
//! image: {registry: registry.lan, repository: shop/api, tag: "1.4", digest: ""}
//! image: registry.lan/shop/api:1.4
//! tag: 1.4 # {"$imagepolicy": "flux-system:api:tag"}
//! images: [{name: shop/api, newName: registry.lan/shop/api, newTag: "1.4"}]
//! ```
//!
//! Argo CD hands them on: as texts to Kustomize, as parameters to Helm.
//!
//! ```yaml
//! kustomize: {images: ["api=registry.lan/shop/api:1.4"]}
//! helm: {parameters: [{name: image.name, value: registry.lan/shop/api}, {name: image.tag, value: "1.4"}]}
//! ```

use std::collections::HashMap;

use oci::Reference;
use yaml_edit::{Node, Stream, Value};

use crate::path::{Path, Step};

/// A place that names an image.
#[derive(Debug)]
pub(crate) struct Place<'n> {
    pub(crate) path: Path,
    pub(crate) kind: Kind<'n>,
}

/// A value with its own place.
pub(crate) type At<'n> = (Path, &'n Node);

#[derive(Debug)]
pub(crate) enum Kind<'n> {
    /// One text with all of it.
    Whole(&'n Node),
    /// A tag with a key of its own, and a digest if there is one.
    Parts { tag: Option<At<'n>>, digest: Option<At<'n>> },
}

impl Place<'_> {
    /// Where its version stands.
    pub(crate) fn version(&self) -> &Path {
        match &self.kind {
            Kind::Parts { tag: Some((path, _)), .. } | Kind::Parts { digest: Some((path, _)), .. } => path,
            _ => &self.path,
        }
    }
}

/// What a comment of Flux says of the value before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Whole,
    Name,
    Tag,
    Digest,
}

/// Keys beside which the tag stands by itself: the usual ones, and that of old charts.
const TAGS: [&str; 2] = ["tag", "imageTag"];

/// Every place that names this repository, wherever its registry stands.
pub(crate) fn places<'n>(root: &'n Node, image: &Reference) -> Vec<Place<'n>> {
    let mut found = Vec::new();
    // Many charts let one registry stand for all of theirs.
    let global =
        root.get_path(&["global", "imageRegistry"]).and_then(Node::text).filter(|text| !text.is_empty());
    let is_ours = |name: &str| name.parse::<Reference>().is_ok_and(|it| same(&it, image));
    let is_split = |registry: Option<&str>, repository: &str| {
        let mut named = registry.into_iter().chain(global).map(|host| format!("{host}/{repository}"));
        named.any(|name| is_ours(&name)) || (registry.is_none() && is_ours(repository))
    };
    let anchors = Anchors::of(root);
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        if node.entries().is_empty() {
            return;
        }
        let text = |key: &str| anchors.get(node, key).and_then(Node::text).filter(|text| !text.is_empty());
        let at = |key: &str| Some((path.with(Step::Key(key.to_owned())), node.get(key)?));
        let has = |key: &str| node.get(key).is_some();
        let is_kustomize = has("newTag") || in_images(path) && has("digest");
        let tag = TAGS.into_iter().find(|tag| has(tag));
        let is_named = if is_kustomize {
            text("newName").or(text("name")).is_some_and(is_ours)
        } else {
            // A name that has its version in it needs none beside it.
            let names = ["repository", "name", "image"].into_iter().filter_map(text);
            let mut names = names.filter(|name| matches!(Reference::split(name), (_, None, None)));
            (tag.is_some() || has("digest")) && names.any(|name| is_split(text("registry"), name))
        };
        if is_named {
            let tag = if is_kustomize { "newTag" } else { tag.unwrap_or("tag") };
            let kind = Kind::Parts { tag: at(tag), digest: at("digest") };
            found.push(Place { path: path.clone(), kind });
        }
        let mut whole = |(path, node): At<'n>| {
            // Kustomize's may say what they stand for: `api=registry.lan/shop/api:1.4`.
            let name = node.text().map(|text| text.rsplit('=').next().unwrap_or_default());
            if name.is_some_and(is_ours) {
                found.push(Place { path, kind: Kind::Whole(node) });
            }
        };
        at("image").filter(|_| !is_named).into_iter().for_each(&mut whole);
        if let Some((path, images)) = at("images") {
            let items = images.items().iter().enumerate();
            items.for_each(|(number, item)| whole((path.with(Step::Item(number)), item)));
        }
        if let Some((path, list)) = at("parameters") {
            found.extend(parameters(list, &path, &is_split));
        }
    });
    found
}

/// Where the repository is named without anything that could hold its tag.
pub(crate) fn untagged(root: &Node, image: &Reference) -> Option<Path> {
    let mut found = None;
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        let text = |key: &str| node.get(key).and_then(Node::text);
        let name = text("repository").map(|name| match text("registry") {
            Some(registry) if !registry.is_empty() => format!("{registry}/{name}"),
            _ => name.to_owned(),
        });
        if name.is_some_and(|name| name.parse::<Reference>().is_ok_and(|it| same(&it, image))) {
            found.get_or_insert_with(|| path.clone());
        }
    });
    found
}

/// What carries an anchor, by its number.
struct Anchors<'n>(HashMap<usize, &'n Node>);

impl<'n> Anchors<'n> {
    fn of(root: &'n Node) -> Self {
        let (mut found, mut left) = (HashMap::new(), vec![root]);
        while let Some(node) = left.pop() {
            if node.anchor_id > 0 {
                found.insert(node.anchor_id, node);
            }
            left.extend(node.items());
            left.extend(node.entries().iter().map(|(_, value)| value));
        }
        Self(found)
    }

    /// The value of a key, be it taken over from another mapping by `<<: *name`.
    fn get(&self, node: &'n Node, key: &str) -> Option<&'n Node> {
        self.before(node, key, usize::MAX)
    }

    /// The same from mappings with a lower number alone: nothing is taken over from itself.
    fn before(&self, node: &'n Node, key: &str, bound: usize) -> Option<&'n Node> {
        let taken = || {
            let from = node.get("<<")?;
            [from].into_iter().chain(from.items()).find_map(|from| match from.value {
                Value::Alias(number) if number < bound => self.before(self.0.get(&number)?, key, number),
                _ => None,
            })
        };
        node.get(key).or_else(taken)
    }
}

/// Images among the parameters that Argo CD hands to Helm.
fn parameters<'n>(
    list: &'n Node,
    path: &Path,
    is_ours: &impl Fn(Option<&str>, &str) -> bool,
) -> Vec<Place<'n>> {
    let named = |prefix: &str, key: &str| {
        let name = format!("{prefix}{key}");
        let item = list.items().iter().find(|item| item.get("name").and_then(Node::text) == Some(&name))?;
        let path = path.with(Step::Named("name".into(), name)).with(Step::Key("value".into()));
        Some((path, item.get("value")?))
    };
    let place = |item: &'n Node| {
        let (name, value) = (item.get("name")?.text()?, item.get("value")?);
        let prefix = &name[..name.rfind('.').map_or(0, |dot| dot + 1)];
        let registry = named(prefix, "registry").and_then(|(_, node)| node.text());
        let (path, _) = named(name, "")?;
        let tag = named(prefix, "tag");
        let kind = if tag.is_some() {
            Kind::Parts { tag, digest: named(prefix, "digest") }
        } else {
            Kind::Whole(value)
        };
        is_ours(registry, value.text()?).then_some(Place { path, kind })
    };
    list.items().iter().filter_map(place).collect()
}

/// Whether these are images of a Kustomize file.
fn in_images(path: &Path) -> bool {
    matches!(path.0.as_slice(), [Step::Key(key), Step::Item(_)] if key == "images")
}

fn same(a: &Reference, b: &Reference) -> bool {
    (&a.registry, &a.repository) == (&b.registry, &b.repository)
}

/// Every value that a comment of Flux's image automation gives to this policy.
pub(crate) fn marked<'n>(stream: &Stream, root: &'n Node, policy: &str) -> Vec<(Path, &'n Node, Part)> {
    let mut found = Vec::new();
    walk(root, &mut Path(Vec::new()), &mut |path, node| {
        if node.text().is_none() {
            return;
        }
        let line = stream.line_range(node.line).end;
        let behind = stream.text.get(node.range.end..line).unwrap_or_default();
        found.extend(part(behind, policy).map(|part| (path.clone(), node, part)));
    });
    found
}

/// `# {"$imagepolicy": "NAMESPACE:NAME[:tag|:name|:digest]"}`
fn part(comment: &str, policy: &str) -> Option<Part> {
    let (_, rest) = comment.trim_start().strip_prefix('#')?.split_once("\"$imagepolicy\"")?;
    let said = rest.trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?.split('"').next()?;
    match said.strip_prefix(policy)? {
        "" => Some(Part::Whole),
        ":name" => Some(Part::Name),
        ":tag" => Some(Part::Tag),
        ":digest" => Some(Part::Digest),
        _ => None,
    }
}

/// Every node with its place, from the outside in.
fn walk<'n>(node: &'n Node, path: &mut Path, see: &mut impl FnMut(&Path, &'n Node)) {
    see(path, node);
    let keys = node.entries().iter().filter_map(|(key, value)| Some((Step::Key(key.text()?.into()), value)));
    let items = node.items().iter().enumerate().map(|(number, item)| (Step::Item(number), item));
    for (step, below) in keys.chain(items) {
        path.0.push(step);
        walk(below, path, see);
        path.0.pop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, image: &str) -> Vec<String> {
        let stream = Stream::parse(text).unwrap();
        let image = image.parse().unwrap();
        places(&stream.documents[0].root, &image).iter().map(|place| place.path.to_string()).collect()
    }

    #[test]
    fn an_image_is_found_however_its_name_is_split_or_shortened() {
        assert_eq!(
            found("a: {image: {registry: r.lan, repository: x/y, tag: 1}}", "r.lan/x/y:2"),
            ["a.image"]
        );
        assert_eq!(found("image: {repository: r.lan/x/y, tag: 1}", "r.lan/x/y:2"), ["image"]);
        assert_eq!(found("image: {repository: nginx, tag: 1}", "docker.io/library/nginx:2"), ["image"]);
        assert_eq!(found("c: [{image: 'nginx:1'}]", "nginx:2"), ["c[0].image"]);
        assert_eq!(found("images: [{name: x, newName: r.lan/x, newTag: 1}]", "r.lan/x:2"), ["images[0]"]);
        assert_eq!(found("{global: {imageRegistry: r.lan}, a: {repository: x, tag: 1}}", "r.lan/x:2"), ["a"]);
        assert_eq!(
            found("kustomize: {images: ['y:1', 'a=r.lan/x:1']}", "r.lan/x:2"),
            ["kustomize.images[1]"]
        );
        assert_eq!(found("image: {name: r.lan/x, tag: 1}", "r.lan/x:2"), ["image"]);
        assert!(found("image: {repository: r.lan/x/yy, tag: 1}", "r.lan/x/y:2").is_empty());
        assert!(found("image: {repository: x/y, pullPolicy: Always}", "x/y:2").is_empty());
    }

    /// `image: r.lan/x:2` beside `tag: 1` is `r.lan/x:2:1` in the chart's templates.
    #[test]
    fn a_name_whose_tag_stands_beside_it_gets_no_other() {
        assert_eq!(found("a: {image: r.lan/x, tag: 1}", "r.lan/x:2"), ["a"]);
        assert_eq!(found("{image: r.lan/x, imageTag: 1}", "r.lan/x:2"), [""]);
        assert_eq!(found("a: {image: 'r.lan/x:1', tag: of-something-else}", "r.lan/x:2"), ["a.image"]);
    }

    #[test]
    fn a_name_may_come_from_another_mapping() {
        let text =
            "a: &a {repository: r.lan/x, tag: 1}\nb: {<<: *a, tag: 1}\nc: {<<: [*a], tag: 1}\nd: {<<: *a}\n";
        assert_eq!(found(text, "r.lan/x:2"), ["a", "b", "c"]);
        assert!(found("a: &a {<<: *a, tag: 1}", "r.lan/x:2").is_empty());
    }

    #[test]
    fn an_image_among_parameters_is_found_by_its_name() {
        let text = "helm: {parameters: [{name: a.name, value: r.lan/x}, {name: a.tag, value: 1}, {name: b, value: 'r.lan/y:1'}]}";
        assert_eq!(found(text, "r.lan/x:2"), ["helm.parameters[name=a.name].value"]);
        assert_eq!(found(text, "r.lan/y:2"), ["helm.parameters[name=b].value"]);
        assert!(found(text, "r.lan/z:2").is_empty());
    }

    #[test]
    fn a_marker_belongs_to_its_own_policy() {
        let text = "a: x:1 # {\"$imagepolicy\": \"f:api\"}\nb: \"1\" # {\"$imagepolicy\": \"f:api:tag\"}\nc: 1 # {\"$imagepolicy\": \"f:api2:tag\"}\n";
        let stream = Stream::parse(text).unwrap();
        let found = marked(&stream, &stream.documents[0].root, "f:api");
        let found: Vec<_> = found.iter().map(|(path, _, part)| (path.to_string(), *part)).collect();
        assert_eq!(found, [("a".to_owned(), Part::Whole), ("b".to_owned(), Part::Tag)]);
    }
}

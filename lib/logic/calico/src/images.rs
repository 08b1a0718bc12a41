//! Finds the images of a manifest, and moves them to another repository.

use yaml::edit::{Edits, Node, Stream, double_quote};

use crate::Error;
use crate::operator::is_installation;
use crate::setting::{indent_at, is_block_style};

/// Returns the image of the container with this name, such as `calico-node` or `tigera-operator`.
pub fn container_image<'s>(stream: &'s Stream<'_>, name: &str) -> Option<&'s Node> {
    containers(stream)
        .find(|container| container.get("name").and_then(Node::text) == Some(name))?
        .get("image")
}

/// Returns the manifest with all images in `repository`, where they keep their namespace, as in
/// `REPOSITORY/calico/node`. An `Installation` gets it as `spec.registry`, for which the operator uses the same
/// names. Images that are below `repository` already stay as they are.
///
/// # Errors
/// Fails if the text is not valid YAML, or a value cannot be edited.
pub fn set_image_repository(text: &str, repository: &str) -> Result<String, Error> {
    let stream = Stream::parse(text)?;
    let mut edits = Edits::new(&stream);
    let prefix = format!("{repository}/");

    // An alias has no text of its own, and changes with its anchor.
    for node in containers(&stream).filter_map(|container| container.get("image")) {
        if let Some(image) = node.text().filter(|image| !node.is_null() && !image.starts_with(&prefix)) {
            edits.set_text(node, &format!("{prefix}{}", namespace_and_name(image)))?;
        }
    }

    for root in stream.documents.iter().map(|document| &document.root).filter(|root| is_installation(root)) {
        match (root.entry("spec"), root.get_path(&["spec", "registry"])) {
            (_, Some(registry)) if registry.text().is_some_and(|current| current.starts_with(&prefix)) => {}
            (_, Some(registry)) => edits.set_text(registry, &prefix)?,
            (Some((key, spec)), None) if is_block_style(&stream, spec) => {
                let indent = indent_at(&stream, spec.range.start);
                edits.add_lines(key.line, &format!("{indent}registry: {}", double_quote(&prefix)));
            }
            _ => {
                let reason = "there is no spec written in lines";
                return Err(Error::NotEditable { field: "spec.registry".into(), line: root.line, reason });
            }
        }
    }

    Ok(if edits.is_empty() { text.to_owned() } else { edits.apply()? })
}

fn containers<'s>(stream: &'s Stream<'_>) -> impl Iterator<Item = &'s Node> {
    let pods =
        stream.documents.iter().filter_map(|document| document.root.get_path(&["spec", "template", "spec"]));
    pods.flat_map(|pod| ["initContainers", "containers"].map(|key| pod.get(key)))
        .flatten()
        .flat_map(Node::items)
}

/// Returns an image without its registry and without the path of a mirror.
fn namespace_and_name(image: &str) -> &str {
    let is_registry = |first: &str| first.contains(['.', ':']) || first == "localhost";
    let path = image.split_once('/').filter(|(first, _)| is_registry(first)).map_or(image, |(_, path)| path);
    path.rmatch_indices('/').nth(1).map_or(path, |(index, _)| &path[index + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIRROR: &str = "registry.lan:5000/k8s";

    fn daemon_set(init: &str, main: &str) -> String {
        format!(
            "kind: DaemonSet\nspec:\n  template:\n    spec:\n      initContainers:\n      - image: {init} # first\n      \
             containers:\n      - name: calico-node\n        image: \"{main}\"\n        env: [{{name: image, value: a/b}}]\n"
        )
    }

    #[test]
    fn replaces_the_registry_and_keeps_namespace_tag_and_digest() {
        for (image, path) in [
            ("calico/node:v3.31.7", "calico/node:v3.31.7"),
            ("quay.io/calico/node:v3.31.7@sha256:0a", "calico/node:v3.31.7@sha256:0a"),
            ("old.test:443/proxy/quay/tigera/operator:v1.40.3", "tigera/operator:v1.40.3"),
            ("localhost/flannel:v0.26.7", "flannel:v0.26.7"),
            ("registry.lan:5000/k8s/flat-node:v3", "flat-node:v3"),
        ] {
            let moved = format!("{MIRROR}/{path}");
            let expected = daemon_set(&moved, &moved);
            assert_eq!(set_image_repository(&daemon_set(image, image), MIRROR).unwrap(), expected);
            assert_eq!(set_image_repository(&expected, MIRROR).unwrap(), expected);
        }
    }

    #[test]
    fn gives_an_installation_the_registry_with_a_final_slash() {
        let installation = |registry: &str| {
            format!(
                "apiVersion: operator.tigera.io/v1\nkind: Installation\nspec:\n{registry}  variant: Calico\n"
            )
        };
        let expected = installation(&format!("  registry: \"{MIRROR}/\"\n"));
        for text in [installation(""), installation("  registry: \"quay.io/\"\n"), expected.clone()] {
            assert_eq!(set_image_repository(&text, MIRROR).unwrap(), expected);
        }

        let in_brackets = "apiVersion: operator.tigera.io/v1\nkind: Installation\nspec: {}\n";
        assert!(matches!(set_image_repository(in_brackets, MIRROR), Err(Error::NotEditable { .. })));
    }
}

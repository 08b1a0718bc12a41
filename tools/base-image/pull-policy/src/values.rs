//! Finds the images in a chart's values.
//!
//! Charts use two forms, with the policy inside the image's mapping or next to the image:
//!
//! ```yaml
//! image: {registry: registry.lan, repository: shop/api, tag: "1.4", digest: "", pullPolicy: Always}
//! worker: {image: registry.lan/shop/worker:1.4, imagePullPolicy: Always}
//! ```

use yaml::edit::{Node, Value};
use yaml::manifests::ResolvedDocument;

use crate::image::{DefaultedBy, DigestKey, Image, ImageName};

/// The keys that charts use for a pull policy.
const POLICY_KEYS: [&str; 2] = ["pullPolicy", "imagePullPolicy"];

const DIGEST_KEYS: [&str; 5] = ["digest", "sha", "sha256", "imageDigest", "imageSha"];
const SHA256_HEX_DIGITS: usize = 64;

pub(crate) fn images<'n>(values: &ResolvedDocument<'n>) -> Vec<Image<'n>> {
    let global_registry =
        values.get_path(values.root, &["global"]).and_then(|global| values.get_str(global, "imageRegistry"));
    let mut images = Vec::new();
    let mut search = ImageSearch { values, global_registry, images: &mut images };
    search.visit(values.root, None, "", false);
    images
}

/// Returns the image that one mapping defines. Custom resources use the same forms as charts.
pub(crate) fn image<'n>(values: &ResolvedDocument<'n>, map: &'n Node, path: &str) -> Option<Image<'n>> {
    ImageSearch { values, global_registry: None, images: &mut Vec::new() }.image(map, None, path, false)
}

struct ImageSearch<'s, 'n> {
    values: &'s ResolvedDocument<'n>,
    /// `global.imageRegistry`, which overrides the registry of every image.
    global_registry: Option<&'n str>,
    images: &'s mut Vec<Image<'n>>,
}

impl<'n> ImageSearch<'_, 'n> {
    fn visit(&mut self, node: &'n Node, parent: Option<&'n Node>, path: &str, in_list: bool) {
        match &node.value {
            Value::Map(entries) => {
                self.images.extend(self.image(node, parent, path, in_list));
                for (key, value) in entries {
                    let Some(key) = key.text() else { continue };
                    let dot = if path.is_empty() { "" } else { "." };
                    self.visit(value, Some(node), &format!("{path}{dot}{}", key.replace('.', "\\.")), false);
                }
            }
            Value::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, None, &format!("{path}[{index}]"), true);
                }
            }
            Value::Scalar(..) | Value::Alias(_) => {}
        }
    }

    fn image(
        &self,
        mapping: &'n Node,
        parent: Option<&'n Node>,
        path: &str,
        in_list: bool,
    ) -> Option<Image<'n>> {
        let values = self.values;
        let get_text = |key: &str| values.get_str(mapping, key);
        let get_node = |key: &str| values.get(mapping, key);
        let find_policy =
            |map: &'n Node| POLICY_KEYS.iter().find_map(|key| Some((*key, values.get(map, key)?)));
        let last_key = path.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
        let is_image = last_key.ends_with("image");
        let has_any_key = |keys: &[&str]| keys.iter().any(|key| get_node(key).is_some());

        let is_used = get_text("useDigest") != Some("false");
        let digests =
            DIGEST_KEYS.iter().filter_map(|key| Some(DigestKey { key, node: get_node(key)?, is_used }));

        // Ignore a short `sha`: it may be a commit hash. Of several keys, prefer the first that has a value.
        let digest = digests
            .filter(|digest| {
                digest.key == "digest"
                    || get_text(digest.key).is_none_or(|text| text.len() >= SHA256_HEX_DIGITS)
            })
            .min_by_key(|digest| get_text(digest.key).is_none());
        // `repository` and `name` have other uses too, so they count only next to other keys of an image.
        let repository = get_text("repository")
            .filter(|_| {
                has_any_key(&["tag", "digest", "registry"])
                    || digest.is_some()
                    || find_policy(mapping).is_some()
            })
            .or_else(|| get_text("name").filter(|_| is_image && has_any_key(&["tag", "digest"])));

        // Some charts keep the last part of the name separate: `repository: r.lan/team`, `image: api`.
        let is_name_suffix =
            |rest: &&str| !rest.contains(['/', ':', '@']) && !["true", "false"].contains(rest);
        let name_suffix = get_text("repository").and(get_text("image")).filter(is_name_suffix);
        let version = || get_node("version").filter(|_| get_text("version").is_some());
        let (name, line) =
            if let Some(repository) = repository.or_else(|| name_suffix.and(get_text("repository"))) {
                let repository = name_suffix
                    .map_or(repository.to_owned(), |name_suffix| format!("{repository}/{name_suffix}"));
                let registry = self.global_registry.or_else(|| get_text("registry"));
                let repository = registry.map_or(repository.clone(), |host| format!("{host}/{repository}"));
                let tag = get_node("tag").or_else(|| name_suffix.and_then(|_| version()));
                (ImageName::Parts { repository, tag, digest }, tag.map_or(mapping.line, |tag| tag.line))
            } else {
                let node = get_node("image")
                    .filter(|node| !["true", "false"].contains(&node.text().unwrap_or_default()))?;
                let repository = get_text("image")?;
                let tag = get_node("imageTag").or_else(|| get_node("tag")).filter(|tag| tag.text().is_some());
                let has_digest =
                    !repository.contains('@') && digest.is_some_and(|digest| get_text(digest.key).is_some());
                let parts = ImageName::Parts { repository: repository.to_owned(), tag, digest };
                (if tag.is_some() || has_digest { parts } else { ImageName::Single(node) }, node.line)
            };

        // A policy next to an `image:` mapping applies to that image.
        let sibling_policy = if is_image { parent.and_then(find_policy) } else { None };
        let (policy_key, policy_node) = find_policy(mapping)
            .or(sibling_policy)
            .map_or((POLICY_KEYS[1], None), |(policy_key, node)| (policy_key, Some(node)));

        // Templates pass a list of containers through unchanged, so the API server's default applies.
        let is_container = in_list && has_any_key(&["name"]) && matches!(name, ImageName::Single(_));
        let defaulted_by = if is_container { DefaultedBy::ApiServer } else { DefaultedBy::Chart };
        Some(Image {
            object: None,
            field_path: path.to_owned(),
            line,
            name,
            mapping,
            policy_node,
            policy_key,
            defaulted_by,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    fn find_images(text: &str) -> Vec<String> {
        let stream = Stream::parse(text).unwrap();
        let values = ResolvedDocument::new(&stream.documents[0].root);
        let describe = |image: &Image| {
            let policy = image.effective_policy(None).policy.unwrap_or_else(|| "?".to_owned());
            format!("{} {} {policy}", image.field_path, image.written_name().unwrap_or_default())
        };
        images(&values).iter().map(describe).collect()
    }

    #[test]
    fn finds_images_in_all_common_layouts() {
        for (text, image) in [
            (
                "image: {registry: r.lan, repository: x/y, tag: 1, pullPolicy: Always}",
                "image r.lan/x/y:1 Always",
            ),
            ("image: {repository: x, tag: ''}\nimagePullPolicy: Never", "image x Never"),
            ("a: {image: {name: x, tag: 1}}", "a.image x:1 ?"),
            ("a: {image: 'r.lan/x:1', imagePullPolicy: ''}", "a r.lan/x:1 ?"),
            ("a: {image: x, imageTag: 2}", "a x:2 ?"),
            ("a: {repository: r.lan/team, image: x, version: 2}", "a r.lan/team/x:2 ?"),
            ("a: {repository: r.lan/team, image: x, tag: 2}", "a r.lan/team/x:2 ?"),
            ("side: [{name: a, image: 'x:1'}]", "side[0] x:1 IfNotPresent"),
            (
                "global: {imageRegistry: g.lan}\nimage: {registry: r.lan, repository: x, tag: 1}",
                "image g.lan/x:1 ?",
            ),
        ] {
            assert_eq!(find_images(text), [image], "{text}");
        }

        assert!(find_images("image: true\nrepository: x\nimages: {a: b}").is_empty());
    }

    #[test]
    fn reads_the_digest_from_any_known_key_unless_disabled() {
        let hex = "5e".repeat(32);
        assert_eq!(
            find_images(&format!("a: {{image: 'x:v1', sha: {hex}}}")),
            [format!("a x:v1@sha256:{hex} ?")]
        );

        for (keys, is_pinned) in [
            (format!("sha: {hex}"), true),
            (format!("digest: '', sha256: 'sha256:{hex}'"), true),
            (format!("digest: 'sha256:{hex}', useDigest: false"), false),
            ("sha: 5e5e5e5".to_owned(), false),
        ] {
            let digest = if is_pinned { format!("@sha256:{hex}") } else { String::new() };
            assert_eq!(
                find_images(&format!("image: {{repository: x, tag: v1, {keys}}}")),
                [format!("image x:v1{digest} ?")]
            );
        }
    }
}

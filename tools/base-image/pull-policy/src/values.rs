//! Images in a chart's values.
//!
//! Charts write them in two ways, and their policy beside or inside:
//!
//! ```yaml
//! image: {registry: registry.lan, repository: shop/api, tag: "1.4", digest: "", pullPolicy: Always}
//! worker: {image: registry.lan/shop/worker:1.4, imagePullPolicy: Always}
//! ```

use manifests::ResolvedDocument;
use yaml_edit::{Node, Value};

use crate::image::{Chooser, DigestKey, Image, Name};

/// What charts call a policy.
const KEYS: [&str; 2] = ["pullPolicy", "imagePullPolicy"];

/// What charts call a digest.
const DIGESTS: [&str; 5] = ["digest", "sha", "sha256", "imageDigest", "imageSha"];

/// Every image that the values name.
pub(crate) fn images<'n>(values: &ResolvedDocument<'n>) -> Vec<Image<'n>> {
    let global =
        values.get_path(values.root, &["global"]).and_then(|global| values.get_str(global, "imageRegistry"));
    let mut found = Vec::new();
    let mut search = Search { values, global, found: &mut found };
    search.look(values.root, None, "", false);
    found
}

/// The image that one mapping names itself: custom resources write them as charts do.
pub(crate) fn image<'n>(values: &ResolvedDocument<'n>, map: &'n Node, place: &str) -> Option<Image<'n>> {
    Search { values, global: None, found: &mut Vec::new() }.image(map, None, place, false)
}

struct Search<'s, 'n> {
    values: &'s ResolvedDocument<'n>,
    /// The registry that stands for those of all images.
    global: Option<&'n str>,
    found: &'s mut Vec<Image<'n>>,
}

impl<'n> Search<'_, 'n> {
    fn look(&mut self, node: &'n Node, parent: Option<&'n Node>, place: &str, in_list: bool) {
        match &node.value {
            Value::Map(entries) => {
                self.found.extend(self.image(node, parent, place, in_list));
                for (key, value) in entries {
                    let Some(key) = key.text() else { continue };
                    let dot = if place.is_empty() { "" } else { "." };
                    self.look(value, Some(node), &format!("{place}{dot}{}", key.replace('.', "\\.")), false);
                }
            }
            Value::List(items) => {
                for (number, item) in items.iter().enumerate() {
                    self.look(item, None, &format!("{place}[{number}]"), true);
                }
            }
            Value::Scalar(..) | Value::Alias(_) => {}
        }
    }

    fn image(
        &self,
        map: &'n Node,
        parent: Option<&'n Node>,
        place: &str,
        in_list: bool,
    ) -> Option<Image<'n>> {
        let values = self.values;
        let text = |key: &str| values.get_str(map, key);
        let get = |key: &str| values.get(map, key);
        let policy = |map: &'n Node| KEYS.iter().find_map(|key| Some((*key, values.get(map, key)?)));
        let last = place.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
        let is_image = last.ends_with("image");
        let has = |keys: &[&str]| keys.iter().any(|key| get(key).is_some());
        let is_used = text("useDigest") != Some("false");
        let digests = DIGESTS.iter().filter_map(|key| Some(DigestKey { key, node: get(key)?, is_used }));
        // Beside an image, `sha` may also be that of a commit.
        let digest = digests
            .filter(|digest| digest.key == "digest" || text(digest.key).is_none_or(|text| text.len() >= 64))
            .min_by_key(|digest| text(digest.key).is_none());
        let repository = text("repository")
            .filter(|_| has(&["tag", "digest", "registry"]) || digest.is_some() || policy(map).is_some())
            .or_else(|| text("name").filter(|_| is_image && has(&["tag", "digest"])));
        // Some have the last part of the name on its own: `repository: r.lan/team`, `image: api`.
        let is_rest = |rest: &&str| !rest.contains(['/', ':', '@']) && !["true", "false"].contains(rest);
        let rest = text("repository").and(text("image")).filter(is_rest);
        let version = || get("version").filter(|_| text("version").is_some());
        let (name, line) = if let Some(repository) = repository.or_else(|| rest.and(text("repository"))) {
            let repository = rest.map_or(repository.to_owned(), |rest| format!("{repository}/{rest}"));
            let registry = self.global.or_else(|| text("registry"));
            let repository = registry.map_or(repository.clone(), |host| format!("{host}/{repository}"));
            let tag = get("tag").or_else(|| rest.and_then(|_| version()));
            (Name::Parts { repository, tag, digest }, tag.map_or(map.line, |tag| tag.line))
        } else {
            let node =
                get("image").filter(|node| !["true", "false"].contains(&node.text().unwrap_or_default()))?;
            let repository = text("image")?;
            let tag = get("imageTag").or_else(|| get("tag")).filter(|tag| tag.text().is_some());
            let has_digest =
                !repository.contains('@') && digest.is_some_and(|digest| text(digest.key).is_some());
            let parts = Name::Parts { repository: repository.to_owned(), tag, digest };
            (if tag.is_some() || has_digest { parts } else { Name::Whole(node) }, node.line)
        };
        // What is said beside `image:` is said of it.
        let around = parent.filter(|_| is_image).and_then(policy);
        let (key, written) = policy(map).or(around).map_or((KEYS[1], None), |(key, node)| (key, Some(node)));
        // Containers of a pod, which templates hand on as they are.
        let is_container = in_list && has(&["name"]) && matches!(name, Name::Whole(_));
        let chooser = if is_container { Chooser::Cluster } else { Chooser::Chart };
        Some(Image { object: None, field: place.to_owned(), line, name, map, written, key, chooser })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml_edit::Stream;

    fn found(text: &str) -> Vec<String> {
        let stream = Stream::parse(text).unwrap();
        let values = ResolvedDocument::new(&stream.documents[0].root);
        let told = |image: &Image| {
            let policy = image.effect(None).policy.unwrap_or_else(|| "?".to_owned());
            format!("{} {} {policy}", image.field, image.written_name().unwrap_or_default())
        };
        images(&values).iter().map(told).collect()
    }

    #[test]
    fn images_are_found_however_their_names_are_split() {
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
            assert_eq!(found(text), [image], "{text}");
        }
        assert!(found("image: true\nrepository: x\nimages: {a: b}").is_empty());
    }

    #[test]
    fn a_digest_counts_under_each_of_its_keys_unless_it_is_switched_off() {
        let hex = "5e".repeat(32);
        assert_eq!(found(&format!("a: {{image: 'x:v1', sha: {hex}}}")), [format!("a x:v1@sha256:{hex} ?")]);
        for (keys, is_pinned) in [
            (format!("sha: {hex}"), true),
            (format!("digest: '', sha256: 'sha256:{hex}'"), true),
            (format!("digest: 'sha256:{hex}', useDigest: false"), false),
            ("sha: 5e5e5e5".to_owned(), false),
        ] {
            let digest = if is_pinned { format!("@sha256:{hex}") } else { String::new() };
            assert_eq!(
                found(&format!("image: {{repository: x, tag: v1, {keys}}}")),
                [format!("image x:v1{digest} ?")]
            );
        }
    }
}

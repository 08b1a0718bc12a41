//! An image as somebody names it, and the policy it is pulled by.

use oci::{Digest, Reference};
use yaml_edit::Node;

/// An image of a pod, or of a chart's values.
#[derive(Clone, Debug)]
pub(crate) struct Image<'n> {
    /// The object it belongs to; none in Helm values.
    pub(crate) object: Option<String>,
    /// Its place in the document.
    pub(crate) field: String,
    /// The line it is named on.
    pub(crate) line: u32,
    /// Where its name stands.
    pub(crate) name: Name<'n>,
    /// The mapping that names it.
    pub(crate) map: &'n Node,
    /// What is written of its policy.
    pub(crate) written: Option<&'n Node>,
    /// The key a policy has there.
    pub(crate) key: &'static str,
    /// Who chooses where no policy is written.
    pub(crate) chooser: Chooser,
}

/// Where the name of an image stands.
#[derive(Clone, Debug)]
pub(crate) enum Name<'n> {
    /// In one text.
    Whole(&'n Node),
    /// In several, as charts have it.
    Parts { repository: String, tag: Option<&'n Node>, digest: Option<DigestKey<'n>> },
    /// In another file.
    Elsewhere,
}

/// The key in which a chart takes an image's digest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DigestKey<'n> {
    pub(crate) key: &'static str,
    pub(crate) node: &'n Node,
    /// False with `useDigest: false`.
    pub(crate) is_used: bool,
}

/// Who chooses a policy that is not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Chooser {
    /// The API server, by the tag, when the object is made.
    Cluster,
    /// The chart's templates, or the controller of a custom resource.
    Chart,
}

/// What a name says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Said {
    /// This; without tag and digest, the tag is the chart's own version.
    Image(Reference),
    /// Something is filled in later.
    Unfilled,
    /// No image has such a name.
    Wrong(String),
    /// Nothing.
    Nothing,
}

/// The policy in effect, if it can be told, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    pub(crate) policy: Option<String>,
    pub(crate) why: String,
}

fn text(node: Option<&Node>) -> Option<&str> {
    node.filter(|node| !node.is_null())?.text().filter(|text| !text.is_empty())
}

impl Image<'_> {
    /// The name in one piece, as it is written.
    pub(crate) fn written_name(&self) -> Option<String> {
        match &self.name {
            Name::Whole(node) => text(Some(node)).map(str::to_owned),
            Name::Parts { repository, tag, digest } => {
                let tag = text(*tag).map(|tag| format!(":{tag}")).unwrap_or_default();
                let digest = text(digest.filter(|digest| digest.is_used).map(|digest| digest.node));
                let digest = digest.map_or_else(String::new, |digest| {
                    // Some templates write the algorithm themselves.
                    let is_bare = digest.bytes().all(|byte| byte.is_ascii_hexdigit());
                    format!("@{}{digest}", if is_bare { "sha256:" } else { "" })
                });
                Some(format!("{repository}{tag}{digest}"))
            }
            Name::Elsewhere => None,
        }
    }

    /// What the name says.
    pub(crate) fn said(&self) -> Said {
        let Some(name) = self.written_name() else { return Said::Nothing };
        match name.parse::<Reference>() {
            _ if is_unfilled(&name) => Said::Unfilled,
            Err(error) => Said::Wrong(error.to_string()),
            Ok(image) => match &self.name {
                Name::Parts { tag, .. } if text(*tag).is_none() => {
                    Said::Image(Reference { tag: None, ..image })
                }
                _ => Said::Image(image),
            },
        }
    }

    /// The policy in effect, once the image is named by this digest too.
    pub(crate) fn effect(&self, pinned: Option<&Digest>) -> Effect {
        let effect =
            |policy: &str, why: &str| Effect { policy: Some(policy.to_owned()), why: why.to_owned() };
        let unknown = |why: &str| Effect { policy: None, why: why.to_owned() };
        match text(self.written) {
            Some(policy) if is_unfilled(policy) => return unknown("it is a template value"),
            Some(policy) => return effect(policy, "it is set there"),
            None if self.chooser == Chooser::Chart && self.object.is_some() => {
                return unknown("the controller of this kind chooses it");
            }
            None if self.chooser == Chooser::Chart => return unknown("the chart's templates choose it"),
            None => {}
        }
        // As k8s.io/kubernetes has it in pkg/apis/core/v1/defaults.go: the tag counts even beside a digest,
        // and who has a digest alone has no tag.
        match self.said() {
            Said::Image(image) => match (image.tag.as_deref(), &image.digest, pinned) {
                (Some("latest"), None, Some(_)) if !self.is_tagged() => {
                    effect("IfNotPresent", "the default of a digest without a tag")
                }
                (Some("latest"), _, _) => effect("Always", "the default of the tag latest, or none"),
                (None, _, _) => effect("IfNotPresent", "the default of a digest without a tag"),
                _ => effect("IfNotPresent", "the default of a tag other than latest"),
            },
            Said::Wrong(_) => effect("IfNotPresent", "the default of a name that cannot be read"),
            Said::Unfilled => unknown("it depends on the tag, which is a template value"),
            Said::Nothing => unknown("it depends on the tag, and the image is set elsewhere"),
        }
    }

    /// Whether a tag is written, rather than understood.
    pub(crate) fn is_tagged(&self) -> bool {
        let name = self.written_name().unwrap_or_default();
        let last = name.split('@').next().and_then(|name| name.rsplit('/').next());
        last.is_some_and(|last| last.contains(':'))
    }
}

/// `{{ .Values.image }}`, `$(IMAGE)`, `${TAG}`, `$TAG`, `%TAG%`, `<image>`, and the capitals in which
/// charts leave room for a name: `REGISTRY_NAME`.
fn is_unfilled(text: &str) -> bool {
    let is_room =
        |part: &str| part.contains('_') && part.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    text.contains(['$', '<', '%']) || text.contains("{{") || text.split(['/', ':', '@']).any(is_room)
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml_edit::Stream;

    fn policy(name: &str, pinned: bool) -> Option<String> {
        let text = format!("image: \"{name}\"");
        let stream = Stream::parse(&text).unwrap();
        let map = &stream.documents[0].root;
        let image = Image {
            object: None,
            field: String::new(),
            line: 1,
            name: Name::Whole(map.get("image").unwrap()),
            map,
            written: None,
            key: "imagePullPolicy",
            chooser: Chooser::Cluster,
        };
        image.effect(pinned.then(|| Digest::sha256(b"")).as_ref()).policy
    }

    #[test]
    fn the_tag_decides_unless_somebody_says_otherwise() {
        let digest = Digest::sha256(b"");
        for (name, expected) in [
            ("nginx", "Always"),
            ("r.lan:5000/nginx", "Always"),
            ("nginx:latest", "Always"),
            ("nginx:1.27", "IfNotPresent"),
            (&format!("nginx@{digest}"), "IfNotPresent"),
            (&format!("nginx:latest@{digest}"), "Always"),
            ("Nginx:1", "IfNotPresent"),
        ] {
            assert_eq!(policy(name, false).as_deref(), Some(expected), "{name}");
        }
        assert_eq!(policy("nginx", true).as_deref(), Some("IfNotPresent"));
        assert_eq!(policy("nginx:latest", true).as_deref(), Some("Always"));
    }

    #[test]
    fn nobody_knows_what_a_name_says_that_is_filled_in_later() {
        for name in ["{{ .Values.image }}", "r.lan/app:$(TAG)", "$IMAGE", "REGISTRY_NAME/app:1", "<image>"] {
            assert_eq!(policy(name, false), None, "{name}");
        }
    }
}

//! An image reference in a manifest or in Helm values, and its effective pull policy.

use oci::{Digest, Reference};
use yaml::edit::Node;

/// An image of a pod, or of a chart's values.
#[derive(Clone, Debug)]
pub(crate) struct Image<'n> {
    /// Title of the object that contains the image. `None` in Helm values.
    pub(crate) object: Option<String>,
    pub(crate) field_path: String,
    pub(crate) line: u32,
    /// The nodes that make up the image's name.
    pub(crate) name: ImageName<'n>,
    /// The mapping that contains the name.
    pub(crate) mapping: &'n Node,
    /// The explicit pull policy, if there is one.
    pub(crate) policy_node: Option<&'n Node>,
    /// The key of the pull policy in that mapping.
    pub(crate) policy_key: &'static str,
    /// The component that chooses the policy if none is set.
    pub(crate) defaulted_by: DefaultedBy,
}

#[derive(Clone, Debug)]
pub(crate) enum ImageName<'n> {
    /// A single string.
    Single(&'n Node),
    /// Separate values, as is usual in charts.
    Parts { repository: String, tag: Option<&'n Node>, digest: Option<DigestKey<'n>> },
    /// No name in this file: another file supplies it.
    Elsewhere,
}

/// The key of a chart's values that holds an image's digest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DigestKey<'n> {
    pub(crate) key: &'static str,
    pub(crate) node: &'n Node,
    /// False with `useDigest: false`.
    pub(crate) is_used: bool,
}

/// The component that chooses the pull policy if none is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DefaultedBy {
    /// The API server, from the tag, when the object is created.
    ApiServer,
    /// The chart's templates, or the controller of a custom resource.
    Chart,
}

/// An image name, classified as a valid reference, a placeholder, invalid or missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ParsedName {
    /// A valid reference. Without a tag and a digest, the tag is the chart's own version.
    Valid(Reference),
    /// The name contains a placeholder that is substituted later.
    Placeholder,
    /// The name is invalid, for this reason.
    Invalid(String),
    Missing,
}

/// The effective pull policy, if it can be determined, and the reason for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EffectivePolicy {
    pub(crate) policy: Option<String>,
    pub(crate) reason: String,
}

fn non_empty_text(node: Option<&Node>) -> Option<&str> {
    node.filter(|node| !node.is_null())?.text().filter(|text| !text.is_empty())
}

impl Image<'_> {
    /// Returns the name as one string, without applying defaults.
    pub(crate) fn written_name(&self) -> Option<String> {
        match &self.name {
            ImageName::Single(node) => non_empty_text(Some(node)).map(str::to_owned),
            ImageName::Parts { repository, tag, digest } => {
                let tag = non_empty_text(*tag).map_or_default(|tag| format!(":{tag}"));
                let digest = non_empty_text(digest.filter(|digest| digest.is_used).map(|digest| digest.node));
                let digest = digest.map_or_else(String::new, |digest| {
                    // Some templates write the algorithm themselves.
                    let is_bare = digest.bytes().all(|byte| byte.is_ascii_hexdigit());
                    format!("@{}{digest}", if is_bare { "sha256:" } else { "" })
                });
                Some(format!("{repository}{tag}{digest}"))
            }
            ImageName::Elsewhere => None,
        }
    }

    /// Parses the image's name as an OCI reference, unless it is missing or has a placeholder.
    pub(crate) fn parse_name(&self) -> ParsedName {
        let Some(name) = self.written_name() else { return ParsedName::Missing };
        match name.parse::<Reference>() {
            _ if has_placeholder(&name) => ParsedName::Placeholder,
            Err(error) => ParsedName::Invalid(error.to_string()),
            Ok(image) => match &self.name {
                ImageName::Parts { tag, .. } if non_empty_text(*tag).is_none() => {
                    ParsedName::Valid(Reference { tag: None, ..image })
                }
                _ => ParsedName::Valid(image),
            },
        }
    }

    /// Returns the effective policy. With `pinned`, returns the policy after that digest is added to the
    /// name.
    pub(crate) fn effective_policy(&self, pinned: Option<&Digest>) -> EffectivePolicy {
        let known_policy = |policy: &str, reason: &str| EffectivePolicy {
            policy: Some(policy.to_owned()),
            reason: reason.to_owned(),
        };
        let unknown_policy = |reason: &str| EffectivePolicy { policy: None, reason: reason.to_owned() };
        match non_empty_text(self.policy_node) {
            Some(policy) if has_placeholder(policy) => return unknown_policy("it is a template value"),
            Some(policy) => return known_policy(policy, "it is set there"),
            None if self.defaulted_by == DefaultedBy::Chart && self.object.is_some() => {
                return unknown_policy("the controller of this kind chooses it");
            }
            None if self.defaulted_by == DefaultedBy::Chart => {
                return unknown_policy("the chart's templates choose it");
            }
            None => {}
        }

        // Mirrors `pkg/apis/core/v1/defaults.go` in `k8s.io/kubernetes`: the tag decides even if there is a
        // digest, and a digest alone does not imply `latest`.
        match self.parse_name() {
            ParsedName::Valid(image) => match (image.tag.as_deref(), &image.digest, pinned) {
                (Some("latest"), None, Some(_)) if !self.has_explicit_tag() => {
                    known_policy("IfNotPresent", "the default of a digest without a tag")
                }
                (Some("latest"), _, _) => known_policy("Always", "the default of the tag latest, or none"),
                (None, _, _) => known_policy("IfNotPresent", "the default of a digest without a tag"),
                _ => known_policy("IfNotPresent", "the default of a tag other than latest"),
            },
            ParsedName::Invalid(_) => {
                known_policy("IfNotPresent", "the default of a name that cannot be read")
            }
            ParsedName::Placeholder => unknown_policy("it depends on the tag, which is a template value"),
            ParsedName::Missing => unknown_policy("it depends on the tag, and the image is set elsewhere"),
        }
    }

    pub(crate) fn has_explicit_tag(&self) -> bool {
        let name = self.written_name().unwrap_or_default();
        let last_segment = name.split('@').next().and_then(|name| name.rsplit('/').next());
        last_segment.is_some_and(|last_segment| last_segment.contains(':'))
    }
}

/// Detects placeholders: `{{ .Values.image }}`, `$(IMAGE)`, `${TAG}`, `$TAG`, `%TAG%`, `<image>`, and
/// upper-case ones in charts, such as `REGISTRY_NAME`.
fn has_placeholder(text: &str) -> bool {
    let is_upper_case_placeholder =
        |part: &str| part.contains('_') && part.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
    text.contains(['$', '<', '%'])
        || text.contains("{{")
        || text.split(['/', ':', '@']).any(is_upper_case_placeholder)
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    fn policy(name: &str, is_pinned: bool) -> Option<String> {
        let image_yaml = format!("image: \"{name}\"");
        let stream = Stream::parse(&image_yaml).unwrap();
        let mapping = &stream.documents[0].root;
        let image = Image {
            object: None,
            field_path: String::new(),
            line: 1,
            name: ImageName::Single(mapping.get("image").unwrap()),
            mapping,
            policy_node: None,
            policy_key: "imagePullPolicy",
            defaulted_by: DefaultedBy::ApiServer,
        };
        image.effective_policy(is_pinned.then(|| Digest::sha256(b"")).as_ref()).policy
    }

    #[test]
    fn default_policy_depends_on_the_tag() {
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
    fn policy_is_unknown_for_a_name_with_a_placeholder() {
        for name in ["{{ .Values.image }}", "r.lan/app:$(TAG)", "$IMAGE", "REGISTRY_NAME/app:1", "<image>"] {
            assert_eq!(policy(name, false), None, "{name}");
        }
    }
}

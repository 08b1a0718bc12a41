//! Chooses the YAML value that can take an image's digest without breaking anything else.

use oci::Digest;
use yaml::edit::{Node, Value};
use yaml::manifests::ResolvedDocument;

use crate::image::{DefaultedBy, DigestKey, Image, ImageName};
use crate::templates::{Line, Templates};

/// The YAML value that receives a digest.
pub(crate) struct DigestTarget<'n> {
    pub(crate) node: &'n Node,
    format: DigestFormat,
    /// True for a chart's tag whose uses could not be found.
    pub(crate) is_unchecked: bool,
}

enum DigestFormat {
    /// `TEXT@sha256:HEX`
    Appended,
    /// `sha256:HEX`
    Digest,
    /// `HEX`
    Hex,
}

impl<'n> DigestTarget<'n> {
    /// Finds the target for one of a document's images, or returns the reason why there is none.
    pub(crate) fn find(
        image: &Image<'n>,
        images: &[Image<'n>],
        values: &ResolvedDocument<'n>,
        templates: &Templates,
    ) -> Result<Self, String> {
        let target = match &image.name {
            ImageName::Single(node) if has_tag_elsewhere(image, values, templates) => {
                return Err(format!("the chart adds the tag to {}", node.text().unwrap_or_default()));
            }
            ImageName::Single(node) => Self { node, format: DigestFormat::Appended, is_unchecked: false },
            ImageName::Parts { digest: Some(DigestKey { is_used: false, .. }), .. } => {
                return Err("the chart ignores digests: set useDigest to true".to_owned());
            }
            ImageName::Parts { tag: Some(tag), digest, .. } => {
                match digest.and_then(|digest| Self::in_digest_key(image, digest, templates)) {
                    Some(target) => target,
                    None => Self::in_tag(image, tag, values, templates)?,
                }
            }
            ImageName::Parts { .. } | ImageName::Elsewhere => return Err("no tag is written here".to_owned()),
        };
        if is_shared(target.node, image, images, values) {
            return Err("an alias uses the same value for something else: write it out".to_owned());
        }

        Ok(target)
    }

    /// Targets the chart's digest key. Charts differ on whether `sha` includes the algorithm, so the
    /// templates decide the format.
    fn in_digest_key(image: &Image, digest: DigestKey<'n>, templates: &Templates) -> Option<Self> {
        let uses = templates.uses(&image.field_path, digest.key);
        let format = match uses.iter().find(|usage| usage.is_digest()) {
            Some(usage) if usage.adds_algorithm() => DigestFormat::Hex,
            None if !digest.key.to_lowercase().ends_with("digest") => return None,
            _ => DigestFormat::Digest,
        };
        Some(Self { node: digest.node, format, is_unchecked: false })
    }

    fn in_tag(
        image: &Image<'n>,
        tag: &'n Node,
        values: &ResolvedDocument<'n>,
        templates: &Templates,
    ) -> Result<Self, String> {
        let entries = values.entries(image.mapping);
        let key = entries.iter().find(|(_, value)| std::ptr::eq(*value, tag)).map_or("tag", |(key, _)| key);
        let uses = templates.uses(&image.field_path, key);
        if let Some(usage) = uses.iter().find(|usage| usage.appends_digest()) {
            let Line { file, number, .. } = usage.line;
            return Err(format!("{file} line {number} adds a digest from another value: set that one"));
        }
        match uses.iter().find(|usage| !usage.accepts_digest()) {
            Some(usage) => Err(format!(
                "{} line {} uses the tag outside the image's name: give the chart a key for the digest",
                usage.line.file, usage.line.number
            )),
            None => Ok(Self { node: tag, format: DigestFormat::Appended, is_unchecked: uses.is_empty() }),
        }
    }

    /// Returns the new text of the target's YAML value, with `digest` in the form that the chart expects.
    pub(crate) fn text_with_digest(&self, digest: &Digest) -> String {
        match self.format {
            DigestFormat::Appended => format!("{}@{digest}", self.node.text().unwrap_or_default()),
            DigestFormat::Digest => digest.to_string(),
            DigestFormat::Hex => digest.hex().to_owned(),
        }
    }
}

/// Whether `image: NAME` in a chart's values is only a repository, and does not mean `latest`.
fn has_tag_elsewhere<'n>(image: &Image<'n>, values: &ResolvedDocument<'n>, templates: &Templates) -> bool {
    let is_version = |key: &str| ["tag", "version"].iter().any(|end| key.to_lowercase().ends_with(end));
    image.defaulted_by == DefaultedBy::Chart
        && !image.has_explicit_tag()
        && (values.entries(image.mapping).iter().any(|(key, _)| is_version(key))
            || templates.uses(&image.field_path, "image").iter().any(crate::templates::ValueUse::appends_tag))
}

/// Returns whether aliases or merge keys share the value with anything other than the same image.
fn is_shared<'n>(
    node: &'n Node,
    image: &Image<'n>,
    images: &[Image<'n>],
    values: &ResolvedDocument<'n>,
) -> bool {
    let is_node = |other: &Node| std::ptr::eq(other, node);
    // The offsets of the aliases by which images of the same name use the value. Any further alias is another use.
    let mut aliases = Vec::new();
    for other_image in images {
        let parts = match &other_image.name {
            ImageName::Single(name) => [Some(*name), None],
            ImageName::Parts { tag, digest, .. } => [*tag, digest.map(|digest| digest.node)],
            ImageName::Elsewhere => [None, None],
        };
        if !parts.into_iter().flatten().any(is_node) {
            continue;
        }

        if other_image.written_name() != image.written_name() {
            return true;
        }

        let mut map_values = other_image.mapping.entries().iter().map(|(_, value)| value);
        let is_anchored_here = map_values.clone().any(is_node);
        let alias = map_values
            .find(|value| matches!(value.value, Value::Alias(_)) && is_node(values.resolve_alias(value)));
        aliases.extend(alias.filter(|_| !is_anchored_here).map(|alias| alias.range.start));
    }

    aliases.sort_unstable();
    aliases.dedup();
    values.alias_count(node) > aliases.len()
}

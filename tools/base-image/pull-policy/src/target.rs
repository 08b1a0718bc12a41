//! Where the digest of an image can be written without breaking something else.

use manifests::ResolvedDocument;
use oci::Digest;
use yaml_edit::{Node, Value};

use crate::image::{Chooser, DigestKey, Image, Name};
use crate::templates::{Line, Templates};

/// The value that takes the digest.
pub(crate) struct Target<'n> {
    pub(crate) node: &'n Node,
    form: Form,
    /// True for a chart's tag whose uses could not be found.
    pub(crate) is_unchecked: bool,
}

enum Form {
    /// `TEXT@sha256:HEX`
    Appended,
    /// `sha256:HEX`
    Digest,
    /// `HEX`
    Hex,
}

impl<'n> Target<'n> {
    /// Finds the target of one of a document's images, or says why there is none.
    pub(crate) fn of(
        image: &Image<'n>,
        images: &[Image<'n>],
        values: &ResolvedDocument<'n>,
        templates: &Templates,
    ) -> Result<Self, String> {
        let target = match &image.name {
            Name::Whole(node) if has_tag_elsewhere(image, values, templates) => {
                return Err(format!("the chart adds the tag to {}", node.text().unwrap_or_default()));
            }
            Name::Whole(node) => Self { node, form: Form::Appended, is_unchecked: false },
            Name::Parts { digest: Some(DigestKey { is_used: false, .. }), .. } => {
                return Err("the chart ignores digests: set useDigest to true".to_owned());
            }
            Name::Parts { tag: Some(tag), digest, .. } => {
                match digest.and_then(|digest| Self::in_digest_key(image, digest, templates)) {
                    Some(target) => target,
                    None => Self::in_tag(image, tag, values, templates)?,
                }
            }
            Name::Parts { .. } | Name::Elsewhere => return Err("no tag is written here".to_owned()),
        };
        if is_shared(target.node, image, images, values) {
            return Err("an alias uses the same value for something else: write it out".to_owned());
        }
        Ok(target)
    }

    /// Charts differ on whether `sha` includes the algorithm, so only their templates can tell.
    fn in_digest_key(image: &Image, digest: DigestKey<'n>, templates: &Templates) -> Option<Self> {
        let uses = templates.uses(&image.field, digest.key);
        let form = match uses.iter().find(|one| one.is_digest()) {
            Some(one) if one.adds_algorithm() => Form::Hex,
            None if !digest.key.to_lowercase().ends_with("digest") => return None,
            _ => Form::Digest,
        };
        Some(Self { node: digest.node, form, is_unchecked: false })
    }

    fn in_tag(
        image: &Image<'n>,
        tag: &'n Node,
        values: &ResolvedDocument<'n>,
        templates: &Templates,
    ) -> Result<Self, String> {
        let entries = values.entries(image.map);
        let key = entries.iter().find(|(_, value)| std::ptr::eq(*value, tag)).map_or("tag", |(key, _)| key);
        let uses = templates.uses(&image.field, key);
        if let Some(one) = uses.iter().find(|one| one.appends_digest()) {
            let Line { file, number, .. } = one.line;
            return Err(format!("{file} line {number} adds a digest from another value: set that one"));
        }
        match uses.iter().find(|one| !one.accepts_digest()) {
            Some(one) => Err(format!(
                "{} line {} uses the tag outside the image's name: give the chart a key for the digest",
                one.line.file, one.line.number
            )),
            None => Ok(Self { node: tag, form: Form::Appended, is_unchecked: uses.is_empty() }),
        }
    }

    /// Returns the new text of the value.
    pub(crate) fn text(&self, digest: &Digest) -> String {
        match self.form {
            Form::Appended => format!("{}@{digest}", self.node.text().unwrap_or_default()),
            Form::Digest => digest.to_string(),
            Form::Hex => digest.hex().to_owned(),
        }
    }
}

/// Whether `image: NAME` in a chart's values is only a repository, and does not mean `latest`.
fn has_tag_elsewhere<'n>(image: &Image<'n>, values: &ResolvedDocument<'n>, templates: &Templates) -> bool {
    let is_version = |key: &str| ["tag", "version"].iter().any(|end| key.to_lowercase().ends_with(end));
    image.chooser == Chooser::Chart
        && !image.is_tagged()
        && (values.entries(image.map).iter().any(|(key, _)| is_version(key))
            || templates.uses(&image.field, "image").iter().any(crate::templates::Use::appends_tag))
}

/// Whether aliases or merges make the value part of anything but this same image.
fn is_shared<'n>(
    node: &'n Node,
    image: &Image<'n>,
    images: &[Image<'n>],
    values: &ResolvedDocument<'n>,
) -> bool {
    let is_node = |other: &Node| std::ptr::eq(other, node);
    let mut aliases = Vec::new();
    for other in images {
        let parts = match &other.name {
            Name::Whole(whole) => [Some(*whole), None],
            Name::Parts { tag, digest, .. } => [*tag, digest.map(|digest| digest.node)],
            Name::Elsewhere => [None, None],
        };
        if !parts.into_iter().flatten().any(is_node) {
            continue;
        }
        if other.written_name() != image.written_name() {
            return true;
        }
        let mut own = other.map.entries().iter().map(|(_, value)| value);
        let is_anchored_here = own.clone().any(is_node);
        let alias =
            own.find(|value| matches!(value.value, Value::Alias(_)) && is_node(values.resolve_alias(value)));
        aliases.extend(alias.filter(|_| !is_anchored_here).map(|alias| alias.range.start));
    }
    aliases.sort_unstable();
    aliases.dedup();
    values.alias_count(node) > aliases.len()
}

//! Selects an image by name from a layout or archive that holds several.

use std::sync::Arc;

use crate::{BlobStore, Descriptor, Error, ImageSource, Index, Reference, Result};

/// The annotation with the name of an image in a layout; by convention a tag.
pub(crate) const REF_NAME_ANNOTATION: &str = "org.opencontainers.image.ref.name";
/// The annotation with the full reference, in layouts written by containerd or Docker.
const IMAGE_NAME_ANNOTATION: &str = "io.containerd.image.name";

pub(crate) struct NamedImage<T> {
    pub(crate) names: Vec<String>,
    pub(crate) image: T,
}

/// A predicate that compares a stored name with the requested name.
pub(crate) type NameMatcher = fn(&str, &str) -> bool;

/// Returns the strictest matcher under which a stored name matches: an exact match wins over a short form.
/// Returns `None` if no stored name matches.
pub(crate) fn find_matcher<'a>(
    stored_names: &(impl Iterator<Item = &'a String> + Clone),
    name: &str,
) -> Option<NameMatcher> {
    let matchers: [NameMatcher; 2] = [|stored, name| stored == name, matches_reference];
    matchers.into_iter().find(|matcher| stored_names.clone().any(|stored| matcher(stored.as_str(), name)))
}

/// Selects the image with this name, or the only image if no name is given. `@N` selects by zero-based index.
pub(crate) fn select_image<T>(mut images: Vec<NamedImage<T>>, name: Option<&str>) -> Result<NamedImage<T>> {
    let find_by_name = |name: &str| {
        let matcher = find_matcher(&images.iter().flat_map(|image| &image.names), name)?;
        images.iter().position(|image| image.names.iter().any(|stored| matcher(stored, name)))
    };
    let selected_position = match name {
        None if images.len() == 1 => Some(0),
        None => None,
        Some(name) => match name.strip_prefix('@').and_then(|index| index.parse().ok()) {
            Some(index) => Some(index).filter(|&index: &usize| index < images.len()),
            None => find_by_name(name),
        },
    };

    if let Some(index) = selected_position {
        return Ok(images.swap_remove(index));
    }

    let names: Vec<_> = images
        .iter()
        .enumerate()
        .map(|(index, image)| image.names.first().cloned().unwrap_or_else(|| format!("@{index}")))
        .collect();
    Err(Error::Unreadable(match (name, names.is_empty()) {
        (_, true) => "no image in it".to_owned(),
        (Some(name), _) => format!("no `{name}` in it, but {}", names.join(", ")),
        (None, _) => format!("several images in it, give one by name: {}", names.join(", ")),
    }))
}

/// Returns whether `requested` is the tag of the stored reference, or equals it after normalization.
fn matches_reference(stored: &str, requested: &str) -> bool {
    let parse_reference = |name: &str| name.parse::<Reference>().ok();
    stored.contains([':', '/'])
        && parse_reference(stored).is_some_and(|reference| {
            reference.tag.as_deref() == Some(requested)
                || parse_reference(requested).is_some_and(|requested| reference == requested)
        })
}

/// Returns the name from the annotations of an index entry, preferring the full reference.
pub(crate) fn annotated_names(image: &Descriptor) -> Vec<String> {
    [IMAGE_NAME_ANNOTATION, REF_NAME_ANNOTATION]
        .iter()
        .filter_map(|key| image.annotations.get(*key).cloned())
        .take(1)
        .collect()
}

/// Opens the image with this name in a layout.
pub(crate) fn open_source(
    store: Arc<dyn BlobStore>,
    index: Index,
    name: Option<&str>,
) -> Result<ImageSource> {
    let mut images: Vec<NamedImage<Descriptor>> = Vec::new();
    for image in index.manifests {
        let names = annotated_names(&image);
        // An image with several names has one index entry for each.
        match images.iter_mut().find(|existing| existing.image.digest == image.digest) {
            Some(existing) => existing.names.extend(names),
            None => images.push(NamedImage { names, image }),
        }
    }

    if name.is_none() {
        // Signatures and attestations are named after the digest of their image.
        let is_attachment = |name: &String| name.starts_with("sha256-") && name.get(71..72) == Some(".");
        images.retain(|image| !image.names.iter().any(is_attachment));
    }

    let NamedImage { names, image: root } = select_image(images, name)?;
    Ok(ImageSource { store, root, names, is_synthesized: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected_index(images: &[&[&str]], name: Option<&str>) -> Result<usize> {
        let to_owned_names = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        let images = images
            .iter()
            .enumerate()
            .map(|(index, names)| NamedImage { names: to_owned_names(names), image: index });
        select_image(images.collect(), name).map(|image| image.image)
    }

    #[test]
    fn selects_by_full_name_short_name_tag_or_index() {
        let images: &[&[&str]] = &[&["docker.io/library/app:1"], &["app:2", "app:latest"], &["3"], &[]];
        for (name, index) in
            [("app:1", 0), ("1", 0), ("docker.io/library/app:2", 1), ("app", 1), ("3", 2), ("@3", 3)]
        {
            assert_eq!(selected_index(images, Some(name)).unwrap(), index, "{name}");
        }
        // An image published as `1` wins over one that Docker wrote with the tag `1`.
        assert_eq!(selected_index(&[&["docker.io/library/app:1"], &["1"]], Some("1")).unwrap(), 1);
    }

    #[test]
    fn a_missing_or_ambiguous_name_lists_the_available_images() {
        let error_text = |images: &[&[&str]], name| selected_index(images, name).unwrap_err().to_string();
        assert!(error_text(&[&["a:1"], &[]], None).ends_with("give one by name: a:1, @1"));
        assert_eq!(error_text(&[&["a:1"]], Some("b")), "no `b` in it, but a:1");
        assert_eq!(error_text(&[], None), "no image in it");
        assert_eq!(selected_index(&[&["a:1"]], None).unwrap(), 0);
    }
}

//! Decides whether an image is built on a base image. Layers are compared by diff ID, because recompressing a
//! layer changes its digest.

use cluster_records::BaseState;
use oci::{Digest, Image};

/// The layers of an image, lowest first, and the build steps that created them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layers {
    diff_ids: Vec<Digest>,
    created_by: Vec<Option<String>>,
}

impl From<&Image> for Layers {
    fn from(image: &Image) -> Self {
        Self {
            diff_ids: image.layers.iter().filter_map(|layer| layer.diff_id.clone()).collect(),
            created_by: image.layers.iter().map(|layer| layer.created_by.clone()).collect(),
        }
    }
}

impl Layers {
    pub(crate) fn is_built_on(&self, base: &Self) -> bool {
        !base.diff_ids.is_empty() && self.diff_ids.starts_with(&base.diff_ids)
    }

    /// Whether the lowest layers were created by the same build steps as those of the base.
    fn has_same_steps_as(&self, base: &Self) -> bool {
        let is_same_step = |(image_step, base_step): (&Option<String>, &Option<String>)| {
            let step_tokens = image_step.as_deref().map(tokenize_step);
            // A step as short as `/bin/sh` is too generic to identify a base.
            step_tokens.as_ref().is_some_and(|step_tokens| step_tokens.len() > 2)
                && step_tokens == base_step.as_deref().map(self::tokenize_step)
        };
        self.diff_ids.len() > base.diff_ids.len()
            && !base.diff_ids.is_empty()
            && self.created_by.iter().zip(&base.created_by).all(is_same_step)
    }
}

/// Returns the alphabetic tokens of a build step, without versions, times and digests.
fn tokenize_step(step: &str) -> Vec<&str> {
    let tokens = step.split(|c: char| !c.is_ascii_alphanumeric());
    tokens.filter(|word| !word.is_empty() && !word.contains(|c: char| c.is_ascii_digit())).collect()
}

/// Compares an image with its current base and, if that is still available, with the base it was built on.
pub(crate) fn classify(image: &Layers, current: &Layers, used: Option<&Layers>) -> (BaseState, String) {
    let base_layer_count = current.diff_ids.len();
    if image.is_built_on(current) {
        return (
            BaseState::Current,
            format!("its lowest layers are the {base_layer_count} of the current base"),
        );
    }
    if used.is_some_and(|used| image.is_built_on(used)) {
        return (BaseState::Stale, "its lowest layers are those of an earlier base".to_owned());
    }

    if used.is_none() && image.has_same_steps_as(current) {
        return (
            BaseState::Stale,
            "its lowest layers were built by the same steps as the current base, with other results"
                .to_owned(),
        );
    }

    let reason = "its lowest layers are not from the base: it may be squashed, or built on another image";
    (BaseState::Unknown, reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates layers with these contents, whose build steps differ only in digests.
    fn layers(contents: &[&str]) -> Layers {
        let step = |(number, text): (usize, &&str)| {
            Some(format!("COPY part {} file:{text}1 in /", ["a", "b", "c"][number]))
        };
        Layers {
            diff_ids: contents.iter().map(|text| Digest::sha256(text.as_bytes())).collect(),
            created_by: contents.iter().enumerate().map(step).collect(),
        }
    }

    fn state(image: &[&str], current: &[&str], used: Option<&[&str]>) -> BaseState {
        classify(&layers(image), &layers(current), used.map(layers).as_ref()).0
    }

    #[test]
    fn an_image_is_current_if_it_has_all_base_layers() {
        assert_eq!(state(&["x", "y", "app"], &["x", "y"], None), BaseState::Current);
        assert_eq!(state(&["x"], &["x"], None), BaseState::Current);
        assert_ne!(state(&["x", "old", "app"], &["x", "y"], None), BaseState::Current);
        assert_ne!(state(&["x"], &[], None), BaseState::Current);
    }

    #[test]
    fn an_image_is_stale_if_it_is_built_on_an_earlier_base() {
        assert_eq!(state(&["old", "app"], &["new"], Some(&["old"])), BaseState::Stale);
        assert_eq!(state(&["old", "app"], &["new"], None), BaseState::Stale);
    }

    #[test]
    fn a_squashed_or_unrelated_image_is_unknown() {
        assert_eq!(state(&["all"], &["new"], None), BaseState::Unknown);
        assert_eq!(state(&["all"], &["new"], Some(&["old"])), BaseState::Unknown);
        let unrelated = Layers { created_by: vec![Some("/bin/sh".into()); 2], ..layers(&["z", "app"]) };
        let base = Layers { created_by: vec![Some("/bin/sh".into())], ..layers(&["new"]) };
        assert_eq!(classify(&unrelated, &base, None).0, BaseState::Unknown);
    }
}

//! Whether an image stands on these layers: decided by what they hold, as a layer that was compressed
//! anew has another digest.

use base_image_records::BaseState;
use oci::{Digest, Image};

/// The layers of an image, the lowest first, and the steps that made them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layers {
    ids: Vec<Digest>,
    steps: Vec<Option<String>>,
}

impl From<&Image> for Layers {
    fn from(image: &Image) -> Self {
        Self {
            ids: image.layers.iter().filter_map(|layer| layer.diff_id.clone()).collect(),
            steps: image.layers.iter().map(|layer| layer.created_by.clone()).collect(),
        }
    }
}

impl Layers {
    pub(crate) fn stands_on(&self, base: &Self) -> bool {
        !base.ids.is_empty() && self.ids.starts_with(&base.ids)
    }

    /// Whether the same steps made the lowest layers and those of the base, with other results.
    fn repeats(&self, base: &Self) -> bool {
        let alike = |(own, its): (&Option<String>, &Option<String>)| {
            let words = own.as_deref().map(words);
            // What any shell wrote tells nothing.
            words.as_ref().is_some_and(|words| words.len() > 2) && words == its.as_deref().map(self::words)
        };
        self.ids.len() > base.ids.len()
            && !base.ids.is_empty()
            && self.steps.iter().zip(&base.steps).all(alike)
    }
}

/// A step without its versions, times and digests.
fn words(step: &str) -> Vec<&str> {
    let words = step.split(|letter: char| !letter.is_ascii_alphanumeric());
    words.filter(|word| !word.is_empty() && !word.contains(|letter: char| letter.is_ascii_digit())).collect()
}

/// Compares an image with its base as it is today and, where it can still be had, as it was.
pub(crate) fn judge(image: &Layers, today: &Layers, used: Option<&Layers>) -> (BaseState, String) {
    let count = today.ids.len();
    if image.stands_on(today) {
        return (BaseState::Current, format!("its lowest layers are the {count} of the current base"));
    }
    if used.is_some_and(|used| image.stands_on(used)) {
        return (BaseState::Stale, "its lowest layers are those of an earlier base".to_owned());
    }
    if used.is_none() && image.repeats(today) {
        return (
            BaseState::Stale,
            "its lowest layers were built by the same steps as the current base, with other results"
                .to_owned(),
        );
    }
    let why = "its lowest layers are not from the base: it may be squashed, or built on another image";
    (BaseState::Unknown, why.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Layers by what is in them, made by steps of the same words.
    fn layers(contents: &[&str]) -> Layers {
        let step = |(number, text): (usize, &&str)| {
            Some(format!("COPY part {} file:{text}1 in /", ["a", "b", "c"][number]))
        };
        Layers {
            ids: contents.iter().map(|text| Digest::sha256(text.as_bytes())).collect(),
            steps: contents.iter().enumerate().map(step).collect(),
        }
    }

    fn state(image: &[&str], today: &[&str], used: Option<&[&str]>) -> BaseState {
        judge(&layers(image), &layers(today), used.map(layers).as_ref()).0
    }

    #[test]
    fn an_image_is_current_if_the_whole_base_is_below_it() {
        assert_eq!(state(&["x", "y", "app"], &["x", "y"], None), BaseState::Current);
        assert_eq!(state(&["x"], &["x"], None), BaseState::Current);
        assert_ne!(state(&["x", "old", "app"], &["x", "y"], None), BaseState::Current);
        assert_ne!(state(&["x"], &[], None), BaseState::Current);
    }

    #[test]
    fn an_image_is_stale_if_it_stands_on_the_base_of_before() {
        assert_eq!(state(&["old", "app"], &["new"], Some(&["old"])), BaseState::Stale);
        assert_eq!(state(&["old", "app"], &["new"], None), BaseState::Stale);
    }

    #[test]
    fn nobody_knows_of_a_squashed_image_or_one_that_was_built_on_something_else() {
        assert_eq!(state(&["all"], &["new"], None), BaseState::Unknown);
        assert_eq!(state(&["all"], &["new"], Some(&["old"])), BaseState::Unknown);
        let other = Layers { steps: vec![Some("/bin/sh".into()); 2], ..layers(&["z", "app"]) };
        let base = Layers { steps: vec![Some("/bin/sh".into())], ..layers(&["new"]) };
        assert_eq!(judge(&other, &base, None).0, BaseState::Unknown);
    }
}

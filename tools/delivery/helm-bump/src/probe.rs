//! Finds the keys that give an image its tag, by rendering the chart with a unique marker in each candidate.

use std::collections::BTreeSet;

use oci::Reference;
use serde_json::Value;

use crate::file::EditedFile;
use crate::helm::Chart;
use crate::key::{self, Role};
use crate::path::{Path, Step};
use crate::place::Place;
use crate::rendering::{RenderedImage, Rendering};
use crate::values::{Section, Values};

/// The start of a marker, which is a valid version because templates compare tags. The candidate's number follows.
const MARKER_PREFIX: &str = "97.53.1";

const MARKER_DIGITS: usize = 6;

/// The most renderings. Each further one leaves out the keys that also set other images.
const MAX_ROUNDS: usize = 3;

/// Returns the places from which the chart takes the tag of the image `name`: keys of that image alone if there are
/// any, or else shared ones.
pub(crate) fn find_places<'v>(
    chart: &Chart,
    file: &EditedFile,
    values: &'v Values<'v>,
    before: &Rendering,
    name: &str,
) -> Vec<Place<'v>> {
    let uses = before.uses(name);
    let mut candidates: Vec<_> =
        values.sections.iter().flat_map(|section| find_candidates(values, section, &uses)).collect();
    let mut shared_places = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let Some(rendering) = render_with_markers(chart, file, before, &candidates) else { break };
        let other_images = rendering.images.iter().filter(|image| image.name != name);
        let shared: BTreeSet<_> = other_images.filter_map(|image| Some(split_marker(image)?.0)).collect();
        let markers: BTreeSet<_> = rendering.uses(name).into_iter().filter_map(split_marker).collect();
        let to_place = |(index, affixes): &(usize, (String, String))| {
            let mut place = candidates.get(*index)?.0.clone();
            place.affixes.clone_from(affixes);
            Some(place)
        };
        let places: Vec<_> = markers.iter().filter_map(to_place).collect();
        if places.is_empty() {
            break;
        }
        if !markers.iter().any(|(index, _)| shared.contains(index)) {
            return places;
        }
        shared_places = places;
        let numbered = candidates.into_iter().enumerate();
        candidates =
            numbered.filter(|(index, _)| !shared.contains(index)).map(|(_, candidate)| candidate).collect();
    }
    shared_places
}

/// Returns the keys of a section that could give the rendered tag, each with the text that precedes its marker.
fn find_candidates<'v>(
    values: &'v Values<'v>,
    section: &'v Section<'v>,
    uses: &[&RenderedImage],
) -> Vec<(Place<'v>, String)> {
    let is_in_tag = |text: &str| {
        let version = text.split('@').next().unwrap_or_default().trim_start_matches('v');
        uses.iter().any(|image| image.tag.as_ref().is_none_or(|tag| tag.contains(version)))
    };
    let mut candidates = Vec::new();
    for (key, scalar) in &section.scalars {
        let is_tag_key = match key::role(key) {
            Some(Role::Tag) => true,
            Some(Role::Version) => !scalar.text.is_empty() || key == "version" || section.is_about_images(),
            _ => {
                let is_part =
                    |tag: &str| tag == scalar.text || scalar.text.contains('.') && tag.contains(scalar.text);
                !scalar.text.is_empty() && uses.iter().filter_map(|image| image.tag.as_deref()).any(is_part)
            }
        };
        let (name, tag, digest) = Reference::split(scalar.text);
        let last_component = name.rsplit(['/', '=']).next();
        if tag.or(digest).is_some()
            && uses.iter().any(|image| image.name.rsplit('/').next() == last_component)
        {
            candidates.push((Place::combined(values, section, key), format!("{name}:")));
        } else if is_tag_key && is_in_tag(scalar.text) && !["true", "false"].contains(&scalar.text) {
            candidates.push((Place::split(values, section, None, key), String::new()));
        }
    }
    let is_image = section.path.last_key().and_then(key::role) == Some(Role::Image)
        || section.scalars.contains_key("repository");
    if is_image && !section.scalars.contains_key("tag") {
        candidates.push((Place::split(values, section, Some("repository"), "tag"), String::new()));
    }
    candidates
}

fn render_with_markers(
    chart: &Chart,
    file: &EditedFile,
    before: &Rendering,
    candidates: &[(Place, String)],
) -> Option<std::rc::Rc<Rendering>> {
    let mut values: Value = serde_json::from_str(before.values()).ok()?;
    for (index, (place, prefix)) in candidates.iter().enumerate() {
        if let Some(slot) = find_slot(&mut values, &place.section.path_of(&place.key)) {
            *slot = format!("{prefix}{MARKER_PREFIX}{index:0MARKER_DIGITS$}").into();
        }
    }
    chart.render(file, Some(&values.to_string())).inspect_err(|error| cli::verbose(error.to_string())).ok()
}

/// Returns the value at a path, and adds missing keys.
fn find_slot<'j>(root: &'j mut Value, path: &Path) -> Option<&'j mut Value> {
    path.0.iter().try_fold(root, |value, step| match step {
        Step::Key(key) => Some(value.as_object_mut()?.entry(key).or_insert(Value::Null)),
        Step::Index(index) => value.get_mut(index),
        Step::Selector(..) => None,
    })
}

/// Returns the number of the marker in an image's tag, and the texts before and after it.
fn split_marker(image: &RenderedImage) -> Option<(usize, (String, String))> {
    let (prefix, rest) = image.tag.as_ref()?.split_once(MARKER_PREFIX)?;
    let (digits, suffix) = rest.split_at_checked(MARKER_DIGITS)?;
    Some((digits.parse().ok()?, (prefix.to_owned(), suffix.to_owned())))
}

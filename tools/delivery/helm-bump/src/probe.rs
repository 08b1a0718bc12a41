//! Finds the keys that give an image its tag, by rendering the chart with a unique marker in each candidate.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use oci::Reference;
use serde_json::Value;

use crate::file::EditedFile;
use crate::helm::Chart;
use crate::key::{self, Role};
use crate::path::{Path, Step};
use crate::place::Place;
use crate::rendering::{RenderedImage, Rendering};
use crate::values::{Section, Values};

/// The digits with which the third number of a marker starts. The candidate's number follows.
const MARKER_SIGNATURE: &str = "9753";

const MARKER_DIGITS: usize = 5;

/// The most renderings. Each further one leaves out the keys that also set other images.
const MAX_ROUNDS: usize = 3;

/// The texts that a template puts before and after a tag.
type Affixes = (String, String);

/// Returns the places from which the chart takes the tag of the image `name`: keys of that image alone if there are
/// any, or else shared ones. If a key gives several variants, its place has the affixes of `new_tag`.
pub(crate) fn find_places<'v>(
    chart: &Chart,
    file: &EditedFile,
    values: &'v Values<'v>,
    before: &Rendering,
    name: &str,
    new_tag: &str,
) -> Vec<Place<'v>> {
    let uses = before.uses(name);
    let mut candidates: Vec<_> =
        values.sections.iter().flat_map(|section| find_candidates(values, section, &uses)).collect();
    candidates.extend(find_optional_tags(chart, values).into_iter().map(|place| (place, String::new())));

    let marker = marker_prefix(uses.iter().find_map(|image| image.tag.as_deref()).unwrap_or_default());
    let mut shared_places = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let Some(rendering) = render_with_markers(chart, file, before, &candidates, &marker) else { break };
        let other_images = rendering.images.iter().filter(|image| image.name != name);
        // The candidates whose marker also reached another image.
        let shared: BTreeSet<_> =
            other_images.filter_map(|image| Some(split_marker(image, &marker)?.0)).collect();
        let mut markers: Vec<_> =
            rendering.uses(name).into_iter().filter_map(|image| split_marker(image, &marker)).collect();
        // A key can appear with several affixes, and the map below keeps the last. So sort those that fit the new tag
        // to the end, and the longest of them last.
        markers.sort_by_key(|(_, (prefix, suffix))| {
            (new_tag.starts_with(prefix) && new_tag.ends_with(suffix), prefix.len() + suffix.len())
        });

        let markers = BTreeMap::from_iter(markers);
        let to_place = |(index, affixes): (&usize, &Affixes)| {
            let mut place = candidates.get(*index)?.0.clone();
            place.affixes.clone_from(affixes);
            Some(place)
        };
        let places: Vec<_> = markers.iter().filter_map(to_place).collect();
        if places.is_empty() {
            break;
        }

        if !markers.keys().any(|index| shared.contains(index)) {
            return places;
        }

        shared_places = places;
        let numbered = candidates.into_iter().enumerate();
        candidates =
            numbered.filter(|(index, _)| !shared.contains(index)).map(|(_, candidate)| candidate).collect();
    }

    shared_places
}

/// Returns the start of the markers: a patch release of the running version, since templates reject other versions.
fn marker_prefix(running_tag: &str) -> String {
    let mut numbers =
        running_tag.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse::<u32>().ok());
    format!("{}.{}.{MARKER_SIGNATURE}", numbers.next().unwrap_or(1), numbers.next().unwrap_or(0))
}

/// Returns the keys for a tag that the chart's templates read and its values lack.
fn find_optional_tags<'v>(chart: &Chart, values: &'v Values<'v>) -> Vec<Place<'v>> {
    let templates = chart.read_templates();
    let is_path_character = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '_';
    let paths: BTreeSet<_> = templates
        .split(".Values.")
        .skip(1)
        .filter_map(|rest| rest.split(|c| !is_path_character(c)).next())
        .collect();

    let to_place = |path: &str| {
        let path: Path = path.parse().ok()?;
        let section = values.section(&path.parent()?)?;
        let key = path.last_key()?;
        let is_tag = key::role(key) == Some(Role::Tag) || key == "version" && section.is_about_images();
        let is_candidate = section.scalars.contains_key(key) || key == "tag" && is_image(section);
        if is_tag && !is_candidate { Some(Place::split(values, section, None, key)) } else { None }
    };
    paths.into_iter().filter_map(to_place).collect()
}

fn is_image(section: &Section) -> bool {
    section.path.last_key().and_then(key::role) == Some(Role::Image)
        || section.scalars.contains_key("repository")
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

    if is_image(section) && !section.scalars.contains_key("tag") {
        candidates.push((Place::split(values, section, Some("repository"), "tag"), String::new()));
    }
    candidates
}

fn render_with_markers(
    chart: &Chart,
    file: &EditedFile,
    before: &Rendering,
    candidates: &[(Place, String)],
    marker: &str,
) -> Option<Rc<Rendering>> {
    let mut values: Value = serde_json::from_str(before.values()).ok()?;
    for (index, (place, prefix)) in candidates.iter().enumerate() {
        if let Some(slot) = find_slot(&mut values, &place.section.path_of(&place.key)) {
            *slot = format!("{prefix}{marker}{index:0MARKER_DIGITS$}").into();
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
fn split_marker(image: &RenderedImage, marker: &str) -> Option<(usize, Affixes)> {
    let (prefix, rest) = image.tag.as_ref()?.split_once(marker)?;
    let (digits, suffix) = rest.split_at_checked(MARKER_DIGITS)?;
    Some((digits.parse().ok()?, (prefix.to_owned(), suffix.to_owned())))
}

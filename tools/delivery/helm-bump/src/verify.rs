//! Proves the edit of an image: the chart must render the new version, and all other images as before.

use std::rc::Rc;

use crate::file::EditedFile;
use crate::helm::{Chart, RenderError};
use crate::image::{Outcome, Updater};
use crate::place::{DigestStyle, Place};
use crate::probe;
use crate::rendering::{Rendering, image_name};
use crate::values::Values;

/// Edits a file, and compares the chart's renderings.
pub(crate) struct Verifier<'a> {
    pub(crate) updater: Updater<'a>,
    pub(crate) chart: &'a Chart<'a>,
    pub(crate) before: &'a Rendering,
}

impl Verifier<'_> {
    /// Tries the places of the known layouts, and then those that a probe finds.
    pub(crate) fn update<'v>(&self, places: Vec<Place<'v>>, values: &'v Values<'v>) -> cli::Result<Outcome> {
        let request = self.updater.request;
        let Some(name) = self.rendered_name(!places.is_empty()) else { return self.update_unused(places) };
        let uses = self.before.uses(&name);
        let with_digests = |mut places: Vec<Place<'v>>| {
            for digest in uses.iter().filter_map(|image| image.digest.as_ref()) {
                for place in &mut places {
                    place.observe_digest(digest);
                }
            }
            places
        };

        let (selected_places, _) = self.updater.select(places, true);
        let known_places = with_digests(selected_places);
        self.updater.check_ambiguity(&known_places)?;
        if self.is_set_elsewhere(&known_places, values, &name)? {
            return Ok(Outcome::Updated(self.updater.write(&[], DigestStyle::Usual)?));
        }

        let mut rejection = match self.try_places(&known_places, &name)? {
            Ok(outcome) => return Ok(outcome),
            Err(reason) => reason,
        };
        self.updater.check_pins(&known_places)?;

        // The known layouts have failed, so find the keys by rendering the chart with markers.
        let probed_places = with_digests(self.probe(values, &name));
        let has_key = |place: &Place| place.has_known_key(self.updater.documents, request.image);
        if probed_places.is_empty() && !known_places.iter().any(has_key) {
            let reason = format!("the chart renders {}, but no key was found that sets its version", uses[0]);
            return Ok(Outcome::NoKey(
                self.updater
                    .error(reason)
                    .hint("if it is the chart's appVersion, add --app-version; else give the key with --set"),
            ));
        }

        // An image that only the chart's defaults have is left to the pass with `overrides_defaults`.
        let is_in_file = |place: &Place| {
            place.is_in_file() || self.chart.defaults.is_none() && place.section.node.is_some()
        };
        if known_places.is_empty() && !request.overrides_defaults && !probed_places.iter().any(is_in_file) {
            return Ok(Outcome::NotFound);
        }

        self.updater.check_ambiguity(&probed_places)?;
        // With --all, the places of disabled components are included if they do no harm.
        let mut all_places = probed_places.clone();
        let is_new =
            |place: &&Place| probed_places.iter().all(|probed| probed.identity() != place.identity());
        all_places.extend(known_places.iter().filter(|_| request.all_occurrences).filter(is_new).cloned());

        if !probed_places.is_empty() {
            for places in [&all_places, &probed_places] {
                match self.try_places(places, &name)? {
                    Ok(outcome) => return Ok(outcome),
                    Err(reason) => rejection = reason,
                }
            }
        }

        self.updater.check_pins(&probed_places)?;
        let places = if probed_places.is_empty() { &known_places } else { &probed_places };
        let paths: Vec<_> = places.iter().map(|place| place.path().to_string()).collect();
        Err(self
            .updater
            .error(format!("with a new {}, {rejection}", paths.join(", ")))
            .hint("if images share a tag, give each with --image; --render never skips this check"))
    }

    fn probe<'v>(&self, values: &'v Values<'v>, name: &str) -> Vec<Place<'v>> {
        let Updater { file, request, .. } = self.updater;
        probe::find_places(
            self.chart,
            file,
            values,
            self.before,
            name,
            request.image.tag.as_deref().unwrap_or_default(),
        )
    }

    /// Whether the chart already renders the version, from other keys than those of the known layouts. An edit of
    /// these would pass the comparison without having any effect.
    fn is_set_elsewhere<'v>(
        &self,
        places: &[Place<'v>],
        values: &'v Values<'v>,
        name: &str,
    ) -> cli::Result<bool> {
        let Updater { file, request, .. } = self.updater;
        let is_rendered = self.before.find_outdated(self.before, name, request.image).is_none();
        if !is_rendered
            || request.all_occurrences
            || self.updater.write(places, DigestStyle::Usual)?.edited_text == file.edited_text
        {
            return Ok(false);
        }

        let probed_places = self.probe(values, name);
        let is_known = |probed: &Place| places.iter().any(|place| place.identity() == probed.identity());
        Ok(!probed_places.is_empty() && !probed_places.iter().any(is_known))
    }

    /// Returns the name under which the chart renders the image. A mirror's name counts if the values have the image.
    fn rendered_name(&self, has_places: bool) -> Option<String> {
        let image = self.updater.request.image;
        let name = image_name(image);
        let path = format!("/{}", image.repository.trim_start_matches("library/"));
        let names = || self.before.images.iter().map(|image| &image.name);
        let find_mirror = || {
            let mirror = names().find(|other| has_places && other.ends_with(&path))?;
            // Unless a global setting names that registry, it is another image.
            let prefix = mirror.split('/').next()?;
            let values: serde_json::Value = serde_json::from_str(self.before.values()).ok()?;
            if values["global"].to_string().contains(prefix) { Some(mirror) } else { None }
        };
        names().find(|other| **other == name).or_else(find_mirror).cloned()
    }

    /// Edits an image that the chart does not render with these values, which must leave all others as they are.
    fn update_unused(&self, places: Vec<Place>) -> cli::Result<Outcome> {
        let outcome = self.updater.update_unverified(places, None)?;
        if let Outcome::Updated(edited) = &outcome {
            self.render_after(edited, &image_name(self.updater.request.image))?
                .map_err(|reason| self.updater.error(reason))?;
        }
        Ok(outcome)
    }

    /// Tries each way to write the version at these places. The inner error tells why the first one failed.
    fn try_places(&self, places: &[Place], name: &str) -> cli::Result<Result<Outcome, String>> {
        let Updater { file, request, .. } = self.updater;
        let styles =
            [DigestStyle::Usual, DigestStyle::WithAlgorithm, DigestStyle::DigitsOnly, DigestStyle::AfterTag];
        let mut edits = Vec::new();
        for style in styles {
            edits.push(self.updater.write(places, style)?);
            if request.image.digest.is_none() {
                break;
            }
        }

        // A digest after the tag comes last, since charts also put the tag into labels, where `@` is invalid.
        // Other styles may give the same text as that one, and move to the end with it.
        let last_text = edits.last().map(|edited| Rc::clone(&edited.edited_text));
        edits.sort_by_key(|edited| Some(&edited.edited_text) == last_text.as_ref());
        edits.dedup_by(|a, b| a.edited_text == b.edited_text);

        let mut rejection = None;
        for mut edited in edits {
            let verdict = self.render_after(&edited, name)?.and_then(|after| {
                match after.find_outdated(self.before, name, request.image) {
                    Some(image) => Err(format!("the chart would render {image}")),
                    None if after.uses(name).is_empty() => {
                        Err(format!("the chart would no longer render {name}"))
                    }
                    None => Ok(after),
                }
            });

            match verdict {
                Ok(after) => {
                    for image in after
                        .images
                        .iter()
                        .filter(|image| image.name == name && !image.has_version(request.image))
                    {
                        cli::warn(format!("{}: the chart also renders {image}", file.name));
                    }
                    for value in &mut edited.changed_values[file.changed_values.len()..] {
                        value.verified = true;
                    }
                    return Ok(Ok(self.updater.accept(edited, places)));
                }
                Err(reason) => rejection = rejection.or(Some(reason)),
            }
        }

        Ok(Err(rejection.unwrap_or_default()))
    }

    /// Renders the edited file. The inner error tells how the edit breaks the chart or changes another image.
    fn render_after(&self, edited: &EditedFile, name: &str) -> cli::Result<Result<Rc<Rendering>, String>> {
        let after = match self.chart.render(edited, None) {
            Ok(after) => after,
            Err(RenderError::Unavailable(error)) => return Err(error),
            Err(error) => return Ok(Err(error.to_string())),
        };
        let side_effect = after.find_side_effect(self.before, name, self.updater.request.all_images);
        Ok(side_effect.map_or_else(
            || Ok(Rc::clone(&after)),
            |image| Err(format!("another image would change too: {image}")),
        ))
    }
}

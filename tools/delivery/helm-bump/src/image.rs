//! Finds and sets the version of an image in one file: by the known layouts, or through a `Verifier` if its chart renders.

use std::collections::{BTreeSet, HashSet};

use cli::Error;
use delivery_records::ChartImage;
use oci::Reference;
use yaml::edit::Stream;

use crate::document::Documents;
use crate::file::{EditedFile, split_bom};
use crate::helm::{Chart, RenderError, RenderMode};
use crate::layout;
use crate::place::{self, DigestStyle, Place};
use crate::rendering::{Rendering, image_name};
use crate::values::Values;
use crate::verify::Verifier;

/// One image to set.
#[derive(Clone, Copy)]
pub(crate) struct ImageRequest<'a> {
    pub(crate) image: &'a Reference,
    /// All images of this run, which may share a tag with this one.
    pub(crate) all_images: &'a [Reference],
    pub(crate) all_occurrences: bool,
    pub(crate) create_missing: bool,
    pub(crate) render_mode: RenderMode,
    /// Whether to override an image that only the chart's defaults have.
    pub(crate) overrides_defaults: bool,
}

pub(crate) enum Outcome {
    /// The file now has the version, or had it before.
    Updated(EditedFile),
    NotFound,
    /// The file or its chart has the image, but no key for its version.
    NoKey(Error),
}

/// Returns the file with the image's new version.
pub(crate) fn update(
    file: &EditedFile,
    chart: Option<&Chart>,
    request: ImageRequest,
) -> cli::Result<Outcome> {
    with_values(file, chart, |rendering, documents, trees| {
        let updater = Updater { file, documents, request };
        let mut places: Vec<_> =
            trees.iter().flat_map(|values| layout::find_places(values, request.image)).collect();
        if !request.overrides_defaults {
            places.retain(Place::is_in_file);
        }
        match (chart, rendering) {
            (Some(chart), Ok(before)) => Verifier { updater, chart, before }.update(places, &trees[0]),
            (_, rendering) => updater.update_unverified(places, rendering.err()),
        }
    })
}

/// Returns the versions of an image that are in effect: as the chart renders them, or else by the known layouts.
pub(crate) fn find_versions(
    file: &EditedFile,
    chart: Option<&Chart>,
    image: &Reference,
) -> cli::Result<Vec<ChartImage>> {
    with_values(file, chart, |rendering, _, trees| Ok(versions_in(file, chart, rendering, trees, image)))
}

/// Returns those of the images that have a version in effect. The file is parsed and rendered once for all.
pub(crate) fn with_version<'i>(
    file: &EditedFile,
    chart: Option<&Chart>,
    images: &'i [Reference],
) -> cli::Result<Vec<&'i Reference>> {
    if images.is_empty() {
        return Ok(Vec::new());
    }

    with_values(file, chart, |rendering, _, trees| {
        let has_version = |image: &&Reference| !versions_in(file, chart, rendering, trees, image).is_empty();
        Ok(images.iter().filter(has_version).collect())
    })
}

fn versions_in<'v>(
    file: &EditedFile,
    chart: Option<&Chart>,
    rendering: Result<&Rendering, &RenderError>,
    trees: &'v [Values<'v>],
    image: &Reference,
) -> Vec<ChartImage> {
    let name = image_name(image);
    let uses = rendering.map_or_default(|rendering| rendering.main_uses(&name));
    let places = trees.iter().flat_map(|values| layout::find_places(values, image));
    let mut written: BTreeSet<_> = places.map(|place| place.version()).collect();
    if written.remove(&(None, None)) && written.is_empty() && rendering.is_err() {
        written.extend(chart.and_then(Chart::default_tag).map(|tag| (Some(tag), None)));
    }

    // A chart may leave the tag out beside a digest.
    let verified = written.is_empty() || !uses.is_empty() && uses.iter().all(|image| image.tag.is_some());
    let rendered = uses.iter().map(|image| (image.tag.clone(), image.digest.clone()));
    let versions = if verified { rendered.collect() } else { written };
    let to_record = |(tag, digest)| ChartImage {
        file: file.name.clone(),
        image: name.clone(),
        tag,
        digest,
        verified,
        commit: None,
        rolled_back: None,
        tag_rolled_back: None,
        released_at: None,
    };
    versions.into_iter().map(to_record).collect()
}

/// Warns if Helm rejects the chart, so that versions are found by the known layouts alone.
pub(crate) fn warn_if_not_rendered(file: &EditedFile, chart: Option<&Chart>, image: &Reference) {
    if let Some(Err(error @ RenderError::Failed(_))) = chart.map(|chart| chart.render(file, None)) {
        cli::warn_with_hint(
            format!("{}: {} is not verified: {error}", file.name, image_name(image)),
            RENDER_HINT,
        );
    }
}

/// Whether a file gives an image a tag or a digest, rather than leaving both to the chart's defaults.
pub(crate) fn sets_version(file: &EditedFile, chart: Option<&Chart>, image: &Reference) -> cli::Result<bool> {
    with_values(file, chart, |_, _, trees| {
        Ok(trees
            .iter()
            .flat_map(|values| layout::find_places(values, image))
            .any(|place| place.has_version_in_file()))
    })
}

/// Passes the chart's rendering, the parsed file, and its values over the chart's defaults to `work`.
fn with_values<T>(
    file: &EditedFile,
    chart: Option<&Chart>,
    work: impl for<'v> FnOnce(
        Result<&'v Rendering, &'v RenderError>,
        &'v Documents<'v>,
        &'v [Values<'v>],
    ) -> cli::Result<T>,
) -> cli::Result<T> {
    let no_chart = Err(RenderError::NotAttempted("it is not a values file of a chart"));
    let rendering = match chart.map_or(no_chart, |chart| chart.render(file, None)) {
        Err(RenderError::Unavailable(error)) => return Err(error),
        rendering => rendering,
    };
    let defaults = rendering.as_deref().ok().map(Rendering::values).or_else(|| chart?.defaults.as_deref());
    let defaults = defaults.and_then(|text| Stream::parse(split_bom(text).1).ok());
    let defaults =
        defaults.as_ref().and_then(|stream| stream.documents.first()).map(|document| &document.root);

    let documents = file.parse()?;
    let no_values = Documents::parse("{}").map_err(|error| Error::invalid("reading values", error))?;
    let roots = documents.roots().chain(no_values.roots().filter(|_| documents.stream.documents.is_empty()));
    let trees: Vec<_> =
        roots.enumerate().flat_map(|(index, root)| Values::from_document(index, root, defaults)).collect();
    work(rendering.as_deref(), &documents, &trees)
}

/// Edits a file by the known layouts.
#[derive(Clone, Copy)]
pub(crate) struct Updater<'a> {
    pub(crate) file: &'a EditedFile,
    pub(crate) documents: &'a Documents<'a>,
    pub(crate) request: ImageRequest<'a>,
}

impl Updater<'_> {
    pub(crate) fn error(&self, reason: String) -> Error {
        Error::invalid(format!("editing {}", self.file.name), reason)
    }

    /// Separates the places to edit from those that lack a key for the tag. These are edited only if there are no
    /// others, or with `--all`, and only if keys may be added.
    pub(crate) fn select<'v>(
        &self,
        places: Vec<Place<'v>>,
        may_create: bool,
    ) -> (Vec<Place<'v>>, Vec<Place<'v>>) {
        let is_known = |place: &Place| {
            place.has_known_key(self.documents, self.request.image) && (may_create || place.is_in_file())
        };
        let (mut known, mut keyless): (Vec<_>, Vec<_>) = places.into_iter().partition(is_known);
        if may_create && known.is_empty() || self.request.create_missing && self.request.all_occurrences {
            known.append(&mut keyless);
        }
        (known, keyless)
    }

    pub(crate) fn check_ambiguity(&self, places: &[Place]) -> cli::Result<()> {
        let mut seen = HashSet::new();
        let paths: Vec<_> = places
            .iter()
            .filter(|place| seen.insert(place.identity()))
            .map(|place| place.path().to_string())
            .collect();
        if paths.len() < 2 || self.request.all_occurrences {
            return Ok(());
        }

        let reason = format!(
            "ambiguous: {} has {} in {} places",
            self.file.name,
            image_name(self.request.image),
            paths.len()
        );
        Err(Error::invalid("looking for the image", reason)
            .hint(format!("use --all for all, or --set for one of them: {}", paths.join(", "))))
    }

    pub(crate) fn check_pins(&self, places: &[Place]) -> cli::Result<()> {
        for place in places {
            place.check_pins(&self.file.name, self.request.image)?;
        }
        Ok(())
    }

    /// Fails if a tag is an alias of a value that may belong to something else.
    fn check_aliases(&self, places: &[Place]) -> cli::Result<()> {
        let anchors: HashSet<_> =
            places.iter().filter(|place| !place.is_alias()).map(Place::identity).collect();
        let Some(place) = places.iter().find(|place| !anchors.contains(&place.identity())) else {
            return Ok(());
        };
        let reason = format!("{} is an alias (*…) of {}", place.section.path_of(&place.key), place.path());
        Err(self.error(reason).hint(format!("edit the anchor with --set {}=…", place.path())))
    }

    pub(crate) fn write(&self, places: &[Place], style: DigestStyle) -> cli::Result<EditedFile> {
        place::write(self.file, self.documents, places, self.request.image, style)
    }

    pub(crate) fn accept(&self, edited: EditedFile, places: &[Place]) -> Outcome {
        if edited.edited_text != self.file.edited_text {
            for place in places {
                place.warn_about_unused_digests(&self.file.name);
                if self.request.image.digest.is_none() && place.version().1.is_some() {
                    let message = format!("{}: {} loses its digest", self.file.name, place.path());
                    cli::warn_with_hint(
                        message,
                        format!("give the new one with --image {}@sha256:…", self.request.image),
                    );
                }
            }
        }

        Outcome::Updated(edited)
    }

    fn keyless_error(&self, place: &Place) -> Error {
        let image = self.request.image;
        let path = &place.section.path;
        let reason = if place.is_in_file() {
            format!("{path} has {} without a tag", image_name(image))
        } else {
            format!("only the chart's defaults have {}", image_name(image))
        };
        let hint = format!("--create --set {}={}", place.path(), image.tag.as_deref().unwrap_or("TAG"));
        Error::invalid(format!("looking in {}", self.file.name), reason).hint(hint)
    }

    /// Edits without proof, for the given reason.
    pub(crate) fn update_unverified(
        &self,
        places: Vec<Place>,
        reason: Option<&RenderError>,
    ) -> cli::Result<Outcome> {
        let (places, keyless) = self.select(places, self.request.create_missing);
        if places.is_empty() {
            return Ok(match (keyless.first(), reason) {
                (Some(place), _) => Outcome::NoKey(self.keyless_error(place)),
                (None, Some(error @ RenderError::Failed(_))) if self.request.overrides_defaults => {
                    let reason =
                        format!("no known layout has {}, and {error}", image_name(self.request.image));
                    Outcome::NoKey(self.error(reason).hint(RENDER_HINT))
                }
                _ => Outcome::NotFound,
            });
        }

        self.check_ambiguity(&places)?;
        self.check_pins(&places)?;
        self.check_aliases(&places)?;

        let cause =
            reason.map_or("the chart does not use it with these values".to_owned(), ToString::to_string);
        let message = format!("{} is not verified: {cause}", image_name(self.request.image));
        if self.request.render_mode == RenderMode::Always {
            return Err(self.error(message).hint(RENDER_HINT));
        }

        let edited = self.write(&places, DigestStyle::Usual)?;
        if matches!(reason, Some(RenderError::NotAttempted(_))) || edited.edited_text == self.file.edited_text
        {
            cli::verbose(format!("{}: {message}", self.file.name));
        } else {
            cli::warn_with_hint(format!("{}: {message}", self.file.name), RENDER_HINT);
        }
        for place in &keyless {
            warn(&self.keyless_error(place));
        }

        Ok(self.accept(edited, &places))
    }
}

const RENDER_HINT: &str = "verification needs helm, the chart (--chart) with its dependencies, and values that enable the image (--values)";

/// Prints an error that does not stop the run.
pub(crate) fn warn(error: &Error) {
    match error.hint_text() {
        Some(hint) => cli::warn_with_hint(error.to_string(), hint),
        None => cli::warn(error.to_string()),
    }
}

//! Finds the release of an image that a file puts into effect.

use app_files::release_log::Release;
use cli::{Context, Error};
use delivery_records::ChartImage;
use oci::Reference;

use crate::file::EditedFile;
use crate::helm::{Helm, Overrides};
use crate::image;
use crate::rendering::image_name;

/// Returns the versions that are in effect: at least one.
pub(crate) fn in_effect(file: &EditedFile, helm: &Helm, image: &Reference) -> cli::Result<Vec<ChartImage>> {
    let chart = helm.find_chart(file, &Overrides::new());
    let versions = image::find_versions(file, chart.as_ref(), image)?;
    image::warn_if_not_rendered(file, chart.as_ref(), image);
    if versions.is_empty() {
        let reason = format!("no version of {}", image_name(image));
        return Err(Error::invalid(format!("looking in {}", file.name), reason));
    }
    Ok(versions)
}

/// Returns the one version that is in effect.
pub(crate) fn running(file: &EditedFile, helm: &Helm, image: &Reference) -> cli::Result<ChartImage> {
    unique_version(in_effect(file, helm, image)?).ok_or_else(|| {
        let reason = format!("ambiguous: several versions of {}", image_name(image));
        Error::invalid(format!("looking in {}", file.name), reason)
    })
}

/// Returns the release in effect with these texts in place of the chart's files; `None` if there is none, or several.
pub(crate) fn unique_release(
    file: &EditedFile,
    helm: &Helm,
    overrides: &Overrides,
    image: &Reference,
) -> cli::Result<Option<Release>> {
    let versions = image::find_versions(file, helm.find_chart(file, overrides).as_ref(), image)?;
    let release = unique_version(versions).as_ref().map(release_of);
    // A template or an empty value in place of the tag is no release.
    Ok(release.filter(|release| *release != Release::default() && reference(image, release).is_ok()))
}

/// Returns the version if all entries name the same one, with its digest if one has it.
fn unique_version(mut versions: Vec<ChartImage>) -> Option<ChartImage> {
    versions
        .pop()
        .filter(|last| versions.iter().all(|version| release_of(version).is_same(&release_of(last))))
}

pub(crate) fn release_of(version: &ChartImage) -> Release {
    Release { tag: version.tag.clone(), digest: version.digest.clone() }
}

/// Returns the tag and the digest of `NAME[:TAG][@DIGEST]`, as far as they are given.
pub(crate) fn named_release(text: &str) -> Release {
    let (_, tag, digest) = Reference::split(text);
    Release { tag: tag.map(str::to_owned), digest: digest.map(str::to_owned) }
}

/// Returns the tag and the digest of a reference.
pub(crate) fn requested_release(image: &Reference) -> Release {
    Release { tag: image.tag.clone(), digest: image.digest.as_ref().map(ToString::to_string) }
}

pub(crate) fn reference(image: &Reference, release: &Release) -> cli::Result<Reference> {
    let text = release.reference(&image_name(image));
    text.parse().context(format!("reading {text}"))
}

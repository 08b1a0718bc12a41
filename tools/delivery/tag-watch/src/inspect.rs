//! Reads an image's platform and age.

use std::time::{Duration, SystemTime};

use oci::{Config, Index, Manifest, Platform};
use registry::Repository;
use values::time::parse_system_time;

use crate::state::ImageInfo;

/// 2010-01-01, before the first container image. Reproducible builds claim 1970, 1980 or 2000.
const MIN_CREATION_TIME: Duration = Duration::from_hours(14_610 * 24);

/// Returns the time from which an image's age counts: its creation, or else the run that first saw it.
pub(crate) fn available_since(info: &ImageInfo) -> Option<SystemTime> {
    let created_at = info.created.as_deref().and_then(parse_system_time);
    let created_at = created_at.filter(|time| *time >= SystemTime::UNIX_EPOCH + MIN_CREATION_TIME);
    created_at.or_else(|| parse_system_time(info.first_seen_at.as_deref()?))
}

/// Fetches an image's metadata. For a multi-platform image, uses the requested platform or else the first.
pub(crate) fn fetch_image_info(
    repository: &Repository,
    digest: &str,
    platform: Option<&Platform>,
) -> Result<ImageInfo, registry::Error> {
    // Charts and other artifacts have neither a platform nor a time.
    let no_info = ImageInfo { supports_platform: platform.is_none(), created: None, first_seen_at: None };
    let Some(source) = repository.source(digest)? else { return Ok(no_info) };
    let is_suitable = |actual: &Platform| platform.is_none_or(|required| actual.satisfies(required));
    let mut descriptor = source.root.clone();
    if descriptor.is_index() {
        let index = Index::parse(&source.read_document(&descriptor)?)?;
        // Attestation manifests are listed with the platform `unknown`.
        let is_image = |actual: &Platform| actual.os != "unknown" && is_suitable(actual);
        let mut images = index.manifests.into_iter();
        match images.find(|image| image.platform.as_ref().is_none_or(is_image)) {
            Some(image) => descriptor = image,
            None => return Ok(no_info),
        }
    }
    let Ok(manifest) = Manifest::parse(&source.read_document(&descriptor)?) else { return Ok(no_info) };
    let Ok(config) = Config::parse(&source.read_document(&manifest.config)?) else { return Ok(no_info) };
    Ok(ImageInfo {
        supports_platform: is_suitable(&config.platform),
        created: config.created,
        first_seen_at: None,
    })
}

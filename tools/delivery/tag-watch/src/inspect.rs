//! Reads an image's platform and age.

use std::time::{Duration, SystemTime};

use image_signatures::Signatures;
use oci::{Config, Index, Manifest, Platform, Reference};
use registry::Repository;
use values::time::parse_system_time;

use crate::rules::Rank;
use crate::state::{BuildBounds, ImageInfo};

/// 2010-01-01, before the first container image. Reproducible builds claim 1970, 1980 or 2000.
const MIN_CREATION_TIME: Duration = Duration::from_hours(14_610 * 24);

impl ImageInfo {
    /// Returns the creation time that the image states, unless it is made up.
    pub(crate) fn stated_time(&self) -> Option<SystemTime> {
        let created_at = self.created.as_deref().and_then(parse_system_time);
        created_at.filter(|time| *time >= SystemTime::UNIX_EPOCH + MIN_CREATION_TIME)
    }

    /// Returns the time from which the age counts: the build, the signature, or else the run that first saw it.
    pub(crate) fn available_since(&self) -> Option<SystemTime> {
        let built_at = match &self.reproducible {
            Some(bounds) => bounds.signed_at.as_deref().and_then(parse_system_time),
            None => self.stated_time(),
        };
        built_at.or_else(|| parse_system_time(self.first_seen_at.as_deref()?))
    }

    /// Whether the image was created or signed after another. A reproducible build has the date of its commit, which
    /// on a maintenance branch may be the older one.
    pub(crate) fn is_later_than(&self, other: &Self) -> bool {
        let signed_at = |info: &Self| parse_system_time(info.reproducible.as_ref()?.signed_at.as_deref()?);
        let is_signed_later = signed_at(self).zip(signed_at(other)).is_some_and(|(own, other)| own > other);
        is_signed_later || other.creation_rank().is_none() || self.creation_rank() > other.creation_rank()
    }

    /// Returns the image's place in the order of creation.
    pub(crate) fn creation_rank(&self) -> Option<Rank> {
        let bounds = self.reproducible.as_ref();
        let rebuilt =
            bounds.and_then(|bounds| bounds.signed_at.as_deref().or(bounds.base_created.as_deref()));
        Some(Rank::CreatedAt(
            parse_system_time(self.created.as_deref()?)?,
            rebuilt.and_then(parse_system_time),
        ))
    }
}

/// Fetches an image's metadata. For a multi-platform image, uses the requested platform or else the first.
pub(crate) fn fetch_image_info(
    repository: &Repository,
    image: &Reference,
    digest: &str,
    platform: Option<&Platform>,
) -> Result<ImageInfo, registry::Error> {
    // Charts and other artifacts have neither a platform nor a time.
    let no_info = ImageInfo { supports_platform: platform.is_none(), ..ImageInfo::default() };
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

    // A builder's clock has fractions of a second. `SOURCE_DATE_EPOCH` has none, and also dates the steps.
    let mut step_times = config.history.into_iter().rev().map(|step| step.created);
    let is_reproducible = config.created.as_ref().is_some_and(|time| !time.contains('.'))
        && step_times.next().as_ref() == Some(&config.created);
    let reproducible = if is_reproducible {
        let signed_at = Signatures::new(repository.clone(), image, &source.root.digest).signed_at()?;
        Some(BuildBounds {
            base_created: step_times.find(|time| *time != config.created).flatten(),
            signed_at,
        })
    } else {
        None
    };

    Ok(ImageInfo {
        supports_platform: is_suitable(&config.platform),
        created: config.created,
        first_seen_at: None,
        reproducible,
    })
}

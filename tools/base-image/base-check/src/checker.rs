//! Fetches images and their current base images, and builds their `base` records.

use std::collections::HashMap;
use std::path::Path;
use std::time::SystemTime;

use cli::Timestamp;
use cluster_records::{Base, BaseState};
use fault::{Fault, FaultKind};
use oci::{Digest, Image, ImageLocation, ImageSource, Index, Platform, Reference};
use registry::{Error, Registries};

use crate::layers::{self, Layers};
use crate::order::CheckedImage;
use crate::updates::updates;

const BASE_NAME_KEY: &str = "org.opencontainers.image.base.name";
const BASE_DIGEST_KEY: &str = "org.opencontainers.image.base.digest";
/// The base name that builders write for an image without a base. No registry has it.
const SCRATCH: &str = "scratch";

type Result<T> = std::result::Result<T, Error>;

/// Checks images against their bases, with the options of the command line.
pub(crate) struct Checker<'a> {
    pub(crate) registries: &'a Registries,
    pub(crate) base: Option<&'a ImageLocation>,
    pub(crate) platform: Option<&'a Platform>,
    pub(crate) should_list_packages: bool,
    pub(crate) cache_dir: Option<&'a Path>,
    /// Bases that were already fetched, since many images share one. `None` if the base no longer exists.
    pub(crate) base_cache: HashMap<String, Option<ImageSource>>,
}

/// The base of an image, as its metadata or `--base` declares it.
struct DeclaredBase {
    location: Option<ImageLocation>,
    /// The base's name, as printed in records.
    name: Option<String>,
    digest: Option<Digest>,
    /// The reason why there is no base to compare with, if `location` is `None`.
    missing_reason: &'static str,
}

impl Checker<'_> {
    /// Compares an image with its base, for each platform it has.
    pub(crate) fn check(&mut self, location: &ImageLocation) -> Result<CheckedImage> {
        let name = registry::parse_reference(location).map(|reference| reference.to_string());
        let source = self.registries.source(location)?.drop_missing_platforms()?.0;
        let mut records = Vec::new();
        for image in open_images(&source, self.platform)? {
            records.push(self.check_image(&location.to_string(), &image, &source)?);
        }
        if records.is_empty() {
            let suffix = self.platform.map_or_default(|platform| format!(" for {platform}"));
            return Err(oci::Error::Unreadable(format!("it has no image{suffix}")).into());
        }

        Ok(CheckedImage { name, records })
    }

    fn check_image(&mut self, name: &str, image: &Image, image_source: &ImageSource) -> Result<Base> {
        let platform = image.config.as_ref().map_or_default(|config| config.platform.clone());
        let declared_base = self.declared_base(image);
        let mut record = Base {
            image: name.to_owned(),
            platform: Some(platform.to_string()),
            base: declared_base.name,
            used_digest: declared_base.digest.as_ref().map(ToString::to_string),
            current_digest: None,
            state: BaseState::Unknown,
            why: declared_base.missing_reason.to_owned(),
            behind_days: None,
            updates: None,
            rebuild_rank: None,
            error: None,
        };

        let annotated_base =
            image.manifest.as_ref().and_then(|manifest| manifest.annotations.get(BASE_NAME_KEY));
        let annotated_base = annotated_base.filter(|name| !name.is_empty());
        let Some(location) = declared_base.location else {
            // Labels are inherited from the base, so only an annotation reliably describes the image itself.
            if annotated_base.is_some_and(|name| name == SCRATCH) {
                record.state = BaseState::Current;
                record.why = "it is built from scratch".into();
            }
            return Ok(record);
        };

        let Some(source) = self.fetch_base(&location)? else {
            record.why = "the base no longer exists".into();
            return Ok(record);
        };
        record.current_digest = Some(source.root.digest.to_string());

        let image_layers = Layers::from(image);
        let current_base = match select_base_image(&image_layers, &source, &platform) {
            Ok(current_base) => current_base,
            Err(error) if error.kind() == FaultKind::Invalid => {
                record.why = format!("the current base: {error}");
                return Ok(record);
            }
            Err(error) => return Err(error.into()),
        };

        let used_base = match (registry::parse_reference(&location), &declared_base.digest) {
            (Some(reference), Some(digest)) => {
                self.fetch_used_base(&image_layers, &reference.with_digest(digest.clone()), &platform)?
            }
            _ => None,
        };
        let used_layers = used_base.as_ref().map(Layers::from);
        (record.state, record.why) =
            layers::classify(&image_layers, &(&current_base).into(), used_layers.as_ref());

        if record.state == BaseState::Current && self.base.is_none() && annotated_base.is_none() {
            record.why.push_str("; a label names it, which may be inherited from an image in between");
        }

        if record.state == BaseState::Stale {
            // A different base is not always a newer one: its tag may have been moved back, or a mirror may lag.
            let used_at = used_base
                .as_ref()
                .map_or_else(|| layer_created_at(image, image_source, current_base.layers.len()), created_at);
            if used_at
                .zip(created_at(&current_base))
                .is_some_and(|(used_at, current_at)| used_at > current_at)
            {
                record.state = BaseState::Unknown;
                record.why = "its base is newer than the current one: a rebuild would go back".into();
            }
        }

        if record.state == BaseState::Stale {
            record.behind_days =
                days_between(created_at(used_base.as_ref().unwrap_or(image)), created_at(&current_base));
        }
        if self.should_list_packages && record.state == BaseState::Current {
            record.updates = Some(Vec::new());
        } else if self.should_list_packages {
            let scan_packages = |image: &Image| image_packages::scan_image(image, name, self.cache_dir);
            record.updates =
                Some(updates(&scan_packages(image)?.packages, &scan_packages(&current_base)?.packages));
        }

        Ok(record)
    }

    /// Returns the base from `--base`, or else from the image's annotations or labels.
    fn declared_base(&self, image: &Image) -> DeclaredBase {
        let metadata = |key: &str| {
            let annotation = image.manifest.as_ref().and_then(|manifest| manifest.annotations.get(key));
            let label = || image.config.as_ref().and_then(|config| config.config.labels.get(key));
            annotation.or_else(label).filter(|text| !text.is_empty())
        };
        let digest = metadata(BASE_DIGEST_KEY).and_then(|text| text.parse().ok());
        if let Some(location) = self.base {
            let reference = registry::parse_reference(location);
            let is_same_base =
                metadata(BASE_NAME_KEY).and_then(|name| name.parse::<Reference>().ok()) == reference;
            let name = reference.map_or_else(|| location.to_string(), |reference| reference.to_string());
            // The recorded digest is ignored if it belongs to another base.
            return DeclaredBase {
                location: Some(location.clone()),
                name: Some(name),
                digest: if is_same_base { digest } else { None },
                missing_reason: "",
            };
        }

        let no_base = |name: Option<&String>, missing_reason| DeclaredBase {
            location: None,
            name: name.cloned(),
            digest: None,
            missing_reason,
        };
        let Some(name) = metadata(BASE_NAME_KEY) else {
            return no_base(None, "the image does not record its base: give it with --base");
        };

        if name == SCRATCH {
            return no_base(
                Some(name),
                "its label says scratch, which may be inherited: give the base with --base",
            );
        }

        let Ok(reference) = name.parse::<Reference>() else {
            return no_base(Some(name), "its recorded base is in no registry: give another with --base");
        };
        if reference.tag.is_none() {
            return no_base(
                Some(name),
                "its recorded base is a digest, which never changes: give a tag with --base",
            );
        }

        let tag_reference = Reference { digest: None, ..reference.clone() };
        let name = Some(tag_reference.to_string());
        DeclaredBase {
            location: Some(ImageLocation::Registry(tag_reference)),
            name,
            digest: digest.or(reference.digest),
            missing_reason: "",
        }
    }

    /// Fetches a base image through the cache. Returns `None` if it no longer exists.
    fn fetch_base(&mut self, location: &ImageLocation) -> Result<Option<ImageSource>> {
        let cache_key = location.to_string();
        if let Some(cached_source) = self.base_cache.get(&cache_key) {
            return Ok(cached_source.clone());
        }

        let source = match registry::parse_reference(location) {
            Some(reference) => self
                .registries
                .repository(&reference, registry::Permission::Pull)?
                .source(reference.digest_or_tag())?,
            None => Some(location.open_source()?.drop_missing_platforms()?.0),
        };
        self.base_cache.insert(cache_key, source.clone());
        Ok(source)
    }

    /// Fetches the base that the image was built on. Returns `None` if the registry has deleted it, or it is
    /// for another platform.
    fn fetch_used_base(
        &mut self,
        image_layers: &Layers,
        reference: &Reference,
        platform: &Platform,
    ) -> Result<Option<Image>> {
        let source = self.fetch_base(&ImageLocation::Registry(reference.clone()))?;
        Ok(source.and_then(|source| select_base_image(image_layers, &source, platform).ok()))
    }
}

/// Selects the base's image for a platform. If several match, as Windows versions and ARM variants do,
/// prefers the one that `image_layers` are built on.
fn select_base_image(image_layers: &Layers, source: &ImageSource, platform: &Platform) -> oci::Result<Image> {
    let first_image = Image::open(source, Some(platform))?;
    if image_layers.is_built_on(&(&first_image).into()) || !source.root.is_index() {
        return Ok(first_image);
    }

    let manifests = Index::parse(&source.read_document(&source.root)?)?.manifests.into_iter();
    let matching_manifests = manifests
        .filter(|manifest| manifest.platform.as_ref().is_some_and(|candidate| candidate.satisfies(platform)));
    for root in matching_manifests.skip(1) {
        let candidate = Image::open(&ImageSource { root, ..source.clone() }, Some(platform))?;
        if image_layers.is_built_on(&(&candidate).into()) {
            return Ok(candidate);
        }
    }
    Ok(first_image)
}

/// Opens the image of the requested platform, or those of all platforms.
fn open_images(source: &ImageSource, platform: Option<&Platform>) -> Result<Vec<Image>> {
    if platform.is_some() || !source.root.is_index() {
        return Ok(vec![Image::open(source, platform)?]);
    }
    // BuildKit stores attestations in the index under the platform `unknown`.
    let is_known =
        |platform: &Option<Platform>| platform.as_ref().is_none_or(|platform| platform.os != "unknown");
    let manifests = Index::parse(&source.read_document(&source.root)?)?.manifests;
    let manifests = manifests.into_iter().filter(|manifest| is_known(&manifest.platform));
    let open_image = |root| Image::open(&ImageSource { root, ..source.clone() }, None);
    Ok(manifests.map(open_image).collect::<oci::Result<_>>()?)
}

fn created_at(image: &Image) -> Option<SystemTime> {
    parse_time(image.config.as_ref()?.created.as_ref()?)
}

/// Returns the time that the image's history records for its layer with this 1-based number.
fn layer_created_at(image: &Image, source: &ImageSource, number: usize) -> Option<SystemTime> {
    let config = source.read_document(&image.manifest.as_ref()?.config).ok()?;
    let config: serde_json::Value = serde_json::from_slice(&config).ok()?;
    let mut layer_steps = config["history"].as_array()?.iter().filter(|step| step["empty_layer"] != true);
    parse_time(layer_steps.nth(number.checked_sub(1)?)?["created"].as_str()?)
}

/// Parses a creation time. Reproducible builds write 1970 or the year 1, which mean unknown.
fn parse_time(text: &str) -> Option<SystemTime> {
    text.parse::<Timestamp>().ok().map(SystemTime::from).filter(|time| *time > SystemTime::UNIX_EPOCH)
}

/// Returns the whole days between two times, or `None` if either is unknown or `to` is before `from`.
fn days_between(from: Option<SystemTime>, to: Option<SystemTime>) -> Option<u32> {
    let elapsed = to?.duration_since(from?).ok()?;
    u32::try_from(elapsed.as_secs() / 86_400).ok()
}

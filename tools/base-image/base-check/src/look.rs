//! Images and their bases, as registries have them today.

use std::collections::HashMap;
use std::path::Path;
use std::time::SystemTime;

use base_image_records::{Base, BaseState};
use cli::Timestamp;
use fault::{Fault, FaultKind};
use oci::{Digest, Image, ImageLocation, ImageSource, Index, Platform, Reference};
use registry::{Error, Registries};

use crate::layers::{self, Layers};
use crate::order::Checked;
use crate::updates::updates;

const NAME: &str = "org.opencontainers.image.base.name";
const DIGEST: &str = "org.opencontainers.image.base.digest";
/// What builders write where there is no base; no registry has it.
const SCRATCH: &str = "scratch";

type Result<T> = std::result::Result<T, Error>;

/// What is asked of each image.
pub(crate) struct Look<'a> {
    pub(crate) registries: &'a Registries,
    pub(crate) base: Option<&'a ImageLocation>,
    pub(crate) platform: Option<&'a Platform>,
    pub(crate) packages: bool,
    pub(crate) cache: Option<&'a Path>,
    /// Bases that were looked at: many images have the same.
    pub(crate) known: HashMap<String, Option<ImageSource>>,
}

/// What an image says of its base.
struct Claim {
    base: Option<ImageLocation>,
    /// The base as it is named in records.
    name: Option<String>,
    digest: Option<Digest>,
    /// Why there is nothing to compare with.
    why: &'static str,
}

impl Look<'_> {
    /// Compares an image with its base, for each platform it has.
    pub(crate) fn check(&mut self, place: &ImageLocation) -> Result<Checked> {
        let name = registry::parse_reference(place).map(|reference| reference.to_string());
        let source = self.registries.source(place)?.drop_missing_platforms()?.0;
        let mut records = Vec::new();
        for image in images(&source, self.platform)? {
            records.push(self.judge(&place.to_string(), &image)?);
        }
        if records.is_empty() {
            let wanted = self.platform.map(|platform| format!(" for {platform}")).unwrap_or_default();
            return Err(oci::Error::Unreadable(format!("it has no image{wanted}")).into());
        }
        Ok(Checked { name, records })
    }

    fn judge(&mut self, name: &str, image: &Image) -> Result<Base> {
        let platform = image.config.as_ref().map(|config| config.platform.clone()).unwrap_or_default();
        let claim = self.claim(image);
        let mut record = Base {
            image: name.to_owned(),
            platform: Some(platform.to_string()),
            base: claim.name,
            used_digest: claim.digest.as_ref().map(ToString::to_string),
            current_digest: None,
            state: BaseState::Unknown,
            why: claim.why.to_owned(),
            behind_days: None,
            updates: None,
            rebuild_rank: None,
            error: None,
        };
        let annotated = image.manifest.as_ref().and_then(|manifest| manifest.annotations.get(NAME));
        let annotated = annotated.filter(|name| !name.is_empty());
        let Some(place) = claim.base else {
            // Labels are inherited: only an annotation is surely the image's own.
            if annotated.is_some_and(|name| name == SCRATCH) {
                (record.state, record.why) = (BaseState::Current, "it is built from scratch".into());
            }
            return Ok(record);
        };
        let Some(source) = self.source(&place)? else {
            record.why = "the base no longer exists".into();
            return Ok(record);
        };
        record.current_digest = Some(source.root.digest.to_string());
        let own = Layers::from(image);
        let today = match below(&own, &source, &platform) {
            Ok(today) => today,
            Err(error) if error.kind() == FaultKind::Invalid => {
                record.why = format!("the current base: {error}");
                return Ok(record);
            }
            Err(error) => return Err(error.into()),
        };
        let used = match (registry::parse_reference(&place), &claim.digest) {
            (Some(reference), Some(digest)) => {
                self.used(&own, &reference.with_digest(digest.clone()), &platform)?
            }
            _ => None,
        };
        let layers = used.as_ref().map(Layers::from);
        (record.state, record.why) = layers::judge(&own, &(&today).into(), layers.as_ref());
        if record.state == BaseState::Current && self.base.is_none() && annotated.is_none() {
            record.why.push_str("; a label names it, which may be inherited from an image in between");
        }
        if record.state == BaseState::Stale {
            record.behind_days = days(created(used.as_ref().unwrap_or(image)), created(&today));
        }
        if self.packages && record.state == BaseState::Current {
            record.updates = Some(Vec::new());
        } else if self.packages {
            let read = |image: &Image| image_packages::scan_image(image, name, self.cache);
            record.updates = Some(updates(&read(image)?.packages, &read(&today)?.packages));
        }
        Ok(record)
    }

    /// The base somebody names, or the image itself does: as an annotation, or a label.
    fn claim(&self, image: &Image) -> Claim {
        let said = |key: &str| {
            let annotation = image.manifest.as_ref().and_then(|manifest| manifest.annotations.get(key));
            let label = || image.config.as_ref().and_then(|config| config.config.labels.get(key));
            annotation.or_else(label).filter(|text| !text.is_empty())
        };
        let digest = said(DIGEST).and_then(|text| text.parse().ok());
        if let Some(place) = self.base {
            let reference = registry::parse_reference(place);
            let is_same = said(NAME).and_then(|name| name.parse::<Reference>().ok()) == reference;
            let name = reference.map_or_else(|| place.to_string(), |reference| reference.to_string());
            // What the image says of another base does not count.
            return Claim {
                base: Some(place.clone()),
                name: Some(name),
                digest: digest.filter(|_| is_same),
                why: "",
            };
        }
        let none = |name: Option<&String>, why| Claim { base: None, name: name.cloned(), digest: None, why };
        let Some(name) = said(NAME) else {
            return none(None, "the image does not record its base: give it with --base");
        };
        if name == SCRATCH {
            return none(
                Some(name),
                "its label says scratch, which may be inherited: give the base with --base",
            );
        }
        let Ok(reference) = name.parse::<Reference>() else {
            return none(Some(name), "its recorded base is in no registry: give another with --base");
        };
        if reference.tag.is_none() {
            return none(
                Some(name),
                "its recorded base is a digest, which never changes: give a tag with --base",
            );
        }
        let tagged = Reference { digest: None, ..reference.clone() };
        let name = Some(tagged.to_string());
        Claim {
            base: Some(ImageLocation::Registry(tagged)),
            name,
            digest: digest.or(reference.digest),
            why: "",
        }
    }

    /// A base as it is today; none if it is gone.
    fn source(&mut self, place: &ImageLocation) -> Result<Option<ImageSource>> {
        let key = place.to_string();
        if let Some(known) = self.known.get(&key) {
            return Ok(known.clone());
        }
        let found = match registry::parse_reference(place) {
            Some(reference) => self
                .registries
                .repository(&reference, registry::Permission::Pull)?
                .source(reference.digest_or_tag())?,
            None => Some(place.open_source()?.drop_missing_platforms()?.0),
        };
        self.known.insert(key, found.clone());
        Ok(found)
    }

    /// The base as it was; none if the registry has thrown it away, or it is for another platform.
    fn used(&mut self, own: &Layers, reference: &Reference, platform: &Platform) -> Result<Option<Image>> {
        let source = self.source(&ImageLocation::Registry(reference.clone()))?;
        Ok(source.and_then(|source| below(own, &source, platform).ok()))
    }
}

/// The image of a base for a platform. Where several suit, as versions of Windows and variants of arm do,
/// the one that these layers stand on.
fn below(own: &Layers, source: &ImageSource, platform: &Platform) -> oci::Result<Image> {
    let first = Image::open(source, Some(platform))?;
    if own.stands_on(&(&first).into()) || !source.root.is_index() {
        return Ok(first);
    }
    let manifests = Index::parse(&source.read_document(&source.root)?)?.manifests.into_iter();
    let suiting =
        manifests.filter(|found| found.platform.as_ref().is_some_and(|its| its.satisfies(platform)));
    for root in suiting.skip(1) {
        let other = Image::open(&ImageSource { root, ..source.clone() }, Some(platform))?;
        if own.stands_on(&(&other).into()) {
            return Ok(other);
        }
    }
    Ok(first)
}

/// The images of all platforms, or of the one that is asked for.
fn images(source: &ImageSource, platform: Option<&Platform>) -> Result<Vec<Image>> {
    if platform.is_some() || !source.root.is_index() {
        return Ok(vec![Image::open(source, platform)?]);
    }
    // What BuildKit knows of an image stands beside it, for an unknown platform.
    let is_known =
        |platform: &Option<Platform>| platform.as_ref().is_none_or(|platform| platform.os != "unknown");
    let manifests = Index::parse(&source.read_document(&source.root)?)?.manifests;
    let manifests = manifests.into_iter().filter(|found| is_known(&found.platform));
    let open = |root| Image::open(&ImageSource { root, ..source.clone() }, None);
    Ok(manifests.map(open).collect::<oci::Result<_>>()?)
}

fn created(image: &Image) -> Option<SystemTime> {
    let text = image.config.as_ref()?.created.as_ref()?;
    text.parse::<Timestamp>().ok().map(SystemTime::from).filter(|time| *time > SystemTime::UNIX_EPOCH)
}

/// Whole days from one time to another; none if either is not known, or they are the wrong way round.
fn days(from: Option<SystemTime>, to: Option<SystemTime>) -> Option<u32> {
    let between = to?.duration_since(from?).ok()?;
    u32::try_from(between.as_secs() / 86_400).ok()
}

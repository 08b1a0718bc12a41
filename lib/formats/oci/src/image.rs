//! One image: its documents and its layers.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::entry::{Content, Entry, Limits};
use crate::{
    Config, Descriptor, Digest, Error, Index, Manifest, Outline, Platform, Result, Source, Store, flow,
    media_type, tree,
};

/// An image for one platform, or a root directory that is taken for one.
#[derive(Clone, Debug)]
pub struct Image {
    /// The manifest's digest; `None` if there is no manifest: a tree, an archive of Docker's.
    pub digest: Option<Digest>,
    /// The manifest; `None` for a tree.
    pub manifest: Option<Manifest>,
    /// The config; `None` for a tree.
    pub config: Option<Config>,
    /// The layers, the lowest first.
    pub layers: Vec<Layer>,
    /// What the manifest is stored as.
    stored: Option<Descriptor>,
}

/// A layer of an image.
#[derive(Clone, Debug)]
pub struct Layer {
    /// Its place, from 0 at the bottom.
    pub index: usize,
    /// The digest of its tar file, uncompressed; `None` for a tree.
    pub diff_id: Option<Digest>,
    /// Its blob; `None` for a tree.
    pub blob: Option<Descriptor>,
    /// The step that made it; `None` if the image does not say.
    pub created_by: Option<String>,
    origin: Origin,
}

/// Where a layer is read from.
#[derive(Clone, Debug)]
enum Origin {
    Store(Arc<dyn Store>),
    Tree(PathBuf),
}

impl Image {
    /// The image for one platform: the one asked for, the only one there is, or this machine's.
    ///
    /// # Errors
    /// Fails if there is none, or if what is there is no image.
    pub fn open(source: &Source, platform: Option<&Platform>) -> Result<Self> {
        let found = manifest_for(source, platform)?;
        let manifest = Manifest::parse(&source.document(&found)?)?;
        if ![media_type::CONFIG, media_type::DOCKER_CONFIG].contains(&manifest.config.media_type.as_str()) {
            let kind = manifest.artifact_type.as_ref().unwrap_or(&manifest.config.media_type);
            return Err(Error::Unsupported(format!("{}: not an image, but {kind}", found.digest)));
        }
        let config = Config::parse(&source.document(&manifest.config)?)?;
        if let Some(wanted) = platform.filter(|wanted| !config.platform.suits(wanted)) {
            return Err(Error::Unreadable(format!("no image for {wanted}, only for {}", config.platform)));
        }
        let (blobs, diff_ids) = (&manifest.layers, &config.rootfs.diff_ids);
        if blobs.len() != diff_ids.len() {
            let why = format!("{} layers, but {} in its config", blobs.len(), diff_ids.len());
            return Err(Error::Unreadable(format!("{}: {why}", found.digest)));
        }
        let layer =
            |((index, (blob, diff_id)), step): ((usize, (&Descriptor, &Digest)), Option<&str>)| Layer {
                index,
                diff_id: Some(diff_id.clone()),
                blob: Some(blob.clone()),
                created_by: step.map(str::to_owned),
                origin: Origin::Store(source.store.clone()),
            };
        let layers = blobs.iter().zip(diff_ids).enumerate().zip(config.steps()).map(layer).collect();
        let digest = (!source.made_up).then(|| found.digest.clone());
        Ok(Self { digest, manifest: Some(manifest), config: Some(config), layers, stored: Some(found) })
    }

    /// A root directory as an image of one layer.
    pub fn tree(folder: &Path) -> Self {
        let origin = Origin::Tree(folder.to_owned());
        let layer = Layer { index: 0, diff_id: None, blob: None, created_by: None, origin };
        Self { digest: None, manifest: None, config: None, layers: vec![layer], stored: None }
    }

    /// What it is, as a record: `target` is how somebody named it, `tags` are the
    /// names it has there. `None` for a tree.
    pub fn record(&self, target: &str, tags: &[String]) -> Option<image_records::Image> {
        let (manifest, config, stored) =
            (self.manifest.as_ref()?, self.config.as_ref()?, self.stored.as_ref()?);
        let layer = |(blob, diff_id): (&Descriptor, &Digest)| image_records::ImageLayer {
            digest: blob.digest.to_string(),
            diff_id: diff_id.to_string(),
            size_bytes: blob.size,
            media_type: blob.media_type.clone(),
        };
        Some(image_records::Image {
            target: target.to_owned(),
            digest: self.digest.as_ref().map(Digest::to_string),
            config_digest: manifest.config.digest.to_string(),
            media_type: stored.media_type.clone(),
            platform: Some(config.platform.to_string()).filter(|_| !config.platform.os.is_empty()),
            size_bytes: manifest.size().saturating_add(stored.size),
            layers: manifest.layers.iter().zip(&config.rootfs.diff_ids).map(layer).collect(),
            tags: tags.to_owned(),
        })
    }
}

/// The manifest for one platform; an index may stand in another.
pub(crate) fn manifest_for(source: &Source, platform: Option<&Platform>) -> Result<Descriptor> {
    let mut found = source.root.clone();
    for _ in 0..4 {
        if !found.is_index() {
            return Ok(found);
        }
        found = select(Index::parse(&source.document(&found)?)?.manifests, platform)?;
    }
    Err(Error::Unreadable(format!("{}: indexes nested too deeply", source.root.digest)))
}

fn select(manifests: Vec<Descriptor>, platform: Option<&Platform>) -> Result<Descriptor> {
    // BuildKit puts what it knows of an image beside it, for an unknown platform.
    let mut images: Vec<_> = manifests
        .into_iter()
        .filter(|image| image.is_index() || image.is_manifest())
        .filter(|image| image.platform.as_ref().is_none_or(|platform| platform.os != "unknown"))
        .collect();
    // One that does not say what it is for has a config that does.
    if images.len() == 1 && (platform.is_none() || images[0].platform.is_none()) {
        return Ok(images.remove(0));
    }
    let own = Platform::own();
    let wanted = platform.unwrap_or(&own);
    let suits = |image: &Descriptor| image.platform.as_ref().is_some_and(|platform| platform.suits(wanted));
    if let Some(place) = images.iter().position(suits) {
        return Ok(images.swap_remove(place));
    }
    let mut there: Vec<_> =
        images.iter().filter_map(|image| image.platform.as_ref()).map(Platform::to_string).collect();
    there.dedup();
    let there = if there.is_empty() { "none that says what it is for".to_owned() } else { there.join(", ") };
    Err(Error::Unreadable(format!("no image for {wanted}, only for {there}")))
}

impl Layer {
    /// When it is best read: in the order of a compressed archive, else the largest first.
    fn turn(&self) -> (u64, Reverse<u64>) {
        match (&self.origin, &self.blob) {
            (Origin::Store(store), Some(blob)) => (store.position(blob), Reverse(blob.size)),
            _ => (0, Reverse(0)),
        }
    }

    /// Shows every entry to `visit`, with its content to read from or not, while
    /// the layer streams by once. Tells what the layer has where.
    ///
    /// Both digests are checked at the end: what was seen counts only if this
    /// gives no error. A path may come twice; the later one counts.
    ///
    /// # Errors
    /// Fails if the layer cannot be read, is not what its digests say, or goes
    /// beyond a limit; or if `visit` fails.
    pub fn walk(
        &self,
        limits: &Limits,
        visit: impl FnMut(&Entry<'_>, &mut Content<'_>) -> Result<()>,
    ) -> Result<Outline> {
        match (&self.origin, &self.blob, &self.diff_id) {
            (Origin::Store(store), Some(blob), Some(diff_id)) => {
                flow::walk_blob(store.as_ref(), blob, diff_id, limits, visit)
            }
            (Origin::Tree(folder), ..) => tree::walk_tree(folder, limits, visit),
            _ => Err(Error::Unsupported("a layer without a digest".to_owned())),
        }
    }
}

/// Does something with each layer, as many at a time as there are processors. What comes back is in the order of the layers.
///
/// # Errors
/// That of the lowest layer that failed; what has not begun by then is left.
pub fn each<T: Send>(layers: &[Layer], work: impl Fn(&Layer) -> Result<T> + Sync) -> Result<Vec<T>> {
    let mut order: Vec<usize> = (0..layers.len()).collect();
    order.sort_by_key(|&layer| layers[layer].turn());
    let (next, failed) = (AtomicUsize::new(0), AtomicBool::new(false));
    let done = Mutex::new(Vec::with_capacity(layers.len()));
    let hand = || {
        while let Some(&layer) = order.get(next.fetch_add(1, Ordering::Relaxed))
            && !failed.load(Ordering::Relaxed)
        {
            let result = work(&layers[layer]);
            failed.fetch_or(result.is_err(), Ordering::Relaxed);
            done.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push((layer, result));
        }
    };
    let hands = thread::available_parallelism().map_or(1, usize::from).min(layers.len());
    thread::scope(|scope| {
        for _ in 1..hands {
            scope.spawn(hand);
        }
        hand();
    });
    let mut done = done.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    done.sort_by_key(|(layer, _)| *layer);
    done.into_iter().map(|(_, result)| result).collect()
}

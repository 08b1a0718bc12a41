//! A single-platform image: its manifest, config and layers.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::entry::{Entry, EntryContent, Limits};
use crate::{
    BlobStore, Config, Descriptor, Digest, Error, ImageSource, Index, LayerOutline, Manifest, Platform,
    Result, layer_stream, media_type, tree,
};

/// The maximum number of documents on the way to a manifest: the indexes, and the manifest itself.
const MAX_DOCUMENT_DEPTH: usize = 4;

/// An image for one platform, or a root file system directory (a tree) treated as an image.
#[derive(Clone, Debug)]
pub struct Image {
    /// The manifest's digest; `None` for a root file system directory or a `docker save` archive, which have
    /// no manifest.
    pub digest: Option<Digest>,
    /// The image manifest, which lists the config and layers; `None` for a root file system directory.
    pub manifest: Option<Manifest>,
    /// The image configuration; `None` for a root file system directory.
    pub config: Option<Config>,
    /// The layers, the lowest first.
    pub layers: Vec<Layer>,
    manifest_descriptor: Option<Descriptor>,
}

/// A layer of an image.
#[derive(Clone, Debug)]
pub struct Layer {
    /// The position in the image; 0 is the bottom layer.
    pub index: usize,
    /// The digest of the uncompressed tar stream; `None` for a root file system directory.
    pub diff_id: Option<Digest>,
    /// The descriptor of the stored blob; `None` for a root file system directory.
    pub blob: Option<Descriptor>,
    /// The build command that created the layer; `None` if the history does not record it.
    pub created_by: Option<String>,
    origin: LayerOrigin,
}

#[derive(Clone, Debug)]
enum LayerOrigin {
    Store(Arc<dyn BlobStore>),
    Tree(PathBuf),
}

impl Image {
    /// Opens the image for `platform`. Without a platform, selects the only image, or else the host's.
    ///
    /// # Errors
    /// Fails if no image matches, or if the manifest is not that of a container image.
    pub fn open(source: &ImageSource, platform: Option<&Platform>) -> Result<Self> {
        let descriptor = resolve_manifest(source, platform)?;
        let manifest = Manifest::parse(&source.read_document(&descriptor)?)?;
        if ![media_type::CONFIG, media_type::DOCKER_CONFIG].contains(&manifest.config.media_type.as_str()) {
            let kind = manifest.artifact_type.as_ref().unwrap_or(&manifest.config.media_type);
            return Err(Error::Unsupported(format!("{}: not an image, but {kind}", descriptor.digest)));
        }

        let config = Config::parse(&source.read_document(&manifest.config)?)?;
        if let Some(requested_platform) =
            platform.filter(|requested_platform| !config.platform.satisfies(requested_platform))
        {
            return Err(Error::Unreadable(format!(
                "no image for {requested_platform}, only for {}",
                config.platform
            )));
        }

        let blobs = &manifest.layers;
        let diff_ids = &config.rootfs.diff_ids;
        if blobs.len() != diff_ids.len() {
            let reason = format!("{} layers, but {} in its config", blobs.len(), diff_ids.len());
            return Err(Error::Unreadable(format!("{}: {reason}", descriptor.digest)));
        }

        let build_layer =
            |((index, (blob, diff_id)), step): ((usize, (&Descriptor, &Digest)), Option<&str>)| Layer {
                index,
                diff_id: Some(diff_id.clone()),
                blob: Some(blob.clone()),
                created_by: step.map(str::to_owned),
                origin: LayerOrigin::Store(source.store.clone()),
            };

        let layers =
            blobs.iter().zip(diff_ids).enumerate().zip(config.layer_commands()).map(build_layer).collect();
        let digest = if source.is_synthesized { None } else { Some(descriptor.digest.clone()) };

        Ok(Self {
            digest,
            manifest: Some(manifest),
            config: Some(config),
            layers,
            manifest_descriptor: Some(descriptor),
        })
    }

    /// Treats a root file system directory as an image with one layer.
    pub fn from_tree(directory: &Path) -> Self {
        let origin = LayerOrigin::Tree(directory.to_owned());
        let layer = Layer { index: 0, diff_id: None, blob: None, created_by: None, origin };
        Self { digest: None, manifest: None, config: None, layers: vec![layer], manifest_descriptor: None }
    }

    /// Builds the `image` output record, or returns `None` for a root file system directory. `target` is the
    /// location as the user wrote it, and `tags` are the image's names at that location.
    pub fn to_record(&self, target: &str, tags: &[String]) -> Option<delivery_records::Image> {
        let manifest = self.manifest.as_ref()?;
        let config = self.config.as_ref()?;
        let descriptor = self.manifest_descriptor.as_ref()?;
        let layer_record = |(blob, diff_id): (&Descriptor, &Digest)| delivery_records::ImageLayer {
            digest: blob.digest.to_string(),
            diff_id: diff_id.to_string(),
            size_bytes: blob.size,
            media_type: blob.media_type.clone(),
        };

        Some(delivery_records::Image {
            target: target.to_owned(),
            digest: self.digest.as_ref().map(Digest::to_string),
            config_digest: manifest.config.digest.to_string(),
            media_type: descriptor.media_type.clone(),
            platform: if config.platform.os.is_empty() { None } else { Some(config.platform.to_string()) },
            size_bytes: manifest.size().saturating_add(descriptor.size),
            layers: manifest.layers.iter().zip(&config.rootfs.diff_ids).map(layer_record).collect(),
            tags: tags.to_owned(),
        })
    }
}

/// Resolves the manifest for a platform, following nested indexes.
pub(crate) fn resolve_manifest(source: &ImageSource, platform: Option<&Platform>) -> Result<Descriptor> {
    let mut descriptor = source.root.clone();
    for _ in 0..MAX_DOCUMENT_DEPTH {
        if !descriptor.is_index() {
            return Ok(descriptor);
        }
        descriptor = select_platform(Index::parse(&source.read_document(&descriptor)?)?.manifests, platform)?;
    }
    Err(Error::Unreadable(format!("{}: indexes nested too deeply", source.root.digest)))
}

fn select_platform(manifests: Vec<Descriptor>, platform: Option<&Platform>) -> Result<Descriptor> {
    // BuildKit lists attestations next to the image, with the platform `unknown`.
    let mut images: Vec<_> = manifests
        .into_iter()
        .filter(|image| image.is_index() || image.is_manifest())
        .filter(|image| image.platform.as_ref().is_none_or(|platform| platform.os != "unknown"))
        .collect();

    // If the descriptor has no platform, the caller checks the one in the config.
    if images.len() == 1 && (platform.is_none() || images[0].platform.is_none()) {
        return Ok(images.remove(0));
    }

    let host_platform = Platform::host();
    let requested_platform = platform.unwrap_or(&host_platform);
    let is_match = |image: &Descriptor| {
        image.platform.as_ref().is_some_and(|platform| platform.satisfies(requested_platform))
    };
    if let Some(index) = images.iter().position(is_match) {
        return Ok(images.swap_remove(index));
    }

    let mut available_platforms: Vec<_> =
        images.iter().filter_map(|image| image.platform.as_ref()).map(Platform::to_string).collect();
    available_platforms.dedup();

    let available_platforms = if available_platforms.is_empty() {
        "none that says what it is for".to_owned()
    } else {
        available_platforms.join(", ")
    };
    Err(Error::Unreadable(format!("no image for {requested_platform}, only for {available_platforms}")))
}

impl Layer {
    /// Returns the sort key for reading: archive order in a compressed archive, otherwise largest first.
    fn read_order(&self) -> (u64, Reverse<u64>) {
        match (&self.origin, &self.blob) {
            (LayerOrigin::Store(store), Some(blob)) => (store.position(blob), Reverse(blob.size)),
            _ => (0, Reverse(0)),
        }
    }

    /// Streams the layer once and calls `visit` with each entry and a reader for its content. Returns the
    /// layer's outline.
    ///
    /// The blob digest and the diff ID are verified at the end, so the caller may trust the visited entries
    /// only on success. A path may occur twice; the later entry wins.
    ///
    /// # Errors
    /// Fails if the layer cannot be read, does not match its digests or exceeds a limit, or if `visit` fails.
    pub fn walk(
        &self,
        limits: &Limits,
        visit: impl FnMut(&Entry<'_>, &mut EntryContent<'_>) -> Result<()>,
    ) -> Result<LayerOutline> {
        self.walk_readable(limits, |_, error| Err(error), visit)
    }

    /// Like [`Layer::walk`], but `on_denied` gets each path of a directory tree that may not be read, and
    /// decides whether the walk continues.
    ///
    /// # Errors
    /// As [`Layer::walk`], or if `on_denied` fails.
    pub fn walk_readable(
        &self,
        limits: &Limits,
        on_denied: impl FnMut(&std::path::Path, Error) -> Result<()>,
        visit: impl FnMut(&Entry<'_>, &mut EntryContent<'_>) -> Result<()>,
    ) -> Result<LayerOutline> {
        match (&self.origin, &self.blob, &self.diff_id) {
            (LayerOrigin::Store(store), Some(blob), Some(diff_id)) => {
                layer_stream::walk_blob(store.as_ref(), blob, diff_id, limits, visit)
            }
            (LayerOrigin::Tree(directory), ..) => tree::walk_tree(directory, limits, on_denied, visit),
            _ => Err(Error::Unsupported("a layer without a digest".to_owned())),
        }
    }
}

/// Runs `work` on the layers in parallel, with one thread per CPU. Returns the results in layer order.
///
/// # Errors
/// Returns the error of the lowest failed layer. Layers that had not started by then are skipped.
pub fn par_map_layers<T: Send>(
    layers: &[Layer],
    work: impl Fn(&Layer) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let mut layer_order: Vec<usize> = (0..layers.len()).collect();
    layer_order.sort_by_key(|&layer| layers[layer].read_order());
    let next_index = AtomicUsize::new(0);
    let has_failed = AtomicBool::new(false);
    let results = Mutex::new(Vec::with_capacity(layers.len()));
    let worker = || {
        while let Some(&layer) = layer_order.get(next_index.fetch_add(1, Ordering::Relaxed))
            && !has_failed.load(Ordering::Relaxed)
        {
            let result = work(&layers[layer]);
            has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
            results.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push((layer, result));
        }
    };

    let worker_count = thread::available_parallelism().map_or(1, usize::from).min(layers.len());
    thread::scope(|scope| {
        for _ in 1..worker_count {
            scope.spawn(worker);
        }
        worker();
    });

    let mut results = results.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
    results.sort_by_key(|(layer, _)| *layer);
    results.into_iter().map(|(_, result)| result).collect()
}

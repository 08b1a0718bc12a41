//! The blobs of a build: its own, and those of its bases, each downloaded once and only when it is read.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use cli::{Context, Error};
use oci::{
    BlobStore, Descriptor, Digest, Image, ImageLocation, ImageSink, ImageSource, Layout, Platform, Reference,
};
use registry::Registries;
use tempfile::NamedTempFile;

use super::config::Config;
use super::tree::Tree;
use super::{Failure, Result};
use crate::Args;
use crate::registries::{buildah_pull_rules, is_known_only_to_buildah};

pub(super) struct Store<'a> {
    pub(super) work_dir: &'a Path,
    layout_dir: PathBuf,
    layout: Layout,
    args: &'a Args,
    bases: RefCell<Bases>,
}

/// The opened images, by name and requested platform.
type Bases = HashMap<(String, Option<Platform>), Rc<Base>>;

/// An image in a registry that a stage starts from or copies from.
pub(super) struct Base {
    pub(super) name: Reference,
    /// The digest that the name resolved to.
    pub(super) digest: Digest,
    pub(super) image: Image,
    config_json: String,
    blobs: Arc<dyn BlobStore>,
    files: OnceCell<Tree>,
}

impl<'a> Store<'a> {
    pub(super) fn new(work_dir: &'a Path, args: &'a Args) -> cli::Result<Self> {
        let layout_dir = work_dir.join("blobs");
        let layout = Layout::create(&layout_dir).context("preparing the work folder")?;
        Ok(Self { work_dir, layout_dir, layout, args, bases: RefCell::default() })
    }

    /// Opens an image by a name of the build file. Only its manifest and its config are downloaded.
    pub(super) fn pull(&self, name: &str, platform: Option<Platform>) -> Result<Rc<Base>> {
        let key = (name.to_owned(), platform);
        if let Some(base) = self.bases.borrow().get(&key) {
            return Ok(Rc::clone(base));
        }

        let may_delegate = self.args.driver.is_none();
        if let Some(path) = may_delegate.then(buildah_pull_rules).flatten() {
            return Err(Failure::Unsupported(format!("{} has rules for pulling {name}", path.display())));
        }

        let reference = name
            .parse()
            .ok()
            .filter(|reference| !(may_delegate && is_known_only_to_buildah(name, reference)));
        let reference =
            reference.ok_or_else(|| Failure::Unsupported(format!("`{name}` is no image in a registry")))?;
        let base = Rc::new(self.open(reference, key.1.as_ref()).map_err(Failure::Pull)?);
        self.bases.borrow_mut().insert(key, Rc::clone(&base));
        Ok(base)
    }

    fn open(&self, name: Reference, platform: Option<&Platform>) -> cli::Result<Base> {
        let context = format!("pulling {name}");
        let registries = Registries::new(self.args.registries.access()?).context("reading arguments")?;
        let source = registries
            .source(&ImageLocation::Registry(name.clone()))
            .map_err(|error| registry_options::registry_error(&context, error.code(), error))?;
        let blobs: Arc<dyn BlobStore> = Arc::new(Cache { local: self.layout.clone(), remote: source.store });
        let source = ImageSource { store: Arc::clone(&blobs), ..source };
        let image = Image::open(&source, platform).context(&context)?;
        let manifest = image.manifest.as_ref().ok_or_else(|| Error::invalid(&context, "no manifest"))?;
        if manifest.layers.iter().any(Descriptor::is_foreign) {
            return Err(Error::invalid(context, "it has non-distributable layers"));
        }

        let config_json =
            String::from_utf8(source.read_document(&manifest.config).context(&context)?).invalid(context)?;
        Ok(Base { name, digest: source.root.digest, image, config_json, blobs, files: OnceCell::new() })
    }

    pub(super) fn put(&self, media_type: &str, content: &[u8]) -> cli::Result<Descriptor> {
        let blob = Descriptor::from_content(media_type, content);
        self.layout.put(&blob, &mut &*content).context("writing into the work folder")?;
        Ok(blob)
    }

    /// Moves a file whose digest is known into the store.
    pub(super) fn adopt(&self, file: NamedTempFile, blob: &Descriptor) -> cli::Result<()> {
        let persisted = file.persist(self.layout_dir.join(blob.digest.blob_path()));
        persisted.map(drop).map_err(|failure| failure.error).context("writing into the work folder")
    }

    /// Returns the blobs of an image on this base.
    pub(super) fn blobs(&self, base: Option<&Base>) -> Arc<dyn BlobStore> {
        match base {
            Some(base) => Arc::clone(&base.blobs),
            None => Arc::new(self.layout.clone()),
        }
    }
}

impl Base {
    pub(super) fn config(&self) -> cli::Result<Config> {
        let context = format!("reading the config of {}", self.name);
        let mut document = oci::parse_json(self.config_json.as_bytes()).context(&context)?;
        if let Some(fields) = document.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        serde_json::from_value(document).invalid(context)
    }

    /// Whether the configuration or the history has this text.
    pub(super) fn mentions(&self, text: &str) -> bool {
        self.config_json.contains(text)
    }

    pub(super) fn files(&self) -> cli::Result<Tree> {
        if let Some(files) = self.files.get() {
            return Ok(files.clone());
        }
        let blobs = &self.blobs;
        // Opening a blob downloads it into the cache.
        let download =
            |layer: &oci::Layer| layer.blob.iter().try_for_each(|blob| blobs.open_blob(blob, 0).map(drop));
        oci::par_map_layers(&self.image.layers, download).context(format!("pulling {}", self.name))?;
        let files = Tree::read(&self.image.layers)?;
        Ok(self.files.get_or_init(|| files).clone())
    }
}

/// Downloads each blob into `local` when it is first opened, and reads it from there.
#[derive(Debug)]
struct Cache {
    local: Layout,
    remote: Arc<dyn BlobStore>,
}

impl BlobStore for Cache {
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> oci::Result<Box<dyn Read + Send>> {
        if !self.local.has_blob(blob)? {
            self.local.put(blob, &mut Interruptible(self.remote.open_blob(blob, 0)?))?;
        }
        Ok(Box::new(Interruptible(self.local.open_blob(blob, offset)?)))
    }

    fn open_manifest(&self, manifest: &Descriptor) -> oci::Result<Box<dyn Read + Send>> {
        self.remote.open_manifest(manifest)
    }
}

/// A reader that fails once a signal or the time limit has asked the command to stop.
pub(super) struct Interruptible<R>(pub(super) R);

impl<R: Read> Read for Interruptible<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match process::requested_reason() {
            Some(reason) => Err(io::Error::new(io::ErrorKind::TimedOut, reason)),
            None => self.0.read(buffer),
        }
    }
}

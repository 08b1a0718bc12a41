//! The traits for reading and writing blobs, and [`ImageSource`], an image in a store.

use std::fmt::Debug;
use std::io::{self, Read};
use std::sync::Arc;

use crate::{Descriptor, Error, MAX_DOCUMENT_BYTES, Result, VerifyingReader};

/// Storage that images are read from: a layout, an archive or a registry.
///
/// Implementations need not verify the content; the caller does.
pub trait BlobStore: Debug + Send + Sync {
    /// Opens a blob for reading from `offset`.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if the blob does not exist.
    fn open_blob(&self, blob: &Descriptor, offset: u64) -> Result<Box<dyn Read + Send>>;

    /// Returns the position of a blob if reading in that order is cheaper, otherwise 0.
    fn position(&self, _blob: &Descriptor) -> u64 {
        0
    }

    /// Returns whether the blob is known to be missing, without making a network request.
    fn is_known_missing(&self, _blob: &Descriptor) -> bool {
        false
    }

    /// Opens a manifest or index. Registries serve these from a different endpoint than blobs.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if it does not exist.
    fn open_manifest(&self, manifest: &Descriptor) -> Result<Box<dyn Read + Send>> {
        self.open_blob(manifest, 0)
    }
}

/// Storage that images are written to: a layout, an archive or a registry.
pub trait ImageSink: Debug + Send + Sync {
    /// Returns whether the complete blob is already stored.
    ///
    /// # Errors
    /// Fails if the storage cannot be queried.
    fn has_blob(&self, blob: &Descriptor) -> Result<bool>;

    /// Stores a blob atomically: it becomes visible only when it is complete and verified.
    ///
    /// # Errors
    /// Fails if reading `content` fails, or if it does not match the descriptor.
    fn put(&self, blob: &Descriptor, content: &mut dyn Read) -> Result<()>;

    /// Stores a manifest or index. Everything that it refers to must be stored first.
    ///
    /// # Errors
    /// Same as [`put`](Self::put).
    fn put_manifest(&self, manifest: &Descriptor, bytes: &[u8]) -> Result<()> {
        self.put(manifest, &mut &*bytes)
    }

    /// Points `name` at the image, replacing any image of that name. Call this last.
    ///
    /// # Errors
    /// Fails if the name cannot be written.
    fn publish(&self, root: &Descriptor, name: Option<&str>) -> Result<()>;
}

/// An image in a store: a single manifest, or a multi-platform index.
#[derive(Clone, Debug)]
pub struct ImageSource {
    /// The store that holds the image's blobs.
    pub store: Arc<dyn BlobStore>,
    /// The descriptor of the top-level manifest or index.
    pub root: Descriptor,
    /// The image's names in the store: tags in a layout, full references in a Docker archive.
    pub names: Vec<String>,
    /// Whether the manifest was synthesized, because a `docker save` archive has none.
    pub is_synthesized: bool,
}

impl ImageSource {
    /// Reads and verifies an entire manifest, index or config.
    ///
    /// # Errors
    /// Fails if it is missing, larger than [`MAX_DOCUMENT_BYTES`], or does not match its digest.
    pub fn read_document(&self, document: &Descriptor) -> Result<Vec<u8>> {
        if document.size > MAX_DOCUMENT_BYTES {
            return Err(Error::TooLarge { subject: document.digest.to_string(), limit: "4 MiB".to_owned() });
        }

        let is_manifest = document.is_index() || document.is_manifest();
        let stream = if is_manifest {
            self.store.open_manifest(document)?
        } else {
            self.store.open_blob(document, 0)?
        };

        let mut bytes = Vec::new();
        io::copy(&mut VerifyingReader::new(stream, document), &mut bytes)?;
        Ok(bytes)
    }
}

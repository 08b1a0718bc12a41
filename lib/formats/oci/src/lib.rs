//! Reads and writes OCI and Docker container images.
//!
//! An [`ImageLocation`] is parsed from user input such as `oci:build:1`, `docker-archive:app.tar` or a
//! directory. It opens an [`ImageSource`], the image with all its platforms, or an [`Image`], the manifest,
//! config and layers of one platform. Blobs are read from a [`BlobStore`] and written to an [`ImageSink`];
//! other crates implement these traits for registries.
//!
//! A [`Layer`] is walked once as a stream: nothing is extracted to disk, unread content is skipped, digests
//! are verified and [`Limits`] stop decompression bombs. The walk returns a [`LayerOutline`], and an
//! [`Overlay`] of outlines resolves paths in the merged file system:
//!
//! ```no_run
//! use std::io::Read;
//! use oci::{Limits, Overlay, ImageLocation};
//!
//! let place: ImageLocation = "docker-archive:app.tar".parse()?;
//! let image = place.open_image(None)?;
//! let layers = oci::par_map_layers(&image.layers, |layer| {
//!     let mut status = None;
//!     let outline = layer.walk(&Limits::default(), |entry, content| {
//!         if entry.path == b"var/lib/dpkg/status" {
//!             let mut text = String::new();
//!             content.take(64 << 20).read_to_string(&mut text)?;
//!             status = Some(text);
//!         }
//!         Ok(())
//!     })?;
//!     Ok((outline, status))
//! })?;
//! let overlay = Overlay::new(layers.iter().map(|(outline, _)| outline));
//! let status = overlay.find(b"var/lib/dpkg/status").and_then(|found| layers[found.layer].1.as_ref());
//! # Ok::<(), oci::Error>(())
//! ```

mod archive;
mod compression;
mod digest;
mod docker;
mod entry;
mod error;
mod image;
mod image_names;
mod layer_stream;
mod layout;
mod location;
mod manifest;
mod outline;
mod overlay;
mod partial_index;
mod platform;
mod reference;
mod revise;
mod seekable;
mod sparse;
mod store;
mod tar;
mod tree;
mod walk;
mod writer;

pub use digest::{Algorithm, Digest, Hasher, VerifyingReader};
pub use entry::{Entry, EntryContent, EntryKind, Limits};
pub use error::{Error, Result};
pub use image::{Image, Layer, par_map_layers};
pub use layout::Layout;
pub use location::ImageLocation;
pub use manifest::{
    Config, Descriptor, History, Index, MAX_DOCUMENT_BYTES, Manifest, RootFs, RuntimeConfig, media_type,
    parse_json, to_json,
};
pub use outline::LayerOutline;
pub use overlay::{FileLocation, Overlay};
pub use platform::Platform;
pub use reference::Reference;
pub use revise::Revision;
pub use store::{BlobStore, ImageSink, ImageSource};
pub use writer::ArchiveWriter;

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as oci;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

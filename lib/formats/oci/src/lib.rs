//! Container images as data.
//!
//! A [`Place`] is what a person types: `oci:build:1`, `docker-archive:app.tar`,
//! a folder. It gives a [`Source`], the image with all its platforms, or an
//! [`Image`], one of them: documents and layers. Blobs come from a [`Store`] and
//! go to a [`Sink`]; other crates bring their own, such as registries.
//!
//! A [`Layer`] is walked once, as it streams by: nothing is unpacked, and what
//! nobody reads is passed over. What remains of it is an [`Outline`], and an
//! [`Overlay`] of these tells what is seen from the top:
//!
//! ```no_run
//! use std::io::Read;
//! use oci::{Limits, Overlay, Place};
//!
//! let place: Place = "docker-archive:app.tar".parse()?;
//! let image = place.image(None)?;
//! let layers = oci::each(&image.layers, |layer| {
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
//! let seen = overlay.find(b"var/lib/dpkg/status").and_then(|found| layers[found.layer].1.as_ref());
//! # Ok::<(), oci::Error>(())
//! ```

mod archive;
mod digest;
mod docker;
mod entry;
mod error;
mod flow;
mod image;
mod layout;
mod manifest;
mod named;
mod outline;
mod overlay;
mod place;
mod platform;
mod present;
mod reference;
mod revise;
mod seek;
mod sparse;
mod store;
mod tar;
mod tree;
mod unpack;
mod walk;
mod writer;

pub use digest::{Algorithm, Digest, Hasher, Verified};
pub use entry::{Content, Entry, Kind, Limits};
pub use error::{Error, Result};
pub use image::{Image, Layer, each};
pub use layout::Layout;
pub use manifest::{
    Config, DOCUMENT_BYTES, Descriptor, History, Index, Manifest, RootFs, Runtime, media_type, to_edit,
    to_json,
};
pub use outline::Outline;
pub use overlay::{Found, Overlay};
pub use place::Place;
pub use platform::Platform;
pub use reference::Reference;
pub use revise::Revision;
pub use store::{Sink, Source, Store};
pub use writer::ArchiveWriter;

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as oci;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

//! Which packages are inside an image.
//!
//! [`contents`] walks each layer once and reads only what tells of packages: the
//! databases of package managers, the metadata packages of languages bring along,
//! and what compilers leave in executables. What the layers tell is then seen
//! from the top, as a container would. What looks like packages and cannot be
//! understood is said, never passed over.
//!
//! ```no_run
//! let place: oci::ImageLocation = "docker-archive:app.tar".parse()?;
//! let bom = image_packages::contents(&place.image(None)?, "app.tar", None)?;
//! println!("{} packages of {:?}", bom.packages.len(), bom.list.distro);
//! # Ok::<(), oci::Error>(())
//! ```

mod apk;
mod bitnami;
mod bun;
mod bytes;
mod cache;
mod cargo;
mod composer;
mod dpkg;
mod executable;
mod foreign;
mod format;
mod gem;
mod golang;
mod gomod;
mod gradle;
mod java;
mod layer;
mod lock;
mod node;
mod nuget;
mod owners;
mod python;
mod release;
mod rpm;
mod told;
mod view;

use std::path::Path;

use image_records::{Confidence, Package};
use oci::{Image, Result};
use records::PackageType;
use sbom::{Bom, Purl};

pub use told::Told;

/// The packages of an image or of a root directory, with the record that ends their list.
///
/// `target` is how the image was named. What a layer tells is kept in the folder
/// `cache`, if there is one, by the layer's `diff_id`: a layer that is known is
/// not read again, in whatever image it comes.
///
/// # Errors
/// Fails if a layer cannot be read, or the cache not be written. A file that cannot
/// be understood is no error: it is listed in `unread`.
pub fn contents(image: &Image, target: &str, cache: Option<&Path>) -> Result<Bom> {
    let sheets = oci::par_map_layers(&image.layers, |layer| {
        let Some((folder, diff_id)) = cache.zip(layer.diff_id.as_ref()) else { return layer::read(layer) };
        if let Some(known) = cache::load(folder, diff_id) {
            return Ok(known);
        }
        let sheet = layer::read(layer)?;
        // What is not there today may be there tomorrow.
        if sheet.missing.is_none() {
            cache::store(folder, diff_id, &sheet)?;
        }
        Ok(sheet)
    })?;
    view::from_top(image, target, &sheets)
}

/// What one file tells of packages, by its path in an image and its content.
///
/// ```
/// let told = image_packages::read("app/node_modules/a/package.json", br#"{"name":"a","version":"1.0.0"}"#);
/// assert_eq!(told.packages[0].purl, "pkg:npm/a@1.0.0");
/// ```
pub fn read(path: &str, content: &[u8]) -> Told {
    read_with_log(path, content, &[])
}

/// The same of a database that may have a log beside it: what `SQLite` keeps in `rpmdb.sqlite-wal`
/// is in `rpmdb.sqlite` only later.
pub fn read_with_log(path: &str, content: &[u8], log: &[u8]) -> Told {
    let mut owners = owners::Owners::default();
    match format::Format::of(path) {
        Some(format::Format::Rpm) => rpm::packages(path, content, log, &mut owners),
        Some(format) => format.read(path, content, &mut owners),
        None => match executable::skim(&mut &content[..]) {
            Ok(executable::Seen::Go(built)) => golang::told(path, &built),
            Ok(executable::Seen::Again) => executable::whole(path, content),
            _ => Told::default(),
        },
    }
}

/// A package of a language, by its own metadata.
fn package(kind: PackageType, name: &str, version: &str, path: &str) -> Package {
    let mut package = Package::new(kind, name, version, path);
    package.purl = Purl::new(kind, name, version).to_string();
    package
}

/// A package that a lock file wants; nothing tells whether it was installed.
fn wanted(kind: PackageType, name: &str, version: &str, path: &str) -> Package {
    let mut package = package(kind, name, version, path);
    package.confidence = Confidence::Low;
    package
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as image_packages;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

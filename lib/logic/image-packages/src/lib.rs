//! Lists the packages inside a container image.
//!
//! [`scan_image`] walks each layer and parses only the files that describe packages: package manager
//! databases, the metadata and lock files of language packages, and the build information in executables. It
//! then overlays the layers as a container runtime would, and returns a [`Bom`]. [`scan_file`] parses a
//! single file into a [`FileScan`].
//!
//! A file that appears to list packages but cannot be parsed is always reported, never skipped silently.
//!
//! ```no_run
//! let location: oci::ImageLocation = "docker-archive:app.tar".parse()?;
//! let bom = image_packages::scan_image(&location.open_image(None)?, "app.tar", None)?;
//! println!("{} packages of {:?}", bom.packages.len(), bom.list.distro);
//! # Ok::<(), oci::Error>(())
//! ```

mod apk;
mod bitnami;
mod bun;
mod bytes;
mod cache;
mod cargo;
mod chisel;
mod composer;
mod conda;
mod cran;
mod dpkg;
mod executable;
mod file_scan;
mod format;
mod gem;
mod golang;
mod gomod;
mod gradle;
mod java;
mod julia;
mod layer;
mod lock_files;
mod node;
mod nuget;
mod overlay;
mod owners;
mod python;
mod release;
mod rpm;
mod runtime;
mod toml_lock;
mod unsupported;

use std::path::Path;

use delivery_records::{Confidence, Package, PackageType};
use oci::{Image, Result};
use sbom::{Bom, Purl};

pub use file_scan::FileScan;
pub use rpm::setuid::rpm_setuid_files;

/// Returns the packages of an image or root directory, and the summary record that ends their list.
///
/// `target` is the image reference to report. If `cache` names a directory, each layer's result is cached
/// there by `diff_id`, so a layer is scanned only once, even if several images share it.
///
/// # Errors
/// Fails if a layer cannot be read or the cache cannot be written. A file that cannot be parsed is not an
/// error: it is listed in `unread`.
pub fn scan_image(image: &Image, target: &str, cache: Option<&Path>) -> Result<Bom> {
    let scans = oci::par_map_layers(&image.layers, |layer| {
        let Some((cache_dir, diff_id)) = cache.zip(layer.diff_id.as_ref()) else { return layer::scan(layer) };
        if let Some(cached_scan) = cache::load(cache_dir, diff_id) {
            return Ok(cached_scan);
        }
        let scan = layer::scan(layer)?;
        // Do not cache a missing layer: it may be available later.
        if scan.missing_reason.is_none() {
            cache::store(cache_dir, diff_id, &scan)?;
        }
        Ok(scan)
    })?;
    overlay::merge_layers(image, target, &scans)
}

/// Extracts the packages from one file, given its path in the image and its content.
///
/// ```
/// let scan = image_packages::scan_file("app/node_modules/a/package.json", br#"{"name":"a","version":"1.0.0"}"#);
/// assert_eq!(scan.packages[0].purl, "pkg:npm/a@1.0.0");
/// ```
pub fn scan_file(path: &str, content: &[u8]) -> FileScan {
    scan_file_with_wal(path, content, &[])
}

/// Like [`scan_file`], for a database with a write-ahead log. `SQLite` keeps recent changes in
/// `rpmdb.sqlite-wal` until it checkpoints them into `rpmdb.sqlite`.
pub fn scan_file_with_wal(path: &str, content: &[u8], wal: &[u8]) -> FileScan {
    let mut owners = owners::FileOwners::default();
    match format::Format::from_path(path) {
        Some(format::Format::Rpm) => rpm::parse_database(path, content, wal, &mut owners),
        Some(format) => format.scan(path, content, &mut owners),
        None => match executable::scan_stream(&mut &content[..], runtime::Probe::for_path(path)) {
            Ok(executable::StreamScan::Runtime(runtime, version)) => {
                runtime::scan_result(runtime, version.as_deref(), path)
            }
            Ok(executable::StreamScan::Go(build_info)) => golang::scan_build_info(path, &build_info),
            Ok(executable::StreamScan::NeedsFullRead) => executable::scan_in_memory(path, content),
            _ => FileScan::default(),
        },
    }
}

/// Creates a language package that was identified by its own metadata.
fn new_package(kind: PackageType, name: &str, version: &str, path: &str) -> Package {
    let mut package = Package::new(kind, name, version, path);
    package.purl = Purl::new(kind, name, version).to_string();
    package
}

/// Creates a package that a lock file lists. Its confidence is low, because it may not be installed.
fn locked_package(kind: PackageType, name: &str, version: &str, path: &str) -> Package {
    let mut package = new_package(kind, name, version, path);
    package.confidence = Confidence::Low;
    package
}

// Lets the tests in `tests/` refer to the crate by its name.
#[cfg(test)]
extern crate self as image_packages;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

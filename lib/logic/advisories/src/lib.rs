//! Builds a vulnerability database from advisory feeds, and matches packages against it.
//!
//! [`Database`] is a single file, created by `vulndb-build`, that is queried in place: opening it reads a few
//! kilobytes, and each package lookup reads a few more blocks. A lookup returns one [`VulnerabilityMatch`]
//! per vulnerability. Every block has a checksum, so a corrupt file causes an error and never a missing
//! finding.
//!
//! A package is looked up by its type and name. A distribution's package is looked up in the data for its
//! exact release, by the name and version of its source package. There is no heuristic matching by vendor and
//! product names.
//!
//! ```no_run
//! # fn scan(packages: Vec<delivery_records::Package>) -> Result<(), advisories::Error> {
//! use std::time::{Duration, SystemTime};
//!
//! let database = advisories::Database::open("v.db".as_ref())?;
//! for package in &packages {
//!     let week = Duration::from_secs(7 * 24 * 3600);
//!     let (state, date) = database.data_state(package.kind, package.distro.as_deref(), SystemTime::now(), week);
//!     // With `DataState::None`, an empty result does not mean that the package is safe.
//!     for hit in database.find_vulnerabilities(package)? {
//!         // hit.id, hit.fixed, hit.severity, hit.matched.range, …
//!     }
//! }
//! # Ok(()) }
//! ```
//!
//! The parsers in [`feed`] turn published feeds into [`Advisory`] values, from which a [`Builder`] creates
//! the file.

mod advisory;
mod aliases;
mod build;
mod build_line;
mod database;
mod ecosystem;
mod encoding;
pub mod feed;
mod malware;
mod module_streams;
mod packed;
mod record;
mod severity;
mod store;
mod time;

pub use advisory::{Advisory, AffectedPackage, RangeEnd, VersionRange};
pub use build::{Builder, BuiltDatabase};
pub use database::{Database, NotAffectedReason, VulnerabilityMatch};
pub use ecosystem::name_without_group;
pub use malware::is_malware;
pub use packed::PackedAdvisory;
#[doc(hidden)]
pub use store::assemble; // for the fuzzer, which needs files with valid checksums
pub use time::normalize_timestamp;

use std::io;
use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// An error from opening or reading the database.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Reading the file failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of the database.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file is not a vulnerability database, or has a newer format version.
    #[error("{}: not a vulnerability database of this version; create it with vulndb-build", path.display())]
    UnsupportedFormat {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file has an invalid length, checksum or structure.
    #[error("{}: damaged: {reason}", path.display())]
    Corrupt {
        /// The path of the database.
        path: PathBuf,
        /// The integrity check that failed.
        reason: &'static str,
    },
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Io { source, .. } => Fault::kind(source),
            Self::UnsupportedFormat { .. } | Self::Corrupt { .. } => FaultKind::Invalid,
        }
    }
}

// Lets the tests in `tests/` refer to the crate by its name.
#[cfg(test)]
extern crate self as advisories;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

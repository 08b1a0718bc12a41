//! What is known against packages.
//!
//! [`Database`] is one file, made by `vulndb-build`, that is read where it
//! lies: opening it reads a few kilobytes, and a package costs a few blocks
//! more. Every block has a checksum, so a damaged file is an error and never a
//! missing finding.
//!
//! A package is found by its kind, its name and, for distributions, exactly its
//! release; for those it is the source package's name and version that count.
//! There is no guessing by vendor and product names.
//!
//! ```no_run
//! # fn scan(packages: Vec<image_records::Package>) -> Result<(), advisories::Error> {
//! use std::time::{Duration, SystemTime};
//!
//! let database = advisories::Database::open("v.db".as_ref())?;
//! for package in &packages {
//!     let week = Duration::from_secs(7 * 24 * 3600);
//!     let (data, from) = database.state(package.kind, package.distro.as_deref(), SystemTime::now(), week);
//!     // With `DataState::None`, no finding means nothing.
//!     for hit in database.matches(package)? {
//!         // hit.id, hit.fixed, hit.severity, hit.matched.range, …
//!     }
//! }
//! # Ok(()) }
//! ```
//!
//! [`feed`] reads what others publish; a [`Builder`] makes the file of it.

mod advisory;
mod build;
mod bytes;
mod database;
pub mod feed;
mod malware;
mod names;
mod place;
mod record;
mod severity;
mod store;
mod time;

pub use advisory::{Advisory, Affected, Range, Until};
pub use build::{Builder, Built};
pub use database::{Database, Harmless, Hit};
pub use malware::is_malware;
#[doc(hidden)]
pub use store::assemble; // for the fuzzer, which puts checksums right
pub use time::instant;

use std::io;
use std::path::PathBuf;

use fault::{Fault, FaultKind};

/// Why the database could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The system refused.
    #[error("{}: {source}", path.display())]
    Io {
        /// The database.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It is something else, or of a newer form.
    #[error("{}: not a vulnerability database of this version; create it with vulndb-build", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// It is not what was written.
    #[error("{}: damaged: {why}", path.display())]
    Damaged {
        /// The database.
        path: PathBuf,
        /// How that shows.
        why: &'static str,
    },
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Io { source, .. } => Fault::kind(source),
            Self::Foreign { .. } | Self::Damaged { .. } => FaultKind::Invalid,
        }
    }
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as advisories;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

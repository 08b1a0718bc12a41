//! What somebody has said of a vulnerability: that it does no harm here, and why.
//!
//! A [`Waiver`] is a line in our own documents, with a reason and an end.
//! [`Vex`] is how makers say it: OpenVEX, CSAF or `CycloneDX`. Both are asked about one finding at a time:
//!
//! ```
//! use yaml::{Field, Problems};
//!
//! let tree = yaml::parse("{id: CVE-2023-0464, reason: we verify no policies, expires: \"2026-09-30\"}")?;
//! let problems = Problems::default();
//! let waiver = vex::Waiver::read(&Field::root(&tree, &problems)).unwrap();
//! assert_eq!(waiver.until.to_string(), "2026-10-01T00:00:00Z");
//! # Ok::<(), Vec<yaml::Problem>>(())
//! ```

mod csaf;
mod cyclonedx;
mod openvex;
mod product;
mod statement;
mod waiver;

use fault::{Fault, FaultKind};
use text_input::ForeignFormat;

pub use product::Subject;
pub use statement::{Statement, Status, Vex};
pub use waiver::{Waiver, Waivers};

/// Why a document says nothing of vulnerabilities.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It is no JSON, or not of the shape its form has.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// It is `CycloneDX`, but broken.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// No JSON at all.
    #[error("this is {0}; expected OpenVEX, CSAF or CycloneDX")]
    Foreign(ForeignFormat),
    /// Packages alone.
    #[error("this is CycloneDX without `vulnerabilities`")]
    Silent,
    /// JSON of another form.
    #[error("neither OpenVEX nor CSAF nor CycloneDX")]
    Unknown,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as vex;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

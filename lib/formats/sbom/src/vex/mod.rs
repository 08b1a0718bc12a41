//! Decides whether a vulnerability finding is waived, and why.
//!
//! A [`Waiver`] is an entry in a user's YAML document, with a reason and an expiry date. [`Vex`] is a
//! vendor's Vulnerability Exploitability eXchange document in OpenVEX, CSAF or `CycloneDX` format. Both
//! [`Waivers`] and [`Vex`] are queried per finding.
//!
//! ```
//! use yaml::{Field, Problems};
//!
//! let tree = yaml::parse("{id: CVE-2023-0464, reason: we verify no policies, expires: \"2026-09-30\"}")?;
//! let problems = Problems::default();
//! let waiver = sbom::vex::Waiver::read(&Field::root(&tree, &problems)).unwrap();
//! assert_eq!(waiver.expiry(), "2026-10-01T00:00:00Z");
//! # Ok::<(), Vec<yaml::Problem>>(())
//! ```

mod csaf;
mod cyclonedx;
mod openvex;
mod product;
mod statement;
mod waiver;

use fault::{Fault, FaultKind};
use files::text::ForeignFormat;

pub use product::ScannedImage;
pub use statement::{Statement, Status, Vex};
pub use waiver::{Waiver, Waivers};

/// An error from parsing a VEX document.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The input is not JSON, or does not match the schema of its format.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The input is malformed `CycloneDX` XML.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// The input is in another format, such as YAML.
    #[error("this is {0}; expected OpenVEX, CSAF or CycloneDX")]
    ForeignFormat(ForeignFormat),
    /// The input is a `CycloneDX` SBOM without a `vulnerabilities` list.
    #[error("this is CycloneDX without `vulnerabilities`")]
    NoVulnerabilities,
    /// The input is JSON but matches no supported format.
    #[error("neither OpenVEX nor CSAF nor CycloneDX")]
    UnknownFormat,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

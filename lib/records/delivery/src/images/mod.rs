//! Record types of the commands that build, scan, push and sign container images.
//!
//! The main types are [`Image`], [`Package`], [`Vulnerability`], [`Coverage`], [`Verdict`], [`Push`] and
//! [`Signature`]. Their serialized form is a public format, and their doc comments are the descriptions in
//! the JSON Schemas.

mod image;
mod package;
mod package_type;
mod push;
mod verdict;
mod vulnerability;

pub use image::{BuiltImage, Image, ImageLayer};
pub use package::{Confidence, Package, PackageLayer, PackageList, UnreadableFile};
pub use package_type::PackageType;
pub use push::{Push, Signature};
pub use verdict::{EvaluatedFinding, PackageUpgrade, Verdict};
pub use vulnerability::{
    AdvisoryMatch, Coverage, CoveredSet, DataState, Vulnerability, VulnerabilityDatabase, VulnerabilityFeed,
};

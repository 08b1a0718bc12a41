//! Images: packages, vulnerabilities, verdicts, copies.

mod image;
mod package;
mod push;
mod verdict;
mod vulnerability;

pub use image::{BuiltImage, Image, ImageLayer};
pub use package::{Confidence, Package, PackageLayer, PackageList, Unread};
pub use push::{Push, Signature};
pub use verdict::{Judged, Verdict};
pub use vulnerability::{
    Coverage, CoveredSet, DataState, Matched, Vulnerability, VulnerabilityDatabase, VulnerabilityFeed,
};

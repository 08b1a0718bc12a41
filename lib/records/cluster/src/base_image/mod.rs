//! Record types of the commands that audit, harden and track base images.
//!
//! The main types are [`AuditFinding`] and [`Audit`] for operating system audits, [`Base`] for the freshness
//! of base images, [`PodImage`] for image references in manifests, and [`IamAccess`] and [`SmallerPolicy`] for
//! IAM policies. Their serialized form is a public format, and their doc comments are the descriptions in the
//! JSON Schemas.

mod audit;
mod base;
mod iam;
mod image_builder;
mod machine;
mod pod_image;

pub use audit::{AcceptedValues, Audit, AuditFinding, AuditTargetKind, Remedy, SettingSyntax};
pub use base::{Base, BaseState, PackageUpdate};
pub use iam::{IamAccess, SmallerPolicy};
pub use image_builder::ImageBuilderRequest;
pub use machine::{HostImage, Machine, MachineDisk, MachineInterface};
pub use pod_image::PodImage;

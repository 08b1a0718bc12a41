//! Base images: what every other image and every machine stands on.

mod audit;
mod base;
mod iam;
mod image_builder;
mod pod_image;

pub use audit::{Accepted, Audit, AuditFinding, AuditPlace, Remedy, SettingForm};
pub use base::{Base, BaseState, PackageUpdate};
pub use iam::{Access, SmallerPolicy};
pub use image_builder::ImageBuilderRequest;
pub use pod_image::PodImage;

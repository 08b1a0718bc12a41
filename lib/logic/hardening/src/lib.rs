//! Reads the security settings that are in effect on a system, across all files that can set them.
//!
//! os-audit and os-harden share these readers, so that a fix counts as done exactly when its check
//! passes. A system is anything that implements [`Files`]: a directory, an image, or a tree with
//! pending changes. [`Scale`] compares values, [`init`] tells distributions and init systems apart, and
//! [`pod_data`] finds the directories that belong to containers.

mod file_system;
pub mod init;
pub mod kernel;
pub mod mounts;
pub mod pam;
pub mod pod_data;
mod scale;
pub mod settings;
pub mod sshd;
pub mod words;

pub use file_system::{Files, is_within, machine_id_sha256};
pub use scale::Scale;

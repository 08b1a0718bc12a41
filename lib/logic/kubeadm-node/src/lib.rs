//! The machine on which a command runs kubeadm.
//!
//! [`Node`] has its host in the platform document, its files and its lock, and reaches kubeadm and the API.
//! [`DryRun`] lets kubeadm render files without installing them. [`CLUSTER_SCOPE`] lets a check for drift read the
//! settings in the API.

mod api;
mod dry_run;
mod node;

pub use crate::api::CLUSTER_SCOPE;
pub use crate::dry_run::DryRun;
pub use crate::node::{Node, local_client, poll};

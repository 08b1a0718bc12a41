//! Configures and runs kubeadm, and checks nodes before and after they join a cluster.
//!
//! - [`render_init_config`] and [`render_join_config`] turn the platform document into the configuration of
//!   `kubeadm init` and `kubeadm join` (kubeadm-config v1beta4 or v1beta3).
//! - [`Token`] and [`CertificateKey`] are kubeadm's two secrets. [`Credentials`] holds everything that a
//!   joining node needs, and stores it in a private file.
//! - [`cluster_info`] fetches and verifies the `ConfigMap` that token-based discovery uses.
//! - [`NodeRoot`] reads a node's files to find its [`Stage`], and [`NodeChecker`] runs preflight checks.
//! - [`api_server_files`] renders the files that flags name; [`encryption`] holds the keys of Secrets.
//! - [`Invocation`] runs kubeadm.
//! - [`static_pod`] stops, starts and inspects the static pods of a control plane, and [`backup`] collects
//!   its identity and keys. [`hold`] keeps new requests away while a server stops.
//! - On a node that has joined, [`NodeChecker::check_drift`] reports the settings that differ from the
//!   [`DesiredSettings`].
//!
//! The same input always renders the same configuration. Secrets reach kubeadm through a pipe, never as
//! arguments, and are redacted from errors and `Debug` output of the secret types.

mod address;
mod api_server;
mod api_version;
pub mod backup;
mod change_record;
pub mod cluster_info;
mod credentials;
mod drift;
pub mod encryption;
mod error;
mod extra_config;
mod failover;
pub mod hold;
mod init;
mod inspect;
mod invocation;
mod join;
mod json_object;
mod lifetime;
mod node_root;
mod offline_config;
mod preflight;
mod registration;
mod secret;
mod state;
pub mod static_pod;
mod yaml_writer;

pub use address::node_address;
pub use api_server::api_server_files;
pub use api_version::ApiVersion;
pub use change_record::change_record;
pub use credentials::{Credentials, ca_pin, parse_join_command, validate_ca_pin};
pub use drift::{
    Addon, ConnectApi, DesiredSettings, Difference, Edit, GetObject, InspectionScope,
    KUBELET_INSTANCE_CONFIG, Rewrite, Settings, Source, environment_flags,
};
pub use error::{Error, Result};
pub use extra_config::ExtraConfig;
pub use init::{EtcdTlsFiles, InitOptions, control_plane_endpoint, render_init_config};
pub use inspect::InstalledComponent;
pub use invocation::{Invocation, RunError, take_skipped_phases};
pub use join::{JoinOptions, render_join_config};
pub use lifetime::whole_hours;
pub use node_root::{ADMIN_CONF, KUBECONFIGS, KUBELET_CONF, NodeRoot, Operation, Stage};
pub use offline_config::OfflineConfig;
pub use preflight::{NodeChecker, wait_for_endpoint};
pub use secret::{CertificateKey, Token, token_secret_manifest};
pub use yaml_writer::to_yaml_documents;

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as kubeadm;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;

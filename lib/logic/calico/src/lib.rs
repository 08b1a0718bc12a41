//! Reads and edits the address settings of a Calico manifest.
//!
//! [`find_settings`] returns a [`Setting`] for each value in any [`InstallMethod`]: the environment variables
//! of the `DaemonSet` in calico.yaml and canal.yaml (active, commented out or incomplete), their `ConfigMap`,
//! and the operator's `Installation`.
//!
//! [`edit_manifest`] writes the values of a [`DesiredSettings`] and leaves every other byte unchanged. It is
//! idempotent. So is [`set_image_repository`], which moves the images to a mirror.
//!
//! ```
//! let text = "\
//! apiVersion: operator.tigera.io/v1
//! kind: Installation
//! metadata: {name: default}
//! spec:
//!   calicoNetwork:
//!     ipPools:
//!     - cidr: 192.168.0.0/16 # pod network
//! ";
//! let desired = calico::DesiredSettings { cidrs: vec!["10.244.0.0/16".parse().unwrap()], ..Default::default() };
//! let edited = calico::edit_manifest(text, &desired)?;
//! assert_eq!(edited, text.replace("192.168.0.0/16", "10.244.0.0/16"));
//! # Ok::<(), calico::Error>(())
//! ```

mod config_map;
mod convert;
mod edit;
mod encapsulation;
mod env;
mod images;
mod operator;
mod setting;

pub use convert::{
    EncapMode, encap_from_modes, encap_name, parse_autodetect_method, parse_encap, parse_encap_mode,
};
pub use edit::{DesiredSettings, edit_manifest};
pub use encapsulation::{PoolEncapsulation, pool_encapsulations};
pub use images::{container_image, set_image_repository};
pub use setting::{InstallMethod, Setting, SettingKind, SettingState, find_settings};

use fault::{Fault, FaultKind};

/// An error from reading or editing a manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The manifest is not valid YAML, or an edit would affect other values.
    #[error(transparent)]
    Yaml(#[from] yaml::edit::Error),
    /// The manifest contains no Calico objects.
    #[error("no Calico in it: neither a DaemonSet with a container calico-node nor an Installation")]
    NotCalico,
    /// A value is written in a way that cannot be edited.
    #[error("line {line}: {field}: {reason}")]
    NotEditable {
        /// The environment variable or field path.
        field: String,
        /// The 1-based line number.
        line: u32,
        /// The reason why the value cannot be edited.
        reason: &'static str,
    },
    /// The manifest still lacks the desired values after the maximum number of editing passes.
    #[error("{0} does not accept the value: left alone")]
    NotConverged(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

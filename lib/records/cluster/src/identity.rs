//! The record of the cluster that a host belongs to.

use serde::{Deserialize, Serialize};

/// The cluster that a host belongs to, as far as its own files tell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "node-identity")]
pub struct NodeIdentity {
    /// The cluster's name; empty unless the host has the administrator's kubeconfig.
    pub cluster: String,
    /// `sha256:` and the digest of the CA's certificate file without whitespace; empty if there is no such file.
    pub ca: String,
}

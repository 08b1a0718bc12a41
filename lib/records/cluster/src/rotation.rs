//! The files by which cluster-renew gives the nodes the keys of a new CA.

use serde::{Deserialize, Serialize};

/// Holds the [`RotationKeys`] while a rotation is unfinished.
pub const KEYS_FILE: &str = "/var/lib/bareplane/renew/rotation.json";
/// Holds a client certificate of the new CA and its key, until the kubelet has them.
pub const CREDENTIALS_FILE: &str = "/var/lib/bareplane/renew/kubelet.pem";

/// The former and the new keys, in PEM. Only control planes get the private ones.
#[derive(Serialize, Deserialize)]
pub struct RotationKeys {
    /// The CAs that the cluster trusted before.
    pub old_ca: String,
    /// The public keys with which it verified tokens.
    pub old_token_key: String,
    /// The new CA's certificate.
    pub ca: String,
    /// The new public key for tokens.
    pub token_key: String,
    /// The new CA's key.
    #[serde(default)]
    pub private_ca_key: String,
    /// The new key that signs tokens.
    #[serde(default)]
    pub private_token_key: String,
    /// The CAs of the front proxy and of etcd, as far as the cluster has their keys.
    #[serde(default)]
    pub other_authorities: Vec<Authority>,
}

/// A CA that only the control planes know.
#[derive(Serialize, Deserialize)]
pub struct Authority {
    /// The path of its files from the certificates' directory, without an ending.
    pub name: String,
    /// The certificates that the cluster trusted before.
    pub old_certificates: String,
    /// The new certificate.
    pub certificate: String,
    /// Its key.
    pub private_key: String,
}

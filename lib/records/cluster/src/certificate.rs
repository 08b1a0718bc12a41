//! Records of X.509 certificates and their validity.

use serde::{Deserialize, Serialize};

/// One certificate, read from a file or presented by a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "certificate")]
pub struct Certificate {
    /// The certificate's file, or its server as HOST:PORT.
    pub source: String,
    /// The kubeconfig field that contains the certificate, such as `users[0].user.client-certificate-data`;
    /// null for other files and for servers.
    pub field: Option<String>,
    /// The target of the file's symbolic link; null if it is not a link.
    pub leads_to: Option<String>,
    /// The position in the chain, from 0 for the leaf certificate.
    pub position: u32,
    /// The subject name, such as `O=system:masters, CN=kubernetes-admin`.
    pub subject: String,
    /// The distinguished name of the certificate's issuer.
    pub issuer: String,
    /// The serial number, in hex.
    pub serial: String,
    /// Start of the validity period.
    pub not_before: String,
    /// End of the validity period.
    pub not_after: String,
    /// Seconds until the certificate expires; negative if it has expired.
    pub remaining_s: i64,
    /// The subject alternative names: DNS names and IP addresses.
    pub sans: Vec<String>,
    /// Whether the certificate may sign other certificates.
    pub is_ca: bool,
    /// The key type, such as `rsa-2048` or `ecdsa-p256`.
    pub key: String,
    /// SHA-256 of the certificate, in hex.
    pub sha256: String,
}

//! Records of the non-secret part of a cluster's join credentials.

use serde::{Deserialize, Serialize};

/// The credentials that a node needs to join, without their secrets, which are in the file `path`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "credentials")]
pub struct Credentials {
    /// The API endpoint, as HOST:PORT.
    pub endpoint: String,
    /// The pin of the cluster's certificate authority: `sha256:` and 64 hex digits.
    pub ca_cert_hash: String,
    /// The public ID of the bootstrap token; null if there is no token.
    pub token_id: Option<String>,
    /// Expiry time of the token, RFC 3339; null if it never expires or the time is unknown.
    pub token_expires: Option<String>,
    /// Seconds until the token expires, negative if it has expired; null if it never expires or the time is
    /// unknown.
    pub token_remaining_seconds: Option<i64>,
    /// Whether there is a key for the uploaded control plane certificates.
    pub certificate_key: bool,
    /// Time at which the uploaded certificates are deleted, RFC 3339; null if unknown.
    pub certificate_key_expires: Option<String>,
    /// Seconds until the uploaded certificates are deleted, negative afterwards; null if unknown.
    pub certificate_key_remaining_seconds: Option<i64>,
    /// The file that holds the secrets; null if none was written.
    pub path: Option<String>,
}

//! Reads and writes the backup of a control plane, a POSIX tar file:
//!
//! ```text
//! backup.json    the format version and the cluster's identity
//! files/PATH     the node's file /PATH, for each certificate, key and configuration
//! etcd.db        the snapshot, as `etcdctl snapshot save` writes it
//! SHA256SUMS     the checksums of all of these, for `sha256sum -c`
//! ```
//!
//! [`Writer`] streams the snapshot, whose size is unknown at the start. [`Archive::read`] verifies everything
//! but the snapshot's checksum, which the caller computes while it reads the snapshot. [`read_metadata`] also
//! identifies an archive that was cut off. Paths in an archive are never outside `files/`.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

use fault::{Fault, FaultKind};
use serde::{Deserialize, Serialize};

pub use reader::{Archive, is_archive, read_metadata};
pub use writer::Writer;

/// The format version that this release writes, and the newest that it reads.
pub const VERSION: u64 = 1;
const METADATA_ENTRY: &str = "backup.json";
const FILES_PREFIX: &str = "files";
const SNAPSHOT_ENTRY: &str = "etcd.db";
const CHECKSUMS_ENTRY: &str = "SHA256SUMS";

/// The content of `backup.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// The format version.
    pub version: u64,
    /// The time of the backup, in RFC 3339.
    pub created_at: String,
    /// The control plane whose files the archive has.
    pub host: String,
    /// The cluster that the backup is from.
    pub cluster: ClusterIdentity,
    /// The image of the API server.
    pub api_server_image: Option<String>,
    /// The image of etcd; `None` for an external etcd.
    pub etcd_image: Option<String>,
    /// The node's path of etcd's data directory; `None` for an external etcd.
    pub etcd_data_dir: Option<String>,
    /// The node's path of kubeadm's certificates.
    pub certificates_dir: String,
    /// The node's path of the API server's encryption configuration; `None` without encryption at rest.
    pub encryption_config: Option<String>,
}

/// The facts that tell clusters apart, and survive a restore. etcd's member and cluster IDs do neither.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// The cluster's name; `None` if the node does not show it.
    pub name: Option<String>,
    /// The public key pins of the cluster's CAs. There are two during a rotation.
    pub ca_pins: Vec<String>,
    /// The public key pins of etcd's CAs, which differ even if clusters share a company's CA.
    pub etcd_ca_pins: Vec<String>,
}

impl ClusterIdentity {
    /// Returns the first fact that both identities have and that differs; `None` if there is none.
    pub fn difference(&self, other: &Self) -> Option<&'static str> {
        let are_disjoint = |left: &[String], right: &[String]| {
            !left.is_empty() && !right.is_empty() && !left.iter().any(|pin| right.contains(pin))
        };

        if self.name.is_some() && other.name.is_some() && self.name != other.name {
            Some("name")
        } else if are_disjoint(&self.ca_pins, &other.ca_pins) {
            Some("CA")
        } else if are_disjoint(&self.etcd_ca_pins, &other.etcd_ca_pins) {
            Some("etcd CA")
        } else {
            None
        }
    }
}

/// A file of the control plane.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeFile {
    /// The absolute path on the node.
    pub path: String,
    /// The permission bits.
    pub mode: u32,
    /// The content, which may be a private key.
    pub content: Vec<u8>,
}

impl std::fmt::Debug for NodeFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeFile").field("path", &self.path).finish_non_exhaustive()
    }
}

/// An error in reading or writing an archive.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read or written.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The archive is cut off, or is not laid out as described above.
    #[error("{0}")]
    Malformed(String),
    /// An entry does not match its checksum.
    #[error("{0} does not match its checksum")]
    Checksum(String),
    /// A newer release wrote the archive.
    #[error("written by a newer release (version {0}; this one supports up to {VERSION})")]
    UnsupportedVersion(u64),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        if let Self::Io(error) = self { Fault::kind(error) } else { FaultKind::Invalid }
    }

    fn hint(&self) -> Option<String> {
        if !matches!(self, Self::UnsupportedVersion(_)) {
            return None;
        }
        Some("use the newer release".to_owned())
    }
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Returns whether a path is absolute and normalized, and needs no escapes in `SHA256SUMS`.
fn is_plain_path(path: &str) -> bool {
    let is_name = |name: &str| !["", ".", ".."].contains(&name);
    !path.contains(|c: char| c == '\\' || c.is_control())
        && path.strip_prefix('/').is_some_and(|relative| relative.split('/').all(is_name))
}

//! Records of etcd members and backups.

use serde::{Deserialize, Serialize};

/// The status of one etcd member, as reported by itself and its peers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "etcd-member")]
pub struct EtcdMember {
    /// The member ID in hex, as etcdctl prints it; null if the expected member is unknown.
    pub id: Option<String>,
    /// The member's name; null if it never started or is unknown.
    pub name: Option<String>,
    /// The platform host that runs the member; null without a platform, or if no host has its address.
    pub host: Option<String>,
    /// The URL that was queried; null if the member has none.
    pub endpoint: Option<String>,
    /// The member's advertised peer URLs.
    pub peer_urls: Vec<String>,
    /// The member's advertised client URLs.
    pub client_urls: Vec<String>,
    /// Whether the member responds and agrees with a quorum; null if no member could be queried.
    pub healthy: Option<bool>,
    /// Whether the member has ever started; null if unknown.
    pub started: Option<bool>,
    /// Whether the member is a non-voting learner; null if unknown.
    pub learner: Option<bool>,
    /// Whether the member is the leader; null if it did not respond.
    pub leads: Option<bool>,
    /// The ID of the member's leader, in hex; null if it knows no leader.
    pub leader: Option<String>,
    /// The ID of the member's cluster, in hex; null if it did not respond.
    pub cluster: Option<String>,
    /// The member's etcd version; null if it did not respond.
    pub version: Option<String>,
    /// The member's current Raft term; null if it did not respond.
    pub raft_term: Option<u64>,
    /// Index of the last log entry that the member knows to be committed; null if it did not respond.
    pub raft_index: Option<u64>,
    /// Index of the last log entry that the member has applied; null if not reported.
    pub raft_applied_index: Option<u64>,
    /// The member's current store revision; null if it did not respond.
    pub revision: Option<u64>,
    /// Size of the database on disk, in bytes; null if the member did not respond.
    pub db_bytes: Option<u64>,
    /// Size of the database that is in use, in bytes; null if not reported.
    pub db_in_use_bytes: Option<u64>,
    /// Maximum size of the database, in bytes; null if not reported.
    pub quota_bytes: Option<u64>,
    /// Number of leader changes since the member started; null if not reported.
    pub leader_changes: Option<u64>,
    /// The member's active alarms: nospace, corrupt.
    pub alarms: Vec<String>,
    /// Time that agreement with a quorum took, in milliseconds; null if there was none.
    pub agree_ms: Option<f64>,
    /// A lower-case error code, such as `refused`; null on success.
    pub error: Option<String>,
    /// The underlying error message; null on success.
    pub error_text: Option<String>,
}

/// An etcd snapshot file or an archive with one, and the result of verifying it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "etcd-backup")]
pub struct EtcdBackup {
    /// Path of the snapshot file.
    pub path: String,
    /// Whether the snapshot is intact: its hash matches, and every database page is in its place.
    pub ok: bool,
    /// Size of the file, in bytes; null if it cannot be read.
    pub size_bytes: Option<u64>,
    /// SHA-256 of the file in hex; null if it was not read to its end.
    pub sha256: Option<String>,
    /// Size of the database, in bytes, as `etcdctl snapshot status` reports it; null if the file is not a
    /// database.
    pub db_bytes: Option<u64>,
    /// The snapshot's revision; null if the file is not a database.
    pub revision: Option<u64>,
    /// Number of keys, counting every revision; null if the file is not a database.
    pub keys: Option<u64>,
    /// The member that the snapshot was taken from; null if the file was only verified.
    pub endpoint: Option<String>,
    /// Duration of the operation, in milliseconds.
    pub elapsed_ms: u64,
    /// A lower-case error code: `no-trailer`, `hash`, `compressed`, `structure`, `unreadable`, `archive`;
    /// null if the snapshot is intact.
    pub error: Option<String>,
    /// The error message; null if the snapshot is intact.
    pub error_text: Option<String>,
    /// Name of the cluster that an archive is from; null for a plain snapshot.
    #[serde(default)]
    pub cluster: Option<String>,
    /// When an archive was written, in RFC 3339; null for a plain snapshot.
    #[serde(default)]
    pub created_at: Option<String>,
    /// Number of certificates, keys and configuration files in an archive; null for a plain snapshot.
    #[serde(default)]
    pub files: Option<u64>,
}

/// The part that a control plane has in a restore of etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "etcd-restore")]
pub struct EtcdRestore {
    /// The host's name in the platform document.
    pub name: String,
    /// The member's entry for `--initial-cluster`: `NAME=PEER_URL`.
    pub member: String,
    /// Whether kubeadm has set up the host; false after its disk was replaced.
    pub is_set_up: bool,
    /// Whether its member has a quorum, and data that is not older than the backup.
    pub is_healthy: bool,
    /// The control planes whose etcd accepts connections from this host.
    pub running: Vec<String>,
    /// The hash at the end of the snapshot to restore, in hex.
    pub snapshot: String,
    /// The ID that a new restore would get here: the host's time, in seconds since 1970.
    pub next_id: u64,
    /// The ID of the host's latest restore; null if there was none.
    pub last_id: Option<u64>,
    /// The hash at the end of that restore's snapshot; null if there was none.
    pub last_snapshot: Option<String>,
    /// The members of that restore, as `--initial-cluster` has them; null if there was none.
    pub last_members: Option<String>,
    /// The phase that it reached: `prepared`, `stopping`, `stopped`, `replaced`, `started` or `finished`; null
    /// if there was none.
    pub last_phase: Option<String>,
}

/// An encrypted backup outside the cluster's machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "stored-backup")]
pub struct StoredBackup {
    /// The name in the store.
    pub name: String,
    /// The name of the cluster.
    pub cluster: String,
    /// The start of a hash of the cluster's CA, which tells clusters of the same name apart.
    pub ca: String,
    /// The control plane that took the backup.
    pub host: String,
    /// The time of the backup.
    pub created_at: String,
    /// The size of the encrypted file.
    pub size_bytes: u64,
}

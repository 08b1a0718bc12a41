//! The backups of claims: the records of a restore, and the annotations in which owners and nodes describe a claim.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The annotation of a claim or a pod with the reason for which its data needs no backup.
pub const OPT_OUT: &str = "bareplane/backup";
/// The annotation of a node with its [`NodeReport`].
pub const REPORT: &str = "bareplane/volume-backups";
/// The label of the pods that only mount a claim, for a backup or a restore.
pub const HELPER_LABEL: &str = "bareplane/claim-helper";

/// Returns whether the value of [`OPT_OUT`] is a reason. `true` could mean either, and `off` explains nothing.
pub fn is_reason(value: &str) -> bool {
    let switches = ["", "true", "false", "yes", "no", "on", "off", "1", "0", "enabled", "disabled"];
    !switches.contains(&value.trim().to_lowercase().as_str())
}

/// The last backups that a node has tried.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The time of the node's first run, in seconds since 1970.
    pub since: u64,
    /// The last attempt for each claim, by the claim's UID.
    pub claims: BTreeMap<String, Attempt>,
    /// The last time at which the node found its repository gone from the store, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository_lost_at: Option<u64>,
}

impl NodeReport {
    /// Reads the value of [`REPORT`].
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }
}

/// A node's last attempt to back up a claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Its start, in seconds since 1970.
    pub tried_at: u64,
    /// The start of the last attempt that has stored a backup.
    pub saved_at: Option<u64>,
    /// Its result.
    pub outcome: Outcome,
    /// The number of attempts in a row with this kind of result.
    pub count: u32,
}

/// The result of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The backup is consistent.
    Saved,
    /// The backup is stored, but this file changed while the volume was read.
    Changed(String),
    /// The attempt has failed for this reason.
    Failed(String),
}

/// A backup of one claim in the off-site store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "volume-backup")]
pub struct VolumeBackup {
    /// The claim, as NAMESPACE/NAME.
    pub claim: String,
    /// The time at which the backup started.
    pub created_at: String,
    /// The size of the files, or of the command's output.
    pub size_bytes: u64,
    /// The kind of its content.
    pub content: Content,
    /// Whether nothing changed while it was read.
    pub is_consistent: bool,
    /// The restic repository, as NODE/ID.
    pub repository: String,
    /// restic's ID of the snapshot.
    pub snapshot: String,
    /// The UID of the first claim that had this data. It tells claims of the same name apart.
    pub origin: String,
    /// The claim's storage class; empty for none.
    pub storage_class: String,
    /// The size that the claim requested, such as 10Gi.
    pub storage: String,
    /// The claim's access modes.
    pub access_modes: Vec<String>,
}

/// The content of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Content {
    /// The volume's files.
    Files,
    /// The output of the pod's backup command.
    Output,
}

/// The restore of one claim.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "volume-restore")]
pub struct VolumeRestore {
    /// The claim that gets the data, as NAMESPACE/NAME.
    pub claim: String,
    /// The volume that gets the data.
    pub placement: Placement,
    /// The node that writes the data; null while the scheduler has yet to choose it.
    pub node: Option<String>,
    /// The backup.
    pub backup: VolumeBackup,
}

/// The volume that a restore fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    /// The claim's own, whose files are replaced.
    InPlace,
    /// A new one, to which the claim is then bound.
    NewVolume,
}

/// The facts about a claim by which its restore is planned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "claim-state")]
pub struct ClaimState {
    /// The claim, as NAMESPACE/NAME.
    pub claim: String,
    /// Its volume; null if the claim is gone or unbound.
    pub volume: Option<BoundVolume>,
    /// The progress of its restore; null if none has begun.
    pub hold: Option<HoldPhase>,
    /// The name of the admission policy, and of its binding, that hold it; null if none does.
    pub policy: Option<String>,
    /// Whether an annotation says that it needs no backup.
    pub is_opted_out: bool,
    /// Whether its pod names a command that reads the output of its backup command.
    pub has_restore_command: bool,
    /// The nodes that have a pod of it, and do not answer.
    pub unreachable_nodes: Vec<String>,
}

/// The volume of a claim.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BoundVolume {
    /// The name of the persistent volume.
    pub name: String,
    /// The UID of the first claim that had its data.
    pub origin: String,
    /// The only node that can mount it; null if there are several.
    pub node: Option<String>,
    /// Its directory on that node; null unless it is `local` or `hostPath`.
    pub directory: Option<String>,
    /// Whether the cluster has no node that could mount it.
    pub is_stranded: bool,
    /// The snapshot that was last restored into it; null if none was.
    pub restored_from: Option<String>,
}

/// The state of a claim for which the API server admits no pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum HoldPhase {
    /// Its data is gone.
    Lost,
    /// A restore has stopped its pods.
    Stopped,
    /// A restore has written the data, and has yet to start the pods.
    Restored,
}

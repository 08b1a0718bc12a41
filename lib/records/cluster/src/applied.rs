//! The records of the document that was applied to a cluster, and of the changes since.

use std::collections::BTreeMap;

use records::ChangeClass;
use serde::{Deserialize, Serialize};

/// The document that cluster-up has applied last. Each control plane and each backup has a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "applied-document")]
pub struct AppliedDocument {
    /// The version of this format: 1.
    pub version: u32,
    /// Rises with each write; of two copies, that with the higher one is newer.
    pub serial: u64,
    /// The text of the platform document. An add-on's value that may be secret is `redacted:` and a digest.
    pub document: String,
    /// The keys of the defaults that the document implies, but that the run left off. Absent in a record of release
    /// 0.3.0, which knew none of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_defaults: Option<Vec<String>>,
    /// The text of its lock file; null if it had none.
    pub lock: Option<String>,
    /// The operator, as USER@HOST.
    pub by: String,
    /// The start of the run, in RFC 3339.
    pub time: String,
    /// The run's `--select`; null for all hosts.
    pub select: Option<String>,
    /// The run's `--part`; null for all parts.
    pub parts: Option<String>,
    /// The last part that has changed something and finished; null if none has.
    pub last_part: Option<String>,
    /// Whether the run has reached its end.
    pub is_finished: bool,
    /// Whether a run of all parts on all hosts has confirmed this or an earlier document.
    pub is_confirmed: bool,
    /// The changes of this and of earlier runs, oldest first; at most the last 1,000.
    pub changes: Vec<AppliedChange>,
}

impl AppliedDocument {
    /// The file on the control planes.
    pub const PATH: &str = "/var/lib/bareplane/applied.json";
    /// The format that this release reads and writes.
    pub const VERSION: u32 = 1;
}

/// The operator's directory at the last apply that succeeded. Each control plane and each backup has a copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedDirectory {
    /// The version of this format: 1.
    pub version: u32,
    /// The content of each file in base64, by its path from the document's directory.
    pub files: BTreeMap<String, String>,
}

impl AppliedDirectory {
    /// The file on the control planes.
    pub const PATH: &str = "/var/lib/bareplane/directory.json";
    /// The format that this release reads and writes.
    pub const VERSION: u32 = 1;
    /// The folder that has the files from outside the document's directory, under their absolute paths.
    pub const OUTSIDE: &str = "outside";
}

/// The change of one key by a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AppliedChange {
    /// The key's path.
    pub key: String,
    /// What the change takes.
    pub class: ChangeClass,
    /// The SHA-256 of the former value's JSON, by which a document that takes the change back is recognised.
    pub before_sha256: String,
    /// The operator, as USER@HOST.
    pub by: String,
    /// The start of the run, in RFC 3339.
    pub time: String,
    /// Whether no run has brought it to all hosts yet.
    pub is_pending: bool,
}

/// The keys of one class that differ from the applied document, or have not reached all hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "change-summary")]
pub struct ChangeSummary {
    /// What these changes take.
    pub class: ChangeClass,
    /// The keys' paths. An item of a list goes by its name, or else by its index.
    pub keys: Vec<String>,
}

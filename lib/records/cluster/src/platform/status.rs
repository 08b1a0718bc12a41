//! The state of one area of the platform, and the entries of its history.

use records::Status;
use serde::{Deserialize, Serialize};

/// The health of one area, such as the balancers or the certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "area")]
pub struct AreaStatus {
    /// The name of the cluster.
    pub cluster: String,
    /// The area: hosts, balancers, etcd, nodes, certificates, hardware, monitoring, logs, kafka or rollouts.
    pub area: String,
    /// The worst result in the area: `unknown` if a part could not be checked, `not_applicable` if the platform
    /// document does not have the area.
    pub status: Status,
    /// The state in one line.
    pub summary: String,
}

/// One change that was applied to a host or server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "history")]
pub struct HistoryEntry {
    /// The time at which the change reached its state, by the host's clock, RFC 3339.
    pub time: String,
    /// The host that has the journal; `localhost` for the machine that ran the command.
    pub host: String,
    /// The command that made the change.
    pub tool: String,
    /// The operator of a flow, as USER@HOST; null for the change of a single command.
    #[serde(default)]
    pub by: Option<String>,
    /// The number of the journal; null if the command does not number them.
    pub journal: Option<u64>,
    /// The state: `done`, `undone`, `rolled-back`, `unconfirmed`, `failed`, or `interrupted`, which a running flow has too.
    pub state: String,
    /// The files, settings, objects or operations.
    pub changes: Vec<String>,
    /// The shell command that reverts the change; null if there is none, or it is not in effect.
    pub undo: Option<String>,
}

/// The result of one check on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "probe")]
pub struct ProbeResult {
    /// The name of the check.
    pub check: String,
    /// Its exit status; null if it had not ended within the time limit.
    pub status: Option<i32>,
    /// What it has found: the records of the command that it runs, or facts about the host.
    pub records: Vec<serde_json::Value>,
    /// The messages of that command.
    pub messages: Vec<String>,
}

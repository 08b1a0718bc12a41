//! The journal of a roll: the hosts that are done, and what was changed for each one that is out of service.
//!
//! Every change is written here before it is made, so that a later run can revert it.

use std::collections::BTreeMap;

use records::host_files::RollJournal;
use serde::{Deserialize, Serialize};

use crate::protocol::{AdminState, ServerName};
use crate::workload::Baseline;

/// The newest journal format that this release reads.
pub(crate) const FORMAT_VERSION: u64 = 1;

/// The journal with the progress of each host, which other commands do not read.
pub(crate) type Journal = RollJournal<Progress>;

/// Returns the hosts that do not serve yet.
pub(crate) fn out_of_service(journal: &Journal) -> Vec<String> {
    journal.active.iter().filter(|(_, progress)| !progress.is_back).map(|(name, _)| name.clone()).collect()
}

/// Whether the journal's operation is `name`, or a phase of it such as `NAME/workers` or `NAME-workers`.
pub(crate) fn belongs_to(journal: &Journal, name: &str) -> bool {
    journal.name.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '-']))
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Stage {
    /// The host is being taken out of service. The step has not started.
    #[default]
    Preparing,
    /// The step may have started.
    Running,
    /// The step has succeeded, and the reboot may have started.
    Rebooting,
    /// The host only has to become ready and be put back.
    Returning,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(crate) stage: Stage,
    /// The host's node; `None` if it is not registered.
    pub(crate) node: Option<NodeRef>,
    /// The workloads that had a ready replica on the node before its batch started.
    pub(crate) workloads: Vec<Baseline>,
    /// Whether the host serves again, and the turn only waits for workloads or the site's check.
    pub(crate) is_back: bool,
    /// Whether this roll cordoned the node.
    pub(crate) is_cordoned: bool,
    /// The servers that this roll drained, by balancer.
    pub(crate) drained: BTreeMap<String, Vec<ServerName>>,
    /// The API server process that had clients when the host was drained in haproxy.
    pub(crate) api_server_pid: Option<u32>,
    /// Set if this roll stopped the host's keepalived.
    pub(crate) keepalived: Option<StoppedKeepalived>,
    /// The states that an administrator had set in the host's own haproxy, which forgets them when it restarts.
    pub(crate) foreign_states: Vec<(ServerName, AdminState)>,
    /// The servers that are drained in the host's own haproxy until it may take the address back.
    pub(crate) withheld: Vec<ServerName>,
    /// The boot ID before the reboot.
    pub(crate) boot_id: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeRef {
    pub(crate) name: String,
    pub(crate) uid: String,
    /// Whether the node was Ready before the roll touched it.
    pub(crate) was_ready: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoppedKeepalived {
    /// Whether its unit was disabled too, so that it does not take the address back when the host boots.
    pub(crate) is_disabled: bool,
}

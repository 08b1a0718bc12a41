//! The record of `ha-drill hosts`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// One host's turn in a drill: planned, refused or measured.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "drill-host")]
pub struct DrillHost {
    /// The host's name in the platform document.
    pub host: String,
    /// The fault: `cut`, or the command that starts it.
    pub fault: String,
    /// The duration of the fault, in milliseconds.
    pub duration_ms: u64,
    /// The counts of each URL and of the API; empty if the turn has not run.
    pub clients: Vec<HostDrillClient>,
    /// The milliseconds until no Service sent traffic to the host; null if none did before, or one still did at the end.
    pub endpoints_removed_ms: Option<f64>,
    /// The milliseconds until its Deployments' pods had replacements on other nodes; null if it had none, or the fault
    /// ended first.
    pub rescheduled_ms: Option<f64>,
    /// The milliseconds from the end of the fault until all nodes and pods were ready; null if that was not reached.
    pub recovered_ms: Option<f64>,
    /// The other nodes that were not ready at some time during the fault.
    pub other_dead_nodes: BTreeSet<String>,
    /// The pods that were evicted afterwards, since all replicas of their workloads were on one node.
    pub evicted: Vec<String>,
    /// The host's single points of failure that do not prevent its turn.
    pub notes: Vec<String>,
    /// One of `refused`, `objective`, `not-injected`, `not-healed` and `interrupted`; null if none applies.
    pub error: Option<String>,
    /// The cause of the error; null without one.
    pub why: Option<String>,
}

/// The requests of one client during a host's turn.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HostDrillClient {
    /// An application's URL, or `api`.
    pub client: String,
    /// The number of its requests.
    pub requests: u64,
    /// The number of those requests that failed.
    pub failed: u64,
    /// The number of those failed requests that started after the end of the fault.
    pub failed_on_return: u64,
    /// The number of failed requests by error code.
    pub errors: BTreeMap<String, u64>,
}

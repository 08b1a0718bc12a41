//! Records of an operation that goes through the hosts one after the other.

use serde::{Deserialize, Serialize};

/// A host that a roll would work on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "roll-host")]
pub struct RollHost {
    /// The host's name in the platform document.
    pub host: String,
    /// The position in the order, from 1. Hosts of the same batch are out of service at the same time.
    pub batch: usize,
    /// The steps that take the host out of service and work on it.
    pub steps: Vec<String>,
}

/// The last roll of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "roll")]
pub struct RollStatus {
    /// The cluster's name.
    pub cluster: String,
    /// The roll's name; null if there is none.
    pub name: Option<String>,
    /// Whether the roll is running, was interrupted, or is over.
    pub state: RollState,
    /// The time of its first change, in RFC 3339; null if there is none.
    pub started_at: Option<String>,
    /// The user, machine and process that hold the lock; null if it is free.
    pub holder: Option<String>,
    /// The hosts that are done.
    pub done: Vec<String>,
    /// The hosts that the roll has taken out of service and not yet put back.
    pub out_of_service: Vec<String>,
    /// The `error` of the step at which an unfinished roll stopped, such as `stalled`; absent if it was
    /// interrupted, or has not stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The state of a roll.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RollState {
    /// The hosts know of no such roll.
    None,
    /// A process holds the lock and works on it.
    Running,
    /// It was interrupted or has failed, and continues when it is run again.
    Unfinished,
    /// It has ended, or was aborted.
    Finished,
}

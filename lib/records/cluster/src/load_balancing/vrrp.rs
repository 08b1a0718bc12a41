//! Records of virtual addresses, their holders and their VRRP state.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The status of a virtual address, as seen from one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "vip")]
pub struct Vip {
    /// The virtual IP address that this record describes.
    pub vip: IpAddr,
    /// Whether the address is held by one host, none or several, or is stale.
    pub verdict: VipVerdict,
    /// Whether this host has the address.
    pub local: bool,
    /// The local interface that has the address, else the interface that was probed; null if there is none.
    pub interface: Option<String>,
    /// The hosts that respond for the address, including this one; empty if none does.
    pub holders: Vec<VipHolder>,
    /// The state that the running keepalived reports; null if it does not run here, does not manage this
    /// address, or does not respond.
    pub state: Option<VrrpState>,
    /// Whether `state` is consistent with this host's addresses; null if there is nothing to compare.
    pub agrees: Option<bool>,
    /// The keepalived instance that manages this address; null if there is none or it is unknown.
    pub instance: Option<String>,
    /// The instance's effective priority; null when `state` is.
    pub priority: Option<u8>,
    /// Time at which the instance entered its state, RFC 3339; null when `state` is.
    pub since: Option<String>,
    /// Number of state transitions in the last hour; null if they are not recorded.
    pub transitions_1h: Option<u32>,
    /// The check's track file; null if none is watched.
    pub check_file: Option<CheckFile>,
}

/// The overall status of a virtual address, based on its holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum VipVerdict {
    /// Exactly one host holds the address.
    One,
    /// No host holds the address.
    None,
    /// More than one host holds the address.
    Duplicate,
    /// Only this host holds the address, but no running keepalived has assigned it.
    Stale,
}

/// A host that responds for a virtual address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VipHolder {
    /// The host's MAC address.
    pub mac: String,
    /// The host's name; null if it is not a known peer.
    pub node: Option<String>,
}

/// A keepalived track file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckFile {
    /// The number in the file, 0 for healthy; null if the file is missing or has no number.
    pub value: Option<i64>,
    /// Time since the file was last written, in milliseconds; null if it is missing.
    pub age_ms: Option<u64>,
}

/// The state of a VRRP instance, sync group or LVS server, or another notification that keepalived sends
/// instead of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum VrrpState {
    /// The VRRP instance is starting and has no role yet.
    Init,
    /// The VRRP instance is a backup, ready to take over the virtual addresses.
    Backup,
    /// The VRRP instance is the master and holds the virtual addresses.
    Master,
    /// An interface or check has failed.
    Fault,
    /// keepalived is stopping.
    Stop,
    /// The VRRP instance was removed from keepalived's configuration.
    Deleted,
    /// Still master; an advertisement from a master of lower priority was received.
    MasterRxLowerPri,
    /// Still master; its priority changed.
    MasterPriority,
    /// Still backup; its priority changed.
    BackupPriority,
    /// An LVS server is up.
    Up,
    /// An LVS server is down.
    Down,
}

/// The kind of object that an event concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum VrrpScope {
    /// A VRRP instance.
    Instance,
    /// A sync group of instances.
    Group,
    /// A virtual server of LVS.
    VirtualServer,
    /// A real server of LVS.
    RealServer,
}

/// A notification from keepalived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "vrrp-event")]
pub struct VrrpEvent {
    /// Time at which the notification was read, RFC 3339.
    pub time: String,
    /// The kind of object that the event concerns.
    pub scope: VrrpScope,
    /// The name of the VRRP instance, sync group or LVS server that the event concerns.
    pub name: String,
    /// The object's previous state; null if unknown.
    pub from: Option<VrrpState>,
    /// The new state that keepalived reported.
    pub to: VrrpState,
    /// An instance's priority; null for groups and for servers of LVS.
    pub priority: Option<u8>,
    /// Whether the object is flapping: it has changed state too often recently.
    pub flap: bool,
}

/// The last known state of every instance and group: the state file of `ha-notify`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "vrrp-states")]
pub struct VrrpStates {
    /// One entry for each instance, group or server, in order of first appearance.
    pub entries: Vec<VrrpEntry>,
}

/// The last known state of one instance, group or server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VrrpEntry {
    /// Whether the entry is for a VRRP instance, a sync group or an LVS server.
    pub scope: VrrpScope,
    /// The name of the VRRP instance, sync group or LVS server.
    pub name: String,
    /// The last state that keepalived reported for the instance, group or server.
    pub state: VrrpState,
    /// An instance's priority; null for groups and for servers of LVS.
    pub priority: Option<u8>,
    /// Time at which the object entered this state, RFC 3339.
    pub since: String,
    /// Times of the state transitions in the last hour, RFC 3339, oldest first.
    pub transitions: Vec<String>,
}

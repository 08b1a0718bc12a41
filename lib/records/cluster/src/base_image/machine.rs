//! The records of physical machines, and of their images.

use serde::{Deserialize, Serialize};

/// A machine, as its BMC or its live system reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "machine")]
pub struct Machine {
    /// The host's name in the platform document.
    pub host: String,
    /// The UUID of its firmware; empty if it reports none.
    pub uuid: String,
    /// Its manufacturer, model and serial number, as far as they are known.
    pub description: String,
    /// Its disks; empty if the BMC does not list them.
    pub disks: Vec<MachineDisk>,
    /// Its network interfaces; empty if the BMC does not list them.
    pub interfaces: Vec<MachineInterface>,
}

/// A disk of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MachineDisk {
    /// Its device in this boot, or the BMC's name for it.
    pub name: String,
    /// Its model; null if unknown.
    pub model: Option<String>,
    /// Its serial number; null if unknown.
    pub serial: Option<String>,
    /// Its World Wide Name; null if unknown.
    pub wwn: Option<String>,
    /// Its size in bytes; null if unknown.
    pub size_bytes: Option<u64>,
    /// The signatures on it, such as `gpt`, or `data` for other bytes than zeros; empty for a blank disk, null if it was not read.
    pub content: Option<Vec<String>>,
}

/// A network interface of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MachineInterface {
    /// Its name.
    pub name: String,
    /// Its permanent MAC address.
    pub mac: String,
    /// Whether it has a link; null if unknown.
    pub is_up: Option<bool>,
}

/// The bootable image of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "host-image")]
pub struct HostImage {
    /// The host's name in the platform document.
    pub host: String,
    /// The path of the ISO file.
    pub path: String,
    /// Its URL; null without `host_image.url`.
    pub url: Option<String>,
    /// The SHA-256 of the system in it, in hex.
    pub system_sha256: String,
    /// The SHA-256 of the host's name and network settings in it, in hex.
    pub settings_sha256: String,
}

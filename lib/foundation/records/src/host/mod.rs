//! The inventory record of a host, for commands that operate on each host of a platform.
//!
//! The serialized form of [`HostEntry`] is a public format, and its doc comments are the descriptions in the
//! JSON Schemas.

mod change_class;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::{Deserialize, Serialize};

pub use change_class::ChangeClass;

/// One host of the platform document, with every default filled in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "host")]
pub struct HostEntry {
    /// The name of the host's cluster.
    pub cluster: String,
    /// The host's name in the platform document.
    pub name: String,
    /// The host's roles: lb, control-plane, etcd, worker.
    pub roles: Vec<String>,
    /// The host's IPv4 address; null if it has none.
    pub ip: Option<Ipv4Addr>,
    /// The host's IPv6 address; null if it has none.
    pub ip6: Option<Ipv6Addr>,
    /// The network interface with the host's addresses; null if unknown.
    pub interface: Option<String>,
    /// A balancer's VRRP priority; null on other hosts.
    pub priority: Option<u8>,
    /// The host's management controller (BMC); null if it has none.
    pub bmc: Option<BmcEntry>,
    /// Arbitrary labels for selecting the host.
    pub labels: BTreeMap<String, String>,
    /// The host's operating system; null if unknown.
    pub os: Option<String>,
    /// The host's Kubernetes version.
    pub kubernetes: String,
    /// SSH login settings.
    pub ssh: SshEntry,
}

/// A baseboard management controller (BMC).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BmcEntry {
    /// The controller's IP address.
    pub address: IpAddr,
    /// The controller's protocol: redfish or ipmi.
    pub kind: String,
    /// The user name for this controller; absent for the one of the command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The location of this controller's password, `env:NAME` or `file:PATH`; absent for the one of the command
    /// line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The SHA-256 fingerprint of the controller's certificate; absent if it is not pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// The path of the controller's certificate, or of its CA's; absent for the CAs of the command line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
    /// Whether RSA key exchange and CBC are offered to this controller.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub legacy_ciphers: bool,
}

/// SSH login settings of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SshEntry {
    /// The login name; null for the user who runs the command.
    pub user: Option<String>,
    /// The TCP port of the host's SSH server.
    pub port: u16,
    /// Path of the private key; null for ssh's default.
    pub key: Option<String>,
    /// The name to log in by; absent to log in by address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The path of the ssh configuration; absent for the user's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// Whether to become root with sudo; absent for no.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sudo: bool,
    /// The location of the password for sudo, `env:NAME` or `file:PATH`; absent if it needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sudo_password: Option<String>,
}

/// Returns the name under which a cluster as a whole is listed among hosts. No machine's name has a space.
pub fn cluster_host_name(cluster: &str) -> String {
    format!("cluster {cluster}")
}

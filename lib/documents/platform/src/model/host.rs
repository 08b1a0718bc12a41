//! The sections `hosts` and `defaults`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::Serialize;
use values::cidr::Family;

use crate::changes::classes;
use crate::operation::Selinux;
use crate::settings::is_default;

/// Settings for every host that does not override them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Defaults {
    /// SSH login settings.
    #[serde(default)]
    pub ssh: Ssh,
    /// The operating system, such as debian-12; null if unknown.
    pub os: Option<String>,
    /// The treatment of hosts that enforce `SELinux`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub selinux: Selinux,
    /// The directory of Bareplane's commands on the hosts; absent if they are copied there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<String>,
}

classes!(Defaults { AtOnce: ssh, os, selinux, commands; });

/// SSH login settings of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Ssh {
    /// The login name; null for the user who runs the command.
    pub user: Option<String>,
    /// The SSH port.
    #[serde(default = "crate::defaults::ssh_port")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub port: u16,
    /// Path of the private key; null for ssh's default.
    pub key: Option<String>,
    /// The name by which ssh knows this host, if it is not the host's own. Not allowed in the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Whether to log in by the host's name, so that the user's ssh configuration applies, instead of by address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by_name: Option<bool>,
    /// The path of an ssh configuration to use instead of the user's. It implies `by_name`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// Whether to become root with sudo.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sudo: Option<bool>,
    /// The location of the password for sudo, `env:NAME` or `file:PATH`. It implies `sudo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sudo_password: Option<String>,
}

classes!(Ssh { AtOnce: user, port, key, host, by_name, config, sudo, sudo_password; });

/// A physical or virtual machine of the platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// The host's name: a lower-case RFC 1123 label.
    pub name: String,
    /// The host's roles.
    #[cfg_attr(feature = "schema", schemars(length(min = 1)))]
    pub roles: Vec<Role>,
    /// The host's IPv4 address; null if it has none.
    pub ip: Option<Ipv4Addr>,
    /// The host's IPv6 address; null if it has none.
    pub ip6: Option<Ipv6Addr>,
    /// The network interface with the host's addresses; null if unknown, and never null on a balancer.
    pub interface: Option<String>,
    /// A balancer's VRRP priority; null on other hosts.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 254)))]
    pub priority: Option<u8>,
    /// The host's management controller (BMC); null if it has none.
    pub bmc: Option<Bmc>,
    /// The UUID of the machine's firmware; absent if it is not pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uuid: Option<String>,
    /// The disks and links for an installation; absent if the host gets its system elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install: Option<crate::install::Install>,
    /// Arbitrary labels for selecting the host.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The host's operating system; null if unknown.
    pub os: Option<String>,
    /// The host's Kubernetes version during an upgrade; null for the cluster's version.
    pub kubernetes: Option<String>,
    /// Whether kubeadm runs an etcd member on this host although the document gives the role only to others.
    #[serde(skip)]
    pub is_implicit_etcd_member: bool,
    /// SSH login settings. Omitted fields come from the defaults.
    #[serde(default)]
    pub ssh: Ssh,
}

classes!(Host {
    AtOnce: name, priority, bmc, uuid, install, os, ssh;
    Rolling: labels, kubernetes;
    Downtime: interface;
    Impossible: roles, ip, ip6;
} derived is_implicit_etcd_member);

/// A function that a host has in the platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Balances the API's traffic, and may hold the virtual addresses.
    Lb,
    /// Runs an API server.
    ControlPlane,
    /// Runs an etcd member.
    Etcd,
    /// Runs pods.
    Worker,
    /// Runs the Zabbix server.
    Monitor,
}

/// A baseboard management controller (BMC).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Bmc {
    /// The controller's IP address.
    pub address: IpAddr,
    /// The controller's protocol.
    #[serde(default)]
    pub kind: BmcKind,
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

classes!(Bmc { AtOnce: address, kind, user, password, fingerprint, ca_file, legacy_ciphers; });

/// The protocol of a management controller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum BmcKind {
    /// Redfish over HTTPS.
    #[default]
    Redfish,
    /// IPMI over LAN.
    Ipmi,
}

impl Host {
    /// Returns whether the host has a role.
    pub fn has_role(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// Returns the host's addresses, IPv4 first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.ip.map(IpAddr::V4).into_iter().chain(self.ip6.map(IpAddr::V6))
    }

    /// Returns the host's address of an address family.
    pub fn address(&self, family: Family) -> Option<IpAddr> {
        self.addresses().find(|address| Family::from_address(*address) == family)
    }
}

impl Role {
    /// Returns the role's name in the document.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lb => "lb",
            Self::ControlPlane => "control-plane",
            Self::Etcd => "etcd",
            Self::Worker => "worker",
            Self::Monitor => "monitor",
        }
    }

    /// All roles.
    pub const ALL: [Self; 5] = [Self::Lb, Self::ControlPlane, Self::Etcd, Self::Worker, Self::Monitor];
}

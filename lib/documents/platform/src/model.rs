//! The data model of the platform document, with defaults filled in.

mod cluster;
mod endpoints;
mod host;
mod network;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use serde::Serialize;
use values::cidr::Family;

pub use self::cluster::{Cluster, Cni, Encap, Failover, Runtime, Swap};
pub use self::endpoints::{Endpoints, Zabbix};
pub use self::host::{Bmc, BmcKind, Defaults, Host, Role, Ssh};
pub use self::network::{Check, CheckMode, Listener, LoadBalancing, Network};
use crate::changes::classes;
use crate::operation::{Maintenance, Packages};
use crate::safe_defaults::serialize_or_off;
use crate::services::{Addon, ImageUpdates, Logging, Logins, Monitoring};
use crate::settings::is_default;

/// A Kubernetes cluster and its infrastructure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Platform {
    /// The version of this format: 1.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 1)))]
    pub version: u32,
    /// The Kubernetes cluster.
    pub cluster: Cluster,
    /// The cluster's networks.
    pub network: Network,
    /// Failover settings of the load balancers; null without balancers.
    pub load_balancing: Option<LoadBalancing>,
    /// Settings for every host that does not override them.
    #[serde(default)]
    pub defaults: Defaults,
    /// The hosts, in document order.
    pub hosts: Vec<Host>,
    /// The sources of the nodes' packages.
    #[serde(default, skip_serializing_if = "is_default")]
    pub packages: Packages,
    /// Settings of every roll.
    #[serde(default, skip_serializing_if = "is_default")]
    pub maintenance: Maintenance,
    /// The hosts' firewall; `off` to only open ports in one that they have.
    #[serde(serialize_with = "serialize_or_off")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<crate::schema::OrOff<crate::Firewall>>"))]
    pub firewall: Option<crate::Firewall>,
    /// Hardening of the hosts' operating system; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hardening: Option<crate::Hardening>,
    /// The operating system for the hosts with `install`; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_image: Option<crate::install::HostImage>,
    /// The certificate of what the platform publishes; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<crate::Tls>,
    /// External services that the platform uses.
    #[serde(default)]
    pub endpoints: Endpoints,
    /// The logins to these services, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logins: Logins,
    /// Monitoring with Zabbix; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Shipping of logs to Elasticsearch; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logging: Option<Logging>,
    /// Manifests and charts, in the order of their installation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addons: Vec<Addon>,
    /// Updates of image tags from inside the cluster; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_updates: Option<ImageUpdates>,
    /// The names of the dangers that do not stop a run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<String>,
}

classes!(Platform {
    AtOnce: version, defaults, hosts, packages, maintenance, firewall, hardening, host_image, endpoints, logins,
        monitoring, logging, addons, image_updates, load_balancing, accept;
    Rolling: cluster, network, tls;
});

impl Platform {
    /// Whether the document accepts the danger of this name.
    pub fn accepts(&self, danger: &str) -> bool {
        self.accept.iter().any(|name| name == danger)
    }

    /// Returns the hosts that have a role, in document order.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Host> {
        self.hosts.iter().filter(move |host| host.has_role(role))
    }

    /// Returns the load balancers.
    pub fn balancers(&self) -> impl Iterator<Item = &Host> {
        self.with_role(Role::Lb)
    }

    /// Returns whether the platform has balancers of its own, which hold the virtual addresses.
    pub fn has_balancers(&self) -> bool {
        self.balancers().next().is_some()
    }

    /// Returns the hosts that run an API server.
    pub fn control_planes(&self) -> impl Iterator<Item = &Host> {
        self.with_role(Role::ControlPlane)
    }

    /// Returns whether a Kubernetes node name refers to `host`. The name may include the hosts' domain, as
    /// when kubeadm registers a fully qualified hostname. If the document has no domain, any domain matches.
    pub fn matches_node_name(&self, host: &Host, node: &str) -> bool {
        let Some(suffix) = node.strip_prefix(host.name.as_str()) else { return false };
        if suffix.is_empty() {
            return true;
        }

        let Some(domain) = suffix.strip_prefix('.') else { return false };
        self.network.domain.as_deref().is_none_or(|expected| expected == domain)
    }

    /// Looks up a host by name.
    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name == name)
    }

    /// Returns a host's Kubernetes version as (major, minor).
    pub fn kubernetes_version(&self, host: &Host) -> (u32, u32) {
        let version = host.kubernetes.as_ref().unwrap_or(&self.cluster.kubernetes);
        let mut parts = version.trim_start_matches('v').split('.').map(|part| part.parse().unwrap_or(0));
        (parts.next().unwrap_or(0), parts.next().unwrap_or(0))
    }

    /// Returns the port of the API on the balancers and the virtual addresses.
    pub fn balanced_port(&self) -> u16 {
        let site_port =
            if self.has_balancers() { None } else { self.split_api_endpoint().and_then(|(_, port)| port) };
        site_port.or(self.load_balancing.as_ref().and_then(|lb| lb.port)).unwrap_or(self.network.api_port)
    }

    /// Returns the name or address, without brackets, and the port of `network.api_endpoint`.
    pub fn api_endpoint(&self) -> Option<(&str, u16)> {
        self.split_api_endpoint().map(|(host, port)| (host, port.unwrap_or_else(|| self.balanced_port())))
    }

    fn split_api_endpoint(&self) -> Option<(&str, Option<u16>)> {
        let endpoint = self.network.api_endpoint.as_deref()?;
        // Only an IPv6 address without brackets cannot be split.
        Some(values::Address::split(endpoint).unwrap_or((endpoint, None)))
    }

    /// Returns the virtual address of an address family.
    pub fn vip(&self, family: Family) -> Option<IpAddr> {
        self.network.vips.iter().copied().find(|vip| Family::from_address(*vip) == family)
    }

    /// Returns the virtual addresses, and then the extra ones.
    pub fn all_vips(&self) -> impl Iterator<Item = IpAddr> {
        self.network.vips.iter().chain(&self.network.extra_vips).copied()
    }

    /// Returns the virtual address by which the nodes reach the API, unless the site has its own balancer.
    pub fn api_vip(&self) -> Option<IpAddr> {
        self.vip(if self.network.service_cidr.is_some() { Family::V4 } else { Family::V6 })
    }

    /// Returns the ports that Services can have as node ports.
    pub fn node_port_range(&self) -> RangeInclusive<u16> {
        let flag = self.cluster.api_server.flags.get("service-node-port-range");
        flag.and_then(|range| parse_port_range(range)).unwrap_or(30000..=32767)
    }
}

/// Parses a range of ports as the API server does: `FIRST-LAST`, `FIRST+OFFSET` or one port.
pub(crate) fn parse_port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let port = |number: &str| number.parse::<u16>().ok();
    let text = text.trim();
    let (first, last) = match (text.split_once('-'), text.split_once('+')) {
        (Some((first, last)), None) => (port(first)?, port(last)?),
        (None, Some((first, offset))) => (port(first)?, port(first)?.checked_add(port(offset)?)?),
        _ => (port(text)?, port(text)?),
    };
    (first <= last).then_some(first..=last)
}

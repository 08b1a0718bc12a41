//! The sections `network` and `load_balancing`.

use std::net::IpAddr;

use serde::Serialize;
use values::cidr::Cidr;

use crate::changes::classes;
use crate::operation::Proxy;

/// The networks of the platform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// The networks that contain the hosts' addresses.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>", length(min = 1)))]
    pub node_cidrs: Vec<Cidr>,
    /// The networks that contain the addresses of the management controllers (BMCs).
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub bmc_cidrs: Vec<Cidr>,
    /// The pods' IPv4 network; null in an IPv6 cluster.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub pod_cidr: Option<Cidr>,
    /// The pods' IPv6 network; null in an IPv4 cluster.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub pod_cidr6: Option<Cidr>,
    /// The services' IPv4 network; null in an IPv6 cluster.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub service_cidr: Option<Cidr>,
    /// The services' IPv6 network; null in an IPv4 cluster.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub service_cidr6: Option<Cidr>,
    /// Prefix length of the IPv4 pod network that the controller manager assigns to a node.
    #[serde(default = "crate::defaults::node_mask")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 32)))]
    pub node_mask: u8,
    /// Prefix length of the IPv6 pod network that the controller manager assigns to a node.
    #[serde(default = "crate::defaults::node_mask6")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 128)))]
    pub node_mask6: u8,
    /// The virtual addresses of the API: one IPv4, one IPv6, or both. Without balancers, the site holds them.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(length(max = 2)))]
    pub vips: Vec<IpAddr>,
    /// Further virtual addresses, which serve beside those of `vips` while the cluster moves to or from them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra_vips: Vec<IpAddr>,
    /// The site's own balancer for the API, as HOST or HOST:PORT; absent for the virtual address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_endpoint: Option<String>,
    /// The port of the API servers.
    #[serde(default = "crate::defaults::api_port")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub api_port: u16,
    /// The MTU of the nodes' network, in bytes.
    #[serde(default = "crate::defaults::mtu")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1280, max = 65535)))]
    pub mtu: u32,
    /// The hosts' DNS domain; null if they have none.
    pub domain: Option<String>,
    /// The DNS name of the API's virtual addresses; null if there is none.
    pub api_name: Option<String>,
    /// The DNS domain of the cluster's services.
    #[serde(default = "crate::defaults::dns_domain")]
    pub dns_domain: String,
    /// The site's name servers, for the pods; absent for those of the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns: Option<crate::Dns>,
    /// The HTTP proxy for packages, images and downloads; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Proxy>,
}

classes!(Network {
    AtOnce: node_cidrs, bmc_cidrs;
    Rolling: vips, extra_vips, domain, api_name, dns, proxy;
    Downtime: mtu;
    Impossible: pod_cidr, pod_cidr6, service_cidr, service_cidr6, node_mask, node_mask6, api_endpoint,
        api_port, dns_domain;
});

/// Failover settings of the load balancers, which share the virtual addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LoadBalancing {
    /// The VRRP virtual router ID. It must be unique on the network segment.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 255)))]
    pub vrid: u8,
    /// Interval between VRRP advertisements, in milliseconds: a multiple of 10.
    #[serde(default = "crate::defaults::advert_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = 10, max = 40950)))]
    pub advert_ms: u32,
    /// Whether a balancer of higher priority takes the address back when it returns.
    #[serde(default)]
    pub preempt: bool,
    /// The haproxy health check that keepalived tracks.
    #[serde(default)]
    pub check: Check,
    /// The balancers' network interface; null if each host names its own.
    pub interface: Option<String>,
    /// The port of the API on the balancers; null means `network.api_port`.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub port: Option<u16>,
    /// The port of haproxy's health endpoint on 127.0.0.1.
    #[serde(default = "crate::defaults::health_port")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub health_port: u16,
    /// haproxy's admin socket.
    #[serde(default = "crate::defaults::stats_socket")]
    pub stats_socket: String,
    /// Path of the API servers' CA certificate on the balancers.
    #[serde(default = "crate::defaults::ca_file")]
    pub ca_file: String,
    /// Further ports that the balancers forward to the workers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<Listener>,
}

classes!(LoadBalancing {
    AtOnce: vrid, advert_ms, preempt, check, health_port, stats_socket, ca_file, listeners;
    Downtime: interface;
    Impossible: port;
});

/// A TCP port of the balancers that is forwarded to a node port of the workers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Listener {
    /// The listener's name: an RFC 1123 label.
    pub name: String,
    /// The port on the balancers.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub port: u16,
    /// The Service's node port on the workers.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub node_port: u16,
    /// Whether the balancers pass on the client's address with the PROXY protocol.
    #[serde(default)]
    pub proxy_protocol: bool,
    /// The Service's health check node port; null to check `node_port` itself.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub health_check_node_port: Option<u16>,
    /// The networks from which clients may connect; absent for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>", length(min = 1)))]
    pub allow: Vec<Cidr>,
}

classes!(Listener {
    AtOnce: name, health_check_node_port, allow;
    Downtime: port, node_port, proxy_protocol;
});

/// The haproxy health check that keepalived tracks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// The way in which keepalived gets the check's result.
    #[serde(default)]
    pub mode: CheckMode,
    /// Interval between checks, in milliseconds; a multiple of 1000 in script mode.
    #[serde(default = "crate::defaults::interval_ms")]
    #[cfg_attr(feature = "schema", schemars(range(min = 10, max = 60000)))]
    pub interval_ms: u32,
    /// Number of consecutive successes after which haproxy counts as healthy.
    #[serde(default = "crate::defaults::rise")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub rise: u32,
    /// Number of consecutive failures after which haproxy counts as unhealthy.
    #[serde(default = "crate::defaults::fall")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100)))]
    pub fall: u32,
}

classes!(Check { AtOnce: mode, interval_ms, rise, fall; });

/// The way in which keepalived gets the result of the health check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CheckMode {
    /// `ha-vipcheck --watch` writes a file that keepalived tracks.
    #[default]
    TrackFile,
    /// keepalived runs `ha-vipcheck` itself.
    Script,
}

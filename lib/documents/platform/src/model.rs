//! The data model of the platform document, with defaults filled in.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use serde::Serialize;
use values::cidr::{Cidr, Family};

use crate::changes::classes;
use crate::node_groups::NodeGroup;
use crate::operation::{Kubeadm, Maintenance, OtherCni, Packages, Proxy, Selinux};
use crate::safe_defaults::serialize_or_off;
use crate::services::{Addon, ImageUpdates, Logging, Logins, Monitoring};
use crate::settings::{
    ApiServer, Audit, Backup, CertificateRenewal, Component, Encryption, Oidc, is_default,
};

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

/// The Kubernetes cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's name: an RFC 1123 label.
    pub name: String,
    /// The Kubernetes version, such as "1.36.3".
    pub kubernetes: String,
    /// The container runtime; null if unspecified.
    pub runtime: Option<Runtime>,
    /// Calico as the network plugin; null for another or none.
    pub cni: Option<Cni>,
    /// A network plugin other than Calico.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_cni: Option<OtherCni>,
    /// Whether kube-proxy runs.
    #[serde(default = "crate::defaults::kube_proxy", skip_serializing_if = "Clone::clone")]
    pub kube_proxy: bool,
    /// How fast the cluster and its add-ons react to a dead node.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failover: Failover,
    /// The swap policy of the nodes.
    #[serde(default)]
    pub swap: Swap,
    /// Maximum number of pods on a node (the kubelet's maxPods).
    #[serde(default = "crate::defaults::max_pods")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 65535)))]
    pub max_pods: u32,
    /// The limit on the open files of each process in a container; absent for that of containerd's package.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1024, max = 1_048_576)))]
    pub max_open_files: Option<u32>,
    /// The registry and path of all images of the cluster; absent for their upstream registries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_repository: Option<String>,
    /// The URLs of mirrors, in the order of their use, by registry; `*` stands for all other registries.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub registry_mirrors: BTreeMap<String, Vec<String>>,
    /// The nodes' pull logins and CAs, by registry or mirror.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub registries: Logins,
    /// Further input for kubeadm.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kubeadm: Kubeadm,
    /// The checks of cluster-verify that are skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skip_checks: Vec<String>,
    /// Settings of the API servers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub api_server: ApiServer,
    /// Settings of the controller managers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub controller_manager: Component,
    /// Settings of the schedulers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub scheduler: Component,
    /// Settings of the etcd members on the control planes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub etcd: Component,
    /// Settings of the kubelets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub kubelet: Component,
    /// Labels, taints and kubelet settings for some of the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_groups: Vec<NodeGroup>,
    /// Audit logging, or `off`.
    #[serde(serialize_with = "serialize_or_off")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<crate::schema::OrOff<Audit>>"))]
    pub audit: Option<Audit>,
    /// Authentication by an OIDC provider; absent if it is off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<Oidc>,
    /// Encryption of Secrets in etcd, or `off`.
    #[serde(serialize_with = "serialize_or_off")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<crate::schema::OrOff<Encryption>>"))]
    pub encryption: Option<Encryption>,
    /// The Pod Security Standard of namespaces that have no label of their own; `off` to admit any pod.
    #[serde(serialize_with = "serialize_or_off")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<crate::schema::OrOff<crate::PodSecurity>>"))]
    pub pod_security: Option<crate::PodSecurity>,
    /// The kubelets' serving certificates; `off` for self-signed ones.
    #[serde(serialize_with = "serialize_or_off")]
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Option<crate::schema::OrOff<crate::KubeletCertificates>>")
    )]
    pub kubelet_certificates: Option<crate::KubeletCertificates>,
    /// Scheduled backups.
    #[serde(default)]
    pub backup: Backup,
    /// The renewal of the nodes' certificates by a timer; `off` to leave it to cluster-renew.
    #[serde(serialize_with = "serialize_or_off")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<crate::schema::OrOff<CertificateRenewal>>"))]
    pub certificate_renewal: Option<CertificateRenewal>,
}

classes!(Cluster {
    Impossible: name;
    Downtime: cni, other_cni, kube_proxy;
    Rolling: kubernetes, runtime, failover, swap, max_pods, max_open_files, image_repository,
        registry_mirrors, registries, kubeadm, api_server, controller_manager, scheduler, etcd, kubelet,
        node_groups, audit, oidc, encryption, pod_security, kubelet_certificates;
    AtOnce: skip_checks, backup, certificate_renewal;
});

/// The container runtime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Runtime {
    /// containerd's version, such as "2.3".
    pub containerd: String,
    /// The image of the pause container; null for kubeadm's default.
    pub pause: Option<String>,
}

classes!(Runtime { Rolling: containerd, pause; });

/// The network plugin: Calico.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Cni {
    /// Calico's version, such as "v3.31.7".
    pub calico: String,
    /// The path or https URL of Calico's manifest; absent for upstream's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manifest: Option<String>,
    /// The encapsulation of pod traffic between nodes.
    #[serde(default)]
    pub encap: Encap,
    /// Prefix length of the address blocks that nodes get from the IPv4 pool.
    #[serde(default = "crate::defaults::block_size")]
    #[cfg_attr(feature = "schema", schemars(range(min = 20, max = 32)))]
    pub block_size: u8,
    /// Prefix length of the address blocks that nodes get from the IPv6 pool.
    #[serde(default = "crate::defaults::block_size6")]
    #[cfg_attr(feature = "schema", schemars(range(min = 116, max = 128)))]
    pub block_size6: u8,
    /// Calico's method for detecting a node's address: first-found, kubernetes-internal-ip, can-reach=,
    /// interface=, skip-interface= or cidr=.
    #[serde(default = "crate::defaults::autodetect")]
    pub autodetect: String,
    /// Whether traffic between nodes is encrypted (wireguard).
    #[serde(default)]
    pub wireguard: bool,
}

classes!(Cni {
    Rolling: calico, manifest;
    Downtime: encap, autodetect, wireguard;
    Impossible: block_size, block_size6;
});

/// The encapsulation of pod traffic between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Encap {
    /// No encapsulation: the network routes pod addresses.
    None,
    /// IP in IP, always.
    #[default]
    Ipip,
    /// IP in IP between subnets only.
    IpipCrossSubnet,
    /// VXLAN, always.
    Vxlan,
    /// VXLAN between subnets only.
    VxlanCrossSubnet,
}

/// How fast the cluster and its add-ons react to a dead node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Failover {
    /// The defaults of Kubernetes and of the charts.
    #[default]
    Standard,
    /// Short timers, graceful node shutdown, reserved resources, and an ingress that retries on another pod.
    Fast,
}

/// The swap policy of the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Swap {
    /// Swap is disabled.
    #[default]
    Off,
    /// Nodes may have swap, but pods do not use it.
    NoSwap,
    /// Pods may use a limited amount of swap (needs cgroup v2).
    LimitedSwap,
}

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

/// External services that the platform uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Endpoints {
    /// The Zabbix installation; null if there is none.
    pub zabbix: Option<Zabbix>,
    /// Image registries, as HOST or HOST:PORT.
    #[serde(default)]
    pub registries: Vec<String>,
    /// Base URLs of Elasticsearch.
    #[serde(default)]
    pub elasticsearch: Vec<String>,
    /// Kafka's bootstrap servers, as HOST:PORT.
    #[serde(default)]
    pub kafka: Vec<String>,
    /// The URL of Kibana.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kibana: Option<String>,
    /// The URL of Airflow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub airflow: Option<String>,
    /// The URL of `NiFi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nifi: Option<String>,
    /// The URL of GitLab.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gitlab: Option<String>,
    /// The URL of Jenkins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jenkins: Option<String>,
    /// The URL of `SonarQube`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sonarqube: Option<String>,
    /// The URL of Argo CD's server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub argocd: Option<String>,
    /// The URL of the Git repository of the charts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub charts: Option<String>,
}

classes!(Endpoints {
    AtOnce: zabbix, registries, airflow, nifi, gitlab, jenkins, sonarqube;
    Rolling: elasticsearch, kibana, argocd, charts;
    Downtime: kafka;
});

/// A Zabbix installation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Zabbix {
    /// The trapper address of a server or proxy, as HOST:PORT.
    pub server: String,
    /// The URL of the Zabbix API; null if it is not used.
    pub api: Option<String>,
}

classes!(Zabbix { AtOnce: server, api; });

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
        let name_suffix = node.strip_prefix(host.name.as_str());
        let domain = name_suffix.and_then(|name_suffix| name_suffix.strip_prefix('.'));
        name_suffix == Some("")
            || domain.is_some_and(|actual| {
                self.network.domain.as_deref().is_none_or(|expected| expected == actual)
            })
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

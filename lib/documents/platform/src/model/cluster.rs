//! The section `cluster`.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::changes::classes;
use crate::node_groups::NodeGroup;
use crate::operation::{Kubeadm, OtherCni};
use crate::safe_defaults::serialize_or_off;
use crate::services::Logins;
use crate::settings::{
    ApiServer, Audit, Backup, CertificateRenewal, Component, Encryption, Oidc, is_default,
};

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

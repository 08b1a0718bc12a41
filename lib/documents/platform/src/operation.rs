//! The model of how a cluster is built and maintained: package sources, the proxy, kubeadm's inputs and rolls.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use serde::{Serialize, Serializer};
use values::cidr::Cidr;

use crate::changes::classes;
use crate::model::Platform;

/// The sources of the nodes' packages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Packages {
    /// The repository of kubelet, kubeadm and kubectl.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<PackageSource>,
    /// Docker's repository, for containerd; absent for the distribution's package.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub docker: Option<PackageSource>,
}

classes!(Packages { AtOnce: kubernetes, docker; });

/// A signed package repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PackageSource {
    /// The path or https URL of the signing key; absent to download it from the repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The accepted fingerprints of the signing key; empty for upstream's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fingerprints: Vec<String>,
    /// The URL of a mirror; absent for the upstream repository.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirror: Option<String>,
}

classes!(PackageSource { AtOnce: key, fingerprints, mirror; });

/// The HTTP proxy for packages, images and downloads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Proxy {
    /// The proxy's URL, for both http and https.
    pub url: String,
    /// Further domains, addresses and networks that are reached directly.
    #[serde(default)]
    pub no_proxy: Vec<String>,
}

classes!(Proxy { Rolling: url, no_proxy; });

/// Further input for kubeadm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Kubeadm {
    /// Paths of extra kubeadm documents, such as kube-proxy's configuration.
    #[serde(default)]
    pub extra: Vec<String>,
    /// Further arguments of kubeadm.
    #[serde(default)]
    pub args: Vec<String>,
}

classes!(Kubeadm { Rolling: extra, args; });

/// A network plugin other than Calico.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct OtherCni {
    /// The name of the add-on that installs it; null if it is installed by other means.
    pub addon: Option<String>,
    /// The ports that it uses between nodes, such as 8472/udp.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub ports: Vec<PortRange>,
}

classes!(OtherCni { Downtime: addon; AtOnce: ports; });

/// A port or a range of ports, with its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortRange {
    /// The lowest port.
    pub first: u16,
    /// The highest port.
    pub last: u16,
    /// Whether the protocol is UDP instead of TCP.
    pub is_udp: bool,
}

impl PortRange {
    /// Returns a single TCP port.
    pub fn tcp(port: u16) -> Self {
        Self { first: port, last: port, is_udp: false }
    }

    /// Whether it has all ports of the other.
    pub fn contains(self, other: Self) -> bool {
        self.is_udp == other.is_udp && self.first <= other.first && other.last <= self.last
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let last = if self.last == self.first { String::new() } else { format!("-{}", self.last) };
        write!(f, "{}{last}/{}", self.first, if self.is_udp { "udp" } else { "tcp" })
    }
}

impl Serialize for PortRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The treatment of hosts that enforce `SELinux`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Selinux {
    /// Nothing is changed.
    #[default]
    Keep,
    /// The mode stays, and the policy's booleans allow the balancers' ports.
    Configure,
    /// The hosts are set to permissive.
    Permissive,
}

/// Settings of every roll.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Maintenance {
    /// The number or percentage of workers that are out of service at once; absent for 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(default, schema_with = "crate::schema::count_or_percent"))]
    pub max_unavailable: Option<String>,
    /// Whether to roll although there is no second control plane, balancer or server of a listener.
    #[serde(default)]
    pub allow_downtime: bool,
    /// The eviction of a node's pods.
    #[serde(default)]
    pub drain: Drain,
    /// The check between two turns; absent for none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<TurnCheck>,
}

classes!(Maintenance { AtOnce: max_unavailable, allow_downtime, drain, check; });

/// The eviction of a node's pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Drain {
    /// Time limit for evicting a node's pods, in seconds.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 86400)))]
    pub timeout_s: u32,
    /// Whether to evict pods that no controller recreates.
    pub force: bool,
    /// Whether to evict pods with emptyDir volumes, whose files are lost.
    pub delete_emptydir_data: bool,
    /// A label selector for the pods to evict; null for all.
    pub pod_selector: Option<String>,
    /// The time for a pod to terminate, in seconds; null for the pod's own.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = 86400)))]
    pub grace_period_s: Option<u32>,
    /// Time limit for the evicted pods' replacements to become ready, in seconds; 0 for not waiting.
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = 86400)))]
    pub replacement_timeout_s: u32,
}

classes!(Drain {
    AtOnce: timeout_s, force, delete_emptydir_data, pod_selector, grace_period_s, replacement_timeout_s;
});

impl Default for Drain {
    fn default() -> Self {
        Self {
            timeout_s: 300,
            force: false,
            delete_emptydir_data: true,
            pod_selector: None,
            grace_period_s: None,
            replacement_timeout_s: 600,
        }
    }
}

/// A check that must pass before a roll takes the next host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TurnCheck {
    /// A shell command line. It runs on the operator's machine, in the document's directory.
    pub command: String,
    /// The time for which a failing check is repeated, in seconds.
    #[serde(default = "crate::defaults::check_timeout_s")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 86400)))]
    pub timeout_s: u32,
}

classes!(TurnCheck { AtOnce: command, timeout_s; });

impl Platform {
    /// Joins the relative paths of logins, keys, Calico's manifest and kubeadm's documents to the document's
    /// directory.
    pub fn resolve_paths(&mut self, directory: &Path) {
        let join = |path: &str| directory.join(path).to_string_lossy().into_owned();
        let mut paths: Vec<&mut String> = self.cluster.kubeadm.extra.iter_mut().collect();
        paths.extend(self.cluster.cni.as_mut().and_then(|cni| cni.manifest.as_mut()));
        if let Some(image) = &mut self.host_image {
            paths.extend(image.directory.iter_mut().chain([&mut image.authorized_keys]));
        }

        let sources = self.packages.kubernetes.iter_mut().chain(&mut self.packages.docker);
        paths.extend(sources.filter_map(|source| source.key.as_mut()));
        for ssh in self.hosts.iter_mut().map(|host| &mut host.ssh).chain([&mut self.defaults.ssh]) {
            if let Some(path) = ssh.sudo_password.as_ref().and_then(|secret| secret.strip_prefix("file:")) {
                ssh.sudo_password = Some(format!("file:{}", join(path)));
            }
            paths.extend(ssh.config.as_mut());
        }

        for path in paths.into_iter().filter(|path| !path.contains("://")) {
            *path = join(path);
        }
    }

    /// Returns the entries of `NO_PROXY`: everything inside the cluster, and `network.proxy.no_proxy`.
    ///
    /// The hosts' names and addresses are left out, so that a new host changes nothing on the others.
    pub fn no_proxy(&self) -> Vec<String> {
        let network = &self.network;
        let cidrs = [network.pod_cidr, network.pod_cidr6, network.service_cidr, network.service_cidr6];
        let cidrs = network.node_cidrs.iter().chain(cidrs.iter().flatten());
        let mut entries: Vec<String> = ["localhost", "127.0.0.1", "::1", ".svc"].map(String::from).into();
        let candidates = [format!(".{}", network.dns_domain)]
            .into_iter()
            .chain(cidrs.map(ToString::to_string))
            .chain(self.all_vips().map(|vip| vip.to_string()))
            .chain(self.api_endpoint().map(|(host, _)| host.to_owned()))
            .chain(network.api_name.clone())
            .chain(network.domain.iter().map(|domain| format!(".{domain}")))
            .chain(network.proxy.iter().flat_map(|proxy| proxy.no_proxy.clone()));

        for entry in candidates {
            if !entries.contains(&entry) {
                entries.push(entry);
            }
        }
        entries
    }

    /// Returns the URL of the proxy for a server's name or address; `None` if it is reached directly.
    ///
    /// Entries match as in Go's `httpproxy`, which containerd uses: `.lan` matches the subdomains, and `lan`
    /// also the domain itself.
    pub fn proxy_for(&self, server: &str) -> Option<&str> {
        let proxy = self.network.proxy.as_ref()?;
        let server = server.trim_matches(['[', ']']).to_ascii_lowercase();
        let matches = |entry: &String| match server.parse::<IpAddr>() {
            Ok(address) => {
                address.is_loopback()
                    || entry.parse::<IpAddr>() == Ok(address)
                    || entry.parse::<Cidr>().is_ok_and(|cidr| cidr.contains(address))
            }
            Err(_) => *entry == server || server.ends_with(&format!(".{}", entry.trim_start_matches('.'))),
        };
        if self.no_proxy().iter().any(matches) { None } else { Some(&proxy.url) }
    }
}

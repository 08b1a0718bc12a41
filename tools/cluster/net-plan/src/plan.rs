//! The networks of a platform document, classified by purpose.

use std::net::IpAddr;

use platform::{Platform, Problem};
use records::{Finding, Severity, Status};
use values::cidr::Cidr;

/// The kind of endpoint that a network provides addresses for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NetworkKind {
    Nodes,
    Bmcs,
    Pods,
    Services,
}

/// A network of the platform document.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    /// The path of its field in the document, such as `network.pod_cidr`.
    pub(crate) path: String,
    pub(crate) kind: NetworkKind,
    pub(crate) cidr: Cidr,
}

impl Network {
    /// Returns whether this is a pod or service network, which nothing outside the cluster may use.
    pub(crate) fn is_cluster_internal(&self) -> bool {
        matches!(self.kind, NetworkKind::Pods | NetworkKind::Services)
    }
}

/// A platform document with its networks and source positions.
#[derive(Debug)]
pub(crate) struct NetworkPlan {
    pub(crate) platform: Platform,
    pub(crate) networks: Vec<Network>,
    yaml_tree: yaml::Node,
    file: String,
}

impl NetworkPlan {
    /// Parses a document without rejecting overlapping networks, so that they can be reported as findings.
    pub(crate) fn new(text: &str, file: &str) -> Result<Self, Vec<Problem>> {
        let platform = platform::parse_allowing_overlaps(text)?;
        let tree = yaml::parse(text)?;
        let networks = platform::networks(&platform)
            .into_iter()
            .map(|(path, cidr)| Network { kind: kind_from_path(&path), path, cidr })
            .collect();
        Ok(Self { platform, networks, yaml_tree: tree, file: file.to_owned() })
    }

    /// Returns the virtual addresses and that of the site's balancer, each with its document path.
    pub(crate) fn vips(&self) -> impl Iterator<Item = (String, IpAddr)> {
        let vips = self.platform.network.vips.iter().enumerate();
        let endpoint = self.platform.api_endpoint().and_then(|(host, _)| host.parse().ok());
        vips.map(|(n, vip)| (format!("network.vips[{n}]"), *vip))
            .chain(endpoint.map(|address| ("network.api_endpoint".to_owned(), address)))
    }

    /// Counts the hosts that need a pod CIDR.
    pub(crate) fn node_count(&self) -> u64 {
        let runs_pods = |role| matches!(role, platform::Role::ControlPlane | platform::Role::Worker);
        self.platform.hosts.iter().filter(|host| host.roles.iter().copied().any(runs_pods)).count() as u64
    }

    /// Builds a failed finding for the field at `path`.
    pub(crate) fn fail(&self, path: &str, check: &str, current: String, reason: String) -> Finding {
        Finding {
            tool: "net-plan".into(),
            target: path.to_owned(),
            check: check.to_owned(),
            status: Status::Fail,
            severity: Severity::Critical,
            file: Some(self.file.clone()),
            line: Some(self.yaml_tree.locate(path).0),
            current: Some(current),
            why: reason,
            ..Finding::default()
        }
    }

    /// Builds a warning for a value that works but is risky.
    pub(crate) fn warn(&self, path: &str, check: &str, current: String, reason: String) -> Finding {
        Finding {
            status: Status::Warn,
            severity: Severity::Medium,
            ..self.fail(path, check, current, reason)
        }
    }
}

fn kind_from_path(path: &str) -> NetworkKind {
    match path.split(['.', '[']).nth(1).unwrap_or_default() {
        "node_cidrs" => NetworkKind::Nodes,
        "bmc_cidrs" => NetworkKind::Bmcs,
        "pod_cidr" | "pod_cidr6" => NetworkKind::Pods,
        _ => NetworkKind::Services,
    }
}

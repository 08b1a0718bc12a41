//! Validates the node, BMC, pod and service networks against each other.

use values::cidr::{Cidr, Family};

use super::Validator;
use crate::model::{Network, Platform};

impl Validator<'_> {
    /// Checks that pod and service networks overlap no other network. Nodes and BMCs may share one.
    pub(super) fn check_overlaps(&self) {
        let networks = list_networks(self.platform);
        for (n, (path, cidr)) in networks.iter().enumerate() {
            for (other_path, other_cidr) in &networks[..n] {
                let is_cluster_network =
                    |path: &str| path.contains("pod_cidr") || path.contains("service_cidr");
                if (is_cluster_network(path) || is_cluster_network(other_path)) && cidr.overlaps(other_cidr) {
                    self.report(path, format!("{cidr} overlaps {other_path} {other_cidr}"));
                }
            }
        }
    }

    /// Checks that pods and services use the same address families.
    pub(super) fn check_address_families(&self) {
        let Network { pod_cidr, pod_cidr6, service_cidr, service_cidr6, .. } = &self.platform.network;
        for (family, key, pods, services) in
            [(Family::V4, "", pod_cidr, service_cidr), (Family::V6, "6", pod_cidr6, service_cidr6)]
        {
            match (pods, services) {
                (Some(_), None) => {
                    self.report(
                        format!("network.service_cidr{key}"),
                        format!("missing: the pods use {family}"),
                    );
                }
                (None, Some(_)) => {
                    self.report(
                        format!("network.pod_cidr{key}"),
                        format!("missing: the services use {family}"),
                    );
                }
                _ => {}
            }
        }

        if pod_cidr.is_none() && pod_cidr6.is_none() && service_cidr.is_none() && service_cidr6.is_none() {
            self.report("network.pod_cidr", "missing: the network of the pods, or network.pod_cidr6");
            self.report(
                "network.service_cidr",
                "missing: the network of the services, or network.service_cidr6",
            );
        }
    }
}

/// Returns the node, BMC, pod and service networks, each with the path of its field.
pub fn list_networks(platform: &Platform) -> Vec<(String, Cidr)> {
    let network = &platform.network;
    let with_paths = |key: &str, cidrs: &[Cidr]| -> Vec<_> {
        cidrs.iter().enumerate().map(|(n, cidr)| (format!("network.{key}[{n}]"), *cidr)).collect()
    };
    let cluster_cidrs = [
        ("pod_cidr", network.pod_cidr),
        ("pod_cidr6", network.pod_cidr6),
        ("service_cidr", network.service_cidr),
        ("service_cidr6", network.service_cidr6),
    ];

    let mut networks = with_paths("node_cidrs", &network.node_cidrs);
    networks.extend(with_paths("bmc_cidrs", &network.bmc_cidrs));
    networks
        .extend(cluster_cidrs.into_iter().filter_map(|(key, cidr)| Some((format!("network.{key}"), cidr?))));
    networks
}

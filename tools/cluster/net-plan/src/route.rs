//! Parses `ip -json route` output, and finds routes that conflict with the cluster's networks.

use std::net::IpAddr;

use records::Finding;
use serde::Deserialize;
use values::cidr::{Cidr, Family};

use crate::plan::NetworkPlan;

/// The fields of a route that the check uses.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Route {
    dst: String,
    #[serde(default)]
    dev: String,
    #[serde(default)]
    protocol: String,
    #[serde(default, rename = "type")]
    kind: String,
}

/// Parses one or more concatenated JSON arrays of routes.
pub(crate) fn parse_routes(text: &[u8]) -> serde_json::Result<Vec<Route>> {
    let arrays = serde_json::Deserializer::from_slice(text).into_iter::<Vec<Route>>();
    Ok(arrays.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect())
}

impl Route {
    /// Returns the destination network; `None` for default routes and routes that the CNI plugin created.
    pub(crate) fn external_destination(&self) -> Option<Cidr> {
        let cni_devices = [
            "cali",
            "tunl",
            "vxlan.calico",
            "vxlan-v6.calico",
            "wireguard.cali",
            "wg-v6.cali",
            "cni",
            "flannel",
            "cilium",
            "lxc",
            "kube-ipvs",
        ];

        if cni_devices.iter().any(|name| self.dev.starts_with(name))
            || matches!(self.kind.as_str(), "blackhole" | "multicast")
            // Felix marks its routes with 80. Within a subnet they use the node's own interface.
            || matches!(self.protocol.as_str(), "bird" | "80")
        {
            return None;
        }

        let cidr = match self.dst.parse::<IpAddr>() {
            Ok(address) => Cidr::enclosing(address, Family::from_address(address).bits())?,
            Err(_) => self.dst.parse().ok()?,
        };

        // Every host has fe80::/64 and ff00::/8, and a /1 route is half of a default route.
        if cidr.prefix() <= 1
            || cidr.address().to_string() == "fe80::"
            || cidr.address().to_string() == "ff00::"
        {
            return None;
        }
        Some(cidr)
    }
}

/// Reports routes whose destination overlaps the pod or service network.
pub(crate) fn findings(plan: &NetworkPlan, routes: &[Route]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for network in plan.networks.iter().filter(|network| network.is_cluster_internal()) {
        for (route, cidr) in routes.iter().filter_map(|route| Some((route, route.external_destination()?))) {
            if cidr.overlaps(&network.cidr) {
                let via = if route.dev.is_empty() { String::new() } else { format!(" by {}", route.dev) };
                let reason =
                    format!("this machine already routes {cidr}{via}: hosts there would become unreachable");
                let fix = Some("`net-plan suggest --routes` names a free network".to_owned());
                let finding = plan.fail(&network.path, "route", network.cidr.to_string(), reason);
                findings.push(Finding { fix, ..finding });
            }
        }
    }

    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn destinations(json: &str) -> Vec<String> {
        let routes = parse_routes(json.as_bytes()).unwrap();
        routes.iter().filter_map(Route::external_destination).map(|cidr| cidr.to_string()).collect()
    }

    #[test]
    fn ignores_default_and_cni_routes() {
        let json = r#"[{"dst":"default","gateway":"10.0.0.1","dev":"eth0"},
            {"dst":"10.244.3.7","dev":"cali0123"},{"type":"blackhole","dst":"10.244.3.0/26","protocol":"bird"},
            {"dst":"10.244.9.0/26","gateway":"10.77.0.22","dev":"tunl0","protocol":"bird"},
            {"dst":"0.0.0.0/1","dev":"tun0"},{"dst":"fe80::/64","dev":"eth0"}]"#;
        assert_eq!(destinations(json), [""; 0]);
    }

    #[test]
    fn ignores_the_routes_of_calico_across_subnets_and_for_ipv6() {
        let json = r#"[{"dst":"10.244.9.0/26","gateway":"10.77.0.22","dev":"eth0","protocol":"80"},
            {"dst":"fd00:244::40/122","dev":"vxlan-v6.calico"},
            {"dst":"10.244.8.0/26","gateway":"10.77.0.1","dev":"eth0","protocol":"static"}]"#;
        assert_eq!(destinations(json), ["10.244.8.0/26"]);
    }

    #[test]
    fn parses_network_and_host_routes_of_both_families() {
        let json = r#"[{"dst":"10.0.0.0/8","dev":"eth1"},{"dst":"192.168.7.9","dev":"eth1"}]
            [{"dst":"fd00::/8","dev":"wg0"}]"#;
        assert_eq!(destinations(json), ["10.0.0.0/8", "192.168.7.9/32", "fd00::/8"]);
    }

    #[test]
    fn rejects_input_that_is_not_a_route_list() {
        for text in ["{", "{}", "[1]", "[{\"dev\":\"eth0\"}]", "default via 10.0.0.1"] {
            assert!(parse_routes(text.as_bytes()).is_err(), "{text}");
        }
    }
}

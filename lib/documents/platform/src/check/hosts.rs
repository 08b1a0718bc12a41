//! Validates the hosts' names, addresses and roles.

use std::collections::HashMap;
use std::net::IpAddr;

use super::Validator;
use crate::install::MachineUuid;
use crate::model::Role;

impl Validator<'_> {
    /// Checks that no two hosts share a name, a machine or an address.
    pub(super) fn check_unique_hosts(&self) {
        let mut indexes_by_name: HashMap<&str, usize> = HashMap::new();
        for (n, host) in self.platform.hosts.iter().enumerate().filter(|(_, host)| !host.name.is_empty()) {
            match indexes_by_name.get(host.name.as_str()) {
                Some(first) => {
                    let message = format!("hosts[{first}] is also named {}", host.name);
                    self.report(format!("hosts[{n}].name"), message);
                }
                None => drop(indexes_by_name.insert(&host.name, n)),
            }
        }

        self.check_unique_machines();

        let mut paths_by_address: HashMap<IpAddr, String> = HashMap::new();
        for (address, path) in self.addresses() {
            match paths_by_address.get(&address) {
                Some(first) => self.report(path, format!("{address} is also {first}")),
                None => drop(paths_by_address.insert(address, path)),
            }
        }
    }

    fn check_unique_machines(&self) {
        let hosts = &self.platform.hosts;
        let mut indexes_by_uuid: HashMap<MachineUuid, usize> = HashMap::new();
        for (n, host) in hosts.iter().enumerate() {
            let Some(uuid) = host.uuid.as_deref().and_then(MachineUuid::parse) else { continue };

            let first = uuid.byte_orders().iter().filter_map(|order| indexes_by_uuid.get(order)).min();
            if let Some(&first) = first {
                self.report(format!("hosts[{n}].uuid"), format!("{} is the same machine", hosts[first].name));
            }
            indexes_by_uuid.entry(uuid).or_insert(n);
        }
    }

    /// Checks that no host has the API's DNS name, which belongs to the VIPs.
    pub(super) fn check_api_name(&self) {
        let network = &self.platform.network;
        let Some(name) = &network.api_name else { return };
        let label = match (name.split_once('.'), &network.domain) {
            (None, _) => name.as_str(),
            (Some((label, domain)), Some(hosts_domain)) if domain == hosts_domain => label,
            _ => return,
        };
        if let Some(n) = self.platform.hosts.iter().position(|host| host.name == label) {
            self.report("network.api_name", format!("hosts[{n}] is also named {label}"));
        }
    }

    /// Returns every address of every host, with the path of its field.
    fn addresses(&self) -> impl Iterator<Item = (IpAddr, String)> {
        self.platform.hosts.iter().enumerate().flat_map(|(n, host)| {
            let ip = host.ip.map(|ip| (IpAddr::V4(ip), format!("hosts[{n}].ip")));
            let ip6 = host.ip6.map(|ip| (IpAddr::V6(ip), format!("hosts[{n}].ip6")));
            let bmc = host.bmc.as_ref().map(|bmc| (bmc.address, format!("hosts[{n}].bmc.address")));
            [ip, ip6, bmc].into_iter().flatten()
        })
    }

    /// Checks that each host address is in a node network, and each BMC address in a BMC network.
    pub(super) fn check_host_networks(&self) {
        let network = &self.platform.network;
        for (address, path) in self.addresses() {
            let (cidrs, key) = if path.ends_with(".bmc.address") {
                (&network.bmc_cidrs, "bmc_cidrs")
            } else {
                (&network.node_cidrs, "node_cidrs")
            };
            // If no BMC networks are configured, a BMC may have any address.
            let has_valid_cidrs = !cidrs.is_empty() && !self.problems.any_under(&format!("network.{key}"));
            if has_valid_cidrs && !cidrs.iter().any(|cidr| cidr.contains(address)) {
                let cidr_list = cidrs.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
                self.report(path, format!("{address} is in none of network.{key}: {cidr_list}"));
            }
        }
    }

    /// Checks that there is a control plane, and that the numbers of control planes and etcd members are odd.
    /// An even number tolerates no more failures than the odd number below it.
    pub(super) fn check_quorum(&self) {
        for role in [Role::ControlPlane, Role::Etcd] {
            let host_count = self.platform.with_role(role).count();
            let role_name = role.name();
            if host_count == 0 && role == Role::ControlPlane {
                self.report("hosts", "no host has the role control-plane");
            } else if host_count > 0 && host_count.is_multiple_of(2) {
                let last_host_index =
                    self.platform.hosts.iter().rposition(|host| host.has_role(role)).unwrap_or_default();
                self.report_with_hint(
                    format!("hosts[{last_host_index}].roles"),
                    format!(
                        "{host_count} hosts have the role {role_name}: an even number adds no fault tolerance over {}",
                        host_count - 1
                    ),
                    format!("give the role to {} or {} hosts", host_count - 1, host_count + 1),
                );
            }
        }
    }

    pub(super) fn check_hosts_have_addresses(&self) {
        for (n, _) in self.platform.hosts.iter().enumerate().filter(|(_, h)| h.addresses().next().is_none()) {
            self.report(format!("hosts[{n}].ip"), "missing: a host needs ip, ip6 or both");
        }
    }
}

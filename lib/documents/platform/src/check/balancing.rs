//! Validates the load balancers and their virtual addresses (VIPs).

use std::collections::HashMap;
use std::net::IpAddr;

use values::cidr::Family;

use super::Validator;
use crate::model::{Host, Role};

/// Maximum number of balancers, because derived priorities step down from 254 by 10.
const MAX_BALANCERS: usize = 25;

impl Validator<'_> {
    fn indexed_balancers(&self) -> impl Iterator<Item = (usize, &Host)> {
        self.platform.hosts.iter().enumerate().filter(|(_, host)| host.has_role(Role::Lb))
    }

    /// Returns whether something outside the document holds the VIPs, such as an appliance or kube-vip.
    pub(super) fn has_site_vips(&self) -> bool {
        !self.platform.has_balancers() && self.platform.load_balancing.is_none()
    }

    /// Checks that each VIP is in a node network, is not the address of a host or BMC, and is the only one of
    /// its family.
    pub(super) fn check_vips(&self) {
        let network = &self.platform.network;
        let mut families: Vec<Family> = Vec::new();
        for (n, vip) in network.vips.iter().copied().enumerate() {
            let path = format!("network.vips[{n}]");
            let family = Family::from_address(vip);
            if families.contains(&family) {
                self.report(
                    &path,
                    format!("a second {family} address; only one of each family is supported"),
                );
            }
            families.push(family);
        }

        for (n, vip) in network.extra_vips.iter().copied().enumerate() {
            let path = format!("network.extra_vips[{n}]");
            if !families.contains(&Family::from_address(vip)) {
                self.report(&path, "network.vips has no address of this family");
            } else if network.vips.iter().chain(&network.extra_vips[..n]).any(|other| *other == vip) {
                self.report(&path, format!("{vip} is a virtual address already"));
            }
        }

        let lists = [("vips", &network.vips), ("extra_vips", &network.extra_vips)];
        for (key, (n, vip)) in
            lists.iter().flat_map(|(key, vips)| vips.iter().copied().enumerate().map(move |vip| (key, vip)))
        {
            let path = format!("network.{key}[{n}]");
            if let Some(host) = self.platform.hosts.iter().find(|host| host.addresses().any(|ip| ip == vip)) {
                let message = format!("{vip} is the own address of {}", host.name);
                self.report_with_hint(&path, message, "choose an address that no machine has");
            }
            let has_bmc_at_vip = |host: &&Host| host.bmc.as_ref().is_some_and(|bmc| bmc.address == vip);
            if let Some(host) = self.platform.hosts.iter().find(has_bmc_at_vip) {
                self.report(&path, format!("{vip} is the address of the BMC of {}", host.name));
            }
            self.check_vip_network(&path, vip);
        }
    }

    fn check_vip_network(&self, path: &str, vip: IpAddr) {
        let cidrs = &self.platform.network.node_cidrs;
        let Some(subnet) = cidrs.iter().find(|cidr| cidr.contains(vip)) else {
            if !cidrs.is_empty() && !self.problems.any_under("network.node_cidrs") && !self.has_site_vips() {
                let cidr_list = cidrs.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
                self.report(path, format!("{vip} is in none of network.node_cidrs: {cidr_list}"));
            }
            return;
        };

        // With 31 or 32 bits there is no network or broadcast address (RFC 3021).
        let is_network_or_broadcast =
            vip == subnet.address() || (vip == subnet.last_address() && vip.is_ipv4());
        if is_network_or_broadcast && subnet.host_bits() > 1 {
            self.report(
                path,
                format!("{vip} is the first or last address of {subnet}, which no host can have"),
            );
        }
    }

    /// Checks that there are balancers for the VIPs, and that each has an interface and the needed addresses.
    pub(super) fn check_balancers(&self) {
        let vips = &self.platform.network.vips;
        let balancer_count = self.indexed_balancers().count();
        match (balancer_count, vips.is_empty()) {
            (0, true) => return,
            _ if self.has_site_vips() => return,
            (0, false) => self.report_with_hint(
                "hosts",
                "no host has the role lb, but network.vips is set",
                "give the role to the hosts that share the address; if your own balancer holds it, remove load_balancing",
            ),
            (_, true) => self.report("network.vips", "missing: the balancers share no address"),
            _ => {}
        }

        if balancer_count > MAX_BALANCERS {
            self.report(
                "hosts",
                format!("{balancer_count} hosts have the role lb: at most {MAX_BALANCERS} are supported"),
            );
        }

        let Some(balancing) = &self.platform.load_balancing else {
            return self.report_with_hint(
                "load_balancing",
                "missing",
                "add at least `load_balancing: {vrid: 51, interface: eth0}`",
            );
        };

        for (n, host) in self.indexed_balancers() {
            if host.interface.is_none() && balancing.interface.is_none() {
                self.report_with_hint(
                    format!("hosts[{n}].interface"),
                    "missing: the interface for the virtual address",
                    "set load_balancing.interface for all balancers",
                );
            }
            for vip in vips.iter().filter(|vip| host.address(Family::from_address(**vip)).is_none()) {
                let (family, key) = if vip.is_ipv4() { ("IPv4", "ip") } else { ("IPv6", "ip6") };
                self.report(
                    format!("hosts[{n}].{key}"),
                    format!("missing: {vip} needs an {family} address on every balancer"),
                );
            }
        }
    }

    /// Checks that all balancers or none have a priority, and that priorities are unique.
    pub(super) fn check_priorities(&self) {
        let has_priorities = self.indexed_balancers().any(|(_, host)| host.priority.is_some());
        let mut hosts_by_priority: HashMap<u8, &str> = HashMap::new();
        for (n, host) in self.platform.hosts.iter().enumerate().filter(|(_, host)| !host.roles.is_empty()) {
            let path = format!("hosts[{n}].priority");
            match host.priority {
                Some(_) if !host.has_role(Role::Lb) => {
                    self.report(path, "only a balancer can have a priority");
                }
                Some(priority) => match hosts_by_priority.get(&priority) {
                    Some(other_host) => {
                        self.report(
                            path,
                            format!("{other_host} has priority {priority} too: neither would give way"),
                        );
                    }
                    None => drop(hosts_by_priority.insert(priority, &host.name)),
                },
                None if has_priorities && host.has_role(Role::Lb) && !self.problems.any_under(&path) => self
                    .report_with_hint(
                        path,
                        "missing: another balancer has one",
                        "give one to each balancer, or to none",
                    ),
                None => {}
            }
        }
    }

    /// Checks that no two listeners on a host share a port.
    pub(super) fn check_ports(&self) {
        let Some(balancing) = &self.platform.load_balancing else { return };
        if ["network.api_port", "load_balancing.port"].iter().any(|path| self.problems.any_under(path)) {
            return;
        }

        let api_port = self.platform.network.api_port;
        let balanced_port = self.platform.balanced_port();
        let mut is_colocated = false;
        for (n, host) in self.indexed_balancers().filter(|(_, host)| host.has_role(Role::ControlPlane)) {
            is_colocated = true;
            if api_port == balanced_port {
                self.report_with_hint(
                    format!("hosts[{n}].roles"),
                    format!(
                        "haproxy and the API server of {} cannot both listen on port {api_port}",
                        host.name
                    ),
                    "set load_balancing.port to another one, such as 8443",
                );
            }
        }

        let health_port = balancing.health_port;
        if health_port == balanced_port || (is_colocated && health_port == api_port) {
            self.report(
                "load_balancing.health_port",
                format!("port {health_port} is already used by the API"),
            );
        }
    }
}

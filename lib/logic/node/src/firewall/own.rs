//! Renders the firewall of the document: a table of nftables that drops what the host's roles do not need.
//!
//! It leaves forwarded packets to the network plugin, and the tables of other firewalls as they are.

use std::collections::BTreeSet;

use platform::{PortRange, Role};
use values::cidr::{Cidr, Family};

use super::nft::accept_rules;
use super::ports::{Protocol, Rule, host_cidrs, pod_cidrs, required_rules};
use crate::Requirements;

/// Conntrack knows no connection from before the table was loaded, nor those that move here with a virtual address.
/// So for TCP only the first packet is filtered.
const BASE_RULES: &str = "\t\tiifname lo accept
\t\tct state established,related accept
\t\ttcp flags & (syn | ack) != syn accept
\t\tmeta l4proto { 1, 2, 58 } accept comment \"ICMP, IGMP\"
";

/// The firewall of one host.
#[derive(Debug, Default)]
pub struct HostFirewall {
    rules: Vec<Rule>,
    /// The node ports that are limited to networks.
    limited_node_ports: Vec<Rule>,
    /// The networks and ranges of Services.
    service_addresses: Vec<String>,
    /// The TCP ports of haproxy's clients and servers, whose connections are not tracked.
    pub untracked_ports: BTreeSet<u16>,
}

impl HostFirewall {
    /// The script that deletes the table, also if there is none.
    pub const REMOVAL: &str = "table inet bareplane_host\ndelete table inet bareplane_host\n";

    /// Returns `None` if the document has no firewall.
    pub fn new(requirements: &Requirements) -> Option<Self> {
        let platform = requirements.platform;
        platform.firewall.as_ref()?;
        let mut rules = required_rules(requirements);
        let dhcp =
            |port| Rule::new("DHCP client", PortRange { is_udp: true, ..PortRange::tcp(port) }, Vec::new());
        rules.extend([68, 546].map(dhcp));

        let cluster = &platform.cluster;
        if requirements.is_node() && cluster.cni.is_none() && cluster.other_cni.is_none() {
            // The user installs a pod network, whose ports and protocols are unknown.
            let nodes = || host_cidrs(platform.hosts.iter());
            let ports = |is_udp| PortRange { first: 1, last: u16::MAX, is_udp };
            rules.extend([false, true].map(|is_udp| Rule::new("pod network", ports(is_udp), nodes())));
            let protocol = Protocol::Other(4, "ipencap");
            rules.push(Rule { name: "pod network", protocol, ports: None, source_cidrs: nodes() });
        }

        let mut firewall = Self { rules, ..Self::default() };
        let listeners = || platform.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
        if requirements.is_node() {
            let network = &platform.network;
            // With IPv6, a balancer may connect from the virtual address.
            let vips =
                platform.all_vips().filter_map(|vip| Cidr::enclosing(vip, Family::from_address(vip).bits()));
            let own = [host_cidrs(platform.hosts.iter()), vips.collect(), pod_cidrs(platform)].concat();
            let mut limit = |name, ports, allowed: &[Cidr]| {
                firewall.limited_node_ports.push(Rule::new(name, ports, [&own[..], allowed].concat()));
            };

            let is_limited =
                |port| listeners().all(|other| other.node_port != port || !other.allow.is_empty());
            for listener in listeners().filter(|listener| is_limited(listener.node_port)) {
                limit("listener", PortRange::tcp(listener.node_port), &listener.allow);
            }

            let range = platform.node_port_range();
            let ports = platform.open_ports().iter().map(|open| open.port);
            for ports in ports.filter(|ports| range.contains(&ports.first) && range.contains(&ports.last)) {
                if let Some(allowed) = platform.port_limit(ports) {
                    limit("open", ports, &allowed);
                }
            }

            let services = network.service_cidr.into_iter().chain(network.service_cidr6);
            firewall.service_addresses.extend(services.map(|cidr| cidr.to_string()));
            let pool = platform.built_in_addon("metallb").map_or_default(|addon| addon.value("addresses"));
            firewall.service_addresses.extend(
                pool.as_array().into_iter().flatten().filter_map(|range| range.as_str().map(str::to_owned)),
            );
        } else if requirements.host.has_role(Role::Lb) {
            // A node needs conntrack for its Services, and kube-proxy sizes the table. Nothing does on a balancer.
            let ports =
                listeners().flat_map(|it| [Some(it.port), Some(it.node_port), it.health_check_node_port]);
            firewall
                .untracked_ports
                .extend(ports.flatten().chain([platform.balanced_port(), platform.network.api_port]));
        }

        Some(firewall)
    }

    /// Whether any other machine may reach this port.
    pub fn is_open(&self, port: PortRange) -> bool {
        let mut rules = self.rules.iter().filter(|rule| (rule.protocol == Protocol::Udp) == port.is_udp);
        rules.any(|rule| rule.ports.is_some_and(|(first, last)| (first..=last).contains(&port.first)))
    }

    /// Whether a rule is meant for this port. The one for an unknown pod network has all ports, but admits only the hosts.
    pub fn has_rule_for(&self, port: PortRange) -> bool {
        let rules = self.rules.iter().filter(|rule| (rule.protocol == Protocol::Udp) == port.is_udp);
        let mut ranges = rules.filter_map(|rule| rule.ports).filter(|range| *range != (1, u16::MAX));
        ranges.any(|(first, last)| (first..=last).contains(&port.first))
    }

    /// Returns the script that replaces the table in one transaction.
    pub fn script(&self) -> String {
        let accepting =
            |rules: &[Rule]| rules.iter().flat_map(|rule| accept_rules(rule, "inet")).collect::<String>();
        let mut input = BASE_RULES.to_owned() + &accepting(&self.rules);

        // With IPVS, the addresses of Services are the host's own.
        for addresses in &self.service_addresses {
            let protocol = if addresses.contains(':') { "ip6" } else { "ip" };
            input += &format!("\t\t{protocol} daddr {addresses} accept comment \"Services\"\n");
        }

        let mut chains =
            format!("\tchain input {{\n\t\ttype filter hook input priority 10; policy drop;\n{input}\t}}\n");

        // kube-proxy translates a node port at priority -100, and the packet then passes no input chain.
        let dropping = |rule: &Rule| {
            Some(format!("\t\t{} dport {} drop\n", rule.protocol.name(), rule.port_range("-")?))
        };
        let drops: String = self.limited_node_ports.iter().filter_map(dropping).collect();
        if !drops.is_empty() {
            chains += &format!(
                "\tchain node_ports {{\n\t\ttype filter hook prerouting priority -110;\n{BASE_RULES}{}{drops}\t}}\n",
                accepting(&self.limited_node_ports),
            );
        }

        let ports = self.untracked_ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        if !ports.is_empty() {
            for hook in ["prerouting", "output"] {
                let rules = ["dport", "sport"]
                    .map(|field| format!("\t\ttcp {field} {{ {ports} }} notrack\n"))
                    .concat();
                chains += &format!(
                    "\tchain untracked_{hook} {{\n\t\ttype filter hook {hook} priority -300;\n{rules}\t}}\n"
                );
            }
        }

        format!(
            "# Managed by Bareplane: see firewall in bareplane-platform(5).\n{}table inet bareplane_host {{\n{chains}}}\n",
            Self::REMOVAL
        )
    }
}

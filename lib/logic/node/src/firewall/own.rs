//! Renders the firewall of the document: a table of nftables that drops what the host's roles do not need.
//!
//! It leaves forwarded packets to the network plugin, and the tables of other firewalls as they are.

use cidr::{Cidr, Family};
use platform::CniPort;

use super::nft::accept_rules;
use super::ports::{Protocol, Rule, host_cidrs, pod_cidrs, required_rules};
use crate::Requirements;

const ZABBIX_AGENT_PORT: u16 = 10050;

/// Conntrack knows no connection from before the table was loaded, nor those that move here with a virtual address.
/// So for TCP only the first packet is filtered.
const BASE_RULES: &str = "\t\tiifname lo accept
\t\tct state established,related accept
\t\ttcp flags & (syn | ack) != syn accept
\t\tmeta l4proto { 1, 2, 58 } accept comment \"ICMP, IGMP\"
";

/// The firewall of one host.
#[derive(Debug)]
pub struct HostFirewall {
    rules: Vec<Rule>,
    /// The node ports of listeners that are limited to networks.
    limited_node_ports: Vec<Rule>,
    service_cidrs: Vec<Cidr>,
}

fn rule(name: &'static str, CniPort { number, is_udp }: CniPort, source_cidrs: Vec<Cidr>) -> Rule {
    Rule {
        name,
        protocol: if is_udp { Protocol::Udp } else { Protocol::Tcp },
        ports: Some((number, number)),
        source_cidrs,
    }
}

impl HostFirewall {
    /// The script that deletes the table, also if there is none.
    pub const REMOVAL: &str = "table inet bareplane_host\ndelete table inet bareplane_host\n";

    /// Returns `None` if the document has no firewall.
    pub fn new(requirements: &Requirements) -> Option<Self> {
        let platform = requirements.platform;
        let open_ports = platform.resolved_firewall()?.open;
        let tcp = |number| CniPort { number, is_udp: false };
        let mut rules = required_rules(requirements);
        rules.extend(
            [68, 546].map(|number| rule("DHCP client", CniPort { number, is_udp: true }, Vec::new())),
        );
        // The agent itself accepts only its server, whose address the document may lack.
        rules.extend(
            platform.monitoring.as_ref().map(|_| rule("Zabbix agent", tcp(ZABBIX_AGENT_PORT), Vec::new())),
        );
        rules.extend(open_ports.into_iter().map(|open| rule("open", open.port, open.allow)));
        let mut firewall = Self { rules, limited_node_ports: Vec::new(), service_cidrs: Vec::new() };
        if requirements.is_node() {
            let network = &platform.network;
            // With IPv6, a balancer may connect from the virtual address.
            let vips = network
                .vips
                .iter()
                .filter_map(|vip| Cidr::enclosing(*vip, Family::from_address(*vip).bits()));
            let own = [host_cidrs(platform.hosts.iter()), vips.collect(), pod_cidrs(platform)].concat();
            let listeners = || platform.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
            let is_limited =
                |port| listeners().all(|other| other.node_port != port || !other.allow.is_empty());
            for listener in listeners().filter(|listener| is_limited(listener.node_port)) {
                firewall.limited_node_ports.push(rule(
                    "listener",
                    tcp(listener.node_port),
                    [&own[..], &listener.allow].concat(),
                ));
            }
            firewall.service_cidrs.extend(network.service_cidr.into_iter().chain(network.service_cidr6));
        }
        Some(firewall)
    }

    /// Whether any other machine may reach this port.
    pub fn is_open(&self, port: CniPort) -> bool {
        let mut rules = self.rules.iter().filter(|rule| (rule.protocol == Protocol::Udp) == port.is_udp);
        rules.any(|rule| rule.ports.is_some_and(|(first, last)| (first..=last).contains(&port.number)))
    }

    /// Returns the script that replaces the table in one transaction.
    pub fn script(&self) -> String {
        let accepting =
            |rules: &[Rule]| rules.iter().flat_map(|rule| accept_rules(rule, "inet")).collect::<String>();
        let mut input = BASE_RULES.to_owned() + &accepting(&self.rules);
        // With IPVS, the addresses of Services are the host's own.
        for cidr in &self.service_cidrs {
            let protocol = if cidr.family() == Family::V4 { "ip" } else { "ip6" };
            input += &format!("\t\t{protocol} daddr {cidr} accept comment \"Services\"\n");
        }
        let mut chains =
            format!("\tchain input {{\n\t\ttype filter hook input priority 10; policy drop;\n{input}\t}}\n");
        // kube-proxy translates a node port at priority -100, and the packet then passes no input chain.
        let ports: Vec<_> = self.limited_node_ports.iter().filter_map(|rule| rule.port_range("-")).collect();
        if !ports.is_empty() {
            chains += &format!(
                "\tchain node_ports {{\n\t\ttype filter hook prerouting priority -110;\n{BASE_RULES}{}\t\ttcp dport {{ {} }} drop\n\t}}\n",
                accepting(&self.limited_node_ports),
                ports.join(", ")
            );
        }
        format!(
            "# Managed by Bareplane: see firewall in bareplane-platform(5).\n{}table inet bareplane_host {{\n{chains}}}\n",
            Self::REMOVAL
        )
    }
}

//! Renders the firewall of the document: a table of nftables that drops what the host's roles do not need.
//!
//! It leaves forwarded packets to the network plugin, and the tables of other firewalls as they are.

use std::collections::BTreeSet;

use platform::{Listener, Platform, PortRange, Role};
use values::cidr::{Cidr, Family};

use super::nft::accept_rules;
use super::ports::{Protocol, Rule, host_cidrs, pod_cidrs, required_rules};
use crate::Requirements;

/// The ports of the clients of DHCP and of its version for IPv6.
const DHCP_CLIENT_PORTS: [u16; 2] = [68, 546];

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

        let mut firewall = Self { rules: required_rules(requirements), ..Self::default() };
        for port in DHCP_CLIENT_PORTS {
            let port = PortRange { is_udp: true, ..PortRange::tcp(port) };
            firewall.rules.push(Rule::new("DHCP client", port, Vec::new()));
        }

        if requirements.is_node() {
            if platform.cluster.cni.is_none() && platform.cluster.other_cni.is_none() {
                firewall.rules.extend(unknown_pod_network_rules(platform));
            }
            firewall.limited_node_ports = limited_node_ports(platform);
            firewall.service_addresses = service_addresses(platform);
        } else if requirements.host.has_role(Role::Lb) {
            // A node needs conntrack for its Services, and kube-proxy enlarges the conntrack table there. Nothing
            // enlarges it on a mere balancer, so haproxy's connections are kept out of it.
            firewall.untracked_ports = haproxy_ports(platform);
        }

        Some(firewall)
    }

    /// Whether any other machine may reach this port.
    pub fn is_open(&self, port: PortRange) -> bool {
        self.ranges_with(port).next().is_some()
    }

    /// Whether a rule is meant for this port. The one for an unknown pod network has all ports, but admits only the hosts.
    pub fn has_rule_for(&self, port: PortRange) -> bool {
        self.ranges_with(port).any(|range| range != (1, u16::MAX))
    }

    /// Returns the first and last port of each rule that includes this port.
    fn ranges_with(&self, port: PortRange) -> impl Iterator<Item = (u16, u16)> {
        self.rules
            .iter()
            .filter(move |rule| (rule.protocol == Protocol::Udp) == port.is_udp)
            .filter_map(|rule| rule.ports)
            .filter(move |&(first, last)| (first..=last).contains(&port.first))
    }

    /// Returns the script that replaces the table in one transaction.
    pub fn script(&self) -> String {
        let chains = [self.input_chain(), self.node_ports_chain(), self.untracked_chains()].concat();
        format!(
            "# Managed by Bareplane: see firewall in bareplane-platform(5).\n{}table inet bareplane_host {{\n{chains}}}\n",
            Self::REMOVAL
        )
    }

    fn input_chain(&self) -> String {
        let mut rules = BASE_RULES.to_owned() + &accept_all(&self.rules);

        // With IPVS, the addresses of Services are the host's own.
        for addresses in &self.service_addresses {
            let protocol = if addresses.contains(':') { "ip6" } else { "ip" };
            rules += &format!("\t\t{protocol} daddr {addresses} accept comment \"Services\"\n");
        }

        format!("\tchain input {{\n\t\ttype filter hook input priority 10; policy drop;\n{rules}\t}}\n")
    }

    /// kube-proxy translates a node port at priority -100, and the packet then passes no input chain.
    fn node_ports_chain(&self) -> String {
        let mut drops = String::new();
        for rule in &self.limited_node_ports {
            if let Some(ports) = rule.port_range("-") {
                drops += &format!("\t\t{} dport {ports} drop\n", rule.protocol.name());
            }
        }
        if drops.is_empty() {
            return String::new();
        }

        let accepts = accept_all(&self.limited_node_ports);
        format!(
            "\tchain node_ports {{\n\t\ttype filter hook prerouting priority -110;\n{BASE_RULES}{accepts}{drops}\t}}\n"
        )
    }

    fn untracked_chains(&self) -> String {
        if self.untracked_ports.is_empty() {
            return String::new();
        }

        let ports = self.untracked_ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
        let rules = format!("\t\ttcp dport {{ {ports} }} notrack\n\t\ttcp sport {{ {ports} }} notrack\n");

        let mut chains = String::new();
        for hook in ["prerouting", "output"] {
            chains += &format!(
                "\tchain untracked_{hook} {{\n\t\ttype filter hook {hook} priority -300;\n{rules}\t}}\n"
            );
        }
        chains
    }
}

fn accept_all(rules: &[Rule]) -> String {
    rules.iter().flat_map(|rule| accept_rules(rule, "inet")).collect()
}

fn listeners(platform: &Platform) -> impl Iterator<Item = &Listener> {
    platform.load_balancing.iter().flat_map(|balancing| &balancing.listeners)
}

/// Returns the rules for a pod network that the user installs, and whose ports and protocols are unknown.
fn unknown_pod_network_rules(platform: &Platform) -> [Rule; 3] {
    let name = "pod network";
    let hosts = host_cidrs(platform.hosts.iter());
    let tcp = PortRange { first: 1, last: u16::MAX, is_udp: false };
    let udp = PortRange { is_udp: true, ..tcp };
    [
        Rule::new(name, tcp, hosts.clone()),
        Rule::new(name, udp, hosts.clone()),
        Rule { name, protocol: Protocol::Other(4, "ipencap"), ports: None, source_cidrs: hosts },
    ]
}

/// Returns a rule for each node port that the document limits to some networks. The platform itself keeps its access.
fn limited_node_ports(platform: &Platform) -> Vec<Rule> {
    let internal = internal_cidrs(platform);
    let mut rules = Vec::new();

    for listener in listeners(platform) {
        // Listeners may share a node port, which is open if any of them is.
        let is_open =
            listeners(platform).any(|other| other.node_port == listener.node_port && other.allow.is_empty());
        if !is_open {
            let sources = [&internal[..], &listener.allow].concat();
            rules.push(Rule::new("listener", PortRange::tcp(listener.node_port), sources));
        }
    }

    let node_ports = platform.node_port_range();
    for ports in platform.open_ports().iter().map(|open| open.port) {
        let are_node_ports = node_ports.contains(&ports.first) && node_ports.contains(&ports.last);
        if are_node_ports && let Some(allowed) = platform.port_limit(ports) {
            rules.push(Rule::new("open", ports, [&internal[..], &allowed].concat()));
        }
    }

    rules
}

/// Returns the addresses of the hosts and the pods.
fn internal_cidrs(platform: &Platform) -> Vec<Cidr> {
    // With IPv6, a balancer may connect from the virtual address.
    let vips = platform.all_vips().filter_map(|vip| Cidr::enclosing(vip, Family::from_address(vip).bits()));
    [host_cidrs(platform.hosts.iter()), vips.collect(), pod_cidrs(platform)].concat()
}

/// Returns the networks of Services, and the ranges that `MetalLB` gives to them.
fn service_addresses(platform: &Platform) -> Vec<String> {
    let networks = platform.network.service_cidr.into_iter().chain(platform.network.service_cidr6);
    let mut addresses: Vec<_> = networks.map(|cidr| cidr.to_string()).collect();

    let pool = platform.built_in_addon("metallb").map_or_default(|addon| addon.value("addresses"));
    if let Some(ranges) = pool.as_array() {
        addresses.extend(ranges.iter().filter_map(|range| range.as_str().map(str::to_owned)));
    }
    addresses
}

/// Returns the ports of haproxy's clients and servers.
fn haproxy_ports(platform: &Platform) -> BTreeSet<u16> {
    let mut ports = BTreeSet::from([platform.balanced_port(), platform.network.api_port]);
    for listener in listeners(platform) {
        ports.extend([listener.port, listener.node_port]);
        ports.extend(listener.health_check_node_port);
    }
    ports
}

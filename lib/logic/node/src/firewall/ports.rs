//! The ports that a host's roles need, and the sources that may connect to them.

use std::net::IpAddr;

use platform::{Encap, Host, Platform, PortRange, Role, monitor};
use values::cidr::{Cidr, Family};

use crate::Requirements;

/// The port on which `MetalLB`'s speakers find each other.
const MEMBERLIST_PORT: u16 = 7946;
const ZABBIX_AGENT_PORT: u16 = 10050;

/// The IP protocol that a rule matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
    /// Another IP protocol, with its number and its name in firewall rules.
    Other(u8, &'static str),
}

impl Protocol {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Other(_, name) => name,
        }
    }
}

/// A kind of inbound traffic that the firewall must allow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    /// The service that needs the traffic, such as `kubelet`.
    pub(crate) name: &'static str,
    pub(crate) protocol: Protocol,
    /// First and last port; `None` for protocols without ports.
    pub(crate) ports: Option<(u16, u16)>,
    /// Allowed source networks; empty for any source.
    pub(crate) source_cidrs: Vec<Cidr>,
}

impl Rule {
    pub(crate) fn new(name: &'static str, ports: PortRange, source_cidrs: Vec<Cidr>) -> Self {
        let protocol = if ports.is_udp { Protocol::Udp } else { Protocol::Tcp };
        Self { name, protocol, ports: Some((ports.first, ports.last)), source_cidrs }
    }

    /// Restricts a rule that admits any source to the networks that `firewall.open` allows for its port. Nodes and
    /// pods keep their access, except to ssh.
    fn limit(&mut self, platform: &Platform) {
        let ports =
            self.ports.map(|(first, last)| PortRange { first, last, is_udp: self.protocol == Protocol::Udp });
        let Some(allowed) =
            ports.filter(|_| self.source_cidrs.is_empty()).and_then(|ports| platform.port_limit(ports))
        else {
            return;
        };

        self.source_cidrs = allowed;
        if self.name != "ssh" {
            self.source_cidrs.extend(platform.network.node_cidrs.iter().copied().chain(pod_cidrs(platform)));
        }
    }

    /// Returns the sources of one address family; `None` if the rule allows no source of that family.
    pub(crate) fn sources(&self, family: Family) -> Option<Vec<&Cidr>> {
        let sources: Vec<_> = self.source_cidrs.iter().filter(|cidr| cidr.family() == family).collect();
        if self.source_cidrs.is_empty() || !sources.is_empty() { Some(sources) } else { None }
    }

    /// Formats the ports as `6443`, or as a range such as `30000-32767` with the given separator.
    pub(crate) fn port_range(&self, separator: &str) -> Option<String> {
        let (first, last) = self.ports?;
        Some(if first == last { first.to_string() } else { format!("{first}{separator}{last}") })
    }
}

/// Returns the pod networks.
pub(crate) fn pod_cidrs(platform: &Platform) -> Vec<Cidr> {
    [platform.network.pod_cidr, platform.network.pod_cidr6].into_iter().flatten().collect()
}

/// Returns all inbound traffic that the host needs (kubernetes.io, "Ports and Protocols"; docs.tigera.io,
/// "Network requirements"). Every firewall gets these rules.
pub(crate) fn required_rules(requirements: &Requirements) -> Vec<Rule> {
    let Requirements { platform, host, .. } = requirements;
    let any_source = Vec::new;
    let node_cidrs = || platform.network.node_cidrs.clone();

    // Some pods connect to nodes directly, with their own address unless it is masqueraded.
    let cluster_cidrs = || [node_cidrs(), pod_cidrs(platform)].concat();
    let single_port = |name, proto, port, from| Rule {
        name,
        protocol: proto,
        ports: Some((port, port)),
        source_cidrs: from,
    };
    let mut rules = vec![single_port("ssh", Protocol::Tcp, host.ssh.port, any_source())];

    if host.has_role(Role::ControlPlane) {
        let has_balancers = platform.balancers().next().is_some();
        let sources = if has_balancers { cluster_cidrs() } else { any_source() };
        rules.push(single_port("API server", Protocol::Tcp, platform.network.api_port, sources));
        rules.push(single_port("controller manager", Protocol::Tcp, 10257, cluster_cidrs()));
        rules.push(single_port("scheduler", Protocol::Tcp, 10259, cluster_cidrs()));
    }

    if host.has_role(Role::Etcd) {
        let is_etcd_client_or_peer =
            |host: &&Host| host.has_role(Role::Etcd) || host.has_role(Role::ControlPlane);
        let sources = host_cidrs(platform.hosts.iter().filter(is_etcd_client_or_peer));
        rules.push(Rule {
            name: "etcd",
            protocol: Protocol::Tcp,
            ports: Some((2379, 2380)),
            source_cidrs: sources,
        });
    }

    if requirements.is_node() {
        rules.push(single_port("kubelet", Protocol::Tcp, 10250, cluster_cidrs()));
        if platform.cluster.kube_proxy {
            rules.push(single_port("kube-proxy", Protocol::Tcp, 10256, cluster_cidrs()));
        }

        // The node ports of the balancers' listeners are in this range: the document is checked for that.
        let range = platform.node_port_range();
        let ports = Some((*range.start(), *range.end()));
        rules.push(Rule { name: "NodePort", protocol: Protocol::Tcp, ports, source_cidrs: any_source() });
        rules.push(Rule { name: "NodePort", protocol: Protocol::Udp, ports, source_cidrs: any_source() });
        rules.extend(calico_rules(platform));
        for port in platform.cluster.other_cni.iter().flat_map(|cni| &cni.ports) {
            rules.push(Rule::new("pod network", *port, node_cidrs()));
        }

        if platform.built_in_addon("metallb").is_some() {
            let speakers = |protocol| single_port("MetalLB", protocol, MEMBERLIST_PORT, node_cidrs());
            rules.extend([Protocol::Tcp, Protocol::Udp].map(speakers));
        }
    }

    if host.has_role(Role::Lb) {
        rules.push(single_port("balanced API", Protocol::Tcp, platform.balanced_port(), any_source()));
        let listeners = platform.load_balancing.iter().flat_map(|balancing| &balancing.listeners);
        rules.extend(
            listeners.map(|listener| single_port("listener", Protocol::Tcp, listener.port, any_source())),
        );

        let mut peers = host_cidrs(platform.balancers().filter(|peer| peer.name != host.name));
        // VRRP over IPv6 is sent from link-local addresses (RFC 9568, section 5.1.2.1).
        if peers.iter().any(|peer| peer.family() == Family::V6) {
            peers.retain(|peer| peer.family() == Family::V4);
            peers.extend("fe80::/10".parse::<Cidr>().ok());
        }

        // A single balancer has no peer, and a rule without sources would allow any.
        if !peers.is_empty() {
            let protocol = Protocol::Other(112, "vrrp");
            rules.push(Rule { name: "VRRP", protocol, ports: None, source_cidrs: peers });
        }
    }

    if host.has_role(Role::Monitor) {
        rules.push(single_port("Zabbix server", Protocol::Tcp, monitor::TRAPPER_PORT, node_cidrs()));
        rules.push(single_port("Zabbix web interface", Protocol::Tcp, monitor::WEB_PORT, any_source()));
    }

    // The agent itself accepts only its server, whose address the document may lack.
    if platform.monitoring.is_some() {
        rules.push(single_port("Zabbix agent", Protocol::Tcp, ZABBIX_AGENT_PORT, any_source()));
    }
    for rule in &mut rules {
        rule.limit(platform);
    }

    rules.extend(platform.open_ports().iter().map(|open| Rule::new("open", open.port, open.allow.clone())));
    rules
}

fn calico_rules(platform: &Platform) -> Vec<Rule> {
    let Some(cni) = &platform.cluster.cni else { return Vec::new() };
    // Calico's nodes talk from the addresses that it detects.
    let detected = cni.autodetect.strip_prefix("cidr=").unwrap_or_default().split(',');
    let mut sources = platform.network.node_cidrs.clone();
    let others = detected.filter_map(|cidr| cidr.parse().ok());
    sources.extend(others.filter(|cidr| !platform.network.node_cidrs.contains(cidr)));

    let node_cidrs = || sources.clone();
    let single_port = |name, proto, port| Rule {
        name,
        protocol: proto,
        ports: Some((port, port)),
        source_cidrs: node_cidrs(),
    };

    // Calico's manifest starts BIRD with every encapsulation, and a node is ready only when its BGP sessions
    // are established.
    let mut rules =
        vec![single_port("Calico Typha", Protocol::Tcp, 5473), single_port("Calico BGP", Protocol::Tcp, 179)];
    match cni.encap {
        Encap::None => {}
        Encap::Ipip | Encap::IpipCrossSubnet => {
            let proto = Protocol::Other(4, "ipencap");
            rules.push(Rule {
                name: "Calico IPIP",
                protocol: proto,
                ports: None,
                source_cidrs: node_cidrs(),
            });
        }
        Encap::Vxlan | Encap::VxlanCrossSubnet => {
            rules.push(single_port("Calico VXLAN", Protocol::Udp, 4789));
        }
    }

    if cni.wireguard {
        let ports = Some((51820, 51821));
        rules.push(Rule {
            name: "Calico WireGuard",
            protocol: Protocol::Udp,
            ports,
            source_cidrs: node_cidrs(),
        });
    }
    rules
}

/// Returns the addresses of hosts as /32 or /128 networks.
pub(super) fn host_cidrs<'a>(hosts: impl Iterator<Item = &'a Host>) -> Vec<Cidr> {
    let addresses: Vec<IpAddr> = hosts.flat_map(Host::addresses).collect();
    addresses
        .into_iter()
        .filter_map(|address| Cidr::enclosing(address, Family::from_address(address).bits()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Options;

    const EXAMPLE_PLATFORM: &str = include_str!("../../../../../tests/fixtures/examples/platform.yaml");

    /// A rule's name, ports and number of sources.
    type RuleSummary = (&'static str, Option<(u16, u16)>, usize);

    fn rules_for(host: &str, text: &str) -> Vec<RuleSummary> {
        let platform = platform::parse(text).unwrap();
        let requirements = Requirements {
            platform: &platform,
            host: platform.host(host).unwrap(),
            options: Options::default(),
        };
        required_rules(&requirements)
            .into_iter()
            .map(|rule| (rule.name, rule.ports, rule.source_cidrs.len()))
            .collect()
    }

    #[test]
    fn balancer_allows_the_api_from_any_source_and_vrrp_from_its_peer() {
        let expected =
            [("ssh", Some((22, 22)), 0), ("balanced API", Some((6443, 6443)), 0), ("VRRP", None, 1)];
        assert_eq!(rules_for("lb1", EXAMPLE_PLATFORM), expected);
    }

    #[test]
    fn a_single_balancer_allows_no_vrrp() {
        let lines = EXAMPLE_PLATFORM.lines().filter(|line| !line.contains("name: lb2"));
        let rules = rules_for("lb1", &lines.collect::<Vec<_>>().join("\n"));
        assert_eq!(rules, [("ssh", Some((22, 22)), 0), ("balanced API", Some((6443, 6443)), 0)]);
    }

    #[test]
    fn listeners_are_open_on_balancers_and_their_node_ports_on_workers() {
        let platform_yaml = "version: 1
cluster: {name: lab, kubernetes: 1.34.3, api_server: {flags: {service-node-port-range: 20000-20999}}}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [10.77.0.100]}
load_balancing:
  vrid: 51
  interface: eth0
  listeners: [{name: https, port: 443, node_port: 20443, health_check_node_port: 20001}]
hosts:
  - {name: lb1, roles: [lb], ip: 10.77.0.11}
  - {name: cp1, roles: [control-plane, etcd], ip: 10.77.0.21}
  - {name: w1, roles: [worker], ip: 10.77.0.31}
";

        let is_open = |host, port| {
            let mut ranges = rules_for(host, platform_yaml).into_iter().filter_map(|(_, ports, _)| ports);
            ranges.any(|(first, last)| (first..=last).contains(&port))
        };
        assert!(is_open("lb1", 443) && is_open("w1", 20443) && is_open("w1", 20001));
        assert!(!is_open("w1", 443) && !is_open("lb1", 20443) && !is_open("w1", 30000));
    }

    #[test]
    fn allows_etcd_only_from_its_members() {
        let rules = rules_for("cp1", EXAMPLE_PLATFORM);
        assert!(rules.contains(&("etcd", Some((2379, 2380)), 3)), "{rules:?}");
        assert!(
            !rules_for("w1", EXAMPLE_PLATFORM)
                .iter()
                .any(|(name, ..)| *name == "etcd" || *name == "API server")
        );
    }

    #[test]
    fn calico_ports_depend_on_the_encapsulation() {
        let calico = |encap: &str| {
            let platform_yaml = EXAMPLE_PLATFORM.replace("vxlan-cross-subnet", encap);
            rules_for("w1", &platform_yaml)
                .into_iter()
                .filter_map(|(name, ..)| name.strip_prefix("Calico "))
                .collect::<Vec<_>>()
        };
        assert_eq!(calico("vxlan"), ["Typha", "BGP", "VXLAN"]);
        assert_eq!(calico("ipip"), ["Typha", "BGP", "IPIP"]);
        assert_eq!(calico("none, wireguard: true"), ["Typha", "BGP", "WireGuard"]);
    }
}

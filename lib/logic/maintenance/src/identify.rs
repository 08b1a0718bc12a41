//! Resolves a name to a platform host, and a host to its Kubernetes node.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use kubernetes::Node;
use platform::{Host, Platform, Role};

use crate::Refusal;

/// Normalizes a DNS name as Kubernetes registers it: lower case, without the trailing dot.
pub fn normalize_dns_name(name: &str) -> String {
    name.trim_end_matches('.').to_lowercase()
}

/// Returns whether `name` is the host's short name, fully qualified name or address.
pub fn is_host(platform: &Platform, host: &Host, name: &str) -> bool {
    match name.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => host.addresses().any(|candidate| candidate == address),
        Err(_) => platform.matches_node_name(host, &normalize_dns_name(name)),
    }
}

/// Returns the hosts that run etcd: the dedicated etcd hosts if there are any, otherwise all control planes.
pub fn etcd_hosts(platform: &Platform) -> Vec<&Host> {
    let is_external = platform.with_role(Role::Etcd).any(|host| !host.has_role(Role::ControlPlane));
    platform.with_role(if is_external { Role::Etcd } else { Role::ControlPlane }).collect()
}

fn has_address(node: &Node, host: &Host) -> bool {
    node.internal_ips().any(|address| host.addresses().any(|candidate| candidate == address))
}

/// Refuses a cluster in which no node has an address of the platform.
pub fn check_same_platform(platform: &Platform, nodes: &[Node]) -> Result<(), Refusal> {
    let has_addresses = nodes.iter().any(|node| node.internal_ips().next().is_some());
    if has_addresses && !nodes.iter().any(|node| platform.hosts.iter().any(|host| has_address(node, host))) {
        let cluster_name = &platform.cluster.name;
        let reason = format!("no node has an address of {cluster_name}: the kubeconfig is another cluster's");
        return Err(Refusal::new("other-target", reason));
    }
    Ok(())
}

/// Finds the host's node, and refuses if the match is ambiguous. `requested_name` is the name that the user
/// gave for the host.
pub fn find_node<'a>(
    platform: &Platform,
    host: &Host,
    requested_name: &str,
    nodes: impl IntoIterator<Item = &'a Node> + Clone,
) -> Result<Option<&'a Node>, Refusal> {
    let requested_name = normalize_dns_name(requested_name);
    let node_name = |node: &Node| node.metadata.name.clone();
    let is_candidate = |node: &&Node| {
        let has_short_name = node_name(node).split('.').next() == Some(&host.name);
        is_host(platform, host, &node_name(node)) || (has_short_name && has_address(node, host))
    };
    let mut candidates: Vec<_> = nodes.clone().into_iter().filter(is_candidate).collect();
    let is_full_name = requested_name != host.name && requested_name.parse::<IpAddr>().is_err();

    if let Some(exact_match) =
        candidates.iter().find(|node| is_full_name && node_name(node) == requested_name)
    {
        return Ok(Some(exact_match));
    }

    // The same short name in another domain may be another machine.
    let is_certain = |node: &&Node| {
        node_name(node) == host.name
            || has_address(node, host)
            || (platform.network.domain.is_some() && platform.matches_node_name(host, &node_name(node)))
    };
    if candidates.iter().any(is_certain) {
        candidates.retain(is_certain);
    }

    let refuse = |reason: String, hint| Err(Refusal { code: "guard", reason, hint: Some(hint) });
    match candidates.as_slice() {
        [] => match nodes.into_iter().find(|node| has_address(node, host)) {
            Some(other_node) => refuse(
                format!("no node is named {}, but {} has its address", host.name, node_name(other_node)),
                "correct the host's name or address in the platform document",
            ),
            None => Ok(None),
        },
        [only] if is_certain(only) || only.internal_ips().next().is_none() => Ok(Some(only)),
        ambiguous => {
            let names: Vec<_> = ambiguous.iter().map(|node| node_name(node)).collect();
            let reason = format!("cannot tell which node is {}: {}", host.name, names.join(", "));
            refuse(reason, "give its full name with --node, or delete a stale node with kubectl")
        }
    }
}

/// An index of nodes by short name and address, to find the nodes of many hosts in linear time.
#[derive(Debug)]
pub struct NodeIndex<'a> {
    nodes: &'a [Node],
    positions: HashMap<String, Vec<usize>>,
}

impl<'a> NodeIndex<'a> {
    /// Indexes the nodes.
    pub fn new(nodes: &'a [Node]) -> Self {
        let mut positions: HashMap<String, Vec<usize>> = HashMap::new();
        for (position, node) in nodes.iter().enumerate() {
            let name = normalize_dns_name(&node.metadata.name);
            let name_key = match name.parse::<IpAddr>() {
                Ok(address) => address.to_string(),
                Err(_) => name.split('.').next().unwrap_or_default().to_owned(),
            };
            for key in node.internal_ips().map(|address| address.to_string()).chain([name_key]) {
                positions.entry(key).or_default().push(position);
            }
        }

        Self { nodes, positions }
    }

    /// Finds the host's node, as [`find_node`] does.
    pub fn find(&self, platform: &Platform, host: &Host) -> Result<Option<&'a Node>, Refusal> {
        let keys = host.addresses().map(|address| address.to_string()).chain([host.name.clone()]);
        let positions: BTreeSet<_> = keys.filter_map(|key| self.positions.get(&key)).flatten().collect();
        find_node(platform, host, &host.name, positions.iter().map(|position| &self.nodes[**position]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
    const W1_ADDRESS: &str = "10.77.0.31";
    const FOREIGN_ADDRESS: &str = "10.99.0.1";

    fn nodes(nodes: &[(&str, &str)]) -> Vec<Node> {
        let node = |(name, address): &(&str, &str)| json!({"metadata": {"name": name}, "status": {"addresses": [{"type": "InternalIP", "address": address}]}});
        serde_json::from_value(nodes.iter().map(node).collect()).unwrap()
    }

    /// Returns the name of w1's node, `none` or `refused`.
    fn lookup(domain: Option<&str>, requested: &str, registered: &[(&str, &str)]) -> String {
        let mut platform = platform::parse(PLATFORM).unwrap();
        platform.network.domain = domain.map(str::to_owned);
        let host = platform.host("w1").unwrap();
        let nodes = nodes(registered);
        let describe = |result: Result<Option<&Node>, Refusal>| match result {
            Ok(node) => node.map_or("none".into(), |node| node.metadata.name.clone()),
            Err(_) => "refused".to_owned(),
        };
        let found = describe(find_node(&platform, host, requested, &nodes));
        if requested == "w1" {
            assert_eq!(describe(NodeIndex::new(&nodes).find(&platform, host)), found);
        }

        found
    }

    #[test]
    fn finds_a_node_by_short_name_full_name_or_address() {
        for domain in [None, Some("dc.test"), Some("old.test")] {
            for name in ["w1", "w1.dc.test", W1_ADDRESS] {
                assert_eq!(
                    lookup(domain, "w1", &[("w10", "10.77.0.40"), (name, W1_ADDRESS)]),
                    name,
                    "{domain:?}"
                );
            }
        }
        assert_eq!(lookup(None, "w1", &[("w10", "10.77.0.40")]), "none");
    }

    #[test]
    fn does_not_match_the_same_short_name_in_another_domain() {
        let same_short_name_nodes = [("w1.a.test", FOREIGN_ADDRESS), ("w1.b.test", W1_ADDRESS)];
        assert_eq!(lookup(None, "w1", &same_short_name_nodes), "w1.b.test");
        assert_eq!(lookup(None, "W1.A.test.", &same_short_name_nodes), "w1.a.test");
        assert_eq!(lookup(None, "w1", &same_short_name_nodes[..1]), "refused");
        assert_eq!(lookup(Some("b.test"), "w1", &same_short_name_nodes[..1]), "none");
    }

    #[test]
    fn refuses_a_host_registered_twice_or_under_an_unrelated_name() {
        assert_eq!(lookup(None, "w1", &[("w1", W1_ADDRESS), ("w1.b.test", W1_ADDRESS)]), "refused");
        assert_eq!(lookup(None, "w1", &[("rack3-slot7", W1_ADDRESS)]), "refused");
    }

    #[test]
    fn refuses_a_cluster_without_any_platform_address() {
        let platform = platform::parse(PLATFORM).unwrap();
        assert!(check_same_platform(&platform, &nodes(&[("w1", FOREIGN_ADDRESS)])).is_err());
        assert!(
            check_same_platform(&platform, &nodes(&[("w1", FOREIGN_ADDRESS), ("cp1", "10.77.0.21")])).is_ok()
        );
    }

    #[test]
    fn etcd_runs_on_control_planes_unless_it_has_dedicated_hosts() {
        let stacked_etcd_yaml = PLATFORM.replace("[control-plane, etcd]", "[control-plane]");
        let external_etcd_yaml = stacked_etcd_yaml
            .replace("endpoints:\n", "  - {name: e1, roles: [etcd], ip: 10.77.0.41}\nendpoints:\n");
        for (text, expected) in
            [(stacked_etcd_yaml, &["cp1", "cp2", "cp3"][..]), (external_etcd_yaml, &["e1"])]
        {
            let platform = platform::parse(&text).unwrap();
            let names: Vec<_> = etcd_hosts(&platform).iter().map(|host| host.name.as_str()).collect();
            assert_eq!(names, expected);
        }
    }
}

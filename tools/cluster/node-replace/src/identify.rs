//! Finds the host that a name stands for, and the node that this host is registered as.

use std::net::IpAddr;

use kubernetes::Node;
use platform::{Host, Platform, Role};

use crate::guard::{Refusal, other_target};

/// A DNS name as Kubernetes registers it: in lower case, without the final dot.
pub(crate) fn normalize(name: &str) -> String {
    name.trim_end_matches('.').to_lowercase()
}

/// Whether this is the host's short name, full name or address.
pub(crate) fn is_host(platform: &Platform, host: &Host, name: &str) -> bool {
    match name.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(address) => host.addresses().any(|own| own == address),
        Err(_) => platform.matches_node_name(host, &normalize(name)),
    }
}

/// The hosts that run etcd. kubeadm runs it on every control plane, unless it has hosts of its own.
pub(crate) fn etcd_hosts(platform: &Platform) -> Vec<&Host> {
    let is_external = platform.with_role(Role::Etcd).any(|host| !host.has_role(Role::ControlPlane));
    platform.with_role(if is_external { Role::Etcd } else { Role::ControlPlane }).collect()
}

fn has_address(node: &Node, host: &Host) -> bool {
    node.internal_ips().any(|address| host.addresses().any(|own| own == address))
}

/// Refuses a cluster in which no node has an address of the platform.
pub(crate) fn same_platform(platform: &Platform, nodes: &[Node]) -> Result<(), Refusal> {
    let has_addresses = nodes.iter().any(|node| node.internal_ips().next().is_some());
    if has_addresses && !nodes.iter().any(|node| platform.hosts.iter().any(|host| has_address(node, host))) {
        let name = &platform.cluster.name;
        return Err(other_target(format!(
            "no node has an address of {name}: the kubeconfig is another cluster's"
        )));
    }
    Ok(())
}

/// The host's node; `given` is the name that the user typed.
pub(crate) fn node<'a>(
    platform: &Platform,
    host: &Host,
    given: &str,
    nodes: &'a [Node],
) -> Result<Option<&'a Node>, Refusal> {
    let given = normalize(given);
    let name = |node: &Node| node.metadata.name.clone();
    let is_candidate = |node: &&Node| {
        let has_label = name(node).split('.').next() == Some(&host.name);
        is_host(platform, host, &name(node)) || (has_label && has_address(node, host))
    };
    let mut candidates: Vec<_> = nodes.iter().filter(is_candidate).collect();
    let is_full_name = given != host.name && given.parse::<IpAddr>().is_err();
    if let Some(named) = candidates.iter().find(|node| is_full_name && name(node) == given) {
        return Ok(Some(named));
    }
    // The same short name in another domain may be another machine.
    let is_sure = |node: &&Node| {
        name(node) == host.name
            || has_address(node, host)
            || (platform.network.domain.is_some() && platform.matches_node_name(host, &name(node)))
    };
    if candidates.iter().any(is_sure) {
        candidates.retain(is_sure);
    }
    let refuse = |why: String, hint| Err(Refusal { word: "guard", why, hint: Some(hint) });
    match candidates.as_slice() {
        [] => match nodes.iter().find(|node| has_address(node, host)) {
            Some(other) => refuse(
                format!("no node is named {}, but {} has its address", host.name, name(other)),
                "correct the host's name or address in the platform document",
            ),
            None => Ok(None),
        },
        [one] if is_sure(one) || one.internal_ips().next().is_none() => Ok(Some(one)),
        unsure => {
            let names: Vec<_> = unsure.iter().map(|node| name(node)).collect();
            let why = format!("cannot tell which node is {}: {}", host.name, names.join(", "));
            refuse(why, "give its full name with --node, or delete a stale node with kubectl")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));
    const W1: &str = "10.77.0.31";
    const ELSEWHERE: &str = "10.99.0.1";

    fn nodes(nodes: &[(&str, &str)]) -> Vec<Node> {
        let node = |(name, address): &(&str, &str)| json!({"metadata": {"name": name}, "status": {"addresses": [{"type": "InternalIP", "address": address}]}});
        serde_json::from_value(nodes.iter().map(node).collect()).unwrap()
    }

    /// The name of w1's node, `none` or `refused`.
    fn found(domain: Option<&str>, given: &str, registered: &[(&str, &str)]) -> String {
        let mut platform = platform::parse(PLATFORM).unwrap();
        platform.network.domain = domain.map(str::to_owned);
        match node(&platform, platform.host("w1").unwrap(), given, &nodes(registered)) {
            Ok(node) => node.map_or("none".into(), |node| node.metadata.name.clone()),
            Err(_) => "refused".into(),
        }
    }

    #[test]
    fn a_node_is_found_by_its_short_name_its_full_name_or_its_address() {
        for domain in [None, Some("dc.test"), Some("old.test")] {
            for name in ["w1", "w1.dc.test", W1] {
                assert_eq!(found(domain, "w1", &[("w10", "10.77.0.40"), (name, W1)]), name, "{domain:?}");
            }
        }
        assert_eq!(found(None, "w1", &[("w10", "10.77.0.40")]), "none");
    }

    #[test]
    fn a_namesake_in_another_domain_is_not_taken_for_the_host() {
        let both = [("w1.a.test", ELSEWHERE), ("w1.b.test", W1)];
        assert_eq!(found(None, "w1", &both), "w1.b.test");
        assert_eq!(found(None, "W1.A.test.", &both), "w1.a.test");
        assert_eq!(found(None, "w1", &both[..1]), "refused");
        assert_eq!(found(Some("b.test"), "w1", &both[..1]), "none");
    }

    #[test]
    fn a_host_under_two_names_or_an_unrelated_one_is_refused() {
        assert_eq!(found(None, "w1", &[("w1", W1), ("w1.b.test", W1)]), "refused");
        assert_eq!(found(None, "w1", &[("rack3-slot7", W1)]), "refused");
    }

    #[test]
    fn a_cluster_without_any_of_the_addresses_is_another_one() {
        let platform = platform::parse(PLATFORM).unwrap();
        assert!(same_platform(&platform, &nodes(&[("w1", ELSEWHERE)])).is_err());
        assert!(same_platform(&platform, &nodes(&[("w1", ELSEWHERE), ("cp1", "10.77.0.21")])).is_ok());
    }

    #[test]
    fn control_planes_run_etcd_without_the_role_unless_it_has_its_own_hosts() {
        let stacked = PLATFORM.replace("[control-plane, etcd]", "[control-plane]");
        let external =
            stacked.replace("endpoints:\n", "  - {name: e1, roles: [etcd], ip: 10.77.0.41}\nendpoints:\n");
        for (text, wanted) in [(stacked, &["cp1", "cp2", "cp3"][..]), (external, &["e1"])] {
            let platform = platform::parse(&text).unwrap();
            let names: Vec<_> = etcd_hosts(&platform).iter().map(|host| host.name.as_str()).collect();
            assert_eq!(names, wanted);
        }
    }
}

//! Checks node addresses and pod CIDRs against the platform document.

use std::net::IpAddr;

use kubernetes::Node;
use platform::{Host, Platform};
use records::{Finding, Rule, Severity, Status};
use values::cidr::{Cidr, Family};

use super::pairing::Pairing;
use super::{CLUSTER_TARGET, comma_list, node_hosts, rule};

const NODE_ADDRESS_RULE: Rule = rule(
    "node-address",
    Severity::High,
    "other nodes reach it at its InternalIP; a kubelet without node-ip may choose another",
)
.failure("the node reports another address than the document's; its kubelet may lack node-ip")
.fix("set node-ip for its kubelet (/var/lib/kubelet/kubeadm-flags.env), restart it")
.reference("https://github.com/kubernetes/kubernetes/issues/33618");
const VIP_INTERNAL_IP_RULE: Rule = rule(
    "vip-internal-ip",
    Severity::Critical,
    "a node that reports the virtual address as its own breaks when the address moves",
)
.failure("the node reports the virtual address as its own, and will break when that moves")
.fix("set node-ip for its kubelet to the host's own address, restart it")
.reference("https://github.com/projectcalico/calico/issues/5094");
const POD_CIDR_RULE: Rule =
    rule("pod-cidr", Severity::High, "pod addresses outside the platform's pod network are not routed")
        .failure("the node's pods get addresses outside the document's pod network")
        .fix("cluster-cidr of kube-controller-manager; a node keeps its network until it is deleted");
const POD_CIDR_OVERLAP_RULE: Rule =
    rule("pod-cidr-overlap", Severity::Critical, "two pods with the same address are both unreachable")
        .failure("two nodes give their pods the same addresses")
        .fix("delete one of the nodes, let it join again");

pub(super) fn check(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let pairing = Pairing::new(platform, nodes);
    let mut findings = Vec::new();
    for host in node_hosts(platform) {
        if let Some(node) = pairing.node(host) {
            findings.push(check_node_address(platform, host, node));
            findings.push(check_pod_cidr(platform, node));
        }
    }

    if !nodes.is_empty() {
        findings.extend(check_vip_not_internal_ip(platform, nodes));
        findings.extend(check_overlap(nodes));
    }
    findings
}

/// Checks that the node has the host's address in each pod address family, and no address that is not the
/// host's.
fn check_node_address(platform: &Platform, host: &Host, node: &Node) -> Finding {
    let network = &platform.network;
    let families = [(Family::V4, network.pod_cidr), (Family::V6, network.pod_cidr6)];
    let required_addresses = families.iter().filter(|(_, cidr)| cidr.is_some());
    let required_addresses: Vec<IpAddr> =
        required_addresses.filter_map(|(family, _)| host.address(*family)).collect();
    let internal_ips: Vec<IpAddr> = node.internal_ips().collect();
    let is_host_address = |address: &IpAddr| host.addresses().any(|candidate| candidate == *address);
    let is_ok = !internal_ips.is_empty()
        && required_addresses.iter().all(|address| internal_ips.contains(address))
        && internal_ips.iter().all(is_host_address);
    let finding = NODE_ADDRESS_RULE.pass_if(&host.name, is_ok).with_expected(comma_list(required_addresses));
    if internal_ips.is_empty() { finding } else { finding.with_current(comma_list(internal_ips)) }
}

fn check_vip_not_internal_ip(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let vips = &platform.network.vips;
    if vips.is_empty() {
        return vec![
            VIP_INTERNAL_IP_RULE.not_applicable(CLUSTER_TARGET, "the platform has no virtual address"),
        ];
    }

    let failures: Vec<_> = nodes
        .iter()
        .flat_map(|node| node.internal_ips().map(move |address| (node, address)))
        .filter(|(_, address)| vips.contains(address))
        .map(|(node, address)| {
            VIP_INTERNAL_IP_RULE.finding(&node.metadata.name, Status::Fail).with_current(address)
        })
        .collect();

    if failures.is_empty() {
        vec![VIP_INTERNAL_IP_RULE.finding(CLUSTER_TARGET, Status::Pass)]
    } else {
        failures
    }
}

fn check_pod_cidr(platform: &Platform, node: &Node) -> Finding {
    let network = &platform.network;
    let pod_networks: Vec<Cidr> = [network.pod_cidr, network.pod_cidr6].into_iter().flatten().collect();
    let is_inside = |text: &String| {
        text.parse::<Cidr>().is_ok_and(|cidr| pod_networks.iter().any(|network| network.covers(&cidr)))
    };
    let node_cidrs = &node.spec.pod_cidrs;
    let name = &node.metadata.name;
    let finding = match node_cidrs.as_slice() {
        // Only a warning: Calico allocates from its own pools, although kubenet and flannel need this CIDR.
        [] => Finding {
            why: "the node has no pod network assigned".to_owned(),
            ..POD_CIDR_RULE.finding(name, Status::Warn)
        },
        node_cidrs => {
            POD_CIDR_RULE.pass_if(name, node_cidrs.iter().all(is_inside)).with_current(comma_list(node_cidrs))
        }
    };
    finding.with_expected(format!("inside {}", comma_list(pod_networks)))
}

fn check_overlap(nodes: &[Node]) -> Vec<Finding> {
    let mut node_cidrs: Vec<(&str, Cidr)> = nodes
        .iter()
        .flat_map(|node| node.spec.pod_cidrs.iter().map(move |text| (node.metadata.name.as_str(), text)))
        .filter_map(|(name, text)| Some((name, text.parse().ok()?)))
        .collect();

    // Two networks overlap only if one covers the other, and this order puts that one first.
    node_cidrs.sort_by_key(|(_, cidr)| (cidr.address(), cidr.prefix()));
    let mut findings = Vec::new();
    let mut covering: Option<(&str, Cidr)> = None;
    for (other_node, other_cidr) in node_cidrs {
        match covering.filter(|(_, cidr)| cidr.overlaps(&other_cidr)) {
            Some((name, cidr)) => {
                let overlap_description = format!("{cidr}, and {other_cidr} of {other_node}");
                findings.push(
                    POD_CIDR_OVERLAP_RULE.finding(name, Status::Fail).with_current(overlap_description),
                );
            }
            None => covering = Some((other_node, other_cidr)),
        }
    }

    if findings.is_empty() {
        vec![POD_CIDR_OVERLAP_RULE.finding(CLUSTER_TARGET, Status::Pass)]
    } else {
        findings
    }
}

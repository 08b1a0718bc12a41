//! Checks node addresses and pod CIDRs against the platform document.

use std::net::IpAddr;

use cidr::{Cidr, Family};
use kubernetes::Node;
use platform::{Host, Platform};
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, comma_list, node_hosts, rule};

const ADDRESS: Rule = rule(
    "node-address",
    Severity::High,
    "other nodes reach it at its InternalIP; a kubelet without node-ip may choose another",
)
.fix("set node-ip for its kubelet (/var/lib/kubelet/kubeadm-flags.env), restart it")
.reference("https://github.com/kubernetes/kubernetes/issues/33618");
const VIP: Rule = rule(
    "vip-internal-ip",
    Severity::Critical,
    "a node that reports the virtual address as its own breaks when the address moves",
)
.fix("set node-ip for its kubelet to the host's own address, restart it")
.reference("https://github.com/projectcalico/calico/issues/5094");
const POD_CIDR: Rule =
    rule("pod-cidr", Severity::High, "pod addresses outside the platform's pod network are not routed")
        .fix("cluster-cidr of kube-controller-manager; a node keeps its network until it is deleted");
const OVERLAP: Rule =
    rule("pod-cidr-overlap", Severity::Critical, "two pods with the same address are both unreachable")
        .fix("delete one of the nodes, let it join again");

pub(super) fn check(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for host in node_hosts(platform) {
        if let Some(node) = nodes.iter().find(|node| platform.matches_node_name(host, &node.metadata.name)) {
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
    let required = families.iter().filter(|(_, cidr)| cidr.is_some());
    let required: Vec<IpAddr> = required.filter_map(|(family, _)| host.address(*family)).collect();
    let actual: Vec<IpAddr> = node.internal_ips().collect();
    let is_host_address = |address: &IpAddr| host.addresses().any(|candidate| candidate == *address);
    let is_ok = !actual.is_empty()
        && required.iter().all(|address| actual.contains(address))
        && actual.iter().all(is_host_address);
    let finding = ADDRESS.pass_if(&host.name, is_ok).with_expected(comma_list(required));
    if actual.is_empty() { finding } else { finding.with_current(comma_list(actual)) }
}

fn check_vip_not_internal_ip(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let vips = &platform.network.vips;
    if vips.is_empty() {
        return vec![VIP.not_applicable(CLUSTER, "the platform has no virtual address")];
    }
    let failures: Vec<_> = nodes
        .iter()
        .flat_map(|node| node.internal_ips().map(move |address| (node, address)))
        .filter(|(_, address)| vips.contains(address))
        .map(|(node, address)| VIP.finding(&node.metadata.name, Status::Fail).with_current(address))
        .collect();
    if failures.is_empty() { vec![VIP.finding(CLUSTER, Status::Pass)] } else { failures }
}

fn check_pod_cidr(platform: &Platform, node: &Node) -> Finding {
    let network = &platform.network;
    let pod_networks: Vec<Cidr> = [network.pod_cidr, network.pod_cidr6].into_iter().flatten().collect();
    let is_inside = |text: &String| {
        text.parse::<Cidr>().is_ok_and(|cidr| pod_networks.iter().any(|network| network.covers(&cidr)))
    };
    let actual = &node.spec.pod_cidrs;
    let name = &node.metadata.name;
    let finding = match actual.as_slice() {
        // Only a warning: Calico allocates from its own pools, although kubenet and flannel need this CIDR.
        [] => Finding {
            why: "the node has no pod network assigned".to_owned(),
            ..POD_CIDR.finding(name, Status::Warn)
        },
        actual => POD_CIDR.pass_if(name, actual.iter().all(is_inside)).with_current(comma_list(actual)),
    };
    finding.with_expected(format!("inside {}", comma_list(pod_networks)))
}

fn check_overlap(nodes: &[Node]) -> Vec<Finding> {
    let node_cidrs: Vec<(&str, Cidr)> = nodes
        .iter()
        .flat_map(|node| node.spec.pod_cidrs.iter().map(move |text| (node.metadata.name.as_str(), text)))
        .filter_map(|(name, text)| Some((name, text.parse().ok()?)))
        .collect();
    let mut findings = Vec::new();
    for (index, (name, cidr)) in node_cidrs.iter().enumerate() {
        for (other_node, other_cidr) in &node_cidrs[index + 1..] {
            if cidr.overlaps(other_cidr) {
                let current = format!("{cidr}, and {other_cidr} of {other_node}");
                findings.push(OVERLAP.finding(name, Status::Fail).with_current(current));
            }
        }
    }
    if findings.is_empty() { vec![OVERLAP.finding(CLUSTER, Status::Pass)] } else { findings }
}

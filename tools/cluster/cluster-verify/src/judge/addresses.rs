//! Whether nodes and pods have the addresses the platform gives them.

use std::net::IpAddr;

use cidr::{Cidr, Family};
use kubernetes::Node;
use platform::{Host, Platform};
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, hosts, joined, rule};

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

pub(super) fn judge(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let mut found = Vec::new();
    for host in hosts(platform) {
        if let Some(node) = nodes.iter().find(|node| platform.matches_node_name(host, &node.metadata.name)) {
            found.push(address(platform, host, node));
            found.push(pod_cidr(platform, node));
        }
    }
    if !nodes.is_empty() {
        found.extend(vips(platform, nodes));
        found.extend(overlap(nodes));
    }
    found
}

/// The address of each family the pods have is the platform's, and there is no other.
fn address(platform: &Platform, host: &Host, node: &Node) -> Finding {
    let network = &platform.network;
    let families = [(Family::V4, network.pod_cidr), (Family::V6, network.pod_cidr6)];
    let needed = families.iter().filter(|(_, cidr)| cidr.is_some());
    let needed: Vec<IpAddr> = needed.filter_map(|(family, _)| host.address(*family)).collect();
    let is: Vec<IpAddr> = node.internal_ips().collect();
    let own = |address: &IpAddr| host.addresses().any(|own| own == *address);
    let right = !is.is_empty() && needed.iter().all(|address| is.contains(address)) && is.iter().all(own);
    let finding = ADDRESS.pass_if(&host.name, right).with_expected(joined(needed));
    if is.is_empty() { finding } else { finding.with_current(joined(is)) }
}

fn vips(platform: &Platform, nodes: &[Node]) -> Vec<Finding> {
    let vips = &platform.network.vips;
    if vips.is_empty() {
        return vec![VIP.not_applicable(CLUSTER, "the platform has no virtual address")];
    }
    let takers: Vec<_> = nodes
        .iter()
        .flat_map(|node| node.internal_ips().map(move |address| (node, address)))
        .filter(|(_, address)| vips.contains(address))
        .map(|(node, address)| VIP.finding(&node.metadata.name, Status::Fail).with_current(address))
        .collect();
    if takers.is_empty() { vec![VIP.finding(CLUSTER, Status::Pass)] } else { takers }
}

fn pod_cidr(platform: &Platform, node: &Node) -> Finding {
    let network = &platform.network;
    let wanted: Vec<Cidr> = [network.pod_cidr, network.pod_cidr6].into_iter().flatten().collect();
    let inside = |text: &String| {
        text.parse::<Cidr>().is_ok_and(|own| wanted.iter().any(|network| network.covers(&own)))
    };
    let is = &node.spec.pod_cidrs;
    let name = &node.metadata.name;
    let finding = match is.as_slice() {
        // Calico has networks of its own; kubenet and flannel have not.
        [] => Finding {
            why: "the node has no pod network assigned".to_owned(),
            ..POD_CIDR.finding(name, Status::Warn)
        },
        is => POD_CIDR.pass_if(name, is.iter().all(inside)).with_current(joined(is)),
    };
    finding.with_expected(format!("inside {}", joined(wanted)))
}

fn overlap(nodes: &[Node]) -> Vec<Finding> {
    let all: Vec<(&str, Cidr)> = nodes
        .iter()
        .flat_map(|node| node.spec.pod_cidrs.iter().map(move |text| (node.metadata.name.as_str(), text)))
        .filter_map(|(name, text)| Some((name, text.parse().ok()?)))
        .collect();
    let mut found = Vec::new();
    for (place, (name, own)) in all.iter().enumerate() {
        for (other, theirs) in &all[place + 1..] {
            if own.overlaps(theirs) {
                let shown = format!("{own}, and {theirs} of {other}");
                found.push(OVERLAP.finding(name, Status::Fail).with_current(shown));
            }
        }
    }
    if found.is_empty() { vec![OVERLAP.finding(CLUSTER, Status::Pass)] } else { found }
}

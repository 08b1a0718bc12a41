//! Checks the networks against the size limits of kubeadm and Calico, and the MTU after encapsulation.

use platform::Encap;
use records::Finding;
use values::cidr::limits::{self, Encapsulation, Violation};
use values::cidr::{Cidr, Family};

use crate::plan::{Network, NetworkKind, NetworkPlan};

/// Maximum number of address blocks that Calico gives a node (`maxBlocksPerHost` of its IPAM).
const MAX_BLOCKS_PER_HOST: u64 = 20;

/// Minimum link MTU for IPv6 (RFC 8200, section 5).
const MIN_IPV6_MTU: u32 = 1280;

/// Reports each limit that a pod or service network violates.
pub(crate) fn findings(plan: &NetworkPlan) -> Vec<Finding> {
    let mut findings = Vec::new();
    for network in &plan.networks {
        let cidr_text = network.cidr.to_string();
        let violation = match network.kind {
            NetworkKind::Services => limits::check_service_network(&network.cidr),
            NetworkKind::Pods => {
                limits::check_pod_network(&network.cidr, node_mask(plan, network.cidr.family()))
            }
            NetworkKind::Nodes | NetworkKind::Bmcs => None,
        };

        findings.extend(violation.map(|violation| limit_finding(plan, &network.path, cidr_text, violation)));
        if network.kind == NetworkKind::Pods {
            findings.extend(check_pool_capacity(plan, network));
            findings.extend(check_encapsulation(plan, network));
        }
    }

    findings
}

fn limit_finding(plan: &NetworkPlan, path: &str, current: String, limit: Violation) -> Finding {
    Finding {
        fix: Some(limit.fix),
        reference: Some(limit.reference.into()),
        ..plan.fail(path, limit.name, current, limit.reason)
    }
}

/// Returns the prefix length of a node's pod CIDR.
pub(crate) fn node_mask(plan: &NetworkPlan, family: Family) -> u8 {
    let network = &plan.platform.network;
    if family == Family::V4 { network.node_mask } else { network.node_mask6 }
}

/// Returns the prefix length of Calico's blocks; `None` without Calico.
pub(crate) fn block_size(plan: &NetworkPlan, family: Family) -> Option<u8> {
    let cni = plan.platform.cluster.cni.as_ref()?;
    Some(if family == Family::V4 { cni.block_size } else { cni.block_size6 })
}

/// Checks that the pod network is large enough for the nodes and their pods.
fn check_pool_capacity(plan: &NetworkPlan, network: &Network) -> Vec<Finding> {
    let cidr = &network.cidr;
    let family = network.cidr.family();
    let cidr_text = cidr.to_string();
    let block_size = block_size(plan, family);
    if let Some(limit) = block_size.and_then(|block_size| limits::check_ip_pool(cidr, block_size)) {
        return vec![limit_finding(plan, &network.path, cidr_text, limit)];
    }

    let node_count = plan.node_count();
    let max_pods = u64::from(plan.platform.cluster.max_pods);
    let mut findings = Vec::new();

    // Each node gets its own pod CIDR, whichever CNI plugin is used.
    let node_range_count = cidr.subnet_count(node_mask(plan, family));
    let node_range_count =
        block_size.map_or(node_range_count, |block_size| node_range_count.min(cidr.subnet_count(block_size)));
    if u128::from(node_count) > node_range_count {
        let reason = format!("room for {node_range_count} nodes, but there are {node_count}");
        let fix = Some("use a larger network, or smaller ranges for each node".to_owned());
        findings.push(Finding { fix, ..plan.fail(&network.path, "pool-room", cidr_text.clone(), reason) });
    } else if cidr.address_count() < u128::from(node_count) * u128::from(max_pods) {
        let reason = format!(
            "{} addresses are not enough for {node_count} nodes with {max_pods} pods",
            cidr.address_count()
        );
        let fix = Some("use a larger network, or lower cluster.max_pods".to_owned());
        findings.push(Finding { fix, ..plan.warn(&network.path, "pool-room", cidr_text.clone(), reason) });
    }

    let Some(block_size) = block_size else { return findings };
    let addresses_per_block = Cidr::enclosing(cidr.address(), block_size)
        .map_or(0, |addresses_per_block| addresses_per_block.address_count());
    if addresses_per_block * u128::from(MAX_BLOCKS_PER_HOST) < u128::from(max_pods) {
        let reason = format!(
            "{MAX_BLOCKS_PER_HOST} blocks of /{block_size} are not enough for {max_pods} pods on a node"
        );
        let fix =
            Some("lower cluster.cni.block_size before Calico is installed, or cluster.max_pods".to_owned());
        let reference = Some("Calico: IPAMConfig maxBlocksPerHost".to_owned());
        findings.push(Finding { fix, reference, ..plan.warn(&network.path, "blocks", cidr_text, reason) });
    }

    findings
}

/// Checks that the encapsulation supports an IPv6 pod network and leaves it a large enough MTU.
fn check_encapsulation(plan: &NetworkPlan, network: &Network) -> Vec<Finding> {
    let Some(cni) = &plan.platform.cluster.cni else { return Vec::new() };
    let mut findings = Vec::new();
    let is_ipip = matches!(cni.encap, Encap::Ipip | Encap::IpipCrossSubnet);
    if is_ipip && network.cidr.family() == Family::V6 {
        let reason = "Calico wraps IPv6 pods in VXLAN only, not IP in IP".to_owned();
        let want = Some("vxlan, vxlan-cross-subnet or none".to_owned());
        let finding = plan.fail("cluster.cni.encap", "encap", "ipip".into(), reason);
        findings.push(Finding { want, reference: Some("Calico: IPPool ipipMode".into()), ..finding });
    }

    let mtu = pod_mtu(plan);
    if mtu < MIN_IPV6_MTU && network.cidr.family() == Family::V6 {
        let reason = format!("{mtu} bytes are left for pods, and IPv6 needs {MIN_IPV6_MTU}");
        let finding = plan.fail("network.mtu", "mtu", plan.platform.network.mtu.to_string(), reason);
        findings.push(Finding { reference: Some("RFC 8200".into()), ..finding });
    }
    findings
}

/// Returns the node MTU minus the encapsulation overhead.
pub(crate) fn pod_mtu(plan: &NetworkPlan) -> u32 {
    let overhead = plan.platform.cluster.cni.as_ref().map_or(Encapsulation::default(), |cni| Encapsulation {
        ipip: matches!(cni.encap, Encap::Ipip | Encap::IpipCrossSubnet),
        vxlan: matches!(cni.encap, Encap::Vxlan | Encap::VxlanCrossSubnet),
        wireguard: cni.wireguard,
    });
    let is_ipv6_only = plan.platform.hosts.iter().all(|host| host.ip.is_none());
    let family = if is_ipv6_only { Family::V6 } else { Family::V4 };
    plan.platform.network.mtu.saturating_sub(overhead.overhead_bytes(family))
}

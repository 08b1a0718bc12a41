//! Computes the capacity of each network for the `size` subcommand.

use cluster_records::NetworkSize;

use crate::limits::{block_size, node_mask, pod_mtu};
use crate::plan::{Network, NetworkKind, NetworkPlan};

/// Returns a size record for each network of the document.
pub(crate) fn sizes(plan: &NetworkPlan) -> Vec<NetworkSize> {
    plan.networks.iter().map(|network| network_size(plan, network)).collect()
}

fn network_size(plan: &NetworkPlan, network: &Network) -> NetworkSize {
    let cidr = &network.cidr;
    let is_pod_network = network.kind == NetworkKind::Pods;
    let block_count = if is_pod_network {
        block_size(plan, cidr.family()).map(|size| cidr.subnet_count(size))
    } else {
        None
    };

    let node_range_count =
        if is_pod_network { Some(cidr.subnet_count(node_mask(plan, cidr.family()))) } else { None };

    // Both the controller manager and Calico allocate ranges per node, so the smaller count is the limit.
    let max_nodes = node_range_count.map(|node_range_count| {
        block_count.map_or(node_range_count, |block_count| node_range_count.min(block_count))
    });

    NetworkSize {
        network: network.path.clone(),
        cidr: cidr.to_string(),
        addresses: record_count(cidr.address_count()),
        taken: used_addresses(plan, network),
        blocks: block_count.and_then(record_count),
        most_nodes: max_nodes.and_then(record_count),
        pods_per_node: max_nodes
            .and_then(|max_nodes| cidr.address_count().checked_div(max_nodes))
            .and_then(record_count),
        pod_mtu_bytes: if is_pod_network { Some(pod_mtu(plan)) } else { None },
    }
}

/// Counts the addresses that the document assigns in a node or BMC network.
fn used_addresses(plan: &NetworkPlan, network: &Network) -> Option<u64> {
    let hosts = &plan.platform.hosts;
    let is_inside = |address: &std::net::IpAddr| network.cidr.contains(*address);
    let count = match network.kind {
        NetworkKind::Nodes => {
            let vips = plan.platform.network.vips.iter().copied();
            hosts.iter().flat_map(platform::Host::addresses).chain(vips).filter(is_inside).count()
        }
        NetworkKind::Bmcs => {
            hosts.iter().filter_map(|host| host.bmc.as_ref().map(|bmc| bmc.address)).filter(is_inside).count()
        }
        NetworkKind::Pods | NetworkKind::Services => return None,
    };
    Some(count as u64)
}

/// Converts a count for a record; `None` if it exceeds `i64::MAX`.
fn record_count(n: u128) -> Option<u64> {
    u64::try_from(n).ok().filter(|n| i64::try_from(*n).is_ok())
}

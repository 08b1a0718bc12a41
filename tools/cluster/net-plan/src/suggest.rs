//! Suggests free replacements for pod and service networks that conflict.

use records::Difference;
use values::cidr::{Cidr, Family};

use crate::plan::{Network, NetworkKind, NetworkPlan};
use crate::route::Route;

/// Returns a replacement for each conflicting network, and the paths of those for which no free network
/// exists.
pub(crate) fn suggestions(plan: &NetworkPlan, routes: &[Route]) -> (Vec<Difference>, Vec<String>) {
    let (internal_networks, physical_networks): (Vec<_>, Vec<_>) =
        plan.networks.iter().partition(|network| network.is_cluster_internal());
    let mut occupied_cidrs: Vec<Cidr> = physical_networks.iter().map(|network| network.cidr).collect();
    occupied_cidrs.extend(
        plan.vips().filter_map(|(_, vip)| Cidr::enclosing(vip, if vip.is_ipv4() { 32 } else { 128 })),
    );
    occupied_cidrs.extend(routes.iter().filter_map(Route::external_destination));
    occupied_cidrs.extend(values::cidr::reserved_ranges().map(|range| range.cidr));

    let mut replacements = Vec::new();
    let mut unresolved_paths = Vec::new();
    for network in internal_networks {
        let is_free = |cidr: &Cidr| occupied_cidrs.iter().all(|other| !other.overlaps(cidr));
        let chosen_cidr =
            if is_free(&network.cidr) { Some(network.cidr) } else { candidates(network).find(is_free) };

        match chosen_cidr {
            None => unresolved_paths.push(network.path.clone()),
            Some(cidr) => {
                occupied_cidrs.push(cidr);
                if cidr != network.cidr {
                    let before = Some(network.cidr.to_string());
                    let after = Some(cidr.to_string());
                    replacements.push(Difference { path: network.path.clone(), before, after });
                }
            }
        }
    }

    (replacements, unresolved_paths)
}

/// Returns private networks of the same size: the customary ones first, then the subnets of each private
/// range in order.
fn candidates(network: &Network) -> impl Iterator<Item = Cidr> {
    let prefix = network.cidr.prefix();
    let preferred_networks = match (network.cidr.family(), network.kind) {
        (Family::V4, NetworkKind::Pods) => ["10.244.0.0", "192.168.0.0", "172.20.0.0"],
        (Family::V4, _) => ["10.96.0.0", "10.112.0.0", "172.24.0.0"],
        (Family::V6, NetworkKind::Pods) => ["fd44::", "fd45::", "fd46::"],
        (Family::V6, _) => ["fd96::", "fd97::", "fd98::"],
    };

    let ranges = match network.cidr.family() {
        Family::V4 => ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"],
        Family::V6 => ["fd00::/16", "fd01::/16", "fd02::/16"],
    };
    let preferred_networks = preferred_networks.into_iter().filter_map(|address| address.parse().ok());
    let preferred_networks = preferred_networks
        .filter_map(move |address| Cidr::enclosing(address, prefix))
        .filter(Cidr::is_private);
    preferred_networks.chain(
        ranges.into_iter().filter_map(|range| range.parse().ok()).flat_map(move |r| subnets(r, prefix)),
    )
}

/// Maximum number of subnets tried in each range.
const MAX_CANDIDATES_PER_RANGE: u128 = 4096;

/// Returns the first subnets of `range` with the given prefix length.
fn subnets(range: Cidr, prefix: u8) -> impl Iterator<Item = Cidr> {
    let first_address = match range.address() {
        std::net::IpAddr::V4(v4) => u128::from(u32::from(v4)),
        std::net::IpAddr::V6(v6) => u128::from(v6),
    };
    let bits = range.family().bits();

    (0..range.subnet_count(prefix).min(MAX_CANDIDATES_PER_RANGE)).filter_map(move |n| {
        let address = first_address + (n << (bits - prefix));
        let address = match range.family() {
            Family::V4 => std::net::IpAddr::V4(u32::try_from(address).ok()?.into()),
            Family::V6 => std::net::IpAddr::V6(address.into()),
        };
        Cidr::enclosing(address, prefix)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_a_range_into_subnets_in_order() {
        let actual: Vec<_> =
            subnets("172.16.0.0/12".parse().unwrap(), 14).map(|cidr| cidr.to_string()).collect();
        assert_eq!(actual, ["172.16.0.0/14", "172.20.0.0/14", "172.24.0.0/14", "172.28.0.0/14"]);
        assert_eq!(subnets("10.0.0.0/8".parse().unwrap(), 7).count(), 0);
        assert_eq!(subnets("fd00::/16".parse().unwrap(), 112).count(), 4096);
    }
}

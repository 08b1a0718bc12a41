//! Size limits that kubeadm and Calico put on pod and service networks, and encapsulation overhead.

use crate::cidr::{Cidr, Family};

/// A size limit that a network violates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The stable name of the limit, in kebab case.
    pub name: &'static str,
    /// One sentence that describes the violation.
    pub reason: String,
    /// The suggested correction.
    pub fix: String,
    /// The upstream source of the limit.
    pub reference: &'static str,
}

const KUBEADM_REFERENCE: &str = "kubeadm: validation of ClusterConfiguration.networking";
const CALICO_REFERENCE: &str = "Calico: IPPool";

/// Checks a service network against kubeadm's size limits.
pub fn check_service_network(cidr: &Cidr) -> Option<Violation> {
    let bits = cidr.family().bits();
    // kubeadm requires at least 10 addresses and at most 20 host bits, because the API server keeps a bitmap
    // of the addresses.
    let (reason, prefix) = match cidr.host_bits() {
        0..=3 => ("fewer than 10 addresses are too few for services", bits - 8),
        4..=20 => return None,
        _ => ("more than 20 bits of addresses are too many for services", bits - 20),
    };
    let fix = format!("use a /{prefix}, such as {}", with_prefix(cidr, prefix));
    Some(Violation { name: "service-size", reason: reason.into(), fix, reference: KUBEADM_REFERENCE })
}

/// Checks a pod network against kubeadm's size limits, when each node gets a range with prefix length
/// `node_mask`.
pub fn check_pod_network(cidr: &Cidr, node_mask: u8) -> Option<Violation> {
    let (reason, fix) = if cidr.host_bits() < 4 {
        (
            "fewer than 14 addresses are too few for pods".to_owned(),
            format!("take a /{}", cidr.family().bits() - 16),
        )
    } else {
        match node_mask.checked_sub(cidr.prefix()) {
            None => (
                format!("a node's range of /{node_mask} is larger than the whole network"),
                format!("set the node mask to {} or more", cidr.prefix()),
            ),
            Some(0..=16) => return None,
            Some(bits) => (
                format!("it is divided into 2^{bits} ranges of /{node_mask}; at most 2^16 are allowed"),
                format!("set the node mask to {} or less", cidr.prefix() + 16),
            ),
        }
    };
    Some(Violation { name: "pod-size", reason, fix, reference: KUBEADM_REFERENCE })
}

/// Checks that a Calico IP pool holds at least one block with prefix length `block_size`.
pub fn check_ip_pool(cidr: &Cidr, block_size: u8) -> Option<Violation> {
    if cidr.prefix() > block_size {
        Some(Violation {
            name: "pool-size",
            reason: format!("a block of /{block_size} is larger than the pool"),
            fix: format!("use a block size of at least {}", cidr.prefix()),
            reference: CALICO_REFERENCE,
        })
    } else {
        None
    }
}

/// The enabled encapsulations, which determine the per-packet overhead between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Encapsulation {
    /// Whether IP-in-IP is enabled.
    pub ipip: bool,
    /// Whether VXLAN is enabled.
    pub vxlan: bool,
    /// Whether `WireGuard` encryption is enabled.
    pub wireguard: bool,
}

impl Encapsulation {
    /// Returns the number of bytes by which the pod MTU is smaller than the node MTU. Only the largest
    /// overhead counts, because Calico applies one encapsulation to a packet.
    pub fn overhead_bytes(self, node_family: Family) -> u32 {
        let ipv6_extra = if node_family == Family::V6 { 20 } else { 0 };
        let overheads = [(self.ipip, 20), (self.vxlan, 50 + ipv6_extra), (self.wireguard, 60 + ipv6_extra)];
        overheads
            .into_iter()
            .filter_map(|(is_enabled, bytes)| if is_enabled { Some(bytes) } else { None })
            .max()
            .unwrap_or(0)
    }
}

/// Formats the network with the same address and a different prefix length.
fn with_prefix(cidr: &Cidr, prefix: u8) -> String {
    Cidr::enclosing(cidr.address(), prefix).map_or_default(|cidr| cidr.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violation_name(violation: Option<Violation>) -> &'static str {
        violation.map_or("", |violation| violation.name)
    }

    fn cidr(text: &str) -> Cidr {
        text.parse().unwrap()
    }

    #[test]
    fn service_network_needs_4_to_20_host_bits() {
        for (text, expected) in [
            ("10.96.0.0/12", ""),
            ("10.0.0.0/11", "service-size"),
            ("10.96.0.0/28", ""),
            ("10.96.0.0/29", "service-size"),
            ("fd96::/108", ""),
            ("fd96::/107", "service-size"),
        ] {
            assert_eq!(violation_name(check_service_network(&cidr(text))), expected, "{text}");
        }

        assert_eq!(check_service_network(&cidr("10.0.0.0/8")).unwrap().fix, "use a /12, such as 10.0.0.0/12");
    }

    #[test]
    fn pod_network_needs_1_to_65536_node_ranges() {
        for (text, mask, expected) in [
            ("10.244.0.0/16", 24, ""),
            ("10.244.0.0/24", 24, ""),
            ("10.244.0.0/25", 24, "pod-size"),
            ("fd44::/48", 64, ""),
            ("fd44::/47", 64, "pod-size"),
            ("10.244.0.0/29", 30, "pod-size"),
        ] {
            assert_eq!(violation_name(check_pod_network(&cidr(text), mask)), expected, "{text} {mask}");
        }
    }

    #[test]
    fn ip_pool_must_hold_one_block() {
        assert_eq!(check_ip_pool(&cidr("10.244.0.0/26"), 26), None);
        assert_eq!(violation_name(check_ip_pool(&cidr("10.244.0.0/27"), 26)), "pool-size");
    }

    #[test]
    fn uses_the_largest_encapsulation_overhead() {
        let both = Encapsulation { vxlan: true, wireguard: true, ..Encapsulation::default() };
        assert_eq!((both.overhead_bytes(Family::V4), both.overhead_bytes(Family::V6)), (60, 80));
        assert_eq!(Encapsulation { ipip: true, ..Encapsulation::default() }.overhead_bytes(Family::V4), 20);
        assert_eq!(Encapsulation::default().overhead_bytes(Family::V6), 0);
    }
}

//! Checks the networks for overlaps with each other and with reserved ranges.

use records::Finding;

use crate::plan::{Network, NetworkKind, NetworkPlan};

/// Reports overlapping, reserved and public networks, and virtual addresses inside the pod or service
/// network. With `allow_pods_services`, those two may overlap.
pub(crate) fn findings(plan: &NetworkPlan, allow_pods_services: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (n, network) in plan.networks.iter().enumerate() {
        for earlier_network in
            plan.networks[..n].iter().filter(|earlier_network| network.cidr.overlaps(&earlier_network.cidr))
        {
            let both_internal = network.is_cluster_internal() && earlier_network.is_cluster_internal();
            if !(both_internal && allow_pods_services && network.kind != earlier_network.kind) {
                findings.push(overlap_finding(plan, network, earlier_network));
            }
        }

        match check_reserved(plan, network) {
            Some(finding) => findings.push(finding),
            None if !network.cidr.is_private() => findings.push(public_network_finding(plan, network)),
            None => {}
        }
    }

    for (path, vip) in plan.vips() {
        for network in
            plan.networks.iter().filter(|network| network.is_cluster_internal() && network.cidr.contains(vip))
        {
            let reason = format!("it lies inside {} {}", network.path, network.cidr);
            findings.push(plan.fail(&path, "overlap", vip.to_string(), reason));
        }
    }
    findings
}

fn overlap_finding(plan: &NetworkPlan, network: &Network, other_network: &Network) -> Finding {
    let reason = format!("it overlaps {} {}", other_network.path, other_network.cidr);
    let fix = if network.is_cluster_internal() || other_network.is_cluster_internal() {
        Some("`net-plan suggest` names a free network".to_owned())
    } else {
        None
    };

    let cidr_text = network.cidr.to_string();
    if network.is_cluster_internal() || other_network.is_cluster_internal() {
        return Finding { fix, ..plan.fail(&network.path, "overlap", cidr_text, reason) };
    }

    // BMCs on the node network work, so this only warns: an attacker in a pod could reach them.
    let reference = if network.kind == NetworkKind::Bmcs {
        Some("NSA, CISA: Harden Baseboard Management Controllers".to_owned())
    } else {
        None
    };
    Finding { reference, ..plan.warn(&network.path, "overlap", cidr_text, reason) }
}

fn check_reserved(plan: &NetworkPlan, network: &Network) -> Option<Finding> {
    let range = values::cidr::reserved_ranges().find(|range| range.cidr.overlaps(&network.cidr))?;
    let reason = format!("it overlaps {}, which is {}", range.cidr, range.purpose);
    let cidr_text = network.cidr.to_string();
    let finding = if range.is_overlap_tolerable {
        plan.warn(&network.path, "reserved", cidr_text, reason)
    } else {
        plan.fail(&network.path, "reserved", cidr_text, reason)
    };
    Some(Finding { reference: Some(range.reference.into()), ..finding })
}

fn public_network_finding(plan: &NetworkPlan, network: &Network) -> Finding {
    let reason =
        "not a private network: the owners of these addresses cannot be reached from here".to_owned();
    let private_ranges = match network.cidr.family() {
        values::cidr::Family::V4 => ("10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16", "RFC 1918"),
        values::cidr::Family::V6 => ("fd00::/8", "RFC 4193"),
    };
    Finding {
        want: Some(format!("a part of {}", private_ranges.0)),
        reference: Some(private_ranges.1.into()),
        ..plan.warn(&network.path, "private", network.cidr.to_string(), reason)
    }
}

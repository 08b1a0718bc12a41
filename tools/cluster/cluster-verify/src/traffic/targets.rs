//! Chooses what each pod requests, and turns its results into findings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use platform::Platform;
use records::{Finding, Rule, Severity};
use serde::Deserialize;

use super::workload::{PORT, Pod};
use crate::checks::{comma_list, rule};

/// The number of other nodes that each node requests, so that the traffic grows linearly.
const MAX_PEERS: usize = 8;

pub(super) const POD_RULE: Rule =
    rule("pod-traffic", Severity::Critical, "pods must reach the pods of other nodes")
        .failure("its pods do not reach those of other nodes")
        .fix("check the network plugin's pods, the routes, and the firewalls between these nodes");
const MTU_FIX: &str =
    "lower the MTU of the nodes or of the network plugin to what the path between them carries";
const SERVICE_RULE: Rule = rule("service-traffic", Severity::High, "pods must reach Services")
    .failure("its pods do not reach Services")
    .fix("if pod-traffic passes, check kube-proxy on this node");
const DNS_RULE: Rule = rule("dns-traffic", Severity::High, "pods must resolve the names of Services")
    .failure("its pods do not resolve the names of Services")
    .fix("if service-traffic passes: kubectl -n kube-system logs -l k8s-app=kube-dns");
const BALANCER_RULE: Rule =
    rule("balancer-traffic", Severity::High, "pods must reach the API through the balancers")
        .failure("its pods do not reach the API through the balancers")
        .fix("check that the pods' outgoing traffic is masqueraded or routed, and the balancers' firewalls");
/// The kinds of targets that `probe.sh` knows, causes before their effects.
pub(super) const KINDS: [(&str, Rule); 4] =
    [("pod", POD_RULE), ("service", SERVICE_RULE), ("dns", DNS_RULE), ("balancer", BALANCER_RULE)];

pub(super) struct Target {
    pub(super) kind: &'static str,
    /// What a finding calls it.
    name: String,
    pub(super) address: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Outcome {
    Passed,
    /// A response of one small packet arrives, and a large one does not.
    SmallOnly,
    Failed,
}

/// A line of a pod's log.
#[derive(Deserialize)]
pub(super) struct Round {
    #[serde(rename = "round")]
    pub(super) number: u32,
    /// By the index of the target.
    outcomes: BTreeMap<usize, Outcome>,
}

impl Round {
    pub(super) fn has_passed(&self) -> bool {
        self.outcomes.values().all(|outcome| *outcome == Outcome::Passed)
    }

    /// Returns a node's finding for one kind of target; `None` if it has no such target.
    pub(super) fn finding(
        &self,
        node: &str,
        targets: &[Target],
        (kind, rule): &(&str, Rule),
    ) -> Option<Finding> {
        let names = |wanted| {
            let has_outcome = |index| *self.outcomes.get(&index).unwrap_or(&Outcome::Failed) == wanted;
            let found = targets
                .iter()
                .enumerate()
                .filter(|(index, target)| target.kind == *kind && has_outcome(*index));
            let names: BTreeSet<_> = found.map(|(_, target)| &target.name).collect();
            if names.is_empty() { None } else { Some(comma_list(names)) }
        };

        let silent = names(Outcome::Failed).map(|names| format!("no response from {names}"));
        let limited =
            names(Outcome::SmallOnly).map(|names| format!("only small packets arrive from {names}"));
        let failure = rule.pass_if(node, false);

        Some(match (silent, limited) {
            (None, None) => {
                // If none has passed either, the node has no target of this kind.
                let reached = names(Outcome::Passed)?;
                rule.pass_if(node, true).with_current(format!("reaches {reached}"))
            }
            (None, Some(limited)) => Finding { fix: Some(MTU_FIX.into()), ..failure.with_current(limited) },
            (Some(silent), None) => failure.with_current(silent),
            (Some(silent), Some(limited)) => failure.with_current(format!("{silent}; {limited}")),
        })
    }
}

/// Returns the indices of a node's peers: all others, or some that are spread evenly around a ring.
fn peers(index: usize, count: usize) -> impl Iterator<Item = usize> {
    (1..count).step_by((count - 1).div_ceil(MAX_PEERS).max(1)).map(move |offset| (index + offset) % count)
}

/// Returns the targets of the pod with this index.
pub(super) fn choose(platform: &Platform, pods: &[Pod], index: usize, services: &[IpAddr]) -> Vec<Target> {
    let target =
        |kind, name: String, ip, port| Target { kind, name, address: SocketAddr::new(ip, port).to_string() };
    let has_family =
        |ip: &&IpAddr| pods[index].status.addresses.iter().any(|own| own.ip.is_ipv4() == ip.is_ipv4());
    let mut targets = Vec::new();
    for peer in peers(index, pods.len()).map(|peer| &pods[peer]) {
        let addresses = peer.status.addresses.iter();
        targets.extend(addresses.map(|address| target("pod", peer.spec.node_name.clone(), address.ip, PORT)));
    }

    targets.extend(services.iter().filter(has_family).map(|ip| target("service", ip.to_string(), *ip, PORT)));
    let address = format!("kubernetes.default.svc.{}.", platform.network.dns_domain);
    targets.push(Target { kind: "dns", name: "the cluster's DNS".into(), address });

    let vips = platform.network.vips.iter().filter(has_family).filter(|_| platform.has_balancers());
    targets.extend(vips.map(|ip| target("balancer", ip.to_string(), *ip, platform.balanced_port())));
    targets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_clusters_try_every_pair_and_large_ones_reach_every_node() {
        for count in [1, 2, 9, 10, 500] {
            let pairs: BTreeSet<_> =
                (0..count).flat_map(|from| peers(from, count).map(move |to| (from, to))).collect();
            assert!(pairs.len() <= count * MAX_PEERS && pairs.iter().all(|(from, to)| from != to));
            assert!(count > 9 || pairs.len() == count * (count - 1));
            assert!(count == 1 || pairs.iter().map(|(_, to)| to).collect::<BTreeSet<_>>().len() == count);
        }
    }

    #[test]
    fn a_finding_names_the_peers_and_a_missing_result_is_a_failure() {
        let targets =
            ["a", "b", "c"].map(|name| Target { kind: "pod", name: name.into(), address: String::new() });
        let round: Round =
            serde_json::from_str(r#"{"round":4,"outcomes":{"0":"passed","1":"small-only"}}"#).unwrap();
        let finding = round.finding("w1", &targets, &KINDS[0]).unwrap();
        assert!(finding.is_failing());
        assert_eq!(finding.current.unwrap(), "no response from c; only small packets arrive from b");
        assert!(round.finding("w1", &targets, &KINDS[3]).is_none());
    }
}

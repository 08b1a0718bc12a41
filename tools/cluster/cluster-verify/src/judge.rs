//! What the answers mean: pure functions of what was seen and what is wanted.

mod addresses;
mod api;
mod calico;
mod coredns;
mod etcd;
mod nodes;
mod time;
mod versions;
mod vip;

use std::time::Duration;

use platform::{Host, Platform, Role};
use records::{Finding, Rule, Severity};

use crate::Area;
use crate::ask::Seen;
use crate::told::Told;

/// The target of findings about no single host.
const CLUSTER: &str = "cluster";

/// Everything there is to say, in the order of the areas.
pub(crate) fn findings(
    platform: &Platform,
    seen: &Seen,
    told: &Told,
    areas: &[Area],
    skew: Duration,
) -> Vec<Finding> {
    let mut found = Vec::new();
    // Once, rather than with every check that needs them.
    let of_nodes = [Area::Nodes, Area::Versions, Area::Addresses, Area::Time];
    if let Err(untold) = &seen.nodes
        && areas.iter().any(|area| of_nodes.contains(area))
    {
        found.push(nodes::UNTOLD.unknown(CLUSTER, &untold.why));
    }
    let nodes = seen.nodes.as_deref().unwrap_or_default();
    for area in areas {
        found.extend(match area {
            Area::Nodes if seen.nodes.is_err() => Vec::new(),
            Area::Nodes => nodes::judge(platform, nodes),
            Area::Versions => versions::judge(platform, nodes, &seen.servers),
            Area::Addresses => addresses::judge(platform, nodes),
            Area::Vip => vip::judge(platform, &seen.vips, told.vips.as_deref()),
            Area::Api => api::judge(&seen.servers),
            Area::Etcd => etcd::judge(&seen.servers, told.etcd.as_ref()),
            Area::Coredns => coredns::judge(platform, seen),
            Area::Calico => calico::judge(platform, seen),
            Area::Time => time::judge(nodes, seen, skew),
        });
    }
    found
}

/// A check of this command.
const fn rule(check: &'static str, severity: Severity, why: &'static str) -> Rule {
    Rule::new(env!("CARGO_PKG_NAME"), check, severity, why)
}

/// The hosts that should be nodes; a host for etcd alone runs no kubelet the API knows of.
fn hosts(platform: &Platform) -> impl Iterator<Item = &Host> {
    platform.hosts.iter().filter(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker))
}

fn joined<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;

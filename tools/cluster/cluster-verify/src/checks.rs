//! The checks: pure functions of the cluster snapshot and the platform document.

mod addresses;
mod api;
mod calico;
mod coredns;
mod etcd;
mod nodes;
mod pairing;
mod time;
mod versions;
mod vip;

use std::time::Duration;

use platform::{Host, Platform, Role};
use records::{Finding, Rule, Severity, Status};

use crate::CheckGroup;
use crate::external::ExternalRecords;
use crate::snapshot::Snapshot;

/// The target of findings that concern the whole cluster.
pub(crate) const CLUSTER_TARGET: &str = "cluster";

/// Runs the checks of `groups`, in that order.
pub(crate) fn findings(
    platform: &Platform,
    snapshot: &Snapshot,
    external: &ExternalRecords,
    groups: &[CheckGroup],
    max_skew: Duration,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    // Report a missing node list once, not in every check that needs it.
    let groups_needing_nodes =
        [CheckGroup::Nodes, CheckGroup::Versions, CheckGroup::Addresses, CheckGroup::Time];
    if let Err(error) = &snapshot.nodes
        && groups.iter().any(|group| groups_needing_nodes.contains(group))
    {
        findings.push(nodes::NODE_LIST_RULE.unknown(CLUSTER_TARGET, &error.message));
    }

    let nodes = snapshot.nodes.as_deref().unwrap_or_default();
    for group in groups {
        findings.extend(match group {
            CheckGroup::Nodes if snapshot.nodes.is_err() => Vec::new(),
            CheckGroup::Nodes => nodes::check(platform, nodes),
            CheckGroup::Versions => versions::check(platform, nodes, &snapshot.servers),
            CheckGroup::Addresses => addresses::check(platform, nodes),
            CheckGroup::Vip => vip::check(platform, &snapshot.vips, external.vips.as_deref()),
            CheckGroup::Api => api::check(&snapshot.servers),
            CheckGroup::Etcd => etcd::check(&snapshot.servers, external.etcd.as_ref()),
            CheckGroup::Coredns => coredns::check(platform, snapshot),
            CheckGroup::Calico => calico::check(platform, snapshot),
            CheckGroup::Time => time::check(nodes, snapshot, max_skew),
            CheckGroup::Traffic | CheckGroup::Redundancy | CheckGroup::Workloads | CheckGroup::Kubelets => {
                Vec::new()
            }
        });
    }

    findings
}

/// Defines a check of this command.
pub(crate) const fn rule(check: &'static str, severity: Severity, reason: &'static str) -> Rule {
    Rule::new(env!("CARGO_PKG_NAME"), check, severity, reason)
}

/// Returns a warning whose reason says what is wrong with the target.
pub(crate) fn warning(check: &'static str, target: &str, why: impl Into<String>) -> Finding {
    Finding { why: why.into(), ..rule(check, Severity::Medium, "").finding(target, Status::Warn) }
}

/// Returns a failure whose reason says what is wrong with the target.
pub(crate) fn failure(check: &'static str, target: &str, why: impl Into<String>) -> Finding {
    Finding { status: Status::Fail, severity: Severity::High, ..warning(check, target, why) }
}

/// Returns the finding for a component that did not respond, so that nothing is known of it.
pub(crate) fn no_response(target: &str, why: String) -> Finding {
    Finding { status: Status::Unknown, ..warning(cluster_records::alarms::COMPONENT.check, target, why) }
}

/// Whether the host should be a node. An etcd-only host does not register a kubelet.
fn is_node_host(host: &Host) -> bool {
    host.has_role(Role::ControlPlane) || host.has_role(Role::Worker)
}

fn node_hosts(platform: &Platform) -> impl Iterator<Item = &Host> {
    platform.hosts.iter().filter(|host| is_node_host(host))
}

pub(crate) fn comma_list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod tests;

//! Reports the nodes that keep a virtual address although their haproxy is dead.

use records::{Finding, Severity, Status};

use super::node::{DetectionTime, VrrpNode};
use super::{election, matching_haproxy_config, vrrp_nodes};
use crate::lint::keepalived::{Instance, Track};
use crate::lint::rule::{Rule, fail};
use crate::lint::{ParsedFiles, Report, pair};

const BLIND_CHECK: Rule = fail(
    "check-blind",
    Severity::Critical,
    [
        "a check that fails when haproxy is dead",
        "no check of this node looks at haproxy: the address stays where haproxy is dead",
        "check the port on which haproxy listens, or use ha-vipcheck",
        "keepalived.conf(5), vrrp_script",
    ],
);
const NO_TAKEOVER: Rule = fail(
    "pair-takeover",
    Severity::Critical,
    [
        "weight 0 for the check of haproxy",
        "the check that notices a dead haproxy does not let another node win: the address stays where haproxy is dead",
        "remove the weight: a failed check then releases the address",
        "keepalived.conf(5), vrrp_script",
    ],
);

/// The rules that name a more specific cause.
const SPECIFIC_CHECKS: [&str; 6] =
    ["track-ignored", "owner", "weight-nopreempt", "pair-weight", "pair-nopreempt", "script-interpreter"];

/// Programs that keepalived may watch in place of haproxy.
const OTHER_BALANCERS: [&str; 4] = ["nginx", "envoy", "traefik", "kube-apiserver"];

/// Adds a finding for each such node, unless `findings` already has the cause.
pub(in crate::lint) fn lint(tool: &str, parsed_files: &ParsedFiles, findings: &mut Vec<Finding>) {
    for members in pair::group_by_router(&parsed_files.keepalived_configs) {
        let nodes = vrrp_nodes(&members, parsed_files);
        for (index, (file, instance)) in members.iter().enumerate() {
            let Some(track) = Track::all_of(instance).into_iter().next() else { continue };
            let has_cause = findings.iter().any(|finding| {
                let is_other_node = finding.target != file.name
                    && parsed_files.keepalived_configs.iter().any(|(other, _)| other.name == finding.target);
                finding.status == Status::Fail
                    && SPECIFIC_CHECKS.contains(&finding.check.as_str())
                    && !is_other_node
            });

            if has_cause || follows_other_checks(instance) {
                continue;
            }

            let Some((rule, reason)) = violation(&nodes, index) else { continue };
            let has_haproxy = matching_haproxy_config(file, parsed_files).is_some()
                || members.len() > 1 && !OTHER_BALANCERS.iter().any(|name| reason.contains(name));
            if has_haproxy {
                Report { tool, file: &file.name, findings }.add_finding(rule, Some(track.node.line), reason);
            }
        }
    }
}

/// Returns the rule that keeps the address on a node whose haproxy is dead, with the reason.
fn violation(nodes: &[VrrpNode], holder: usize) -> Option<(&'static Rule, String)> {
    let outcome = election::failover_after_check(nodes, holder, |check| &check.when_killed);
    if outcome.master != Some(holder) || outcome.outage_ms.is_some() {
        return None;
    }
    if nodes[holder].checks.iter().all(|check| matches!(check.when_killed, DetectionTime::Never(_))) {
        return Some((&BLIND_CHECK, outcome.explanation));
    }
    // A node of lower priority holds the address only after another fault.
    let is_first = nodes.len() > 1 && nodes.iter().all(|node| node.priority <= nodes[holder].priority);
    if is_first { Some((&NO_TAKEOVER, outcome.explanation)) } else { None }
}

/// Returns whether another instance of the sync group has other checks, whose failure moves the whole group.
fn follows_other_checks(instance: &Instance) -> bool {
    let names = |instance: &Instance| {
        Track::all_of(instance).iter().map(|track| track.node.keyword().to_owned()).collect::<Vec<_>>()
    };
    let group_line = instance.group.map(|group| group.line);
    let own_names = names(instance);
    Instance::all_in_config(instance.config)
        .iter()
        .filter(|other| group_line.is_some() && other.group.map(|group| group.line) == group_line)
        .any(|other| names(other).iter().any(|name| !own_names.contains(name)))
}
